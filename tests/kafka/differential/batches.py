"""Builds record batches, also invalid ones, and summarises those that a broker returns."""

import gzip
import struct
import zlib

HEADER = struct.Struct(">qiibIhiqqqhii")
GZIP, LOG_APPEND_TIME, TRANSACTIONAL, CONTROL = 1, 8, 16, 32


def _crc_entry(value):
    for _ in range(8):
        value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    return value


CRC_TABLE = [_crc_entry(byte) for byte in range(256)]


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = CRC_TABLE[(crc ^ byte) & 255] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def varint(number):
    number, encoded = number << 1 ^ number >> 63, b""
    while number > 127:
        encoded += bytes([number & 127 | 128])
        number >>= 7
    return encoded + bytes([number])


def nullable(data):
    return varint(-1) if data is None else varint(len(data)) + data


def batch(times, value=b"value", producer=(-1, -1, -1), attributes=0, deltas=None, keys=None, **header):
    """One record for each timestamp. `producer` is id, epoch and sequence; `header` overrides computed fields."""
    records = b""
    for delta, time, key in zip(deltas or range(len(times)), times, keys or [None] * len(times)):
        record = b"\0" + varint(time - times[0]) + varint(delta) + nullable(key) + nullable(value) + varint(0)
        records += varint(len(record)) + record
    if attributes & 7 == GZIP:
        records = gzip.compress(records, mtime=0)
    fields = dict(base_offset=0, leader_epoch=-1, last_delta=len(times) - 1, max_time=max(times, default=-1), count=len(times)) | header
    first_time = times[0] if times else -1
    checked = struct.pack(">hiqqqhii", attributes, fields["last_delta"], first_time, fields["max_time"], *producer, fields["count"]) + records
    return struct.pack(">qiibI", fields["base_offset"], len(checked) + 9, fields["leader_epoch"], 2, crc32c(checked)) + checked


def legacy_message(time):
    """A message of format 1."""
    checked = struct.pack(">bbqii", 1, 0, time, -1, 1) + b"x"
    return struct.pack(">qiI", 0, len(checked) + 4, zlib.crc32(checked)) + checked


def summary(data):
    """A line for each complete batch. Kafka may send the beginning of one more, which clients discard."""
    lines = []
    while len(data) >= HEADER.size and len(data) >= (size := HEADER.unpack_from(data)[1] + 12):
        offset, _, _, _, crc, attributes, last_delta, _, max_time, _, epoch, sequence, count = HEADER.unpack_from(data)
        records = gzip.decompress(data[HEADER.size : size]) if attributes & 7 == GZIP else data[HEADER.size : size]
        time = "append" if attributes & LOG_APPEND_TIME else max_time
        lines.append(
            f"{offset}..{offset + last_delta} count={count} attributes={attributes} time={time} sequence={epoch}/{sequence} "
            f"records={zlib.crc32(records):x} crc={'valid' if crc == crc32c(data[21:size]) else 'invalid'}"
        )
        data = data[size:]
    return "; ".join(lines)
