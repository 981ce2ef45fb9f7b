"""All answers of a run, and what must be true of them whatever happened meanwhile.  Nothing here talks to a server."""
import bisect
import collections
import itertools

# Times are time.monotonic(): `asked` before the request, `answered` after its answer, `started` before the process began.
Grant = collections.namedtuple('Grant', 'answered node key count volume collection')
Status = collections.namedtuple('Status', 'asked started node leads term last applied digest ceiling max_volume plans')
Copy = collections.namedtuple('Copy', 'server volume collection copies')
Write = collections.namedtuple('Write', 'fid statuses')
Call = collections.namedtuple('Call', 'server term known_term carried_out')
WRITTEN = (200, 201, 204)


class History:
    """Any thread may add to it."""

    def __init__(self):
        self.grants, self.statuses, self.writes, self.calls = [], [], [], []
        self.copies = set()
        self.logged_leaders = []  # (term, node), also those that led too briefly to be asked
        self.last = []  # the Status of each master when all is over


def several(pairs):
    """{key: its values} of the keys that have more than one."""
    values = collections.defaultdict(set)
    for key, value in pairs:
        values[key].add(value)
    return {key: sorted(v) for key, v in values.items() if len(v) > 1}


def keys_twice(h):
    """no key twice"""
    grants = sorted(h.grants, key=lambda g: g.key)
    return [(a, b) for a, b in zip(grants, grants[1:]) if a.key + a.count > b.key]


def volumes_twice(h):
    """no volume id twice"""
    servers = collections.Counter(c.volume for c in h.copies)
    return [*several((x.volume, x.collection) for x in [*h.grants, *h.copies]).items(),
            *(c for c in h.copies if servers[c.volume] > c.copies)]


def above_ceiling(h):
    """all that was handed out is below the ceiling of every later leader"""
    grants = sorted(h.grants)
    times = [g.answered for g in grants]
    key_ends = [0, *itertools.accumulate((g.key + g.count for g in grants), max)]
    volumes = [0, *itertools.accumulate((g.volume for g in grants), max)]
    out, before, not_yet_elected = [], {}, collections.defaultdict(float)
    for s in sorted(h.statuses + h.last):
        if s.node in before and before[s.node].term < s.term:
            not_yet_elected[s.node] = before[s.node].asked
        before[s.node] = s
        # A leader may have been deposed without knowing it: it answers only for what came before its election.
        n = bisect.bisect(times, s.asked if s in h.last else max(s.started, not_yet_elected[s.node]))
        if s.leads and (key_ends[n] > s.ceiling or volumes[n] > s.max_volume):
            out.append(f'keys below {key_ends[n]} and volume {volumes[n]} before {s}')
    return out


def two_leaders(h):
    """one serving leader in a term"""
    return list(several(h.logged_leaders + [(s.term, s.node) for s in h.statuses + h.last if s.leads]).items())


def states_differ(h):
    """one state at each index"""
    return list(several((s.applied, s.digest) for s in h.statuses + h.last if s.applied).items())


def not_written(h):
    """every fid is written within one retry"""
    return [w for w in h.writes if not any(status in WRITTEN for status in w.statuses[:2])]


def stale_calls(h):
    """no call of an older term is carried out"""
    return [c for c in h.calls if c.carried_out and c.term < c.known_term]


def unequal_end(h):
    """at the end one leader, equal logs, equal state, no growth left open"""
    good = (sum(s.leads for s in h.last) == 1 and len({(s.term, s.last, s.digest) for s in h.last}) == 1 and
            all(s.applied == s.last and s.plans == 0 for s in h.last))
    return [] if good else [h.last]


RULES = (keys_twice, volumes_twice, above_ceiling, two_leaders, states_differ, not_written, stale_calls, unequal_end)


def violations(h):
    """{rule in words: its first violations}, empty when all is well."""
    return {rule.__doc__: found[:3] for rule in RULES if (found := rule(h))}
