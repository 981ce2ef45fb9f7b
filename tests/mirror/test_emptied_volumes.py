#!/usr/bin/env python3
"""A backup drops a volume that has left the cluster empty or with its collection, and keeps every other one.
sim: yes"""
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.mirror import calls_in, stopping_at
from kit.backup.modes import PLAIN, POINTS
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.master_proxy import master_proxy
from kit.process import Process
from kit.system import run, temp_dir

REPORTED_S = 4  # by then the leader knows of a write, and its volume counts as quiet


class BackedUp(ReplicaCluster):
    """Its two slots are taken by the collections 'kept' and 'old', which have a blob each."""

    def __init__(self, masters=1, mode=PLAIN):
        super().__init__(o.dfs, masters, 1, server_options=['-max=2'])
        self.mode, self.backup, self.server = mode, temp_dir(), self.volume_nodes[0]
        self.up()
        time.sleep(1)
        self.put(b'kept', '000', 'collection=kept')
        self.fid = self.put(b'old', '000', 'collection=old')
        self.back_up()

    def succeed(self, *words):
        command = [o.dfs, *words, '-master=' + self.masters]
        self.wait(words[0], lambda: run(command)[0] == 0, explain=lambda: run(command))
        time.sleep(REPORTED_S)

    def back_up(self):
        self.succeed('backup', self.backup, *self.mode.options)

    def reuse_slot(self):
        self.succeed('rm', self.fid)
        self.put(b'new', '000', 'collection=new')

    def restored(self, *options):
        """The collections that a restore gives, or its error."""
        target = pathlib.Path(temp_dir())
        status, said = run([o.dfs, 'restore', self.backup, f'-dir={target}', *options])
        return said if status != 0 else sorted(path.name.partition('_')[0] for path in target.glob('*.dat'))


def the_record_outlasts_the_masters(c, masters, mode):
    with BackedUp(masters, mode) as s:
        s.reuse_slot()
        for master in s.nodes:
            master.kill()
        s.up().back_up()
        c.equal('the restore', s.restored(), ['kept', 'new'])


def a_volume_that_returns_and_is_lost_stays(c, was_dropped):
    with BackedUp() as s:
        if was_dropped:
            s.succeed('collection', 'rm', 'old')
        else:
            s.reuse_slot()
        s.succeed('undo', '-collection=old' if was_dropped else s.fid)
        s.server.end()
        for path in pathlib.Path(s.server.data).glob('old_*'):
            path.unlink()
        s.up()
        c.equal('the record', s[0].get('/vol/emptied'), {'Volumes': []})
        PLAIN.back_up(o.dfs, s.masters, s.backup)
        c.ok('the backup has it', any(pathlib.Path(s.backup).glob('old_*.dat')))


def a_dropped_collection_is_only_in_earlier_points(c):
    with BackedUp(mode=POINTS) as s:
        s.succeed('rm', s.fid)
        before = int(time.time())
        time.sleep(2)
        for name in 'old', 'kept':
            ask(s[0].master, f'/col/delete?collection={name}')
        s.put(b'new', '000', 'collection=new')
        s.succeed('backup', s.backup)
        c.equal('the restores', [s.restored(), s.restored(f'-at={before}')], [['new'], ['kept', 'old']])


def a_collection_is_dropped_while_its_server_is_offline(c):
    with BackedUp() as s:
        s.server.end()
        s.wait('its absence', lambda: not s.listed(volume_of(s.fid)))
        s.wait('the drop', lambda: ask(s[0].master, '/col/delete?collection=old')[0] == 204)
        s[0].kill()
        s.up().wait('the removal', lambda: volume_of(s.fid) not in s.server.dats())
        s.back_up()
        c.equal('the restore', s.restored(), ['kept'])


def a_volume_that_is_lost_before_the_drop_stays(c):
    with BackedUp() as s:
        s.server.end()
        s.wait('its absence', lambda: not s.listed(volume_of(s.fid)))
        for path in pathlib.Path(s.server.data).glob('old_*'):
            path.unlink()
        s.up().wait('the drop', lambda: ask(s[0].master, '/col/delete?collection=old')[0] == 204)
        time.sleep(REPORTED_S)
        c.equal('the record', s[0].get('/vol/emptied'), {'Volumes': []})
        PLAIN.back_up(o.dfs, s.masters, s.backup)
        c.ok('the backup has it', any(pathlib.Path(s.backup).glob('old_*.dat')))


def an_expired_volume_stays_deleted(c):
    with BackedUp() as s:
        s.succeed('collection', 'set', 'old', '-ttl=1m', '-force')
        s.wait('the expiry', lambda: volume_of(s.fid) not in s.server.dats())
        s.back_up()
        c.equal('the restore', s.restored(), ['kept'])


def a_rejected_request_for_the_record_fails_the_run(c):
    with BackedUp() as s:
        s.reuse_slot()
        for code, want in (401, 1), (403, 1), (429, 1), (404, 0):
            with master_proxy(s[0], lambda path, forward, code=code: (code, b'{}') if path == '/vol/emptied' else forward()) as master:
                status, text = PLAIN.back_up(o.dfs, master, s.backup)
            c.equal(f'{code}: the status, and whether it says why', (status, 'cannot ask the masters' in text), (want, want == 1))


def a_kill_during_the_removal_leaves_a_whole_backup(c):
    with BackedUp() as s:
        s.reuse_slot()
        env, trace = stopping_at(1, '*; unlink */old_*.idx')
        backup = Process(PLAIN.command_line(o.dfs, s.masters, s.backup), temp_dir(), 'backup', env)
        s.wait('the step', lambda: calls_in(trace) > 0)
        backup.kill()
        c.equal('the restore', s.restored(), ['kept', 'new'])
        s.back_up()
        c.equal('the files after the next run', list(pathlib.Path(s.backup).glob('old_*')), [])


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [*((the_record_outlasts_the_masters, *x) for x in ((1, PLAIN), (3, PLAIN), (1, POINTS))),
                   *((a_volume_that_returns_and_is_lost_stays, x) for x in (False, True)),
                   a_dropped_collection_is_only_in_earlier_points, a_collection_is_dropped_while_its_server_is_offline,
                   a_volume_that_is_lost_before_the_drop_stays, an_expired_volume_stays_deleted,
                   a_rejected_request_for_the_record_fails_the_run,
                   a_kill_during_the_removal_leaves_a_whole_backup])
checks.done()
