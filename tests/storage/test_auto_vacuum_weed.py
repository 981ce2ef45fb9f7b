#!/usr/bin/env python3
"""The master's periodic vacuum drives SeaweedFS's replica of a volume, while a dfs server vacuums its own replica by itself.
tier: slow"""
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, seed_of
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.system import weed_binary


def is_vacuumed(server, volume_id):
    with open(server.dats()[volume_id], 'rb') as f:
        return any(f.read(6)[4:])  # the revision


o = arguments(__doc__)
c = Checks()
with ReplicaCluster(o.dfs, master_options=['-vacuumIntervalSeconds=1', '-garbageThreshold=0.3', '-pulseSeconds=5']) as s:
    ours, theirs = s.volume_nodes
    theirs.become_weed(weed_binary())
    data = random.Random(seed_of('vacuum')).randbytes(1000)
    fid = s.up().put(data)
    volume_id, garbage = volume_of(fid), f'{fid}_50'
    s.wait('a write', lambda: any(v.write(garbage, bytes(9000)) in (201, 204) for v in s.listed(volume_id)))
    s.wait('a delete', lambda: any(v.delete(garbage) in (202, 404) for v in s.listed(volume_id)))
    s.wait('both', lambda: is_vacuumed(ours, volume_id) and is_vacuumed(theirs, volume_id))
    c.ok('ours did it by itself', 'VacuumVolume' not in ours.log_text())
    c.ok('the file is there', ours.read(fid) == theirs.read(fid) == data)
c.done()
