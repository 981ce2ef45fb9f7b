#!/usr/bin/env python3
"""A cluster can return to release 0.7.0 until a snapshot plan is set, and no plan is set while a node of that release is running.
It runs in real time, because it runs a released program.
tier: full"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.servers import FsGateway
from kit.nbd import Disks, Gateway
from kit.node import Server
from kit.plans import fs_plans
from kit.release import released_program

o = arguments(__doc__)
checks = Checks()
try:
    OLD = released_program('85552a6d8')
except LookupError as why:
    checks.skip_all(why)


def switch(server, program):
    server.end()
    server.dfs = program
    server.start().wait_ready()


def a_plan_waits_for_every_node(c):
    server = Server(OLD)
    disks = Disks(o.dfs, server.master)
    Disks(OLD, server.master).create('vm')
    status, said = disks.run('set', 'vm', '-snapshotPlan=daily=7')
    c.ok('an old master', status == 1 and 'upgrade all masters' in said, said)
    switch(server, o.dfs)
    with Gateway(OLD, server.master).start() as old, FsGateway(OLD, server.master).up(), FsGateway(o.dfs, server.master).up() as fs:
        fs.create('team')
        server.wait('the old gateway to be known', lambda: disks.run('migrate', 'vm', f'-to={old.label}')[0] == 0)
        for status, said in disks.run('set', 'vm', '-snapshotPlan=daily=7'), fs.fs('set', 'team', '-snapshotPlan=daily=7'):
            c.ok('an old gateway', status == 1 and 'upgrade all gateways' in said, said)
        disks.snapshot('vm@monday')
    switch(server, OLD)
    c.equal('the old release still opens everything', len(Disks(OLD, server.master).info('vm')['Snapshots']), 1)
    switch(server, o.dfs)
    with FsGateway(o.dfs, server.master).up() as fs:
        disks.must('set', 'vm', '-snapshotPlan=daily=7')
        server.wait('a plan', lambda: fs.fs('set', 'team', '-snapshotPlan=daily=7')[0] == 0)
        c.equal('an upgraded cluster takes plans', fs_plans(fs, 'team'), {'': 'daily=7'})
    status, said = Disks(OLD, server.master).run('info', 'vm')
    c.ok('an old command does not take the disk for damaged', status == 1 and 'unknown version' in said, said)
    server.end()


run_cases(checks, [a_plan_waits_for_every_node])
checks.done()
