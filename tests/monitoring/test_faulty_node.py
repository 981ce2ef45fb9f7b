#!/usr/bin/env python3
"""The status begins with a node that half works, folds the rest beneath it, and advises nothing against a healthy node.
SHOW=1 prints each status.
sim: yes"""
import contextlib
import json
import os
import pathlib
import re
import sys
import time
import unittest.mock

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import NoResponse, ask, metric
from kit.every_service import EveryService
from kit.keys import write_private
from kit.network import make_network
from kit.security.deployment import secured
from kit.system import json_in, run, temp_dir

SETTLE_S = 20
RESPONSE_S = 3

o = arguments(__doc__)
checks = Checks()


@contextlib.contextmanager
def healed():
    """The cases share the cluster, because its start is most of their cost."""
    cluster.wait('a healthy status', lambda: time.sleep(2) or cluster.ask_leader('/cluster/health').get('Status') == 0,
                 explain=lambda: command(cluster.nodes, 'status')[1])
    try:
        yield cluster
    finally:
        network.heal()


def write(node, seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        with contextlib.suppress(NoResponse), node.client(timeout=2) as s3:
            s3.put('first', 'key', bytes(64 << 10))
        time.sleep(2)


def command(masters, *words):
    return run([o.dfs, *words, '-master=' + ','.join(n.master for n in masters)])


def status(masters):
    """(exit status, text)"""
    result = command(masters, 'status')
    if os.environ.get('SHOW'):
        print(result[1])
    return result


def names(text, node):
    return re.search(re.escape(node.host) + r'\b', text) is not None


def check_report(c, s, victim, evidence):
    healthy = s.others(victim)
    write(healthy[0], SETTLE_S)
    began = time.monotonic()
    code, text = status([victim, *healthy])
    c.ok('the status responds soon, although the node is its first master', time.monotonic() < began + RESPONSE_S)
    c.ok('it begins with the node', code == 1 and text.startswith(f'The node {victim.volume} is '), text)
    c.ok(f'and with the evidence: {evidence}', re.search(evidence, text.split('\n')[0]), text)
    c.equal('there is one problem', len(re.findall('^(AT RISK|UNREADABLE)', text, re.M)), 1)
    findings = json.loads(command(healthy, 'status', '-json')[1])['Findings']
    c.equal('the JSON begins with it too', [f['Server'] for f in findings if f.get('FaultyNode')], [findings[0]['Server']])
    advice = ' '.join(f['Advice'] for f in findings if f['Severity'] != 'fine' or f.get('Consequence'))
    c.ok('nothing is to be started, drained or removed', not re.search('Start |dfs node rm', advice), advice)
    c.ok('no advice names a healthy node', not any(names(advice, n) for n in healthy), advice)
    return text


def check_other_views(c, s, victim):
    healthy = s.others(victim)
    problems = {n['Node']: n['Problem'] for n in json_in(command(healthy, 'node', 'ls', '-json')[1])['Nodes'] if 'Problem' in n}
    c.equal('the list of nodes blames only that node', problems, {victim.volume: 'faulty'})
    c.equal('only that node may be stopped', [command(healthy, 'ok-to-stop', n.volume)[0] for n in (victim, *healthy)], [0, 1, 1])
    for node in healthy:
        first = re.search("id='health'.*?<p>(.*?)</p>", ask(node.master, '/')[2].decode(), re.S)[1]
        c.ok(f'the page of {node} begins with it', first.startswith('The node'), first)
        c.equal('its metric counts it', metric(node.master, 'dfs_cluster_faulty_nodes'), 1)


def block(node, *ports):
    for port in ports:
        simulation.drop_packets(None, node.host, port)


def the_ports_of_a_volume_server_are_blocked(c):
    with healed() as s:
        victim = s.followers()[0]
        block(victim, victim.vport, victim.vgrpc)
        text = check_report(c, s, victim, f'port ({victim.vport}|{victim.vgrpc})')
        c.ok('it says which roles the node has lost', 'is excluded from writes' in text, text)
        check_other_views(c, s, victim)
        victim.kill()
        s.wait('the finding of a dead node', lambda: command(s.nodes, 'status')[1].startswith(f'The volume server {victim.volume} is down'))
        c.ok('once it is turned off, it is to be started', 'Start it again' in status(s.nodes)[1])
        victim.start()
    with healed() as s:
        c.equal('the metric ends with the fault', metric(s.leader().master, 'dfs_cluster_faulty_nodes'), 0)


def a_node_reaches_no_other_volume_server(c):
    with healed() as s:
        victim = s.followers()[0]
        for other in s.others(victim):
            for port in other.vport, other.vgrpc:
                simulation.drop_packets(victim.host, other.host, port)
        text = check_report(c, s, victim, r'no response from \S+:\d+')
        c.ok('its complaints name no healthy server', 'cannot reach the volume server 1' not in text, text)
        check_other_views(c, s, victim)


def a_node_is_not_heard_by_the_leader(c):
    with healed() as s:
        victim = s.followers()[0]
        for other in s.others(victim):
            simulation.drop_packets(victim.host, other.host, other.grpc)
        check_report(c, s, victim, 'hear')
        check_other_views(c, s, victim)


def a_node_blocks_the_port_of_its_holder(c):
    with healed() as s:
        holder = s.ask_leader('/cluster/health')['S3']['Holders'][0]['Address']
        victim = next(n for n in s.nodes if names(holder, n))
        block(victim, victim.peer_port)
        check_report(c, s, victim, str(victim.peer_port))
        check_other_views(c, s, victim)


def a_node_drops_large_packets(c):
    with healed() as s:
        victim = s.followers()[0]
        simulation.limit_packet_size(victim.host, None)
        simulation.limit_packet_size(None, victim.host)
        check_report(c, s, victim, 'small packets')
        check_other_views(c, s, victim)


def a_node_has_another_key(c):
    with healed() as s:
        victim, directory = s.followers()[0], temp_dir()
        settings = pathlib.Path(os.environ['WEED_CONFIG_DIR'], 'security.toml').read_text()
        write_private(f'{directory}/cluster.key', 'a5' * 32)
        write_private(f'{directory}/security.toml', re.sub('key_file = .*', f'key_file = "{directory}/cluster.key"', settings))
        with unittest.mock.patch.dict(victim.env, WEED_CONFIG_DIR=directory):
            victim.restart()
        check_report(c, s, victim, 'key')
        check_other_views(c, s, victim)
        victim.restart()


def a_node_has_a_stopped_writer(c):
    with healed() as s:
        victim = s.followers()[0]
        with simulation.stopped_thread(victim.p.pid, 'dfs-writer-0'):
            check_report(c, s, victim, 'writer')


def a_node_flaps(c):
    with healed() as s:
        victim = s.followers()[0]
        for _ in range(3):
            simulation.drop_around(victim.host)
            write(s.others(victim)[0], 6)
            network.heal()
            write(s.others(victim)[0], 4)
        text = status(s.nodes)[1]
        c.ok('the hold-down is explained', re.match(rf'The node {victim.volume} is held down, .* must first work for \d+ s', text), text)


def a_node_and_another_are_faulty(c):
    with healed() as s:
        for node in s.followers():
            block(node, node.vport, node.vgrpc)
        write(s.leader(), SETTLE_S)
        code, text = status(s.nodes)
        c.ok('nothing is to be started or drained', code != 0 and not re.search('Start |drain', text), text)
        c.ok('it says that two look faulty', re.search('2 nodes look faulty|a second node looks faulty', text), text)


def the_first_master_hangs_and_the_leader_is_not_listed(c):
    with healed() as s:
        leader, (first, second) = s.leader(), s.followers()
        first.freeze()
        began = time.monotonic()
        text = status([first, second])[1]
        c.ok('the status responds soon', time.monotonic() < began + RESPONSE_S, time.monotonic() - began)
        first.thaw()
        c.ok('with the view of the leader', f'Reported by {leader.master}' in text, text)


def a_leader_that_hears_no_server_suspects_itself(c):
    with healed() as s:
        leader, seen = s.leader(), []
        block(leader, leader.grpc)
        for _ in range(SETTLE_S):
            time.sleep(0.7)
            seen.append(leader.get('/cluster/health'))
        own = [x for x in seen if x['Summary'].startswith(f'The leader {leader.master} is probably the faulty node')]
        if own and os.environ.get('SHOW'):
            print(json.dumps(own[-1]['Findings'], indent=1))
        c.ok('it says so, unless it has resigned first', own or s.leader() is not leader)
        blamed = [f for x in seen for f in x['Findings'] if any(f['Server'] == n.volume for n in s.others(leader)) and f['Advice']]
        c.equal('it never advises anything against the others', blamed[:1], [])
        c.equal('nor a removal', [f for x in seen for f in x['Findings'] if 'dfs node rm' in f['Advice']][:1], [])


with make_network() as network, secured(o.dfs, network), EveryService(o.dfs, network).up() as cluster:
    cluster[0].client().create_bucket('first')
    write(cluster[0], 1)
    run_cases(checks, [the_ports_of_a_volume_server_are_blocked, a_node_reaches_no_other_volume_server,
                       a_node_is_not_heard_by_the_leader, a_leader_that_hears_no_server_suspects_itself,
                       a_node_drops_large_packets, a_node_has_another_key, a_node_has_a_stopped_writer, a_node_flaps,
                       a_node_and_another_are_faulty, a_node_blocks_the_port_of_its_holder,
                       the_first_master_hangs_and_the_leader_is_not_listed])
checks.done()
