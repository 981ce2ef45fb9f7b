"""The nemesis injects faults into a cluster under load, in rounds of one or two.  master_faults.py and replica_faults.py hold its faults
and the clusters that they run against.  A seed fixes the order and the length of the faults, and in the simulation everything else."""
import collections
import contextlib
import inspect
import random
import time

from kit import pace, simulation
from kit.checker import clock
from kit.status_rule import StatusRule

PAIRED = 0.7  # the share of rounds with two faults, once every fault has been injected
LATENCIES_US = 50, 200, 200, 1000, 5000
DELAYS_MS = 20, 200, 700, 1500
LONG_FAULTS, LONG_FAULT_S, RESTS, REST_S = 0.1, (10, 25), 0.3, (12, 70)  # in a search: shares of the rounds, and ranges


def fault(*claims, harms=True, simulated=False):
    """Enters a method in the table of faults.  The fault of a generator lasts while it is suspended at its `yield`.  Two faults with a
    common claim never share a round, and a fault that claims 'all' runs alone.  A fault with harms=False excuses no failed request.
    One with simulated=True exists only in the simulation."""
    def mark(function):
        if simulation.ACTIVE or not simulated:
            function.claims, function.harms = set(claims), harms
        return function
    return mark


def may_overlap(a, b):
    return not a.claims & b.claims and 'all' not in a.claims | b.claims


def say(text):
    print(f'# {clock(time.monotonic())} {text}', flush=True)


class Nemesis:
    """The driver.  A subclass defines faults and steady_clients() (pauses.py), and may override prepare(), round(), inject(),
    hold() and probe()."""

    def __init__(self, cluster, network, seed):
        self.cluster, self.network = cluster, network
        self.plan = random.Random(seed)
        self.rng = None  # each round has its own generator, because how often a fault draws from it depends on timing
        self.counts, self.struck, self.leader = collections.Counter(), [], None
        self.longest_recovery_s = 0  # from the end of the faults to the end of their round
        self.repeating = False  # whether every fault has been injected once
        self.status_rule = StatusRule(cluster)
        pace.economize()
        self.latency_us = random.Random(f'latency {seed}').choice(LATENCIES_US) if simulation.ACTIVE else 0
        if simulation.ACTIVE:
            simulation.set_latency(self.latency_us)
            say(f'a segment takes about {self.latency_us} us')

    @classmethod
    def faults(cls):
        return [f for f in vars(cls).values() if hasattr(f, 'claims')]

    def pick(self, nodes):
        """A node that the other fault of this round has not taken."""
        self.struck.append(self.rng.choice([n for n in nodes if n not in self.struck]))
        return self.struck[-1]

    def partition(self, node, others, ways=2, raft_only=False):
        """Drops the traffic between a node and the others, in both directions or in a random one, until the round ends."""
        for way in self.rng.sample([1, -1], ways):
            for other in others:
                if other is not node:
                    self.network.cut(*(node, other)[::way], (node.raft, other.raft) if raft_only else ())

    def slow_down(self, node, others):
        """Delays the traffic between a node and the others, in one direction or both, until the round ends."""
        delay_ms = self.rng.choice(DELAYS_MS)
        for way in self.rng.sample([1, -1], self.rng.choice([1, 2])):
            for other in others:
                if other is not node:
                    self.network.delay(*(node, other)[::way], delay_ms)

    def prepare(self, faults):
        """Runs before a round."""

    @contextlib.contextmanager
    def round(self, faults):
        """Encloses a round.  After the `yield` its faults are over and the network is healed."""
        yield

    def inject(self, f, lasting, *targets):
        """Begins a fault.  Closing the ExitStack `lasting` ends it."""
        self.counts[f.__name__] += 1
        if inspect.isgeneratorfunction(f):
            lasting.enter_context(contextlib.contextmanager(f)(self, *targets))
        else:
            f(self, *targets)

    def hold(self):
        """Runs while all faults of a round are in effect."""

    def probe(self):
        """Runs in a search just before the faults end, when the cluster has adapted to them."""

    def linger(self, share, range_s):
        """Gives the slow timers of the program, and the rules about calm periods, their chance."""
        if pace.is_search and self.plan.random() < share:
            time.sleep(self.plan.uniform(*range_s))

    def strike(self, faults):
        self.prepare(faults)
        self.rng, self.struck, self.leader = random.Random(self.plan.random()), [], self.cluster.leader()
        with self.round(faults):
            self.status_rule.is_suspended = True
            with contextlib.ExitStack() as lasting:
                for f in sorted(faults, key=lambda f: not f.claims):
                    self.inject(f, lasting)
                self.hold()
                self.linger(LONG_FAULTS, LONG_FAULT_S)
                if pace.is_search:
                    self.probe()
            self.network.heal()
            self.status_rule.is_suspended = False
            healed = time.monotonic()
        self.longest_recovery_s = max(self.longest_recovery_s, time.monotonic() - healed)
        self.linger(RESTS, REST_S)
        self.status_rule.enforce()

    def run(self, faults, seconds):
        """Injects each fault once, in pairs where possible, however long that takes.  Then repeats them until `seconds` have passed."""
        end, queue = time.monotonic() + seconds, self.plan.sample(faults, len(faults))
        while not self.repeating or time.monotonic() < end:
            one = queue.pop()
            other = [f for f in queue if may_overlap(one, f)][:not self.repeating or self.plan.random() < PAIRED]
            self.strike([one, *other])
            queue = [f for f in queue if f not in other]
            if not queue:
                queue, self.repeating = self.plan.sample(faults, len(faults)), True
