#!/usr/bin/env python3
"""No cache of a mount or its kernel gives a wrong result after another mount's change: paths, permissions, locks, growing files, appends,
mappings and outages.  The cases about names also run on a mount that has a key and its own PID namespace."""
import concurrent.futures
import contextlib
import ctypes
import errno
import fcntl
import itertools
import mmap
import os
import pathlib
import random
import subprocess
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.fs.mounts import NOBODY, Mount, as_user, error_of, isolate, kernel_version, kernels_size, libc, mounted, opened
from kit.fs.servers import FsServer
from kit.system import free_port, preload, run, temp_dir
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)
os.umask(0o022)
numbers = itertools.count()
APPEND = os.O_WRONLY | os.O_CREAT | os.O_APPEND


def directories(other='plain'):
    """One new directory, on the first mount and on another."""
    name = str(next(numbers))
    (first / name).mkdir()
    return first / name, others[other] / name


def mode_of(path):
    with opened(path, os.O_RDONLY) as fd:
        return os.fstat(fd).st_mode & 0o777


# ---- names and permissions ----

def fill(directory, text):
    directory.mkdir()
    (directory / text).touch()
    (directory / 'f').write_text(f'#!/bin/sh\necho {text}\n')
    (directory / 'f').chmod(0o755)


def replace_directory(top):
    os.rename(top / 'd', top / 'old')
    os.rename(top / 'new', top / 'd')


def replace_link(top):
    os.symlink('new', top / 'next')
    os.rename(top / 'next', top / 'link')


def replace_file(top):
    os.rename(top / 'new/f', top / 'd/f')


USES = {
    'create': lambda d: (d / 'g').touch(),
    'mkdir': lambda d: (d / 'g').mkdir(),
    'rename': lambda d: os.rename(d / 'f', d / 'g'),
    'unlink': lambda d: os.unlink(d / 'f'),
    'link': lambda d: os.link(d / 'f', d / 'g'),
    'truncate': lambda d: os.truncate(d / 'f', 1),
    'chmod': lambda d: os.chmod(d / 'f', 0o600),
    'stat': lambda d: os.stat(d / 'f').st_size,
    'list': lambda d: sorted(os.listdir(d)),
    'exec': lambda d: run([d / 'f']),
}


def outcome_of(change, use, changer, user):
    fill(changer / 'd', 'first')
    fill(changer / 'new', 'second')
    os.symlink('d', changer / 'link')
    (user / 'link/f').read_text()
    change(changer)
    result = use(user / 'link')
    return result, {x.name: (mode_of(x), x.is_file() and x.read_text()) for x in (changer / 'link').iterdir()}


def a_path_is_never_outdated(c, other):
    for change, (name, use) in itertools.product((replace_directory, replace_link, replace_file), USES.items()):
        local = pathlib.Path(temp_dir())
        c.equal(f'{name} after {change.__name__}', outcome_of(change, use, *directories(other)), outcome_of(change, use, local, local))


def permissions_are_in_force_at_once(c, other):
    def error_of_reading(path):
        with as_user():
            return error_of(path.read_text)
    a, b = directories(other)
    fill(a / 'd', 'x')
    with opened(b / 'd', os.O_PATH) as directory, opened(b / 'd/f', os.O_PATH) as file:
        for what, changed, path in (('a file', 'd/f', b / 'd/f'), ('a directory above', 'd', b / 'd/f'),
                                    ('the directory at which a path begins', 'd', pathlib.Path(f'/proc/self/fd/{directory}/f'))):
            seen = []
            for change, *values in ((os.chmod, 0o700), (os.chown, NOBODY, 0), (os.chown, 0, 0), (os.chmod, 0o755)):
                change(a / changed, *values)
                seen.append(error_of_reading(path))
            c.equal(what, seen, [errno.EACCES, 0, errno.EACCES, 0])
        os.chmod(a / 'd/f', 0o700)
        c.equal('a file that is opened without its name', error_of_reading(pathlib.Path(f'/proc/self/fd/{file}')), errno.EACCES)
        if other == 'plain':  # the other mount cannot see its callers' groups
            os.chown(a / 'd/f', 0, 77)
            os.chmod(a / 'd/f', 0o755)
            c.equal('while all may read it', error_of_reading(b / 'd/f'), 0)
            os.chmod(a / 'd/f', 0o750)
            c.equal('when only its group may', error_of_reading(pathlib.Path(f'/proc/self/fd/{file}')), errno.EACCES)


def a_moved_directory_can_be_moved_again(c, other):
    a, b = directories(other)
    for name in ('x', 'y', 'x/d'):
        (a / name).mkdir()
    with opened(b / 'x/d', os.O_RDONLY) as fd, opened(b / 'y', os.O_PATH) as y:
        os.rename(a / 'x/d', a / 'y/d')
        c.equal('by its path', error_of(os.rename, b / 'y/d', b / 'x/d'), 0)
        os.rename(a / 'x/d', a / 'y/e')
        c.equal('from its parent', error_of(os.rename, 'e', b / 'd', src_dir_fd=y), 0)
        c.equal('its handle follows', os.readlink(f'/proc/self/fd/{fd}'), str(b / 'd'))
        os.rename(a / 'd', a / 'y/d')
        c.equal('or be replaced', error_of(os.rename, b / 'x', b / 'y/d'), 0)


def a_squashing_mount_follows_a_private_directory(c, squash, owner):
    key = f'-keyFile={temp_dir()}/key'
    server.must('key', 'new', 'home', key, '-squash=' + squash, f'-owner={owner}:{owner}')
    a = directories()[0]
    a.chmod(0o777)
    with Mount(server, 'home/' + a.name, [key]) as b, as_user():
        for name in ('x', 'y', 'x/d'):
            (a / name).mkdir(0o700)
        with opened(b / 'x/d', os.O_RDONLY):
            os.rename(a / 'x/d', a / 'y/d')
            c.equal('it is moved back', error_of(os.rename, b / 'y/d', b / 'x/d'), 0)


def capabilities_count_after_a_chmod(c):
    a, b = directories()
    for capability, redirection, succeeds in (('dac_override', '<>', True), ('dac_read_search', '<', True),
                                              ('dac_read_search', '<>', False), ('chown', '<', False)):
        name = str(next(numbers))
        with opened(b / name):
            os.chmod(a / name, 0o600)
            status, _ = run(['setpriv', f'--reuid={NOBODY}', f'--inh-caps=+{capability}', f'--ambient-caps=+{capability}',
                             'sh', '-c', f': {redirection}$0', b / name])
            c.equal(f'{redirection} with {capability}', status == 0, succeeds)


def a_former_owner_has_no_rights(c):
    a, b = directories()
    uses = ((errno.EPERM, os.chmod, 0o666), (errno.EPERM, os.chown, -1, NOBODY), (errno.EPERM, os.chown, NOBODY, -1),
            (errno.EPERM, os.utime, (5, 5)), (errno.EACCES, os.utime), (errno.EACCES, os.truncate, 0),
            (errno.EACCES, os.getxattr, 'user.a'), (errno.EACCES, os.setxattr, 'user.a', b'2'), (errno.EACCES, os.removexattr, 'user.a'))
    for (error, use, *values), by_name in itertools.product(uses, (True, False)):
        name = str(next(numbers))
        (a / name).touch(0o600)
        os.setxattr(a / name, 'user.a', b'1')
        os.chown(a / name, NOBODY, 0)
        with opened(b / name, os.O_PATH) as fd:
            path = b / name if by_name else f'/proc/self/fd/{fd}'
            os.chown(a / name, 0, 0)
            with as_user():
                c.equal(f'{use.__name__} {values} of {path}', error_of(use, path, *values), error)


def rights_without_ownership_remain(c):
    path = directories()[0] / 'f'
    path.touch()
    os.chown(path, 0, 77)
    user = ['setpriv', f'--reuid={NOBODY}', f'--regid={NOBODY}', '--groups=77']
    for script, mode in (('touch $0', 0o6770), ('echo 1<>$0', 0o770), (': >$0', 0o770)):
        path.chmod(0o6770)
        status, _ = run([*user, 'sh', '-c', script, path])
        c.equal(f'a member of the group runs {script}', (status, path.stat().st_mode & 0o7777), (0, mode))
    status, _ = run([*user, '--inh-caps=+fowner', '--ambient-caps=+fowner', 'chmod', '600', path])
    c.equal('chmod with CAP_FOWNER', (status, mode_of(path)), (0, 0o600))
    with opened(path) as fd, as_user():
        c.equal('ftruncate of an open file', error_of(os.ftruncate, fd, 1), 0)


def an_owner_needs_no_lease(c):
    a, b = directories()
    (a / 'f').touch()
    os.chown(a / 'f', NOBODY, 0)
    with opened(b / 'f') as fd, as_user():
        for use, *values in ((os.chown, -1, NOBODY), (os.setxattr, 'user.a', b'1')):
            time.sleep(1.2)  # the lease expires
            use(fd, *values)
        c.equal('both changes', (os.fstat(fd).st_gid, os.getxattr(fd, 'user.a')), (NOBODY, b'1'))


def a_change_of_a_busy_file_is_not_buffered(c):
    a, b = directories()
    with opened(a / 'f', APPEND) as fd:
        os.write(fd, b'x')
        os.chmod(a / 'f', 0o666)
        c.equal('its mode', mode_of(b / 'f'), 0o666)
        os.chmod(b / 'f', 0o600)
        os.write(fd, b'x')
        os.utime(a / 'f', (5, 5))
        with opened(b / 'f') as other:
            c.equal('its times', os.fstat(other).st_mtime, 5)
    c.equal('the later mode stays', mode_of(b / 'f'), 0o600)
    with opened(a / 'g') as fd:
        os.write(fd, b'x')
        os.chown(b / 'g', NOBODY, 0)
        os.fchown(fd, 0, 0)
        c.equal('an owner that the mount has had cached', os.stat(b / 'g').st_uid, 0)


def a_chmod_outlives_a_failed_commit(c):
    with Mount(server, server.create('small')) as mount:
        with subprocess.Popen(['sh', '-c', 'read x; exec "$@"', 'sh', o.dfs, 'fs', 'set', 'small', '-quota=1m', '-master=' + server.masters],
                              stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as limiter:  # its start would commit the file
            fd = os.open(mount / 'f', APPEND)
            os.write(fd, bytes(2 << 20))
            limiter.communicate()
        os.chmod(mount / 'f', 0o600)
        error_of(os.close, fd)
        c.equal('the mode', mode_of(mount / 'f'), 0o600)


def a_frozen_mount_blocks_no_change(c):
    a, b = directories()
    fill(a / 'd', 'x')
    (b / 'd/f').stat()
    second.freeze()
    try:
        os.rename(a / 'd', a / 'old')
    finally:
        second.thaw()
    c.ok('and sees it afterwards', not (b / 'd/f').exists())


def a_returned_lease_leaves_no_name(c):
    """An attempt that has taken a second shows nothing, because the leases have then ended by time."""
    def attempt():
        time.sleep(3.1)  # new directories get whole leases again
        a, b = directories()
        start = time.monotonic()
        for name in 'file', 'left':
            (b / name).touch()
        os.link(b / 'file', b / 'link')
        os.rename(b / 'left', b / 'renamed')
        (a / 'listed').mkdir()
        os.listdir(b)
        (b / 'held').mkdir()
        with opened(b / 'held', os.O_RDONLY) as fd:
            for name in 'file', 'link', 'renamed', 'listed':
                os.rename(a / name, a / f'{name}.old')
                outdated.extend([name] * (b / name).exists())
            os.chmod(a / 'held', 0o700)
            held.add((os.fstat(fd).st_mode & 0o777, os.path.basename(os.readlink(f'/proc/self/fd/{fd}'))))
        return time.monotonic() - start < 1

    outdated, held = [], set()
    c.ok('changes need not wait for the end of a lease', eventually(attempt))
    c.equal('no old name is found', outdated, [])
    c.equal('an open directory has its new mode, and keeps its path', held, {(0o700, 'held')})


def an_undo_replaces_a_cached_name(c):
    with Mount(server, server.create('undone')) as mount:
        (mount / 'f').write_text('first')
        (mount / 'new').write_text('second')
        os.rename(mount / 'new', mount / 'f')
        status, _ = run([o.dfs, 'undo', 'fs://undone/f', '-master=' + server.masters], PATIENCE_S)
        c.equal('at once', (status, (mount / 'f').stat().st_size), (0, len('first')))


def names_that_nobody_changes_stay_cached(c):
    def reading_calls():
        return metric(metrics_address, 'dfs_fs_calls_total', {'kind': 'read'})
    with Mount(server, server.create('quiet')) as mount:
        path = mount / 'a/b/c/f'
        path.parent.mkdir(parents=True)
        path.touch()
        before, began = reading_calls(), time.monotonic()
        for _ in range(2000):
            path.stat()
        calls, seconds = reading_calls() - before, time.monotonic() - began
        c.ok('few calls', calls < 30 + 30 * seconds, (calls, seconds))


# ---- locks ----

def sent_from(fd):
    """The content of a small file as sendfile() reads it, which does not ask for the size."""
    with open(libc.memfd_create(b'copy', 0), 'rb') as copy:
        os.sendfile(copy.fileno(), fd, 0, 1 << 20)
        return os.pread(copy.fileno(), 1 << 20, 0)


def a_lock_shows_the_changes_of_other_files(c, other):
    a, b = directories(other)
    with opened(b / 'lock') as lock, opened(b / 'open') as fd:
        for size in (10, 5000, 9000, 100, 200):
            data = os.urandom(size)
            for name in ('open', 'closed', str(size)):
                (a / name).write_bytes(data)
            fcntl.flock(lock, fcntl.LOCK_EX)
            c.ok('an open file', sent_from(fd) == data and os.pread(fd, 10000, 0) == data)
            c.equal('sizes and times', ((b / 'closed').stat().st_size, b.stat().st_mtime_ns), (size, a.stat().st_mtime_ns))
            fcntl.flock(lock, fcntl.LOCK_UN)
        (b / 'lock').stat()
        os.unlink(a / 'lock')
        fcntl.flock(lock, fcntl.LOCK_EX)
        c.ok('the lock file is gone', not (b / 'lock').exists())


# ---- contents ----

def followers_read_only_what_was_written(c):
    a, b = directories()
    start, lines = 8 << 20, [b'line %04d\n' % i for i in range(60)]
    expected = b''.join(lines)
    (a / 'log').write_bytes(b'x' * start)

    def follow():
        seen, end = b'', time.monotonic() + PATIENCE_S
        with opened(b / 'log', os.O_RDONLY) as fd:
            while len(seen) < len(expected) and time.monotonic() < end:
                data = os.pread(fd, 4096, start + len(seen))
                if data:
                    seen, end = seen + data, time.monotonic() + PATIENCE_S
                time.sleep(0.0005)
        return seen
    with concurrent.futures.ThreadPoolExecutor(3) as pool, opened(a / 'log', APPEND) as fd:
        followers = [pool.submit(follow) for _ in range(3)]
        for line in lines:
            os.write(fd, line)
            os.fsync(fd)
            (b / 'log').read_bytes()
        c.ok('all lines', all(x.result() == expected for x in followers), [x.result().count(0) for x in followers])


def readers_of_a_shrinking_file_get_no_zeros(c, other):
    """The sizes are whole pages, because on any file system Linux may clear the end of a page that is being copied."""
    a, b = directories(other)
    sizes = range(300 * mmap.PAGESIZE, 0, -mmap.PAGESIZE)
    (a / 'f').write_bytes(b'x' * sizes[0])

    def count_zeros(rng):
        zeros = 0
        with opened(b / 'f', os.O_RDONLY) as fd:
            while not has_ended.wait(0.0005):
                os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
                offset = max(0, kernels_size(fd) - rng.randint(1, 8) * mmap.PAGESIZE)
                zeros += os.pread(fd, rng.randint(1, 8) * mmap.PAGESIZE, offset).count(0)
        return zeros
    has_ended = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(3) as pool, contextlib.ExitStack() as stack:
        stack.callback(has_ended.set)
        readers = [pool.submit(count_zeros, random.Random(i)) for i in range(3)]
        for size in sizes[::2]:
            os.truncate(a / 'f', size)
            os.statvfs(b)  # its result has the feed
    c.equal('none', [x.result() for x in readers], [0, 0, 0])


def a_mount_works_with_audit_rules(c):
    with Mount(server, 'home', env={'LD_PRELOAD': preload('audited_lookups')}) as audited:
        others['audited'] = audited
        readers_of_a_shrinking_file_get_no_zeros(c, 'audited')
        c.equal('a signal unmounts it', (audited.end(), audited.is_mounted()), (0, False))


def has_own_file_open(mount):
    for link in pathlib.Path(f'/proc/{mount.pid}/fd').iterdir():
        with contextlib.suppress(FileNotFoundError):
            if os.readlink(link).startswith(f'{mount.path}/'):
                return True
    return False


def a_mount_that_cannot_open_by_handle_lowers_sizes(c):
    others['limited'] = limited = Mount(server, 'home')
    limited.wrap = ['setpriv', '--bounding-set=-dac_read_search']
    with limited:
        readers_of_a_shrinking_file_get_no_zeros(c, 'limited')
        c.ok('it closes the file again', eventually(lambda: not has_own_file_open(limited)))


def sendfile_follows_a_file(c):
    a, b = directories()
    with opened(b / 'f') as fd:
        (a / 'f').write_bytes(b'new')
        c.ok('without any other call', eventually(lambda: sent_from(fd) == b'new'))


def appending_may_begin_after_the_open(c):
    a, b = directories()
    lines = [b'%0999d\n' % i for i in range(200)]
    with opened(a / 'log') as one, opened(b / 'log') as two:
        for i, (line, fd) in enumerate(zip(lines, itertools.cycle((one, two)))):
            fcntl.fcntl(fd, fcntl.F_SETFL, os.O_APPEND)
            os.write(fd, line)
            if i % 7 == 0:
                os.fsync(fd)
    c.ok('both have all lines', all(sorted((x / 'log').read_bytes().splitlines(keepends=True)) == lines for x in (a, b)))


def a_file_that_appends_can_be_mapped(c):
    a, b = directories()
    (a / 'f').write_bytes(b'abc')
    with opened(b / 'f', os.O_RDWR | os.O_APPEND) as fd, mmap.mmap(fd, 3) as mapping, opened(a / 'f') as writer:
        mapping[0] = ord('A')
        os.write(fd, b'd')
        mapping.flush()
        c.equal('it writes in place', (a / 'f').read_bytes(), b'Abcd')
        os.pwrite(writer, b'B', 1)
        os.fsync(writer)
        c.ok('and follows', eventually(lambda: mapping[:] == b'ABc'))


def unmapping_commits_a_closed_file(c):
    a, b = directories()
    size = 2 << 20
    libc.mmap.restype = ctypes.c_void_p
    for name in 'fghij':
        with opened(a / name) as fd:
            os.ftruncate(fd, size)
            address = ctypes.c_void_p(libc.mmap(None, ctypes.c_size_t(size), mmap.PROT_WRITE, mmap.MAP_SHARED, fd, ctypes.c_long(0)))
        ctypes.memset(address, 1, size)
        libc.munmap(address, ctypes.c_size_t(size))
        c.equal('all bytes', (b / name).read_bytes().count(1), size)


def a_stop_commits_mapped_writes(c):
    a = directories()[0]
    (a / 'f').write_bytes(bytes(1 << 20))
    program = 'import mmap, os, sys; m = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 0); m[:] = b"x" * len(m); print(); sys.stdin.read()'
    with Mount(server, 'home/' + a.name) as b:
        with subprocess.Popen([sys.executable, '-uc', program, b / 'f'], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as writer:
            writer.stdout.readline()
            b.end()
    c.equal('all bytes', (a / 'f').read_bytes().count(b'x'), 1 << 20)


def pages_expire_during_an_outage(c):
    a, b = directories()
    far = 8 << 20
    (a / 'f').write_bytes(b'x' * (far + 4096))

    def read_waits():
        reads.append(pool.submit(os.pread, fd, 1, far))
        return not concurrent.futures.wait(reads[-1:], 1).done
    with opened(b / 'f', os.O_RDONLY) as fd, concurrent.futures.ThreadPoolExecutor(2) as pool, contextlib.ExitStack() as stack:
        os.pread(fd, 1, far)
        server.freeze()
        stack.callback(server.thaw)
        reads = [pool.submit(os.pread, fd, 1, 0)]
        c.ok('also those after a page that is being read', eventually(read_waits))
    c.equal('the reads end afterwards', {x.result() for x in reads}, {b'x'})


def a_file_shrinks_while_a_read_waits_out_an_outage(c):
    a, b = directories()
    (a / 'f').write_bytes(b'x' * 60000)
    with opened(b / 'f', os.O_RDONLY) as fd, concurrent.futures.ThreadPoolExecutor(1) as pool, contextlib.ExitStack() as stack:
        second.freeze()
        os.truncate(a / 'f', 20000)
        server.freeze()
        stack.callback(server.thaw)
        second.thaw()
        time.sleep(1)  # the extents expire
        read = pool.submit(os.pread, fd, 60000, 0)
        time.sleep(2)  # and then the pages
    c.equal('it has no zeros', read.result().count(0), 0)


metrics_address = f'127.0.0.1:{free_port()}'
with FsServer(o.dfs, ['-fs.metricsPort=' + metrics_address.split(':')[1]]).up() as server:
    key_option = f'-keyFile={temp_dir()}/key'
    server.must('key', 'new', server.create('home'), key_option)
    contained = Mount(server, 'home', [key_option])
    contained.wrap = ['unshare', '--pid', '--kill-child']
    with mounted(server, 'home', 2) as (first, second), contained:
        others = {'plain': second, 'contained': contained}
        run_cases(checks, [
            *itertools.product((a_lock_shows_the_changes_of_other_files, permissions_are_in_force_at_once, a_path_is_never_outdated,
                                a_moved_directory_can_be_moved_again, readers_of_a_shrinking_file_get_no_zeros), others),
            (a_squashing_mount_follows_a_private_directory, 'root', 77), (a_squashing_mount_follows_a_private_directory, 'all', NOBODY),
            a_former_owner_has_no_rights, rights_without_ownership_remain, capabilities_count_after_a_chmod, an_owner_needs_no_lease,
            a_change_of_a_busy_file_is_not_buffered, a_chmod_outlives_a_failed_commit, a_frozen_mount_blocks_no_change,
            *[a_returned_lease_leaves_no_name] * (kernel_version() >= (6, 2)),
            names_that_nobody_changes_stay_cached, followers_read_only_what_was_written, sendfile_follows_a_file,
            appending_may_begin_after_the_open, *[a_file_that_appends_can_be_mapped] * (kernel_version() >= (6, 6)),
            *[unmapping_commits_a_closed_file] * (kernel_version() >= (6, 16)), a_stop_commits_mapped_writes, pages_expire_during_an_outage,
            *[a_mount_that_cannot_open_by_handle_lowers_sizes] * (kernel_version() >= (5, 14)),
            a_file_shrinks_while_a_read_waits_out_an_outage, an_undo_replaces_a_cached_name, a_mount_works_with_audit_rules])
checks.done()
