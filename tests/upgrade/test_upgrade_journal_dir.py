#!/usr/bin/env python3
"""Volume servers with -journalDir under a master of release 0.3.0, and beside a gateway of that release.
tier: full
sim: yes"""
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.gateways.ssd_site import content_of, ssd_journals
from kit.nbd import BLOCK, Disks, Gateway
from kit.release import released_program
from kit.system import temp_dir

o = arguments(__doc__)
checks = Checks()
OLD = released_program('db243ccb')
SLOTS = 8


def mixed_versions(c):
    with ReplicaCluster(o.dfs, servers=3, master_options=['-defaultReplication=002'], server_options=[f'-max={SLOTS}']) as s:
        ssds = [pathlib.Path(temp_dir()) for _ in s.volume_nodes]
        for node, ssd in zip(s.volume_nodes, ssds):
            node.options.append(f'-journalDir={ssd}')
        s[0].dfs = OLD
        Disks(OLD, s.up().masters).create('vm')
        with Gateway(o.dfs, s.masters).start() as gateway:
            with gateway.attach('vm') as disk:
                disk.write(0, content_of(0))
                responses = [s[0].assign(f'collection=c{i}') for i in range(SLOTS)]
                c.ok('the old master runs out of slots', 'no free volumes' in responses[-1].get('error', ''), responses[-1])
                c.equal('and puts nothing on the SSDs', [path for ssd in ssds for path in ssd.glob('*.dat')], [])
                s[0].end()
                s[0].dfs = o.dfs
                s.up().wait('the journal to use the SSDs', lambda: ssd_journals(s).get('active') == 1)
                disk.write(BLOCK, content_of(1))
                gateway.kill()
            c.ok('after its upgrade, records go there', any(content_of(1) in path.read_bytes() for path in ssds[0].glob('*.dat')))
            gateway.dfs = OLD
            with gateway.start().attach('vm') as disk:
                c.ok('an old gateway replays them', disk.read(0, 2 * BLOCK) == content_of(0) + content_of(1))


run_cases(checks, [mixed_versions])
checks.done()
