#!/usr/bin/env python3
"""A new volume whose ids were assigned stays, although its plan is open because a response to AllocateVolume never arrives.
scale: full
sim: yes"""
import contextlib
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.machines import make_machines
from kit.network import make_network
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()


@contextlib.contextmanager
def lost_response(servers, replication):
    """Yields a cluster that has created volume 2 on its first two servers, its master, and the server whose response is lost.  A third
    server is down."""
    with make_machines(network) as machines, ReplicaCluster(o.dfs, 0, 0, ['-minReplicas=majority', '-repairDelay=1h']) as s:
        machines.populate(s, 1, ['r1'] * servers)
        master, mute = s.up()[0], s.volume_nodes[0]
        if servers > 2:
            s.with_majority()
        s.put(b'x', replication)  # the master now has a connection to each server
        for v in s.volume_nodes[2:]:
            v.end()
        network.cut(mute, master, [mute.grpc])  # its heartbeats use another port
        ask(master.master, f'/vol/grow?count=1&replication={replication}&collection=new', timeout=1)
        s.wait('the replicas', lambda: len(s.listed(2)) == 2)
        yield s, master, mute
        network.heal()


def assign_in_open_plan(c, s, replication):
    fid, _ = s.assign(replication, 'collection=new')
    c.ok('the id is in the new volume, whose plan is open', fid.startswith('2,') and s[0].group()['OpenPlans'], fid)
    return fid


def check_written(c, s, fid):
    network.heal()
    s.wait('the plan to be closed', lambda: s.leader().group()['OpenPlans'] == 0)
    c.ok('the id is written', eventually(lambda: s.volume_nodes[1].write(fid, b'y') == 201))


def an_assigned_id_outlasts_the_failed_call(c, servers, replication):
    """A degraded volume gets no replica set while its plan is open."""
    with lost_response(servers, replication) as (s, _, _):
        fid = assign_in_open_plan(c, s, replication)
        c.ok('both replicas stay', s.holds(lambda: all(2 in v.dats() for v in s.volume_nodes[:2]), 40))
        check_written(c, s, fid)


def an_assigned_id_outlasts_the_leader(c, servers, replication):
    with lost_response(servers, replication) as (s, master, mute):
        fid = assign_in_open_plan(c, s, replication)
        master.kill()
        mute.kill()
        network.heal()
        master.start()
        c.ok('the other replica stays', s.holds(lambda: 2 in s.volume_nodes[1].dats(), 45))
        mute.start()
        check_written(c, s, fid)


def no_id_is_assigned_during_a_rollback(c):
    """Neither server hears of the rollback, so the volume stays complete."""
    with lost_response(3, '002') as (s, master, _):
        network.cut(master, s.volume_nodes[1], [s.volume_nodes[1].grpc])
        network.cut(master, s.volume_nodes[0], [s.volume_nodes[0].grpc])
        c.ok('both replicas stay', s.holds(lambda: len(s.listed(2)) == 2, 40))
        c.ok('the volume gets no id', b'"2,' not in ask(master.master, '/dir/assign?replication=002&collection=new')[2])
        network.heal()
        c.ok('it is rolled back', eventually(lambda: not any(2 in v.dats() for v in s.volume_nodes[:2])))


def a_late_response_revives_no_volume(c):
    with make_machines(network) as machines, ReplicaCluster(o.dfs, 0, 0) as s:
        machines.populate(s, 3, ['r1'])
        s.up().put(b'x', '000')
        old, new, server = s.leader(), s.followers()[0], s.volume_nodes[0]

        def knows_it():
            return b'"url"' in ask(old.master, '/dir/lookup?volumeId=2')[2]
        network.cut(server, old, [server.grpc])
        ask(old.master, '/vol/grow?count=1&replication=000&collection=new', timeout=1)
        s.wait('the volume', knows_it)
        s.wait('the next leader', lambda: s.command('transfer', new.master) and s.leader() is new)
        s.wait('the deletion', lambda: ask(new.master, '/col/delete?collection=new') and 2 not in server.dats() and not knows_it())
        network.heal()
        c.ok('the old leader does not list it again', s.holds(lambda: not knows_it(), 20))


with make_network() as network:
    run_cases(checks, [*((case, *cluster) for case in (an_assigned_id_outlasts_the_failed_call, an_assigned_id_outlasts_the_leader)
                         for cluster in ((2, '001'), (3, '002'))), no_id_is_assigned_during_a_rollback,
                       a_late_response_revives_no_volume])
checks.done()
