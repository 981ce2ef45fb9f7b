#!/usr/bin/env python3
"""Two mounts of one file system: what each sees of the other, appends, overlapping writes, renames, listings and locks.
It cannot be simulated, because it tests the caches of the kernel.
tier: gate"""
import collections
import concurrent.futures
import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import random
import shutil
import sqlite3
import struct
import subprocess
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import metric
from kit.fs import trees
from kit.fs.mounts import Mount, c_call, error_of, isolate, kernel_version, kernels_size, mounted, opened
from kit.fs.servers import FsServer
from kit.system import free_port, run
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('two mounts'))
# Adds the cases that a stall at the wrong moment can fail, through the gaps that gateway/fs/fuse/DESIGN.md describes.
WHOLE = os.environ.get('DFS_TEST_WHOLE') == '1'
CLOSE_STALL_S = 0.25  # a close() that stalls for so long may keep its flock() a little longer (gateway/fs/mount/DESIGN.md)
APPEND = os.O_WRONLY | os.O_CREAT | os.O_APPEND


def directories(c):
    """One new directory, as each mount has it."""
    (mounts[0] / c.name).mkdir()
    return [m / c.name for m in mounts]


def at_once(function, *arguments):
    """The results of function(i, argument) for each argument, called side by side."""
    begin = threading.Barrier(len(arguments))

    def call(i):
        begin.wait()
        return function(i, arguments[i])
    with concurrent.futures.ThreadPoolExecutor(len(arguments)) as pool:
        return list(pool.map(call, range(len(arguments))))


def append(path, data):
    with opened(path, APPEND) as fd:
        os.write(fd, data)


# ---- what the other mount sees ----

def a_tree_is_the_same_on_both(c):
    a, b = directories(c)
    c.equal('with all metadata', trees.differences(b / 'tree', trees.describe(trees.build(a / 'tree', rng)), ignored=()), [])


def an_open_sees_the_last_close(c):
    a, b = directories(c)
    for size in (10, 50000, 50000, 3, 0, 9000):
        data = rng.randbytes(size)
        (a / 'f').write_bytes(data)
        with opened(b / 'f', os.O_RDONLY) as fd:
            c.ok(f'{size} bytes', os.lseek(fd, 0, os.SEEK_END) == size and os.pread(fd, 1 << 20, 0) == data)
        (b / 'f').stat()


def a_file_has_shrunk_elsewhere(c):
    """The kernel still has the old size, and the read itself makes the mount learn of the new one."""
    a, b = directories(c)
    sizes = [(9000, 100), (9000, 8500), (60000, 20000), (60000, 0), (1000000, 20000), (1000000, 300000)] * 4
    with contextlib.ExitStack() as stack:
        fds = []
        for i, (old, _) in enumerate(sizes):
            (a / str(i)).write_bytes(b'x' * old)
            fds.append(stack.enter_context(opened(b / str(i), os.O_RDONLY)))
        for i, (_, new) in enumerate(sizes):
            os.truncate(a / str(i), new)
        (a / 'last').touch()
        (b / 'last').read_bytes()  # its calls bring the feed
        mounts[1].wait_idle()  # for the invalidations that the feed has caused
        c.equal('no read ends with zeros', [(old, new, len(data)) for fd, (old, new) in zip(fds, sizes)
                                            if (data := os.pread(fd, old, 0)) != b'x' * new], [])


def a_file_shrinks_while_it_is_read(c):
    a, b = directories(c)
    wrong = []
    for i, (old, new) in enumerate([(1000000, 100), (9000, 8500)] * 50):
        (a / str(i)).write_bytes(b'x' * old)
        with opened(b / str(i), os.O_RDONLY) as fd, concurrent.futures.ThreadPoolExecutor(1) as pool:
            data, end = os.pread(fd, old, 0), time.monotonic() + PATIENCE_S
            pool.submit(os.truncate, a / str(i), new)
            while len(data) > new and b'\0' not in data and time.monotonic() < end:
                time.sleep(0.0001)
                data = os.pread(fd, old, 0)
        wrong += [(old, new, len(data))] * (data != b'x' * new)
    c.equal('no read ends with zeros', wrong, [])


def a_file_shrinks_between_locks_while_it_is_read(c):
    a, b = directories(c)
    wrong, has_ended = [], threading.Event()

    def read_without_a_lock():
        while not has_ended.wait(0.0001):
            os.pread(fd, 8192, 0)
    with opened(a / 'f') as writer, opened(b / 'f') as fd, contextlib.ExitStack() as stack:
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(1))
        stack.callback(has_ended.set)
        pool.submit(read_without_a_lock)
        for size in [9000, 100] * 1000:
            os.pwrite(writer, b'x' * size, 0)
            os.ftruncate(writer, size)
            fcntl.flock(fd, fcntl.LOCK_SH)
            wrong += [size] * (os.pread(fd, size + 10, 0) != b'x' * size)
            fcntl.flock(fd, fcntl.LOCK_UN)
    c.equal('every read under a lock is right', wrong, [])


def a_file_has_grown_elsewhere(c):
    a, b = directories(c)
    (a / 'f').write_bytes(b'x' * 100)
    with opened(b / 'f', os.O_RDONLY) as earlier:
        for size in range(5100, 25000, 5000):
            os.pread(earlier, 1 << 20, 0)
            os.fstat(earlier)
            append(a / 'f', b'x' * 5000)
            with opened(b / 'f', os.O_RDONLY) as fd, mmap.mmap(fd, 0, prot=mmap.PROT_READ) as mapping:
                c.ok(f'a new open maps {size} bytes', mapping[:] == b'x' * size, len(mapping))


def an_open_and_a_lock_raise_the_size_of_the_kernel(c):
    a, b = directories(c)
    append(a / 'f', b'x')
    with opened(b / 'f', os.O_RDONLY) as earlier:
        for size in range(2, 12, 2):
            os.fstat(earlier)
            append(a / 'f', b'x')
            with opened(b / 'f', os.O_RDONLY) as fd:
                c.equal('an open', kernels_size(fd), size)
                append(a / 'f', b'x')
                fcntl.flock(fd, fcntl.LOCK_SH)
                c.equal('a lock', kernels_size(fd), size + 1)


def a_lock_raises_the_size_after_a_commit_or_the_feed(c):
    a, b = directories(c)
    append(a / 'f', b'x')
    with opened(b / 'f') as fd:
        append(a / 'f', b'x')
        os.pwrite(fd, b'x', 0)
        os.fsync(fd)
        fcntl.flock(fd, fcntl.LOCK_SH)
        c.equal('from its own commit', kernels_size(fd), 2)
        append(a / 'f', b'x')
        os.statvfs(b)
        mounts[1].wait_idle()  # the invalidation that the feed has caused ends before the lock learns the size
        fcntl.flock(fd, fcntl.LOCK_EX)
        c.equal('after the feed', kernels_size(fd), 3)


def raising_the_size_changes_no_page(c):
    """Where root may map it, `setarch -Z` gives the mount a readable page at address 0."""
    reader = Mount(server, 'home')
    reader.wrap = ['setarch', '-Z']
    with reader, opened(directories(c)[0] / 'f') as writer, opened(reader / c.name / 'f', os.O_RDONLY) as earlier:
        os.write(writer, b'x' * 4097)  # a store of the last byte would complete its page
        for _ in range(3):
            os.fchmod(writer, 0o600)
            os.fsync(writer)
            c.equal('the last bytes', ((reader / c.name / 'f').read_bytes()[-2:], os.pread(earlier, 9, 4095)), (b'xx', b'xx'))


def an_open_sees_an_append_that_another_has_overtaken(c):
    a, b = directories(c)
    for name in 'fgh':
        with opened(a / name, APPEND) as fd, opened(b / name, APPEND) as other:
            os.write(fd, b'a')
            os.write(other, b'bb')
            os.fsync(other)
            with opened(a / name, os.O_RDONLY) as reader:
                os.fstat(reader)
        c.equal('all bytes', sorted((a / name).read_text()), ['a', 'b', 'b'])


def sqlite_in_wal_mode_has_one_mount_at_a_time(c):
    a, b = directories(c)
    with contextlib.closing(sqlite3.connect(a / 'db', isolation_level=None)) as first:
        first.executescript('pragma journal_mode=wal; create table t(x); insert into t values (1)')
        insert = 'import sqlite3, sys; sqlite3.connect(sys.argv[1], timeout=1, isolation_level=None).execute("insert into t values (2)")'
        c.equal('another process of that mount', run([sys.executable, '-c', insert, a / 'db']), (0, ''))
        status, text = run([sys.executable, '-c', insert, b / 'db'])
        c.ok('one of another mount', status == 1 and 'lock' in text, text)
    c.equal('the same afterwards', run([sys.executable, '-c', insert, b / 'db']), (0, ''))
    with contextlib.closing(sqlite3.connect(a / 'db')) as last:
        c.equal('the rows', last.execute('select x from t').fetchall(), [(1,), (2,), (2,)])


def replace(directory, text):
    (directory / 'new').write_text(text)
    os.rename(directory / 'new', directory / 'f')


def an_open_sees_a_rename_over_its_name(c):
    a, b = directories(c)
    seen = [replace(a, str(i)) or (b / 'f').read_text() for i in range(10)]
    c.equal('of a file', seen, [str(i) for i in range(10)])
    for i in range(3):
        (a / 'd').mkdir()
        (a / 'd/f').write_text(str(i))
        c.equal('of a directory above', (b / 'd/f').read_text(), str(i))
        os.rename(a / 'd', a / f'old{i}')
    c.equal('a removed name', error_of((b / 'd/f').read_text), errno.ENOENT)


def a_mount_without_a_name_cache_sees_every_replacement(c):
    a = directories(c)[0]
    with Mount(server, 'home/' + c.name, ['-o', 'lookupcache=none']) as b:
        seen = [replace(a, 'x' * i) or (b / 'f').stat().st_size for i in range(5)]
        c.equal('of a file', seen, list(range(5)))
        for i in range(3):
            (a / 'd').mkdir()
            (b / 'd/inner').mkdir()
            os.rename(a / 'd', a / f'old{i}')
        c.equal('of a directory above', [os.listdir(a / f'old{i}') for i in range(3)], [['inner']] * 3)


def absence_is_not_cached(c):
    a, b = directories(c)
    c.ok('before', not (b / 'f').exists())
    (a / 'f').touch()
    c.ok('after', (b / 'f').exists())
    os.unlink(a / 'f')
    c.equal('a name that is free again', error_of(os.mkdir, b / 'f'), 0)


def one_create_wins(c):
    a, b = directories(c)
    for i in range(10):
        errors = at_once(lambda _, path: error_of(path.touch, exist_ok=False), a / f'x{i}', b / f'x{i}')
        c.equal('with O_EXCL', sorted(errors), [0, errno.EEXIST])
        c.equal('without it both open', at_once(lambda _, path: error_of(append, path, b'x'), a / f'y{i}', b / f'y{i}'), [0, 0])
        c.equal('the same file', (a / f'y{i}').read_bytes(), b'xx')


def an_open_file_follows(c):
    a, b = directories(c)
    (a / 'f').write_bytes(b'a' * 20000)
    with opened(a / 'f') as writer, opened(b / 'f', os.O_RDONLY) as reader, mmap.mmap(reader, 0, prot=mmap.PROT_READ) as mapping:
        c.equal('at first', (os.pread(reader, 1, 15000), mapping[15000]), (b'a', ord('a')))
        os.pwrite(writer, b'b', 15000)
        c.ok('its mapping, without a flush by the writer', eventually(lambda: mapping[15000] == ord('b')))
        os.fchmod(writer, 0o600)
        c.ok('its mode', eventually(lambda: os.fstat(reader).st_mode & 0o777 == 0o600))
        os.unlink(a / 'f')
        c.ok('its links', eventually(lambda: os.fstat(reader).st_nlink == 0))
        c.equal('its bytes stay', os.pread(reader, 2, 14999), b'ab')


def a_thread_without_an_id_sees_no_estale(c):
    """The kernel reports the id 0 for callers outside the PID namespace of the mount."""
    a, _ = directories(c)
    inner = Mount(server, f'home/{c.name}')
    inner.wrap = ['unshare', '--pid', '--kill-child']
    with inner:
        seen = [replace(a, str(i)) or at_once(lambda _, path: path.read_text(), *[inner / 'f'] * 3) for i in range(10)]
        c.equal('every open has the last file', seen, [[str(i)] * 3 for i in range(10)])
        errors = [at_once(lambda _, path: error_of(append, path, b'x'), a / f'y{i}', inner / f'y{i}') for i in range(10)]
        c.equal('every create succeeds', errors, [[0, 0]] * 10)


def capabilities_are_dropped_by_a_write(c):
    """Before Linux 5.11, the kernel asks for that xattr before every write."""
    a, b = directories(c)

    def reading_calls():
        return metric(metrics_address, 'dfs_fs_calls_total', {'kind': 'read'})
    with opened(b / 'f') as fd:
        os.setxattr(fd, 'user.other', b'x')
        before, began = reading_calls(), time.monotonic()
        for i in range(2000):
            os.pwrite(fd, b'x', i)
        calls, seconds = reading_calls() - before, time.monotonic() - began
        c.ok('without one, the mounts only poll', before > 0 and calls < 20 + 10 * seconds, (before, calls, seconds))
        os.removexattr(fd, 'user.other')
    os.setxattr(a / 'f', 'security.capability', struct.pack('<5I', 0x02000000, 1 << 13, 0, 0, 0))
    with opened(b / 'f') as fd:
        c.equal('it is seen elsewhere', os.listxattr(fd), ['security.capability'])
        os.write(fd, b'y')
    with opened(a / 'f') as fd:
        c.equal('and removed', os.listxattr(fd), [])


def strangers_on_both_mounts_drop_set_id_bits(c):
    """Each write fills a part of a page, which stays locked while the bits are cleared and the other mount invalidates."""
    paths = [x / 'f' for x in directories(c)]
    paths[0].write_bytes(bytes(8192))

    def write(_, path):
        return run(['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups', 'sh', '-c', 'echo x 1<>f'], cwd=path.parent)[0]
    for number in range(10):
        paths[number % 2].chmod(0o6777)
        c.equal(f'round {number}', (at_once(write, *paths), [run(['stat', '-c', '%a', x])[1].strip() for x in paths]), ([0] * 2, ['777'] * 2))


def dropping_set_id_bits_reverts_no_mode(c):
    """The second mount has the old mode in its cache when a stranger changes the file that it has open."""
    a, b = (x / 'f' for x in directories(c))
    for call in 'write(0, b"x")', 'ftruncate(0, 1)', 'posix_fallocate(0, 0, 8192)':
        a.write_text('content')
        a.chmod(0o4777)
        with open(b, 'r+b') as f:
            a.chmod(0o6710)
            subprocess.run(['/usr/bin/python3', '-c', f'import os; os.{call}'], stdin=f, user=65534, group=65534, extra_groups=[], check=True)
        c.equal(call, run(['stat', '-c', '%a', a])[1].strip(), '710')


# ---- writes ----

def appends_in_turn_keep_their_order(c):
    a, b = directories(c)
    lines = [b'%d\n' % i for i in range(20)]
    for i, line in enumerate(lines):
        append((a, b)[i % 2] / 'log', line)
    c.equal('on both', [(x / 'log').read_bytes() for x in (a, b)], [b''.join(lines)] * 2)


def appends_at_once_are_whole(c, size, count, reopens):
    a, b = directories(c)

    def records(writer):
        return [(b'%d %d ' % (writer, i)).ljust(size - 1, b'%d' % writer) + b'\n' for i in range(count)]

    def write(writer, path):
        with opened(path, APPEND) as fd:
            for record in records(writer):
                append(path, record) if reopens else os.write(fd, record)
    at_once(write, a / 'log', b / 'log', a / 'log', b / 'log')
    found = (b / 'log').read_bytes().splitlines(keepends=True)
    c.equal('their number', len(found), 4 * count)
    c.ok('those of each writer, in order', all([x for x in found if x.startswith(b'%d ' % w)] == records(w) for w in range(4)))


def appends_that_the_kernel_splits_lose_nothing(c):
    a, b = directories(c)

    def write(writer, path):
        with opened(path, APPEND) as fd:
            return os.write(fd, bytes([writer]) * (3 << 19)) + os.writev(fd, [bytes([writer]) * 600 for _ in range(600)])
    written = at_once(write, a / 'log', b / 'log')
    data = (a / 'log').read_bytes()
    c.equal('all bytes are there', (written, data.count(0), data.count(1), len(data)), ([1932864] * 2, 1932864, 1932864, 2 * 1932864))


def writers_of_different_bytes_share_a_page(c):
    a, b = directories(c)

    def write(writer, path):
        with opened(path) as fd:
            for at in range(writer * 100, 20000, 200):
                os.pwrite(fd, b'ab'[writer:writer + 1] * 100, at)
    at_once(write, a / 'f', b / 'f')
    c.ok('on both', (a / 'f').read_bytes() == (b / 'f').read_bytes() == (b'a' * 100 + b'b' * 100) * 100)


def writers_rewrite_regions_in_turn(c):
    """As MPI-IO does without a lock: each reads a region, adds its own pieces, and writes all of it back."""
    a, b = directories(c)
    piece, pieces = 5000, 12
    with opened(a / 'f') as first:
        os.pwrite(first, b'\1' * piece, 0)  # it is buffered when the other host opens the file
        with opened(b / 'f') as second:
            for n in range(1, pieces):
                fd = (first, second)[n % 2]
                os.pwrite(fd, os.pread(fd, n * piece, 0).ljust(n * piece, b'\0') + bytes([n + 1]) * piece, 0)
            wanted = b''.join(bytes([n + 1]) * piece for n in range(pieces))
            c.ok('no piece is lost', os.pread(first, 1 << 20, 0) == os.pread(second, 1 << 20, 0) == wanted)
            os.ftruncate(second, 3)
            c.equal('a truncation shows at once too', (os.fstat(first).st_size, os.pread(first, 10, 0)), (3, b'\1\1\1'))


def writers_see_each_other_after_a_barrier(c):
    """Both write to the same page at the same time, which the kernel may keep locked meanwhile."""
    a, b = directories(c)
    barrier = threading.Barrier(2, timeout=PATIENCE_S)

    def count_misses(writer, path):
        misses = 0
        with opened(path) as fd:
            barrier.wait()
            for n in range(1, 41):
                os.pwrite(fd, bytes([n]) * 100, n // 2 * 4096 + writer * 100)
                barrier.wait()
                misses += os.pread(fd, 200, n // 2 * 4096) != bytes([n]) * 200
                barrier.wait()
        return misses
    c.equal('every time', at_once(count_misses, a / 'f', b / 'f'), [0, 0])


def only_a_second_writer_ends_the_buffering(c):
    a, b = directories(c)

    def commits_of_100_writes(fd):
        before = metric(metrics_address, 'dfs_fs_calls_total', {'kind': 'change'})
        for n in range(100):
            os.pwrite(fd, b'x', n)
        return metric(metrics_address, 'dfs_fs_calls_total', {'kind': 'change'}) - before
    with opened(a / 'f') as fd:
        with opened(b / 'f', os.O_RDONLY), opened(b / 'f', APPEND):
            c.ok('not a reader or an appender', commits_of_100_writes(fd) < 50)
        with opened(b / 'f'):
            c.ok('a writer does', commits_of_100_writes(fd) >= 100)
        c.ok('until it has closed the file', eventually(lambda: commits_of_100_writes(fd) < 50))


def overlapping_writes_leave_a_whole_file(c):
    a, b = directories(c)
    block, blocks = 16384, 24
    (a / 'f').write_bytes(bytes(block * blocks))
    plans = [[(rng.randrange(blocks - 4), rng.randint(1, 4), 1 + 100 * w + i) for i in range(30)] for w in range(2)]

    def write(writer, path):
        with opened(path) as fd:
            for first, count, value in plans[writer]:
                os.pwrite(fd, bytes([value]) * (count * block), first * block)
                os.fsync(fd)
                os.pread(fd, block * blocks, 0)
    at_once(write, a / 'f', b / 'f')
    data, last = (a / 'f').read_bytes(), collections.defaultdict(dict)
    for writer, plan in enumerate(plans):
        for first, count, value in plan:
            for i in range(first, first + count):
                last[i][writer] = value
    c.ok('both read the same', data == (b / 'f').read_bytes())
    c.ok("each block has one writer's last value",
         all(data[i * block:(i + 1) * block] in [bytes([x]) * block for x in last[i].values() or [0]] for i in range(blocks)))


# ---- directories ----

def directories_cannot_be_moved_into_each_other(c):
    a, b = directories(c)
    with opened(b, os.O_RDONLY) as top:
        for i in range(5):
            x, y = f'x{i}', f'y{i}'
            (a / x).mkdir()
            (a / y).mkdir()
            with opened(b / x, os.O_RDONLY) as inside:
                (b / y).stat()
                os.rename(a / x, a / y / x)
                c.equal('the second rename', error_of(os.rename, y, y, src_dir_fd=top, dst_dir_fd=inside), errno.EINVAL)
    c.equal('all are still reachable', sorted(trees.describe(a)), sorted(['.', *(f'y{i}{x}' for i in range(5) for x in ('', f'/x{i}'))]))


def some_entries(fd):
    """[(name, the offset after it)] of one small getdents()."""
    buffer, entries = ctypes.create_string_buffer(1024), []
    data = ctypes.string_at(buffer, c_call('getdents64', fd, buffer, len(buffer)))
    while data:
        _, offset, length = struct.unpack_from('QqH', data)
        entries.append((data[19:length].split(b'\0')[0].decode(), offset))
        data = data[length:]
    return entries


def all_entries(fd):
    return [entry for entries in iter(lambda: some_entries(fd), []) for entry in entries]


def a_listing_survives_changes(c):
    a, b = directories(c)
    names = [f'{i:04}' + 'n' * 40 for i in range(1200)]
    at_once(lambda _, part: [os.mknod(a / x) for x in part], *(names[i::16] for i in range(16)))
    with opened(b, os.O_RDONLY) as fd:
        entries = all_entries(fd)
        c.equal('all names', sorted(name for name, _ in entries), ['.', '..', *names])
        for i in (1100, 0, 1, 600, 1201):
            os.lseek(fd, entries[i][1], os.SEEK_SET)
            c.ok(f'seekdir to {i}', [name for name, _ in all_entries(fd)] == [name for name, _ in entries[i + 1:]])
        os.lseek(fd, 0, os.SEEK_SET)
        seen, removed = some_entries(fd), names[:10] + names[1050:1100]
        at_once(lambda _, part: [os.unlink(a / x) for x in part], *(removed[i::10] for i in range(10)))
        counts = collections.Counter(name for name, _ in seen + all_entries(fd))
        c.ok('removals skip and repeat nothing else', set(counts.values()) == {1} and counts.keys() >= set(names) - set(removed))
        os.lseek(fd, 0, os.SEEK_SET)
        some_entries(fd)
        at_once(lambda _, part: [(a / x).unlink(missing_ok=True) for x in part], *(names[i::16] for i in range(16) if i))
        shutil.rmtree(a)
        c.ok('after rm -r the listing ends', error_of(all_entries, fd) in (0, errno.ENOENT))


# ---- locks ----

def a_lock_guards_a_counter(c, kind):
    a, b = directories(c)
    lock = getattr(fcntl, kind)
    (a / 'counter').write_text('0')

    def count(_, path):
        with opened(path) as fd:
            for _ in range(15):
                lock(fd, fcntl.LOCK_EX)
                os.pwrite(fd, b'%d' % (int(os.pread(fd, 20, 0)) + 1), 0)
                lock(fd, fcntl.LOCK_UN)
    at_once(count, a / 'counter', b / 'counter')
    c.equal('no step is lost', (a / 'counter').read_text(), '30')


def a_close_releases_a_lock(c, kind):
    a, b = directories(c)
    lock = getattr(fcntl, kind)
    with opened(b / 'f') as second:
        for _ in range(5):
            with opened(a / 'f') as first:
                lock(first, fcntl.LOCK_EX)
                c.equal('while it is held', error_of(lock, second, fcntl.LOCK_SH | fcntl.LOCK_NB), errno.EAGAIN)
                began = time.monotonic()
            error = error_of(lock, second, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if error == 0 or time.monotonic() - began < CLOSE_STALL_S:
                break
        c.equal('afterwards', error, 0)


metrics_address = f'127.0.0.1:{free_port()}'
with FsServer(o.dfs, ['-fs.metricsPort=' + metrics_address.split(':')[1]]).up() as server:
    with mounted(server, server.create('home'), 2) as mounts:
        run_cases(checks, [
            a_tree_is_the_same_on_both, an_open_sees_the_last_close, a_file_has_grown_elsewhere, an_open_sees_a_rename_over_its_name,
            a_file_has_shrunk_elsewhere, an_open_and_a_lock_raise_the_size_of_the_kernel, an_open_sees_an_append_that_another_has_overtaken,
            a_lock_raises_the_size_after_a_commit_or_the_feed,
            sqlite_in_wal_mode_has_one_mount_at_a_time, raising_the_size_changes_no_page, absence_is_not_cached, one_create_wins,
            an_open_file_follows, a_thread_without_an_id_sees_no_estale, a_mount_without_a_name_cache_sees_every_replacement,
            capabilities_are_dropped_by_a_write, strangers_on_both_mounts_drop_set_id_bits, dropping_set_id_bits_reverts_no_mode,
            appends_in_turn_keep_their_order, (appends_at_once_are_whole, 20, 15, True),
            (appends_at_once_are_whole, 100, 300, False), (appends_at_once_are_whole, 512 << 10, 4, False),
            appends_that_the_kernel_splits_lose_nothing, writers_of_different_bytes_share_a_page, overlapping_writes_leave_a_whole_file,
            writers_rewrite_regions_in_turn, *[writers_see_each_other_after_a_barrier] * (kernel_version() >= (6, 6)),
            only_a_second_writer_ends_the_buffering, directories_cannot_be_moved_into_each_other, a_listing_survives_changes,
            *[a_file_shrinks_while_it_is_read, a_file_shrinks_between_locks_while_it_is_read] * WHOLE,
            *((case, kind) for case in (a_lock_guards_a_counter, a_close_releases_a_lock) for kind in ('flock', 'lockf'))])
    status, output = server.fs('check')
    checks.ok('no extent names a deleted needle', status == 0, output)
checks.done()
