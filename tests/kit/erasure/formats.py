"""Reads stubs and shard sets as needle/FORMAT.md describes them, with no code of dfs."""
import collections
import functools
import itertools
import pathlib
import struct

from kit import dat
from kit.erasure.files import BLOCK_BYTES

STUB = struct.Struct('>IQIIIQ8xQ8x')
FOOTER = struct.Struct('>8sBBBBIQQQ36s2x250sI4x')

Stub = collections.namedtuple('Stub', 'cookie key size data_bytes checksum time_ns content_offset')
Footer = collections.namedtuple('Footer', 'magic version k m number volume set_id records_bytes stub_count cluster collection table_crc')


def set_of(image):
    """The id of the shard set that a .dat with these first bytes uses, spelled as in the names of shards; or None."""
    return image[8:16].hex() if image[:1] == bytes([dat.CODED_VERSION]) else None


def stubs_in(image):
    """{offset: the bytes of the stub} for the table of a .dat."""
    return {at: image[at:at + STUB.size] for at in range(dat.CODED_SUPERBLOCK_BYTES, dat.first_record(image), STUB.size)}


def parse_stub(raw):
    return Stub(*STUB.unpack(raw))


# ---- GF(2^8) ----

POWERS = list(itertools.accumulate(range(254), lambda x, _: x << 1 ^ (0x11d if x & 0x80 else 0), initial=1))
LOGS = {x: i for i, x in enumerate(POWERS)}


@functools.cache
def products(log):
    """The table for bytes.translate() that multiplies by the element with this logarithm."""
    return bytes([0, *(POWERS[(log + LOGS[x]) % 255] for x in range(1, 256))])


def interpolate(known, number):
    """The shard of that number, from exactly k shards {number: bytes}, by Lagrange's formula."""
    if number in known:
        return known[number]
    total = 0
    for i, shard in known.items():
        log = sum(LOGS[number ^ j] - LOGS[i ^ j] for j in known if j != i) % 255
        total ^= int.from_bytes(shard.translate(products(log)), 'little')
    return total.to_bytes(len(shard), 'little')


# ---- shard sets ----

def shard_bytes(footer):
    return max(1, -(-(footer.records_bytes + footer.stub_count * STUB.size) // (footer.k * BLOCK_BYTES))) * BLOCK_BYTES


def footer_of(shard, image):
    """None unless the file has the name and the length that its footer states."""
    f = len(image) >= FOOTER.size and Footer(*FOOTER.unpack(image[-FOOTER.size:]))
    if not f or (f.magic, f.number, f'{f.set_id:016x}') != (b'dfsshard', shard.number, shard.set_id) or f.k < 2:
        return None
    return f if len(image) == shard_bytes(f) + shard_bytes(f) // BLOCK_BYTES * (f.k + f.m) * 4 + FOOTER.size else None


class ShardSet:
    """The files of a shard set, each a files.Shard, as they are now.  `faults` says in words what is wrong with them.  `footer` is one of
    theirs, or None.  The content is decoded from the k shards with the lowest numbers, and is empty if there are fewer."""

    def __init__(self, shards):
        self.shards, self.faults, self.footer, self.content, self.catalog = shards, [], None, b'', set()
        bodies, manifests = {}, set()
        for shard in shards:
            image = shard.path.read_bytes()
            if not (footer := footer_of(shard, image)):
                self.faults.append(f'the file of shard {shard.number} on {shard.server} is not that shard')
                continue
            self.footer, bodies[shard] = footer, image[:shard_bytes(footer)]
            manifests.add((footer._replace(number=0), image[shard_bytes(footer):-FOOTER.size]))
        if len(manifests) > 1:
            self.faults.append('the manifests differ')
        elif self.footer:
            self.decode(bodies)

    def decode(self, bodies):
        f, by_number = self.footer, {shard.number: body for shard, body in bodies.items()}
        self.faults += [f'shard {number} is missing' for number in range(f.k + f.m) if number not in by_number]
        if len(by_number) < f.k:
            return
        known = dict(sorted(by_number.items())[:f.k])
        self.faults += [f'shard {shard.number} on {shard.server} contradicts the shards {list(known)}' for shard, body in bodies.items()
                        if body != interpolate(known, shard.number)]
        self.content = b''.join(interpolate(known, number) for number in range(f.k))
        self.catalog = {self.content[at:at + STUB.size] for at in range(f.records_bytes, len(self.content), STUB.size)[:f.stub_count]}

    def record(self, raw):
        """The record that a stub stands for.  It has an empty body if the shards cannot supply it."""
        stub = parse_stub(raw)
        if raw in self.catalog:
            record = self.content[stub.content_offset:stub.content_offset + dat.HEADER.size + stub.size + dat.TRAILER.size + 8]
            return next(dat.records_in(record, 0))._replace(offset=0)
        return dat.Record(0, stub.key, stub.cookie, b'', stub.checksum, stub.time_ns, False)


def content(path, shard_sets):
    """dat.content() of a replica in any form.  `shard_sets` is {id: ShardSet}."""
    image = pathlib.Path(path).read_bytes()
    shard_set = shard_sets.get(set_of(image)) or ShardSet([])
    records = [*map(shard_set.record, stubs_in(image).values()), *dat.records_in(image, dat.first_record(image))]
    return {key: r.version for key, r in {r.key: r for r in records}.items() if not r.deletes}
