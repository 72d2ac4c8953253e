//! Builds the console's URLs, and reads their parameters.

use std::fmt::{self, Display};
use std::str::FromStr;

use caudal_broker_api::errors::shown;
use caudal_display::time::Time;
use form_urlencoded::byte_serialize;

use crate::Options;
use crate::limits::PARAMETERS_MAX;
use crate::reply::Failure;

/// A path with a query. Its parts are percent-encoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Url(String);

impl Options {
    /// The URL of a fixed path below the prefix.
    pub(crate) fn url(&self, path: &str) -> Url {
        Url(format!("{}{path}", self.prefix))
    }

    /// The URL of a topic's page, such as `/settings`.
    pub(crate) fn topic_url(&self, topic: &str, page: &str) -> Url {
        self.url(&format!("/topics/{}{page}", byte_serialize(topic.as_bytes()).collect::<String>()))
    }

    /// The id is in the query, because browsers and proxies rewrite a path that contains `..` or `%2F`.
    pub(crate) fn group_url(&self, group: &str, page: &str) -> Url {
        self.url(&format!("/group{page}")).with("id", group)
    }

    pub(crate) fn queue_url(&self, queue: &str, page: &str) -> Url {
        self.url(&format!("/queue{page}")).with("id", queue)
    }

    pub(crate) fn transaction_url(&self, id: &str, page: &str) -> Url {
        self.url(&format!("/transaction{page}")).with("id", id)
    }

    pub(crate) fn record_url(&self, topic: &str, page: &str, partition: i32, offset: i64) -> Url {
        self.topic_url(topic, page).with("partition", partition).with("offset", offset)
    }
}

impl Url {
    /// Adds a parameter, unless its value is empty.
    pub(crate) fn with(mut self, name: &str, value: impl Display) -> Url {
        let value = value.to_string();
        if !value.is_empty() {
            self.0.push(if self.0.contains('?') { '&' } else { '?' });
            self.0.extend([name, "="]);
            self.0.extend(byte_serialize(value.as_bytes()));
        }
        self
    }

    /// Copies these parameters of a request.
    pub(crate) fn keeping(self, parameters: &Parameters, names: &[&str]) -> Url {
        names.iter().fold(self, |url, name| url.with(name, parameters.text(name)))
    }
}

impl Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The parameters of a query, followed by the fields of a form.
#[derive(Debug, Clone, Default)]
pub(crate) struct Parameters(Vec<(String, String)>);

impl Parameters {
    pub(crate) fn parse(query: &str, form: &[u8]) -> Result<Parameters, Failure> {
        let pairs = form_urlencoded::parse(query.as_bytes()).chain(form_urlencoded::parse(form));
        let pairs = pairs.take(PARAMETERS_MAX + 1).map(|(name, value)| (name.into(), value.into()));
        let pairs: Vec<_> = pairs.collect();
        match pairs.len() <= PARAMETERS_MAX {
            true => Ok(Parameters(pairs)),
            false => Err(Failure::invalid(format!("the request has more than {PARAMETERS_MAX} parameters"))),
        }
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.all().find(|(key, _)| *key == name).map(|(_, value)| value)
    }

    /// The value exactly as it was sent; empty if there is none.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.get(name).unwrap_or_default()
    }

    /// A non-negative integer, or `None` if the parameter is empty. It may have separators, as the pages show it: `1,000`.
    pub(crate) fn number<T: FromStr>(&self, name: &str, label: &str) -> Result<Option<T>, Failure> {
        let text = self.text(name).trim();
        if text.is_empty() {
            return Ok(None);
        }
        let digits = text.replace(',', "");
        let is_grouped = text.split(',').skip(1).all(|group| group.len() == 3);
        let number = digits.parse().ok().filter(|_| is_grouped && !digits.starts_with('-'));
        number.map(Some).ok_or_else(|| {
            Failure::invalid(format!("{:?} is not a valid {label}: enter an integer, 0 or more", shown(text)))
        })
    }

    /// A time in any form that the CLI accepts, in ms since the epoch.
    pub(crate) fn time(&self, name: &str, now_ms: i64) -> Result<i64, Failure> {
        let text = shown(self.text(name).trim());
        if text.is_empty() {
            return Err(Failure::invalid("the time is required"));
        }
        // Pages show times in UTC without naming the zone, and users paste them.
        let time = text.parse::<Time>().or_else(|error| format!("{text}Z").parse().map_err(|_| error));
        Ok(time.map_err(Failure::invalid)?.resolve(now_ms))
    }

    /// [`Parameters::number`] for a parameter that is required.
    pub(crate) fn required<T: FromStr>(&self, name: &str, label: &str) -> Result<T, Failure> {
        self.number(name, label)?.ok_or_else(|| Failure::invalid(format!("the {label} is required")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn any_group_id_survives_its_url(id in "[./%&=#?+ '\"<>\\\\a-zé注]{1,12}") {
            let options = Options { prefix: "/ui".into(), read_only: false };
            let uri: http::Uri = options.group_url(&id, "/seek").with("page", 2).to_string().parse().unwrap();
            let parameters = Parameters::parse(uri.query().unwrap(), b"").unwrap();
            proptest::prop_assert_eq!(
                (uri.path(), parameters.text("id"), parameters.text("page")),
                ("/ui/group/seek", id.as_str(), "2")
            );
        }
    }

    #[test]
    fn numbers_may_be_pasted_from_a_page() {
        let number = |query| Parameters::parse(query, b"").unwrap().number::<i64>("n", "offset").ok();
        assert_eq!(number("n=+1,234,567+"), Some(Some(1_234_567)));
        assert_eq!(number("n="), Some(None));
        for wrong in ["n=-1", "n=1,5", "n=1.0", "n=x", "n=99999999999999999999"] {
            assert_eq!(number(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_time_without_a_zone_is_in_utc() {
        let time = |query| Parameters::parse(query, b"").unwrap().time("t", 5000).ok();
        assert_eq!(time("t=1970-01-01+00:00:01.250"), Some(1250));
        assert_eq!([time("t=-1s"), time("t=soon"), time("t=")], [Some(4000), None, None]);
    }

    #[test]
    fn too_many_parameters_are_rejected() {
        assert!(Parameters::parse("", "a&".repeat(PARAMETERS_MAX).as_bytes()).is_ok());
        assert!(Parameters::parse("b", "a&".repeat(PARAMETERS_MAX).as_bytes()).is_err());
    }
}
