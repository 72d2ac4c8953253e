//! `--save`: adds a profile to the user's file, or changes its password. The rest of the file stays as it is.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use caudal_client::Profile;
use caudal_display::toml::quoted;
use toml::Spanned;

use super::login::{Account, Credential};
use crate::failure::Failure;
use crate::private_file::{self, Mode, failed};
use crate::values::{not_toml, read_text};

type Section = BTreeMap<String, Spanned<String>>;

/// The new text of the file. Other commands do not change the file in the meantime.
pub(super) struct Saving {
    path: PathBuf,
    text: String,
    _locked: File,
}

impl Saving {
    pub(super) fn prepare(name: &str, account: &Account) -> Result<Saving, Failure> {
        let path = Profile::default_file()?;
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path.with_file_name(""))
            .map_err(|error| failed(&path, error))?;
        let _locked = private_file::lock(&path)?;
        let old = path
            .exists()
            .then(|| read_text(&path))
            .transpose()
            .map_err(|error| Failure::refused(error.to_string()))?;
        let text = with_profile(old.unwrap_or_default(), name, account)
            .map_err(|failure| failure.about(path.display()))?;
        Ok(Saving { path, text, _locked })
    }

    /// Returns the file's path.
    pub(super) fn write(self) -> Result<PathBuf, Failure> {
        private_file::replace(&self.path, &self.text, Mode::Private).map(|()| self.path)
    }
}

fn with_profile(mut text: String, name: &str, account: &Account) -> Result<String, Failure> {
    if let Some(old) = sections(&text)?.get(name) {
        let (key, trusted) = account.trust.setting();
        let shares = |key: &str, list: &str| {
            old.get(key).is_some_and(|old| {
                old.get_ref().split(',').any(|one| list.split(',').any(|other| other == one.trim()))
            })
        };
        let is_same = old.get("user").is_some_and(|user| *user.get_ref() == account.user)
            && shares(key, &trusted)
            && shares("brokers", &account.brokers);
        let (Some(old), Credential::Password(new)) =
            (old.get("password").filter(|_| is_same), &account.credential)
        else {
            return Err(Failure::refused(format!(
                "[profile.{name}] already exists for a different user or cluster: remove it, or pass --save=NAME"
            )));
        };
        text.replace_range(old.span(), &quoted(new.expose()));
    } else {
        let is_bare = !name.is_empty()
            && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter));
        let gap = if text.is_empty() { "" } else { "\n" };
        text += &format!("{gap}[profile.{}]\n", if is_bare { name.to_owned() } else { quoted(name) });
        text.extend(
            account.settings().into_iter().map(|(key, value)| format!("{key} = {}\n", quoted(&value))),
        );
    }
    // An inline table of profiles cannot be extended by a section.
    sections(&text).map(|_| text)
}

fn sections(text: &str) -> Result<BTreeMap<String, Section>, Failure> {
    let mut file: BTreeMap<String, _> = toml::from_str(text).map_err(|error| {
        // The parser's message may repeat a password.
        let line = not_toml(text, &error).0;
        Failure::refused(format!(
            "line {line} is invalid: expected [profile.NAME] sections with KEY = \"VALUE\" lines"
        ))
    })?;
    Ok(file.remove("profile").unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use caudal_proto::secret::Secret;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::security::Trust;

    fn account(brokers: &str, hashes: &str, user: &str, password: &str) -> Account {
        let trust = Trust::Key { hashes: hashes.to_owned(), pem: String::new() };
        let credential = Credential::Password(Secret::new(password));
        Account { brokers: brokers.to_owned(), trust, user: user.to_owned(), credential }
    }

    #[test]
    fn only_the_password_of_the_same_login_is_replaced() {
        let text = "[profile.p] # mine\r\nbrokers = 'a:1, b:1'\r\nauthority = 'x'\r\nuser = 'u'\r\npassword = 'old' # secret\r\n";
        let saved = |brokers, hashes, user| {
            with_profile(text.to_owned(), "p", &account(brokers, hashes, user, "new"))
        };
        assert_eq!(saved("b:1", "y,x", "u").unwrap(), text.replace("'old'", "\"new\""));
        for other in [saved("c:1", "x", "u"), saved("b:1", "y", "u"), saved("b:1", "x", "v")] {
            assert!(other.unwrap_err().to_string().contains("--save=NAME"));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_name_and_password_are_read_back(name in ".{0,4}", password in ".{1,20}") {
            let before = "[profile.other]\n# no line end";
            let text = with_profile(before.to_owned(), &name, &account("a:1", "x", &name, &password)).unwrap();
            let read = sections(&text).unwrap();
            prop_assert!(text.starts_with(before));
            prop_assert_eq!(read[&name]["password"].get_ref(), &password);
        }
    }
}
