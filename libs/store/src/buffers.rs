//! Reuses the memory of objects. Many threads allocate it, and the allocator would keep freed memory for each of them.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::limits::BUFFER_BYTES;

/// The unused buffers: at most as many as were in use at one time.
#[derive(Debug, Clone, Default)]
pub(crate) struct Buffers(Arc<Mutex<Vec<Vec<u8>>>>);

impl Buffers {
    pub(crate) fn take(&self) -> Buffer {
        let bytes = self.0.lock().pop().unwrap_or_else(|| Vec::with_capacity(BUFFER_BYTES));
        Buffer { bytes, pool: self.clone() }
    }
}

/// Returns to its pool when it is dropped.
#[derive(Debug)]
pub(crate) struct Buffer {
    pub(crate) bytes: Vec<u8>,
    pool: Buffers,
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if self.bytes.capacity() <= BUFFER_BYTES {
            self.bytes.clear();
            self.pool.0.lock().push(std::mem::take(&mut self.bytes));
        }
    }
}
