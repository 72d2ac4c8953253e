//! Converts the input to UTF-8 without replacing anything.

use std::io::{BufRead, BufReader, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};

use crate::limits::CHUNK_BYTES;
use crate::{Charset, Error, Problem};

/// The first bytes of files that are given by mistake, their format, and what to do.
const SIGNATURES: &[(&[u8], &str, &str)] = &[
    (
        b"PK\x03\x04",
        "an .xlsx, .ods or .zip file",
        "save the sheet as CSV, or pipe the archive through `funzip`",
    ),
    (b"\xd0\xcf\x11\xe0", "an .xls file", "save the sheet as CSV"),
    (b"\x1f\x8b", "compressed with gzip", "pipe it through `gzip -dc`"),
    (b"\x28\xb5\x2f\xfd", "compressed with zstd", "pipe it through `zstd -dc`"),
    (b"\xfd7zXZ", "compressed with xz", "pipe it through `xz -dc`"),
    (b"BZh91AY", "compressed with bzip2", "pipe it through `bzip2 -dc`"),
    (b"PAR1\x15", "a Parquet file", "export the data as CSV"),
    (b"%PDF-", "a PDF file", "export the data as CSV"),
    (b"\xff\xfe\0\0", "UTF-32", "pipe it through `iconv -f UTF-32 -t UTF-8`"),
    (b"\0\0\xfe\xff", "UTF-32", "pipe it through `iconv -f UTF-32 -t UTF-8`"),
];

/// What a line feed becomes if UTF-16 is read in the wrong byte order. Unicode has no such character.
const SWAPPED_LINE_FEED: &[u8] = "\u{a00}".as_bytes();

/// Counts lines that end with LF, CRLF or CR.
#[derive(Default)]
struct LineCounter {
    ended: u64,
    previous: u8,
}

impl LineCounter {
    fn advance(&mut self, byte: u8) {
        self.ended += u64::from(byte == b'\r' || (byte == b'\n' && self.previous != b'\r'));
        self.previous = byte;
    }

    fn line(&self) -> u64 {
        self.ended + 1
    }
}

/// The encoding that the byte order mark names, or else the given one, or else UTF-8.
pub(crate) fn choose(beginning: &[u8], given: Option<Charset>) -> Result<&'static Encoding, Error> {
    if let Some((_, format, advice)) =
        SIGNATURES.iter().find(|(signature, ..)| beginning.starts_with(signature))
    {
        return Err(Error::WrongFormat { format, advice });
    }
    let marked = Encoding::for_bom(beginning).map(|(encoding, _)| encoding);
    Ok(marked.or(given.map(|given| given.0)).unwrap_or(UTF_8))
}

/// The input as bytes of valid UTF-8, without its byte order mark and without NUL characters.
pub(crate) struct Text {
    input: BufReader<Box<dyn Read + Send>>,
    decoder: Decoder,
    decoded: Vec<u8>,
    position: usize,
    is_malformed: bool,
    has_nul: bool,
    has_ended: bool,
    lines: LineCounter,
}

impl Text {
    pub(crate) fn new(input: impl Read + Send + 'static, encoding: &'static Encoding) -> Text {
        Text {
            input: BufReader::with_capacity(CHUNK_BYTES, Box::new(input)),
            decoder: encoding.new_decoder_with_bom_removal(),
            decoded: Vec::new(),
            position: 0,
            is_malformed: false,
            has_nul: false,
            has_ended: false,
            lines: LineCounter::default(),
        }
    }

    /// The line of the next byte.
    pub(crate) fn line(&self) -> u64 {
        self.lines.line()
    }

    /// The next byte, unless that needs [`Text::fill`].
    pub(crate) fn next_buffered(&mut self) -> Option<u8> {
        let byte = *self.decoded.get(self.position)?;
        self.position += 1;
        self.lines.advance(byte);
        Some(byte)
    }

    /// The buffered bytes before the next of `stops`, or control character such as a line break.
    pub(crate) fn next_run(&mut self, stops: [u8; 2]) -> &[u8] {
        let rest = &self.decoded[self.position..];
        let end = rest.iter().position(|&byte| byte <= b'\r' || byte == stops[0] || byte == stops[1]);
        let run = &rest[..end.unwrap_or(rest.len())];
        self.position += run.len();
        if let Some(last) = run.last() {
            self.lines.advance(*last);
        }
        run
    }

    /// Waits for input if none is buffered, and returns the buffer, which is empty at the end.
    pub(crate) fn fill(&mut self) -> Result<&[u8], Error> {
        while self.position == self.decoded.len() {
            if self.has_nul {
                return Err(Problem::Nul.at(self.line()));
            }
            if self.is_malformed {
                // With the end of the input, the decoder gets no new bytes: it can reject only an unfinished character.
                let problem = if self.has_ended { Problem::TruncatedCharacter } else { Problem::Encoding };
                return Err(problem(self.decoder.encoding().name()).at(self.line()));
            }
            if self.has_ended {
                break;
            }
            let bytes = self.input.fill_buf()?;
            self.has_ended = bytes.is_empty();
            // A pipe may deliver a few bytes at a time, which must not cost the clearing of a whole chunk.
            let needed = self.decoder.max_utf8_buffer_length_without_replacement(bytes.len());
            self.decoded.resize(needed.unwrap_or(CHUNK_BYTES).clamp(size_of::<char>(), CHUNK_BYTES), 0);
            let (result, read, written) =
                self.decoder.decode_to_utf8_without_replacement(bytes, &mut self.decoded, self.has_ended);
            self.input.consume(read);
            self.decoded.truncate(written);
            self.position = 0;
            self.is_malformed = matches!(result, DecoderResult::Malformed(..));

            let is_utf_16 = [UTF_16LE, UTF_16BE].contains(&self.decoder.encoding());
            if is_utf_16 && self.decoded.windows(SWAPPED_LINE_FEED.len()).any(|it| it == SWAPPED_LINE_FEED) {
                return Err(Problem::ByteOrder.at(self.line()));
            }

            // UTF-16 without a byte order mark is often valid in other encodings, with a NUL after each letter.
            self.has_nul = self.decoded.contains(&0);
            if self.has_nul {
                self.decoded.truncate(self.decoded.iter().take_while(|byte| **byte != 0).count());
            }
        }
        Ok(&self.decoded[self.position..])
    }
}
