#!/usr/bin/env python3
"""When short faults that overlap have ended, blobs, S3, disks and file systems work again within 10 s, although their clients never
stop trying.
tier: slow
sim: yes"""
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.dat import volume_of
from kit.every_service import EveryService
from kit.network import make_network
from kit.short_faults import SteadyClient, break_links_in_turn, break_random_links, recovery, separate, uploader
from kit.status_rule import StatusRule

UPLOADERS = 8

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the limits hold only in simulated time')
rng = random.Random(seed_of('test_short_faults'))


def recovers(c, node):
    """Encloses faults.  Besides the clients of every service, an application uploads to `node` without waiting for its responses."""
    uploaders = {f'uploader {i}': uploader(node, fid) for i, fid in enumerate(files)}
    return recovery(c, StatusRule(s), network, uploaders, s.clients_of(s.nodes))


def two_links_of_a_node(c):
    """Its peers time out at different moments."""
    node = s.followers()[0]
    with recovers(c, node):
        break_links_in_turn(network, node, s.others(node))


def rejected_writes_to_another_volume(c):
    """They need the same peers, are far more frequent than the valid writes, and are never sent."""
    node = s.followers()[0]
    fid = s.put(b'old', '002', 'collection=sealed')
    node.must('volume', 'seal', str(volume_of(fid)))
    s.wait('a rejection', lambda: not uploader(node, fid)(0))
    rejected = SteadyClient('rejected', uploader(node, fid), 0, period_s=0.02)
    with recovers(c, node):
        for peer in s.others(node):
            separate(network, node, peer)
        time.sleep(1.2)
    rejected.is_stopping = True


def random_links(c):
    """Links fail in one direction or both, and return, at random moments."""
    with recovers(c, rng.choice(s.nodes)):
        break_random_links(network, s.nodes, rng)


def stalls_and_a_link(c):
    node, first, second = rng.sample(s.nodes, 3)
    with recovers(c, node):
        first.freeze()
        time.sleep(rng.uniform(0.2, 0.7))
        second.freeze()
        time.sleep(rng.uniform(1, 2))
        first.thaw()
        separate(network, node, first)
        time.sleep(rng.uniform(0.2, 1))
        second.thaw()
        time.sleep(rng.uniform(0.2, 1))


with make_network() as network, EveryService(o.dfs, network) as s:
    s.up().with_majority().add_clients()
    files = s.put_together([b'old'] * UPLOADERS, '002')
    run_cases(checks, [two_links_of_a_node, rejected_writes_to_another_volume, random_links, stalls_and_a_link])
checks.done()
