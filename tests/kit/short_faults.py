"""Short link faults that overlap, and the rule that requests succeed again soon after them.  Clients are as in kit.pauses."""
import contextlib
import itertools
import os
import random
import threading
import time
from collections.abc import Callable, Iterator, Sequence

from kit.checks import Checks
from kit.network import Network
from kit.node import Node
from kit.status_rule import FAILING_S, GAP_S, StatusRule
from kit.wait import eventually

RECOVERY_S = 10
WATCHED_S = RECOVERY_S + 3
SLOW_S = 1  # an operation that takes longer was held up
PERIOD_S = 1.2

Client = Callable[[int], bool]


def uploader(node: Node, fid: str) -> Client:
    return lambda _number: node.write(fid, os.urandom(100), RECOVERY_S) == 201


class SteadyClient(threading.Thread):
    """Makes an attempt in each period, and records when the last one ended that failed or was held up."""

    def __init__(self, name: str, client: Client, offset_s: float, period_s: float = PERIOD_S,
                 may_be_slow: bool = False) -> None:
        super().__init__(name=name, daemon=True)
        self.client, self.offset_s, self.period_s, self.may_be_slow = client, offset_s, period_s, may_be_slow
        self.troubled_at, self.successes, self.is_stopping, self.has_finished = 0.0, 0, False, False
        self.start()

    def run(self) -> None:
        time.sleep(self.offset_s)
        while not self.is_stopping:
            began = time.monotonic()
            succeeded = self.client(self.successes)
            self.successes += succeeded
            if not succeeded or (not self.may_be_slow and time.monotonic() - began > SLOW_S):
                self.troubled_at = time.monotonic()
            time.sleep(self.period_s - (time.monotonic() - began) % self.period_s)
        self.has_finished = True


@contextlib.contextmanager
def recovery(c: Checks, status_rule: StatusRule, network: Network, *groups: dict[str, Client],
             may_be_slow: bool = False) -> Iterator[None]:
    """Encloses faults, and heals the network.  The clients of each group take turns, and never stop trying."""
    cluster = status_rule.cluster
    threads = [SteadyClient(name, client, i * PERIOD_S / len(group), may_be_slow=may_be_slow)
               for group in groups for i, (name, client) in enumerate(group.items())]
    try:
        cluster.wait('the first operations', lambda: all(t.successes for t in threads), RECOVERY_S)
        yield
        network.heal()
        healed_at = time.monotonic()
        time.sleep(WATCHED_S)
        if any(t.troubled_at > healed_at + RECOVERY_S for t in threads):
            time.sleep(FAILING_S + GAP_S)  # until the status must report that
    finally:
        for t in threads:
            t.is_stopping = True
    eventually(lambda: all(t.has_finished for t in threads), RECOVERY_S)
    c.equal('no operation hangs', [t.name for t in threads if not t.has_finished], [])
    delays = {t.name: round(t.troubled_at - healed_at, 1) for t in threads if t.troubled_at > healed_at}
    print(f'# the last client has recovered {max(delays.values(), default=0)} s after the faults')
    c.equal(f'every client works again within {RECOVERY_S} s', {name: x for name, x in delays.items() if x > RECOVERY_S}, {})
    c.equal('the status is never healthy while requests keep failing', status_rule.take_violations(), [])
    cluster.converge()


def separate(network: Network, a: Node, b: Node) -> None:
    network.cut(a, b)
    network.cut(b, a)


def break_links_in_turn(network: Network, node: Node, peers: Sequence[Node]) -> None:
    """The node's peers time out at different moments."""
    for peer in peers:
        separate(network, node, peer)
        time.sleep(0.5)
    time.sleep(0.7)


def break_random_links(network: Network, nodes: Sequence[Node], rng: random.Random) -> None:
    """Links fail in one direction or both, and return, at random moments."""
    links = list(itertools.permutations(nodes, 2))
    for _ in range(3):
        network.heal()
        for a, b in rng.sample(links, rng.randint(2, 4)):
            network.cut(a, b)
            if rng.random() < 0.5:
                network.cut(b, a)
            time.sleep(rng.uniform(0.2, 1))
