#!/usr/bin/env python3
"""A new cluster gives its file systems the newest format, even if its first gateway fails before it has stored anything.
sim: yes"""
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments
from kit.client import metric
from kit.cluster import ReplicaCluster
from kit.fs.servers import FsGateway
from kit.system import free_port

o = arguments(__doc__)
c = Checks()
if not simulation.ACTIVE:
    c.skip_all('only the simulation can stop a gateway before its first write')
DELAY_MS = 600  # so that the first record is still on its way when the gateway's metric shows the partition
metrics_port = free_port()


def holds_partition():
    return first.listens(metrics_port) and metric(f'127.0.0.1:{metrics_port}', 'dfs_fs_held_partitions') != 0


with ReplicaCluster(o.dfs, servers=1).up(0) as s:
    server = s.servers()[0]
    simulation.impair_link('127.0.0.1', server.host, server.port, DELAY_MS)
    with FsGateway(o.dfs, s.masters, [f'-metricsPort={metrics_port}'], name='first').start() as first:
        first.wait('the first holder', holds_partition)
    server.kill()  # the gateway's first record is still on its way
    simulation.control.sim_heal_links()
    server.start()
    with FsGateway(o.dfs, s.masters, name='second').up() as second:
        c.equal('the format', json.loads(second.must('info', second.create('home'), '-json'))['Format'], 3)
c.done()
