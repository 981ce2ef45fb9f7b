#!/usr/bin/env python3
"""tests/s3/test_faulty_gateway.py: one of three gateways half works.  It is excluded and not ready for as long as the fault lasts, and the
others are ready and serve all buckets within 15 s.
sim: yes"""
import concurrent.futures
import contextlib
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import NoResponse, ask, json_of
from kit.cluster import ReplicaCluster
from kit.hosts.clients import FAILURES
from kit.network import make_network
from kit.s3.servers import S3Gateway

BUCKETS = [f'bucket{i}' for i in range(6)]
FORM = {'Content-Type': 'application/x-www-form-urlencoded'}
LIMIT_S = 15
LASTS_S = 20
OUTAGE_S = 30  # for which a request waits for its partition
LARGE = {'x-amz-meta-padding': 'x' * 1900}


def together(action, items):
    with concurrent.futures.ThreadPoolExecutor(len(items)) as pool:
        list(pool.map(action, items))


def registers():
    return json_of(ask(s.leader().master, '/journal', 'POST', b'op=list', FORM)[-1])['registers']


def held_by(g):
    return [r['name'] for r in registers() if r.get('holder') and r['address'] == f'{g.host}:{g.peer_port}']


def readiness(g):
    status, *_, body = ask(g.s3, '/-/ready')
    return status, body.decode()


def write_all(g, headers=None):
    """One request at a time, so that a stalled bucket hides that the others work."""
    with g.client(timeout=5) as s3:
        for bucket in BUCKETS:
            def put(bucket=bucket):
                with contextlib.suppress(NoResponse):
                    return s3.put(bucket, 'k', b'x', headers).status == 200
            s.wait(f'a write through {g}', put)


def settle():
    s.wait('an even spread', lambda: all(len(held_by(g)) == 2 and readiness(g)[0] == 200 for g in gateways), 300)


def survives(c, fault, holds_first, headers=None):
    settle()
    victim = next(g for g in gateways if ('s3/0' in held_by(g)) == holds_first)
    healthy = [g for g in gateways if g is not victim]
    began = time.time()
    try:
        fault(victim, healthy)
        together(lambda g: write_all(g, headers), healthy)
        s.wait('its exclusion', lambda: not held_by(victim) and readiness(victim)[0] == 503)
        together(lambda g: write_all(g, headers), healthy)
        took_s = time.time() - began
        c.ok(f'the others serve in time, after {took_s:.1f} s', took_s < LIMIT_S)
        c.ok('it says why it is not ready', 'excluded' in readiness(victim)[1], readiness(victim))
        c.ok('and so does its log', victim.says('has excluded it'))
        c.ok('it holds nothing and only the others are ready while the fault lasts', s.holds(
            lambda: not held_by(victim) and [g for g in gateways if readiness(g)[0] == 200] == healthy, LASTS_S))
    finally:
        network.heal()
    s.wait('its readiness', lambda: readiness(victim)[0] == 200)
    write_all(victim, headers)


def no_inbound(victim, _):
    simulation.drop_packets(None, victim.host, victim.peer_port)


def no_outbound(victim, healthy):
    for g in healthy:
        simulation.drop_packets(victim.host, g.host, g.peer_port)


def small_mtu(victim, healthy):
    for g in healthy:
        simulation.limit_packet_size(g.host, victim.host)


def no_volume_server(victim, _):
    for server in s.volume_servers():
        network.cut(victim, server)


def its_peer_port_is_blocked(c):
    survives(c, no_inbound, holds_first=True)


def it_reaches_no_peer_port(c):
    survives(c, no_outbound, holds_first=False)


def large_packets_do_not_arrive(c):
    survives(c, small_mtu, holds_first=False, headers=LARGE)


def it_stores_nothing(c):
    survives(c, no_volume_server, holds_first=False)


def one_without_partitions_that_cannot_read_is_not_ready(c):
    with add_gateway('idle', '-ip=10.92.2.250').up() as g, g.client(timeout=60) as s3:  # with this address it gets no offers
        s3.put(BUCKETS[0], 'large', bytes(1 << 20)).must()
        no_volume_server(g, None)
        with contextlib.suppress(NoResponse):
            s3.get(BUCKETS[0], 'large')
        s.wait('its verdict', lambda: readiness(g)[0] == 503, LIMIT_S)
        c.ok('it says why', 'cannot read' in readiness(g)[1], readiness(g))
        network.heal()
        s.wait('its readiness without a request', lambda: readiness(g)[0] == 200, LIMIT_S)


def a_stalled_cluster_excludes_nobody(c):
    settle()
    before = {r['name']: r['epoch'] for r in registers()}
    for g in gateways:
        network.cut(g, s.volume_servers()[0])
    together(try_writes, gateways)
    network.heal()
    write_all(gateways[0])
    c.equal('no partition has moved', {r['name']: r['epoch'] for r in registers()}, before)


def try_writes(g):
    for bucket in BUCKETS:
        with contextlib.suppress(NoResponse), g.client(timeout=3) as s3:
            s3.put(bucket, 'k', b'x')


def requests_end_while_the_loop_of_the_partitions_hangs(c):
    """The loops that serve requests pass their calls to that one, as the relay loops of a file system do."""
    def status_of(client):
        with contextlib.suppress(*FAILURES):
            return client.get(BUCKETS[0], 'absent').status
    s.extras.append(g := add_gateway('two-loops', '-loops=2'))
    g.up()
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(4) as pool:
        clients = [stack.enter_context(g.client(timeout=OUTAGE_S + 5)) for _ in range(4)]
        c.equal('all connections work', {status_of(x) for x in clients}, {404})
        with simulation.stopped_thread(g.pid, 'dfs-s3'):
            statuses = list(pool.map(status_of, clients))
        c.equal('the requests get an error', set(statuses), {503})
    g.end()


def add_gateway(name, *options):
    g = S3Gateway(o.dfs, s.masters, [f'-partitions={len(BUCKETS)}', '-loops=1', *options], name=name, host=network.new_host())
    network.connect(g)
    return g


o = arguments(__doc__)
checks = Checks()
with make_network() as network, ReplicaCluster(o.dfs, masters=0, servers=0) as s:
    network.connect(s.add(network.new_host()))
    network.connect(s.add_server(host=network.new_host()))
    s.up()
    gateways = [add_gateway(f'g{i}') for i in (1, 2, 3)]
    s.extras += gateways
    with gateways[0].up().client() as admin:
        for name in BUCKETS:
            admin.create_bucket(name)
    together(S3Gateway.up, gateways[1:])
    run_cases(checks, [a_stalled_cluster_excludes_nobody, its_peer_port_is_blocked, it_reaches_no_peer_port, large_packets_do_not_arrive,
                       it_stores_nothing, one_without_partitions_that_cannot_read_is_not_ready,
                       requests_end_while_the_loop_of_the_partitions_hangs])
checks.done()
