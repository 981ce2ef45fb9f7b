"""Finds and damages the files of coded volumes, with no code of dfs.  Servers may be running, so any file may vanish meanwhile."""
import collections
import contextlib
import pathlib
import re

from kit.dat import CODED_VERSION

BLOCK_BYTES = 64 << 10  # the unit that a shard's checksums cover
SHARD_DIRECTORY = 'dfs.shards'


class Shard(collections.namedtuple('Shard', 'set_id number server path')):
    """The file of a shard.  `set_id` is spelled as in its name.  The data shards have the numbers from 0, and the parity shards follow."""

    def flip_bit(self, offset=0):
        flip_bit(self.path, offset)


def flip_bit(path, offset):
    with open(path, 'r+b', buffering=0) as f:
        f.seek(offset)
        byte = f.read(1)[0]
        f.seek(offset)
        f.write(bytes([byte ^ 0x10]))


def shard_files(server):
    """All files in the server's shard directories, including the temporary ones."""
    return [p for directory in server.directories() for p in pathlib.Path(directory, SHARD_DIRECTORY).glob('*') if p.is_file()]


def shards_of(server):
    return [Shard(m[1], int(m[2]), server, p) for p in shard_files(server) if (m := re.fullmatch(r'([0-9a-f]+)\.(\d\d)', p.name))]


def is_coded(dat_path):
    with contextlib.suppress(FileNotFoundError), open(dat_path, 'rb') as f:
        return f.read(1) == bytes([CODED_VERSION])
    return False


def bytes_in(paths):
    total = 0
    for path in paths:
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_size
    return total
