#!/usr/bin/env python3
"""Subvolumes, confined keys and keys that squash, with real mounts of a cluster of three nodes."""
import errno
import json
import os
import pathlib
import random
import struct
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.parts import MODES, PartSource
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import metric
from kit.fs import trees
from kit.fs.mounts import NOBODY, Mount, as_user, error_of, isolate, mount_point, opened
from kit.fs.servers import FsCluster
from kit.system import run, temp_dir
from kit.tokens import write_private
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('subvolumes'))
MIB = 1 << 20


def dfs(*words):
    return run([o.dfs, *words, '-master=' + s.masters], PATIENCE_S)


def new_key(name, *options):
    """The options of a mount that uses it."""
    return ['-keyFile=' + write_private(os.path.join(temp_dir(), 'key'), s.must('key', 'new', name, '-keyFile', '-', *options))]


def listed(name, *fields):
    return [tuple(x[field] for field in fields) for x in json.loads(s.must('ls', name, '-json'))['Subvolumes']]


def space(path):
    v = os.statvfs(path)
    return v.f_blocks * v.f_frsize, v.f_bavail * v.f_frsize, v.f_files - v.f_ffree


def owner(path):
    return os.stat(path).st_uid, os.stat(path).st_gid


def check_rows(c, name):
    status, text = s.fs('check', name)
    c.ok('`dfs fs check` finds nothing', status == 0, text)


def fill(c, directory):
    with opened(directory / 'f') as fd:
        errors = [error_of(os.write, fd, bytes(MIB // 16)) for _ in range(16)]
        c.equal('the first byte beyond the quota fails in write()', [*errors, error_of(os.write, fd, b'x')], [0] * 16 + [errno.EDQUOT])
    c.equal('statfs shows the subvolume', space(directory), (MIB, 0, 1))


def quotas_are_exact(c):
    s.create('quotas')
    for name in 'abc':
        s.create('quotas/' + name, '-quota=1m', '-files=2')
    with Mount(s, 'quotas') as whole, Mount(s, 'quotas/a', new_key('quotas/a')) as a, Mount(s, 'quotas/c', new_key('quotas')) as trusted:
        fill(c.named('a confined key'), a)
        fill(c.named('a mount of the whole'), whole / 'b')
        fill(c.named('a key of the whole'), trusted)
        c.equal('files are limited too', [error_of(os.mkdir, a / x) for x in 'xy'], [0, errno.EDQUOT])
        c.equal('the rest is not', (whole / 'large').write_bytes(bytes(2 * MIB)), 2 * MIB)
        c.ok('the status counts them', eventually(lambda: "'quotas' has 3 subvolumes at 95 %" in dfs('status')[1]), dfs('status'))
        # A new partition soon moves to another gateway, and has no metrics until that one reports.
        c.ok('so do the metrics',
             eventually(lambda: metric(s.leader().master, 'dfs_cluster_fs_subvolumes', {'kind': 'full', 'fs': 'quotas'}) == 3))
        c.equal('its own mounts count, with any key', (listed('quotas', 'Clients'), s.fs('rm', 'quotas/c')[0]), ([(1,), (0,), (1,)], 1))
        s.must('set', 'quotas/c', '-quota=3m')
        c.equal('a new quota applies at once', ((trusted / 'g').write_bytes(bytes(MIB)), space(trusted)), (MIB, (3 * MIB, MIB, 2)))
        c.equal('a rename cannot leave', error_of(os.rename, whole / 'a/f', whole / 'f'), errno.EXDEV)
        c.equal('so mv copies', run(['mv', whole / 'a/f', whole / 'f']), (0, ''))
    c.equal('the list', listed('quotas', 'Name', 'Bytes', 'TrashBytes'), [('a', 0, MIB), ('b', MIB, 0), ('c', 2 * MIB, 0)])
    check_rows(c, 'quotas')


def a_key_sees_only_its_subvolume(c):
    s.must('snapshot', s.create('teams') + '@empty')
    key = new_key(s.create('teams/a', '-owner=7:8', '-mode=2770'))
    s.create('teams/b')
    with Mount(s, 'teams', key) as a:
        c.equal('its root', (os.listdir(a), owner(a), os.stat(a).st_mode), ([], (7, 8), 0o42770))
        trees.build(a / 'top', rng, large_bytes=300000)
        before = trees.describe(a / 'top')
        c.equal('its mounts', [len(json.loads(s.must('clients', x, '-json'))['Clients']) for x in ('teams/a', 'teams/b')], [1, 0])
    c.equal('its keys', [x['Subvolume'] for x in json.loads(s.must('key', 'ls', 'teams', '-json'))['Keys']], ['a'])
    s.must('snapshot', 'teams@full')
    with Mount(s, 'teams@full/a/top', key) as old:
        c.equal('in a snapshot', (trees.differences(old, before), error_of(os.statvfs, old)), ([], 0))
    for source in 'teams/b', 'teams/ab', 'teams/a/../b', 'teams@full/b', 'teams@empty':
        c.equal(f'not {source}', dfs('mount', *key, source, mount_point())[0], 1)


def a_removal_is_undone_or_purged(c):
    s.create('gone')
    key = new_key(s.create('gone/a'))
    with Mount(s, 'gone') as whole, Mount(s, 'gone/a', key) as a:
        trees.build(a / 'top', rng, large_bytes=300000)
        before = trees.describe(a / 'top')
        c.ok('a mounted one needs -force', 'is mounted' in s.fs('rm', 'gone/a')[1])
        with opened(whole / 'a/open') as fd:
            s.must('rm', 'gone/a', '-force')
            c.equal('no mount can use it', (error_of(os.mkdir, a / 'x'), error_of(os.ftruncate, fd, 1), os.listdir(whole)),
                    (errno.EACCES, errno.ESTALE, []))
        check_rows(c, 'gone')
        for node in s.nodes:
            node.abort()
        s.up()
        c.equal('a dry run leaves it', (dfs('undo', 'fs://gone/a', '-dryRun')[0], listed('gone', 'State')), (0, [('removed',)]))
        c.equal('undo', (dfs('undo', 'fs://gone/a')[0], trees.differences(whole / 'a/top', before)), (0, []))
        c.equal('its key stays removed', error_of(os.mkdir, a / 'x'), errno.EACCES)
        s.must('rm', 'gone/a')
        s.create('gone/a')
        c.ok('a successor is not replaced', 'its name is taken' in dfs('undo', 'fs://gone/a')[1])
        s.must('rm', 'gone/a')
        c.equal('a time chooses the older one, also twice', [dfs('undo', 'fs://gone', '-since=1h')[0] for _ in range(2)], [0, 0])
        c.equal('with its files', trees.differences(whole / 'a/top', before), [])
    s.must('rm', 'gone/a')
    c.equal('purge', dfs('purge', 'fs://gone/a')[0], 0)
    c.ok('deletes them', eventually(lambda: not listed('gone', 'Name')))
    info = json.loads(s.must('info', 'gone', '-json'))
    c.equal('and leaves nothing', [info[x] for x in ('Files', 'Bytes', 'TrashFiles', 'TrashBytes', 'Subvolumes')], [0] * 5)
    check_rows(c, 'gone')


def a_backup_restores_them_with_their_quotas(c):
    s.create('saved')
    with Mount(s, s.create('saved/a', '-quota=50m', '-mode=750')) as a:
        trees.build(a / 'top', rng, large_bytes=300000)
        os.setxattr(a, 'user.team', b'a')
        before = trees.describe(a)
    backup = PartSource(o.dfs, s.masters, rng.choice(MODES)).take()
    backup.must_restore('fs://saved', '-to=fs://copy')
    s.create('copy/begun')  # as a restore leaves it that is killed after its first call
    for path in 'b', 'begun', 'plain/c':
        backup.must_restore('fs://saved/a', f'-to=fs://copy/{path}')
    c.equal('in the root they are subvolumes', listed('copy', 'Name', 'QuotaBytes'), [('a', 50 * MIB), ('b', 50 * MIB), ('begun', 0)])
    with Mount(s, 'copy') as m:
        c.equal('with all metadata', [trees.differences(m / x, before) for x in ('a', 'b', 'begun', 'plain/c')], [[]] * 4)
    check_rows(c, 'copy')


def a_restore_raises_quotas_that_were_exceeded(c):
    s.create('over')
    with Mount(s, s.create('over/a')) as a:
        trees.build(a / 'top', rng, large_bytes=300000)
    for name in 'over', 'over/a':
        s.must('set', name, '-quota=8k', '-files=2')
    PartSource(o.dfs, s.masters, rng.choice(MODES)).take().must_restore('fs://over', '-to=fs://raised')
    used = listed('over', 'Bytes', 'Files')
    c.equal('to the usage', [listed('raised', 'Bytes', 'Files'), listed('raised', 'QuotaBytes', 'QuotaFiles')], [used, used])


def an_evicted_mount_counts_again(c):
    s.create('evicted')
    with Mount(s, 'evicted') as whole:
        os.mkdir(whole / 'b')
        with Mount(s, s.create('evicted/a')) as a, Mount(s, 'evicted/b') as plain:
            os.rename(whole / 'b', whole / 'moved')
            s.create('evicted/b')
            for client in json.loads(s.must('clients', 'evicted', '-json'))['Clients']:
                s.must('evict', 'evicted', client['Id'])
            os.mkdir(a / 'x')
            os.mkdir(plain / 'x')
            c.equal('only for its own subvolume', listed('evicted', 'Name', 'Clients'), [('a', 1), ('b', 0)])
            c.ok('which needs -force', 'is mounted' in s.fs('rm', 'evicted/a')[1])


def root_is_squashed(c):
    s.create('squashed')
    with Mount(s, s.create('squashed/a', '-mode=1777'), new_key('squashed/a', '-squash=root', '-owner=500:600')) as m:
        with as_user():
            os.mkdir(m / 'home', 0o700)
            for name in 'home/readable', 'private':
                (m / name).write_bytes(bytes(20000))
            os.chmod(m / 'private', 0o600)
            c.equal('users keep their rights', (owner(m / 'home'), len((m / 'home/readable').read_bytes())), ((NOBODY, NOBODY), 20000))
        c.equal('root cannot read what they have just used', [error_of(open, m / 'home/readable'), error_of(open, m / 'private'),
                                                          error_of(os.listdir, m / 'home')], [errno.EACCES] * 3)
        c.equal('nor change it', [error_of(os.chmod, m / 'private', 0o666), error_of(os.unlink, m / 'private'),
                                  error_of(os.truncate, m / 'private', 0)], [errno.EPERM, errno.EPERM, errno.EACCES])
        with opened(m / 'own') as fd:
            os.write(fd, b'buffered')
            c.equal('nor give a file away', error_of(os.fchown, fd, 0, 0), errno.EPERM)
        c.equal('which loses no write', ((m / 'own').read_bytes(), owner(m / 'own')), (b'buffered', (500, 600)))


def acl_for_reader(uid):
    entries = (1, 6, -1), (2, 4, uid), (4, 0, -1), (16, 4, -1), (32, 0, -1)  # the owner, that user, the group, the mask, others
    return struct.pack('<I', 2) + b''.join(struct.pack('<HHi', *x) for x in entries)


def all_users_are_one(c):
    s.create('one', '-owner=500:600')
    with Mount(s, 'one') as admin, Mount(s, 'one', new_key('one', '-squash=all', '-owner=500:600')) as m:
        for name, reader in ('private', NOBODY), ('granted', 500):
            (admin / name).write_text(name)
            os.setxattr(admin / name, 'system.posix_acl_access', acl_for_reader(reader))
        os.mkdir(m / 'd', 0o700)
        with as_user():
            (m / 'd/f').write_bytes(bytes(20000))
            os.chmod(m / 'd/f', 0o400)
            os.utime(m / 'd/f', (1, 2))
            c.equal("users have the key's rights, and not their own",
                    [error_of(pathlib.Path.read_bytes, m / x) for x in ('d/f', 'granted', 'private')], [0, 0, errno.EACCES])
        c.equal('so has root', [error_of(open, m / 'private'), error_of(open, m / 'd/f', 'w')], [errno.EACCES] * 2)
        c.equal('access() says so', [os.access(m / x, os.R_OK) for x in ('granted', 'private')], [True, False])
        c.equal('all files have one owner', {owner(admin / 'd'), owner(admin / 'd/f')}, {(500, 600)})
        c.equal('cp -a works', run(['cp', '-a', m / 'd', m / 'copy']), (0, ''))


def bad_commands_change_nothing(c):
    s.create('bad')
    s.create('bad/a')
    for line, status, words in (('create bad/a', 1, 'already exists'), ('create bad/a/b', 2, 'directly below'), ('create bad/', 2, '1 to 128'),
                                ('create bad/' + 'x' * 129, 2, '1 to 128'), ('create none/a', 1, 'no file system'),
                                ('create bad/b -owner=me', 2, 'two numbers'), ('create bad/b -mode=8', 2, 'octal'),
                                ('set bad/a -format=2', 2, 'whole'), ('rm bad/b', 1, 'no subvolume'), ('rm bad/', 2, '1 to 128'),
                                ('key new bad/b', 1, 'no subvolume'), ('key new bad -owner=1:1', 2, 'needs -squash'),
                                ('key new bad -squash=all -owner=0:0', 2, 'other than 0')):
        result = s.fs(*line.split())
        c.ok(line[:40], result[0] == status and words in result[1], result)
    c.equal('the list', listed('bad', 'Name'), [('a',)])


with FsCluster(o.dfs).up() as s:
    run_cases(checks, [quotas_are_exact, a_key_sees_only_its_subvolume, a_backup_restores_them_with_their_quotas, root_is_squashed,
                       a_restore_raises_quotas_that_were_exceeded, an_evicted_mount_counts_again,
                       all_users_are_one, bad_commands_change_nothing, a_removal_is_undone_or_purged])
checks.done()
