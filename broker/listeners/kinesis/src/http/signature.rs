//! Parses an AWS Signature Version 4, and builds the string that it signs.

use aws_lc_rs::digest::{SHA256, digest};
use caudal_broker_api::access::AccessKeyClaim;
use caudal_broker_transport::{header, host};
use hyper::http::request::Parts;
use jiff::civil::DateTime;
use jiff::tz::Offset;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";

/// A region is a DNS label.
const REGION_BYTES_MAX: usize = 63;

pub(super) struct Signature<'a> {
    key_id: &'a str,
    /// DATE/REGION/SERVICE/aws4_request
    pub(super) scope: &'a str,
    pub(super) region: &'a str,
    signed_headers: &'a str,
    pub(super) hex: &'a str,
    time: &'a str,
    signed_ms: i64,
}

impl<'a> Signature<'a> {
    pub(super) fn parse(head: &'a Parts, service: &str) -> Result<Signature<'a>, &'static str> {
        let parameters = header(head, "authorization").strip_prefix(ALGORITHM);
        let parameters = parameters.ok_or("expected an Authorization header with AWS4-HMAC-SHA256")?;
        let parameter = |name: &str| {
            let value = parameters.split(',').find_map(|parameter| parameter.trim_ascii().strip_prefix(name));
            value.ok_or("the Authorization header must have Credential, SignedHeaders and Signature")
        };
        let (key_id, scope) = parameter("Credential=")?.split_once('/').unwrap_or_default();
        let (signed_headers, hex) = (parameter("SignedHeaders=")?, parameter("Signature=")?);
        let time = header(head, "x-amz-date");
        let signed_ms = time_ms(time).ok_or("X-Amz-Date must have the form 20260131T235959Z")?;
        let date_and_region = scope
            .strip_suffix("/aws4_request")
            .and_then(|it| it.strip_suffix(service)?.strip_suffix('/')?.split_once('/'));
        let (_, region) = date_and_region
            .filter(|(date, region)| {
                Some(*date) == time.get(..8)
                    && region.len() <= REGION_BYTES_MAX
                    && !region.contains([':', '/'])
            })
            .ok_or("Credential must be KEY/DATE/REGION/SERVICE/aws4_request, matching X-Amz-Date and X-Amz-Target")?;
        // Without repeats, the canonical request is no larger than the headers.
        if !signed_headers.split(';').is_sorted_by(|first, second| first < second)
            || signed_headers.bytes().any(|byte| byte.is_ascii_uppercase())
        {
            return Err("SignedHeaders must be lowercase, sorted and distinct");
        }
        let signs = |name| signed_headers.split(';').any(|signed| signed == name);
        if !((signs("host") || signs(":authority")) && signs("x-amz-date") && signs("x-amz-target")) {
            return Err("SignedHeaders must include host, x-amz-date and x-amz-target");
        }
        if !header(head, "x-amz-content-sha256").bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err("unsigned and streaming payloads are not supported");
        }
        Ok(Signature { key_id, scope, region, signed_headers, hex, time, signed_ms })
    }

    pub(super) fn claim(&self) -> AccessKeyClaim<'a> {
        AccessKeyClaim { key_id: self.key_id, signed_ms: self.signed_ms }
    }

    /// For `POST /`, which is the only request that is served.
    pub(super) fn string_to_sign(&self, head: &Parts, body_hash: &str) -> String {
        let mut canonical = "POST\n/\n\n".to_owned();
        for name in self.signed_headers.split(';') {
            let values = head.headers.get_all(name).into_iter().map(|value| {
                String::from_utf8_lossy(value.as_bytes())
                    .split_ascii_whitespace()
                    .collect::<Vec<_>>()
                    .join(" ")
            });
            let value = match name {
                "host" | ":authority" => host(head).to_owned(),
                _ => values.collect::<Vec<_>>().join(","),
            };
            canonical.extend([name, ":", &value, "\n"]);
        }
        canonical.extend(["\n", self.signed_headers, "\n", body_hash]);
        [ALGORITHM, self.time, self.scope, &sha256(canonical.as_bytes())].join("\n")
    }
}

/// In hexadecimal.
pub(super) fn sha256(bytes: &[u8]) -> String {
    let hash = digest(&SHA256, bytes);
    let digits = hash.as_ref().iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect()
}

/// Empty if it is missing or not ASCII.
fn time_ms(text: &str) -> Option<i64> {
    let time: DateTime = text.strip_suffix('Z').filter(|time| time.len() == 15)?.parse().ok()?;
    Some(Offset::UTC.to_timestamp(time).ok()?.as_millisecond())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TIME: &str = "20260102T030405Z";
    const VALID: &str = "AWS4-HMAC-SHA256 Credential=KEY/20260102/eu-west-1/kinesis/aws4_request, \
                         SignedHeaders=host;x-amz-date;x-amz-target, Signature=00ff";

    /// Everything that the verification depends on.
    fn verified(authorization: &str, time: &str) -> Result<(i64, String), &'static str> {
        let request =
            hyper::Request::post("/").header("authorization", authorization).header("x-amz-date", time);
        let head = request.body(()).unwrap().into_parts().0;
        let parsed = Signature::parse(&head, "kinesis")?;
        Ok((parsed.signed_ms, [parsed.key_id, parsed.hex, &parsed.string_to_sign(&head, "")].join(" ")))
    }

    #[test]
    fn a_signature_must_cover_the_service_host_date_and_operation() {
        assert_eq!(verified(VALID, TIME).unwrap().0, 1_767_323_045_000);
        let changes = [
            ("kinesis", "firehose"),
            ("0102", "0103"),
            ("host;", ""),
            ("host", "host;host"),
            (";x-amz-date", ""),
            (";x-amz-target", ""),
        ];
        for (from, to) in changes {
            assert!(verified(&VALID.replace(from, to), TIME).is_err(), "{from}");
        }
    }

    proptest! {
        #![proptest_config(crate::seeded())]

        #[test]
        fn every_change_of_the_headers_is_noticed(at in 0..VALID.len() + TIME.len(), new in "[!-+--~]") {
            let mut both = [VALID, TIME].concat();
            prop_assume!(both[at..=at] != new);
            both.replace_range(at..=at, &new);
            let (authorization, time) = both.split_at(VALID.len());
            prop_assert_ne!(verified(authorization, time), verified(VALID, TIME));
        }
    }
}
