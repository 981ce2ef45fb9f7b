#!/usr/bin/env python3
"""A partial failure pauses the clients of three nodes no longer than a dead node does.  Blobs, S3, a disk and a mount are written
throughout each fault and the recovery from it.
sim: yes"""
import contextlib
import functools
import os
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import NoResponse
from kit.fs.faults import DrivenMount
from kit.network import make_network
from kit.s3.servers import S3Cluster

FAULT_S, THINK_S, BLOB_TIMEOUT_S = 18, 0.7, 3
PAUSE_MAX_S = 8
SLOW_S, SLOW_TOTAL_MAX_S = 1, 12  # a fault must not cause one short pause after another either
CONTENT = bytes(20000)
BUCKETS = ['first', 'second', 'third']

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the limits hold only in simulated time')


class Writer(threading.Thread):
    """Calls write(number) until it succeeds, and records how long that takes."""

    def __init__(self, name, write):
        super().__init__(name=name, daemon=True)
        self.write, self.durations, self.is_stopping, self.has_finished = write, [], False, False
        self.start()

    def run(self):
        while not self.is_stopping:
            began = time.monotonic()
            while not self.write(len(self.durations)):
                time.sleep(0.1)
            self.durations.append(time.monotonic() - began)
            time.sleep(THINK_S)
        self.has_finished = True


class Deployment(S3Cluster):
    def add(self, host=None, kind=None):
        node = super().add(network.new_host())
        network.connect(node)
        os.mkdir(node.data)
        node.array = simulation.disk_at(node.data)
        return node

    def add_clients(self):
        """Every node has an NBD gateway, and holds some of the buckets and file systems."""
        self.disks, self.mounts, self.failed_assigns = {}, [], 0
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

    def write_blob(self, _number):
        assigned = self[self.failed_assigns % len(self.nodes)].assign(timeout=1)
        self.failed_assigns += 'fid' not in assigned
        return 'fid' in assigned and self.at(assigned['url']).write(assigned['fid'], CONTENT, BLOB_TIMEOUT_S) == 201

    def start_writers(self, nodes):
        writers = [Writer('blobs', self.write_blob)]
        for node in nodes:
            writers.append(Writer(f'S3 at {node}', functools.partial(write_object, node.client())))
            writers.append(Writer(f'disk at {node}', lambda i, disk=self.disks[node]: write_block(disk, i)))
        return writers + [Writer(f'mount {name}', lambda i, m=calls: write_file(m, i)) for name, calls in zip(BUCKETS, self.mounts)]


def write_object(s3, number):
    bucket = BUCKETS[number % len(BUCKETS)]
    with contextlib.suppress(NoResponse):
        return s3.put(bucket, 'key', CONTENT).status == 200 and s3.get(bucket, 'key').body == CONTENT
    return False


def write_block(disk, number):
    disk.write(number * 4096, os.urandom(4096))
    disk.flush()
    return True


def write_file(calls, number):
    with calls.opened(f'file{number}', os.O_WRONLY | os.O_CREAT):
        calls.write(CONTENT)
    return True


@contextlib.contextmanager
def measured(c, nodes, pause_max_s=PAUSE_MAX_S):
    """Encloses a fault.  The clients use the gateways of `nodes`."""
    writers = s.start_writers(nodes)
    try:
        s.wait('the first writes', lambda: all(len(w.durations) >= len(BUCKETS) for w in writers))
        yield
        network.heal()
        time.sleep(2)
        s.converge()
    finally:
        for w in writers:
            w.is_stopping = True
    s.wait('the last writes', lambda: all(w.has_finished for w in writers))
    longest = {w.name: round(max(w.durations), 1) for w in writers}
    total = {w.name: round(sum(x for x in w.durations if x > SLOW_S), 1) for w in writers}
    print('# the longest write, and all slow ones: ' + ', '.join(f'{name} {longest[name]}/{total[name]}' for name in longest))
    c.ok(f'no write takes more than {pause_max_s} s', max(longest.values()) <= pause_max_s)
    c.ok(f'the slow writes of a client take at most {SLOW_TOTAL_MAX_S} s in all', max(total.values()) <= SLOW_TOTAL_MAX_S)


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
