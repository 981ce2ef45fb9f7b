#!/usr/bin/env python3
"""When short faults that overlap have ended, blobs, S3, disks and file systems work again within 10 s, although their clients never
stop trying.
sim: yes"""
import contextlib
import itertools
import os
import random
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.dat import volume_of
from kit.every_service import EveryService
from kit.network import make_network
from kit.wait import eventually

RECOVERY_S = 10
WATCHED_S = RECOVERY_S + 3
SLOW_S = 1  # an operation that takes longer was held up
PERIOD_S = 1.2
UPLOADERS = 8

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the limits hold only in simulated time')
rng = random.Random(seed_of('test_short_faults'))


class SteadyClient(threading.Thread):
    """Makes an attempt in each period, and records when the last one ended that failed or was held up."""

    def __init__(self, name, client, offset_s, period_s=PERIOD_S):
        super().__init__(name=name, daemon=True)
        self.client, self.offset_s, self.period_s = client, offset_s, period_s
        self.troubled_at, self.successes, self.is_stopping, self.has_finished = 0, 0, False, False
        self.start()

    def run(self):
        time.sleep(self.offset_s)
        while not self.is_stopping:
            began = time.monotonic()
            succeeded = self.client(self.successes)
            self.successes += succeeded
            if not succeeded or time.monotonic() - began > SLOW_S:
                self.troubled_at = time.monotonic()
            time.sleep(self.period_s - (time.monotonic() - began) % self.period_s)
        self.has_finished = True


def uploader(node, fid):
    return lambda _number: node.write(fid, os.urandom(100), RECOVERY_S) == 201


@contextlib.contextmanager
def recovers(c, node):
    """Encloses faults.  Besides the clients of every service, an application uploads to `node` without waiting for its responses."""
    clients = {f'uploader {i}': uploader(node, fid) for i, fid in enumerate(files)}
    threads = [SteadyClient(name, client, i * PERIOD_S / len(group))
               for group in (clients, s.clients_of(s.nodes)) for i, (name, client) in enumerate(group.items())]
    try:
        s.wait('the first operations', lambda: all(t.successes for t in threads), RECOVERY_S)
        yield
        network.heal()
        healed_at = time.monotonic()
        time.sleep(WATCHED_S)
    finally:
        for t in threads:
            t.is_stopping = True
    eventually(lambda: all(t.has_finished for t in threads), RECOVERY_S)
    c.equal('no operation hangs', [t.name for t in threads if not t.has_finished], [])
    delays = {t.name: round(t.troubled_at - healed_at, 1) for t in threads if t.troubled_at > healed_at}
    print(f'# the last client has recovered {max(delays.values(), default=0)} s after the faults')
    c.equal(f'every client works again within {RECOVERY_S} s', {name: x for name, x in delays.items() if x > RECOVERY_S}, {})
    s.converge()


def separate(a, b):
    network.cut(a, b)
    network.cut(b, a)


def two_links_of_a_node(c):
    """Its peers time out at different moments."""
    node = s.followers()[0]
    first, second = s.others(node)
    with recovers(c, node):
        separate(node, first)
        time.sleep(0.5)
        separate(node, second)
        time.sleep(1.2)


def rejected_writes_to_another_volume(c):
    """They need the same peers, are far more frequent than the valid writes, and are never sent."""
    node = s.followers()[0]
    fid = s.put(b'old', '002', 'collection=sealed')
    node.must('volume', 'seal', str(volume_of(fid)))
    s.wait('a rejection', lambda: not uploader(node, fid)(0))
    rejected = SteadyClient('rejected', uploader(node, fid), 0, period_s=0.02)
    with recovers(c, node):
        for peer in s.others(node):
            separate(node, peer)
        time.sleep(1.2)
    rejected.is_stopping = True


def random_links(c):
    """Links fail in one direction or both, and return, at random moments."""
    links = list(itertools.permutations(s.nodes, 2))
    with recovers(c, rng.choice(s.nodes)):
        for _ in range(3):
            network.heal()
            for a, b in rng.sample(links, rng.randint(2, 4)):
                rng.choice([separate, network.cut])(a, b)
                time.sleep(rng.uniform(0.2, 1))


def stalls_and_a_link(c):
    node, first, second = rng.sample(s.nodes, 3)
    with recovers(c, node):
        first.freeze()
        time.sleep(rng.uniform(0.2, 0.7))
        second.freeze()
        time.sleep(rng.uniform(1, 2))
        first.thaw()
        separate(node, first)
        time.sleep(rng.uniform(0.2, 1))
        second.thaw()
        time.sleep(rng.uniform(0.2, 1))


with make_network() as network, EveryService(o.dfs, network) as s:
    s.up(3).add_clients()
    files = s.put_together([b'old'] * UPLOADERS, '002')
    run_cases(checks, [two_links_of_a_node, rejected_writes_to_another_volume, random_links, stalls_and_a_link])
checks.done()
