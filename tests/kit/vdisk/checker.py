"""The rules that must hold for a virtual disk, whatever faults happened.  Nothing here talks to a server.

A writer is one NBD connection.  Writers are numbered in the order in which they get the disk.  Each write has a version, made of its writer
and a sequence number, and fills its sectors with a stamp of that version and the sector's address.  A writer never has two writes to one
sector in flight, and all that a writer achieves precedes its successor.  So the versions of a sector must take effect in numerical order."""
import collections
import math
import struct

from kit.checker import clock

SECTOR, SECTORS_PER_BLOCK = 512, 8
STAMP = struct.Struct('<QQ')
ZEROS, GARBAGE = 0, -1  # what a sector may hold in place of a version
EMPTY_SECTOR = bytes(SECTOR)

LOST = 'no write is lost once it was acknowledged or read'
INVENTED = 'a sector holds only what was written to it'
TORN = 'no block is torn'
REVIVED = 'an unacknowledged write never appears after a successor has read it as absent'
DEPOSED_VISIBLE = 'no write that began after a successor served is visible'
DEPOSED_ACKNOWLEDGED = 'no write that began after a successor served is acknowledged'
DEPOSED_READ = 'no read that began after a successor served is answered'
OLD_GUEST = 'no guest is served once the disk was taken from it'
IO_ERROR = 'no request fails'
DISCONNECTED = 'a connection ends only if its gateway is stopped or deposed'
SNAPSHOT_WRONG = 'a snapshot is a state that the disk had while it was taken'
SNAPSHOT_CHANGED = 'a snapshot never changes'
RULES = (LOST, INVENTED, TORN, REVIVED, DEPOSED_VISIBLE, DEPOSED_ACKNOWLEDGED, DEPOSED_READ, IO_ERROR, DISCONNECTED, SNAPSHOT_WRONG,
         SNAPSHOT_CHANGED, OLD_GUEST)


def stamped(version, sectors):
    return b''.join(STAMP.pack(version, sector * SECTOR) * (SECTOR // STAMP.size) for sector in sectors)


def versions_in(data, first_sector=0):
    """The version of each sector.  A sector is GARBAGE unless it is all zeros, or all one stamp with the right address."""
    versions = []
    for at in range(0, len(data), SECTOR):
        sector = data[at:at + SECTOR]
        version, address = STAMP.unpack_from(sector)
        intact = version and address == first_sector * SECTOR + at and sector[STAMP.size:] == sector[:-STAMP.size]
        versions.append(version if intact else ZEROS if sector == EMPTY_SECTOR else GARBAGE)
    return versions


def name_of(version):
    return {ZEROS: 'zeros', GARBAGE: 'garbage'}.get(version, f'{version >> 32}.{version & 0xffffffff}')


class Request:
    """kind: 'read', 'write' or 'zero'.  `sectors` is a range.  Times are time.monotonic(): `began` before the request was sent, and `ended`
    after its response, or None.  `seen` is versions_in() of a read's data."""
    __slots__ = ('kind', 'version', 'sectors', 'began', 'ended', 'error', 'seen')

    def __init__(self, kind, version, sectors, began):
        self.kind, self.version, self.sectors, self.began = kind, version, sectors, began
        self.ended, self.error, self.seen = None, 0, None

    @property
    def writer(self):
        return self.version >> 32

    @property
    def span(self):
        return slice(self.sectors.start, self.sectors.stop)

    def __str__(self):
        outcome = 'no response' if self.ended is None else f'error {self.error}' if self.error else f'done at {clock(self.ended)}'
        return f'{clock(self.began)} {self.kind} {name_of(self.version)} of sectors {self.sectors.start}-{self.sectors.stop - 1}: {outcome}'


class Log:
    """What one writer did.  One thread adds to it, while another may run the checker."""

    def __init__(self, writer):
        self.writer, self.sequence = writer, 0
        self.events = collections.deque()  # (request, whether this is its end); the checker removes them
        self.served = math.inf  # the time of the first response
        self.disconnected = None  # why the connection ended, unless the writer closed it
        self.may_disconnect = False
        self.failure = None  # a timeout or a malformed response, which nothing excuses

    def begin(self, kind, sectors, now):
        self.sequence += 1
        request = Request(kind, self.writer << 32 | self.sequence, sectors, now)
        self.events.append((request, False))
        return request

    def end(self, request, now, error=0, seen=None):
        request.ended, request.error, request.seen = now, error, seen
        self.served = min(self.served, now)
        self.events.append((request, True))


class Image:
    """For each sector: the newest write that is known to have taken effect, its content, and the last writer that has read the sector."""

    def __init__(self, version, content, reader):
        self.version, self.content, self.reader = version, content, reader

    @classmethod
    def empty(cls, sectors):
        return cls([0] * sectors, [ZEROS] * sectors, [0] * sectors)

    def part(self, span):
        return Image(self.version[span], self.content[span], self.reader[span])

    def apply(self, write):
        self.version[write.span] = [write.version] * len(write.sectors)
        self.content[write.span] = [ZEROS if write.kind == 'zero' else write.version] * len(write.sectors)


class DiskChecker:
    """Judges the history of a disk that began empty.  `findings` is {rule: [text]}, and `requests` has all that check() has seen."""

    def __init__(self, size_bytes):
        self.sectors = size_bytes // SECTOR
        self.logs, self.current = [], 0  # the logs before `current` are checked to their ends
        self.image = Image.empty(self.sectors)
        self.reads = {}  # a read in flight: the part of the image when it began
        self.writes, self.zeroings = {}, []
        self.snapshots, self.snapshot_base, self.since_base = {}, Image.empty(self.sectors), collections.deque()
        self.requests, self.counts, self.findings = [], collections.Counter(), collections.defaultdict(list)

    def new_log(self):
        self.logs.append(Log(len(self.logs) + 1))
        return self.logs[-1]

    def report(self, rule, text):
        self.findings[rule].append(text)

    def is_deposed(self, request):
        """Whether the request began after a later writer had been served."""
        return any(log.served < request.began for log in self.logs[request.writer:])

    def check(self):
        """Judges the new events, and returns the findings.  All writers but the newest must have ended."""
        for log in self.logs[self.current:]:
            self.current = log.writer - 1
            while log.events:
                request, has_ended = log.events.popleft()
                (self.on_end if has_ended else self.on_begin)(request)
            if log.disconnected and not log.may_disconnect:
                self.report(DISCONNECTED, f'writer {log.writer}: {log.disconnected}')
                log.may_disconnect = True
            if log.failure:
                self.report(IO_ERROR, f'writer {log.writer}: {log.failure}')
                log.failure = None
        return self.findings

    def on_begin(self, request):
        self.requests.append(request)
        self.counts['requests to a deposed gateway'] += self.is_deposed(request)
        if request.kind == 'read':
            self.reads[request] = self.image.part(request.span)
            return
        self.writes[request.version] = request
        if request.kind == 'zero':
            self.zeroings.append(request)

    def on_end(self, request):
        before = self.reads.pop(request, None)
        self.counts[f'{request.kind} requests answered'] += 1
        if request.error:
            self.report(IO_ERROR, str(request))
        elif self.is_deposed(request):
            self.report(DEPOSED_READ if request.kind == 'read' else DEPOSED_ACKNOWLEDGED, str(request))
        elif request.kind == 'read':
            self.learn(request, self.judge(request, before))
        else:
            self.image.apply(request)
            self.since_base.append(request)
        request.seen = None

    def zeroings_after(self, version, sector, reader=0):
        """The zeroing writes that may have replaced this version of the sector, newest first."""
        found = []
        for write in reversed(self.zeroings):
            if write.version <= version:
                break
            if sector in write.sectors and write.writer >= reader and not self.is_deposed(write):
                found.append(write)
        return found

    def explain(self, sector, seen, version, reader):
        """For a sector that differs from its known version: (the writes that may have caused this, None), or ([], the broken rule)."""
        if seen == ZEROS:
            writes = self.zeroings_after(version, sector, reader)
            return writes, None if writes else REVIVED if self.zeroings_after(version, sector) else LOST
        write = self.writes.get(seen)
        if not write or write.kind == 'zero' or sector not in write.sectors:
            return [], INVENTED
        broken = LOST if seen < version else DEPOSED_VISIBLE if self.is_deposed(write) else REVIVED if write.writer < reader else None
        return [] if broken else [write], broken

    def judge(self, read, before, rule=None):
        """Reports the first violation of each rule in a read, under `rule` if that is given.  `before` is what was known when the read
        began.  Returns {sector: the oldest write that explains it} for the sectors that have changed since."""
        changed, broken, whole = {}, {}, set()
        for i, sector in enumerate(read.sectors if read.seen != before.content else ()):
            if read.seen[i] == before.content[i]:
                continue
            writes, violated = self.explain(sector, read.seen[i], before.version[i], before.reader[i])
            if violated:
                broken.setdefault(violated, f'sector {sector} has {name_of(read.seen[i])} instead of '
                                            f'{self.writes.get(before.version[i], "its first zeros")}')
                continue
            changed[sector] = writes[-1]
            if len(writes) == 1:
                whole.add((sector // SECTORS_PER_BLOCK, writes[0]))
        for block, write in whole:
            if (sector := self.sector_left_out(read, block, write)) is not None:
                broken.setdefault(TORN, f'sector {sector} lacks {write}, which the rest of its block has')
        for violated, text in broken.items():
            self.report(rule or violated, f'{read}: {text}')
        return changed

    def sector_left_out(self, read, block, write):
        """A sector of the block that is older than this write, although the write covers it; or None."""
        for sector in range(block * SECTORS_PER_BLOCK, (block + 1) * SECTORS_PER_BLOCK):
            if sector in read.sectors and sector in write.sectors:
                seen = read.seen[sector - read.sectors.start]
                if seen < write.version and not (seen == ZEROS and self.zeroings_after(write.version - 1, sector)):
                    return sector
        return None

    def learn(self, read, changed):
        """What a read has returned is durable, and it settles the outcome of all writes of earlier writers."""
        for sector, write in changed.items():
            if write.version > self.image.version[sector]:
                self.image.version[sector], self.image.content[sector] = write.version, read.seen[sector - read.sectors.start]
                self.counts['sectors of unacknowledged writes found by a successor'] += write.writer < read.writer
        self.image.reader[read.span] = [read.writer] * len(read.sectors)

    def check_snapshot(self, name, began, ended, seen):
        """`seen` is versions_in() of the snapshot, whose command ran from `began` to `ended`.  Call it after check(), and for new snapshots
        in their order.  A snapshot must have each write that was acknowledged before the command, or before any of its writes, began."""
        self.counts['snapshots read'] += 1
        if name in self.snapshots:
            if seen != (first := self.snapshots[name]):
                sector = next(i for i in range(self.sectors) if seen[i] != first[i])
                self.report(SNAPSHOT_CHANGED, f'sector {sector} of {name} had {name_of(first[sector])}, and has {name_of(seen[sector])}')
            return
        self.snapshots[name] = seen
        newest = max((self.writes[v].began for v in set(seen) if v in self.writes), default=began)
        if newest > ended:
            self.report(SNAPSHOT_WRONG, f'{name} was complete at {clock(ended)}, and has a write of {clock(newest)}')
        while self.since_base and self.since_base[0].ended < max(began, newest):
            self.snapshot_base.apply(self.since_base.popleft())
        read = Request(f'snapshot {name}', ZEROS, range(self.sectors), began)
        read.ended, read.seen = ended, seen
        self.judge(read, self.snapshot_base, SNAPSHOT_WRONG)

    def verdict(self, c):
        """One check for each rule."""
        for rule in RULES:
            texts = self.check().get(rule, [])
            c.ok(rule, not texts, '\n    '.join([f'{len(texts)} violations', *texts[:5]]))
