#!/usr/bin/env python3
"""Many small replicated writes get one volume and one primary at a time, from every source of ids, and large ones are spread.
sim: yes
tier: slow"""
import contextlib
import itertools
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import Client, ask, form, json_of, split_fid
from kit.cluster import ReplicaCluster

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation keeps a rate of assigns on every machine')
TURN_S = 0.05  # WRITE_TURN_MS
SMALL, LARGE = 'dataSize=1000', 'dataSize=20000'


def make_busy():
    """Also gives the layout the time to grow."""
    for _ in range(16):
        s.assign('002', 'count=100&' + SMALL)
        time.sleep(0.1)


def assigns(node, query, turns=8):
    """The volume and the primary of ten assigns in each turn.  Those of the first four turns let a follower get its blocks."""
    found, began = [], time.monotonic()
    with contextlib.closing(Client(node.master)) as client:
        for i in range(10 * (4 + turns)):
            time.sleep(max(0, began + i * TURN_S / 10 - time.monotonic()))
            response = json_of(client('GET', '/dir/assign?replication=002&' + query)[2])
            found.append((split_fid(response['fid'])[0], response['url']))
    return found[40:]


def stays(found):
    return [len(list(run)) for _, run in itertools.groupby(found)]


def check_masters(c, volumes_least, volumes_most):
    make_busy()
    for role, master in ('leader', s.leader()), ('follower', s.followers()[0]):
        for size, query in ('small', SMALL), ('unknown', ''):
            found = assigns(master, query)
            c.ok(f'the {role} keeps files of {size} size together', len(stays(found)) <= 16, found)
            c.ok(f'in {volumes_least} to {volumes_most} volumes', volumes_least <= len({x for x, _ in found}) <= volumes_most, found)
            c.ok('and leaves each primary soon', max(stays(found)) <= 30 and len({x for _, x in found}) >= 3, found)
        found = assigns(master, LARGE)
        c.ok(f'the {role} spreads large files', len(stays(found)) > 40 and len({x for x, _ in found}) > 1, found)


def upload(address):
    """Returns the volume."""
    time.sleep(0.01)
    return split_fid(json_of(ask(address, '/submit?replication=002', 'POST', *form(b'x'))[2])['fid'])[0]


def three_servers(c):
    for name, addresses in ('volume servers', [x.volume for x in s.volume_nodes] * 4), ('a master', [s.leader().master] * 12):
        make_busy()
        c.equal(f'the volumes of uploads without an id to {name}', len(set(map(upload, addresses))), 1)
    check_masters(c, 1, 1)


def five_servers(c):
    for _ in range(2):
        s.add_server('dc1/r1')
    s.up()
    check_masters(c, 3, 8)


def a_stopped_primary(c):
    gone = s.assign('002', SMALL)[1]
    gone.end()
    c.ok('it is not named again', gone.volume not in {url for _, url in assigns(s.leader(), SMALL)})


with ReplicaCluster(o.dfs, 3, ['dc1/r1'] * 3, ['-growth.copy3=0', '-volumeSizeLimitMB=256']).up() as s:
    run_cases(checks, [three_servers, five_servers, a_stopped_primary])
checks.done()
