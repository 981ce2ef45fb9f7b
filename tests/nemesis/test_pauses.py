#!/usr/bin/env python3
"""A partial failure pauses the clients of three nodes no longer than a dead node does.  Blobs, S3, a disk and a mount are written
throughout each fault and the recovery from it.
sim: yes"""
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.every_service import EveryService
from kit.network import make_network
from kit.pauses import bounded_pause

FAULT_S = 18
PAUSE_MAX_S = 8
SLOW_TOTAL_MAX_S = 12  # a fault must not cause one short pause after another either

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the limits hold only in simulated time')


def measured(c, nodes, pause_max_s=PAUSE_MAX_S):
    """Encloses a fault.  The clients use the gateways of `nodes`."""
    return bounded_pause(c, s, network, s.clients_of(nodes), pause_max_s, SLOW_TOTAL_MAX_S)


def node_as(role):
    return dict(zip(['leader', 'follower', 'other'], [s.leader(), *s.followers()]))[role]


def dead_node(c, role):
    node = node_as(role)
    with measured(c, s.others(node)):
        node.freeze()
        time.sleep(FAULT_S)
        node.thaw()


def broken_link(c, sender, direction, receiver):
    a, b = node_as(sender), node_as(receiver)
    with measured(c, s.nodes):
        network.cut(a, b)
        if direction == 'and':
            network.cut(b, a)
        time.sleep(FAULT_S)


def closed_port(c):
    """A firewall drops the replicated writes of one node to another."""
    a, b = s.followers()
    with measured(c, s.nodes):
        network.cut(a, b, [b.vport])
        time.sleep(FAULT_S)


def return_before_the_name(c):
    """A node restarts, and can call its peers before they can call it."""
    node = node_as('follower')
    peers = s.others(node)
    with measured(c, peers, pause_max_s=2):
        node.end()
        for peer in peers:
            network.cut(peer, node, [*node.ports, node.raft, node.peer_port])
        time.sleep(5)
        node.start()
        time.sleep(FAULT_S)


def bad_array(c, fault):
    with measured(c, s.nodes), node_as('follower').array.fault(fault):
        time.sleep(FAULT_S)


LINKS = [('follower', 'and', 'other'), ('follower', 'to', 'other'), ('leader', 'and', 'follower'), ('leader', 'to', 'follower'),
         ('follower', 'to', 'leader')]
with make_network() as network, EveryService(o.dfs, network) as s:
    s.up().with_majority().add_clients()
    run_cases(checks, [(bad_array, 'slow'), (bad_array, 'hanging'), *((broken_link, *link) for link in LINKS), closed_port,
                       return_before_the_name, (dead_node, 'follower'), (dead_node, 'leader')])
checks.done()
