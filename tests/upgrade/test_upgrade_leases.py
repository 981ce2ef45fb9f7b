#!/usr/bin/env python3
"""A mount never uses an outdated path beside a mount of release 0.3.0 or 0.4.0, while the gateway changes between the two releases."""
import os
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.fs.mounts import Mount, isolate
from kit.fs.servers import FsGateway
from kit.release import released_program

o = arguments(__doc__)
checks = Checks()
isolate(checks)
WITHOUT_LEASES, WITHOUT_RECALLS = 'db243ccb', 'c2cc18f6'


def beside(c, commit):
    try:
        released = released_program(commit)
    except LookupError as why:
        checks.skip_all(why)
    with ReplicaCluster(o.dfs, servers=1).up(0) as s, FsGateway(o.dfs, s.masters).up() as gateway:
        gateway.create('home', '-format=1')
        with Mount(gateway, 'home') as new, Mount(types.SimpleNamespace(dfs=released, masters=s.masters), 'home') as old:
            roles = [(old, new)] if commit == WITHOUT_LEASES else [(old, new), (new, old)]
            for step, program in (('downgraded', released), ('upgraded', o.dfs)):
                gateway.end()
                gateway.dfs = program
                gateway.up()
                for i, (mover, user) in enumerate(roles * 3):
                    (mover / 'd').mkdir()
                    (user / 'd/f').touch()
                    os.rename(mover / 'd', mover / f'{step}{i}')
                    c.equal(f'{step}: the file is in its directory', os.listdir(mover / f'{step}{i}'), ['f'])
                    c.ok(f'{step}: its old path is gone', not (user / 'd/f').exists())


run_cases(checks, [(beside, WITHOUT_LEASES), (beside, WITHOUT_RECALLS)])
checks.done()
