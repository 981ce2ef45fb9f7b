#!/usr/bin/env python3
"""Snapshot plans in a running cluster.  unit/journal/test_plans.c has their calendar.
tier: slow
sim: yes"""
import json
import os
import shlex
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.clocks import DAY_S, WallClock
from kit.cluster import ReplicaCluster
from kit.fs.servers import FsGateway, FsServer
from kit.manual import commands
from kit.nbd import Disks, Gateway
from kit.plans import FAST_TIMERS, HOUR_S, PlanStore, findings, fs_plans, fs_snapshots, mounted, next_hour, pass_time, plan_metric, snapshots
from kit.system import run
from kit.vdisk.history import journal_command, wait_readable

o = arguments(__doc__)


def the_commands_of_the_guide_work(c):
    with PlanStore(o.dfs).up() as store, Gateway(o.dfs, store.masters).start():
        s, disks = store.fs, store.disks
        disks.create('vm1')
        for name in 'team', 'team/web', 'team/db':
            s.create(name)
        for line in commands('docs/snapshots.md', 'Set a plan').splitlines():
            status, said = run([o.dfs, *shlex.split(line)[1:], '-master=' + s.masters])
            c.ok(line, status == 0 and 'is now' in said, said)
        store.wait('the first snapshots', lambda: sorted(fs_snapshots(s, 'team')) == ['', 'db', 'web'] and snapshots(disks, 'vm1'))
        c.equal('the plans of subvolumes', [fs_plans(s, f'team/{x}').popitem()[1] for x in ('web', 'db')], ['daily=30', 'daily=7'])
        for status, text, words in ((2, "'dayly=7' is wrong", ['set', 'team', '-snapshotPlan=hourly=2,dayly=7']),
                                    (2, 'only -snapshotPlan', ['set', 'team/*', '-snapshotPlan=daily=7', '-quota=1g']),
                                    (1, 'may bring it to 230', ['set', 'team/db', '-snapshotPlan=hourly=230']),
                                    (1, 'may bring it to 3600', ['set', 'team', '-snapshotPlan=hourly=3590']),
                                    (1, 'when space is low', ['set', 'team/*', '-snapshotPlan=daily=7,whenFull=drop']),
                                    (1, 'has a snapshot plan', ['rm', 'team'])):
            result = s.fs(*words)
            c.ok(f'{words} is rejected', result[0] == status and text in result[1], result)
        c.ok('none does not hide the plan for each subvolume', 'applies: daily=7' in s.must('set', 'team/db', '-snapshotPlan=none'))
        for name in 'team', 'team/*':
            s.must('set', name, '-snapshotPlan=none')
        c.equal('the snapshots outlast their plans', sorted(fs_snapshots(s, 'team')), ['', 'db', 'web'])
        for name in json.loads(s.must('info', 'team', '-json'))['Snapshots']:
            s.must('rm', 'team@' + name['Name'])
        s.must('rm', 'team')
        run([o.dfs, 'purge', 'fs://team', '-master=' + s.masters])
        store.wait('its deletion', lambda: not json.loads(s.must('ls', '-json'))['FileSystems'])
        described = json.loads(s.must('create', 'next', '-json'))
        c.equal('the next file system in the partition has no plan', (described['Partition'], described['SnapshotPlans']), (1, []))


def a_provisioned_plan_is_shortened_only_when_confirmed(c):
    def provision(text):
        s.env['DFS_FS_PROVISION_TEXT'] = text
        s.restart()
        s.wait_serving()

    first = {'': 'hourly=24,daily=7,weekly=4,monthly=12', '*': 'daily=7'}
    with FsServer(o.dfs, env={'DFS_FS_PROVISION_TEXT': commands('docs/snapshots.md', 'Set a plan', 1)}).up() as s:
        s.wait('the plans', lambda: s.fs('info', 'team')[0] == 0 and fs_plans(s, 'team') == first)
        shorter = '[fs team]\nsnapshotPlan = hourly=100, daily=6\nsubvolumePlan = daily=8\n'
        provision(shorter)
        s.wait('the longer plan', lambda: fs_plans(s, 'team')['*'] == 'daily=8')
        c.equal('the shorter one is not applied', fs_plans(s, 'team')[''], first[''])
        c.ok('and the log says how to confirm it', 'shortenPlan = true' in s.log_text(), s.log_text())
        provision(shorter + 'shortenPlan = true\n')
        s.wait('the confirmed plan', lambda: fs_plans(s, 'team')[''] == 'hourly=100,daily=6')
        provision('[fs team]\nsnapshotPlan = none\nsubvolumePlan = daily=9\n')
        s.wait('the longer plan', lambda: fs_plans(s, 'team')['*'] == 'daily=9')
        c.equal('the end of a plan needs the confirmation too', fs_plans(s, 'team').get(''), 'hourly=100,daily=6')


def a_provisioned_plan_spares_what_an_ended_one_has_left(c):
    with FsServer(o.dfs) as s:
        clock = WallClock(s)
        s.up().create('team')
        next_hour(clock)
        s.must('set', 'team', '-snapshotPlan=hourly=5')
        s.wait('a snapshot', lambda: fs_snapshots(s, 'team'))
        next_hour(clock)
        s.wait('another', lambda: len(fs_snapshots(s, 'team')['']) == 2)
        s.must('set', 'team', '-snapshotPlan=none')
        s.env['DFS_FS_PROVISION_TEXT'] = '[fs team]\nsnapshotPlan = hourly=1\nsubvolumePlan = daily=1\n'
        s.restart()
        s.wait_serving()
        c.equal('only the harmless line is applied', s.wait('a plan', lambda: fs_plans(s, 'team')), {'*': 'daily=1'})
        c.equal('the command needs a confirmation too', s.fs('set', 'team', '-snapshotPlan=hourly=1')[0], 1)


def a_plan_that_removes_snapshots_needs_force(c):
    def listed():
        return {**fs_snapshots(s.fs, 'team'), 'vm': snapshots(s.disks, 'vm')}

    with PlanStore(o.dfs) as s, Gateway(o.dfs, s.masters) as gateway:
        clock = WallClock(s[0], gateway)
        s.up().disks.create('vm')
        gateway.start()
        for name in 'team', 'team/web', 'team/db':
            s.fs.create(name)
        next_hour(clock)
        subjects = {'': ('fs', 'team'), 'web': ('fs', 'team/web'), 'db': ('fs', 'team/*'), 'vm': ('nbd', 'vm')}

        def change(key, plan, *options):
            return run([o.dfs, subjects[key][0], 'set', subjects[key][1], '-snapshotPlan=' + plan, *options, '-master=' + s.masters])

        c.equal('first plans', [change(key, 'hourly=5')[0] for key in subjects], [0] * 4)
        s.wait('snapshots', lambda: [len(x) for x in listed().values()] == [1] * 4)
        next_hour(clock)
        s.wait('further ones', lambda: [len(x) for x in listed().values()] == [2] * 4)
        gateway.restart()  # it has taken so fast a clock for jumps, which would delay its removals
        before = listed()
        for key, (old, new) in before.items():
            c.equal(f'a shorter plan for {subjects[key]} that removes nothing', change(key, 'hourly=2')[0], 0)
            status, said = change(key, 'hourly=1')
            c.ok('one that does is rejected, with its losses',
                 status == 1 and old.name in said and new.name not in said and '-force' in said, said)
        c.equal('so is the rest of the command', (change('', 'hourly=1', '-quota=1g')[0], '1.0 GiB' in s.fs.must('info', 'team')), (1, False))
        c.equal('nothing is removed', listed(), before)
        c.equal('-force confirms it', [change(key, 'hourly=1', '-force')[0] for key in ('', 'db', 'vm')], [0] * 3)
        c.equal('a subvolume does not pass to a shorter plan without it', [change('web', 'none', *x)[0] for x in ([], ['-force'])], [1, 0])
        s.wait('the removals', lambda: listed() == {key: x[1:] for key, x in before.items()}, explain=lambda: str(listed()))


def snapshots_rotate_through_failovers(c):
    """Each hour stops another node.  `busy` has a guest, and `crashed` has lost its gateway with a write in the tail."""
    with PlanStore(o.dfs, nodes=3) as s, Gateway(o.dfs, s.masters, env=FAST_TIMERS) as gateway, Gateway(o.dfs, s.masters, name='lost') as lost:
        clock, disks = WallClock(*s.nodes, gateway, lost), s.disks
        s.up()
        names = 'idle', 'busy', 'crashed'
        for name in names:
            disks.create(name)
        s.fs.create('team')
        s.fs.create('team/web')
        next_hour(clock)
        guest = gateway.start().attach('busy')
        guest.write(0, b'0')
        with mounted(s, 'team') as files:
            files.write_file('web/a', b'first')
        for name in names:
            disks.must('set', name, '-snapshotPlan=hourly=2')
        for name in 'team', 'team/*':
            s.fs.must('set', name, '-snapshotPlan=hourly=2')

        def state():
            return {**{name: snapshots(disks, name) for name in names}, **fs_snapshots(s.fs, 'team')}

        def await_hours(hours, used=()):
            wanted = {name: [0] * (name in used and 0 not in hours) + hours for name in (*names, '', 'web')}
            s.wait(f'the hours {wanted}', lambda: {k: [(x.time_s - start_s) // HOUR_S for x in v] for k, v in state().items()} == wanted,
                   explain=lambda: str(state()))

        start_s = (int(time.time()) + clock.ahead_s) // HOUR_S * HOUR_S
        await_hours([0])
        first = state()
        disks.snapshot('idle@auto-20200101-000000')
        disks.clone(f'busy@{first["busy"][0].name}', 'copy')
        guest.write(0, b'1')
        with lost.start().attach('crashed') as other:
            other.write(0, b'tail')
            lost.kill()
        with mounted(s, 'team') as files:
            files.unlink('web/a')
        with mounted(s, f'team@{first["web"][0].name}/web') as old, gateway.attach(f'idle@{first["idle"][0].name}'):
            for hour in 1, 2, 3:
                s[hour - 1].restart()
                s.settled()
                next_hour(clock)
                pass_time(clock, 300 * (hour == 1))  # after which the silent holder is replaced
                await_hours([hour - 1, hour], ('web', 'idle'))
            c.equal('the mounted snapshot has its file', old.read_file('a'), b'first')
        for name, content in (f'crashed@{state()["crashed"][0].name}', b'tail'), (f'busy@{state()["busy"][0].name}', b'1'), ('copy', b'0'):
            with gateway.attach(name) as disk:
                c.equal(name, disk.read(0, len(content)), content)
        for _ in range(3):
            next_hour(clock)
        await_hours([5, 6])
        c.ok('a namesake stays', 'auto-20200101-000000' in [x['Name'] for x in disks.info('idle')['Snapshots']])


def an_outage_is_reported_and_made_up_for(c):
    """The timer factor shortens the wait for a jump of the clock."""
    with PlanStore(o.dfs) as s, Gateway(o.dfs, s.masters) as gateway:
        clock, disks = WallClock(s[0], gateway), s.disks
        for process in s[0], gateway:
            process.env |= FAST_TIMERS
        s.up()
        disks.create('vm')
        next_hour(clock)
        disks.must('set', 'vm', '-snapshotPlan=hourly=2')
        gateway.start().wait('a snapshot', lambda: snapshots(disks, 'vm'))
        gateway.end()
        next_hour(clock)
        c.equal('a short delay is no finding', findings(s, 'snapshot_missed'), [])
        for _ in range(2):
            next_hour(clock)
        finding, = s.wait('the finding', lambda: findings(s, 'snapshot_missed'))
        c.ok('it names the plan', "hourly=2 of the virtual disk 'vm'" in finding['What'], finding)
        c.equal('its advice works', run([o.dfs, *shlex.split(finding['Advice'].rsplit(': ', 1)[1])[1:]])[0], 0)
        s[0].restart()
        s.wait('the metric at a new leader', lambda: plan_metric(s[0], 'overdue_seconds', 'vm') >= 2 * HOUR_S)
        gateway.start().wait('its end', lambda: plan_metric(s[0], 'overdue_seconds', 'vm') == 0 and not findings(s, 'snapshot_missed'))
        good = snapshots(disks, 'vm')
        c.equal('one snapshot makes up for it', len(good), 2)

        for _ in range(2):
            newest = snapshots(disks, 'vm')[-1]
            clock.set(clock.ahead_s + 90 * DAY_S)
            s.wait('the snapshot after a jump', lambda newest=newest: snapshots(disks, 'vm')[-1] != newest)
        s.wait('the end of the visit', lambda: not disks.info('vm')['Holder'])
        c.equal('jumps of the clock displace no recent snapshot', snapshots(disks, 'vm')[-3:-2], good[-1:])


def a_plan_goes_on_after_a_rebuild(c):
    with ReplicaCluster(o.dfs, 1, 1).up() as s, Gateway(o.dfs, s.masters) as gateway:
        disks = Disks(o.dfs, s.masters)
        disks.create('vm')
        disks.must('set', 'vm', '-snapshotPlan=daily=2')
        s[0].lose_log()
        s.start().settled()
        wait_readable(s.converge())
        status, said = journal_command(o.dfs, s.masters, 'rebuild', '-now')
        c.ok('the rebuild', status == 0, said)
        gateway.start().wait('a snapshot of the idle disk', lambda: snapshots(disks, 'vm'))


def the_status_names_a_file_system_without_a_gateway(c):
    with FsServer(o.dfs) as s:
        clock = WallClock(s)
        s.up().create('team')
        s.must('set', 'team', '-snapshotPlan=hourly=1')
        s.wait('a snapshot', lambda: fs_snapshots(s, 'team'))
        s.end()
        s.command_line = super(FsServer, s).command_line
        s.start().wait_loaded()
        for _ in range(2):
            next_hour(clock)
        c.ok('the finding', "'fs/1'" in s.wait('the finding', lambda: findings(s, 'snapshot_missed'))[0]['What'])
        with FsGateway(o.dfs, s.masters, env=clock.env).up():
            s.wait('its end', lambda: not findings(s, 'snapshot_missed'))


checks = Checks()
run_cases(checks, [the_commands_of_the_guide_work, a_provisioned_plan_is_shortened_only_when_confirmed,
                   a_provisioned_plan_spares_what_an_ended_one_has_left, a_plan_that_removes_snapshots_needs_force,
                   snapshots_rotate_through_failovers,
                   an_outage_is_reported_and_made_up_for, a_plan_goes_on_after_a_rebuild, the_status_names_a_file_system_without_a_gateway])
checks.done()
