#!/usr/bin/env python3
"""A file, an object and a virtual disk are written and read in large streams, while five unequal nodes with keys and TLS grow to
twelve, and some become slow, leave or die.  The links are limited, so that each event meets transfers that are under way.
tier: slow
sim: yes"""
import concurrent.futures
import json
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, pace, simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.calls import DIRECT_READ_BYTES
from kit.fs.relays import LARGE_BUFFER, SEVERAL_LOOPS
from kit.life import clients
from kit.life.cluster import LifeCluster
from kit.network import make_network
from kit.security.deployment import secured

MIB = 1 << 20
STREAM_MIB = 12
LINK_MBIT, SLOW_LINK_MS = 16, 150
SLOTS = 60, 40, 24  # of the nodes in turn
REQUEST_MAX_S = 60


class UnequalCluster(LifeCluster):
    def new_node(self, rack):
        node = super().new_node(rack)
        node.options += [f'-volume.max={SLOTS[self.made % len(SLOTS)]}', '-master.volumeSizeLimitMB=64', '-master.growth.copy3=0',
                         '-fs.loops=2']
        return node


class Files(clients.Mount):
    def __init__(self, *more):
        super().__init__(*more)
        self.mount.env.update(LARGE_BUFFER, **SEVERAL_LOOPS)

    def size(self):
        return STREAM_MIB * MIB

    def write(self, number, content):
        with self.calls.opened(f'n{number}', os.O_WRONLY | os.O_CREAT | os.O_DIRECT):
            for at in range(0, len(content), DIRECT_READ_BYTES):
                self.calls.write(content[at:at + DIRECT_READ_BYTES], at)
        return f'n{number}'

    def read(self, name):
        with self.calls.opened(name, os.O_RDONLY | os.O_DIRECT):
            return b''.join(self.calls.read_direct(at) for at in range(0, self.size(), DIRECT_READ_BYTES))


class Objects(clients.Objects):
    def size(self):
        return STREAM_MIB * MIB

    def request(self, method, key, body=b''):
        node = self.any_of(self.s.nodes)
        response = self.connections.setdefault(node, node.client(timeout=REQUEST_MAX_S)).request(method, clients.BUCKET, key, body)
        if response.status in (500, 503):
            raise clients.TryAgain(f'{method} {key} at {node}: {response}')
        return response.must().body


class Guest(clients.Guest):
    def size(self):
        return STREAM_MIB * MIB

    def write(self, number, content):
        for at in range(0, len(content), MIB):
            self.disk.submit(nbd.WRITE, number * self.size() + at, data=content[at:at + MIB])
        self.disk.await_replies(0)
        self.disk.flush()
        return number

    def read(self, name):
        return b''.join(self.disk.read(name * self.size() + at, 4 * MIB) for at in range(0, self.size(), 4 * MIB))


def stored_bytes(node):
    return sum(path.stat().st_size for path in node.dats().values())


class Story:
    def __init__(self, c, cluster, rng):
        self.c, self.s, self.rng = c, cluster, rng
        s = cluster.up()
        s.add_nodes([None] * 2)
        s[0].wait_serving().client().create_bucket(clients.BUCKET)
        s.until('fs', 'create', clients.FILE_SYSTEM)
        s.must('nbd', 'create', '-size=1g', clients.DISK)
        s.wait('all gateways', lambda: s.command('status')[1].count('5 gateways') == 2)
        self.loads = [kind(s, rng, 0) for kind in (Files, Objects, Guest)]
        for load in self.loads:
            load.restart()

    def hosts(self):
        return self.s.everybody() + self.s.extras

    def during_streams(self, event):
        """Every client writes one stream and reads one."""
        self.s.stage, began = event.__name__.replace('_', ' '), time.monotonic()
        self.s.network.heal()
        self.s.network.limit(self.hosts(), LINK_MBIT)
        for load in self.loads:
            load.longest_s = 0
        retries = [load.retries for load in self.loads]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            streams = [pool.submit(load.attempt, load.step) for load in self.loads]
            time.sleep(self.rng.uniform(0.3, 1.5))
            self.c.ok(f'{self.s.stage}: the event meets every stream', not any(stream.done() for stream in streams))
            event()
        print(f'# {self.s.stage}: {time.monotonic() - began:.0f} s; the longest streams: ' +
              ', '.join(f'{x} {x.longest_s:.1f} s' for x in self.loads), flush=True)
        self.check_clients(f'{self.s.stage}: no request fails')
        if event not in (self.one_of_five_dies, self.two_of_eleven_die, self.all_nodes_restart, self.a_node_is_retired):
            self.c.equal(f'{self.s.stage}: no client retries', [load.retries for load in self.loads], retries)
        self.c.equal(f'{self.s.stage}: no stream takes a minute', [str(x) for x in self.loads if x.longest_s > REQUEST_MAX_S], [])

    def check_clients(self, what):
        self.c.equal(what, [f'{load}: {text}' for load in self.loads for text in load.failures], [])

    # ---- the events ----

    def five_nodes(self):
        pass

    def one_of_five_dies(self):
        self.die([self.rng.choice(self.s.volume_nodes)])

    def seven_nodes_join(self):
        self.s.add_nodes([None] * 7)

    def twelve_nodes(self):
        pass

    def a_node_becomes_slow(self):
        slow = self.rng.choice(self.s.volume_nodes)
        for other in self.hosts():
            if other is not slow:
                for a, b in (slow, other), (other, slow):
                    simulation.impair_link(a.host, b.host, 0, SLOW_LINK_MS)

    def a_node_is_retired(self):
        node = self.rng.choice(self.s.volume_nodes)
        self.s.retire(node)

    def two_of_eleven_die(self):
        self.die(self.rng.sample(self.s.volume_nodes, 2))

    def die(self, nodes):
        for node in nodes:
            for other in self.hosts():
                self.s.network.cut(node, other)
            node.kill()

    def revive(self):
        self.s.network.heal()
        self.s.start().await_nodes(self.s.everybody())
        self.s.until('status')

    def all_nodes_restart(self):
        for node in self.s.everybody():
            node.kill()
        self.s.start()

    def run(self):
        self.during_streams(self.five_nodes)
        self.during_streams(self.one_of_five_dies)
        self.revive()
        self.during_streams(self.seven_nodes_join)
        before = {node: stored_bytes(node) for node in self.s.everybody()}
        self.during_streams(self.twelve_nodes)
        added = [round((stored_bytes(node) - x) / MIB) for node, x in before.items()]
        print(f'# MiB on each node: {added}')
        self.c.ok('each of the new nodes gets a part', min(added[5:]) > 0, added)
        for event in self.a_node_becomes_slow, self.a_node_is_retired, self.two_of_eleven_die:
            self.during_streams(event)
        self.revive()
        self.during_streams(self.all_nodes_restart)
        self.revive()
        self.s.stage = 'the end'
        for load in self.loads:
            load.attempt(load.restart)
            load.attempt(load.check_all)
        self.check_clients('the restarted clients read everything back')
        self.c.ok('the file system is clean', json.loads(self.s.must('fs', 'check', '-json'))['Clean'])


def streams(c):
    pace.economize()
    with make_network() as network, secured(o.dfs, network), UnequalCluster(o.dfs, network) as cluster:
        Story(c, cluster, random.Random(seed)).run()


o = arguments(__doc__)
checks, seed = Checks(), seed_of('streams')
if not simulation.ACTIVE:
    checks.skip_all('its hosts and its mount exist only in the simulation')
run_cases(checks, [streams])
checks.done()
