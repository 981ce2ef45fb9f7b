"""Volumes in the form that SeaweedFS's ec.encode gives them, made without SeaweedFS.  This encoder shares no code with dfs.

    source = Source(o.dfs, rng)                       # real records, written by a dfs server
    source.spread(servers, volume_id=7, classic=True)
    source.record_delete(servers[1], 7, source.fids(7)[0])
"""
import functools
import json
import pathlib
import struct

from kit import dat
from kit.node import Server

MIB = 1 << 20
DATA, SHARDS = 10, 14
PARITY_ROWS = [bytes.fromhex(row) for row in ('8196afb8d2c4fee80302', '9681b8afc4d2e8fe0203', 'bfd6620a066fdfb70504',
                                              'd6bf0a626f06b7df0405')]
ENCODED_NS = 1_700_000_000_000_000_000


def product(a, b):
    """In GF(2^8) with the polynomial 0x11d."""
    out = 0
    for bit in range(8):
        out ^= a * (b >> bit & 1)
        a = a << 1 ^ 0x11d * (a >> 7)
    return out


@functools.cache
def encode(content, block_bytes):
    """The 14 shards, for rows of ten blocks of that size."""
    content += bytes(-len(content) % (DATA * block_bytes))
    blocks = [content[at:at + block_bytes] for at in range(0, len(content), block_bytes)]
    shards = [b''.join(blocks[i::DATA]) for i in range(DATA)]
    for row in PARITY_ROWS:
        total = 0
        for factor, shard in zip(row, shards[:DATA], strict=True):
            total ^= int.from_bytes(shard.translate(bytes(product(factor, x) for x in range(256))), 'big')
        shards.append(total.to_bytes(len(shards[0]), 'big'))
    return shards


def wrong_files(server, files):
    """{fid: what the server gave} where that is not the value in `files`, which is bytes or a status."""
    got = {fid: server.read(fid) for fid in files}
    return {fid: x if isinstance(x, int) else f'{len(x)} bytes' for fid, x in got.items() if x != files[fid]}


class Source:
    """A volume of the collection "cold", of about 12 MiB, so that the classic layout has two rows."""

    def __init__(self, dfs, rng):
        server = Server(dfs, options=['-master.growth.copy1=1', '-volume.zeroAheadMB=0', '-volume.minFreeSpace=0'])
        sizes = [*(rng.randint(1, 9000) for _ in range(30)), *(rng.randint(300_000, 700_000) for _ in range(12)), 5 * MIB, 0]
        rng.shuffle(sizes)
        self.contents = {}
        for data in map(rng.randbytes, sizes):
            self.contents[server.wait('an upload', lambda data=data: server.put(data, assign='collection=cold')).split(',')[1]] = data
        assert server.end() == 0
        [self.path] = server.made_dats().values()
        self.dat = self.path.read_bytes()
        index = self.path.with_suffix('.idx').read_bytes()
        width = len(index) // len(sizes)
        self.rows = sorted((*struct.unpack_from('>QI', index, at), *struct.unpack_from('>I', index, at + width - 4))
                           for at in range(0, len(index), width))

    def files(self, volume_id):
        """{fid: bytes}."""
        return {f'{volume_id},{rest}': data for rest, data in self.contents.items()}

    def fids(self, volume_id):
        """Those of the files that are not empty."""
        return [fid for fid, data in self.files(volume_id).items() if data]

    def index(self, wide, deleted=()):
        return b''.join(struct.pack('>QI', key, offset) + b'\0' * wide + struct.pack('>I', 0xffffffff if key in deleted else size)
                        for key, offset, size in self.rows)

    def spread(self, servers, volume_id, classic=False, collection='cold'):
        """Gives shard i to server i modulo their number.  A classic volume has the bare .vif and the narrow index of old releases."""
        block_bytes = MIB if classic else -(-len(self.dat) // (DATA * MIB)) * MIB
        vif = {'version': 3}
        if not classic:
            vif |= {'datFileSize': str(len(self.dat)), 'ecShardConfig': {
                'dataShards': DATA, 'parityShards': SHARDS - DATA, 'encodeTsNs': str(ENCODED_NS), 'blockSize': str(block_bytes)}}
        for i, shard in enumerate(encode(self.dat, block_bytes)):
            file_of(servers[i % len(servers)], volume_id, f'.ec{i:02}', collection).write_bytes(shard)
        for server in servers[:SHARDS]:
            file_of(server, volume_id, '.ecx', collection).write_bytes(self.index(not classic))
            file_of(server, volume_id, '.vif', collection).write_text(json.dumps(vif))

    @staticmethod
    def record_delete(server, volume_id, fid):
        with file_of(server, volume_id, '.ecj').open('ab') as journal:
            journal.write(struct.pack('>Q', dat.key_of(fid)))


def file_of(server, volume_id, suffix, collection='cold'):
    return pathlib.Path(server.data, f'{collection}_{volume_id}{suffix}')


def shard_files(server, where='.'):
    """The names of the shards, indexes and journals in that subdirectory of its data directory."""
    return sorted(p.name for p in pathlib.Path(server.data, where).glob('*.ec*'))


def wait_served(cluster, volume_id, fid, holders):
    """Waits until the master names these holders, and each of them has collected the deletes."""
    cluster.wait('the holders', lambda: set(cluster.listed(volume_id)) == set(holders))
    cluster.wait('the shards', lambda: all(v.read(fid) not in (0, 503) for v in holders))
