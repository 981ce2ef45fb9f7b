#!/usr/bin/env python3
"""Failed commits of an exported mount.  The script stands for an NFS server: it has Ganesha's name, keeps a descriptor
for all clients, and turns each COMMIT into an fsync().  It cannot be simulated, because it mounts.
tier: gate"""
import concurrent.futures
import contextlib
import errno
import fcntl
import itertools
import json
import multiprocessing
import os
import pathlib
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.ganesha import isolate_exports
from kit.fs.mounts import Mount, error_of, opened
from kit.fs.servers import FsServer
from kit.system import run, small_disk
from kit.wait import eventually, wait_for

MIB = 1 << 20

o = arguments(__doc__)
checks = Checks()
isolate_exports(checks)
CONTENT = random.Random(seed_of('export errors')).randbytes(300000)
numbers = itertools.count()


def must(*argv):
    """A child of this process would close its descriptors, and so commit their writes."""
    status, output = spawner.submit(run, argv).result()
    assert status == 0, output


class Files(contextlib.ExitStack):
    """A new subvolume.  `fd` is the server's descriptor of its file `path`, which another host has as `direct`."""

    def __enter__(self):
        name = f's{next(numbers)}'
        self.source = server.create(f'team/{name}', '-quota=1g')
        self.path, self.direct = m / name / 'f', other / name / 'f'
        self.fd = self.open('f')
        return self

    def open(self, name):
        fd = os.open(self.path.with_name(name), os.O_RDWR | os.O_CREAT)
        self.callback(error_of, os.close, fd)
        return fd

    def set_quota(self, size):
        must(o.dfs, 'fs', 'set', self.source, f'-quota={size}', '-master=' + server.masters)

    def fail_commit(self, cause=None, fd=None, content=CONTENT):
        """The cause arises between a write and its commit.  That is repeated if the mount's timer was faster."""
        def attempt():
            self.set_quota('1g')
            os.ftruncate(fd or self.fd, 0)
            os.pwrite(fd or self.fd, content, 0)
            m.freeze()
            (cause or (lambda: self.set_quota('100k')))()
            m.thaw()
            return error_of(os.fsync, fd or self.fd)
        return wait_for('a failed commit', attempt)

    def commits(self):
        """The errors of several clients, also through new descriptors."""
        def late_commit():
            with opened(self.path, os.O_RDONLY) as fd:
                os.fsync(fd)
        return {error_of(late_commit), error_of(late_commit), error_of(os.fsync, self.fd)}

    def check_saving(self, c):
        os.truncate(self.path, 0)
        os.pwrite(self.fd, b'again', 0)
        c.equal('it can be saved again', (self.commits(), self.direct.read_bytes()), ({0}, b'again'))


def writes_are_held_until_there_is_room(c, waits):
    with Files() as f:
        f.fail_commit()
        c.equal('every COMMIT fails', f.commits(), {errno.EDQUOT})
        c.equal('so does a write', error_of(os.pwrite, f.fd, b'x', 0), errno.EDQUOT)
        c.ok('reads have the accepted bytes', f.path.read_bytes() == CONTENT)
        os.chmod(f.path, 0o600)
        os.utime(f.path, (5, 5))
        c.equal('another file works', f.path.with_name('g').write_bytes(bytes(90000)), 90000)
        c.equal('and so do its locks', [fcntl.lockf(f.open('g'), x) for x in (fcntl.LOCK_EX, fcntl.LOCK_UN)], [None] * 2)
        f.set_quota('1g')
        if waits:
            c.ok('they are stored without a request', eventually(lambda: f.direct.read_bytes() == CONTENT))
        c.equal('every COMMIT succeeds', f.commits(), {0})
        c.ok('the content', f.direct.read_bytes() == CONTENT)
        c.equal('later attributes stay', (f.path.stat().st_mode & 0o777, f.path.stat().st_mtime), (0o600, 5))


def a_truncation_ends_the_error(c, size):
    with Files() as f:
        f.fail_commit()
        os.truncate(f.path, size)
        c.equal('COMMIT', f.commits(), {0})
        c.ok('the content', f.direct.read_bytes() == CONTENT[:size])
        f.check_saving(c)


def a_rejected_write_is_not_held(c):
    with Files() as f:
        f.set_quota('10k')
        os.ftruncate(f.fd, MIB)
        c.equal('it would fill a hole', error_of(os.pwrite, f.fd, CONTENT, 0), errno.EDQUOT)
        c.equal('COMMIT', f.commits(), {0})
        f.check_saving(c)


def held_writes_spare_those_of_another_host(c, mode):
    with Files() as f:
        f.fail_commit()
        with f.direct.open(mode) as file:
            file.write('newer')
        f.set_quota('1g')
        c.equal('COMMIT succeeds only after a truncation', f.commits(), {0 if mode == 'w' else errno.EIO})
        c.equal('the content', (f.direct.read_bytes(), f.path.read_bytes()), (b'newer', b'newer'))
        f.direct.write_text('newest')
        c.equal('which may come later', f.commits(), {0})


def held_writes_end_with_their_lock(c):
    with Files() as f:
        fcntl.flock(f.fd, fcntl.LOCK_EX)
        f.fail_commit()
        fcntl.flock(f.fd, fcntl.LOCK_UN)
        f.set_quota('1g')
        c.equal('they are lost', (f.commits(), f.direct.read_bytes()), ({errno.EIO}, b''))
        os.pwrite(f.fd, CONTENT[1000:], 1000)
        c.equal('while a part is missing', f.commits(), {errno.EIO})
        os.pwrite(f.fd, CONTENT[:1000], 0)
        c.equal('until the client has sent all again', f.commits(), {0})


def an_eviction_ends_with_the_lost_locks(c):
    def evict():
        for client in json.loads(server.must('clients', 'team', '-json'))['Clients']:
            if client['MountPoint'] == str(m.path):
                server.must('evict', 'team', client['Id'])

    with Files() as f:
        lock = f.open('lock')
        fcntl.flock(lock, fcntl.LOCK_EX)
        f.fail_commit()
        evict()
        c.equal('COMMIT', f.commits(), {errno.EIO})
        c.equal('a write', error_of(os.pwrite, lock, b'x', 0), errno.EIO)
        error_of(fcntl.flock, lock, fcntl.LOCK_UN)
        c.equal('the writes stay lost', f.commits(), {errno.EIO})
        f.check_saving(c)


def held_writes_are_bounded(c):
    with contextlib.ExitStack() as stack:
        f, *full = [stack.enter_context(Files()) for _ in range(7)]
        for held in full:
            os.pwrite(held.fd, bytes(3 * MIB), 0)
            if held.direct.read_bytes():
                break
            held.fail_commit(content=bytes(3 * MIB))
        os.pwrite(f.fd, CONTENT, 0)
        c.ok('further writes are committed before their response', f.direct.read_bytes() == CONTENT)
        for held in full:
            os.truncate(held.path, 0)


def a_full_cluster_is_like_a_quota(c, size):
    def resize(size):
        must('mount', '-o', f'remount,size={size}', server.data)

    def fill():
        space = os.statvfs(server.data)
        resize((space.f_blocks - space.f_bfree) * space.f_frsize + 8 * MIB)
        server.wait('low space', lambda: not server.has_space())

    with Files() as f:
        f.fail_commit(fill)
        c.equal('every COMMIT fails', f.commits(), {errno.ENOSPC})
        if size < len(CONTENT):
            c.equal('a truncation into the held writes', error_of(os.truncate, f.path, size), 0)
            c.equal('sets the size', f.path.stat().st_size, size)
        resize('4g')
        c.ok('until there is room', eventually(lambda: f.commits() == {0}))
        c.ok('the content', f.direct.read_bytes() == CONTENT[:size])


spawner = concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context('fork'))
must('true')
server = FsServer(o.dfs, ['-volume.minFreeSpace=50MiB'])
with spawner, small_disk('4g') as server.data, server.up(), Mount(server, server.create('team')) as other:
    with Mount(server, 'team', ['-o', 'export', '-bufferMB=16']) as m:
        pathlib.Path('/proc/self/comm').write_text('ganesha.nfsd')
        run_cases(checks, [
            (writes_are_held_until_there_is_room, False), (writes_are_held_until_there_is_room, True),
            (a_truncation_ends_the_error, 0), (a_truncation_ends_the_error, 50000), a_rejected_write_is_not_held,
            (held_writes_spare_those_of_another_host, 'w'), (held_writes_spare_those_of_another_host, 'r+'),
            held_writes_end_with_their_lock, an_eviction_ends_with_the_lost_locks, held_writes_are_bounded,
            (a_full_cluster_is_like_a_quota, len(CONTENT)), (a_full_cluster_is_like_a_quota, 50000)])
    checks.equal('no loss is left', os.listdir('/run/dfs-export'), [])
checks.done()
