"""Judges what clients were told and what the disks hold at the end."""
import collections
import math
import time

from kit import dat

GRACE_S = 10  # requests may fail so long after a fault
DETECTION_S = 15  # `dfs status` may exit 0 for so long after a fault began
SETTLE_S = 60  # then all must be in order
GONE, GARBAGE = 'nothing', 'garbage'  # in place of the number of a version
# The outcomes of a request.  DECLINED is no failure: the volume is full, or the server has no copy to write to.
DONE, STALE, DECLINED, FAILED, UNANSWERED = 'done', 'marked stale', 'declined', 'failed', 'unanswered'
WALL_CLOCK = time.time() - time.monotonic()

Copy = collections.namedtuple('Copy', 'server center rack content digest')  # the digest as the server tells it, or None
Volume = collections.namedtuple('Volume', 'id replication copies foreign')
# A run of `dfs status` that exited 0, and the requests made right after it: `ended` is the end of the last, `failure` one that failed or None,
# and `stretch` the factor of the time limits at that moment.
Green = collections.namedtuple('Green', 'began ended failure stretch', defaults=(1,))
Finding = collections.namedtuple('Finding', 'text fid volume at', defaults=(None, None, None))


def clock(moment):
    """As the logs have it."""
    return time.strftime('%H:%M:%S', time.localtime(WALL_CLOCK + moment)) + f'.{int((WALL_CLOCK + moment) % 1 * 1000):03}'


class Request(collections.namedtuple('Request', 'kind fid server began ended outcome version said', defaults=(None, ''))):
    """kind: assign, lookup, write or read.  A delete is a write of GONE."""

    def __str__(self):
        return (f'{clock(self.began)} +{self.ended - self.began:.3f} s: {self.kind} of {self.fid} at {self.server}, '
                f'version {self.version}: {self.outcome} {self.said}')


class History:
    def __init__(self):
        self.requests = []
        self.faults = []  # (began, ended)
        self.onsets = []  # when each fault began; one that strikes several times has several
        self.failed_disks = []  # (began, ended) of each disk that hung or was dead
        self.greens = []
        self.standstills = 0  # so many of them were the machine's own
        self.stretch = 1  # of the time limits, on a busy machine
        # The end.  `last_reads` has every file from every member, once as it is served and once as it lies on the disk.
        self.last_reads, self.volumes, self.leftovers, self.unrest = [], [], [], ''


def may_be_read(writes, read):
    """The versions that no acknowledged write had replaced when the read began.  A write without an answer may still be under way.
    A read that is marked stale may show any version, but never say that there is none."""
    begun = [w for w in writes if w.began < read.ended and w.outcome != DECLINED]
    if read.outcome == STALE:
        return {w.version for w in begun} - {GONE}
    last = max((w.began for w in begun if w.outcome == DONE and w.ended < read.began), default=-math.inf)
    return {w.version for w in begun if w.ended >= last or w.outcome == UNANSWERED} | ({GONE} if last == -math.inf else set())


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


def failures_in_calm(h):
    """requests fail only during a fault and 10 s after"""
    return [Finding(str(r), r.fid, at=r.ended) for r in h.requests if r.outcome in (FAILED, UNANSWERED, STALE) and
            not any(began <= r.ended and r.began <= ended + GRACE_S * h.stretch for began, ended in h.faults)]


def greens_after_detection(h):
    """Those for which no recent fault is an excuse."""
    return [g for g in h.greens if not any(g.began - DETECTION_S * g.stretch <= onset <= g.ended for onset in h.onsets)]


def false_greens(h):
    """whenever dfs status exits 0, a write and a read succeed, unless a fault began in the last 15 s"""
    return [Finding(f'dfs status exited 0 at {clock(g.began)}, and then {g.failure}', g.failure.fid, at=g.ended)
            for g in greens_after_detection(h) if g.failure]


def unnoticed_disks(h):
    """dfs status does not exit 0 once a disk has hung or been dead for 15 s"""
    return [Finding(f'dfs status exited 0 at {clock(g.began)}; a disk had failed at {clock(began)}')
            for g in h.greens for began, ended in h.failed_disks if began + DETECTION_S * g.stretch < g.began and g.ended < ended]


def wrong_at_the_end(h):
    """at the end every file is right on every member, and no delete is back"""
    yield from misreads(h, h.last_reads)
    yield from (Finding(str(r), r.fid) for r in h.last_reads if r.outcome != DONE)
    acknowledged = {r.fid for r in h.requests if r.kind == 'write' and r.outcome == DONE}
    yield from (Finding(f'no server has the volume of {fid}', fid) for fid in acknowledged - {r.fid for r in h.last_reads})


def unequal_records(h):
    """the records of all copies are equal byte for byte"""
    fids = {dat.key_of(r.fid): r.fid for r in h.last_reads}
    for v in h.volumes:
        if v.foreign:  # SeaweedFS stamps its own times, and what a failed write has left there may stay: each copy is only read
            continue
        for key in set().union(*(c.content for c in v.copies)):
            found = {c.server: c.content.get(key) for c in v.copies}
            if len(set(found.values())) > 1:
                yield Finding(f'volume {v.id}: {found}', fids.get(key), v.id)


def wrong_digests(h):
    """each stored digest equals the one computed from the files"""
    for v in h.volumes:
        for c in v.copies:
            if c.digest != dat.digest(c.content) and not (c.digest is None and (v.foreign or len(v.copies) == 1)):
                yield Finding(f'volume {v.id} at {c.server}: {c.digest}, computed {dat.digest(c.content)}', volume=v.id)


def is_placed(replication, copies):
    """xyz: z + 1 copies in one rack, y in other racks of its data center, x in other data centers; each of these in one of its own."""
    x, y, z = map(int, replication)
    return len(copies) == x + y + z + 1 and any(
        len({c.server for c in copies if (c.center, c.rack) == (main.center, main.rack)}) == z + 1 and
        len({c.rack for c in copies if c.center == main.center}) == y + 1 and len({c.center for c in copies}) == x + 1 for main in copies)


def misplaced(h):
    """no volume lacks a copy, has one too many or in the wrong place"""
    return [Finding(f'volume {v.id}, {v.replication}: {[c[:3] for c in v.copies]}', volume=v.id)
            for v in h.volumes if not is_placed(v.replication, v.copies)]


def leftovers(h):
    """no files are left over"""
    return map(Finding, h.leftovers)


def unrest(h):
    """masters and members say that all is in order"""
    return [Finding(h.unrest)] if h.unrest else []


END_RULES = (wrong_at_the_end, unequal_records, wrong_digests, misplaced, leftovers, unrest)
RULES = (ids_twice, wrong_reads, failures_in_calm, false_greens, unnoticed_disks, *END_RULES)


def violations(h, rules=RULES):
    """{rule: its findings} of those that are broken."""
    return {rule: found for rule in rules if (found := list(rule(h)))}
