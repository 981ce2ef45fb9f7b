#!/usr/bin/env python3
"""What the commands do to mounted file systems: undo, purge, quotas, eviction and removal.  Needs root and FUSE."""
import contextlib
import errno
import fcntl
import json
import os
import random
import shutil
import sqlite3
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs import trees
from kit.fs.mounts import Mount, error_of, isolate, mounted, opened
from kit.fs.servers import FsServer
from kit.system import run
from kit.wait import eventually

o = arguments(__doc__)


def dfs(*words):
    return run([o.dfs, *words, '-master=' + server.masters])


def json_of(*words):
    return json.loads(server.must(*words, '-json'))


def undo_after_rm_r_gives_the_same_tree(c):
    with Mount(server, server.create('tree')) as m:
        top = trees.build(m / 'top', random.Random(seed_of('tree')))
        want = trees.describe(top)
        shutil.rmtree(top)
        status, text = dfs('undo', 'fs://tree/top', '-dryRun')
        c.ok('a directory needs no time', status == 0 and 'last run of removals' in text, text)
        status, text = dfs('undo', 'fs://tree/top', '-since=1h', '-dryRun')
        c.ok('a dry run', status == 0 and f'{len(want)} files with' in text and os.listdir(m) == [], text)
        c.equal('each name has one line', text.count('\n'), len(want) + 2)
        c.equal('the undo', dfs('undo', 'fs://tree/top/', '-since=1h')[0], 0)
        c.equal('the tree', trees.differences(top, want, ignored=['ctime']), [])
        c.ok('a second run changes nothing', '\n0 files' in dfs('undo', 'fs://tree', '-since=1h')[1])
        (m / 'file').touch()
        (m / 'earlier').touch()
        (m / 'earlier').unlink()
        since = int(time.time()) + 2
        eventually(lambda: time.time() > since)
        c.equal('a path that exists or is in the trash is no mistake, and any other is',
                [dfs('undo', 'fs://tree/' + x, f'-since=@{since}')[0] for x in ('top', 'file', 'earlier', 'Top', 'top/typo', 'file/below')],
                [0, 0, 0, 1, 1, 1])


def a_directory_that_was_in_use_returns(c):
    with Mount(server, server.create('held')) as m:
        (m / 'd').mkdir()
        (m / 'd/f').touch()
        with opened(m / 'd', os.O_RDONLY):
            shutil.rmtree(m / 'd')
            c.equal('the undo', dfs('undo', 'fs://held', '-since=1h')[0], 0)
            c.equal('it has its file, and takes another', (os.listdir(m / 'd'), error_of((m / 'd/g').touch)), (['f'], 0))


def sql(path, script):
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as db:
        return [db.execute(x).fetchall() for x in script.split(';')][-1]


def an_early_time_harms_no_file(c):
    with Mount(server, server.create('early')) as m:
        (top := m / 'top').mkdir()
        for version in '123':
            (top / 'truncated').write_text(version)
            (top / 'new').write_text(version)
            os.rename(top / 'new', top / 'replaced')
            (top / 'recreated').unlink(missing_ok=True)
            (top / 'recreated').write_text(version)
        modes = 'delete', 'truncate', 'wal'
        for mode in modes:
            sql(top / mode, f'pragma journal_mode={mode}; create table t(x); insert into t values (1); insert into t values (2)')
        want = {name: fields for name, fields in trees.describe(top).items() if name != '.'}
        for accident in ('nothing', 'rm -r'):
            if accident == 'rm -r':
                shutil.rmtree(top)
            status, text = dfs('undo', 'fs://early', '-since=1h')
            c.ok(f'after {accident} it says what it leaves', status == 0 and '-overwrite' in text and 'journals' in text, text)
            got = {name: fields for name, fields in trees.describe(top).items() if name not in ('.', 'wal-shm')}
            c.equal('the files are the last ones', trees.differences(got, want), [])
        c.ok('a second run changes nothing', '\n0 files' in dfs('undo', 'fs://early', '-since=1h')[1])
        c.equal('-overwrite', (dfs('undo', 'fs://early', '-since=1h', '-overwrite')[0], (top / 'truncated').read_text(),
                               (top / 'replaced').read_text()), (0, '1', '1'))
        c.equal('the databases are whole', [sql(top / mode, 'select x from t') for mode in modes], [[(1,), (2,)]] * 3)


def single_files_are_restored_and_purged(c):
    with Mount(server, server.create('files')) as m:
        for name in ('truncated', 'replaced', 'purged', 'new'):
            (m / name).write_text(name)
        (m / 'truncated').write_text('x')
        os.rename(m / 'new', m / 'replaced')
        os.unlink(m / 'purged')
        c.equal('the trash', json_of('info', 'files')['TrashFiles'], 3)
        for name in ('truncated', 'replaced'):
            status, text = dfs('undo', 'fs://files/' + name)
            c.equal(name, (status, f'it was {name} at' in text, (m / name).read_text()), (0, True, name))
        os.truncate(m / 'truncated', 0)
        os.rename(m / 'truncated', m / 'renamed')
        c.equal('a renamed file', (dfs('undo', 'fs://files/truncated')[1].split(';')[0], (m / 'renamed').read_text()),
                ('fs://files/renamed is restored', 'truncated'))
    c.ok('a dry purge', 'fs://files/purged, which was removed' in dfs('purge', 'fs://files/purged', '-dryRun')[1])
    c.ok('the purge', '1 file with' in dfs('purge', 'fs://files/purged')[1])
    c.equal('nothing is left to restore', dfs('undo', 'fs://files/purged')[0], 1)
    c.equal('the whole trash', (dfs('purge', 'fs://files')[0], json_of('info', 'files')['TrashFiles']), (0, 0))


def a_purge_leaves_open_files(c):
    with mounted(server, server.create('open'), 2) as (a, b):
        for name, remover in (('own', a), ('other', b), ('takeover', b)):
            (a / name).write_bytes(b'x' * 100000)
            with open(a / name, 'rb') as f:
                os.unlink(remover / name)
                if name == 'takeover':
                    server.restart().wait_serving()
                status, text = dfs('purge', f'fs://open/{name}')
                c.equal(f'{name}: it stays', (status, 'has it open' in text, len(f.read())), (1, True, 100000))
            c.ok(f'{name}: until it is closed', eventually(lambda x=name: '1 file with' in dfs('purge', f'fs://open/{x}')[1]))


def quotas_give_edquot(c):
    with Mount(server, server.create('small', '-quota=1m', '-files=2')) as m:
        (m / 'a').write_bytes(bytes(600000))
        c.equal('bytes', error_of((m / 'b').write_bytes, bytes(600000)), errno.EDQUOT)
        c.equal('files', error_of(os.mkdir, m / 'c'), errno.EDQUOT)
        c.ok('info says so', '2 of 2: the quota is reached' in server.must('info', 'small'))
        os.unlink(m / 'a')
        c.ok('the trash does not count', eventually(lambda: error_of((m / 'b').write_bytes, bytes(600000)) == 0))
        status, text = dfs('undo', 'fs://small/a')
        c.ok('an undo does', status == 1 and 'quota' in text, text)
        fd = os.open(m / 'b', os.O_WRONLY | os.O_APPEND)
        os.unlink(m / 'b')
        c.equal('so does a file that grows in the trash', error_of(os.write, fd, bytes(600000)) or error_of(os.fsync, fd), errno.EDQUOT)
        error_of(os.close, fd)
        server.must('set', 'small', '-quota=0')
        c.equal('until the quota is removed', (dfs('undo', 'fs://small/a')[0], (m / 'a').stat().st_size), (0, 600000))


def an_unlock_reports_a_failed_commit(c):
    with mounted(server, server.create('unlock', '-quota=1m'), 2) as (a, b), opened(b / 'f') as waiter:
        holder = os.open(a / 'f', os.O_RDWR)
        fcntl.flock(holder, fcntl.LOCK_EX)
        os.ftruncate(holder, 2 << 20)  # a write into a hole is not rejected early
        os.write(holder, bytes(2 << 20))
        c.equal('the unlock', error_of(fcntl.flock, holder, fcntl.LOCK_UN), errno.EDQUOT)
        c.equal('the lock is free', error_of(fcntl.flock, waiter, fcntl.LOCK_EX | fcntl.LOCK_NB), 0)
        error_of(os.close, holder)


def an_eviction_releases_the_locks(c):
    with mounted(server, server.create('locks'), 2) as (a, b), opened(b / 'f') as waiter:
        holder = os.open(a / 'f', os.O_RDWR)
        fcntl.flock(holder, fcntl.LOCK_EX)
        c.equal('the lock holds', error_of(fcntl.flock, waiter, fcntl.LOCK_EX | fcntl.LOCK_NB), errno.EAGAIN)
        clients = {x['MountPoint']: x for x in json_of('clients', 'locks')['Clients']}
        c.equal('the clients', {path: x['HasLocks'] for path, x in clients.items()}, {str(a.path): True, str(b.path): False})
        evicted = clients[str(a.path)]['Id']
        c.ok('also as text', f'\n{evicted} ' in server.must('clients', 'locks'))
        server.must('evict', 'locks', evicted)
        c.equal('the lock is free', error_of(fcntl.flock, waiter, fcntl.LOCK_EX | fcntl.LOCK_NB), 0)
        c.equal('its former owner cannot write', error_of(os.write, holder, b'late') or error_of(os.fsync, holder), errno.EIO)
        c.equal('nor truncate', error_of(os.ftruncate, holder, 5), errno.EIO)
        error_of(os.close, holder)
        (a / 'g').write_text('again')
        c.equal('its mount goes on', ((b / 'f').read_text(), (b / 'g').read_text()), ('', 'again'))


def a_removed_file_system_returns_with_its_files(c):
    status, text = run(['setpriv', '--reuid=1234', '--regid=5678', '--clear-groups', '--inh-caps=+dac_read_search',
                        '--ambient-caps=+dac_read_search', o.dfs, 'fs', 'create', 'whole', '-master=' + server.masters])
    c.ok('another user creates it', status == 0, text)
    with Mount(server, 'whole') as m:
        c.equal('and owns its root', (os.stat(m).st_uid, os.stat(m).st_gid), (1234, 5678))
        (m / 'f').write_bytes(b'x' * 100000)
        status, text = server.fs('rm', 'whole')
        c.ok('a mount prevents the removal', status == 1 and 'is mounted' in text, text)
        server.must('rm', 'whole', '-force')
        c.ok('after -force the mount gets errors', error_of(os.mkdir, m / 'd') != 0)
        m.abort()
    c.equal('the undo', dfs('undo', 'fs://whole')[0], 0)
    with Mount(server, 'whole') as m:
        c.ok('the file is back', os.listdir(m) == ['f'] and (m / 'f').read_bytes() == b'x' * 100000)


checks = Checks()
isolate(checks)
with FsServer(o.dfs).up() as server:
    run_cases(checks, [undo_after_rm_r_gives_the_same_tree, a_directory_that_was_in_use_returns, an_early_time_harms_no_file,
                       single_files_are_restored_and_purged, a_purge_leaves_open_files,
                       quotas_give_edquot, an_unlock_reports_a_failed_commit, an_eviction_releases_the_locks,
                       a_removed_file_system_returns_with_its_files])
checks.done()
