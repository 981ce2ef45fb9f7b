#!/usr/bin/env python3
"""A mount fetches little more than is read, and nothing again while the content is unchanged.
It cannot be simulated, because it tests the page cache and the read-ahead of the kernel."""
import concurrent.futures
import contextlib
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.mounts import Mount, isolate, mounted, opened
from kit.fs.servers import FsServer
from kit.fs.traffic import LOAN_MIB, MIB, drop_pages, fetched_mib, isolate_network, pinned_pages, read_costs
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)
isolate_network()
rng = random.Random(seed_of('fetched_bytes'))

CACHED_INODES = 131072
DATA = rng.randbytes(8 * MIB)
TABLE = DATA * 12
CHANGES = {
    'a link': lambda f: os.link(f, f'{f}.link'),
    'its rename': lambda f: os.rename(f'{f}.link', f'{f}.moved'),
    'its removal': lambda f: os.unlink(f'{f}.moved'),
    'an xattr': lambda f: os.setxattr(f, 'user.x', b'1'),
    'a mode': lambda f: os.chmod(f, 0o600),
    'a time': lambda f: os.utime(f, (1, 1)),
}


def read_all(path, expected=DATA):
    assert path.read_bytes() == expected


def overwrite(path):
    """Changes neither the size nor the mtime.  Returns the new content."""
    before = path.stat()
    with opened(path) as fd:
        os.pwrite(fd, b'other', MIB)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
    return DATA[:MIB] + b'other' + DATA[MIB + 5:]


def parts_of_a_file_cost_little_more_than_the_kernel_asks_for(c):
    (a / 'table').write_bytes(TABLE)
    patterns = {
        '1 MiB of every 8': ([i * 8 * MIB + 12345 for i in range(12)], MIB),
        '5 MiB of every 16': ([i * 16 * MIB for i in range(6)], 5 * MIB),
        'shuffled records': (rng.sample(range(0, len(TABLE), 110000), 100), 110000),
        'the beginning': ([0], 12 * MIB),
        'all of it': ([0], len(TABLE)),
    }

    def read(offsets, size):
        with opened(b / 'table', os.O_RDONLY) as fd:
            for at in offsets:
                assert os.pread(fd, size, at) == TABLE[at:at + size]
    for name, pattern in patterns.items():
        drop_pages(b / 'table')
        fetched, asked, loan = read_costs(b, read, *pattern)
        c.ok(name, 0.9 * asked < fetched < 1.3 * asked + loan, f'{fetched:.1f} MiB for {asked:.1f}')


def a_slow_stream_reads_further_ahead(c):
    def read_beginning():
        with opened(reader / 'stream', os.O_RDONLY) as fd, concurrent.futures.ThreadPoolExecutor(1) as pool:
            assert os.pread(fd, 1, 0) == TABLE[:1]
            server.freeze()
            try:
                rest = pool.submit(os.pread, fd, 12 * MIB, 0)
                reader.wait_blocked()
                time.sleep(0.2)
            finally:
                server.thaw()
            assert rest.result() == TABLE[:12 * MIB]
    (a / 'stream').write_bytes(TABLE)
    with Mount(server, 'home') as reader:
        fetched, asked, loan = read_costs(reader, read_beginning)
    c.equal('it gets a loan', loan, LOAN_MIB)
    c.ok('and uses it', 1.5 * asked < fetched < 1.3 * asked + loan, f'{fetched:.1f} MiB for {asked:.1f}')


def pages_stay_until_the_content_changes(c, is_open):
    name = f'model-{is_open}'
    (a / name).write_bytes(DATA)
    with opened(b / (name if is_open else 'unrelated')) as fd:
        read_all(b / name)
        for change, make in CHANGES.items():
            make(a / name)
            changed_ns = (a / name).stat().st_ctime_ns
            c.ok(f'{change} shows', eventually(lambda changed_ns=changed_ns: (b / name).stat().st_ctime_ns == changed_ns))
            fetched = fetched_mib(read_all, b / name)
            c.ok('and costs no pages', fetched < 2, fetched)
        new = overwrite(a / name)
        if is_open:
            c.ok('a write reaches the open file', eventually(lambda: os.pread(fd, 5, MIB) == b'other'))
        c.ok('an open sees a write', (b / name).read_bytes() == new)


def pages_stay_across_holders(c):
    """The reader is stopped meanwhile, so the feed tells it nothing."""
    for name in 'linked', 'written':
        (a / name).write_bytes(DATA)
        read_all(b / name)
    b.freeze()
    try:
        os.link(a / 'linked', a / 'linked.link')
        new = overwrite(a / 'written')
        server.end()
        server.up()
    finally:
        b.thaw()
    (b / 'linked').stat()
    fetched = fetched_mib(read_all, b / 'linked')
    c.ok('of a file with a new link', fetched < 2, fetched)
    c.ok('but not of one that was written', (b / 'written').read_bytes() == new)


def pages_stay_in_a_large_data_set(c):
    def fill(directory):
        directory.mkdir()
        for i in range(CACHED_INODES // 100 + 20):
            os.mknod(directory / str(i))
    with Mount(server, 'home') as reader, contextlib.ExitStack() as stack:
        for name in 'kept', 'changed':
            (a / name).write_bytes(DATA)
            read_all(reader / name)
            stack.enter_context(pinned_pages(reader / name))  # they are idle for a minute
            stack.enter_context(opened(reader / name, os.O_PATH))  # so is the kernel's inode; the mount sees no open
        with concurrent.futures.ThreadPoolExecutor(100) as pool:
            list(pool.map(fill, (reader / f'samples{i}' for i in range(100))))
        new = overwrite(a / 'changed')
        fetched = fetched_mib(read_all, reader / 'kept')
        c.ok('of an unchanged file', fetched < 2, fetched)
        c.ok('but not of one that was written', (reader / 'changed').read_bytes() == new)


with FsServer(o.dfs).up() as server, mounted(server, server.create('home'), 2) as (a, b):
    run_cases(checks, [parts_of_a_file_cost_little_more_than_the_kernel_asks_for, a_slow_stream_reads_further_ahead,
                       *((pages_stay_until_the_content_changes, is_open) for is_open in (False, True)),
                       pages_stay_across_holders, pages_stay_in_a_large_data_set])
checks.done()
