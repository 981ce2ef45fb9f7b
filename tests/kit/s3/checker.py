"""Checks that a history of S3 requests is linearizable.

The keys form small groups, and a list covers one group, so each group is checked alone.  Its state is the ETag of each key, or None.  The
search keeps every configuration that can explain the responses so far.  A request without a definite response may take effect at any later
time, or never.  The search applies it only just before a response that needs it, which loses no explanation."""
import collections
import dataclasses
import math
import threading
import time

LINEARIZABLE = 'the responses are linearizable'
WHOLE = 'a GET returns the content of its ETag'
EXPECTED = 'every status is one that the request may get'
NO_ORPHANS = '`dfs s3 check` finds nothing'
RULES = LINEARIZABLE, WHOLE, EXPECTED, NO_ORPHANS
UNCHANGED = object()


@dataclasses.dataclass(eq=False)
class Request:
    """`sees` maps a key to the values that it may have for this response, and `writes` to its value afterwards.  `ended` is infinite if the
    outcome is unknown."""
    group: tuple
    text: str
    sees: dict = dataclasses.field(default_factory=dict)
    writes: dict = dataclasses.field(default_factory=dict)
    began: float = dataclasses.field(default_factory=time.monotonic)
    ended: float = math.inf

    def __str__(self):
        return f'{self.began:.6f} .. {self.ended:.6f} {"/".join(self.group)}: {self.text}'

    def accepts(self, key, value):
        return key not in self.sees or value in self.sees[key]


class Other:
    """Contains every ETag but the given one."""

    def __init__(self, etag=None):
        self.etag = etag

    def __contains__(self, value):
        return value is not None and value != self.etag


def ways_to(request, key, value, unknown):
    """The values of a key that the request accepts, each with the requests of `unknown` that lead to it."""
    if request.accepts(key, value):
        return [(value, frozenset())]
    ways, paths = [], [(value, frozenset(), {value})]
    while paths:
        value, used, visited = paths.pop()
        tried = set()
        for u in unknown:
            new = u.writes.get(key, UNCHANGED)
            if new is UNCHANGED or new in visited or u in used or not u.accepts(key, value) or (used and key not in u.sees):
                continue  # an unconditional write needs no other before it
            if key not in u.sees:
                if new in tried:
                    continue
                tried.add(new)
            if request.accepts(key, new):
                ways.append((new, used | {u}))
            else:
                paths.append((new, used | {u}, visited | {new}))
    return ways


def successors(request, state, used, unknown):
    """The (state, used) after the request."""
    results, left = [(dict(state), used)], [u for u in unknown if u not in used]
    for key in request.sees:
        results = [({**values, key: value}, spent | more) for values, spent in results
                   for value, more in ways_to(request, key, values.get(key), left)]
    return [(frozenset((k, v) for k, v in {**values, **request.writes}.items() if v is not None), spent) for values, spent in results]


def add(configurations, state, done, used):
    """Keeps a configuration unless one that has used fewer requests with unknown outcome has the same future."""
    kept = configurations.setdefault((state, done), [])
    if any(other <= used for other in kept):
        return False
    kept[:] = [used, *(other for other in kept if not used <= other)]
    return True


def first_violation(requests):
    """The first request of one group whose response no order explains, or None."""
    events = sorted([(r.began, 0, i) for i, r in enumerate(requests)] + [(r.ended, 1, i) for i, r in enumerate(requests) if r.ended < math.inf])
    configurations, running, unknown = {(frozenset(), frozenset()): [frozenset()]}, set(), []
    for _, is_end, index in events:
        request = requests[index]
        if not is_end:
            running.add(request) if request.ended < math.inf else unknown.append(request)
            continue
        after, seen = {}, {}
        queue = [(state, done, used) for (state, done), kept in configurations.items() for used in kept]
        while queue:
            state, done, used = queue.pop()
            if request in done:
                add(after, state, done - {request}, used)
            elif add(seen, state, done, used):
                queue += [(new, done | {r}, spent) for r in running - done for new, spent in successors(r, state, used, unknown)]
        running.remove(request)
        configurations = after
        if not configurations:
            return request
    return None


class S3Checker:
    """Any thread may record."""

    def __init__(self):
        self.groups, self.findings, self.counts = collections.defaultdict(list), collections.defaultdict(list), collections.Counter()
        self.lock, self.complete = threading.Lock(), []
        self.may_be_full = False  # whether a write may get 507

    @property
    def requests(self):
        return [r for group in list(self.groups.values()) for r in group]

    def record(self, request, kind):
        with self.lock:
            self.groups[request.group].append(request)
            self.counts[kind if request.ended < math.inf else 'changes with an unknown outcome'] += 1

    def violate(self, rule, text):
        with self.lock:
            self.findings[rule].append(text)

    def close(self, groups):
        """No request to these groups is under way, so the next check() covers them."""
        self.complete += groups

    def check(self):
        """The violations so far, by rule."""
        while self.complete:
            group = sorted(self.groups[self.complete.pop()], key=lambda r: r.began)
            if wrong := first_violation(group):
                before = [r for r in group if r.began < wrong.ended and r is not wrong]
                self.violate(LINEARIZABLE, '\n        '.join(map(str, [f'{wrong} after', *before[-12:]])))
        return self.findings

    def verdict(self, c):
        """One check for each rule."""
        for rule in RULES:
            texts = self.check().get(rule, [])
            c.ok(rule, not texts, '\n    '.join([f'{len(texts)} violations', *texts[:3]]))
