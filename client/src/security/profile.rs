//! Connection settings from the user's configuration file or from the environment.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use caudal_proto::secret::Secret;
use serde::Deserialize;
use toml::{Spanned, Value};

use crate::config::{SETTINGS_FILE_BYTES_MAX, invalid};
use crate::error::Error;

/// A key of a profile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Brokers,
    Timeout,
    Authority,
    AuthorityFile,
    User,
    Password,
    PasswordFile,
    TokenFile,
    CertificateFile,
    CertificateKeyFile,
    Cluster,
    ClusterFile,
}

/// The names in a file. In the environment they are in upper case, after `CAUDAL_`.
const KEYS: [(Key, &str); 12] = [
    (Key::Brokers, "brokers"),
    (Key::Timeout, "timeout"),
    (Key::Authority, "authority"),
    (Key::AuthorityFile, "authority_file"),
    (Key::User, "user"),
    (Key::Password, "password"),
    (Key::PasswordFile, "password_file"),
    (Key::TokenFile, "token_file"),
    (Key::CertificateFile, "certificate_file"),
    (Key::CertificateKeyFile, "certificate_key_file"),
    (Key::Cluster, "cluster_key"),
    (Key::ClusterFile, "cluster_key_file"),
];

/// What a key is for. The keys for one purpose all come from one source.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Connection,
    Trust,
    Login,
}

impl Key {
    pub(super) fn name(self) -> &'static str {
        KEYS.iter().find(|(key, _)| *key == self).expect("invariant: every key is listed").1
    }

    pub(super) fn is_file(self) -> bool {
        self.name().ends_with("_file")
    }

    fn purpose(self) -> Purpose {
        match self {
            Key::Brokers | Key::Timeout => Purpose::Connection,
            Key::Authority | Key::AuthorityFile => Purpose::Trust,
            _ => Purpose::Login,
        }
    }
}

/// Values by key. `Debug` hides all values, because a secret may stand under the wrong key.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Settings(BTreeMap<Key, Secret>);

impl Settings {
    pub(crate) fn set(&mut self, key: Key, value: impl Into<String>) {
        self.0.insert(key, Secret::new(value));
    }

    pub(super) fn get(&self, key: Key) -> Option<&str> {
        self.0.get(&key).map(Secret::expose)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Key, &str)> {
        self.0.iter().map(|(key, value)| (*key, value.expose()))
    }

    /// These settings, and those of `other` for each purpose that these say nothing about.
    pub(super) fn over(&self, other: &Settings) -> Settings {
        let kept = other.0.iter().filter(|(key, _)| !self.has(key.purpose()));
        Settings(kept.chain(&self.0).map(|(key, value)| (*key, value.clone())).collect())
    }

    pub(super) fn needs_tls(&self) -> bool {
        self.has(Purpose::Trust) || self.has(Purpose::Login)
    }

    fn has(&self, purpose: Purpose) -> bool {
        self.0.keys().any(|key| key.purpose() == purpose)
    }
}

/// How to reach a cluster and log in: what `caudal user create --save` writes. `docs/reference/cli.md` lists the keys.
///
/// ```no_run
/// # async fn run() -> Result<(), caudal_client::Error> {
/// # use caudal_client::{Client, Profile};
/// let client = Client::from_profile(Profile::from_env()?).connect().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, Default)]
pub struct Profile {
    settings: Settings,
    /// The file, and the profile's name in it.
    origin: Option<(PathBuf, String)>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    profile: BTreeMap<String, BTreeMap<String, Spanned<Value>>>,
}

impl Profile {
    /// The user's file: `caudal/config.toml` below `XDG_CONFIG_HOME`, or else below `~/.config`.
    ///
    /// # Errors
    /// `Invalid` if the environment names no such directory.
    pub fn default_file() -> Result<PathBuf, Error> {
        let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let folder = set("XDG_CONFIG_HOME").or_else(|| set("HOME").map(|home| home.join(".config")));
        let folder = folder.ok_or_else(|| {
            invalid("a profile needs a config file: neither XDG_CONFIG_HOME nor HOME is set")
        })?;
        Ok(folder.join("caudal").join("config.toml"))
    }

    /// The section `[profile.NAME]` of [`Profile::default_file`].
    ///
    /// # Errors
    /// See [`Profile::in_file`].
    pub fn named(name: &str) -> Result<Profile, Error> {
        Profile::in_file(Profile::default_file()?, name)
    }

    /// The section `[profile.NAME]` of a file. Relative paths in it are relative to the file's directory.
    ///
    /// # Errors
    /// `Invalid` if the file cannot be read, lacks the section, or has an unknown key in it.
    pub fn in_file(path: impl AsRef<Path>, name: &str) -> Result<Profile, Error> {
        let path = path.as_ref();
        let settings = find(name, &read_text(path)?, path)?;
        Ok(Profile { settings, origin: Some((path.to_owned(), name.to_owned())) })
    }

    /// The profile that `CAUDAL_PROFILE` names. Without that variable: `CAUDAL_BROKERS`, `CAUDAL_AUTHORITY`, `CAUDAL_USER`,
    /// `CAUDAL_PASSWORD` and so on, one for each key. An empty variable counts as not set.
    ///
    /// # Errors
    /// Those of [`Profile::named`]; `Invalid` for a variable that is not UTF-8.
    pub fn from_env() -> Result<Profile, Error> {
        let variable = |key: &str| {
            let name = format!("CAUDAL_{}", key.to_uppercase());
            let value = std::env::var_os(&name).filter(|value| !value.is_empty()).map(OsString::into_string);
            value.transpose().map_err(|_| invalid(format!("the environment variable {name} is not UTF-8")))
        };
        if let Some(name) = variable("profile")? {
            return Profile::named(&name).map_err(|error| error.about("CAUDAL_PROFILE"));
        }
        let mut profile = Profile::default();
        for (key, name) in KEYS {
            if let Some(value) = variable(name)? {
                profile.settings.set(key, value);
            }
        }
        Ok(profile)
    }

    /// Its `brokers`: `HOST:PORT`, several separated by commas.
    pub fn brokers(&self) -> Option<&str> {
        self.settings.get(Key::Brokers)
    }

    /// Its `timeout`, such as `30s`. Only the command line uses it.
    pub fn timeout(&self) -> Option<&str> {
        self.settings.get(Key::Timeout)
    }

    /// Its `authority`: hashes that are separated by commas, or `system`.
    pub fn authority(&self) -> Option<&str> {
        self.settings.get(Key::Authority)
    }

    /// Its `authority_file`.
    pub fn authority_file(&self) -> Option<&Path> {
        self.settings.get(Key::AuthorityFile).map(Path::new)
    }

    /// Its `cluster_key`, which is secret.
    pub fn cluster_key(&self) -> Option<&str> {
        self.settings.get(Key::Cluster)
    }

    /// Its `cluster_key_file`.
    pub fn cluster_key_file(&self) -> Option<&Path> {
        self.settings.get(Key::ClusterFile).map(Path::new)
    }

    /// Whether it has a user, a token, a certificate or the cluster key.
    pub fn has_login(&self) -> bool {
        self.settings.has(Purpose::Login)
    }

    pub(super) fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Where one of its values comes from.
    pub(super) fn place_of(&self, key: Key) -> String {
        match &self.origin {
            Some((path, name)) => format!("`{}` in [profile.{name}] of {}", key.name(), path.display()),
            None => format!("CAUDAL_{}", key.name().to_uppercase()),
        }
    }

    pub(super) fn read_again(&self) -> Result<Profile, Error> {
        self.origin.as_ref().map_or_else(|| Ok(self.clone()), |(path, name)| Profile::in_file(path, name))
    }
}

fn find(name: &str, text: &str, path: &Path) -> Result<Settings, Error> {
    let wrong = |at: usize, why: &str| {
        let (line, why) = caudal_text::locate(text, at, why);
        invalid(format!("{}, line {line}: {why}", path.display()))
    };
    let mut file: File = toml::from_str(text).map_err(|error| {
        // That message would repeat the value, which may be a password.
        let why = Some(error.message()).filter(|why| !why.starts_with("invalid type"));
        wrong(
            error.span().map_or(0, |span| span.start),
            why.unwrap_or("settings belong in a [profile.NAME] section, with their values in quotes"),
        )
    })?;
    let section = file.profile.remove(name).ok_or_else(|| {
        let names: Vec<&str> = file.profile.keys().map(String::as_str).collect();
        let there = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        invalid(format!("{} has no [profile.{name}]; its profiles are: {there}", path.display()))
    })?;
    let mut settings = Settings::default();
    for (name, value) in section {
        let at = value.span().start;
        let Some(&(key, _)) = KEYS.iter().find(|(_, known)| *known == name) else {
            let known = KEYS.map(|(_, name)| name).join("`, `");
            return Err(wrong(at, &format!("unknown key `{name}`; the valid keys are `{known}`")));
        };
        match value.into_inner() {
            Value::String(file) if key.is_file() => {
                settings.set(key, path.with_file_name(file).to_string_lossy())
            }
            Value::String(value) => settings.set(key, value),
            _ => return Err(wrong(at, &format!("the value of `{name}` must be a quoted string"))),
        }
    }
    Ok(settings)
}

/// Reads a file in UTF-8, or in UTF-16 with a byte order mark.
pub(super) fn read_text(path: &Path) -> Result<String, Error> {
    let (name, mut bytes) = (path.display(), Vec::new());
    let read = std::fs::File::open(path)
        .and_then(|file| file.take(SETTINGS_FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    read.map_err(|error| invalid(format!("cannot read {name}: {error}")).caused_by(error))?;
    if bytes.len() as u64 > SETTINGS_FILE_BYTES_MAX {
        return Err(invalid(format!(
            "{name} has more than {SETTINGS_FILE_BYTES_MAX} bytes: is it the right file?"
        )));
    }
    caudal_text::decode(&bytes)
        .map_err(|line| invalid(format!("{name}, line {line}: not valid UTF-8: save the file as UTF-8")))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn home(text: &str) -> Result<Settings, Error> {
        find("home", text, Path::new("/folder/config.toml"))
    }

    #[test]
    fn a_profile_is_found_by_name_with_paths_from_its_folder() {
        let text = "[profile.home]\nbrokers = 'a:1'\ntoken_file = 'a/t'\nauthority_file = '/ca'\n[profile.work]\nuser = 'u'";
        let expected = [(Key::Brokers, "a:1"), (Key::AuthorityFile, "/ca"), (Key::TokenFile, "/folder/a/t")];
        assert_eq!(home(text).unwrap().iter().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_wrong_file_is_explained_without_its_values() {
        for (text, says) in [
            ("[profile.a]\n[profile.b]", "no [profile.home]; its profiles are: a, b"),
            ("[profile.home]\nbroker = '4711'", "line 2: unknown key `broker`; the valid keys are `brokers`"),
            ("[profiles.home]\n", "`profiles`"),
            ("[profile.home]\n\npassword = 4711", "line 3: the value of `password` must be"),
            ("[profile.home]\npassword = x4711", "line 2"),
            ("[profile.home]\npassword = \u{201c}4711\u{201d}", "U+201C"),
            ("[profile]\npassword = '4711'", "line 2: settings belong in"),
        ] {
            let error = format!("{:#?}", home(text).unwrap_err());
            assert!(error.contains(says) && !error.contains("4711"), "{error}");
        }
    }

    #[test]
    fn a_login_of_the_builder_replaces_the_whole_login_of_the_profile() {
        let profile = home("[profile.home]\nauthority = 'system'\nuser = 'u'\npassword = 'p'").unwrap();
        let mut own = Settings::default();
        own.set(Key::TokenFile, "t");
        assert_eq!(
            own.over(&profile).iter().collect::<Vec<_>>(),
            [(Key::Authority, "system"), (Key::TokenFile, "t")]
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn no_spelling_of_a_password_is_printed(before in "[\"'\\[ \\\\0-9a-z.+-]{0,3}", after in "[\"'\\] #é.e]{0,3}|9{20}") {
            let read = home(&format!("[profile.home]\npassword = {before}4711{after}\n"));
            let printed = format!("{read:#?}");
            prop_assert!(!printed.contains("4711"), "{}", printed);
        }
    }
}
