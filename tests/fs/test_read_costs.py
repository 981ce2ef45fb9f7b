#!/usr/bin/env python3
"""A read fetches little more than it needs, in few requests, and never a damaged block.  Needs root and FUSE."""
import os
import pathlib
import random
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, metric
from kit.fs.mounts import Mount, isolate, opened
from kit.fs.servers import FsCluster, FsServer
from kit.system import temp_dir
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('read_costs'))

MIB, BLOCK = 1 << 20, 4096


def create_home(store, has_key, data):
    """Creates the file system with the file `f`, and returns the options of its mounts."""
    key = '-keyFile=' + os.path.join(temp_dir(), 'key')
    store.must('key', 'new', store.create('home'), key)
    with Mount(store, 'home') as m:
        (m / 'f').write_bytes(data)
    return [key] if has_key else []


def requests_to(server):
    return metric(server.volume, 'SeaweedFS_volumeServer_request_total', {'type': 'GET'}) or 0


def bytes_read_by(process):
    return int(re.search(r'rchar: (\d+)', pathlib.Path(f'/proc/{process.pid}/io').read_text())[1])


def a_small_read_takes_only_its_blocks(c, has_key):
    data = rng.randbytes(16 * MIB)
    with FsServer(o.dfs, ['-volume.writeCache=off']).up() as server:
        with Mount(server, 'home', create_home(server, has_key, data)) as m, opened(m / 'f', os.O_RDONLY | os.O_DIRECT) as fd:
            before = bytes_read_by(server)
            for at in range(MIB, len(data), 4 * MIB):
                c.ok(f'the block at {at}', os.pread(fd, BLOCK, at) == data[at:at + BLOCK])
            taken = bytes_read_by(server) - before
            c.ok('the server has read no whole needle', taken < MIB, taken)


def a_damaged_block_is_read_from_another_replica(c, has_key):
    """Each needle is intact on one node only, and not all on the same."""
    data = rng.randbytes(24 * MIB)
    with FsCluster(o.dfs, ['-volume.writeCache=on']).up() as s:  # the damage is done to cached pages, which a server trusts at first
        options = create_home(s, has_key, data)
        # A write that timed out and was repeated leaves a tombstone, and perhaps a needle on only some nodes.
        stored = [[(path, r) for path in node.dats().values() if path.name.startswith('fs_') for r in dat.records(path) if r.data]
                  for node in s.nodes]
        keys = sorted({record.key for needles in stored for _, record in needles})
        for number, needles in enumerate(stored):
            c.ok(f'{s.nodes[number]} has the needles', len(needles) >= 6, len(needles))
            for path, record in needles:
                if keys.index(record.key) % 3 != number:
                    dat.flip_bit(path, record)
        with Mount(s, 'home', options) as m:
            c.ok('the file', (m / 'f').read_bytes() == data)


def random_writes_do_not_slow_later_reads(c, has_key):
    data = bytearray(rng.randbytes(8 * MIB))
    with FsServer(o.dfs).up() as server:
        options = create_home(server, has_key, data)

        def requests_of_a_read(source):
            with Mount(server, source, options) as m:
                before = requests_to(server)
                assert (m / 'f').read_bytes() == data
                return requests_to(server) - before
        whole = requests_of_a_read('home')
        with Mount(server, 'home', options) as m, opened(m / 'f') as fd:
            for i in range(600):
                at = rng.randrange(len(data) // BLOCK) * BLOCK
                data[at:at + BLOCK] = rng.randbytes(BLOCK)
                os.pwrite(fd, data[at:at + BLOCK], at)
                if i % 64 == 0:
                    os.fsync(fd)
        server.must('snapshot', 'home@fragmented')
        fragmented = requests_of_a_read('home@fragmented')
        c.ok('about 900 extents share their requests', 0 < fragmented < 450, fragmented)
        c.ok('the gateway defragments the file', eventually(lambda: requests_of_a_read('home') <= 2 * whole), whole)


def scans_defragment_a_file_that_is_being_written(c):
    data = bytearray(rng.randbytes(16 * MIB))
    piece = 32 << 10  # too large to be deferred
    with FsServer(o.dfs).up() as server, Mount(server, 'home', create_home(server, False, data)) as m:
        def overwrite(count):
            for _ in range(count):
                at = rng.randrange(len(data) // piece) * piece
                data[at:at + piece] = rng.randbytes(piece)
                os.pwrite(fd, data[at:at + piece], at)
                os.fsync(fd)

        def requests_per_mib():
            overwrite(1)
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            before = requests_to(server)
            assert b''.join(os.pread(fd, MIB, at) for at in range(0, len(data), MIB)) == data
            return (requests_to(server) - before) * MIB / len(data)
        with opened(m / 'f') as fd:
            overwrite(120)  # too few for the rewrite of a quiet file
            aged = requests_per_mib()
            c.ok('the first scan is slow', aged > 8, aged)
            c.ok('a later one is not', eventually(lambda: requests_per_mib() <= 4))


def a_long_cached_range_needs_no_reader_thread(c):
    with FsServer(o.dfs).up() as server:
        create_home(server, False, rng.randbytes(4 * MIB))
        volume_id, record = next((volume_id, r) for volume_id, path in server.dats().items() if path.name.startswith('fs_')
                                 for r in dat.records(path) if len(r.data) > MIB)
        target = f'/{volume_id},{record.key:x}{record.cookie:08x}'

        def is_sent_from_the_cache():
            ask(server.volume, target)
            before = metric(server.volume, 'dfs_volume_disk_read_seconds_count')
            status, _, body = ask(server.volume, target + '?verify=false', headers={'Range': f'bytes=5-{MIB - 1}'})
            assert before is not None and (status, body) == (206, record.data[5:MIB])
            return metric(server.volume, 'dfs_volume_disk_read_seconds_count') == before
        c.ok('once its record is verified', eventually(is_sent_from_the_cache))  # the kernel may evict a page meanwhile


CASES = [a_small_read_takes_only_its_blocks, a_damaged_block_is_read_from_another_replica, random_writes_do_not_slow_later_reads]
run_cases(checks, [(case, has_key) for case in CASES for has_key in (False, True)] +
          [scans_defragment_a_file_that_is_being_written, a_long_cached_range_needs_no_reader_thread])
checks.done()
