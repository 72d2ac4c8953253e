"""Kafka's record batch, format v2, as far as this example needs it: it reads and builds uncompressed batches."""

import struct
import time
from collections import namedtuple
from collections.abc import Iterator

# Big-endian: base offset, length of what follows it, leader epoch, magic, CRC32C of everything after itself,
# attributes, last offset delta, first and largest timestamp, producer id, producer epoch, first sequence, count.
HEADER = struct.Struct(">qiibIhiqqqhii")
Header = namedtuple(
    "Header",
    "base_offset batch_length leader_epoch magic crc attributes last_offset_delta "
    "base_timestamp max_timestamp producer_id producer_epoch base_sequence count",
)
CRC_FROM = 21  # the first byte that the checksum covers


def parse_header(batch):
    return Header(*HEADER.unpack_from(batch))


def _read_varint(data: bytes, at: int) -> tuple[int, int]:
    """The number at a position, and the position after it."""
    n = shift = 0
    while True:
        n |= (data[at] & 0x7F) << shift
        at, shift = at + 1, shift + 7
        if data[at - 1] < 0x80:
            return (n >> 1) ^ -(n & 1), at


def _read_nullable(data: bytes, at: int) -> tuple[bytes | None, int]:
    length, at = _read_varint(data, at)
    return (None, at) if length < 0 else (data[at : at + length], at + length)


def records(batch: bytes) -> Iterator[tuple[int, bytes | None, bytes | None]]:
    """The offset, key and value of each record of an uncompressed batch. The value of a tombstone is None.

    Compaction leaves gaps, so each record has its own offset, and the next fetch begins at `base_offset + last_offset_delta + 1`.
    """
    header, at = parse_header(batch), HEADER.size
    if header.attributes & 7:
        raise ValueError("the batch is compressed: fetch with FETCH_FORMAT_RECORDS instead")
    for _ in range(header.count):
        length, at = _read_varint(batch, at)
        end = at + length
        _, at = _read_varint(batch, at + 1)  # the timestamp delta, after one byte of attributes
        delta, at = _read_varint(batch, at)
        key, at = _read_nullable(batch, at)
        value, _ = _read_nullable(batch, at)
        yield header.base_offset + delta, key, value
        at = end


def _crc_table():
    for byte in range(256):
        crc = byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 if crc & 1 else 0)
        yield crc


_TABLE = list(_crc_table())


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = _TABLE[(crc ^ byte) & 0xFF] ^ (crc >> 8)
    return crc ^ 0xFFFFFFFF


def varint(n):
    """Zigzag, then seven bits a byte, the lowest first."""
    n = (n << 1) ^ (n >> 63)
    out = bytearray()
    while n > 0x7F:
        out.append((n & 0x7F) | 0x80)
        n >>= 7
    out.append(n)
    return bytes(out)


def nullable(data):
    return varint(-1) if data is None else varint(len(data)) + data


def build(records, producer=(-1, -1), sequence=-1):
    """One uncompressed batch of (key, value) pairs, all of now."""
    now = int(time.time() * 1000)
    body = bytearray()
    for delta, (key, value) in enumerate(records):
        # Attributes, timestamp delta, offset delta, key, value, number of headers.
        record = b"\0" + varint(0) + varint(delta) + nullable(key) + nullable(value) + varint(0)
        body += varint(len(record)) + record
    count = len(records)
    tail = struct.pack(">hiqqqhii", 0, count - 1, now, now, *producer, sequence, count) + body
    # The length counts everything after itself: leader epoch, magic, checksum, and the rest.
    return struct.pack(">qiibI", 0, 9 + len(tail), -1, 2, crc32c(tail)) + tail
