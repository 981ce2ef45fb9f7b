#!/usr/bin/env python3
"""A leader that half works loses its office to a healthy master, and a healthy one keeps it.
sim: yes"""
import contextlib
import os
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.checks import Checks, arguments, run_cases
from kit.cluster import Cluster
from kit.network import make_network
from kit.security.deployment import secured
from kit.security.machines import give_key

HAND_OVER_S, SITE_WAIT_S, PATROL_CHECK_S, TIMEOUT_S = 8, 30, 180, 1
MASTER_LOOP, RAFT_THREAD = 'dfs-master', 'dfs-m-raft'


@contextlib.contextmanager
def cluster(count=3, kind='server', sites='', has_tls=False, last_program=None):
    """Only node a of `sites` is preferred."""
    prefix = '-master.' if kind == 'server' else '-'
    with (make_network() as network, secured(o.dfs, network) if has_tls else contextlib.nullcontext(),
          Cluster(o.dfs, 0, kind, ['-volume.loops=1', '-master.defaultReplication=002'] if kind == 'server' else []) as s):
        s.network = network
        for _ in range(count):
            network.connect(s.add(network.new_host()))
        for _ in range(3 if kind == 'master' else 0):
            network.connect(s.add_server(host=network.new_host()))
        if s.volume_nodes:  # they would all copy one master's dfs.key, and the status would report them as clones
            give_key(s.nodes, s.volume_nodes)
        for node, site in zip(s.nodes, sites):
            node.options += [f'-dataCenter={site}', f'{prefix}leaderDataCenter=a']
        s[-1].dfs = last_program or o.dfs
        s.up()
        await_health(s)
        yield s


def await_health(s):
    s.wait('a healthy status', lambda: s.ask_leader('/cluster/health').get('Status') == 0,
           explain=lambda: str(s.ask_leader('/cluster/health').get('Findings')))


def claims_to_lead(node):
    return node.status(TIMEOUT_S).get('IsLeader')


def seconds_until_replaced(s, victim):
    began = time.monotonic()
    while not any(map(claims_to_lead, s.others(victim))) and time.monotonic() < began + 3 * HAND_OVER_S:
        time.sleep(0.2)
    return time.monotonic() - began


def term(node):
    return node.group()['Term']


def hand_to(s, node):
    s.wait(f'{node} to lead', lambda: s.command('transfer', node.master) and s.leader_now() is node)


def failed_check(node, victim):
    findings = node.get('/cluster/health').get('Findings', [])
    return next((f for f in findings if 'fails the checks' in f['What'] and f['Server'] == victim.master), None)


@contextlib.contextmanager
def fault(s, node, name):
    """Yields a pattern for the evidence."""
    with contextlib.ExitStack() as stack:
        stack.callback(s.network.heal)
        if name == 'mtu':
            for other in s.others(node) + s.volume_nodes:
                simulation.limit_packet_size(other.host, node.host)
                simulation.limit_packet_size(node.host, other.host)
            s.others(node)[0].get('/dir/status?padding=' + 'x' * 2000, TIMEOUT_S / 10)  # an idle cluster sends nothing large
            yield 'large packets'
        elif name == 'large responses':
            for other in s.others(node):
                simulation.limit_packet_size(node.host, other.host)
            s.volume_nodes[0].kill()  # the leader then asks for checks
            stack.callback(s.start)
            yield f'ports {node.port} and {node.grpc} small packets pass'
        elif name == 'loop':
            stack.enter_context(simulation.stopped_thread(node.pid, MASTER_LOOP))
            yield 'loop does not respond'
        else:
            port = {'http': node.port, 'grpc': node.grpc}[name]
            simulation.drop_packets(None, node.host, port)
            yield f'port {port} no connection'


def flap(s, node, times):
    for _ in range(times):
        simulation.drop_around(node.host)
        time.sleep(2)
        s.network.heal()
        time.sleep(2)


def a_faulty_leader_is_replaced(c, count, kind, *names, has_tls=False):
    with cluster(count, kind, has_tls=has_tls) as s:
        for name in names:
            victim = s.leader()
            healthy = s.others(victim)[0]
            with fault(s, victim, name) as evidence:
                seconds = seconds_until_replaced(s, victim)
                c.ok(f'{name}: after {seconds:.1f} s', seconds < HAND_OVER_S)
                before = term(healthy)
                found = s.wait('the finding', lambda healthy=healthy, victim=victim: failed_check(healthy, victim), 10)
                c.ok(f'{name}: a finding has the evidence', found['Severity'] != 'fine' and re.search(evidence, found['What']), found)
                time.sleep(15)
                c.equal(f'{name}: the successor stays', term(healthy), before)
            await_health(s)


def also_with_tls(c):
    a_faulty_leader_is_replaced(c, 3, 'server', 'mtu', 'http', 'grpc', 'loop', has_tls=True)


def also_with_five_masters(c):
    a_faulty_leader_is_replaced(c, 5, 'master', 'grpc', 'mtu')


def closed_ports_of_most_servers_blame_no_leader(c, count):
    """The first leader cannot tell them from a firewall of its own, so it may hand over once."""
    with cluster() as s:
        first = s.leader()
        s.wait('a replicated volume', lambda: 'fid' in first.assign())
        for node in [*s.others(first), first][:count]:
            simulation.drop_packets(None, node.host, node.vgrpc)
        time.sleep(30)
        before = term(first)
        time.sleep(60)
        c.equal('the leadership comes to rest', term(first), before)
        findings = s.leader().get('/cluster/health')['Findings']
        c.equal('no node is blamed for its own calls', [f['What'] for f in findings if 'ports of most' in f['What']], [])


def also_with_a_verdict_on_the_leader(c):
    with cluster() as s:
        victim = s.leader()
        s.wait('a replicated volume', lambda: 'fid' in victim.assign())
        time.sleep(5)
        for port in victim.vport, victim.vgrpc:
            simulation.drop_packets(None, victim.host, port)
        for node in s.others(victim):
            node.write(victim.assign()['fid'], b'x', TIMEOUT_S)
        seconds = seconds_until_replaced(s, victim)
        c.ok(f'it is replaced after {seconds:.1f} s', seconds < 2 * HAND_OVER_S)


def also_with_a_fault_that_follows_the_leader(c):
    with cluster(kind='master') as s:
        seconds = []
        for _ in range(4):
            with fault(s, victim := s.leader(), 'http'):
                seconds.append(seconds_until_replaced(s, victim))
        c.ok('the wait doubles from leader to leader', seconds[0] + 5 < seconds[3] < 2 * HAND_OVER_S, seconds)
        time.sleep(125)
        with fault(s, victim := s.leader(), 'http'):
            c.ok('and is short again after a calm time', seconds_until_replaced(s, victim) < HAND_OVER_S)


def a_leader_without_its_raft_thread_says_so(c):
    with cluster() as s:
        victim = s.leader()
        with simulation.stopped_thread(victim.pid, RAFT_THREAD):
            time.sleep(4)
            c.equal('the masters that claim to lead', [claims_to_lead(victim), sum(map(claims_to_lead, s.others(victim)))], [False, 1])
            c.ok('it gives the reason', 'Raft thread' in victim.told(), victim.told())
        hand_to(s, victim)
        c.ok('it can lead again', s.wait('an id', lambda: 'fid' in victim.assign()))


def a_follower_with_a_closed_port_is_found(c):
    with cluster(kind='master') as s:
        time.sleep(20)  # the leader's first round has ended
        leader, victim = s.leader(), s.followers()[-1]
        with fault(s, victim, 'http') as evidence:
            found = s.wait('the finding', lambda: failed_check(leader, victim), 20)
            c.ok('it has the evidence', re.search(evidence, found['What']), found)
        await_health(s)


def also_with_a_small_mtu_in_an_idle_cluster(c):
    with cluster(kind='master') as s:
        time.sleep(20)
        leader, victim = s.leader(), s.followers()[-1]
        for other in s.others(victim):
            simulation.limit_packet_size(other.host, victim.host)
        time.sleep(2 * PATROL_CHECK_S)
        c.ok('a finding has the evidence', 'large packets' in s.wait('the finding', lambda: failed_check(leader, victim), 10)['What'])


def also_with_a_preferred_master_that_fails(c):
    with cluster(kind='master', sites='abc') as s:
        preferred, other, _ = s.nodes
        hand_to(s, other)
        before = term(other)
        with fault(s, preferred, 'grpc'):
            time.sleep(2 * SITE_WAIT_S + 5)
            c.equal('it does not get the leadership', term(other), before)
        s.wait('the preferred master to lead', lambda: claims_to_lead(preferred), 2 * SITE_WAIT_S + 15)
        with fault(s, preferred, 'http'):
            c.ok('it loses it by a fault', seconds_until_replaced(s, preferred) < HAND_OVER_S)
            before = term(other)
            time.sleep(2 * SITE_WAIT_S + 5)
            c.equal('and does not get it back', term(other), before)


def the_leader_stays(c):
    with cluster(kind='master') as s:
        leader = s.leader()
        first, second = s.others(leader)

        def one_follower_complains():
            for port in leader.port, leader.grpc:
                simulation.drop_packets(first.host, leader.host, port)

        def none_is_better():
            for node in s.nodes:
                for other in s.others(node):
                    simulation.drop_packets(other.host, node.host, node.port)

        def a_slow_link_while_a_server_is_lost():
            for node in first, second:
                s.network.delay(node, leader, 100)
                s.network.delay(leader, node, 100)
            s.volume_nodes[0].kill()

        def pauses_of_all_nodes():
            for seconds in 1.2, 1.5, 4:
                for node in s.everybody():
                    node.freeze()
                time.sleep(seconds)
                for node in sorted(s.everybody(), key=lambda x: x is leader):
                    time.sleep(0.05)
                    node.thaw()
                time.sleep(2)

        def a_follower_flaps():
            flap(s, first, 5)

        def a_follower_loses_packets():
            simulation.drop_around(first.host, 30)

        def a_little_loss_during_checks():
            """The Raft port is spared, because the simulated TCP recovers small writes more slowly than Linux does."""
            for port in leader.port, leader.grpc:
                simulation.drop_packets(None, leader.host, port, 10)
            for _ in range(5):
                s.volume_nodes[1].restart()
                time.sleep(2)

        for event in (pauses_of_all_nodes, a_follower_flaps, a_follower_loses_packets, one_follower_complains, none_is_better,
                      a_little_loss_during_checks, a_slow_link_while_a_server_is_lost):
            hand_to(s, leader)
            before = term(leader)
            event()
            time.sleep(15)
            s.network.heal()
            c.equal(event.__name__.replace('_', ' '), term(leader), before)
            s.wait('the checks to pass', lambda: not any(failed_check(leader, node) for node in s.nodes))
            time.sleep(5)


def also_with_an_unsteady_leader(c):
    with cluster(kind='master') as s:
        victim = s.leader()
        flap(s, victim, 1)
        before = term(s.leader())
        flap(s, victim, 5)
        c.ok('after flapping', s.leader() is not victim and term(s.leader()) == before)
        victim = s.settled()
        simulation.drop_around(victim.host, 30)
        seconds = seconds_until_replaced(s, victim)
        c.ok(f'with a loss of 30 % it is replaced after {seconds:.1f} s', seconds < HAND_OVER_S)
        time.sleep(1)
        before = term(s.leader(s.others(victim)))
        time.sleep(20)
        c.equal('and its successor stays', term(s.leader(s.others(victim))), before)


os.environ['OPENSSL_CONF'] = os.devnull  # a system's own choice of curves can make the handshakes several times as expensive
o = arguments(__doc__)
checks = Checks()
pace.economize()
run_cases(checks, [(a_faulty_leader_is_replaced, 3, 'master', 'large responses', 'grpc', 'loop'), a_leader_without_its_raft_thread_says_so,
                   a_follower_with_a_closed_port_is_found, also_with_a_small_mtu_in_an_idle_cluster,
                   the_leader_stays, also_with_an_unsteady_leader, also_with_tls, also_with_five_masters, also_with_a_verdict_on_the_leader,
                   *((closed_ports_of_most_servers_blame_no_leader, count) for count in (2, 3)),
                   also_with_a_fault_that_follows_the_leader, also_with_a_preferred_master_that_fails])
checks.done()
