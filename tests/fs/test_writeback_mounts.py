#!/usr/bin/env python3
"""`-o writeback` under a real kernel, which the simulation lacks: the command, the attributes that it predicts, and the unmount.
tier: slow"""
import contextlib
import errno
import json
import os
import stat
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.fs.mounts import Mount, error_of, isolate, mount_point, opened
from kit.fs.servers import FsServer
from kit.fs.users import frozen
from kit.system import free_port, run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)
WRITEBACK = ['-o', 'writeback']
FILES = 200


def sync(path):
    """The errno of an fsync()."""
    with opened(path, os.O_RDONLY) as fd:
        return error_of(os.fsync, fd)


def changing_calls():
    return metric(metrics_address, 'dfs_fs_calls_total', {'kind': 'change'})


def attributes(top):
    fields = 'st_ino st_mode st_nlink st_uid st_gid st_size st_blocks st_atime_ns st_mtime_ns st_ctime_ns'.split()
    return {str(path.relative_to(top)): [getattr(path.lstat(), x) for x in fields] for path in [top, *top.rglob('*')]}


def it_excludes_what_promises_durability(c):
    def attempt(*words):
        return run([o.dfs, 'mount', '-master=' + server.masters, *words, 'home', mount_point()])

    for word in 'sync', 'dirsync', 'export':
        status, output = attempt('-o', 'writeback,' + word)
        c.ok(word, status == 2 and f'leave out {word}' in output, output)
    key_file = os.path.join(temp_dir(), 'key')
    server.must('key', 'new', 'home', '-squash=root', '-keyFile=' + key_file)
    status, output = attempt(*WRITEBACK, '-keyFile=' + key_file)
    c.ok('a key that squashes', status == 1 and 'writeback with a key that squashes' in output, output)


def it_says_when_it_has_no_effect(c):
    with Mount(server, 'home', WRITEBACK + ['-o', 'lookupcache=none']) as a:
        c.ok('without a cache of names', a.says('writeback has no effect with lookupcache=none'))
    with Mount(server, 'home', WRITEBACK) as a:
        c.ok('and only then', 'no effect' not in a.log_text(), a.log_text())


def its_predictions_are_what_the_holder_stores(c):
    with Mount(server, 'home', WRITEBACK) as a, Mount(server, 'home') as b:
        (top := a / c.name).mkdir()
        (top / 'group').mkdir()
        os.chown(top / 'group', 7, 8)
        os.chmod(top / 'group', 0o750 | stat.S_ISGID)
        for name in 'inherits', 'removed', 'renamed':
            (top / 'group' / name).mkdir()
        (top / 'group/removed').rmdir()
        (top / 'group/renamed').rename(top / 'group/other')
        (top / 'link').symlink_to('group/inherits')
        for size in 0, 100, 5000, 100_000:
            (top / f'group/{size}').write_bytes(bytes(size))
        (top / 'group/100').rename(top / 'moved')
        (top / 'group/0').rename(top / 'group/5000')
        os.utime(top / 'moved', ns=(1, 2))
        with open(top / 'moved', 'ab') as f:
            f.write(b'more')
        with opened(top / 'sparse') as fd:
            os.pwrite(fd, b'x', 1 << 20)
        predicted = attributes(top)
        c.equal('all attributes', attributes(b / c.name), predicted)
        c.equal('the link', os.readlink(b / c.name / 'link'), 'group/inherits')


def a_sync_and_an_unmount_commit(c):
    def fill(top):
        top.mkdir()
        for i in range(FILES):
            (top / str(i)).write_text(str(i))

    def is_filled(top):
        return {path.name: path.read_text() for path in top.iterdir()} == {str(i): str(i) for i in range(FILES)}

    with Mount(server, 'home') as b:
        with Mount(server, 'home', WRITEBACK) as a:
            before = changing_calls()
            fill(a / 'unmounted')
        c.ok('the files share their calls', changing_calls() - before < FILES, changing_calls() - before)
        c.ok('an unmount', is_filled(b / 'unmounted'))
        with Mount(server, 'home', WRITEBACK) as a:
            fill(a / 'synced')
            c.equal('an fsync of a directory', sync(a.path), 0)
            a.kill()
        c.ok('what it has confirmed outlives a kill', is_filled(b / 'synced'))


def a_late_failure_sets_the_exit_status(c, can_unregister):
    def has_dropped_changes():
        """Whether the mount was stopped before its next batch, which a busy machine may prevent."""
        client = next(x for x in json.loads(server.must('clients', 'home', '-json'))['Clients'] if x['MountPoint'] == str(a.path))
        (top := a / f'evicted{client["Id"]}').mkdir()
        for i in range(FILES):
            (top / str(i)).mkdir()
        a.freeze()
        server.must('evict', 'home', client['Id'])
        a.thaw()
        error = sync(a.path)
        assert error in (0, errno.EIO) and (error != 0 or len(os.listdir(top)) == FILES), error
        return error != 0

    with Mount(server, 'home', WRITEBACK) as a:
        c.ok('an fsync of a directory reports it', eventually(has_dropped_changes))
        with contextlib.nullcontext() if can_unregister else frozen(server):
            c.equal('so does the exit status', a.unmount() if can_unregister else a.end(), 1)


metrics_address = f'127.0.0.1:{free_port()}'
with FsServer(o.dfs, ['-fs.metricsPort=' + metrics_address.split(':')[1]]).up() as server:
    server.create('home')
    run_cases(checks, [it_excludes_what_promises_durability, it_says_when_it_has_no_effect, its_predictions_are_what_the_holder_stores,
                       a_sync_and_an_unmount_commit, *((a_late_failure_sets_the_exit_status, x) for x in (True, False))])
checks.done()
