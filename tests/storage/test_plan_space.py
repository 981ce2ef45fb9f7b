#!/usr/bin/env python3
"""A plan whose snapshots fill the store is named in time, and gives them up only with whenFull=drop.  One plan for many subvolumes
does not stall their clients.  SUBVOLUMES=1200 is as many as the limits allow for that plan.
tier: slow
sim: yes"""
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.clocks import WallClock
from kit.nights import DiskData, FileData, Usage
from kit.plans import PlanStore, findings, fs_snapshots, mounted, next_hour, plan_metric, snapshots

o = arguments(__doc__)
SEED = seed_of('plan_space')
SUBVOLUMES = int(os.environ.get('SUBVOLUMES', '70'))
GRACE_S = 40  # well beyond the time after which a plan may give up a snapshot


def a_full_store_costs_snapshots_only_if_the_plan_says_so(c, is_idle):
    with PlanStore(o.dfs, '64m').up() as s, Usage(s, [DiskData], 0.6, SEED) as usage:
        disk, = usage.data
        s.disks.create('quiet')
        s.disks.must('set', 'quiet', '-snapshotPlan=daily=7,whenFull=drop')
        s.disks.must('set', 'vm', '-snapshotPlan=daily=7')
        first = s.wait('the snapshots', lambda: snapshots(s.disks, 'quiet') and snapshots(s.disks, 'vm'))
        quiet = snapshots(s.disks, 'quiet')
        c.equal('no warning at first', findings(s, 'snapshot_space'), [])
        usage.day(0.45)
        finding, = s.wait('the warning', lambda: findings(s, 'snapshot_space'))
        c.ok('it names the plan while there is room', "daily=7 of the virtual disk 'vm'" in finding['What'] and not s.is_low(), finding)
        c.ok('the metric', plan_metric(s[0], 'pinned_bytes', 'vm') > 0.3 * len(disk.state) * disk.UNIT_BYTES)
        for unit in [*disk.state] * 2:
            disk.guest.submit(nbd.WRITE, unit * disk.UNIT_BYTES, data=disk.content(disk.state[unit]))
            if not disk.guest.has_input(GRACE_S):
                break
            disk.guest.reply()
        c.ok('the guest stalls, and the snapshot stays', not disk.guest.has_input() and snapshots(s.disks, 'vm') == first)
        if is_idle:
            disk.gateway.kill()
        s.disks.must('set', 'vm', '-snapshotPlan=daily=7,whenFull=drop', '-force')
        if is_idle:
            disk.gateway.start()
        s.wait('the snapshot to go', lambda: first[0] not in snapshots(s.disks, 'vm'), 300)
        if is_idle:
            disk.guest = disk.gateway.attach('vm')
        else:
            c.equal('the write continues', disk.guest.reply().error, 0)
        s.wait('a new snapshot', lambda: snapshots(s.disks, 'vm'), 300)
        c.equal('wrong data', disk.wrong(disk.state), [])
        c.equal('a snapshot that keeps nothing stays', snapshots(s.disks, 'quiet'), quiet)


def a_file_system_gives_up_a_snapshot(c):
    with PlanStore(o.dfs, '64m').up() as s, Usage(s, [FileData], 0.6, SEED) as usage:
        files, = usage.data
        s.fs.must('set', 'home', '-snapshotPlan=daily=7,whenFull=drop')
        first = s.wait('a snapshot', lambda: fs_snapshots(s.fs, 'home'))['']
        for unit in files.state:
            files.write(unit, unit)
        c.ok('the writes have cost the snapshot', first[0] not in fs_snapshots(s.fs, 'home').get('', []))
        c.equal('wrong data', files.wrong(files.state), [])


def many_subvolumes_stall_nobody(c):
    with PlanStore(o.dfs) as s:
        clock = WallClock(s[0])
        s.up()
        for name in 'team', 'other', *(f'team/s{i}' for i in range(SUBVOLUMES)):
            s.fs.create(name)
        next_hour(clock)
        with mounted(s, 'team/s0') as inside, mounted(s, 'other') as outside:
            longest_s = {inside: 0.0, outside: 0.0}

            def has_rotated(newest_s, count):
                for _ in range(20):
                    for files in inside, outside:
                        began = time.monotonic()
                        files.write_file('a', b'x')
                        longest_s[files] = max(longest_s[files], time.monotonic() - began)
                    time.sleep(0.02)
                series = fs_snapshots(s.fs, 'team').values()
                return len(series) == SUBVOLUMES and all(len(x) == count and x[-1].time_s > newest_s for x in series)

            s.fs.must('set', 'team/*', '-snapshotPlan=hourly=2')
            newest_s = 0
            for hour, count in enumerate([1, 2, 2]):
                if hour > 0:
                    next_hour(clock)
                s.wait(f'the snapshots of hour {hour}', lambda t=newest_s, count=count: has_rotated(t, count), 300)
                newest_s = max(x[-1].time_s for x in fs_snapshots(s.fs, 'team').values())
        print(f'# the longest writes inside and outside the file system: {[round(x, 3) for x in longest_s.values()]} s')
        c.ok('no write has stalled', not simulation.ACTIVE or max(longest_s.values()) < 1, longest_s)


checks = Checks()
run_cases(checks, [*((a_full_store_costs_snapshots_only_if_the_plan_says_so, is_idle) for is_idle in (False, True)),
                   a_file_system_gives_up_a_snapshot, many_subvolumes_stall_nobody])
checks.done()
