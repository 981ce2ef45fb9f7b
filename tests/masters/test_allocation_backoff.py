#!/usr/bin/env python3
"""However long a server could not create volumes, assigns succeed within 10 s of its recovery.
sim: yes"""
import os
import resource
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.health import HealthCheck

FAULT_S, RECOVERY_S = 40, 10

o = arguments(__doc__)
c = Checks()
if not simulation.ACTIVE:
    c.skip_all('the limit holds only in simulated time')

with ReplicaCluster(o.dfs, 1, 1).up() as s:
    master, pid = s[0], s.volume_nodes[0].pid
    HealthCheck(c, s).fine()  # the master's pings then have a connection
    limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    c.ok('assigns fail while the server cannot open a file', s.holds(lambda: 'fid' not in master.assign(), FAULT_S))
    last_id = master.status()['MaxVolumeId']
    c.ok('they use up few volume ids', last_id < FAULT_S / 2, last_id)
    s.wait('another attempt', lambda: master.assign() and master.status()['MaxVolumeId'] > last_id)
    time.sleep(0.5)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
    recovered_at = time.monotonic()
    s.put(b'x', '000')
    took_s = time.monotonic() - recovered_at
    c.ok(f'a write succeeds within {RECOVERY_S} s', took_s <= RECOVERY_S, took_s)
c.done()
