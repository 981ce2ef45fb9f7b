#!/usr/bin/env python3
"""A partial failure pauses the clients of three nodes no longer than a dead node does.  Blobs, S3, a disk and a mount are written
throughout each fault and the recovery from it.
sim: yes"""
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, simulation
from kit.checks import Checks, arguments, run_cases
from kit.fs.faults import DrivenMount
from kit.network import make_network
from kit.pauses import BlobClient, bounded_pause, disk_client, mount_client, s3_client
from kit.s3.servers import S3Cluster

FAULT_S = 18
PAUSE_MAX_S = 8
SLOW_TOTAL_MAX_S = 12  # a fault must not cause one short pause after another either
BUCKETS = ['first', 'second', 'third']

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the limits hold only in simulated time')


class Deployment(S3Cluster):
    def add(self, host=None, kind=None):
        node = super().add(network.new_host())
        network.connect(node)
        os.mkdir(node.data)
        node.array = simulation.disk_at(node.data)
        return node

    def add_clients(self):
        """Every node has an NBD gateway, and holds some of the buckets and file systems."""
        self.disks, self.mounts = {}, []
        for node, name in zip(self.nodes, BUCKETS):
            node.client().create_bucket(name)
            self.wait('the file system gateways', lambda n=node: n.command('fs', 'ls')[0] == 0)
            node.must('fs', 'create', name)
            node.must('nbd', 'create', name, '-size=64m')
            gateway, mount = nbd.Gateway(o.dfs, self.masters), DrivenMount(self, name, {})
            gateway.host, mount.host = node.host, network.new_host()
            for process in gateway, mount:
                network.connect(process)
                self.extras.append(process)
            self.disks[node] = gateway.start().attach(name)
            mount.up()
            self.mounts.append(mount.connect())

    def clients_of(self, nodes):
        clients = {'blobs': BlobClient(self)}
        for node in nodes:
            clients[f'S3 at {node}'] = s3_client(node.client(), BUCKETS)
            clients[f'disk at {node}'] = disk_client(self.disks[node])
        return clients | {f'mount {name}': mount_client(calls) for name, calls in zip(BUCKETS, self.mounts)}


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
with make_network() as network, Deployment(o.dfs, ['-fs', '-s3.partitions=4']) as s:
    s.up(3).add_clients()
    run_cases(checks, [(bad_array, 'slow'), (bad_array, 'hanging'), *((broken_link, *link) for link in LINKS), closed_port,
                       return_before_the_name, (dead_node, 'follower'), (dead_node, 'leader')])
checks.done()
