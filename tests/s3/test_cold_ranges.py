"""A range of an object that is not in the page cache loads at most 256 KiB beyond its size.  The cases measure the real page cache,
which includes the kernel's readahead.
tier: gate"""
import mmap
import os
import pathlib
import random
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.page_cache import cached_bytes, drop_pages, require_eviction
from kit.s3.client import MIB
from kit.s3.servers import S3Server
from kit.system import temp_dir

o = arguments(__doc__)
B, KIB, CHUNK = 'cold', 1024, 4 * MIB
EXCESS_MAX = 256 * KIB
DATA = random.Random(7).randbytes(2 * CHUNK + MIB + 77)
ENCRYPTED = {'x-amz-server-side-encryption': 'AES256'}
# Offsets and lengths.  The first three are each the first to touch a chunk, so the server has no sums in memory for them.
RANGES = [(2 * MIB - 1, 2), (CHUNK + 5, MIB), (len(DATA) - 8, 8), (0, 4 * KIB), (MIB + 1, 2 * MIB), (CHUNK - 100, 200)]


def ranges_load_little_else(c, disk):
    def dats():
        return [path for path in server.dats().values() if path.name.startswith('s3_')]

    def excess(key, ranges):
        """What the ranges load beyond their sizes, for each of them."""
        server.wait('the eviction', lambda: all(drop_pages(path) for path in dats()))
        for first, length in ranges:
            assert s3.get(B, key, {'Range': f'bytes={first}-{first + length - 1}'}).body == DATA[first:first + length]
        return (sum(map(cached_bytes, dats())) - sum(length for _, length in ranges)) // len(ranges)

    key_file = pathlib.Path(temp_dir(), 'keys')
    key_file.write_text('ab' * 32 + '\n')
    key_file.chmod(0o600)
    options = [f'-s3.keyFile={key_file}', '-volume.scrubDays=0']
    with S3Server(o.dfs, options, {'DFS_TEST_ROTATIONAL': str(int(disk == 'rotational'))}).up() as server:
        with server.client() as s3:
            s3.create_bucket(B)
            for n in range(8):
                s3.put(B, f'small{n}', DATA[:200 * KIB]).must()
            s3.put(B, 'plain', DATA).must()
            s3.put(B, 'encrypted', DATA, ENCRYPTED).must()
            s3.put_multipart(B, 'parts', [DATA[:2 * CHUNK], DATA[2 * CHUNK:]])
        server.end()
        with server.up().client() as s3:
            for key in 'plain', 'encrypted', 'parts':
                excesses = [excess(key, [x]) for x in RANGES]
                c.ok(f'{key}: the bytes beyond each range', max(excesses) <= EXCESS_MAX, excesses)
            excesses = [excess(f'small{n}', [(5000, 100)]) for n in range(8)]
            c.ok('a small object is read whole, but without its neighbors', max(excesses) <= EXCESS_MAX, excesses)
            in_sequence = excess('plain', [(MIB, 512 * KIB), (MIB + 512 * KIB, 512 * KIB)])
            c.ok('ranges in sequence start no readahead', in_sequence <= EXCESS_MAX, in_sequence)
            c.ok('the whole object is right afterwards', s3.get(B, 'plain').body == DATA)


checks = Checks()
require_eviction(checks)
if mmap.PAGESIZE > 16 * KIB:
    checks.skip_all('the rounding to pages of this size can exceed the limit')
run_cases(checks, [(ranges_load_little_else, 'solid-state'), (ranges_load_little_else, 'rotational')])
checks.done()
