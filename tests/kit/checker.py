"""The history of a run, and the rules that must hold for it whatever faults happened.  Nothing here talks to a server.

A rule is a function that returns its violations.  Its docstring is the name of its check."""
import bisect
import collections
import itertools
import math
import time

from kit import dat

GRACE_S = 10  # requests may fail so long after a fault
DETECTION_S = 15  # `dfs status` may exit 0 for so long after a fault began
SUSPICION_S = 3  # a server may reject writes for so long after a peer is reachable again (volume/base/replica_suspects.h)
SETTLE_S = 60  # then all must be in order
GONE, GARBAGE = 'nothing', 'garbage'  # in place of the number of a version
# The outcomes of a request.  DECLINED is no failure: the volume is full, or the server has no replica to write to.
DONE, STALE, DECLINED, FAILED, NO_RESPONSE = 'done', 'marked stale', 'declined', 'failed', 'unanswered'
SEALED = 'rejected by a seal'  # no failure either, but a replica without the seal may have stored the write
WALL_CLOCK = time.time() - time.monotonic()

# Times are time.monotonic(): `asked` before the request, `responded` after its response, `started` before the process began.
Grant = collections.namedtuple('Grant', 'responded node key count volume collection')
Status = collections.namedtuple('Status', 'asked started node leads term last applied digest high_water max_volume plans')
Holding = collections.namedtuple('Holding', 'server volume collection replicas')
Write = collections.namedtuple('Write', 'fid statuses')
Call = collections.namedtuple('Call', 'server term known_term carried_out')
WRITTEN = (200, 201, 204)

Replica = collections.namedtuple('Replica', 'server center rack content digest')  # the digest as the server tells it, or None
Volume = collections.namedtuple('Volume', 'id replication replicas legacy')
# A run of `dfs status` without a fault, and the requests right after it: `ended` is the end of the last, `failure` one that failed or None,
# and `stretch` the factor of the time limits at that moment.
Green = collections.namedtuple('Green', 'began ended failure stretch', defaults=(1,))
# The acknowledgement of a put to a replicated volume.  `min_replicas` is the cluster's setting and `wanted` the size of the placement.
# `claimed` is X-Dfs-Replicas: 0 if the header is missing, and None if an older program may have left it out.  `disks` is the number of
# disks that held the bytes at the time `counted`.
Ack = collections.namedtuple('Ack', 'min_replicas wanted claimed disks counted')
Finding = collections.namedtuple('Finding', 'text fid volume at', defaults=(None, None, None))


def clock(moment):
    """As the logs have it."""
    return time.strftime('%H:%M:%S', time.localtime(WALL_CLOCK + moment)) + f'.{int((WALL_CLOCK + moment) % 1 * 1000):03}'


class Request(collections.namedtuple('Request', 'kind fid server began ended outcome version said ack', defaults=(None, '', None))):
    """kind: assign, lookup, write or read.  A delete is a write of GONE.  `ack` is an Ack or None."""

    def __str__(self):
        return (f'{clock(self.began)} +{self.ended - self.began:.3f} s: {self.kind} of {self.fid} at {self.server}, '
                f'version {self.version}: {self.outcome} {self.said}')


class History:
    """Any thread may add to it."""

    def __init__(self):
        # For MASTER_RULES.
        self.grants, self.statuses, self.writes, self.calls = [], [], [], []
        self.replicas = set()  # every Holding that was seen
        self.logged_leaders = []  # (term, node), including leaders whose term was too short for a status request
        self.last = []  # the Status of each master at the end
        # For REPLICA_RULES.
        self.requests = []
        self.faults = []  # (began, ended)
        self.onsets = []  # when each fault began; one that strikes several times has several
        self.failed_disks = []  # (began, ended) of each disk that hung or was dead
        self.greens = []
        self.standstills = 0  # so many of them were the machine's own
        self.stretch = 1  # of the time limits, on a busy machine
        # The end.  `last_reads` has every file from every member, once as it is served and once as it lies on the disk.
        self.last_reads, self.volumes, self.leftovers, self.unrest = [], [], [], ''


# ---- the masters ----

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
    servers = collections.Counter(c.volume for c in h.replicas)
    return [*several((x.volume, x.collection) for x in [*h.grants, *h.replicas]).items(),
            *(c for c in h.replicas if servers[c.volume] > c.replicas)]


def above_high_water(h):
    """all that was handed out is below the high-water mark of every later leader"""
    grants = sorted(h.grants)
    times = [g.responded for g in grants]
    key_ends = [0, *itertools.accumulate((g.key + g.count for g in grants), max)]
    volumes = [0, *itertools.accumulate((g.volume for g in grants), max)]
    out, before, not_yet_elected = [], {}, collections.defaultdict(float)
    for s in sorted(h.statuses + h.last):
        if s.node in before and before[s.node].term < s.term:
            not_yet_elected[s.node] = before[s.node].asked
        before[s.node] = s
        # A leader may have been deposed without knowing it: it vouches only for what came before its election.
        n = bisect.bisect(times, s.asked if s in h.last else max(s.started, not_yet_elected[s.node]))
        if s.leads and (key_ends[n] > s.high_water or volumes[n] > s.max_volume):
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


# ---- the replicas ----

def may_be_read(writes, read):
    """The versions that no acknowledged write had replaced when the read began.  A write without a response may still be in flight.  A read
    that is marked stale may return any version, but never 404."""
    begun = [w for w in writes if w.began < read.ended and w.outcome != DECLINED]
    if read.outcome == STALE:
        return {w.version for w in begun} - {GONE}
    last = max((w.began for w in begun if w.outcome == DONE and w.ended < read.began), default=-math.inf)
    return {w.version for w in begun if w.ended >= last or w.outcome == NO_RESPONSE} | ({GONE} if last == -math.inf else set())


def misreads(h, reads):
    writes = collections.defaultdict(list)
    for r in h.requests:
        if r.kind == 'write':
            writes[r.fid].append(r)
    for r in reads:
        if r.kind == 'read' and r.outcome in (DONE, STALE) and r.version not in (right := may_be_read(writes[r.fid], r)):
            yield Finding(f'{r}; right is one of {right}', r.fid, at=r.ended)


def ids_twice(h):
    """no id is handed out twice"""
    keys = collections.Counter(dat.key_of(r.fid) for r in h.requests if r.kind == 'assign' and r.outcome == DONE)
    return [Finding(f'key {key:x}, {n} times') for key, n in keys.items() if n > 1]


def wrong_reads(h):
    """a read brings the last acknowledged version or one that was under way"""
    return misreads(h, h.requests)


def required(ack):
    return {'all': ack.wanted, 'majority': ack.wanted // 2 + 1, '1': 1}[ack.min_replicas]


def degraded_writes(h):
    """The puts whose response says that they have fewer replicas than their placement."""
    return [r for r in h.requests if r.ack and r.ack.claimed and r.ack.claimed < r.ack.wanted]


def too_few_claimed(h):
    """the response to a put names at least as many replicas as -minReplicas requires"""
    return [Finding(f'{r}; {r.ack}', r.fid, at=r.ended) for r in h.requests
            if r.ack and r.ack.claimed is not None and r.ack.claimed < required(r.ack)]


def too_few_stored(h):
    """an acknowledged put is on as many disks as -minReplicas requires, and as its response names"""
    def may_be_replaced(r):
        """A vacuum may then have removed it before the disks were counted."""
        return any(w.kind == 'write' and w.fid == r.fid and w is not r and w.outcome != DECLINED and w.began < r.ack.counted and
                   (w.ended > r.began or w.outcome == NO_RESPONSE) for w in h.requests)
    return [Finding(f'{r}; {r.ack}', r.fid, at=r.ended) for r in h.requests
            if r.ack and r.ack.disks < max(required(r.ack), r.ack.claimed or 0) and not may_be_replaced(r)]


def failures_in_calm(h):
    """requests fail only during a fault and 10 s after"""
    return [Finding(str(r), r.fid, at=r.ended) for r in h.requests if r.outcome in (FAILED, NO_RESPONSE, STALE) and
            not any(began <= r.ended and r.began <= ended + GRACE_S * h.stretch for began, ended in h.faults)]


def greens_after_detection(h):
    """Those for which no recent fault is an excuse."""
    return [g for g in h.greens if not any(g.began - DETECTION_S * g.stretch <= onset <= g.ended for onset in h.onsets)]


def false_greens(h):
    """whenever dfs status exits 0, a write and a read succeed, unless a fault began in the last 15 s"""
    def awaits_probe(g):
        return 'has not responded for' in g.failure.said and any(0 <= g.failure.began - end <= SUSPICION_S * g.stretch for _, end in h.faults)
    return [Finding(f'dfs status reported no fault at {clock(g.began)}, and then {g.failure}', g.failure.fid, at=g.ended)
            for g in greens_after_detection(h) if g.failure and not awaits_probe(g)]


def unnoticed_disks(h):
    """dfs status does not exit 0 once a disk has hung or been dead for 15 s"""
    return [Finding(f'dfs status reported no fault at {clock(g.began)}; a disk had failed at {clock(began)}')
            for g in h.greens for began, ended in h.failed_disks if began + DETECTION_S * g.stretch < g.began and g.ended < ended]


def wrong_at_the_end(h):
    """at the end every file is correct on every replica, and no deleted file is back"""
    yield from misreads(h, h.last_reads)
    yield from (Finding(str(r), r.fid) for r in h.last_reads if r.outcome != DONE)
    acknowledged = {r.fid for r in h.requests if r.kind == 'write' and r.outcome == DONE}
    yield from (Finding(f'no server has the volume of {fid}', fid) for fid in acknowledged - {r.fid for r in h.last_reads})


def unequal_records(h):
    """the records of all replicas are equal byte for byte"""
    fids = {dat.key_of(r.fid): r.fid for r in h.last_reads}
    for v in h.volumes:
        if v.legacy:  # SeaweedFS stamps its own times, and what a failed write has left there may stay: each replica is only read
            continue
        for key in set().union(*(c.content for c in v.replicas)):
            found = {c.server: c.content.get(key) for c in v.replicas}
            if len(set(found.values())) > 1:
                yield Finding(f'volume {v.id}: {found}', fids.get(key), v.id)


def wrong_digests(h):
    """each stored digest equals the one computed from the files"""
    for v in h.volumes:
        for c in v.replicas:
            if c.digest != dat.digest(c.content) and not (c.digest is None and (v.legacy or len(v.replicas) == 1)):
                yield Finding(f'volume {v.id} at {c.server}: {c.digest}, computed {dat.digest(c.content)}', volume=v.id)


def is_placed(replication, replicas):
    """xyz: z + 1 replicas in one rack, y in other racks of its data center, and x in other data centers, one in each."""
    x, y, z = map(int, replication)
    return len(replicas) == x + y + z + 1 and any(
        len({c.server for c in replicas if (c.center, c.rack) == (main.center, main.rack)}) == z + 1 and
        len({c.rack for c in replicas if c.center == main.center}) == y + 1 and len({c.center for c in replicas}) == x + 1 for main in replicas)


def misplaced(h):
    """no volume is under-replicated, over-replicated or misplaced"""
    return [Finding(f'volume {v.id}, {v.replication}: {[c[:3] for c in v.replicas]}', volume=v.id)
            for v in h.volumes if not is_placed(v.replication, v.replicas)]


def leftovers(h):
    """no files are left over"""
    return map(Finding, h.leftovers)


def unrest(h):
    """masters and volume servers report that the cluster has converged"""
    return [Finding(h.unrest)] if h.unrest else []


MASTER_RULES = (keys_twice, volumes_twice, above_high_water, two_leaders, states_differ, not_written, stale_calls, unequal_end)
END_RULES = (wrong_at_the_end, unequal_records, wrong_digests, misplaced, leftovers, unrest)
REPLICA_RULES = (ids_twice, wrong_reads, too_few_claimed, too_few_stored, failures_in_calm, false_greens, unnoticed_disks, *END_RULES)
AVAILABILITY_RULES = (not_written, failures_in_calm, false_greens)
excused_rules = ()  # soak_sim.py sets it while threads stall so often that this is a lasting fault


def violations(h, rules):
    """{rule: its violations} for each rule that is broken."""
    return {rule: found for rule in rules if rule not in excused_rules and (found := list(rule(h)))}
