//! SCRAM (RFC 5802 and 7677) as Kafka uses it: without SASLprep and without channel binding.
//!
//! The client calls [`Login::begin`], [`Login::prove`] and [`ServerSignature::verify`]. The broker calls [`ClientFirst::parse`],
//! [`ClientFirst::challenge`] and [`Challenge::verify`]. Nonces and salts are arguments: nothing is drawn here.

use std::fmt;
use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::secret::{Secret, is_same};

/// The rounds for a new password, as Kafka's tools choose them; also the fewest that a client accepts.
pub const ITERATIONS: u32 = 4096;
/// The most rounds, as in Kafka. With more, one side could keep the other's processor busy.
pub const ITERATIONS_MAX: u32 = 16384;

/// The hash function of a SCRAM exchange.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mechanism {
    /// `SCRAM-SHA-256`.
    Sha256,
    /// `SCRAM-SHA-512`.
    Sha512,
}

impl Mechanism {
    /// Every mechanism.
    pub const ALL: [Mechanism; 2] = [Mechanism::Sha256, Mechanism::Sha512];

    /// Its name in SASL.
    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Sha256 => "SCRAM-SHA-256",
            Mechanism::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// The mechanism with exactly this name.
    pub fn named(name: &str) -> Option<Self> {
        Mechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    /// The length of its keys, proofs and salted passwords.
    pub fn key_bytes(self) -> usize {
        self.hmac().digest_algorithm().output_len()
    }

    /// The RFC's `SaltedPassword`. It takes about a millisecond; 0 rounds count as 1.
    pub fn salted(self, password: &Secret, salt: &[u8], iterations: u32) -> Vec<u8> {
        let algorithm = match self {
            Mechanism::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Mechanism::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let rounds = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        let mut salted = vec![0; self.key_bytes()];
        pbkdf2::derive(algorithm, rounds, salt, password.expose().as_bytes(), &mut salted);
        salted
    }

    fn hmac(self) -> hmac::Algorithm {
        match self {
            Mechanism::Sha256 => hmac::HMAC_SHA256,
            Mechanism::Sha512 => hmac::HMAC_SHA512,
        }
    }

    fn sign(self, key: &[u8], text: &str) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.hmac(), key), text.as_bytes()).as_ref().to_vec()
    }

    fn hash(self, bytes: &[u8]) -> Vec<u8> {
        digest::digest(self.hmac().digest_algorithm(), bytes).as_ref().to_vec()
    }

    fn client_key(self, salted: &[u8]) -> Vec<u8> {
        self.sign(salted, "Client Key")
    }
}

/// Why an exchange failed. No case repeats a message's text, which may be a password that was sent by mistake.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ScramError {
    /// A part of the message is absent or not valid.
    #[error("the SCRAM message has no valid {0}")]
    Malformed(&'static str),
    /// The client requires channel binding, or its two messages disagree about it.
    #[error("SCRAM with channel binding is not supported")]
    Binding,
    /// The client wants to act as another user.
    #[error("the authorization id of the SCRAM message is not its user name: leave it out")]
    OtherUser,
    /// The message belongs to another exchange.
    #[error("the nonce of the SCRAM message is not the one of this exchange")]
    Nonce,
    /// The broker asks for too few rounds, or too many.
    #[error("the broker requires {0} SCRAM iterations; {ITERATIONS} to {ITERATIONS_MAX} are accepted")]
    Iterations(u32),
    /// The client does not know the password.
    #[error("the user name or the password is wrong")]
    Proof,
    /// The broker does not know the password's keys.
    #[error("the broker did not prove that it knows this user's password")]
    Signature,
}

/// What a broker keeps of a password. It is not enough to log in.
#[derive(Clone, PartialEq, Eq)]
pub struct Keys {
    /// The RFC's `StoredKey`, which checks the client's proof.
    pub stored: Vec<u8>,
    /// The RFC's `ServerKey`, which signs the broker's answer.
    pub server: Vec<u8>,
}

impl Keys {
    /// The keys of a password. It takes as long as [`Mechanism::salted`].
    pub fn derive(mechanism: Mechanism, password: &Secret, salt: &[u8], iterations: u32) -> Keys {
        Keys::of_salted(mechanism, &mechanism.salted(password, salt, iterations))
    }

    /// The keys of a salted password, which is what Kafka's admin clients send.
    pub fn of_salted(mechanism: Mechanism, salted: &[u8]) -> Keys {
        let stored = mechanism.hash(&mechanism.client_key(salted));
        Keys { stored, server: mechanism.sign(salted, "Server Key") }
    }

    /// Compares in constant time, which `==` does not.
    pub fn matches(&self, other: &Keys) -> bool {
        is_same(&self.stored, &other.stored) & is_same(&self.server, &other.server)
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keys").finish_non_exhaustive()
    }
}

/// The client's first message, as the broker reads it.
#[derive(Debug, Clone)]
pub struct ClientFirst {
    header: String,
    /// The message without its header.
    bare: String,
    user: String,
    nonce: String,
}

impl ClientFirst {
    /// Extensions after the nonce are passed over.
    ///
    /// # Errors
    /// [`ScramError::Malformed`], [`ScramError::Binding`], [`ScramError::OtherUser`].
    pub fn parse(message: &[u8]) -> Result<ClientFirst, ScramError> {
        let message = text(message)?;
        let no_header = ScramError::Malformed("header");
        let (binding, rest) = message.split_once(',').ok_or(no_header)?;
        let (acts_as, bare) = rest.split_once(',').ok_or(no_header)?;
        match binding {
            "n" | "y" => {}
            _ if binding.starts_with("p=") => return Err(ScramError::Binding),
            _ => return Err(no_header),
        }
        let mut fields = bare.split(',');
        let user = unescape(field(fields.next(), "n=", "user name")?)?;
        let nonce = nonce(fields.next())?.to_owned();
        if !acts_as.is_empty() && unescape(field(Some(acts_as), "a=", "header")?)? != user {
            return Err(ScramError::OtherUser);
        }
        Ok(ClientFirst { header: format!("{binding},{acts_as},"), bare: bare.to_owned(), user, nonce })
    }

    /// The name that the client claims; nothing has proved it yet.
    pub fn user(&self) -> &str {
        &self.user
    }

    /// The broker's first message. `server_nonce` is random, printable ASCII without commas.
    pub fn challenge(
        self,
        mechanism: Mechanism,
        salt: &[u8],
        iterations: u32,
        server_nonce: &str,
    ) -> (Challenge, Vec<u8>) {
        let nonce = format!("{}{server_nonce}", self.nonce);
        let sent = format!("r={nonce},s={},i={iterations}", STANDARD.encode(salt));
        (Challenge { mechanism, first: self, nonce, sent: sent.clone() }, sent.into_bytes())
    }
}

/// The broker's side while it waits for the client's proof.
#[derive(Debug, Clone)]
pub struct Challenge {
    mechanism: Mechanism,
    first: ClientFirst,
    nonce: String,
    sent: String,
}

impl Challenge {
    /// Checks the client's final message, and returns the broker's. It may be called again with other keys.
    ///
    /// # Errors
    /// [`ScramError::Proof`] for a wrong password; [`ScramError::Malformed`], [`ScramError::Binding`], [`ScramError::Nonce`].
    pub fn verify(&self, client_final: &[u8], keys: &Keys) -> Result<Vec<u8>, ScramError> {
        let Challenge { mechanism, first, sent, .. } = self;
        let (unproved, proof) = text(client_final)?.rsplit_once(',').ok_or(ScramError::Malformed("proof"))?;
        let proof = bytes(Some(proof), "p=", "proof")?;
        let mut fields = unproved.split(',');
        if bytes(fields.next(), "c=", "channel binding")? != first.header.as_bytes() {
            return Err(ScramError::Binding);
        }
        let nonce = nonce(fields.next())?;
        // librdkafka before 2.6.1 repeats its own nonce in front.
        if nonce != self.nonce && nonce.strip_prefix(&first.nonce) != Some(&self.nonce) {
            return Err(ScramError::Nonce);
        }
        if proof.len() != mechanism.key_bytes() {
            return Err(ScramError::Malformed("proof"));
        }
        let signed = format!("{},{sent},{unproved}", first.bare);
        let client_key = xor(&proof, &mechanism.sign(&keys.stored, &signed));
        if !is_same(&mechanism.hash(&client_key), &keys.stored) {
            return Err(ScramError::Proof);
        }
        Ok(format!("v={}", STANDARD.encode(mechanism.sign(&keys.server, &signed))).into_bytes())
    }
}

/// The client's side while it waits for the broker's first message.
#[derive(Debug, Clone)]
pub struct Login {
    mechanism: Mechanism,
    bare: String,
    nonce: String,
}

/// No channel binding, and no authorization id.
const HEADER: &str = "n,,";

impl Login {
    /// The client's first message. `nonce` is random, printable ASCII without commas.
    pub fn begin(mechanism: Mechanism, user: &str, nonce: &str) -> (Login, Vec<u8>) {
        let bare = format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"));
        let message = format!("{HEADER}{bare}").into_bytes();
        (Login { mechanism, bare, nonce: nonce.to_owned() }, message)
    }

    /// The client's final message, and what the broker must answer. It takes as long as [`Mechanism::salted`].
    ///
    /// # Errors
    /// [`ScramError::Malformed`], [`ScramError::Nonce`], [`ScramError::Iterations`].
    pub fn prove(
        &self,
        server_first: &[u8],
        password: &Secret,
    ) -> Result<(ServerSignature, Vec<u8>), ScramError> {
        let (mechanism, server_first) = (self.mechanism, text(server_first)?);
        let mut fields = server_first.split(',');
        let nonce = nonce(fields.next())?;
        if nonce.strip_prefix(&self.nonce).is_none_or(str::is_empty) {
            return Err(ScramError::Nonce);
        }
        let salt = bytes(fields.next(), "s=", "salt")?;
        let iterations = field(fields.next(), "i=", "iteration count")?.parse();
        let iterations = iterations.map_err(|_| ScramError::Malformed("iteration count"))?;
        if !(ITERATIONS..=ITERATIONS_MAX).contains(&iterations) {
            return Err(ScramError::Iterations(iterations));
        }
        let salted = mechanism.salted(password, &salt, iterations);
        let keys = Keys::of_salted(mechanism, &salted);
        let unproved = format!("c={},r={nonce}", STANDARD.encode(HEADER));
        let signed = format!("{},{server_first},{unproved}", self.bare);
        let proof = xor(&mechanism.client_key(&salted), &mechanism.sign(&keys.stored, &signed));
        let message = format!("{unproved},p={}", STANDARD.encode(proof)).into_bytes();
        Ok((ServerSignature(mechanism.sign(&keys.server, &signed)), message))
    }
}

/// What only a broker with the user's keys can answer.
pub struct ServerSignature(Vec<u8>);

impl ServerSignature {
    /// Checks the broker's final message.
    ///
    /// # Errors
    /// [`ScramError::Signature`], [`ScramError::Malformed`].
    pub fn verify(&self, server_final: &[u8]) -> Result<(), ScramError> {
        let signature = bytes(text(server_final)?.split(',').next(), "v=", "signature")?;
        if is_same(&signature, &self.0) { Ok(()) } else { Err(ScramError::Signature) }
    }
}

impl fmt::Debug for ServerSignature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerSignature").finish_non_exhaustive()
    }
}

fn text(message: &[u8]) -> Result<&str, ScramError> {
    str::from_utf8(message).ok().filter(|text| !text.contains('\0')).ok_or(ScramError::Malformed("text"))
}

fn field<'a>(found: Option<&'a str>, key: &str, what: &'static str) -> Result<&'a str, ScramError> {
    let value = found.and_then(|found| found.strip_prefix(key));
    value.filter(|value| !value.is_empty()).ok_or(ScramError::Malformed(what))
}

fn bytes(found: Option<&str>, key: &str, what: &'static str) -> Result<Vec<u8>, ScramError> {
    STANDARD.decode(field(found, key, what)?).map_err(|_| ScramError::Malformed(what))
}

fn nonce(found: Option<&str>) -> Result<&str, ScramError> {
    field(found.filter(|found| found.bytes().all(|byte| byte.is_ascii_graphic())), "r=", "nonce")
}

/// In a name, `=2C` is a comma and `=3D` an equals sign.
fn unescape(name: &str) -> Result<String, ScramError> {
    if name.split('=').skip(1).any(|rest| !rest.starts_with("2C") && !rest.starts_with("3D")) {
        return Err(ScramError::Malformed("user name"));
    }
    Ok(name.replace("=2C", ",").replace("=3D", "="))
}

fn xor(a: &[u8], b: &[u8]) -> Vec<u8> {
    a.iter().zip(b).map(|(a, b)| a ^ b).collect()
}

#[cfg(test)]
mod tests;
