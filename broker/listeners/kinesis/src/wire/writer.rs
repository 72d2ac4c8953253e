//! Writes a response in JSON or CBOR.

use base64::prelude::{BASE64_STANDARD, Engine};

use super::{Encoding, cbor};

/// The name for an item of a list.
pub(crate) const ITEM: &str = "";

/// An object that is being written. Names are not escaped.
pub(crate) struct Writer {
    encoding: Encoding,
    out: Vec<u8>,
    /// The last byte of each unfinished list and object.
    open: Vec<u8>,
}

impl Writer {
    pub(crate) fn new(encoding: Encoding) -> Writer {
        let mut writer = Writer { encoding, out: Vec::with_capacity(512), open: Vec::new() };
        writer.object(ITEM);
        writer
    }

    pub(crate) fn bytes(&self) -> usize {
        self.out.len()
    }

    /// Ends all unfinished lists and objects.
    pub(crate) fn finish(mut self) -> Vec<u8> {
        self.out.extend(self.open.iter().rev());
        self.out
    }

    pub(crate) fn object(&mut self, name: &'static str) -> &mut Writer {
        self.begin(name, *b"{}", cbor::MAP)
    }

    pub(crate) fn list(&mut self, name: &'static str) -> &mut Writer {
        self.begin(name, *b"[]", cbor::LIST)
    }

    /// Ends the innermost list or object.
    pub(crate) fn end(&mut self) -> &mut Writer {
        self.out.extend(self.open.pop());
        self
    }

    pub(crate) fn text(&mut self, name: &'static str, text: &str) -> &mut Writer {
        match self.name(name) {
            Encoding::Json => {
                serde_json::to_writer(&mut self.out, text).expect("invariant: a Vec accepts all writes")
            }
            Encoding::Cbor => self.unescaped(text.as_bytes()),
        }
        self
    }

    /// A list of strings.
    pub(crate) fn texts(
        &mut self,
        name: &'static str,
        texts: impl IntoIterator<Item: AsRef<str>>,
    ) -> &mut Writer {
        texts.into_iter().fold(self.list(name), |out, text| out.text(ITEM, text.as_ref())).end()
    }

    /// A string of ASCII characters that need no escaping.
    pub(crate) fn ascii(&mut self, name: &'static str, text: &[u8]) -> &mut Writer {
        self.name(name);
        self.unescaped(text);
        self
    }

    pub(crate) fn binary(&mut self, name: &'static str, bytes: &[u8]) -> &mut Writer {
        match self.name(name) {
            Encoding::Json => {
                let start = self.out.len() + 1;
                self.out.resize(start + bytes.len().div_ceil(3) * 4 + 1, b'"');
                BASE64_STANDARD.encode_slice(bytes, &mut self.out[start..]).expect("invariant: it fits");
            }
            Encoding::Cbor => {
                self.head(cbor::BINARY, bytes.len() as u64);
                self.out.extend_from_slice(bytes);
            }
        }
        self
    }

    pub(crate) fn number(&mut self, name: &'static str, number: u64) -> &mut Writer {
        match self.name(name) {
            Encoding::Json => self.decimal(number),
            Encoding::Cbor => self.head(cbor::UNSIGNED, number),
        }
        self
    }

    pub(crate) fn flag(&mut self, name: &'static str, flag: bool) -> &mut Writer {
        match self.name(name) {
            Encoding::Json => self.out.extend_from_slice(if flag { b"true" } else { b"false" }),
            Encoding::Cbor => self.head(cbor::SIMPLE, u64::from(if flag { cbor::TRUE } else { cbor::FALSE })),
        }
        self
    }

    /// Clamped to the years 1970 to 9999: a client would reject the whole response for one record's timestamp.
    pub(crate) fn time(&mut self, name: &'static str, ms: i64) -> &mut Writer {
        let ms = ms.clamp(0, jiff::Timestamp::MAX.as_millisecond()).unsigned_abs();
        match self.name(name) {
            Encoding::Json => {
                self.decimal(ms / 1000);
                self.out.push(b'.');
                self.out.extend([100, 10, 1].map(|unit| b'0' + (ms / unit % 10) as u8));
            }
            Encoding::Cbor => {
                self.head(cbor::TAG, 1);
                self.head(cbor::UNSIGNED, ms);
            }
        }
        self
    }

    fn begin(&mut self, name: &'static str, brackets: [u8; 2], major: u8) -> &mut Writer {
        let [first, last] = match self.name(name) {
            Encoding::Json => brackets,
            Encoding::Cbor => [(major << 5) | cbor::INDEFINITE, cbor::BREAK],
        };
        self.out.push(first);
        self.open.push(last);
        self
    }

    /// Writes what precedes a value, and returns how to encode that value.
    fn name(&mut self, name: &'static str) -> Encoding {
        let is_json = self.encoding == Encoding::Json;
        if is_json && !matches!(self.out.last(), None | Some(b'{' | b'[')) {
            self.out.push(b',');
        }
        if name != ITEM {
            self.unescaped(name.as_bytes());
            self.out.extend(is_json.then_some(b':'));
        }
        self.encoding
    }

    fn unescaped(&mut self, text: &[u8]) {
        match self.encoding {
            Encoding::Json => self.out.push(b'"'),
            Encoding::Cbor => self.head(cbor::TEXT, text.len() as u64),
        }
        self.out.extend_from_slice(text);
        self.out.extend((self.encoding == Encoding::Json).then_some(b'"'));
    }

    fn decimal(&mut self, number: u64) {
        serde_json::to_writer(&mut self.out, &number).expect("invariant: a Vec accepts all writes");
    }

    fn head(&mut self, major: u8, argument: u64) {
        let (minor, bytes) = match argument {
            0..24 => return self.out.push((major << 5) | argument as u8),
            24..=0xff => (24, 1),
            0x100..=0xffff => (25, 2),
            0x1_0000..=0xffff_ffff => (26, 4),
            _ => (27, 8),
        };
        self.out.push((major << 5) | minor);
        self.out.extend_from_slice(&argument.to_be_bytes()[8 - bytes..]);
    }
}
