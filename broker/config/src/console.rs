//! The settings of the web console, and the default of its mode.

use super::Config;

/// `console.*`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Console {
    /// `console.mode`, if it is set; see [`Config::console_mode`].
    pub mode: Option<ConsoleMode>,
    /// `console.path`, without a final slash.
    pub path: String,
}

/// What the console allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsoleMode {
    Full,
    ReadOnly,
    Off,
}

impl ConsoleMode {
    pub(super) const ALL: [ConsoleMode; 3] = [ConsoleMode::Full, ConsoleMode::ReadOnly, ConsoleMode::Off];

    pub(super) fn as_str(self) -> &'static str {
        match self {
            ConsoleMode::Full => "full",
            ConsoleMode::ReadOnly => "read-only",
            ConsoleMode::Off => "off",
        }
    }
}

impl Config {
    /// The effective mode. A port that was published for its metrics must not expose records after an upgrade, so the default is
    /// `off` unless the listener is on loopback or requires logins.
    pub fn console_mode(&self) -> ConsoleMode {
        let is_protected = self.http_listen.ip().to_canonical().is_loopback()
            || (self.security.key.is_some() && self.security.require);
        self.console.mode.unwrap_or(if is_protected { ConsoleMode::Full } else { ConsoleMode::Off })
    }

    /// The console's address for a browser, if the HTTP listener is bound to this port; `None` if the console is off.
    pub fn console_url(&self, port: u16) -> Option<String> {
        let (ip, scheme) =
            (self.http_listen.ip(), if self.security.key.is_some() { "https" } else { "http" });
        let host = match ip.is_unspecified() {
            true => self.advertised_hosts().swap_remove(0),
            false => ip.to_string(),
        };
        let address = super::host::with_port(&host, port);
        (self.console_mode() != ConsoleMode::Off)
            .then(|| format!("{scheme}://{address}{}/", self.console.path))
    }
}

/// Parses `console.path`. It is used unescaped in URLs and in a cookie's attributes.
pub(super) fn path(text: &str) -> Result<String, String> {
    let path = text.strip_suffix('/').unwrap_or(text);
    let is_segment = |segment: &str| {
        !matches!(segment, "" | "." | "..")
            && segment.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte))
    };
    if !path.strip_prefix('/').is_some_and(|rest| rest.split('/').all(is_segment)) {
        return Err(
            "expected a path below /, such as /ui or /tools/caudal, of letters, digits and -._~".to_owned()
        );
    }
    if ["/metrics", "/healthz", "/readyz"].contains(&path) {
        return Err("the HTTP listener already serves this path".to_owned());
    }
    Ok(path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::super::tests::with;
    use super::*;

    #[test]
    fn the_console_is_off_by_default_on_a_network_without_logins() {
        let (exposed, insecure, key) =
            ("http.listen=0.0.0.0:1", "security.allow_insecure=true", "security.key=k");
        for (settings, mode) in [
            (&[][..], ConsoleMode::Full),
            (&["http.listen=[::1]:1"], ConsoleMode::Full),
            (&[exposed, key], ConsoleMode::Full),
            (&[exposed, insecure], ConsoleMode::Off),
            (&["http.listen=192.0.2.1:1", insecure], ConsoleMode::Off),
            (&[exposed, insecure, key, "security.require=false"], ConsoleMode::Off),
            (&[exposed, insecure, "console.mode=read-only"], ConsoleMode::ReadOnly),
            (&["console.mode=off"], ConsoleMode::Off),
        ] {
            assert_eq!(with(settings).unwrap().console_mode(), mode, "{settings:?}");
        }
    }

    #[test]
    fn the_url_is_one_that_a_browser_can_open() {
        let url = |settings: &[&str]| with(settings).unwrap().console_url(9);
        assert_eq!(url(&[]).unwrap(), "http://127.0.0.1:9/ui/");
        assert_eq!(url(&["http.listen=[::1]:0", "console.path=/a/b/"]).unwrap(), "http://[::1]:9/a/b/");
        let secured = ["security.key=k", "http.listen=0.0.0.0:9", "grpc.advertise=b1.example.org:1"];
        assert_eq!(url(&secured).unwrap(), "https://b1.example.org:9/ui/");
        assert_eq!(url(&["console.mode=off"]), None);
    }

    #[test]
    fn a_path_needs_no_escaping_and_hides_no_other_route() {
        for invalid in ["", "/", "ui", "//ui", "/ui//", "/a/../b", "/a b", "/a;b", "/a?b", "/ü", "/metrics/"]
        {
            assert!(path(invalid).is_err(), "{invalid}");
        }
    }
}
