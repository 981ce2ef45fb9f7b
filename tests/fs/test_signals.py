#!/usr/bin/env python3
"""Signals to the users of a mount and to the mount itself, also while the cluster does not respond; and commits that fail.
scale: every"""
import contextlib
import errno
import fcntl
import glob
import os
import pathlib
import re
import signal
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.fs.mounts import Mount, error_of, isolate, kernels_size, mounted, opened, processes_of
from kit.fs.servers import FsGateway
from kit.fs.users import User, frozen, has_ended
from kit.system import run
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)


# ---- signals to a user ----

def only_a_lock_wait_is_interrupted(c):
    with mounted(gateway, 'home', 2) as (a, b), opened(a / 'locked') as fd:
        fcntl.flock(fd, fcntl.LOCK_EX)
        waiter = User(b / 'locked', 'fd = os.open(path, 0); stop(); end(libc.flock(fd, fcntl.LOCK_EX))').thaw()
        b.wait_blocked()
        c.ok('a lock wait gets EINTR', eventually(lambda: waiter.p.send_signal(signal.SIGUSR1) or waiter.p.poll() == errno.EINTR))
        users = [User(b / 'synced', 'fd = os.open(path, os.O_CREAT | os.O_RDWR); stop(); os.write(fd, b"x"); end(libc.fsync(fd))'),
                 User(b / 'made', 'stop(); end(libc.mkdir(path, 0o755))')]
        with frozen(gateway):
            for user in users:
                user.thaw()
            b.wait_blocked(2)
            c.ok('other calls go on waiting', cluster.holds(
                lambda: all(x.p.send_signal(signal.SIGUSR1) or x.p.poll() is None for x in users), 0.5))
        c.equal('and succeed', [x.status() for x in users], [0, 0])


def a_killed_thread_is_released(c, number):
    """The commit waits for the volume server.  The dying thread must also close its file."""
    name = f'killed{number}'
    with Mount(gateway, 'home') as m:
        user = User(m / name, 'fd = os.open(path, os.O_CREAT | os.O_RDWR); os.write(fd, b"kept"); stop(); os.write(fd, b"!");'
                    'print(flush=True); end(libc.fsync(fd))')
        with frozen(volume_server):
            user.thaw().wait('its write', user.output)
            m.wait_blocked()
            user.p.send_signal(number)
            c.ok('it ends during the outage', has_ended(user) and user.status() == -number)
    with Mount(gateway, 'home') as m:
        c.equal('its change goes on', (m / name).read_text(), 'kept!')


def a_lock_sees_the_size_that_a_killed_thread_has_set(c):
    with mounted(gateway, 'home', 2) as (a, b), opened(a / 'grown') as fd:
        user = User(a / 'grown', 'fd = os.open(path, os.O_RDWR); stop(); os.ftruncate(fd, 9000)')
        with frozen(volume_server):
            user.thaw()
            a.wait_blocked()
            user.p.kill()
            c.ok('it ends during the outage', has_ended(user))
        (a / 'later').touch()
        size = len((b / 'grown').read_bytes())  # 0 in the rare case that the signal has ended an earlier request of that call
        fcntl.flock(fd, fcntl.LOCK_SH)
        c.ok("the kernel's size", kernels_size(fd) >= size, size)


def an_open_is_killed_after_a_harmless_signal(c, number):
    with mounted(gateway, 'home', 2) as (a, b):
        (a / 'opened').write_text('x')
        user = User(a / 'opened', 'fd = os.open(path, os.O_PATH); stop(); os.open(f"/proc/self/fd/{fd}", os.O_WRONLY)')
        with frozen(gateway):
            user.thaw()
            a.wait_blocked()
            user.p.send_signal(signal.SIGUSR1)
            c.ok('the first leaves it waiting', cluster.holds(lambda: user.p.poll() is None, 0.3))
            user.p.send_signal(number)
            c.ok('it ends during the outage', has_ended(user))
        (b / 'opened').write_text('y')
        c.equal('the file is still usable', (a / 'opened').read_text(), 'y')


def an_exiting_writer_ends_during_an_outage(c):
    """The kernel discards the signals to a process that is exiting."""
    write = 'fd = os.open(path, os.O_CREAT | os.O_WRONLY); stop(); os.write(fd, bytes(100000));'
    with mounted(gateway, 'home', 2) as (a, b):
        exiting, closing = User(a / 'exited', write + 'end(0)'), User(a / 'closed', write + 'end(libc.close(fd))')
        (a / 'mapped').write_text('old')
        mapping = User(a / 'mapped', 'fd = os.open(path, os.O_RDWR); pages = mmap.mmap(fd, 3); os.close(fd); pages[:] = b"new"; stop()')
        with frozen(volume_server):
            closing.thaw()
            mapping.p.kill()
            c.ok('it ends', has_ended(exiting.thaw()))
            c.ok('so does one with a mapping', has_ended(mapping))
            c.equal('a close goes on waiting', closing.p.poll(), None)
        c.equal('and succeeds', closing.status(), 0)
        c.ok('the writes arrive', eventually(lambda: (b / 'exited').stat().st_size == 100000 and (b / 'mapped').read_text() == 'new'))


def the_mapped_pages_of_a_killed_process_arrive(c):
    """Near the quota they wait for the gateway before they are buffered."""
    with Mount(gateway, gateway.create('tight', '-quota=1m')) as m:
        (m / 'f').write_bytes(bytes(1 << 20))
        os.truncate(m / 'f', 2 << 20)
        user = User(m / 'f', 'pages = mmap.mmap(os.open(path, os.O_RDWR), 3); pages[:] = b"new"; stop()')
        with frozen(gateway):
            user.p.kill()
            time.sleep(2)  # the requests of a killed thread are given up after a second
        c.ok('it ends', has_ended(user))
        with opened(m / 'f', os.O_RDONLY | os.O_DIRECT) as fd:
            c.equal('without a loss', (error_of(os.fsync, fd), os.read(fd, 3)), (0, b'new'))


def a_direct_read_is_killed(c):
    """The kernel sends no INTERRUPT for it."""
    with Mount(gateway, 'home') as m:
        (m / 'direct').write_bytes(bytes(4 << 20))
        user = User(m / 'direct', 'fd = os.open(path, os.O_DIRECT); pages = mmap.mmap(-1, 4 << 20); stop(); os.readv(fd, [pages])')
        with frozen(volume_server):
            user.thaw()
            m.wait_blocked()
            user.p.kill()
            c.ok('it ends during the outage', has_ended(user))


def a_thread_outside_the_pid_namespace_is_killed(c):
    m = Mount(gateway, 'home')
    m.wrap = ['unshare', '--pid', '--kill-child']
    with m:
        writer = User(m / 'outside', 'fd = os.open(path, os.O_CREAT | os.O_WRONLY); os.write(fd, b"kept"); stop(); os.statvfs(path)')
        patient = User(m.path, 'stop(); os.statvfs(path)')
        with frozen(gateway):
            writer.thaw()
            patient.thaw()
            m.wait_blocked(2)
            writer.p.kill()
            c.ok('it ends during the outage', has_ended(writer))
        c.equal('one without a signal has waited', patient.status(), 0)
    with Mount(gateway, 'home') as m:
        c.equal('the write arrives', (m / 'outside').read_text(), 'kept')


# ---- signals to the mount ----

def waits_in_invalidation(mount):
    with contextlib.suppress(OSError):
        return any('(dfs-invalidate) D ' in pathlib.Path(x).read_text() for x in glob.glob(f'/proc/{mount.pid}/task/*/stat'))


def the_mount_ends_during_an_invalidation(c, number, has_child=True):
    """The invalidation waits for a page whose READ waits for the volume server."""
    with mounted(gateway, 'home', 2) as (a, b):
        (b / 'paged').write_bytes(bytes(8 << 20))
        (b / 'other').write_text('old')
        reader = User(a / 'paged', 'fd = os.open(path, 0); stop(); end(libc.pread(fd, ctypes.create_string_buffer(1), 1, 6 << 20))')
        with open(a / 'other', 'rb', buffering=0) as other:
            other.read()
            a.freeze()
            reader.thaw()
            a.wait_blocked()
            os.truncate(b / 'paged', 7 << 20)
            (b / 'other').write_text('new')
            with frozen(volume_server):
                a.thaw().wait('the invalidation', lambda: waits_in_invalidation(a))
                c.ok('it holds up no other one', eventually(lambda: os.pread(other.fileno(), 3, 0) == b'new'))
                other.close()
                a.running = False
                if not has_child:
                    os.kill(next(x for x in processes_of(a.path) if x != a.pid), signal.SIGKILL)
                    a.wait('the end of its child', lambda: processes_of(a.path) == [a.pid])
                a.p.send_signal(number)
                if not has_child:
                    print('# without its child, it', 'hangs' if cluster.holds(lambda: a.p.poll() is None, 1) else 'ends')
                    run(['umount', '--force', '--lazy', a.path])
                c.ok('the process ends', has_ended(a))
                c.ok('so does the reader', has_ended(reader) and reader.status() != 0)
                if number == signal.SIGKILL and has_child:
                    c.equal('umount works', run(['umount', a.path]), (0, ''))
                c.ok('nothing is mounted', not a.is_mounted())


@contextlib.contextmanager
def unflushed(path, data):
    """The file stays open, because a close would commit it."""
    fd = os.open(path, os.O_WRONLY | os.O_CREAT)
    try:
        yield lambda: os.write(fd, data)
    finally:
        error_of(os.close, fd)


def sigterm_commits_and_unmounts(c):
    with mounted(gateway, 'home', 2) as (a, b), unflushed(a / 'open', b'x' * 100000) as write:
        write()
        c.equal('although a file is open', (a.end(), a.is_mounted()), (0, False))
        c.equal('the write is there', len((b / 'open').read_bytes()), 100000)
        clients = gateway.must('clients', 'home')
        c.ok('it has unregistered', str(a.path) not in clients and str(b.path) in clients, clients)


def sigterm_waits_for_the_cluster(c):
    with mounted(gateway, 'home', 2) as (a, b), unflushed(a / 'late', b'x' * 100000) as write:
        with frozen(volume_server):
            write()
            a.p.terminate()
            c.ok('it says why it waits', a.says('waiting to commit 100000 bytes'), a.log_text())
            c.equal('its users get an error', error_of(write), errno.ENOTCONN)
        a.running = False
        c.equal('it ends when the cluster is back', (a.p.wait(PATIENCE_S), a.is_mounted()), (0, False))
        c.equal('the write is there', len((b / 'late').read_bytes()), 100000)


def a_second_signal_gives_up(c):
    with Mount(gateway, 'home') as m, unflushed(m / 'lost', b'x' * 100000) as write, frozen(volume_server):
        write()
        m.running = False
        c.ok('it ends', eventually(lambda: m.p.terminate() or m.p.poll() is not None))
        c.equal('with an error', (m.p.returncode, m.is_mounted()), (1, False))
        c.ok('it logs the loss', re.search(r'^E.* giving up: 100000 bytes', m.log_text(), re.M), m.log_text())


def sighup_reloads_the_keys(c):
    with Mount(gateway, 'home') as m:
        m.p.send_signal(signal.SIGHUP)
        c.ok('it reloads its keys', m.says('security settings reloaded'), m.log_text())
        c.equal('and goes on', error_of(os.listdir, m), 0)


# ---- commits that fail ----

def has_lost_its_write(a, b, name):
    """Waits for the background commit of a new file on `a`, and returns whether it has failed."""
    return a.wait('the commit', lambda: 'done' if (b / name).stat().st_size else (a / name).stat().st_size == 0 and 'failed') == 'failed'


def a_failed_commit_is_reported(c):
    """The second mount uses up the quota before the first commits.  On a slow machine that may take another attempt."""
    with mounted(gateway, gateway.create('small', '-quota=150k'), 2) as (a, b):
        for _ in range(20):
            handles = [os.open(a / 'f', os.O_RDWR | os.O_CREAT | os.O_TRUNC) for _ in range(2)]
            os.write(handles[0], bytes(100000))
            with frozen(a):
                error_of((b / 'filler').write_bytes, bytes(100000))
            if has_lost_its_write(a, b, 'f'):
                break
            for fd in handles:
                os.close(fd)
        (b / 'filler').unlink()
        for fd in handles:
            errors = [error_of(os.write, fd, b'x'), error_of(os.fsync, fd), error_of(os.fsync, fd), error_of(os.close, fd)]
            c.equal('by write, fsync and close', errors, [errno.EDQUOT] * 4)
        c.equal('a new handle works', error_of((a / 'f').write_text, 'again'), 0)


with ReplicaCluster(o.dfs, servers=1).up() as cluster, FsGateway(o.dfs, cluster.masters, ['-lease=5m']).up() as gateway:
    volume_server = cluster.volume_nodes[0]
    gateway.create('home')
    fatal = (a_killed_thread_is_released, an_open_is_killed_after_a_harmless_signal, the_mount_ends_during_an_invalidation)
    run_cases(checks, [
        only_a_lock_wait_is_interrupted, *((case, number) for case in fatal for number in (signal.SIGKILL, signal.SIGTERM)),
        (the_mount_ends_during_an_invalidation, signal.SIGKILL, False), sigterm_commits_and_unmounts, sigterm_waits_for_the_cluster,
        an_exiting_writer_ends_during_an_outage, a_direct_read_is_killed, a_thread_outside_the_pid_namespace_is_killed,
        the_mapped_pages_of_a_killed_process_arrive,
        a_second_signal_gives_up, sighup_reloads_the_keys, a_failed_commit_is_reported, a_lock_sees_the_size_that_a_killed_thread_has_set])
checks.done()
