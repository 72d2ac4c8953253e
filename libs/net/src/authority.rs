//! The cluster key, and the certificates that are made from it.
//!
//! Each line of a key file is a P-256 private key, and so a certificate authority. The authority's name contains the hash of
//! its public key. So every certificate says which key has signed it, and a client needs only that hash to verify a broker.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P256_SHA256, PublicKeyData, SanType,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;
use webpki::EndEntityCert;

/// The name of the key file.
pub const KEY_FILE: &str = "cluster.key";

/// The environment variable that holds the text of a key file.
pub const KEY_VARIABLE: &str = "CAUDAL_CLUSTER_KEY";

/// Keys in one file. A rotation needs two, and every handshake names all of them.
pub const KEYS_MAX: usize = 8;

/// How long a listener's certificate is valid, before and after the moment when it is made. So clocks may differ by a year,
/// and the whole time stays below the 825 days that Apple's systems accept.
pub const LISTENER_VALIDITY: Duration = Duration::from_secs(400 * 24 * 3600);

/// How a key begins; the number is the version of its format.
pub const KEY_PREFIX: &str = "caudal-key-1:";

const HASH_PREFIX: &str = "sha256:";

/// How the URI begins that carries a certificate's role.
const ROLE_PREFIX: &str = "urn:caudal:";

/// `O=Caudal, CN=` in DER, without the enclosing sequence. The 64 digits of the hash follow.
const NAME_PREFIX: &[u8] =
    b"\x31\x0f\x30\x0d\x06\x03\x55\x04\x0a\x0c\x06Caudal\x31\x49\x30\x47\x06\x03\x55\x04\x03\x0c\x40";

/// Why a key or a hash cannot be used. No message repeats what was read: it may be a secret.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// The text has no key.
    #[error("it contains no key: create one with `caudal security init`")]
    Empty,
    /// A line is something else than a key.
    #[error(
        "line {line} is not a cluster key, which begins with {KEY_PREFIX:?}: create one with `caudal security init`"
    )]
    NoKey {
        /// The line, from 1.
        line: usize,
    },
    /// A line begins as a key, but is none.
    #[error("the key on line {line} is truncated, wrapped or modified: copy it again, as one line")]
    Damaged {
        /// The line, from 1.
        line: usize,
    },
    /// There are more than [`KEYS_MAX`] keys.
    #[error("it contains more than {KEYS_MAX} keys: remove the old ones")]
    TooMany,
    /// The text is no [`AuthorityHash`].
    #[error("a CA hash is {HASH_PREFIX:?} followed by 64 hexadecimal digits")]
    NoHash,
    /// A name is not ASCII, or the system gives no random numbers.
    #[error("cannot create a certificate: {0}")]
    Certificate(#[from] rcgen::Error),
    /// The TLS library refuses a certificate's key.
    #[error("cannot use a certificate: {0}")]
    Tls(#[from] rustls::Error),
}

/// The SHA-256 hash of an authority's public key. It is no secret. As text: `sha256:` and 64 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AuthorityHash([u8; 32]);

impl AuthorityHash {
    /// The hash of a `SubjectPublicKeyInfo` in DER.
    pub(crate) fn of_public_key(info: &[u8]) -> AuthorityHash {
        let mut hash = [0; 32];
        hash.copy_from_slice(digest(&SHA256, info).as_ref());
        AuthorityHash(hash)
    }

    /// The cluster key that a certificate names as its issuer. The signature is not verified.
    pub fn of_issuer(certificate: &CertificateDer<'_>) -> Option<AuthorityHash> {
        let certificate = EndEntityCert::try_from(certificate).ok()?;
        AuthorityHash::of_digits(certificate.issuer().strip_prefix(NAME_PREFIX)?)
    }

    /// The authority's name, as TLS lists it among the authorities that one side trusts.
    pub fn name(&self) -> rustls::DistinguishedName {
        rustls::DistinguishedName::in_sequence(&[NAME_PREFIX, self.digits().as_bytes()].concat())
    }

    fn digits(&self) -> String {
        hex::encode(self.0)
    }

    fn of_digits(digits: &[u8]) -> Option<AuthorityHash> {
        hex::decode(digits).ok()?.try_into().ok().map(AuthorityHash)
    }
}

impl fmt::Display for AuthorityHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{HASH_PREFIX}{}", self.digits())
    }
}

impl fmt::Debug for AuthorityHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for AuthorityHash {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<AuthorityHash, KeyError> {
        let digits = text.trim().strip_prefix(HASH_PREFIX);
        digits.and_then(|digits| AuthorityHash::of_digits(digits.as_bytes())).ok_or(KeyError::NoHash)
    }
}

/// What the holder of a certificate is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// A broker, with the identity of its data folder.
    Node(u128),
    /// A client that has the cluster key.
    Operator,
    /// A user, by its id.
    User(u64),
}

impl Role {
    /// The role that a certificate names. It counts only if a cluster key has signed the certificate, which is not verified.
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Role> {
        let certificate = EndEntityCert::try_from(certificate).ok()?;
        let role = certificate.valid_uri_names().next()?.strip_prefix(ROLE_PREFIX)?;
        match role.split_once(':') {
            Some(("node", identity)) => u128::from_str_radix(identity, 16).ok().map(Role::Node),
            Some(("user", id)) => id.parse().ok().map(Role::User),
            _ => (role == "operator").then_some(Role::Operator),
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Role::Node(identity) => write!(f, "node:{identity:032x}"),
            Role::Operator => f.write_str("operator"),
            Role::User(id) => write!(f, "user:{id}"),
        }
    }
}

/// One line of a key file. `Debug` shows only its hash.
#[derive(Clone)]
pub struct Authority {
    issuer: Arc<CertifiedIssuer<'static, KeyPair>>,
    hash: AuthorityHash,
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Authority").field(&self.hash).finish()
    }
}

impl Authority {
    /// Draws a new key.
    ///
    /// # Errors
    /// The system gives no random numbers.
    pub fn generate() -> Result<Authority, KeyError> {
        Authority::new(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?)
    }

    fn new(key: KeyPair) -> Result<Authority, KeyError> {
        let hash = AuthorityHash::of_public_key(&key.subject_public_key_info());
        let mut params = named(&hash.digits());
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        Ok(Authority { issuer: Arc::new(CertifiedIssuer::self_signed(params, key)?), hash })
    }

    fn parse(text: &str, line: usize) -> Result<Authority, KeyError> {
        let encoded = text.strip_prefix(KEY_PREFIX).ok_or(KeyError::NoKey { line })?;
        // PKCS #8 holds the public key too, so a changed character is noticed.
        let key = URL_SAFE_NO_PAD
            .decode(encoded)
            .ok()
            .and_then(|der| KeyPair::from_pkcs8_der_and_sign_algo(&der.into(), &PKCS_ECDSA_P256_SHA256).ok());
        Authority::new(key.ok_or(KeyError::Damaged { line })?)
    }

    /// The private key as a line of a key file, with its line feed.
    pub fn secret_line(&self) -> String {
        format!("{KEY_PREFIX}{}\n", URL_SAFE_NO_PAD.encode(self.issuer.key().serialized_der()))
    }

    /// The hash of its public key.
    pub fn hash(&self) -> AuthorityHash {
        self.hash
    }

    /// Its certificate. The signature differs each time that the key is read; all these certificates are equivalent.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        self.issuer.der()
    }

    /// Makes a certificate for a role, with a new private key. It has no end date: it ends with this key, or with its user.
    ///
    /// # Errors
    /// The system gives no random numbers.
    pub fn issue(&self, role: Role) -> Result<Issued, KeyError> {
        let mut params = named(&role.to_string());
        params.subject_alt_names = vec![SanType::URI(format!("{ROLE_PREFIX}{role}").try_into()?)];
        params.extended_key_usages = match role {
            Role::Node(_) => vec![ServerAuth, ClientAuth],
            Role::Operator | Role::User(_) => vec![ClientAuth],
        };
        self.sign(params)
    }

    /// Makes the certificate that a broker shows to clients, for host names and IP addresses. `now` is the time since 1970.
    ///
    /// # Errors
    /// A name is not ASCII, or the system gives no random numbers.
    pub fn issue_listener(&self, hosts: &[String], now: Duration) -> Result<Issued, KeyError> {
        let mut params = named("broker");
        params.subject_alt_names = CertificateParams::new(hosts)?.subject_alt_names;
        params.extended_key_usages = vec![ServerAuth];
        let epoch = rcgen::date_time_ymd(1970, 1, 1);
        params.not_before = epoch + now.saturating_sub(LISTENER_VALIDITY);
        params.not_after = epoch + now + LISTENER_VALIDITY;
        self.sign(params)
    }

    fn sign(&self, mut params: CertificateParams) -> Result<Issued, KeyError> {
        // OpenSSL's strict mode, Python's default, wants the key identifiers and the usage.
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let certificate = params.signed_by(&key, &self.issuer)?;
        Ok(Issued { certificate, key, authority: self.certificate().clone() })
    }
}

/// A certificate with this common name that is valid at any time.
fn named(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.not_before = rcgen::date_time_ymd(1970, 1, 1);
    params.not_after = rcgen::date_time_ymd(9999, 1, 1);
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, "Caudal");
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

/// A certificate with its private key.
pub struct Issued {
    certificate: rcgen::Certificate,
    key: KeyPair,
    authority: CertificateDer<'static>,
}

impl Issued {
    /// The certificate as PEM.
    pub fn certificate_pem(&self) -> String {
        self.certificate.pem()
    }

    /// The private key as PEM, in PKCS #8.
    pub fn secret_key_pem(&self) -> String {
        self.key.serialize_pem()
    }

    /// Both for TLS. The authority's certificate follows in the chain, for clients that know only its hash.
    ///
    /// # Errors
    /// The TLS library refuses the key.
    pub fn certified(self) -> Result<Arc<CertifiedKey>, KeyError> {
        let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(self.key.serialize_der()));
        let chain = vec![self.certificate.into(), self.authority];
        Ok(Arc::new(CertifiedKey::from_der(chain, key, &crate::tls::provider())?))
    }
}

/// The keys of a key file, at least one. The first signs, and all are trusted.
#[derive(Debug, Clone)]
pub struct ClusterKey(Vec<Authority>);

impl From<Authority> for ClusterKey {
    fn from(authority: Authority) -> ClusterKey {
        ClusterKey(vec![authority])
    }
}

impl ClusterKey {
    /// Reads the text of a key file or of [`KEY_VARIABLE`]. White space or commas separate keys, and `#` begins a comment.
    ///
    /// # Errors
    /// It has no key, too many, or something else.
    pub fn parse(text: &str) -> Result<ClusterKey, KeyError> {
        let mut keys: Vec<Authority> = Vec::new();
        for (at, line) in text.lines().enumerate() {
            let line = line.split('#').next().unwrap_or_default();
            // Files that were joined have a byte order mark in the middle.
            let words = line.split(|one: char| one.is_whitespace() || matches!(one, ',' | '\u{feff}'));
            for word in words.filter(|word| !word.is_empty()) {
                let key = Authority::parse(word, at + 1)?;
                if keys.iter().all(|known| known.hash != key.hash) {
                    keys.push(key);
                }
                if keys.len() > KEYS_MAX {
                    return Err(KeyError::TooMany);
                }
            }
        }
        if keys.is_empty() { Err(KeyError::Empty) } else { Ok(ClusterKey(keys)) }
    }

    /// The key of the first line.
    pub fn signer(&self) -> &Authority {
        &self.0[0]
    }

    /// All keys, in the order of their lines.
    pub fn authorities(&self) -> &[Authority] {
        &self.0
    }

    /// Their hashes, in the same order.
    pub fn hashes(&self) -> Vec<AuthorityHash> {
        self.0.iter().map(Authority::hash).collect()
    }

    /// Their certificates as PEM: what clients other than the SDK trust.
    pub fn authorities_pem(&self) -> String {
        self.0.iter().map(|authority| authority.issuer.pem()).collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn key() -> Authority {
        Authority::generate().unwrap()
    }

    #[test]
    fn a_key_file_is_read_as_people_save_it() {
        let (first, second) = (key(), key());
        let (a, b) = (first.secret_line(), second.secret_line());
        let (a, b) = (a.trim(), b.trim());
        for text in [
            format!("{a}\n{b}"),
            format!("\u{feff}{a}\r\n\r\n\u{feff}{b}\r\n"),
            format!("# new\n  {a} # since May\n{b}\n{a}\n"),
            format!("{a},{b}"),
            format!("{a} {b}"),
        ] {
            assert_eq!(ClusterKey::parse(&text).unwrap().hashes(), [first.hash(), second.hash()]);
        }
    }

    #[test]
    fn a_wrong_key_file_is_explained_without_its_text() {
        let line = key().secret_line();
        let many: String = (0..=KEYS_MAX).map(|_| key().secret_line()).collect();
        for (text, says) in [
            ("# nothing\n".to_owned(), "contains no key"),
            (format!("{line}{}", &line[1..]), "line 2 is not a cluster key"),
            (format!("\n{}\n{}", &line[..80], &line[80..]), "line 2 is truncated"),
            (many, "more than 8"),
        ] {
            let error = ClusterKey::parse(&text).unwrap_err().to_string();
            assert!(error.contains(says) && !error.contains(&line[62..78]), "{error}");
        }
        assert!(!format!("{:?}", ClusterKey::parse(&line)).contains(&line[62..78]));
    }

    #[test]
    fn a_certificate_names_its_role_and_its_key() {
        let key = key();
        for role in [Role::Node(u128::MAX), Role::Node(1), Role::Operator, Role::User(u64::MAX)] {
            let issued = key.issue(role).unwrap();
            assert_eq!(Role::of(issued.certificate.der()), Some(role));
            assert_eq!(AuthorityHash::of_issuer(issued.certificate.der()), Some(key.hash()));
        }
        let listener = key.issue_listener(&["urn:caudal:operator".to_owned()], Duration::ZERO).unwrap();
        assert_eq!(Role::of(listener.certificate.der()), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(18), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn a_changed_character_never_gives_another_key(at in 0..197_usize, other in "[A-Za-z0-9_-]|.") {
            let key = key();
            let mut line = key.secret_line();
            line.replace_range(at..=at, &other);
            prop_assert!(!ClusterKey::parse(&line).is_ok_and(|read| read.hashes() != [key.hash()]));
        }

        #[test]
        fn only_its_own_text_is_a_hash(bytes: [u8; 32], more in "[^\\s]{1,2}") {
            let text = AuthorityHash(bytes).to_string();
            prop_assert_eq!(text.parse().ok(), Some(AuthorityHash(bytes)));
            prop_assert!(text[..69].parse::<AuthorityHash>().is_err());
            prop_assert!((text + &more).parse::<AuthorityHash>().is_err());
        }
    }
}
