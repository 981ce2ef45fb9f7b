#!/usr/bin/env python3
"""The first format of snapshot plans (fixtures/released/make_plans.py) opens whole, and so does its backup.  The plans then go on.
sim: yes"""
import ast
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.fixed_site import FixedSite, unpack
from kit.checks import Checks, arguments, run_cases
from kit.plans import HOUR_S, fs_plans, fs_snapshots, plan_metric, snapshots
from kit.system import FIXTURES

FIXTURE = pathlib.Path(FIXTURES, 'released', 'plans')
FACTS = ast.literal_eval((FIXTURE / 'facts.txt').read_text())
FIRST = FACTS['First']


def compare(c, g):
    g.wait('the leader to know that a snapshot is due', lambda: plan_metric(g.leader(), 'overdue_seconds', 'vm') > 0)
    with g.fs_gateway().up() as fs, g.named_nbd_gateway('a').start() as gateway:
        def names():
            return {name: [x.name for x in series] for name, series in {**fs_snapshots(fs, 'team'), 'vm': snapshots(g.disks, 'vm')}.items()}

        c.equal('the plans', (fs_plans(fs, 'team'), g.disks.info('vm')['SnapshotPlan']), (FACTS['FsPlans'], FACTS['DiskPlan']))
        g.wait('the next snapshots', lambda: all(series[-1] != FIRST[name] for name, series in names().items()))
        c.equal('the snapshot with a mark stays', names()['vm'][0], FIRST['vm'])
        with gateway.attach('vm@' + FIRST['vm']) as disk, g.driven_mount(f'team@{FIRST["web"]}/web') as files:
            c.equal('their contents', (disk.read(0, 7), files.read_file('a')), (b'planned', b'planned'))
        for tool in 'journal check', 'fs check':
            status, output = g.tool(tool)
            c.ok(tool, status == 0, output)


def new_site():
    with simulation.paused():
        return FixedSite(o.dfs, unpack(FIXTURE))


def the_cluster_opens(c):
    with new_site().start() as g:
        compare(c, g)


def the_backup_is_restored(c):
    with new_site() as g:
        g.start_from_point(FACTS['Point'])
        compare(c, g)
        with g.fs_gateway().up() as fs:
            def stale():
                return {name for name, series in fs_snapshots(fs, 'team').items() if series[0].name == FIRST[name]}

            for name in 'team/web', 'team':
                fs.must('set', name, '-snapshotPlan=hourly=1', '-force')
            g.wait('the shorter plans to take effect', lambda: '' not in stale())
            c.equal('only the snapshot that a mount with a key has used stays', stale(), {'web'})
            for is_removed in False, True:
                if is_removed:
                    fs.must('rm', 'team/web')
                status, output = g.tool('restore', g.mirror.path, 'fs://team/web')
                c.equal(f'a subvolume that loses its plan is named: {output}', (status, 'the snapshot plan' in output), (0, is_removed))
        status, output = g.tool('restore', g.mirror.path, 'nbd://vm', '-to=nbd://again')
        c.ok('a single disk gets its plan back', status == 0 and g.disks.info('again')['SnapshotPlan'] == FACTS['DiskPlan'], output)


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the fixture has the times of the simulation')
time.sleep(FACTS['Written'] + HOUR_S - time.time())
run_cases(checks, [the_cluster_opens, the_backup_is_restored])
checks.done()
