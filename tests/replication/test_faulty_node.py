#!/usr/bin/env python3
"""What becomes of the replicas when a node half works: the last ones stay in sync, a relapse is held down, and nothing is rebuilt early.
sim: yes"""
import contextlib
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.machines import make_machines
from kit.network import make_network

o = arguments(__doc__)
checks = Checks()
HOLD_DOWN_S = 10


@contextlib.contextmanager
def three_replicas(masters=1, servers=3):
    with make_machines(network) as machines, ReplicaCluster(o.dfs, 0, 0, ['-minReplicas=majority']) as s:
        machines.populate(s, masters, ['r1'] * servers)
        fids = s.up().requires('majority').put_together([b'old', b'doomed'], '002')
        yield s.converge(), *fids
    network.heal()


def in_sync(s, fid):
    """Including those whose OUT is deferred."""
    doc = s.sets()[volume_of(fid)]
    return {s.at(url) for url in doc.get('InSync') or doc['Full']}


def write_until_done(s, server, fid):
    s.wait('a write', lambda: server.write(fid, b'new') in (201, 204))


def a_faulty_leader_leaves_current_replicas_on_the_healthy_nodes(c):
    """The leader shares its node with one server, and only that reaches its gRPC port."""
    with three_replicas(masters=3) as (s, fid, doomed):
        leader, (own, *others) = s.leader(), s.volume_nodes
        for node in others + s.others(leader):
            simulation.drop_packets(node.host, leader.host, leader.grpc)
        time.sleep(4)
        own.delete(doomed)
        time.sleep(8)
        leader.kill()
        own.kill()
        c.equal('the healthy servers are in sync', in_sync(s, fid) - {own}, set(others))
        write_until_done(s, others[0], fid)
        c.equal('they serve reads and writes', others[1].read(fid), b'new')


def deletes_work_with_one_replica(c):
    with three_replicas(masters=3) as (s, fid, doomed):
        last, *others = s.volume_nodes
        began = time.monotonic()
        for node in others:
            simulation.drop_around(node.host)
        s.wait('the delete', lambda: last.delete(doomed) in (202, 404))
        c.ok('the delete waits only for the leases', time.monotonic() - began < 9, time.monotonic() - began)
        c.equal('the last replica serves', (last.read(fid), last.read(doomed)), (b'old', 404))


def one_node_takes_no_two_others_out(c):
    """The leader shares its host with one of five servers, and that host cannot call the other servers."""
    with make_machines(network) as machines, ReplicaCluster(o.dfs, 0, 0, ['-minReplicas=majority']) as s:
        machines.populate(s, 3, ['r1'] * 4)
        leader = s.up().leader()
        machines.equip(own := s.add_server('r1', leader.host))
        s.up().requires('majority')
        fid = s.put(b'old', '002', f'dataNode={own.volume}')
        others = set(s.converge().full(volume_of(fid))) - {own}
        for node in s.volume_nodes[:4]:
            for port in node.port, node.grpc:
                simulation.drop_packets(own.host, node.host, port)
        own.write(fid, b'lost')
        c.ok('a healthy server stays in sync', s.holds(lambda: in_sync(s, fid) & others, 12))
    network.heal()


def deletes_work_if_two_servers_cannot_be_called(c):
    with three_replicas() as (s, _, doomed):
        last, *others = s.volume_nodes
        for node in others:
            simulation.drop_packets(None, node.host, simulation.LISTENING_PORTS)
        s.wait('the delete', lambda: last.delete(doomed) in (202, 404), 20)
        c.equal('the file is gone', last.read(doomed), 404)


def volumes_are_created_without_a_server_that_cannot_be_called(c):
    with three_replicas() as (s, _, _):
        victim = s.volume_nodes[2]
        simulation.drop_packets(None, victim.host, victim.grpc)
        time.sleep(10)
        began = time.monotonic()
        fid = s.put(b'new', '002', 'collection=new')
        c.ok('the write does not wait', time.monotonic() - began < 3, time.monotonic() - began)
        c.equal('the server gets its replica all the same', len(s.converge().full(volume_of(fid))), 3)


def a_new_volume_does_not_wait_for_a_server_that_cannot_report_it(c, directories):
    """With two directories, the leader does not even know where that replica is."""
    with make_machines(network) as machines, ReplicaCluster(o.dfs, 0, 0, ['-minReplicas=majority', '-pulseSeconds=5']) as s:
        machines.populate(s, 1, ['r1'] * 3)
        for node in s.volume_nodes:
            machines.give_disks(node, ['hdd'] * directories)
        s.up().requires('majority').put(b'old', '002')
        (healthy, _, victim), leader = s.converge().volume_nodes, s.leader()
        simulation.drop_packets(victim.host, leader.host, leader.grpc)
        began = time.monotonic()
        fid, _ = s.assign('002', 'collection=new')
        write_until_done(s, healthy, fid)
        c.ok('the write waits only for its lease', time.monotonic() - began < 8, time.monotonic() - began)
        network.heal()
        c.equal('the server catches up', (len(s.converge().full(volume_of(fid))), victim.read(fid)), (3, b'new'))


def a_new_volume_whose_second_replica_is_reported_late_is_completed(c):
    """One server is excluded, and the heartbeats of another do not arrive while the leader creates volumes."""
    with make_machines(network) as machines, ReplicaCluster(o.dfs, 0, 0, ['-minReplicas=majority', '-pulseSeconds=5']) as s:
        machines.populate(s, 1, ['r1'] * 3)
        for node in s.volume_nodes:
            machines.give_disks(node, ['hdd'] * 2)
        fid = s.up().requires('majority').put(b'old', '002')
        (healthy, unheard, excluded), leader = s.converge().volume_nodes, s.leader()
        simulation.drop_packets(None, excluded.host, excluded.port)
        write_until_done(s, healthy, fid)
        simulation.drop_packets(unheard.host, leader.host, leader.grpc)
        for number in range(4):
            leader.assign(f'replication=002&collection=new{number}', 0.5)
        time.sleep(30)
        c.ok('volumes are created', new := set(unheard.made_dats()) - set(excluded.made_dats()))
        network.heal()
        s.wait('their third replicas', lambda: new <= set(excluded.made_dats()), 45)
        c.equal('all are in sync', {len(s.converge().full(x)) for x in new}, {3})


def fail_once(s, victim, fid):
    """Returns how long the victim takes to be in sync again."""
    simulation.drop_around(victim.host)
    write_until_done(s, next(v for v in s.volume_nodes if v is not victim), fid)
    network.heal()
    healed = time.monotonic()
    s.wait('the return', lambda: victim in in_sync(s, fid))
    return time.monotonic() - healed


def a_relapse_is_held_down(c):
    with three_replicas() as (s, fid, _):
        victim = s.volume_nodes[2]
        time.sleep(6)
        first, second, third = (fail_once(s, victim, fid) for _ in range(3))
        c.ok('the first return is immediate', first < HOLD_DOWN_S, first)
        c.ok('the time then doubles', HOLD_DOWN_S <= second < 2 * HOLD_DOWN_S <= third < 3 * HOLD_DOWN_S, (second, third))
        victim.kill()
        write_until_done(s, s.volume_nodes[0], fid)
        time.sleep(6)
        started = time.monotonic()
        victim.start()
        s.wait('the return', lambda: victim in in_sync(s, fid))
        c.ok('a restart is not delayed', time.monotonic() - started < HOLD_DOWN_S, time.monotonic() - started)


def the_hold_down_ends_when_puts_need_the_server(c):
    with three_replicas() as (s, fid, _):
        first, second, victim = s.volume_nodes
        time.sleep(6)
        for _ in range(3):
            fail_once(s, victim, fid)
        simulation.drop_around(victim.host)
        write_until_done(s, first, fid)
        network.heal()
        c.ok('it is held down', s.holds(lambda: victim not in in_sync(s, fid), HOLD_DOWN_S))
        second.kill()
        killed = time.monotonic()
        write_until_done(s, first, fid)
        c.ok('puts wait only for its backfill', time.monotonic() - killed < HOLD_DOWN_S, time.monotonic() - killed)


def a_server_that_goes_silent_in_its_backfill_is_expected_back(c):
    with three_replicas(servers=5) as (s, fid, _):
        *healthy, victim = s.full(volume_of(fid))
        simulation.drop_around(victim.host)
        write_until_done(s, healthy[0], fid)
        s.wait('a large write', lambda: healthy[0].write(fid, os.urandom(1 << 20)) in (201, 204))
        network.heal()
        for node in healthy:
            simulation.limit_link(node.host, victim.host, 1)
        s.wait('the backfill', lambda: s.sets()[volume_of(fid)]['Filling'])
        simulation.drop_around(victim.host)

        def members():
            doc = s.sets()[volume_of(fid)]
            return {s.at(url) for url in doc['Full'] + doc['Filling']}
        c.ok('nothing is rebuilt elsewhere', s.holds(lambda: members() <= {*healthy, victim}, 15), members())


if not simulation.ACTIVE:
    checks.skip_all('its faults exist only in the simulation')
with make_network() as network:
    run_cases(checks, [a_faulty_leader_leaves_current_replicas_on_the_healthy_nodes, one_node_takes_no_two_others_out,
                       deletes_work_with_one_replica, deletes_work_if_two_servers_cannot_be_called,
                       volumes_are_created_without_a_server_that_cannot_be_called,
                       *((a_new_volume_does_not_wait_for_a_server_that_cannot_report_it, n) for n in (1, 2)),
                       a_new_volume_whose_second_replica_is_reported_late_is_completed, a_relapse_is_held_down,
                       the_hold_down_ends_when_puts_need_the_server, a_server_that_goes_silent_in_its_backfill_is_expected_back])
checks.done()
