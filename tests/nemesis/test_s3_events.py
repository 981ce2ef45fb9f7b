#!/usr/bin/env python3
"""The events of a bucket under the faults of the S3 nemesis, with a webhook that fails at times and a short queue.  Three known bugs
(gateway/journal/injected_bugs.h) show that the checker finds what it looks for.  SEED chooses the faults.
scale: full
sim: yes"""
import contextlib
import itertools
import os
import random
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import NoResponse
from kit.network import make_network
from kit.pauses import check_links
from kit.s3.events import COMPLETE, LOST, TRUTHFUL, Webhook, check_events, put_rules, queues, rule, versions_of
from kit.s3.faults import REQUEST_TIMEOUT_S, SHORT_INTERVALS, S3Nemesis, S3Rig, loops_of
from kit.system import ROOT
from kit.wait import eventually, wait_for

o = arguments(__doc__)
BUILD = os.path.dirname(o.dfs) if os.path.dirname(o.dfs) != ROOT else os.path.join(ROOT, 'build', 'release')
MISTAKEN = os.path.join(BUILD, 'tests', 'nemesis', 'mistaken')
BUCKET, QUEUE_ROWS = 'events', 10
SHORT_QUEUE = {'DFS_TEST_S3_QUEUE_ROWS': str(QUEUE_ROWS)}


class Feed:
    """A bucket with versioning and a rule, and the changes that were acknowledged."""

    def __init__(self, rig):
        self.rig, self.webhook, self.acknowledged = rig, Webhook(), set()
        rig.gateways[0].must('s3', 'target', 'new', 'hook', '-webhook=' + self.webhook.url, '-buckets=' + BUCKET)
        with rig.gateways[0].client() as s3:
            s3.set_versioning(s3.create_bucket(BUCKET))
            put_rules(s3, BUCKET, rule('hook')).must()

    def change(self, gateway, key, deletes=False, timeout=REQUEST_TIMEOUT_S):
        with contextlib.suppress(NoResponse), gateway.client(timeout=timeout) as s3:
            response = s3.delete(BUCKET, key) if deletes else s3.put(BUCKET, key)
            if response.status < 300:
                self.acknowledged.add((key, response.version, deletes))

    def check(self):
        def is_drained():
            queue, = queues(gateway, BUCKET)
            return queue['Length'] == 0 and queue['Lost'] <= sum(r['eventsLostData']['count'] for r in self.lost())
        gateway, self.webhook.respond = self.rig.gateways[-1], None
        wait_for('an empty queue', is_drained, 200)
        with gateway.client() as s3:
            return check_events(self.webhook, BUCKET, versions_of(s3, BUCKET), self.acknowledged)

    def lost(self):
        return [record for record in self.webhook.records(BUCKET) if record['eventName'] == LOST]


class EventNemesis(S3Nemesis):
    """A further client changes the feed's bucket, at the same pace as the others."""

    def write(self, feed, rng):
        while not self.is_over:
            feed.change(rng.choice(self.rig.gateways), rng.choice('abcdef'), rng.random() < 0.3)
            time.sleep(0.002 if self.load and time.monotonic() < self.load.rush_until else 0.05)

    def resend_rejected(self, rng):
        while not self.is_over:
            rng.choice(self.rig.gateways).command('s3', 'target', 'resume', 'hook')
            time.sleep(rng.uniform(1, 5))

    def steady_clients(self):
        """None while the feed is written."""
        return super().steady_clients() if self.is_over else {}

    def run_with(self, c, feed):
        rng, self.is_over = random.Random(self.seed), False
        feed.webhook.respond = lambda *_: None if time.monotonic() % 100 < 8 else rng.choices([200, 503, 400, None], [90, 5, 2, 3])[0]
        writers = [threading.Thread(target=self.write, args=[feed, random.Random(f'{self.seed} {i}')], daemon=True) for i in range(2)]
        writers.append(threading.Thread(target=self.resend_rejected, args=[random.Random(self.seed)], daemon=True))
        for writer in writers:
            writer.start()
        self.report(c, None, 0, None)
        self.is_over = True
        for writer in writers:
            writer.join()


def nemesis(c):
    seed = seed_of('nemesis')
    with make_network(namespaces=False) as network, \
            S3Rig(o.dfs, network, '002', gateway_env={**SHORT_INTERVALS, **SHORT_QUEUE}, loops=loops_of(seed)) as rig:
        feed = Feed(rig)
        driver = EventNemesis(rig, seed)
        driver.run_with(c, feed)
        c.equal('the events', feed.check(), {})
        print(f'# {len(feed.acknowledged)} changes were acknowledged, the webhook has got {len(feed.webhook.requests)} requests and has '
              f'accepted {len(feed.webhook.accepted)} events, and {sum(r["eventsLostData"]["count"] for r in feed.lost())} are counted as lost')
        c.ok('no loss is of an unknown size', all(record['eventsLostData']['isExact'] for record in feed.lost()))
        check_links(c, driver)


def reads_unacknowledged(feed, first):
    """A gateway gets a DELETE while it reaches no volume server, and dies."""
    feed.rig.isolate(first, feed.rig.s.volume_nodes)
    feed.change(first, 'a', True, timeout=0.2)
    eventually(lambda: len(feed.webhook.requests) > 1, 2)
    first.kill()
    feed.rig.add_gateway().wait_serving()


def remove_when_sent(feed, first):
    """The webhook fails once."""
    calls = itertools.count()
    feed.webhook.respond = lambda *_: 200 if next(calls) else 503
    feed.change(first, 'a')
    wait_for('the request', lambda: len(feed.webhook.requests) > 1)


def loss_not_counted(feed, first):
    """The queue overflows while the webhook hangs."""
    is_over = threading.Event()
    feed.webhook.respond = lambda *_: is_over.wait() and 200
    for i in range(2 * QUEUE_ROWS):
        feed.change(first, str(i))
    is_over.set()


BUGS = {reads_unacknowledged: TRUTHFUL, remove_when_sent: COMPLETE, loss_not_counted: COMPLETE}


def play(c, name, has_bug):
    scenario, = (x for x in BUGS if x.__name__ == name)
    gateway = MISTAKEN if has_bug else o.dfs, {'MISTAKE': name, **SHORT_QUEUE} if has_bug else SHORT_QUEUE
    with make_network(namespaces=False) as network, S3Rig(o.dfs, network, '000', 1, 1, 1, *gateway, []) as rig:
        feed = Feed(rig)
        feed.change(rig.gateways[0], 'a')
        feed.webhook.wait(BUCKET, 1)
        scenario(feed, rig.gateways[0])
        c.equal('the rules that are broken', list(feed.check()), [BUGS[scenario]] if has_bug else [])


checks = Checks()
run_cases(checks, [*((play, bug.__name__, has_bug) for bug in BUGS for has_bug in (True, False)), nemesis])
checks.done()
