#!/usr/bin/env python3
"""What an answer promises, in the order of system calls: the record is written, its file is flushed, then the client is told.
scale: full
tier: quick"""
import os
import pathlib
import random
import re
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.benchmark import benchmark
from kit.checks import Checks, arguments
from kit.client import ask, get_json, split_fid, vacuum
from kit.files import idx_rows, row_offset
from kit.expected import ExpectedFiles, put_many
from kit.node import Master, Server, VolumeServer
from kit.storage.small_server import SmallServer
from kit.strace import RETRY_PAUSE_S, Strace, put_traced
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
CALLS = 'pwrite64,pwritev,pwritev2,write,writev,fdatasync,fsync,sync_file_range,sendmsg,sendto'


def order_of(calls):
    """[(kind, start, end)] of what concerns .dat files and answers."""
    out = []
    for _, start, call, rest, end in calls:
        if call in ('pwrite64', 'pwritev', 'pwritev2') and '.dat>' in rest:
            out.append(('write', start, end))
        elif call in ('fdatasync', 'fsync') and '.dat>' in rest and rest.rstrip().endswith('= 0'):
            out.append(('flush', start, end))
        elif call in ('sendmsg', 'writev', 'write', 'sendto') and 'socket:[' in rest:
            m = re.search(r'HTTP/1\.1 (\d+)', rest)
            if m and m.group(1) in ('201', '202', '204'):
                out.append((m.group(1), start, end))
    return sorted(out, key=lambda x: x[1])


def traced(s, work):
    t = Strace(s.pid, CALLS, s.directory)
    try:
        work()
    finally:
        calls = t.stop()
    return order_of(calls)


def unflushed(events):
    """Answers that were given while a written record of before was not flushed."""
    bad = []
    for kind, start, _ in events:
        if kind not in ('201', '202', '204'):
            continue
        written = [e for k, _, e in events if k == 'write' and e <= start]
        flushed = [b for k, b, e in events if k == 'flush' and e <= start]
        # The last record before this answer must have been on its way to the disk after it was written.
        if written and (not flushed or max(flushed) < max(written)):
            bad.append((kind, start))
    return bad


def kinds(events):
    return [k for k, _, _ in events]


ledger = ExpectedFiles()
one = ['-master.growth=1', '-volume.max=8']
s = Server(o.dfs, options=one)
path = s.put(b'first')


def some(query=''):
    for _ in range(10):
        a = s.assign()
        ask(s.volume, f"/{a['fid']}{query}", 'PUT', os.urandom(2000))


def rest():
    ask(s.volume, path, 'PUT', b'second')
    ask(s.volume, path, 'PUT', b'second')
    ask(s.volume, path, 'DELETE')


events = traced(s, some)
c.equal('G01 group: ten answers', kinds(events).count('201'), 10)
c.ok('G01 group: each after a flush that covers it', unflushed(events) == [] and kinds(events).count('flush') >= 10, events[:12])
events = traced(s, rest)
c.equal('group: overwrite, the same again, delete', [k for k in kinds(events) if k.startswith('2')], ['201', '204', '202'])
c.equal('group: each after a flush', unflushed(events), [])


def many():
    threads = [threading.Thread(target=some) for _ in range(8)]
    for t in threads:
        t.start()
    for t in threads:
        t.join()


events = traced(s, many)
n, flushes = kinds(events).count('201'), kinds(events).count('flush')
c.ok(f'group: {n} answers of 8 clients share {flushes} flushes', n == 80 and 1 <= flushes <= n)
# With clients at the same time an answer may come while a later batch is being written: each answer still needs a flush that
# began after its own record; at least one flush must have ended between any write and the answers that follow it.
answers = [(b, e) for k, b, e in events if k == '201']
c.ok('group: no answer before the first flush', min(b for b, _ in answers) >= min(e for k, _, e in events if k == 'flush'))
c.equal('group: SIGTERM', s.end(), 0)

s = Server(o.dfs, options=[*one, '-volume.durability=none'])
path = s.put(b'first')
events = traced(s, some)
c.equal('none: ten answers and no flush', (kinds(events).count('201'), kinds(events).count('flush')), (10, 0))
events = traced(s, lambda: some('?fsync=true'))
c.ok('none with ?fsync=true: each after a flush', kinds(events).count('201') == 10 and unflushed(events) == [] and
     kinds(events).count('flush') >= 10, events[:12])
events = traced(s, lambda: some('?fsync=false'))
c.equal('none with ?fsync=false: no flush', kinds(events).count('flush'), 0)
c.equal('none: SIGTERM', s.end(), 0)

s = Server(o.dfs, options=[*one, '-volume.durability=none'])
some('?fsync=true')
obstacle = next(pathlib.Path(s.data).glob('*.dat')).with_suffix('.ckp.tmp')
obstacle.mkdir()
c.equal('none: puts are flushed while the checkpoint says so and cannot be replaced', unflushed(traced(s, some)), [])
obstacle.rmdir()
s.end()

s = Server(o.dfs, options=one)
s.put(b'first')
events = traced(s, lambda: some('?fsync=false'))
c.ok('group: ?fsync=false does not lower it', unflushed(events) == [] and kinds(events).count('flush') >= 10)
c.equal('SIGTERM', s.end(), 0)

s = Server(o.dfs, options=[*one, '-volume.durability=paced'])
s.put(b'first')
t = Strace(s.pid, CALLS, s.directory)
some()
# Of the .dat, since the disk probe writes and flushes too.  strace may print the end of a call on a later line of the same thread.
DAT_WRITE, DAT_FLUSH = r'pwritev\(\d+<.*\.dat>', r'(?m)^(\d+) .*fdatasync\(\d+<.*\.dat>(.*= 0|(?s:.*)^\1 .*resumed.*= 0)'
wait_for('a flush behind the last write', lambda: re.search(DAT_FLUSH, re.split(DAT_WRITE, open(t.path, errors='replace').read())[-1]))
events = order_of(t.stop())
writes = [e for k, _, e in events if k == 'write']
flushes = [b for k, b, _ in events if k == 'flush']
c.ok('paced: written bytes are flushed soon after', writes and flushes and max(flushes) >= max(writes), events[-6:])
# One second is what is promised; the kernel by itself would take thirty.
c.ok('paced: within seconds', flushes and min(b for b in flushes if b >= max(writes)) - max(writes) < 10, (writes[-1], flushes[-2:]))
c.equal('paced: SIGTERM', s.end(), 0)


# ---- each answer of many clients, several volumes at once, with and without a replica ----
def flushed_records(calls):
    """{volume: [(first byte, behind the last, end of the write)], and the same of flushes: [(start, end)]} of .dat files."""
    writes, flushes = {}, {}
    for _, start, call, rest, end in calls:
        m = re.search(r'/(\d+)\.dat>', rest)
        if not m:
            continue
        if call == 'fdatasync' and rest.rstrip().endswith('= 0'):
            flushes.setdefault(int(m.group(1)), []).append((start, end))
        elif call.startswith('pwrite'):
            at = re.search(r', (\d+)(?:, 0)? ?\) += (\d+)$', rest)
            if at:
                pos, n = int(at.group(1)), int(at.group(2))
                writes.setdefault(int(m.group(1)), []).append((pos, pos + n, end))
    return writes, flushes


def positions(folder, volume):
    """{key: first byte of its record}."""
    return {int.from_bytes(row[:8], 'big'): row_offset(row) for row in idx_rows(os.path.join(folder, f'{volume}.idx'))}


def early_answers(stored, answers, calls, folder):
    """Those of `stored` (etag, volume, key) that were answered before a flush that began after their own record was written."""
    writes, flushes = flushed_records(calls)
    where = {v: positions(folder, v) for v in {v for _, v, _ in stored}}
    bad = []
    for etag, v, key in stored:
        pos = where[v][key]
        written = max((end for a, b, end in writes.get(v, []) if a <= pos < b and end <= answers[etag]), default=None)
        if written is None or not any(written <= a and b <= answers[etag] for a, b in flushes.get(v, [])):
            bad.append((v, key, pos, written, answers[etag]))
    return bad


def assigned(master):
    """An id and its server.  There are none while a replica counts as failed."""
    def attempt():
        response = get_json(f'http://{master}/dir/assign')
        return response if 'fid' in response else time.sleep(RETRY_PAUSE_S)
    a = wait_for('an id', attempt)
    return a['fid'], a['url']


def each_record(title, master, folders, traces, promised=True):
    """traces: of the servers; the clients' answers are looked for in all of them.  Not promised: some must be seen to be early."""
    stored = []

    def client():
        for _ in range(20):
            fid, headers = put_traced(lambda: assigned(master), os.urandom(random.choice((500, 3000, 40000))))
            v, key, _ = split_fid(fid)
            stored.append((headers['etag'].strip('"'), int(v), int(key, 16)))
    threads = [threading.Thread(target=client) for _ in range(8)]
    for t in threads:
        t.start()
    for t in threads:
        t.join()
    calls = [t.stop() for t in traces]
    answers = {}
    for _, start, call, rest, _ in [x for one in calls for x in one]:
        m = re.search(r'HTTP/1\.1 201 .*?[Ee][Tt]ag: \\"(\w+)', rest) if call in ('sendmsg', 'sendto', 'writev', 'write') else None
        if m:
            answers[m.group(1)] = max(start, answers.get(m.group(1), 0))  # the client's is the last
    c.equal(f'{title}: answers of 8 clients', (len(stored), [x for x in stored if x[0] not in answers]), (160, []))
    c.ok(f'{title}: over {len({v for _, v, _ in stored})} volumes', len({v for _, v, _ in stored}) > 1)
    for i, folder in enumerate(folders):
        bad = early_answers(stored, answers, calls[i], folder)
        c.ok(f'{title}: {"each" if promised else "not each"} after a flush of its own record on server {i}', (bad == []) == promised,
             f'{len(bad)} early: {bad[:3]}')


WIDE = ('-s', '400')
s = Server(o.dfs, options=['-master.growth=7', '-volume.max=8'])
s.put(b'first')
each_record('group', s.master, [s.data], [Strace(s.pid, CALLS, s.directory, WIDE)])
c.equal('group, 7 volumes: SIGTERM', s.end(), 0)
s = Server(o.dfs, options=['-master.growth=7', '-volume.max=8', '-volume.durability=none'])
s.put(b'first')
each_record('none', s.master, [s.data], [Strace(s.pid, CALLS, s.directory, WIDE)], promised=False)
c.equal('none, 7 volumes: SIGTERM', s.end(), 0)


class Pair:
    """A master and two volume servers that replicate to each other."""

    def __init__(self, *modes):
        self.m = Master(o.dfs, options=['-growth=7', '-defaultReplication=001'])
        self.v = [VolumeServer(o.dfs, self.m.full, directory=self.m.directory, name=f'v{i}', options=['-max=8', f'-durability={mode}'])
                  for i, mode in enumerate(modes)]
        wait_for('volumes', lambda: 'fid' in self.m.assign())

    def end(self, title):
        c.equal(f'{title}: SIGTERM', [x.end() for x in (*self.v, self.m)], [0, 0, 0])


p = Pair('group', 'group')
each_record('group with a replica', p.m.master, [v.data for v in p.v], [Strace(v.pid, CALLS, p.m.directory, WIDE) for v in p.v])
p.end('group with a replica')

# The mode travels: a replica that promises nothing by itself flushes soon what a `paced` server sends, and only that.
p = Pair('paced', 'none')
for first, flushed in ((1, False), (0, True)):
    t = Strace(p.v[1].pid, 'fdatasync', p.m.directory)
    for _ in range(5):
        put_traced(lambda: (assigned(p.m.master)[0], p.v[first].volume), os.urandom(2000))
    if flushed:
        wait_for('a flush on the replica', lambda: '.dat>' in open(t.path, errors='replace').read())
    else:
        time.sleep(2.5)
    seen = sum('.dat>' in rest for _, _, _, rest, _ in t.stop())
    c.ok(f'paced, replica of a {"paced" if flushed else "none"} server: {seen} flushes on a server of mode none', (seen > 0) == flushed)
p.end('paced with a replica')

# The benchmark's -fsync raises the mode too.
s = Server(o.dfs, options=[*one, '-volume.durability=none'])
t = Strace(s.pid, CALLS, s.directory)
status, text = benchmark(o.dfs, s.full, '-n', '40', '-c', '1', '-fsync', '-read=false', '-list', 'l', cwd=s.directory)
events = order_of(t.stop())
c.ok('benchmark -fsync: each answer after a flush', status == 0 and kinds(events).count('201') == 40 and unflushed(events) == [],
     (status, kinds(events).count('201'), unflushed(events)[:3]))
c.equal('SIGTERM of the last', s.end(), 0)


def new_names_are_flushed():
    s = SmallServer(o.dfs)
    trace = Strace(s.pid, 'rename,renameat,renameat2,fsync,fdatasync,openat', s.directory)
    ledger = ExpectedFiles()
    paths = put_many(s, ledger, 10, 1)
    for p in paths[:5]:
        ask(s.volume, p, 'DELETE')
    vacuum(s.master)
    c.equal('traced server ends', s.end(), 0)
    calls = trace.until_exit()  # a heartbeat may replace dfs.cluster at any time
    names = [(i, re.findall(r'"([^"]+)"', x[3])[-1]) for i, x in enumerate(calls) if x[2].startswith('rename') and '= 0' in x[3]]
    lost = []
    for i, name in names:
        folder = os.path.dirname(os.path.join(s.directory, name)) if not name.startswith('/') else os.path.dirname(name)
        if not any(x[2] == 'fsync' and f'<{os.path.realpath(folder)}>' in x[3] for x in calls[i + 1:]):
            lost.append(name)
    c.ok('there were renames to look at', len(names) >= 3, names)
    c.equal('the folder is flushed after every rename', lost, [])
    created = [(i, re.search(r'"([^"]+\.(?:dat|idx|vif))"', x[3])) for i, x in enumerate(calls) if x[2] == 'openat' and 'O_CREAT' in x[3]]
    created = [(i, m.group(1)) for i, m in created if m]
    lost = [n for i, n in created if not any(x[2] == 'fsync' and f'<{os.path.realpath(s.data)}>' in x[3] for x in calls[i + 1:])]
    c.ok('volumes were created', len(created) >= 2, created)
    c.equal('and after every file that was created', lost, [])


new_names_are_flushed()
c.done()
