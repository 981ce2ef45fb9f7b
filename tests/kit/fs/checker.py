"""Checks the history of the files of fs/load.py.  A change that has failed may take effect at any later time, or never.

Every change writes copies of one stamp, which has its serial number.  A stamp never crosses a page, so even a read that overlaps a write
consists of whole stamps."""
import collections
import dataclasses
import math
import threading
import time

KEPT = 'nothing that was closed is lost'
FRESH = 'every open sees the last close'
APPENDS = 'no append is lost, doubled or mixed'
ONE_OWNER = 'a lock has one owner'
ONE_MKDIR = 'a directory is made only once until it is removed'
PREFIX = 'a backlog loses only its latest changes'
LATE = 'a late change destroys nothing of another mount, and is reported'
NO_ERROR = 'an outage is never an error'
CLEAN = '`dfs fs check` finds nothing'
DRAINED = 'every deferred write reaches a needle'
REVOKED = 'no read begins with a removed key or a dropped secret'  # only kit/fs/relay_faults.py checks it
RULES = KEPT, FRESH, APPENDS, ONE_OWNER, ONE_MKDIR, PREFIX, LATE, NO_ERROR, CLEAN, DRAINED
STAMP_BYTES = 16
SLOTS, SLOT_BYTES = 4, 3200  # they share pages, and the last two are deferred


def stamp(serial):
    return b'%15d\n' % serial


def stamps(data):
    return [data[i:i + STAMP_BYTES] for i in range(0, len(data), STAMP_BYTES)]


def summary(data):
    """Each run of equal stamps, with its length."""
    runs = []
    for word in stamps(data):
        runs.append([word, runs.pop()[1] + 1 if runs and runs[-1][0] == word else 1])
    return ' '.join(f'{word.strip().decode(errors="replace") if any(word) else "zeros"}*{count}' for word, count in runs[:60]) or 'nothing'


@dataclasses.dataclass(eq=False)
class Request:
    """From before an open until after its close, or after the rename.  `ended` is infinite if it has failed."""
    file: str
    text: str
    changes: bool
    data: bytes = b''  # what it has written or read
    mount: object = None
    slot: int = 0
    unlocks: bool = False  # which makes the earlier changes of its mount durable
    is_locked: bool = False  # a read under a shared lock
    owned: tuple = ()  # from the return of a mkdir() until before its rmdir()
    is_last: bool = False  # a read after the faults and all changes
    began: float = dataclasses.field(default_factory=time.monotonic)
    ended: float = math.inf

    def __str__(self):
        return f'{self.began:.6f} .. {self.ended:.6f} {self.file}: {self.text} {summary(self.data)}'


def judge_value(read, seen, changes):
    """`seen` is the change whose data the read has, or None for the state before all.  Yields (rule, text) like the next functions."""
    if newer := next((c for c in changes if c.ended < read.began and (seen is None or seen.ended < c.began)), None):
        yield KEPT if read.is_last else FRESH, f'{read} misses\n        {newer}'


def judge_slots(changes, reads):
    """Each slot is overwritten in place."""
    for slot in range(SLOTS):
        own = {c.data[:STAMP_BYTES]: c for c in changes if c.slot == slot}
        for read in reads:
            for word in set(stamps(read.data[slot * SLOT_BYTES:][:SLOT_BYTES].ljust(SLOT_BYTES, b'\0'))):
                if word in own or not any(word):
                    yield from judge_value(read, own.get(word), own.values())
                else:
                    yield FRESH, f'{read} has in slot {slot} what nobody wrote there'


def judge_published(changes, reads):
    """A complete file is renamed over the name, or the name is removed."""
    for read in reads:
        sources = [c for c in changes if c.data == read.data and c.began < read.ended] + [None] * (not read.data)
        if sources:
            yield from min((list(judge_value(read, c, changes)) for c in sources), key=len)
        else:
            yield FRESH, f'{read} is not one whole file'


def judge_rewritten(changes, reads):
    """It is truncated and written again under an exclusive fcntl() lock.  A change that has failed may leave a part."""
    for read in reads:
        begun = [c for c in changes if c.began < read.ended]
        overlapping = [c for c in begun if c.ended > read.began]
        if not overlapping or (read.data and any(c.data == read.data for c in begun)):
            yield from judge_published(changes, [read])
        elif read.is_locked and all(c.ended < math.inf for c in overlapping):
            yield from ((ONE_OWNER, text) for _, text in judge_published(changes, [read]))


def judge_claims(changes):
    """Whoever has made the directory uses it alone, and removes it."""
    owners = sorted((c for c in changes if c.owned), key=lambda c: c.owned)
    for first, second in zip(owners, owners[1:]):
        if second.owned[0] < first.owned[1]:
            yield ONE_MKDIR, f'{second} overlaps\n        {first}'


def judge_log(changes, reads):
    """Every read is a prefix of the last one, which has each append at most once."""
    last, appends, ends, offset = reads[-1], {c.data[:STAMP_BYTES]: c for c in changes}, {}, 0
    while offset < len(last.data):
        append = appends.get(last.data[offset:offset + STAMP_BYTES])
        if not append or append in ends or not last.data.startswith(append.data, offset):
            yield APPENDS, f'{last} has a doubled or partial append at {offset}'
            return
        offset = ends[append] = offset + len(append.data)
    yield from ((APPENDS, f'{last} misses\n        {c}') for c in changes if c.ended < math.inf and c not in ends)
    for read in reads:
        if not last.data.startswith(read.data):
            yield APPENDS, f'{read} is no prefix of\n        {last}'
        elif missed := next((c for c, end in ends.items() if c.ended < read.began and end > len(read.data)), None):
            yield FRESH, f'{read} misses\n        {missed}'


def judge_counter(changes, reads):
    """It is incremented under a lock, so no two owners write the same number, and it never falls."""
    done = {}
    for change in (c for c in changes if c.ended < math.inf):
        if (other := done.setdefault(change.data, change)) is not change:
            yield ONE_OWNER, f'{change} repeats\n        {other}'
    for read in reads + list(done.values()):
        if higher := next((c for c in done.values() if c.ended < read.began and c.data > read.data), None):
            yield ONE_OWNER if read.changes else KEPT if read.is_last else FRESH, f'{read} misses\n        {higher}'


SHELF = {'shelf/shelved': judge_published, 'shelf/stamped': judge_slots}  # in a directory that is seldom changed
JUDGES = {'slots': judge_slots, 'published': judge_published, 'log': judge_log, 'counter': judge_counter, 'rewritten': judge_rewritten,
          **SHELF}


class FsChecker:
    """Any thread may record.  The path of a file is GROUP/KIND, where KIND is one of JUDGES, or 'claim'."""

    rules = RULES

    def __init__(self):
        self.files, self.findings, self.counts = collections.defaultdict(list), collections.defaultdict(list), collections.Counter()
        self.trees = collections.defaultdict(list)  # of builders.py, by group
        self.lock = threading.Lock()
        self.may_be_full = False  # whether a change may get ENOSPC

    @property
    def requests(self):
        return [r for history in list(self.files.values()) for r in history]

    def record(self, request, kind):
        with self.lock:
            self.counts[kind] += 1
            if request.changes or request.ended < math.inf:
                self.files[request.file].append(request)

    def violate(self, rule, text):
        with self.lock:
            self.findings[rule].append(text)

    def doubt_backlog(self, group, mount):
        """The mount has died, was evicted or was silent for long.  What no unlock has confirmed now counts as failed."""
        changes = [r for r in self.requests if r.mount is mount and r.changes and r.file.startswith(group + '/')]
        confirmed = max((r.began for r in changes if r.unlocks and r.ended < math.inf), default=-math.inf)
        for change in changes:
            if change.ended > confirmed and not change.unlocks:
                change.ended = math.inf
                change.owned = ()  # its mkdir() may be lost, and then another mount can make the directory

    def close(self, group):
        """Judges the files of a group, which have had their last reads."""
        for finding in judge_claims(self.files[f'{group}/claim']):
            self.violate(*finding)
        for kind, judge in JUDGES.items():
            history = self.files[f'{group}/{kind}']
            reads = [r for r in history if not r.changes]
            for finding in judge([r for r in history if r.changes], reads) if reads else ():
                self.violate(*finding)
            if other := next((r for r in reads if r.is_last and r.data != reads[-1].data), None):
                self.violate(KEPT, f'{other} differs from\n        {reads[-1]}')

    def check(self):
        """The violations so far, by rule."""
        return self.findings

    def verdict(self, c):
        """One check for each rule."""
        for rule in self.rules:
            texts = self.findings.get(rule, [])
            c.ok(rule, not texts, '\n    '.join([f'{len(texts)} violations', *texts[:3]]))
