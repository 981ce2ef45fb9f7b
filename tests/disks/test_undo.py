#!/usr/bin/env python3
"""Rollback, rename, and the trash of the disks: undo, purge, expiry and a full store, also with commands that are killed.
sim: yes"""
import contextlib
import itertools
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.nbd import BLOCK, Disks, Gateway, Rejected
from kit.vdisk.history import journal_command, journal_needles, leaked_needles, wait_readable
from kit.vdisk.interruption import run_through_proxy, run_until_response
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
SEED = seed_of('undo')
SIZE = 1 << 20
NOTHING = {'Disks': [], 'Removed': []}


class Rig:
    def __init__(self, s, gateway):
        self.s, self.gateway, self.disks, self.rng = s, gateway, Disks(o.dfs, s.masters), random.Random(SEED)

    def change(self, name):
        """Makes a small write, a large write and a trim, and returns the content."""
        with self.gateway.attach(name) as disk:
            for blocks in 2, 70:
                disk.write(self.rng.randrange(SIZE // BLOCK - blocks) * BLOCK, self.rng.randbytes(blocks * BLOCK))
            disk.trim(self.rng.randrange(SIZE // BLOCK - 9) * BLOCK, 9 * BLOCK)
        return self.read(name)

    def read(self, name):
        with self.gateway.attach(name) as disk:
            content = disk.read(0, disk.size)
        if '@' not in name:
            self.disks.must('release', name)
        return content

    def disk_with_history(self, name):
        """The contents of the snapshots `a` and `b`, and of the disk."""
        self.disks.create(name, SIZE)
        contents = []
        for snapshot in 'ab':
            contents.append(self.change(name))
            self.disks.snapshot(f'{name}@{snapshot}')
        return *contents, self.change(name)

    def undo(self, name, *options):
        return self.disks.trash('undo', *options, f'nbd://{name}')

    def names(self):
        return [d['Name'] for d in self.disks.ls()['Disks']]

    def nothing_is_left(self, c):
        for name in self.names():
            self.disks.must('rm', '-snapshots', name)
        c.equal('the purge succeeds', self.disks.trash('purge', '-all')[0], 0)
        c.equal('the check succeeds', journal_command(o.dfs, self.s.masters, 'check', '-force')[0], 0)
        c.equal('no register is left', self.disks.ls(), NOTHING)
        servers = self.s.volume_servers()
        c.ok('no needle is left', eventually(lambda: not leaked_needles(servers)), leaked_needles(servers))


@contextlib.contextmanager
def rig(*gateway_options):
    with ReplicaCluster(o.dfs, servers=1).up() as s, Gateway(o.dfs, s.masters, gateway_options).start() as gateway:
        yield Rig(s, gateway)


def next_second():
    """Waits for a new second, and returns the option that names it."""
    second = int(time.time()) + 1
    eventually(lambda: time.time() >= second)
    return f'-since=@{second}'


def fails(c, result, phrase):
    c.ok(f'one line says "{phrase}"', result[0] == 1 and phrase in result[1] and len(result[1].splitlines()) == 1, result)


def a_rollback_keeps_all_snapshots_and_can_be_undone(c):
    with rig() as r:
        a, b, _ = r.disk_with_history('vm')
        r.disks.clone('vm@b', 'child')
        r.disks.must('resize', 'vm', '2m')
        last = r.read('vm')
        with r.gateway.attach('vm'):
            fails(c, r.disks.run('rollback', 'vm@a'), str(r.gateway.address[1]))
            fails(c, r.disks.run('rename', 'vm', 'new'), str(r.gateway.address[1]))
        fails(c, r.disks.run('rollback', 'vm@c'), "no snapshot 'vm@c'")
        fails(c, r.undo('vm'), 'no removal or rollback')
        r.disks.must('rollback', '-dryRun', 'vm@a')
        c.ok('none of these has changed the disk', r.read('vm') == last)
        r.disks.must('rollback', 'vm@a')
        c.ok('the disk has the content and the size of the snapshot', r.read('vm') == a)
        branch = r.change('vm')
        since = next_second()
        for run in 'first', 'second':
            c.ok(f'the {run} undo gives the earlier state', r.undo('vm')[0] == 0 and r.read('vm') == last)
        c.ok('its time reverts it', r.undo('vm', since)[0] == 0 and r.read('vm') == branch)
        r.disks.must('rollback', 'vm@b')
        c.ok('a later snapshot is a target too', r.read('vm') == b)
        for run in 'first', 'second':
            c.ok(f'the {run} run with -since gives the oldest state', r.undo('vm', '-since=1h')[0] == 0 and r.read('vm') == last)
        r.disks.must('rollback', 'vm@a')
        r.disks.purge('vm')
        fails(c, r.undo('vm'), 'no removal or rollback')
        c.ok('the snapshots are intact', (r.read('vm@a'), r.read('vm@b')) == (a, b))
        for snapshot in 'ab':
            r.disks.remove(f'vm@{snapshot}')
        c.ok('the disk and the clone outlive them', (r.read('vm'), r.read('child')) == (a, b))
        r.disks.snapshot('child@s')
        r.change('child')
        r.disks.must('rollback', 'child@s')
        c.ok('a clone is rolled back', r.read('child') == b)
        r.disks.remove('child', '-snapshots')
        c.equal('nothing stays pinned', r.disks.info('vm')['PinnedBytes'], 0)
        c.equal('no needle is missing', journal_command(o.dfs, r.s.masters, 'check')[0], 0)
        r.nothing_is_left(c)


def a_removed_disk_comes_back(c):
    with rig('-lease=2s') as r, contextlib.ExitStack() as stack:
        a, _, last = r.disk_with_history('vm')
        with r.gateway.attach('vm') as disk:
            disk.write(0, b'tail')
            r.gateway.kill()
        c.ok('rm names the way back', 'dfs undo nbd://vm' in r.disks.must('rm', '-snapshots', '-force', 'vm'))
        r.gateway = stack.enter_context(Gateway(o.dfs, r.s.masters).start())
        with contextlib.suppress(Rejected), r.gateway.connect('vm@a'):
            c.ok('its snapshots are not exported', False)
        r.disks.create('vm', SIZE)
        fails(c, r.undo('vm'), 'another disk has that name')
        fails(c, r.disks.run('rename', 'vm', 'vm'), 'already exists')
        r.disks.must('rename', 'vm', 'other')
        r.gateway.kill()
        wait_readable(r.s)
        c.equal('the registers are rebuilt', journal_command(o.dfs, r.s.masters, 'rebuild', '-force', '-now')[0], 0)
        r.gateway.start()
        c.ok('a dry run restores nothing', r.undo('vm', '-dryRun')[0] == 0 and r.names() == ['other'], r.names())
        c.equal('the undo succeeds', r.undo('vm')[0], 0)
        c.ok('the disk has its last write and its snapshots', (r.read('vm'), r.read('vm@a')) == (b'tail' + last[4:], a))
        c.equal('a repetition with -since is no failure', r.undo('vm', '-since=1h')[0], 0)
        r.disks.remove('vm', '-snapshots')
        fails(c, r.undo('vm', '-since=1h'), 'no removal or rollback')
        fails(c, r.undo('vm'), 'no removal or rollback')
        r.nothing_is_left(c)


def an_undo_since_a_time_reverts_a_rollback_and_a_removal(c):
    with rig() as r:
        a, _, last = r.disk_with_history('vm')
        r.disks.must('rollback', 'vm@a')
        branch, since = r.change('vm'), next_second()
        r.disks.must('rm', '-snapshots', 'vm')
        status, text = r.disks.trash('undo', '-since=1h')
        c.ok('without a name it only says how', (status, text.count('nbd://vm'), r.names()) == (0, 1, []), text)
        c.ok('the disk has its oldest state', r.undo('vm', '-since=1h')[0] == 0 and (r.read('vm'), r.read('vm@a')) == (last, a))
        c.ok('and that can be undone', r.undo('vm', since)[0] == 0 and r.read('vm') == branch)
        r.disks.purge('vm')
        c.equal('no needle is missing', journal_command(o.dfs, r.s.masters, 'check')[0], 0)
        r.nothing_is_left(c)


def a_restart_is_no_shortage(c):
    """The server that restarts is the only one with space."""
    s = ReplicaCluster(o.dfs, servers=2)
    roomy, full = s.volume_nodes
    full.options = [*full.options, '-minFreeSpace=100']
    with s.up(), Gateway(o.dfs, s.masters) as gateway:
        disks = Disks(o.dfs, s.masters)
        disks.create('vm', SIZE)
        disks.must('rm', 'vm')
        roomy.end()
        gateway.start()
        time.sleep(10)
        roomy.start()
        c.ok('the trash stays', s.holds(lambda: disks.ls()['Removed'], 10))
        disks.create('other', SIZE)
        roomy.restart('-minFreeSpace=100')
        s.wait('a preview that warns', lambda: 'permanently' in disks.must('rm', '-dryRun', 'other'))
        c.ok('a shortage that lasts releases it', eventually(lambda: not disks.ls()['Removed'], 2 * PATIENCE_S))
        for options in [], ['-force']:
            fails(c, disks.run('rm', 'other', *options), '-permanently')
        c.ok('rm says that it is permanent', "removed 'other' permanently" in disks.must('rm', 'other', '-permanently'))


def the_guest_of_a_dead_gateway_is_protected(c, words, name):
    with rig('-lease=2s') as r:
        a, _, last = r.disk_with_history('vm')
        r.disks.must('rollback', 'vm@a')
        with r.gateway.attach('vm'):
            r.gateway.kill()
        command = r.disks.trash if words[0] == 'undo' else r.disks.run
        fails(c, command(*words), 'attached')
        c.equal('-force overrides that', command(*words, '-force')[0], 0)
        with r.gateway.start().connect() as client, contextlib.suppress(Rejected):
            client.greet().go('vm')
            c.ok('the old guest is rejected', False)
        with Gateway(o.dfs, r.s.masters).start() as r.gateway:
            c.ok('another gateway has the result', r.read(name) == (last if words[0] == 'undo' else a))


def a_damaged_disk_can_be_rolled_back(c):
    with rig() as r:
        a, *_ = r.disk_with_history('vm')
        server, = r.s.volume_servers()
        server.delete(journal_needles([server], 'manifest')[-1].fid)
        fails(c, r.disks.run('rollback', 'vm@a'), '-damaged')
        r.disks.must('rollback', '-damaged', 'vm@a')
        r.disks.purge('vm')
        c.ok('it has the snapshot', r.read('vm') == a)
        c.equal('no needle is missing', journal_command(o.dfs, r.s.masters, 'check')[0], 0)


def the_trash_expires(c):
    with rig(f'-undoDays={20 / 86400}') as r:
        a, *_ = r.disk_with_history('vm')
        r.disk_with_history('gone')
        r.disks.must('rollback', 'vm@a')
        r.disks.must('rm', '-snapshots', 'gone')
        with r.gateway.attach('vm') as disk:
            c.ok('it is kept at first', r.disks.ls()['Removed'] and r.disks.info('vm')['Trash'])
            r.s.wait('the expiry', lambda: not r.disks.ls()['Removed'] and not r.disks.info('vm')['Trash'])
            c.ok('the client is not disturbed', disk.read(0, SIZE) == a)
        r.nothing_is_left(c)


def killed_commands_leave_the_old_state_or_the_new_one(c, command):
    with rig() as r:
        a, _, last = r.disk_with_history('vm')

        def state():
            """The name, the content and the number of undo pins of the disk."""
            return [(name, r.read(name), len(r.disks.info(name)['Trash'])) for name in r.names()]

        words, before, after, revert = {
            'rollback': (('nbd', 'rollback', 'vm@a'), [('vm', last, 0)], [('vm', a, 1)], lambda: (r.undo('vm'), r.disks.purge('vm'))),
            'rename': (('nbd', 'rename', 'vm', 'new'), [('vm', last, 0)], [('new', last, 0)], lambda: r.disks.must('rename', 'new', 'vm')),
            'rm': (('nbd', 'rm', '-snapshots', 'vm'), [('vm', last, 0)], [], lambda: r.undo('vm')),
            'undo': (('undo', 'nbd://vm'), [], [('vm', last, 0)], lambda: r.disks.must('rm', '-snapshots', 'vm')),
        }[command]
        if not before:
            revert()
        for count in itertools.count(1):
            was_killed, now = run_until_response(o.dfs, r.s.leader(), words, count), state()
            if not c.ok(f'response {count}', now == after or (was_killed and now == before), [(x[0], x[2]) for x in now]):
                return
            if not was_killed:
                break
            if now == after:
                revert()
        r.nothing_is_left(c)


def a_killed_purge_keeps_all_or_nothing(c):
    with rig() as r:
        for count in itertools.count(1):
            r.disks.create('vm', SIZE)
            content = r.change('vm')
            r.disks.snapshot('vm@s')
            r.disks.must('rm', '-snapshots', 'vm')
            was_killed = run_until_response(o.dfs, r.s.leader(), ('purge', 'nbd://vm'), count)
            if r.undo('vm')[0] == 0:
                c.ok(f'response {count}: the disk is whole', was_killed and r.read('vm') == r.read('vm@s') == content)
                r.disks.must('rm', '-snapshots', 'vm')
            r.disks.purge('vm')
            c.equal(f'response {count}: a second purge ends it', r.disks.ls(), NOTHING)
            if not was_killed:
                break
        r.nothing_is_left(c)


def a_rollback_does_not_revive_a_disk_that_is_removed_meanwhile(c):
    with rig() as r:
        removals = []

        def remove_before_take(data):
            if b'op=take' in data and not removals:
                removals.append(r.disks.must('rm', '-snapshots', 'vm'))
            return False

        *_, last = r.disk_with_history('vm')
        c.equal('it fails', (run_through_proxy(o.dfs, r.s.leader(), ('nbd', 'rollback', 'vm@a'), remove_before_take), r.names()), (1, []))
        c.ok('the removal can be undone', r.undo('vm')[0] == 0 and r.read('vm') == last)


def a_name_that_is_taken_at_the_last_moment_is_rejected(c, words, name):
    with rig() as r:
        def create_before_commit(data):
            if b'op=rename' in data and b'root=' in data and name not in r.names():
                r.disks.create(name, SIZE)
            return False

        *_, last = r.disk_with_history('vm')
        if name == 'vm':
            r.disks.must('rm', '-snapshots', 'vm')
        c.equal('the command fails', run_through_proxy(o.dfs, r.s.leader(), words, create_before_commit), 1)
        wait_readable(r.s)
        journal_command(o.dfs, r.s.masters, 'rebuild', '-force', '-now')
        c.equal('a rebuild does not take its root', r.names(), sorted({name, 'vm'}))
        r.disks.must('rename', name, 'other')
        c.ok('the disk is intact', (name != 'vm' or r.undo('vm')[0] == 0) and r.read('vm') == last)
        r.nothing_is_left(c)


checks = Checks()
run_cases(checks, [a_rollback_keeps_all_snapshots_and_can_be_undone, a_removed_disk_comes_back, the_trash_expires,
                   an_undo_since_a_time_reverts_a_rollback_and_a_removal, a_restart_is_no_shortage,
                   a_damaged_disk_can_be_rolled_back, a_killed_purge_keeps_all_or_nothing,
                   a_rollback_does_not_revive_a_disk_that_is_removed_meanwhile,
                   (a_name_that_is_taken_at_the_last_moment_is_rejected, ('nbd', 'rename', 'vm', 'new'), 'new'),
                   (a_name_that_is_taken_at_the_last_moment_is_rejected, ('undo', 'nbd://vm'), 'vm'),
                   *((the_guest_of_a_dead_gateway_is_protected, *x) for x in (
                       (('rollback', 'vm@a'), 'vm'), (('rename', 'vm', 'new'), 'new'), (('undo', 'nbd://vm'), 'vm'))),
                   *((killed_commands_leave_the_old_state_or_the_new_one, x) for x in ('rollback', 'rename', 'rm', 'undo'))], at_once=7)
checks.done()
