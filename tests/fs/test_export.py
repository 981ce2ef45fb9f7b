#!/usr/bin/env python3
"""`dfs mount -o export`: the system calls that an NFS server makes, NFS-Ganesha itself, and the set-ups that the mount rejects.  It needs real
mounts.  With DFS_TEST_WHOLE, the listing whose calls are counted has a million names.
tier: gate"""
import concurrent.futures
import contextlib
import ctypes
import errno
import os
import pathlib
import random
import shutil
import statistics
import struct
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import metric
from kit.fs.ganesha import Ganesha, isolate_exports
from kit.fs.mounts import NOBODY, Mount, c_call, error_of, force_unmount, mount_point, opened
from kit.fs.servers import FsServer
from kit.network import sh
from kit.system import free_port, run, temp_dir

AT_FDCWD = -100
HANDLE = struct.Struct('IiIII')  # its length and type, both halves of the node id, and the generation
DIRENT = struct.Struct('=QqHB')
NAMES = [f'{i:07}-' + 'n' * 40 for i in range(1100)]  # a scan takes two calls
POLLS_PER_S = 4  # of two mounts
LEASE_S, CALLS_PER_EXPIRY = 0.9, 50  # if a lease ends within a response of the mount, each of its 25 names is looked up again

o = arguments(__doc__)
checks = Checks()
leases = isolate_exports(checks)
dice = random.Random(seed_of('test_export'))
work = pathlib.Path(temp_dir())
metrics_port = free_port()


def export(source='team', *options):
    return Mount(server, source, ['-o', 'export', *options])


def new_key(source, *options):
    key = f'-keyFile={temp_dir()}/key'
    server.must('key', 'new', source, key, *options)
    return key


def calls(kind):
    return metric(f'127.0.0.1:{metrics_port}', 'dfs_fs_calls_total', {'kind': kind})


def fill(directory, names):
    directory.mkdir()
    with opened(directory, os.O_RDONLY) as fd:
        for name in names:
            os.mknod(name, dir_fd=fd)


def drop_caches(m):
    """A remount drops the unused names of this mount alone, and FUSE keeps no inode without one."""
    assert run([o.dfs, 'mount', '-o', 'remount', m.source, m.path])[0] == 0


def restart(m):
    assert m.unmount() == 0
    m.up()


# ---- file handles ----

def handle_of(path):
    handle = ctypes.create_string_buffer(HANDLE.pack(12, 0, 0, 0, 0), HANDLE.size)
    c_call('name_to_handle_at', AT_FDCWD, path, handle, ctypes.byref(ctypes.c_int()), 0)
    return handle.raw


def resolve(m, handle):
    """The content of a file, the path of a directory within the mount, or an errno."""
    with opened(m, os.O_RDONLY) as root:
        try:
            fd = c_call('open_by_handle_at', root, handle, os.O_RDONLY)
        except OSError as e:
            return e.errno
    try:
        return os.path.relpath(os.readlink(f'/proc/self/fd/{fd}'), m) if os.path.isdir(fd) else os.read(fd, 100)
    finally:
        os.close(fd)


def handles_are_permanent(c, source, key_scope):
    with export(source, *([new_key(key_scope, '-past')] if key_scope else [])) as m:
        top = 'web/' if source == 'team' else ''
        handles = [handle_of(m / x) for x in ('.', top + 'a/b', top + 'a/b/f')]
        for event in drop_caches, restart:
            event(m)
            c.equal(event.__name__, [resolve(m, x) for x in handles], ['.', top + 'a/b', b'inside'])
        if not top:
            outside = [handle_of(other / x) for x in ('outside', 'big', 'web')]
            c.equal('handles from outside the subvolume', [resolve(m, x) for x in outside], [errno.ESTALE] * 3)
        length, kind, high, low, generation = HANDLE.unpack(handles[2])
        forged = [(high, low ^ 1, generation), (high, low, generation + 1), (0, 0, 0), (0, 2, 0), (0, 1 << 24, 0), (2**32 - 1, 2**32 - 1, 0)]
        c.equal('forged handles', {resolve(m, HANDLE.pack(length, kind, *x)) for x in forged}, {errno.ESTALE})


def handles_follow_other_hosts(c):
    (other / 'plain/old/moved').mkdir(parents=True)
    (other / 'plain/f').write_text('old')
    with export('team/plain') as m:
        directory, file = handle_of(m / 'old/moved'), handle_of(m / 'f')
        (other / 'plain/old/moved').rename(other / 'plain/moved')
        (other / 'plain/f').unlink()
        c.equal('a removed file that the kernel has cached', resolve(m, file), errno.ESTALE)
        drop_caches(m)
        c.equal('and one that it has not', resolve(m, file), errno.ESTALE)
        c.equal('a moved directory', resolve(m, directory), 'moved')
        c.equal('a directory outside the mount', resolve(m, handle_of(other / 'big')), errno.ESTALE)


def a_restored_directory_can_be_exported(c):
    """An undo gives it a generation, which the kernel's root must not get.  After a move, the response for `..` is held back.
    A recent kernel only logs a wrong generation, and an older one fails the mount."""
    top = other / 'restored'
    top.mkdir()
    top.rmdir()
    c.equal('the undo', run([o.dfs, 'undo', 'fs://team/restored', '-since=1h', '-master=' + server.masters])[0], 0)
    (top / 'old/moved').mkdir(parents=True)
    (top / 'uncached').mkdir()
    handle = handle_of(top / 'uncached')
    with export('team/restored') as m, opened(m, os.O_RDONLY) as root:
        (m / 'old/moved').stat()
        (top / 'old/moved').rename(top / 'moved')
        (m / 'moved').stat()
        os.close(c_call('open_by_handle_at', root, handle, os.O_RDONLY))
        c.equal('its names', sorted(os.listdir(m)), ['moved', 'old', 'uncached'])


def a_file_that_the_server_keeps_open_is_current(c):
    (other / 'kept').mkdir()
    with export() as m, opened(m / 'kept/f') as fd:
        outdated = []
        for i in range(30):
            os.listdir(m / 'kept')
            content = dice.randbytes(dice.choice((100, 5000, 20000)))
            (other / 'kept/f').write_bytes(content)
            if os.fstat(fd).st_mtime_ns != (other / 'kept/f').stat().st_mtime_ns or os.pread(fd, 30000, 0) != content:
                outdated.append(i)
        c.equal('its attributes, and after them its content', outdated, [])
        with opened(other / 'kept/f') as writer:
            os.ftruncate(writer, 20 << 20)
            c.equal('a long read', len(os.pread(fd, os.fstat(fd).st_size, 0)), 20 << 20)
            os.ftruncate(writer, 1)
            c.equal('the size just after it', os.fstat(fd).st_size, 1)


# ---- directory offsets ----

def respond(directory, offset, count=125):
    """Acts as a server does for a request: [(name, offset after it)] from a new descriptor, with a stat() for each."""
    entries, buffer = [], ctypes.create_string_buffer(4096)
    with opened(directory, os.O_RDONLY) as fd:
        os.lseek(fd, offset, os.SEEK_SET)
        while len(entries) < count and (length := c_call('getdents64', fd, buffer, len(buffer))):
            rest = buffer.raw[:length]
            while rest and len(entries) < count:
                _, after, size, _ = DIRENT.unpack_from(rest)
                name, rest = rest[DIRENT.size:size].partition(b'\0')[0].decode(), rest[size:]
                if name not in ('.', '..'):
                    os.stat(name, dir_fd=fd)
                    entries.append((name, after))
    return entries


def responses(directory, offset=0, count=125):
    while entries := respond(directory, offset, count):
        yield entries
        offset = entries[-1][1]


def listed(directory, offset=0):
    return [entry for response in responses(directory, offset) for entry in response]


def offsets_are_permanent(c, source):
    with export(source) as m:
        entries = listed(m / 'big')
        c.ok('the listing is complete', [name for name, _ in entries] == NAMES)
        for event in drop_caches, restart:
            event(m)
            for i in 1099, 1050, 1023, 511, 0:
                c.equal(f'entry {i} after {event.__name__}', respond(m / 'big', entries[i][1], 2), entries[i + 1:i + 3])
        c.equal('an offset of another directory', error_of(respond, m / 'web', entries[1][1]), errno.EINVAL)
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            invented = [pool.submit(error_of, respond, m / 'big', x) for x in (3, 2**63 - 1, *(dice.getrandbits(62) for _ in range(20)))]
            c.equal('a scan among others', respond(m / 'big', entries[800][1], 1), entries[801:802])
            c.equal('invented offsets', {x.result() for x in invented}, {errno.EINVAL})


def a_listing_goes_on_after_removed_names(c):
    with export() as m:
        fill(m / 'removed', 'abcde')
        offset = respond(m / 'removed', 0, 2)[-1][1]
        for name in 'abc':
            (m / 'removed' / name).unlink()
        c.equal('the rest', [name for name, _ in listed(m / 'removed', offset)], ['d', 'e'])
        restart(m)
        c.equal('after a restart it fails, and skips nothing', error_of(respond, m / 'removed', offset), errno.EINVAL)


@contextlib.contextmanager
def at_most_calls(c, limit):
    before, began = calls('read'), time.monotonic()
    yield
    made, seconds = calls('read') - before, time.monotonic() - began
    timed = POLLS_PER_S * (seconds + 1) + CALLS_PER_EXPIRY * (seconds // LEASE_S)
    c.ok(f'{made:.0f} calls in {seconds:.1f} s, for a limit of {limit}', made <= limit + timed)


def a_response_takes_at_most_two_calls(c):
    """The file system is a new one, so that no contention has shortened its leases."""
    count = 1000000 if os.environ.get('DFS_TEST_WHOLE') else 1000
    with export(server.create('counted')) as m:
        fill(m / 'd', (f'{i:07}' for i in range(count)))
        restart(m)
        with at_most_calls(c, 2 * count // 125):
            c.equal('the names', sum(map(len, responses(m / 'd'))), count)


# ---- NFS-Ganesha ----

def ganesha_lists(c, version):
    """A response to libnfs has 8 KB, which hold more than 35 of these names."""
    with export('team', new_key('team')) as m, Ganesha(m, version) as nfs, at_most_calls(c, 2 * len(NAMES) // 35):
        c.ok('all names', nfs.names('big') == NAMES)


def ganesha_copies(c, version):
    direct = other / f'copies{version}'
    direct.mkdir()
    with export(f'team/{direct.name}', new_key('team')) as m, Ganesha(m, version) as nfs:
        content = dice.randbytes(5000000 if version == 3 else 3000)
        (work / 'f').write_bytes(content)
        nfs.upload(work / 'f', 'f')
        c.ok('another host reads an upload', (direct / 'f').read_bytes() == content)
        c.ok('a download', nfs.read('f') == content)
        content = dice.randbytes(3000000)
        (direct / 'f').write_bytes(content)
        c.ok('a file that another host has overwritten', nfs.read('f') == content)
        c.equal('its name', nfs.names(''), ['f'])
        (direct / 'new').write_text('replaced')
        c.equal('a new name', nfs.names(''), ['f', 'new'])
        (direct / 'new').rename(direct / 'f')
        c.equal('a replaced file', nfs.read('f'), b'replaced')
        c.ok('the log does not ask for the option', '-o export' not in m.log_text())


def commits_of_a_small_file(c, version, limit):
    """With NFS 4, nfs-cp asks for an exclusive create, whose verifier the server must store in a commit of its own."""
    (work / 'small').write_bytes(bytes(3000))
    with export() as m, Ganesha(m, version) as nfs:
        commits = []
        for i in range(9):
            before = calls('change')
            nfs.upload(work / 'small', f'small{version}-{i}')
            commits.append(calls('change') - before)
        c.ok(f'the median of {commits}', 2 <= statistics.median(commits) <= limit)


def ganesha_serves_a_snapshot_of_a_subvolume(c):
    with export('team@monday/web', new_key('team/web', '-past')) as m, Ganesha(m) as nfs:
        c.equal('its file', (nfs.names('a/b'), nfs.read('a/b/f')), (['f'], b'inside'))


def a_mount_without_the_option_names_it(c):
    with Mount(server, 'team') as m, Ganesha(m) as nfs:
        nfs.read('outside')
        c.ok('in its log', m.says('mount it with `-o export`'))
    c.ok('a mount that is not exported does not', '-o export' not in other.log_text())


# ---- set-ups that are rejected ----

def check_rejected(c, what, phrase, *words, path=None, program=None):
    status, text = run([*(program or [o.dfs]), 'mount', '-master=' + server.masters, *words, 'team', path or mount_point()])
    c.ok(what, status == 1 and phrase in text and len(text.splitlines()) == 1, f'{status}: {text}')


def bad_options(c):
    for word in 'noallow_other', 'idmap':
        check_rejected(c, word, word, '-o', 'export,' + word)
    for whom in 'root', 'all':
        check_rejected(c, f'a key that squashes {whom}', 'squashes', '-o', 'export', new_key('team', '-squash=' + whom))
    check_rejected(c, 'a remount', 'remount', '-o', 'remount,export', path=other.path)
    reachable = shutil.copy(o.dfs, mount_point().parent)
    check_rejected(c, 'an ordinary user', 'only root', '-o', 'export', program=['setpriv', f'--reuid={NOBODY}', reachable])


@contextlib.contextmanager
def kernel_server(_):
    """Only its files in /proc."""
    sh('mount', '-t', 'tmpfs', 'none', '/proc/fs')
    try:
        files = pathlib.Path('/proc/fs/nfsd')
        files.mkdir()
        (files / 'threads').write_text('8\n')
        yield files
    finally:
        force_unmount('/proc/fs')


def unsafe_settings(c):
    with export() as m, kernel_server(m) as files:
        (files / 'exports').write_text(f'{m.path}\t*(rw,root_squash,async,wdelay,fsid=1)\n')
        leases.write_text('1\n')
        check_rejected(c, 'no mount starts with delegations', 'fs.leases-enable=0', '-o', 'export')
        c.ok('a running one logs them', m.says('fs.leases-enable is not 0'))
        c.ok('and an async export', m.says('is exported with async'))
        leases.write_text('0\n')


def a_killed_mount_needs_a_restart_of_the_server(c, kind):
    with export() as m:
        with {'kernel': kernel_server, 'ganesha': Ganesha}[kind](m):
            with export() as second:
                restart(second)  # which has lost nothing
            m.abort()
            force_unmount(m.path)
            for what, path in ('its mount point', m.path), ('another one', None), ('a further attempt', m.path):
                check_rejected(c, what, 'stop the NFS server', '-o', 'export', path=path)
        c.equal('it mounts when the server has stopped', (m.up() / 'outside').read_text(), 'outside')
    c.equal('no marker is left', os.listdir('/run/dfs-export'), [])


def so_does_one_whose_commit_has_failed(c, sequel):
    """A client's COMMIT is an fsync(), and may come after the server has closed the file, or after that of another client."""
    name = f'failed-{sequel}'
    with export(server.create(f'team/{name}', '-quota=1m')) as m:
        with kernel_server(m):
            fd = os.open(m / 'f', os.O_WRONLY | os.O_CREAT)
            os.write(fd, bytes(600000))
            m.freeze()
            (other / name / 'first').write_bytes(bytes(600000))
            m.thaw()
            if sequel == 'fsync':
                c.equal('fsync', error_of(os.fsync, fd), errno.EDQUOT)
            c.equal('close', error_of(os.close, fd), errno.EDQUOT)
            if sequel == 'removal':
                (m / 'f').unlink()
            m.unmount()
            if sequel != 'removal':
                check_rejected(c, 'the next mount', 'stop the NFS server', '-o', 'export', path=m.path)
            c.equal('markers', len(os.listdir('/run/dfs-export')), 0 if sequel == 'removal' else 1)
        m.up()


with FsServer(o.dfs, [f'-fs.metricsPort={metrics_port}']).up() as server, Mount(server, server.create('team')) as other:
    server.create('team/web')
    (other / 'web/a/b').mkdir(parents=True)
    (other / 'web/a/b/f').write_text('inside')
    (other / 'outside').write_text('outside')
    fill(other / 'big', NAMES)
    server.must('snapshot', 'team@monday')
    run_cases(checks, [
        (handles_are_permanent, 'team', None), (handles_are_permanent, 'team/web', None), (handles_are_permanent, 'team/web', 'team/web'),
        (handles_are_permanent, 'team@monday/web', None), (handles_are_permanent, 'team@monday/web', 'team/web'),
        (offsets_are_permanent, 'team'), (offsets_are_permanent, 'team@monday'), a_listing_goes_on_after_removed_names,
        a_response_takes_at_most_two_calls, *((case, version) for case in (ganesha_lists, ganesha_copies) for version in (3, 4)),
        (commits_of_a_small_file, 3, 3), (commits_of_a_small_file, 4, 4), ganesha_serves_a_snapshot_of_a_subvolume,
        a_mount_without_the_option_names_it, handles_follow_other_hosts, a_file_that_the_server_keeps_open_is_current, bad_options,
        unsafe_settings, *((a_killed_mount_needs_a_restart_of_the_server, x) for x in ('kernel', 'ganesha')),
        *((so_does_one_whose_commit_has_failed, x) for x in ('fsync', 'removal', 'nothing')), a_restored_directory_can_be_exported])
checks.done()
