#!/usr/bin/env python3
"""An assign that asks for a data center, a rack or a server names a server there, whichever master responds.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster

ASSIGNS = 40

o = arguments(__doc__)
c = Checks()


def named_servers(master, query):
    return {master.assign('replication=110&' + query).get('url') for _ in range(ASSIGNS)}


with ReplicaCluster(o.dfs, 3, ['dc1/r22', 'dc1/r2', 'dc2/r222']).up() as s:
    first, second, far = (node.volume for node in s.volume_nodes)
    s.put(b'x', '110')
    s.converge()
    expected = {'dataCenter=dc1': {first, second}, 'dataCenter=dc2': {far}, 'rack=r2': {second}, f'dataNode={first}': {first}}
    for role, master in ('leader', s.leader()), ('follower', s.followers()[0]):
        for query, servers in expected.items():
            c.equal(f'the {role} with {query}', named_servers(master, query + '&dataSize=20000'), servers)
            c.ok('also for small files, which are kept together', (named := named_servers(master, query + '&dataSize=1')) <= servers, named)
    c.equal('without a filter all replicas take turns', named_servers(s.leader(), 'dataSize=20000'), {first, second, far})
    error = s.leader().assign('rack=r')['error']
    c.equal('an unknown rack gets the names of all', set(error.partition('known: ')[2].split(', ')), {'r2', 'r22', 'r222'})
c.done()
