#!/usr/bin/env python3
"""A mount never uses an outdated path beside a mount of release 0.3.0, while the gateway changes between the two releases."""
import os
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.fs.mounts import Mount, isolate
from kit.fs.servers import FsGateway
from kit.release import released_program

o = arguments(__doc__)
checks = Checks()
isolate(checks)
try:
    OLD = released_program('db243ccb')
except LookupError as why:
    checks.skip_all(why)

with ReplicaCluster(o.dfs, servers=1).up(0) as s, FsGateway(o.dfs, s.masters).up() as gateway:
    gateway.create('home', '-format=1')
    with Mount(gateway, 'home') as new, Mount(types.SimpleNamespace(dfs=OLD, masters=s.masters), 'home') as old:
        for step, program in (('downgraded', OLD), ('upgraded', o.dfs)):
            gateway.end()
            gateway.dfs = program
            gateway.up()
            for i in range(3):
                (old / 'd').mkdir()
                (new / 'd/f').touch()
                os.rename(old / 'd', old / f'{step}{i}')
                checks.equal(f'{step}: the file is in its directory', os.listdir(old / f'{step}{i}'), ['f'])
checks.done()
