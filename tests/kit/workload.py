"""Clients that record every request for the checker.  A file begins with its fid and version, which determine the rest of its bytes.
A file that is uploaded without an id begins with NO_ID instead of its fid."""
import contextlib
import itertools
import os
import random
import re
import threading
import time
import urllib.parse

from kit import dat, simulation
from kit.checker import DECLINED, DONE, FAILED, GARBAGE, GONE, GRACE_S, SEALED, STALE, NO_RESPONSE, Ack, Green, History, Request
from kit.client import BINARY, Client, NoResponse, json_of
from kit.disks import Disks
from kit.pace import mean_pause_s
from kit.status_rule import reports_no_fault
from kit.system import json_in, run
from kit.wait import PATIENCE_S

LARGE_BYTES = 500000  # half of the large files are long enough for direct writes
STRETCH_MAX = 5
ASSIGNS_MAX = 5
REDIRECTS_MAX = 3
NO_ID = 'unassigned'
MARKER_BYTES = 32  # so many bytes identify a version, and flipped bits lie beyond them
STANDSTILL_S = 0.3  # a machine that stands still so long is a fault of its own


def bytes_of(fid, version):
    rng = random.Random(f'{fid} {version}')
    return f'{fid} {version} '.encode() + rng.randbytes(rng.randrange(64, LARGE_BYTES if rng.random() < 0.03 else 4000))


def version_in(fid, data):
    m = re.match(rb'\S+ (\d+) ', data)
    return int(m[1]) if m and data == bytes_of(NO_ID if data.startswith(NO_ID.encode()) else fid, int(m[1])) else GARBAGE


class Caller:
    """One request at a time, on a connection of its own.  Each call returns its Request.  Any thread.

    `min_replicas` is the cluster's -minReplicas.  If it is given, puts to the replicated volumes of this caller's ids get an Ack."""

    def __init__(self, store, timeout=PATIENCE_S, min_replicas=None):
        self.s, self.timeout, self.history, self.versions = store, timeout, History(), itertools.count(1)
        self.min_replicas, self.disks, self.reads = min_replicas, Disks(store), itertools.count()
        self.wanted = {}  # {volume id: the number of replicas of its placement}

    def ask(self, kind, fid, node, *request):
        """(the Request as a failure, status, headers, body)."""
        began, outcome = time.monotonic(), FAILED
        address = node.volume if kind in ('read', 'write') else node.master
        with contextlib.closing(Client(address, self.timeout * self.history.stretch)) as client:
            try:
                status, headers, body = client(*request)
            except NoResponse as e:
                status, headers, body = 0, {}, repr(e.__cause__).encode()
                outcome = FAILED if isinstance(e.__cause__, ConnectionRefusedError) else NO_RESPONSE
        said = f"{status} {'' if 200 <= status < 300 else body[:300].decode(errors='replace').strip()}"
        return Request(kind, fid, node.name, began, time.monotonic(), outcome, None, said), status, headers, body

    def note(self, request):
        self.history.requests.append(request)
        return request

    def query(self, replication):
        """What an assign, or an upload without an id, asks for."""
        return f'replication={replication}'

    def expect(self, r):
        """(the fewest replicas that the placement of the write's volume may have had, the name of its files without a suffix)."""
        return self.wanted.get(dat.volume_of(r.fid), 1), dat.volume_of(r.fid)

    def note_id(self, r, fid, replication):
        self.wanted[dat.volume_of(fid)] = 1 + sum(map(int, replication))
        return self.note(r._replace(kind='assign', fid=fid, outcome=DONE))

    def try_assign(self, master, replication):
        """(the Request, the server or None)."""
        r, _, _, body = self.ask('assign', None, master, 'GET', f'/dir/assign?{self.query(replication)}&dataSize=5000')
        a = json_of(body)
        return (self.note_id(r, a['fid'], replication), self.s.at(a['url'])) if 'fid' in a else (self.note(r), None)

    def assign(self, master, replication):
        """(fid, server), or None."""
        r, server = self.try_assign(master, replication)
        return server and (r.fid, server)

    def try_lookup(self, master, fid):
        """(the Request, the servers)."""
        r, _, _, body = self.ask('lookup', fid, master, 'GET', f'/dir/lookup?volumeId={dat.volume_of(fid)}')
        servers = [self.s.at(x['url']) for x in json_of(body).get('locations') or []]
        return self.note(r._replace(outcome=DONE, said=str(servers)) if servers else r), servers

    def lookup(self, master, fid):
        """The servers."""
        return self.try_lookup(master, fid)[1]

    def note_write(self, r, reason, done, listed):
        declined = reason == 'full' or (reason == 'volume' and not listed)
        return self.note(r._replace(outcome=DONE if done else DECLINED if declined else r.outcome))

    def with_ack(self, r, data, headers, must_claim):
        wanted, base = self.expect(r)
        if wanted == 1 or not self.min_replicas:
            return r
        claimed = int(headers['x-dfs-replicas']) if 'x-dfs-replicas' in headers else 0 if must_claim else None
        disks = self.disks.count(base, data[:MARKER_BYTES], r.began, claimed or wanted)
        return r._replace(ack=Ack(self.min_replicas, wanted, claimed, disks, time.monotonic()))

    def all_current(self):
        """Whether every volume server runs the program under test.  Any of them may be the one that a write is forwarded to."""
        return all(v.dfs == self.s.dfs for v in self.s.volume_servers())

    def put(self, server, fid, listed=True):
        version, must_claim = next(self.versions), self.all_current()
        r, status, headers, _ = self.ask('write', fid, server, 'PUT', '/' + fid, data := bytes_of(fid, version), BINARY)
        if status == 201:
            r = self.with_ack(r, data, headers, must_claim)
        return self.note_write(r._replace(version=version), headers.get('x-dfs-reason'), status == 201, listed)

    def submit(self, server, replication):
        """Uploads a file without an id.  A success is noted as an assign and a write, and a failure as a write without a fid."""
        version, must_claim = next(self.versions), self.all_current()
        data, target = bytes_of(NO_ID, version), f'/submit?{self.query(replication)}'
        for _ in range(1 + REDIRECTS_MAX):
            r, status, headers, body = self.ask('write', None, server, 'PUT', target, data, BINARY)
            if status != 307:
                break
            location = urllib.parse.urlsplit(headers['location'])
            server, target = self.s.at(location.netloc), f'{location.path}?{location.query}'
        if status == 406 and b'get an id from /dir/assign' in body:  # the volumes are full, and only an assign creates others
            r = r._replace(outcome=DECLINED)
        if status == 201:
            r = self.with_ack(r._replace(fid=self.note_id(r, json_of(body)['fid'], replication).fid), data, headers, must_claim)
        return self.note_write(r._replace(version=version, said=r.said + ' (without an id)'), headers.get('x-dfs-reason'), status == 201, True)

    def delete(self, server, fid, listed=True):
        r, status, headers, _ = self.ask('write', fid, server, 'DELETE', '/' + fid)
        if status == 404 and server.dfs == server.weed:  # it has only looked at its own replica, and told no other
            return self.note(r._replace(kind='read', outcome=DONE, version=GONE, said='404 to a delete'))
        reason = headers.get('x-dfs-reason')
        return self.note_write(r._replace(version=GONE), reason, status == 202 or (status == 404 and reason != 'volume'), listed)

    def peek(self, server, fid):
        """A read that is not noted.  Every other one allows a stale response, and only there does the mark excuse old data."""
        allows_stale = next(self.reads) % 2 == 1
        r, status, headers, body = self.ask('read', fid, server, 'GET', '/' + fid + '?allowStale=true' * allows_stale)
        if status not in (200, 404):
            return r
        is_stale = allows_stale and 'x-dfs-stale' in headers
        return r._replace(outcome=STALE if is_stale else DONE, version=version_in(fid, body) if status == 200 else GONE)

    def read(self, server, fid):
        return self.note(self.peek(server, fid))

    def onset(self):
        """Notes that a fault begins now, and returns the time."""
        self.history.onsets.append(now := time.monotonic())
        return now

    @contextlib.contextmanager
    def fault(self):
        """Requests may fail meanwhile."""
        began = self.onset()
        try:
            yield
        finally:
            self.history.faults.append((began, time.monotonic()))


class Workers:
    """Threads that each repeat a step, with pauses, until the `with` ends."""

    def __init__(self, step, count, pause_s, seed):
        self.step, self.pause_s, self.over, self.errors = step, pause_s, False, []
        self.woken, self.rush_until, self.step_locks = threading.Condition(), 0, [threading.Lock() for _ in range(count)]
        self.threads = [threading.Thread(target=self.run, args=(random.Random(f'{seed} {i}'), lock), daemon=True)
                        for i, lock in enumerate(self.step_locks)]

    def rush(self, seconds):
        """No pauses for so long."""
        with self.woken:
            self.rush_until = time.monotonic() + seconds
            self.woken.notify_all()

    @contextlib.contextmanager
    def suspended(self):
        """Waits for the steps that are running, and lets no other begin."""
        with contextlib.ExitStack() as held:
            for lock in self.step_locks:
                held.enter_context(lock)
            yield

    def goes_on_after_pause(self, rng):
        pause_s = rng.uniform(0, 2 * mean_pause_s(self.pause_s, self.rush_until))
        with self.woken:
            self.woken.wait_for(lambda: self.over or time.monotonic() < self.rush_until, pause_s)
        return not self.over

    def run(self, rng, lock):
        try:
            while self.goes_on_after_pause(rng):
                with lock:
                    self.step(rng)
        except Exception as e:  # raised again where it fails the test
            self.errors.append(e)

    def __enter__(self):
        for t in self.threads:
            t.start()
        return self

    def __exit__(self, *_):
        self.over = True
        self.rush(0)
        for t in self.threads:
            t.join()
        if self.errors:
            raise self.errors[0]


def watch_machine(history, stretches):
    """Workers that record stalls of the test machine as faults, and may stretch the time limits by the load per processor.
    The simulation has neither."""
    last = time.monotonic()

    def look(_):
        nonlocal last
        before, last = last, time.monotonic()
        if last - before > STANDSTILL_S:
            history.standstills += 1
            history.faults.append((before, last))
            history.onsets += [before, last]
        if stretches:
            history.stretch = max(history.stretch, min(STRETCH_MAX, os.getloadavg()[0] / len(os.sched_getaffinity(0))))
    return Workers(look, 0 if simulation.ACTIVE else 1, 0.05, 0)


def during_stall(stalls, began, ended):
    """Whether a request overlaps one of the machine's stalls, or the time after it in which requests may fail."""
    return any(a <= ended and began <= b + GRACE_S for a, b in stalls)


class StatusCheck:
    """A step for Workers: runs `dfs status`.  If that reports no fault, writes a new file with each placement and reads it back."""

    def __init__(self, caller, placements):
        self.caller, self.s, self.placements = caller, caller.s, placements

    def __call__(self, rng):
        began = time.monotonic()
        status, said = run([self.s.dfs, 'status', '-json', '-master=' + self.s.masters])
        if status == 0 or (status == 1 and reports_no_fault(json_in(said))):
            failure = next(filter(None, (self.write_and_read(rng, placement) for placement in self.placements)), None)
            self.caller.history.greens.append(Green(began, time.monotonic(), failure, self.caller.history.stretch))

    def write_and_read(self, rng, placement):
        """The request that failed, or None.  A volume may fill up between the assign and the write; then the client asks for another id."""
        for _ in range(ASSIGNS_MAX):
            r, server = self.caller.try_assign(rng.choice(self.s.nodes), placement)
            if server is None or (r := self.caller.put(server, r.fid)).outcome not in (DECLINED, SEALED):
                break
        if r.outcome == DONE:
            r, servers = self.caller.try_lookup(rng.choice(self.s.nodes), r.fid)
            if servers:
                r = self.caller.read(rng.choice([v for v in servers if v.dfs == self.s.dfs] or servers), r.fid)
        return None if r.outcome == DONE else r


class Mix:
    """A step for Workers: a new file, an overwrite, a delete or a read.  All workers share the files and prefer recently changed ones."""

    def __init__(self, caller, placements):
        self.caller, self.s, self.placements, self.changed = caller, caller.s, placements, []
        self.assigned = set()  # the placements that have had a volume, which an upload without an id requires

    def __call__(self, rng):
        dice = rng.random()
        if dice < 0.15 or not self.changed:
            self.create(rng)
            return
        fid = rng.choice(self.changed[-rng.choice([3, 30, 100, len(self.changed)]):])
        if dice < 0.4:
            self.change(rng, fid, self.caller.put if dice < 0.32 else self.caller.delete)
        else:
            self.read(rng, fid)

    def create(self, rng):
        """Two files in three get their id from any master, which may be a follower.  The third is uploaded without an id."""
        placement = rng.choice(self.placements)
        if rng.random() < 1 / 3 and placement in self.assigned and all(n.dfs == self.s.dfs for n in self.s.everybody()):
            if fid := self.caller.submit(rng.choice(self.ours()), placement).fid:
                self.changed.append(fid)
        elif a := self.caller.assign(rng.choice(self.s.nodes), placement):
            self.assigned.add(placement)
            fid, server = a
            self.caller.put(server, fid)
            self.changed.append(fid)

    def ours(self):
        """The dfs servers.  Other programs respond with 404 when they cannot tell."""
        return [v for v in self.s.volume_nodes if v.dfs == self.s.dfs]

    def change(self, rng, fid, how):
        listed = rng.random() < 0.7
        if servers := self.caller.lookup(rng.choice(self.s.nodes), fid) if listed else self.ours():
            self.changed.append(fid)
            how(rng.choice(servers), fid, listed)
            self.read(rng, fid)

    def read(self, rng, fid):
        if self.ours() and all(n.dfs == self.s.dfs for n in self.s.nodes):
            self.caller.read(rng.choice(self.ours()), fid)
