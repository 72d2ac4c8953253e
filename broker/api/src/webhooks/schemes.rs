//! How each kind of sender signs a delivery, and where it names the event. All of them use HMAC-SHA256.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserializer as _;
use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;
use tonic::codegen::http::HeaderMap;

use crate::limits::{
    WEBHOOK_SIGNATURES_MAX, WEBHOOK_SKEW_MS_MAX, WEBHOOK_TEXT_BYTES_MAX, WEBHOOK_VENDOR_HEADERS_MAX,
};

/// The names of record headers. Users' queue filters depend on them.
pub(super) const ENDPOINT: &str = "webhook_endpoint";
pub(super) const ID: &str = "webhook_id";
const TYPE: &str = "webhook_type";
const ACTION: &str = "webhook_action";
const SHOP: &str = "webhook_shop";

/// A header with one of these in its name is never stored: with a signature, a reader of the topic could repeat the delivery.
const SECRET_WORDS: [&str; 9] =
    ["signature", "hmac", "token", "secret", "key", "password", "credential", "auth", "cookie"];

pub(super) struct Scheme {
    /// As in the configuration.
    pub(super) name: &'static str,
    /// If set, the key is the Base64 that follows this optional prefix of the secret. Otherwise it is the secret's text.
    pub(super) base64_secret_prefix: Option<&'static str>,
    /// The names of the header with the signatures, and what separates its items.
    signature_header: &'static [&'static str],
    separator: char,
    /// Items without this prefix are ignored, so that no client can select a weaker algorithm.
    signature_prefix: &'static str,
    pub(super) encode: fn(&[u8]) -> String,
    /// The signed text is `[ID.][TIMESTAMP.]BODY`. Without a timestamp, a signature does not expire.
    signs_id: bool,
    timestamp: Option<Source>,
    pub(super) id: Source,
    /// Further record headers, which are omitted if the delivery lacks them.
    details: &'static [(&'static str, Source)],
    /// The request headers with these prefixes are the vendor's, and the record keeps them.
    vendor_prefixes: &'static [&'static str],
    /// If set, the body may be a URL-encoded form that begins with this text, and has the JSON in that field.
    form_prefix: Option<&'static str>,
}

/// Where a delivery has a value.
#[derive(Clone, Copy)]
pub(super) enum Source {
    /// In the first of these headers that is present.
    Header(&'static [&'static str]),
    /// In the item of the signature's header that has this prefix.
    Item(&'static str),
    /// In a string at the top level of a JSON body.
    Field(&'static str),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Header(names) => write!(f, "the header {}", names.join(" or ")),
            Source::Item(prefix) => write!(f, "the signature's item {prefix}"),
            Source::Field(name) => write!(f, "the JSON field {name:?}"),
        }
    }
}

pub(super) static SCHEMES: [Scheme; 4] = [
    Scheme {
        name: "stripe",
        base64_secret_prefix: None,
        signature_header: &["stripe-signature"],
        separator: ',',
        signature_prefix: "v1=",
        encode: |bytes| hex::encode(bytes),
        signs_id: false,
        timestamp: Some(Source::Item("t=")),
        id: Source::Field("id"),
        details: &[(TYPE, Source::Field("type"))],
        vendor_prefixes: &["stripe-"],
        form_prefix: None,
    },
    Scheme {
        name: "github",
        base64_secret_prefix: None,
        signature_header: &["x-hub-signature-256"],
        separator: ',',
        signature_prefix: "sha256=",
        encode: |bytes| hex::encode(bytes),
        signs_id: false,
        timestamp: None,
        id: Source::Header(&["x-github-delivery"]),
        details: &[(TYPE, Source::Header(&["x-github-event"])), (ACTION, Source::Field("action"))],
        vendor_prefixes: &["x-github-"],
        form_prefix: Some("payload="),
    },
    // The headers without `x-` are those of Shopify's Events.
    Scheme {
        name: "shopify",
        base64_secret_prefix: None,
        signature_header: &["x-shopify-hmac-sha256", "shopify-hmac-sha256"],
        separator: ',',
        signature_prefix: "",
        encode: base64,
        signs_id: false,
        timestamp: None,
        id: Source::Header(&["x-shopify-webhook-id", "shopify-webhook-id"]),
        details: &[
            (TYPE, Source::Header(&["x-shopify-topic", "shopify-topic"])),
            (ACTION, Source::Header(&["shopify-action"])),
            (SHOP, Source::Header(&["x-shopify-shop-domain", "shopify-shop-domain"])),
        ],
        vendor_prefixes: &["x-shopify-", "shopify-"],
        form_prefix: None,
    },
    // Standard Webhooks. Services that send through Svix use the same scheme with its older header names.
    Scheme {
        name: "standard",
        base64_secret_prefix: Some("whsec_"),
        signature_header: &["webhook-signature", "svix-signature"],
        separator: ' ',
        signature_prefix: "v1,",
        encode: base64,
        signs_id: true,
        timestamp: Some(Source::Header(&["webhook-timestamp", "svix-timestamp"])),
        id: Source::Header(&["webhook-id", "svix-id"]),
        details: &[(TYPE, Source::Field("type"))],
        vendor_prefixes: &["webhook-", "svix-"],
        form_prefix: None,
    },
];

/// What the headers of a delivery claim.
pub(super) struct Claim {
    /// The signed text before the body.
    pub(super) preamble: String,
    pub(super) signatures: Vec<String>,
}

/// What a verified delivery says about its event.
pub(super) struct Event {
    pub(super) id: Option<String>,
    pub(super) details: Vec<(String, String)>,
}

impl Scheme {
    /// Checks everything that does not need the body. The error is for the client.
    pub(super) fn claim(&self, headers: &HeaderMap, now_ms: i64) -> Result<Claim, &'static str> {
        let signatures = self.items(headers, self.signature_prefix).take(WEBHOOK_SIGNATURES_MAX);
        let signatures: Vec<String> = signatures.map(str::to_owned).collect();
        if signatures.is_empty() {
            return Err(
                "the request has no signature of this endpoint's scheme: check that the sender has a secret",
            );
        }
        let mut preamble = String::new();
        if self.signs_id {
            let id = self.read(self.id, headers, &[]).ok_or("the request has no valid id header")?;
            preamble.extend([id.as_str(), "."]);
        }
        if let Some(source) = self.timestamp {
            let timestamp = self.read(source, headers, &[]).unwrap_or_default();
            let seconds: i64 = timestamp.parse().map_err(|_| "the signature has no valid timestamp")?;
            if seconds.saturating_mul(1000).abs_diff(now_ms) > WEBHOOK_SKEW_MS_MAX {
                return Err("the signature's timestamp is more than 5 minutes from the broker's time");
            }
            preamble.extend([timestamp.as_str(), "."]);
        }
        Ok(Claim { preamble, signatures })
    }

    pub(super) fn event(&self, headers: &HeaderMap, body: &[u8]) -> Event {
        // The body shows whether it is a form, because the content type is not signed.
        let is_form = self.form_prefix.is_some_and(|prefix| body.starts_with(prefix.as_bytes()));
        let field = if is_form { form_urlencoded::parse(body).next() } else { None };
        let json = field.as_ref().map_or(body, |(_, value)| value.as_bytes());

        let mut details = Vec::new();
        for (name, source) in self.details {
            details.extend(self.read(*source, headers, json).map(|value| ((*name).to_owned(), value)));
        }
        details.extend(self.vendor_headers(headers));
        Event { id: self.read(self.id, headers, json), details }
    }

    /// Sorted by their names, which are in lower case. Of a repeated header, the first value counts.
    fn vendor_headers(&self, headers: &HeaderMap) -> Vec<(String, String)> {
        let mut kept = Vec::new();
        for name in headers.keys() {
            let name = name.as_str();
            let is_vendors = self.vendor_prefixes.iter().any(|prefix| name.starts_with(prefix));
            let is_secret = SECRET_WORDS.iter().any(|word| name.contains(word));
            let value = header(headers, &[name]).unwrap_or_default();
            if is_vendors && !is_secret && is_short_line(name) && is_short_line(value) {
                kept.push((name.to_owned(), value.to_owned()));
            }
        }
        kept.sort();
        kept.truncate(WEBHOOK_VENDOR_HEADERS_MAX);
        kept
    }

    /// `None` unless the value is one short line of text.
    fn read(&self, source: Source, headers: &HeaderMap, body: &[u8]) -> Option<String> {
        let value = match source {
            Source::Header(names) => header(headers, names)?.to_owned(),
            Source::Item(prefix) => self.items(headers, prefix).next()?.to_owned(),
            Source::Field(name) => {
                let json =
                    serde_json::Deserializer::from_slice(body).deserialize_map(FieldFinder(name)).ok()??;
                serde_json::from_str(json.get()).ok()?
            }
        };
        is_short_line(&value).then_some(value)
    }

    /// The items of the signature's header that have a prefix, without it.
    fn items<'a>(
        &self,
        headers: &'a HeaderMap,
        prefix: &'static str,
    ) -> impl Iterator<Item = &'a str> + use<'a> {
        let items = header(headers, self.signature_header).unwrap_or_default().split(self.separator);
        items.filter_map(move |item| item.trim().strip_prefix(prefix)).filter(|item| !item.is_empty())
    }
}

fn header<'a>(headers: &'a HeaderMap, names: &[&str]) -> Option<&'a str> {
    names.iter().find_map(|name| headers.get(*name))?.to_str().ok()
}

fn is_short_line(text: &str) -> bool {
    (1..=WEBHOOK_TEXT_BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control)
}

fn base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Finds one member of an object. It keeps none of the others, which could take many times the memory of the body.
struct FieldFinder(&'static str);

impl<'a> Visitor<'a> for FieldFinder {
    type Value = Option<&'a RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some(name) = members.next_key::<String>()? {
            if name == self.0 {
                found = Some(members.next_value()?);
            } else {
                members.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }
}
