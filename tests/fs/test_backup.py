#!/usr/bin/env python3
"""Snapshots, `dfs fs check`, `dfs backup`, `dfs restore` and `dfs journal` with file systems.
It cannot be simulated, because it mounts.
tier: gate"""
import contextlib
import errno
import fcntl
import json
import os
import random
import shutil
import sys
import threading

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.mirror import Mirror, lose_volumes, time_text
from kit.backup.modes import in_both_modes
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import BINARY, ask, vacuum
from kit.cluster import ReplicaCluster
from kit.dat import key_of
from kit.fs import deferred, trees
from kit.fs.mounts import Mount, error_of, isolate
from kit.fs.servers import FsGateway
from kit.nbd import Registers
from kit.purge import purge_trash
from kit.s3.needles import stored_needles
from kit.system import run, temp_dir
from kit.vdisk.history import journal_command, wait_readable
from kit.wait import PATIENCE_S, wait_for

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('backup'))
NEEDLE_DATE_S = 0x465343  # gateway/fs/base/format.h


@contextlib.contextmanager
def cluster():
    with ReplicaCluster(o.dfs, servers=1).up() as s, FsGateway(o.dfs, s.masters).up() as gateway:
        yield s, gateway


def needles(s):
    return stored_needles(s.volume_nodes[0], 'fs')


def check(gateway, *words):
    return json.loads(gateway.fs('check', '-json', *words)[1])


def kinds(report):
    return sorted(finding['Kind'] for finding in report['Findings'])


def tree_of(gateway, source):
    with Mount(gateway, source) as mount:
        return trees.describe(mount)


def fill(gateway, name):
    """Creates a file system with a tree, and describes it."""
    with Mount(gateway, gateway.create(name)) as mount:
        trees.build(mount / 'top', rng, large_bytes=300000)
        return trees.describe(mount)


def deferred_bytes(gateway):
    return json.loads(gateway.must('info', 'home', '-json'))['DeferredBytes']


def has_tree(c, what, gateway, source, expected):
    c.equal(what, trees.differences(tree_of(gateway, source), expected, ignored=()), [])


def purge(s, address):
    purge_trash(o.dfs, s.masters, address)


def add_needle(s, query):
    fid, server = s.assign('000', 'collection=fs')
    server.wait('a write', lambda: ask(server.volume, f'/{fid}{query}', 'PUT', b'stray', BINARY)[0] in (201, 204))
    return fid


def a_snapshot_keeps_its_tree(c):
    with cluster() as (s, gateway):
        before = fill(gateway, 'home')
        kept = needles(s)
        gateway.must('snapshot', 'home@monday')
        c.ok('its name is then taken', 'already exists' in gateway.fs('snapshot', 'home@monday')[1])
        c.equal('names are checked', [gateway.fs('snapshot', x)[0] for x in ('home', 'home@a:b', 'home@a@b', 'none@a')], [2, 2, 2, 1])
        with Mount(gateway, 'home') as mount:
            shutil.rmtree(mount / 'top')
            (mount / 'new').write_bytes(rng.randbytes(20000))
        purge(s, 'fs://home')
        c.ok('the check is clean, and counts the present files', (report := check(gateway))['Clean'] and report['Files'] == 1, report)
        vacuum(s[0].master)
        with Mount(gateway, 'home@monday') as mount:
            c.equal('the snapshot is as it was', trees.differences(mount, before, ignored=()), [])
            c.equal('and is read-only', error_of(os.mkdir, mount / 'x'), errno.EROFS)
            with open(mount / 'top/a/1') as f:
                c.equal('a reader can lock', error_of(fcntl.lockf, f, fcntl.LOCK_SH), 0)
        c.equal('it is listed', [x['Name'] for x in json.loads(gateway.must('info', 'home', '-json'))['Snapshots']], ['monday'])
        status, text = gateway.fs('rm', 'home')
        c.ok('its file system is not removed', status == 1 and 'dfs fs rm home@monday' in text, text)
        kept &= needles(s)  # the needle of a write that timed out has been deleted by now
        gateway.must('rm', 'home@monday', '-dryRun')
        c.ok('a dry run keeps it', 'home@monday' in gateway.must('info', 'home') and kept and kept <= needles(s))
        gateway.must('rm', 'home@monday')
        c.equal('it is removed once', gateway.fs('rm', 'home@monday')[0], 1)
        s.wait('the deletion of its needles', lambda: not kept & needles(s))
        gateway.must('rm', 'home')
        c.ok('a removed file system has no orphans', (report := check(gateway))['Clean'] and report['Needles'] == 1, report)


def the_check_finds_lost_and_stray_needles(c):
    with cluster() as (s, gateway):
        other = fill(gateway, 'other')
        earlier = needles(s)
        with Mount(gateway, gateway.create('home')) as mount:
            (mount / 'd').mkdir()
            (mount / 'd/victim').write_bytes(rng.randbytes(50000))
            victim = max(needles(s) - earlier, key=key_of)  # a write that times out is repeated under a later id
            trees.build(mount / 'top', rng, large_bytes=300000)
            with open(mount / 'top/a/300000', 'r+b') as f:
                os.pwrite(f.fileno(), b'x' * 9000, 100000)
                os.fsync(f.fileno())
                f.truncate(200000)
            (mount / 'top/a/100000').write_bytes(b'truncated')
            os.replace(mount / 'top/a/1', mount / 'top/a/8193')
            os.rename(mount / 'top/a/b', mount / 'd/b')
            os.rmdir(mount / 'd/b/empty')
            status, text = gateway.fs('check')
            c.ok('it is clean beside a mount', status == 0 and '2 file systems' in text and 'there is no orphan' in text, text)
        gateway.must('snapshot', 'home@monday')
        orphan, blob = add_needle(s, f'?ts={NEEDLE_DATE_S}'), add_needle(s, '')
        s.volume_nodes[0].delete(victim)
        report = check(gateway, 'home')
        c.equal('it finds both', sorted((x['Kind'], x['Fid'], x.get('Path')) for x in report['Findings']),
                [('Missing', victim, '/d/victim'), ('Orphans', orphan, None)])
        c.equal("and takes a user's blob for no orphan", report['OtherFids'], [blob])
        c.equal('a name limits it to that file system', kinds(check(gateway, 'other')), ['Orphans'])
        c.equal('an unknown name is an error', gateway.fs('check', 'none')[0], 1)
        c.ok('the advice can be run', 'run: dfs fs check -master' in (text := gateway.fs('check')[1]), text)
        stored = needles(s)
        gateway.fs('check', '-repair', '-dryRun')
        c.equal('a dry run deletes nothing', needles(s), stored)
        c.equal('a repair for one name', gateway.fs('check', 'other', '-repair')[0], 0)
        c.equal('deletes only the orphan', needles(s), stored - {orphan})
        has_tree(c, 'the other file system is intact', gateway, 'other', other)


class Writer:
    """Replaces a file again and again, on a thread.  Each version is a repetition of its number."""

    def __init__(self, mount):
        self.mount, self.acknowledged, self.stop = mount, 0, threading.Event()
        self.thread = threading.Thread(target=self.run)

    def run(self):
        while not self.stop.wait(0.02):
            (self.mount / 'next').write_text(f'{self.acknowledged + 1}\n' * 10000)
            os.replace(self.mount / 'next', self.mount / 'file')
            self.acknowledged += 1

    def __enter__(self):
        self.thread.start()
        wait_for('the first writes', lambda: self.acknowledged > 2)
        return self

    def __exit__(self, *_):
        self.stop.set()
        self.thread.join()


def a_busy_cluster_is_restored_after_the_loss_of_all_nodes(c, mode):
    directory = temp_dir()
    with cluster() as (s, gateway):
        snapshot = fill(gateway, 'home')
        gateway.must('snapshot', 'home@monday')
        with Mount(gateway, 'home') as mount:
            os.remove(mount / 'top/a/300000')
            expected = trees.describe(mount)
        purge(s, 'fs://home')
        with Mount(gateway, gateway.create('busy')) as mount, Writer(mount) as writer:
            least = writer.acknowledged
            c.ok('the check is clean during writes', (report := check(gateway))['Clean'], report)
            status, text = mode.back_up(o.dfs, s.masters, directory)
            c.ok('the backup counts the partitions', status == 0 and '3 file system partitions' in text, text)
    with ReplicaCluster(o.dfs, servers=1) as s:
        status, text = run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', f'-mdir={s[0].mdir}', directory], PATIENCE_S)
        c.ok('so does the restore', status == 0 and '3 file system partitions' in text, text)
        wait_readable(s.up())
        with FsGateway(o.dfs, s.masters).up() as gateway:
            gateway.must('check', '-repair')
            c.ok('after a repair the check is clean', (report := check(gateway))['Clean'], report)
            has_tree(c, 'the tree is identical', gateway, 'home', expected)
            has_tree(c, 'so is its snapshot', gateway, 'home@monday', snapshot)
            with Mount(gateway, 'busy') as mount:
                lines = (mount / 'file').read_text().split()
                c.ok('the busy file is as at one moment of the run', lines == lines[:1] * 10000 and int(lines[0]) >= least, lines[:2])
                (mount / 'later').write_bytes(rng.randbytes(20000))
            c.ok('it stays clean after a write', (report := check(gateway))['Clean'], report)


def a_lost_volume_is_restored(c, mode):
    with cluster() as (s, gateway):
        expected = fill(gateway, 'home')
        gateway.wait('the drain', lambda: deferred_bytes(gateway) == 0)
        m = Mirror(o.dfs, s.masters)
        m.must(*mode.options)
        gateway.end()
        lose_volumes(s, 'fs')
        status, text = m.command(*mode.options)
        c.ok('the next run names the partition', status == 1 and "partition 'fs/1' has lost data" in text, text)
    with m.restored() as r, FsGateway(o.dfs, r.masters).up() as gateway:
        has_tree(c, 'the backup still has the tree', gateway, 'home', expected)


def files_that_were_moved_to_a_lost_volume_are_restored(c, mode):
    """The gateway drains small writes to needles after the first run.  The last point before the loss is held."""
    with ReplicaCluster(o.dfs, servers=1).up() as s, deferred.Gateway(o.dfs, s.masters) as gateway:
        expected = fill(gateway, 'home')
        gateway.create('other')
        c.ok('small writes wait for the drain', deferred_bytes(gateway) > 0)
        m = Mirror(o.dfs, s.masters)
        m.must(*mode.options)
        gateway.allow_drain()
        gateway.wait('the drain', lambda: deferred_bytes(gateway) == 0)
        with Mount(gateway, 'other') as mount:
            (mount / 'new').write_bytes(rng.randbytes(300000))
        gateway.end()
        lose_volumes(s, 'fs')
        for night in ('the next run', 'the one after it'):
            status, text = m.command(*mode.options)
            c.ok(f'{night} names both partitions', status == 1 and text.count('has lost data') == 2, text)
            c.ok(f'{night} keeps the earlier point', 'is kept and does not expire' in text, text)
    with m.restored(m.points()[0]) as r, FsGateway(o.dfs, r.masters).up() as gateway:
        has_tree(c, 'the backup still has the tree', gateway, 'home', expected)
        with Mount(gateway, 'other') as mount:
            c.equal('the state of the other file system', os.listdir(mount), [])


def the_advice_after_a_loss_lets_the_backup_advance(c):
    """Until then, -prune keeps the lost volume, which has the only copy of `large`."""
    contents = {'large': rng.randbytes(300000), 'sparse': bytes(100000) + b'drained after the first run'}
    with ReplicaCluster(o.dfs, servers=1).up() as s, deferred.Gateway(o.dfs, s.masters) as gateway:
        with Mount(gateway, gateway.create('home')) as mount:
            (mount / 'large').write_bytes(contents['large'])
            with (mount / 'sparse').open('wb') as file:
                file.seek(100000)
                file.write(contents['sparse'][100000:])
        m = Mirror(o.dfs, s.masters)
        whole = m.add_point('0')
        gateway.allow_drain()
        gateway.wait('the drain', lambda: deferred_bytes(gateway) == 0)
        gateway.end()
        lose_volumes(s, 'fs')
        gateway.up()
        status, text = m.command('-prune')
        c.ok('the earlier state stays', status == 1 and m.points()[0] == whole and 'It is removed' not in text, text)
        text = gateway.fs('check')[1]
        c.ok('the check names the files', all(f'/{name}' in text for name in contents), text)
        damaged = 'sparse'
        status, text = run([o.dfs, 'restore', m.path, '-overwrite', f'-master={s.masters}', f'fs://home/{damaged}'], PATIENCE_S)
        c.ok('a restore names the point that has the file', status == 1 and f"-at '{time_text(whole)}'" in text, text)
        for name in contents:
            status, text = run([o.dfs, 'restore', m.path, '-overwrite', f'-at={whole}', f'-master={s.masters}', f'fs://home/{name}'],
                               PATIENCE_S)
            c.ok(f'restore {name}', status == 0, text)
        for name in contents:
            purge(s, f'fs://home/{name}')
        status, text = m.command('-prune')
        c.ok('the backup advances', status == 0 and 'It is removed' in text, text)
    with m.restored() as r, FsGateway(o.dfs, r.masters).up() as gateway, Mount(gateway, 'home') as mount:
        c.equal('it has both files', {x.name: x.read_bytes() for x in mount.path.iterdir()}, contents)


def a_lost_needle_must_be_accepted(c, mode):
    with cluster() as (s, gateway):
        with Mount(gateway, gateway.create('home')) as mount:
            (mount / 'file').write_bytes(rng.randbytes(300000))
        m = Mirror(o.dfs, s.masters)
        m.must(*mode.options)
        for fid in needles(s):
            s.volume_nodes[0].delete(fid)
        c.equal('the next run fails', m.command(*mode.options)[0], 1)
    restore = [o.dfs, 'restore', m.path, f'-dir={temp_dir()}']
    status, text = run(restore)
    c.ok('the restore names the partition', status == 1 and "partition 'fs/1' is damaged" in text, text)
    c.equal('that name is enough', run([*restore, '-acceptLoss=fs/1'])[0], 0)


def a_rebuild_keeps_every_closed_file(c):
    with cluster() as (s, gateway):
        expected = fill(gateway, 'home')
        status, text = journal_command(o.dfs, s.masters, 'rebuild', '-now')
        c.ok('a needless rebuild leaves the gateway alone', status == 1 and "partition 'fs/" in text, text)
        gateway.kill()
        s[0].kill()
        s[0].lose_log()
        s[0].start()
        s.settled()
        wait_readable(s)
        status, text = journal_command(o.dfs, s.masters, 'rebuild', '-now')
        c.ok('the rebuild finds the partitions', status == 0 and '2 file system partitions are registered' in text, text)
        has_tree(c, 'with the whole tree', gateway.up(), 'home', expected)
        status, text = journal_command(o.dfs, s.masters, 'check')
        c.ok('the journals are verified', status == 0 and "Partition 'fs/1' is complete" in text and 'dfs fs check' in text, text)
        c.ok('and the files', (report := check(gateway))['Clean'] and report['Needles'] > 0, report)


def lose(c, s, gateway, name):
    gateway.end()
    registers = Registers(s)
    s.wait('the release', lambda: not registers.must('get', name=name).get('leaseLeftMs'))
    registers.forget(registers.must('get', name=name)['register']['id'])
    status, text = journal_command(o.dfs, s.masters, 'accept', name)
    c.ok(f'the loss of {name} is accepted', status == 0 and 'continues empty' in text and 'dfs fs check' in text, text)
    gateway.up()


def lost_partitions_can_be_given_up(c):
    with cluster() as (s, gateway):
        expected = fill(gateway, 'home')
        lose(c, s, gateway, 'fs/0')
        c.equal('the check finds the file system without an entry', kinds(check(gateway)), ['FileSystemList'])
        gateway.must('check', '-repair')
        has_tree(c, 'which is listed again', gateway, 'home', expected)
        stored = needles(s)
        lose(c, s, gateway, 'fs/1')
        status, text = gateway.fs('check', '-repair')
        c.ok('the content of a lost partition is kept', status == 1 and needles(s) == stored, text)


run_cases(checks, [a_snapshot_keeps_its_tree, the_check_finds_lost_and_stray_needles,
                   *in_both_modes(a_busy_cluster_is_restored_after_the_loss_of_all_nodes, a_lost_volume_is_restored,
                                  files_that_were_moved_to_a_lost_volume_are_restored, a_lost_needle_must_be_accepted),
                   the_advice_after_a_loss_lets_the_backup_advance, a_rebuild_keeps_every_closed_file, lost_partitions_can_be_given_up])
checks.done()
