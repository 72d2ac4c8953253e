//! Input whose blank lines can be skipped. Telling `\r\n` from a line that begins with `\r` takes one byte of lookahead.

use std::io::{self, BufRead, Read};

pub(super) struct BlankLines<R> {
    input: R,
    /// A `\r` was taken from the input, and has yet to be read.
    pending_return: bool,
}

impl<R> BlankLines<R> {
    pub(super) fn new(input: R) -> BlankLines<R> {
        BlankLines { input, pending_return: false }
    }

    pub(super) fn get_ref(&self) -> &R {
        &self.input
    }
}

impl<R: BufRead> BlankLines<R> {
    /// Skips lines that consist of `\n` or `\r\n`, and returns their number; `None` if nothing follows them.
    pub(super) fn skip(&mut self) -> io::Result<Option<u64>> {
        let mut lines = 0;
        loop {
            match self.input.fill_buf()?.first() {
                Some(b'\n') => (lines, self.pending_return) = (lines + 1, false),
                Some(b'\r') if !self.pending_return => self.pending_return = true,
                None if !self.pending_return => return Ok(None),
                _ => return Ok(Some(lines)),
            }
            self.input.consume(1);
        }
    }
}

impl<R: BufRead> Read for BlankLines<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(buffer)?;
        self.consume(read);
        Ok(read)
    }
}

impl<R: BufRead> BufRead for BlankLines<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.pending_return { Ok(b"\r") } else { self.input.fill_buf() }
    }

    fn consume(&mut self, amount: usize) {
        if amount > 0 && !std::mem::take(&mut self.pending_return) {
            self.input.consume(amount);
        }
    }
}
