//! CRC-32C (Castagnoli), the checksum of batches and files.

use crc_fast::{CrcAlgorithm, Digest};

/// The checksum of these bytes.
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// The checksum of the bytes that had the checksum `crc`, followed by these.
pub fn crc32c_append(crc: u32, bytes: &[u8]) -> u32 {
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, u64::from(!crc));
    digest.update(bytes);
    digest.finalize() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_length_and_alignment_agrees_with_the_library_of_earlier_releases() {
        let memory: Vec<u8> =
            (0..70_000_u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
        for length in (0..1200).chain([4096, 65_537]) {
            for start in 0..64 {
                let bytes = &memory[start..start + length];
                let (head, tail) = bytes.split_at(length / 3);
                assert_eq!([crc32c(bytes), crc32c_append(crc32c(head), tail)], [::crc32c::crc32c(bytes); 2]);
            }
        }
    }
}
