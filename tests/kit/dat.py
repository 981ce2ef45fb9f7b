"""Reads volumes of version 3 as needle/FORMAT.md describes them, with no code of dfs."""
import collections
import pathlib
import struct

HEADER, TRAILER = struct.Struct('>IQI'), struct.Struct('>IQ')
SUPERBLOCK_BYTES, CODED_SUPERBLOCK_BYTES = 8, 32
CODED_VERSION = 0x83
MASK = (1 << 64) - 1
EMPTY_FILE_PADDING = b'\xf1' * 4


class Record(collections.namedtuple('Record', 'offset key cookie body checksum time_ns deletes')):
    @property
    def data(self):
        return self.body[4:4 + int.from_bytes(self.body[:4], 'big')]

    @property
    def version(self):
        """The fields that must be equal on all replicas."""
        return self._replace(offset=0)

    def __repr__(self):
        what = 'tombstone' if self.deletes else f'{len(self.data)} bytes {self.data[:32]!r}'
        return f'<{self.key:x} at {self.offset}, time {self.time_ns}, checksum {self.checksum:08x}: {what}>'


def volume_of(fid):
    return int(fid.lstrip('/').split(',')[0])


def key_of(fid):
    return int(fid.split(',')[1][:-8], 16)


def first_record(dat):
    """The offset at which the records begin in a .dat with these bytes.  In a coded one they follow the table of stubs."""
    return CODED_SUPERBLOCK_BYTES + int.from_bytes(dat[16:24], 'big') if dat[:1] == bytes([CODED_VERSION]) else SUPERBLOCK_BYTES


def records(path):
    """In the order of the file, without dead bytes; up to the zeros or the half record at the end of one that is being written.
    Stubs are left out; erasure/formats.py reads them."""
    dat = pathlib.Path(path).read_bytes()
    return records_in(dat, first_record(dat))


def records_in(dat, at):
    while at + HEADER.size <= len(dat):
        cookie, key, size = HEADER.unpack_from(dat, at)
        trailer = at + HEADER.size + size
        padding = trailer + TRAILER.size
        end = padding + 8 - padding % 8
        if end > len(dat) or not any(dat[at:end]):
            return
        if key:
            yield Record(at, key, cookie, dat[trailer - size:trailer], *TRAILER.unpack_from(dat, trailer),
                         size == 0 and dat[padding:end] != EMPTY_FILE_PADDING)
        at = end


def last_records(path):
    """{key: its last record}, tombstones too."""
    return {r.key: r for r in records(path)}


def content(path):
    """{key: version} of the live needles.  It is equal for consistent replicas."""
    return {key: r.version for key, r in last_records(path).items() if not r.deletes}


def flip_bit(path, record):
    """In the middle of its data; the server may be running."""
    with open(path, 'r+b', buffering=0) as f:
        f.seek(record.offset + HEADER.size + 4 + len(record.data) // 2)
        f.write(bytes([record.data[len(record.data) // 2] ^ 0x10]))


def mix(x):
    x = x + 0x9e3779b97f4a7c15 & MASK
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9 & MASK
    x = (x ^ x >> 27) * 0x94d049bb133111eb & MASK
    return x ^ x >> 31


def digest(live):
    """Of what content() returns."""
    return sum(mix(mix(mix(mix(r.key) ^ (r.cookie << 32 | len(r.body))) ^ r.checksum) ^ r.time_ns) for r in live.values()) & MASK


def replication(path):
    with open(path, 'rb') as f:
        return f'{f.read(SUPERBLOCK_BYTES)[1]:03}'
