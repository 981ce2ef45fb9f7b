#!/usr/bin/env python3
"""A firewall forgets all connections, and every service resumes within seconds.  Loss and a pause cause no reconnect.
sim: yes"""
import contextlib
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, json_of, metric
from kit.every_service import BUCKETS, EveryService
from kit.network import make_network
from kit.pauses import bounded_pause, s3_client

PAUSE_MAX_S, WATCH_S = 9, 12
LOSS_PERCENT, BURSTS, BURST_S, CALM_S = 12, 7, 1.2, 1.6

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation drops single connections')


def generations():
    return {volume_id: x['Generation'] for volume_id, x in s.sets().items()}


def disconnections():
    return [metric(node.volume, 'SeaweedFS_volumeServer_master_disconnections') or 0 for node in s.nodes]


def clients():
    """The script's own connections are forgotten too, so each S3 operation opens one."""
    return s.clients_of(s.nodes) | {f'S3 at {x}': lambda number, x=x: s3_client(x.client(), BUCKETS)(number) for x in s.nodes}


@contextlib.contextmanager
def all_frozen(seconds):
    for node in s.nodes:
        node.freeze()
    time.sleep(seconds)
    yield
    for node in s.nodes:
        node.thaw()


def forget(c, nodes, frozen_s=0):
    with bounded_pause(c, s, network, clients(), PAUSE_MAX_S):
        before, broken = generations(), disconnections()
        with all_frozen(frozen_s):
            for node in nodes:
                simulation.forget_connections(node.host)
        time.sleep(WATCH_S)
        c.equal('no server has left a replica set', {x: generations()[x] for x in before}, before)
        c.ok('each stream is replaced at most once', all(0 < b - a <= len(s.nodes) for a, b in zip(broken, disconnections())))


def primaries():
    return {json_of(ask(node.master, '/dir/assign')[2]).get('url') for node in s.nodes for _ in range(3)}


def all_connections_are_forgotten(c):
    forget(c, s.nodes)
    c.equal('all masters name one primary for a while', len(primaries()), 1)
    time.sleep(WATCH_S)
    c.equal('then the servers take turns again', len(primaries()), len(s.nodes))


def calls_await_their_responses(c):
    """Their requests have been acknowledged, so only keepalives show the loss."""
    forget(c, s.nodes, frozen_s=0.5)


def loss_and_a_pause_break_no_stream(c):
    """TCP retransmits after 0.2, 0.6 and 1.4 s.  Steady loss may take all three, which looks like a forgotten connection
    (net/ack_watch.h).  So the loss comes in bursts that spare the third.  The S3 clients keep their connections, because a handshake
    is retransmitted after 1, 3 and 7 s, and the first two of those can fall into bursts."""
    before = disconnections()
    with bounded_pause(c, s, network, s.clients_of(s.nodes), PAUSE_MAX_S):
        host = s.followers()[0].host
        for _ in range(BURSTS):
            time.sleep(CALM_S)
            simulation.drop_around(host, LOSS_PERCENT)
            time.sleep(BURST_S)
            network.heal()
        with all_frozen(3):
            pass
    c.equal('broken heartbeat streams', disconnections(), before)


with make_network() as network, EveryService(o.dfs, network) as s:
    s.up().with_majority().add_clients()
    run_cases(checks, [all_connections_are_forgotten, calls_await_their_responses, loss_and_a_pause_break_no_stream])
checks.done()
