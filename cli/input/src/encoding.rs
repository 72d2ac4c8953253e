//! Detects the character encoding, and converts it to UTF-8 without replacing anything.

use std::io::{BufRead, BufReader, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::limits::CHUNK_BYTES;
use crate::source::Source;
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

/// Bytes that Windows-1252 does not define.
const UNDEFINED: &[u8] = b"\x81\x8d\x8f\x90\x9d";

/// Symbols in Windows-1252 that are common letters in the code pages of DOS, the Mac or Central Europe.
const NOT_IN_WORDS: &[u8] = b"\x82\x83\x84\x86\x87\x88\x89\x9f\xb3\xb9\xbf";

/// More consecutive non-ASCII letters than this are another script.
const ACCENTS_IN_A_ROW_MAX: usize = 3;

/// Counts lines that end with LF, CRLF or CR.
#[derive(Default)]
pub(crate) struct LineCounter {
    ended: u64,
    previous: u8,
}

impl LineCounter {
    pub(crate) fn advance(&mut self, byte: u8) {
        self.ended += u64::from(byte == b'\r' || (byte == b'\n' && self.previous != b'\r'));
        self.previous = byte;
    }

    pub(crate) fn line(&self) -> u64 {
        self.ended + 1
    }
}

/// The encoding, if the first bytes or the user determine it.
pub(crate) fn of_beginning(bytes: &[u8], given: Option<Charset>) -> Result<Option<&'static Encoding>, Error> {
    if let Some((_, format, advice)) = SIGNATURES.iter().find(|(signature, ..)| bytes.starts_with(signature))
    {
        return Err(Error::WrongFormat { format, advice });
    }
    let unmarked = match bytes {
        [1..=255, 0, ..] => Some(UTF_16LE),
        [0, 1..=255, ..] => Some(UTF_16BE),
        _ => None,
    };
    Ok(Encoding::for_bom(bytes).map(|(encoding, _)| encoding).or(given.map(|given| given.0)).or(unmarked))
}

/// The encoding of an entire file. A file that is partly UTF-8 counts as UTF-8, so that decoding reports the invalid line.
pub(crate) fn detect(
    source: &Source,
    given: Option<Charset>,
    warnings: &mut Vec<String>,
) -> Result<&'static Encoding, Error> {
    if let Some(encoding) = of_beginning(BufReader::new(source.clone()).fill_buf()?, given)? {
        return Ok(encoding);
    }
    let (mut rest, mut bytes) = (source.clone(), Vec::new());
    let mut is_ascii = true;
    while rest.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut bytes)? > 0 {
        if !bytes.is_ascii() {
            is_ascii = false;
            if bytes.utf8_chunks().any(|chunk| !chunk.valid().is_ascii()) {
                return Ok(UTF_8);
            }
        }
        // The last three bytes may begin a character.
        bytes.drain(..bytes.len().saturating_sub(3));
    }
    if is_ascii {
        return Ok(UTF_8);
    }
    check_western(source.clone())?;
    warnings
        .push("the input is not UTF-8, and is read as Windows-1252; --encoding overrides this".to_owned());
    Ok(WINDOWS_1252)
}

/// Any bytes can be decoded as Windows-1252, so this looks for results that nobody would have written.
fn check_western(source: Source) -> Result<(), Error> {
    let (mut lines, mut accents, mut before) = (LineCounter::default(), 0, [0u8; 2]);
    for byte in BufReader::with_capacity(CHUNK_BYTES, source).bytes() {
        let byte = byte?;
        accents = if byte >= 0xc0 { accents + 1 } else { 0 };
        if !(byte | before[1]).is_ascii() {
            let in_word = before[0].is_ascii_alphabetic() && byte.is_ascii_lowercase();
            if accents > ACCENTS_IN_A_ROW_MAX
                || UNDEFINED.contains(&byte)
                || (in_word && NOT_IN_WORDS.contains(&before[1]))
            {
                return Err(Problem::UnknownEncoding.at(lines.line()));
            }
        }
        before = [before[1], byte];
        lines.advance(byte);
    }
    Ok(())
}

/// The input as bytes of valid UTF-8, without its byte order mark.
pub(crate) struct Text {
    input: BufReader<Box<dyn Read + Send>>,
    decoder: Decoder,
    decoded: Vec<u8>,
    position: usize,
    is_malformed: bool,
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
        }
        Ok(&self.decoded[self.position..])
    }
}
