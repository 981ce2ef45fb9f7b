#!/usr/bin/env python3
"""A dfs master that takes over SeaweedFS's volumes keeps -minReplicas all, although its own directory is new.
tier: slow"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import MASTER_OPTIONS, SERVER_OPTIONS
from kit.mixed import MixedCluster

o = arguments(__doc__)
checks = Checks()

with MixedCluster(o.dfs, 'weed', ['weed']).up() as s:
    master, migrated = s[0], s.volume_nodes[0]
    fid = s.put(b'x', '000')
    migrated.end()
    master.wipe()
    master.dfs, master.options = o.dfs, list(MASTER_OPTIONS)
    migrated.dfs, migrated.options, migrated.weed = o.dfs, list(SERVER_OPTIONS), None
    master.start()
    s.bring_up(s.add_server(), s.add_server())
    s.bring_up(migrated)
    s.wait('the file', lambda: migrated.read(fid) == b'x')
    checks.ok('the third server does not make it a new cluster',
              s.converge().holds(lambda: s.wait('the group', master.group)['MinReplicas'] == 'all', 1))
    checks.ok('nor does it begin to balance', s.wait('the note', lambda: 'Automatic balancing is off' in s.command('status')[1]))
checks.done()
