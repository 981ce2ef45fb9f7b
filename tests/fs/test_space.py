#!/usr/bin/env python3
"""A file system whose live data fits keeps accepting writes, however its other bytes have died.  Needs root and FUSE.
tier: slow"""
import contextlib
import errno
import os
import random
import sys
from ctypes import c_long

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.fs.mounts import Mount, c_call, error_of, isolate, opened
from kit.fs.servers import FsCluster, FsServer
from kit.nbd import Registers
from kit.system import small_disk, temp_dir

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('space'))

MIB = 1 << 20
PUNCH_HOLE = 3  # with FALLOC_FL_KEEP_SIZE
DATA = rng.randbytes(4 * MIB)
FILES = 18  # of DATA; they take two thirds of a store


@contextlib.contextmanager
def small_store(c, nodes=1):
    """A store with room for about 105 MiB, and the file systems `home` and `other`.  It is checked in the end."""
    with contextlib.ExitStack() as stack:
        disks = [stack.enter_context(small_disk('128m')) for _ in range(nodes)]
        store = stack.enter_context(FsServer(o.dfs) if nodes == 1 else FsCluster(o.dfs))
        for node, disk in zip([store] if nodes == 1 else store.nodes, disks):
            node.data = os.path.join(disk, 'data')
        store.up()
        store.create('home')
        store.create('other')
        yield store
        status, output = store.fs('check')
        c.ok('the check', status == 0, output)


def mount_home(store, has_key):
    if not has_key:
        return Mount(store, 'home')
    key = '-keyFile=' + os.path.join(temp_dir(), 'key')
    store.must('key', 'new', 'home', key)
    return Mount(store, 'home', [key])


def write_files(m, count=FILES):
    paths = [m / str(i) for i in range(count)]
    for path in paths:
        path.write_bytes(DATA)
    return paths


def expect_room(c, store):
    with Mount(store, 'other') as m:
        c.equal('another file system gets the space', error_of(write_files, m), 0)


def a_file_can_be_overwritten_at_random(c, nodes, has_key):
    expected = bytearray(DATA * 16)
    with small_store(c, nodes) as store, mount_home(store, has_key) as m:
        (m / 'db').write_bytes(expected)
        with opened(m / 'db') as fd:
            for i in range(1600):
                piece = rng.randbytes(65000)
                at = rng.randrange(len(expected) - len(piece))
                expected[at:at + len(piece)] = piece
                os.pwrite(fd, piece, at)
                if i % 16 == 0:
                    os.fsync(fd)
        with Mount(store, 'home') as reader:
            c.ok('it has the last writes', (reader / 'db').read_bytes() == expected)


def the_trash_makes_room(c, nodes, has_key):
    with small_store(c, nodes) as store, mount_home(store, has_key) as m:
        store.must('set', 'home', '-quota=16m')
        for _ in range(FILES):
            for name in ('truncated', 'removed', 'new'):
                (m / name).write_bytes(DATA)
            os.unlink(m / 'removed')
            os.rename(m / 'new', m / 'replaced')
        expect_room(c, store)
        c.ok('the files are intact', (m / 'truncated').read_bytes() == (m / 'replaced').read_bytes() == DATA)


def parts_of_files_make_room_without_a_mount(c):
    """A snapshot keeps them until the store is full, and the holder that saw them die is gone."""
    with small_store(c) as store:
        with Mount(store, 'home') as m:
            paths = write_files(m)
            store.must('snapshot', 'home@before')
            for path in paths[::2]:
                os.truncate(path, 100000)
            for path in paths[1::2]:
                with opened(path) as fd:
                    c_call('fallocate', fd, PUNCH_HOLE, c_long(0), c_long(len(DATA) - 100000))
        store.kill()
        store.up()
        with Mount(store, 'other') as m:
            c.equal('the snapshot is live data', error_of(write_files, m), errno.ENOSPC)
            store.must('rm', 'home@before')
            store.wait('room', lambda: error_of(write_files, m) == 0)
        with Mount(store, 'home') as m:
            expected = [DATA[:100000], bytes(len(DATA) - 100000) + DATA[-100000:]]
            c.ok('the rest is intact', all((m / str(i)).read_bytes() == expected[i % 2] for i in range(FILES)))


def the_snapshot_of_a_subvolume_can_leave_a_full_store(c):
    with small_store(c) as store, Mount(store, store.create('home/web')) as web, Mount(store, 'other') as other:
        paths = write_files(web)
        store.must('snapshot', 'home/web@before')
        for path in paths:
            path.unlink()
        c.equal('the snapshot is live data', error_of(write_files, other), errno.ENOSPC)
        store.must('rm', 'home/web@before')
        store.wait('room', lambda: error_of(write_files, other) == 0)


def cleaning_ignores_the_snapshots_of_other_subvolumes(c):
    """The bytes die in a full store, where the cleaner copies nothing that a pin would keep."""
    with small_store(c) as store, Mount(store, 'home') as m, Mount(store, 'other') as other:
        store.create('home/web')
        store.create('home/db')
        paths = write_files(m / 'web', 1) + write_files(m / 'db')
        store.must('snapshot', 'home/web@before')
        c.equal('the store fills up', error_of(write_files, other), errno.ENOSPC)
        for path in paths:
            os.truncate(path, 100000)
        store.wait('room', lambda: error_of(write_files, other) == 0)
        c.ok('the rest is intact', all(path.read_bytes() == DATA[:100000] for path in paths))
        with Mount(store, 'home@before/web') as snapshot:
            c.ok('so is the snapshot', (snapshot / '0').read_bytes() == DATA)


def a_removed_file_system_makes_room(c):
    with small_store(c) as store:
        with Mount(store, 'home') as m:
            write_files(m)
        store.must('rm', 'home')
        expect_room(c, store)


def subvolumes_make_room(c):
    with small_store(c) as store:
        store.create('home/busy', '-quota=8m')
        store.create('home/quiet')
        with Mount(store, 'home') as m:
            for _ in range(3 * FILES):
                (m / 'busy/f').write_bytes(DATA)
                os.unlink(m / 'busy/f')
            write_files(m / 'busy', 2)
            c.equal('one is at its quota', error_of(write_files, m / 'busy', 3), errno.EDQUOT)
            c.equal('another gets the space of its trash', error_of(write_files, m / 'quiet'), 0)
        store.must('rm', 'home/quiet')
        expect_room(c, store)


def failed_commits_make_room(c, has_key):
    with small_store(c) as store, mount_home(store, has_key) as m:
        store.must('set', 'home', '-quota=1m')
        (m / 'sparse').touch()
        os.truncate(m / 'sparse', len(DATA))  # only the holder knows that a write into it needs space

        def fill_hole():
            with opened(m / 'sparse') as fd:
                os.write(fd, DATA)
        c.equal('all fail', {error_of(fill_hole) for _ in range(FILES)}, {errno.EDQUOT})
        expect_room(c, store)


def only_open_files_outlast_a_full_store(c):
    with small_store(c) as store, Mount(store, 'home') as a, Mount(store, 'home') as silent, Mount(store, 'other') as other:
        (a / 'own').write_bytes(DATA)
        (a / 'remote').write_bytes(DATA)
        with opened(a / 'own', os.O_RDONLY | os.O_DIRECT) as own, opened(silent / 'remote', os.O_RDONLY) as remote:
            silent.freeze()
            try:
                os.unlink(a / 'own')
                os.unlink(a / 'remote')
                for _ in range(2):
                    for path in write_files(a):
                        os.unlink(path)
                c.equal('the store becomes full', error_of(write_files, other, 2 * FILES), errno.ENOSPC)
            finally:
                silent.thaw()
            c.ok('on the mount that has removed it', os.read(own, len(DATA)) == DATA)
            c.ok('on a mount that did not respond', os.read(remote, len(DATA)) == DATA)


def a_server_that_restarts_does_not_make_space_low(c):
    with small_disk('32m') as small, small_disk('256m') as large, ReplicaCluster(o.dfs) as s:
        servers = s.volume_servers()
        for server, disk in zip(servers, (small, large)):
            server.data = os.path.join(disk, 'data')
        registers = Registers(s.up())

        def room_bytes():
            return int(registers.call('list').get('roomBytes', 0))
        s.wait('the room of both', lambda: room_bytes() > 128 * MIB)
        servers[1].kill()
        s.wait('the master to notice', lambda: len(s.leader().nodes()) == 1)
        c.ok('its room still counts', room_bytes() > 128 * MIB, room_bytes())


run_cases(checks, [(a_file_can_be_overwritten_at_random, 1, False), (a_file_can_be_overwritten_at_random, 3, True),
                   (the_trash_makes_room, 1, True), (the_trash_makes_room, 3, False), parts_of_files_make_room_without_a_mount,
                   a_removed_file_system_makes_room, (failed_commits_make_room, False), (failed_commits_make_room, True),
                   subvolumes_make_room, only_open_files_outlast_a_full_store, a_server_that_restarts_does_not_make_space_low,
                   the_snapshot_of_a_subvolume_can_leave_a_full_store, cleaning_ignores_the_snapshots_of_other_subvolumes])
checks.done()
