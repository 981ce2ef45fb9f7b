"""A light, steady load on the masters that continues through faults: files, key ranges that advance the Raft log, bursts that followers
serve from blocks of ids, and volume growth."""
import collections
import itertools
import random
import threading
import time

from kit.checker import WRITTEN, Write
from kit.client import ask
from kit.observer import KEY_BLOCK, RETRY_AFTER_S
from kit.pace import RUSH_S, paced

ASK_S = 5  # a master that is frozen or cut off holds a client up no longer
WRITERS, WRITE_EVERY_S, GROW_EVERY_S, BURST_EVERY_S = 3, *paced((0.1, 0.4, 0.5), (1.5, 3, 7))
COLLECTIONS_MAX = 20  # between two calls of tidy()


class Load:
    """Its threads stop with its observer."""

    def __init__(self, observer, seed):
        self.w, self.g, self.rng = observer, observer.g, random.Random(seed)
        self.numbers, self.collections, self.growing = itertools.count(), [], threading.Lock()
        self.put_off = collections.deque()
        self.full = set()  # the nodes whose data directory has been full since the last tidy()
        self.calm_since = time.monotonic()
        for _ in range(WRITERS):
            observer.every(WRITE_EVERY_S, self.write)
        observer.every(GROW_EVERY_S, self.grow)
        observer.every(BURST_EVERY_S, lambda: observer.burst(self.any_node(), ASK_S))

    def rush(self):
        """In the simulation, starts a few more writes and a growth, which a fault is to meet."""
        for step in paced([], [self.grow, *[self.write] * 4]):
            self.w.once(self.rng.uniform(0, 2 * RUSH_S), step)
        time.sleep(paced(0, 2 * RUSH_S))

    def any_node(self):
        """Frozen nodes are included, because they serve the requests queued in their sockets first when they resume."""
        return self.rng.choice(self.g.nodes[:])

    def write(self, collection=''):
        calm_since, full = self.calm_since, self.full
        a = self.w.assign(self.any_node(), self.rng.choice([1, 7, KEY_BLOCK, KEY_BLOCK, 3 * KEY_BLOCK]), collection, ASK_S,
                          replication='000')  # only a fault of its own server excuses a failed write
        if 'fid' not in a:
            return
        server = next(n for n in self.g.nodes[:] if n.kind == 'server' and n.volume == a['url'])
        statuses = []
        while not statuses or (len(statuses) == 1 and statuses[0] not in WRITTEN):
            time.sleep(RETRY_AFTER_S if statuses else 0)
            statuses.append(self.w.put(a, keep=not collection))
            if statuses[-1] not in WRITTEN and (not server.running or server.started > calm_since or server in full | self.full):
                self.put_off.append((a, statuses[0], not collection))  # its server was killed or full: the retry is made when that is over
                return
        self.w.history.writes.append(Write(a['fid'], statuses))

    def grow(self):
        """Each growth has a collection of its own, by which a volume id that comes twice shows."""
        with self.growing:
            if len(self.collections) >= COLLECTIONS_MAX:
                return
            name = f'grown{next(self.numbers)}'
            self.collections.append(name)
            if self.rng.random() < 0.5:
                self.write(name)
            else:
                ask(self.any_node().master, f'/vol/grow?count=2&replication=001&collection={name}', timeout=ASK_S)

    def half_made(self):
        replicas = self.w.replicas()
        servers = collections.Counter(c.volume for c in replicas)
        return [c for c in replicas if servers[c.volume] < c.replicas]

    def delete_grown(self):
        """Whether there was nothing left to delete."""
        names = {c.collection for c in self.w.replicas() if c.collection.startswith('grown')}
        for name in names:
            ask(self.any_node().master, f'/col/delete?collection={name}')
        return not names

    def tidy(self):
        """With all nodes back: the retries that were put off, a look at every growth, and room for more."""
        with self.growing:
            self.g.settled()
            self.calm_since, self.full = time.monotonic(), set()
            while self.put_off:
                a, first, keep = self.put_off.popleft()
                self.w.history.writes.append(Write(a['fid'], [first, self.w.put(a, keep)]))
            try:
                self.g.wait('the end of every growth', lambda: self.g.leader().group().get('OpenPlans') == 0 and not self.half_made())
            except RuntimeError as e:
                raise RuntimeError(f'{e}\nhalf made: {self.half_made()}') from None
            self.g.wait('the deletion of what was grown', self.delete_grown)
            self.collections.clear()
