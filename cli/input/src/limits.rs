//! The bounds that keep memory constant.

/// A row or a document. It is the size of the largest batch, and bounds what an unclosed quote can consume.
pub(crate) const RECORD_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The broker's limit for a record's id.
pub(crate) const RECORD_ID_BYTES_MAX: usize = 255;

/// The fields of a row; as many as Excel has columns.
pub(crate) const COLUMNS_MAX: usize = 16_384;

/// How much is read at once, and about how much is returned at once.
pub(crate) const CHUNK_BYTES: usize = 64 * 1024;

/// The rows that determine the delimiter and the header. Titles are much shorter.
pub(crate) const SAMPLE_ROWS: usize = 100;

/// Longer integers are identifiers: a double, which most readers of JSON use, would round them.
pub(crate) const INTEGER_DIGITS_MAX: usize = 15;

/// How much of a value a message quotes.
pub(crate) const EXCERPT_CHARS: usize = 60;

/// How many skipped lines a warning lists; the rest are counted.
pub(crate) const LISTED_LINES_MAX: usize = 20;

/// How many keys are compared in memory, at 16 bytes each. Further ones take as much in a temporary file.
pub(crate) const KEYS_IN_MEMORY: usize = 1 << 20;

/// The buffers for reading that file, together.
pub(crate) const KEY_MERGE_BYTES: usize = 1024 * 1024;

/// The rows that may be totals, at a few hundred bytes each.
pub(crate) const TOTALS_MAX: usize = 1_000_000;

/// Beyond this many, the weakest sums, lines of notes, ids, and texts with a word such as `Total` are not remembered.
pub(crate) const TOTAL_HINTS_MAX: usize = 10_000;

/// How deeply subtotals can be nested.
pub(crate) const TOTAL_LEVELS_MAX: usize = 6;

/// More rows after the last total are a group of their own rather than a footer.
pub(crate) const FOOTER_ROWS: usize = 4;

/// How many columns, from the left, are searched for ids. Each remembers the lines that have none.
pub(crate) const ID_COLUMNS_MAX: usize = 8;

/// The longest id; a SHA-256 hash in hexadecimal fits.
pub(crate) const ID_BYTES_MAX: usize = 64;
