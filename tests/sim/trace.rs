//! What a life leaves behind, as numbers: one for all that its brokers did, one for the bytes on their disks alone. A change
//! of the code that changes no behaviour may change the first, which holds names, and never the second.

use crc32fast::Hasher;

/// The hashes as they grow.
#[derive(Default)]
pub(crate) struct Trace {
    outputs: Hasher,
    disks: Hasher,
}

/// The hashes of a whole life.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Digest {
    /// Of all outputs, and of the disks at every crash.
    pub(crate) all: u32,
    /// Of the disks at every crash, and at the end.
    pub(crate) disks: u32,
}

impl Trace {
    /// The outputs of a broker that is gone.
    pub(crate) fn add_broker(&mut self, broker: Hasher) {
        self.outputs.update(&broker.finalize().to_le_bytes());
    }

    /// The hash of what is durable on a disk.
    pub(crate) fn add_disk(&mut self, durable: u64) {
        self.outputs.update(&durable.to_le_bytes());
        self.disks.update(&durable.to_le_bytes());
    }

    pub(crate) fn digest(self) -> Digest {
        Digest { all: self.outputs.finalize(), disks: self.disks.finalize() }
    }
}
