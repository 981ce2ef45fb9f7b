#!/usr/bin/env python3
"""An address with more connections than its ration is served by threads that give way, and cannot shut other addresses out.
scale: every
tier: quick"""
import http.client
import os
import pathlib
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask
from kit.node import Master, Server, VolumeServer
from kit.strace import thread_names
from kit.system import temp_folder
from kit.tls import BYTES, exchange
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
c = Checks()
RATION, MOST = 8, 64
CROWD, OTHER = '127.0.0.2', '127.0.0.3'
LARGE = os.urandom(600000)


def client(addr, source):
    return http.client.HTTPConnection(addr, timeout=PATIENCE_S, source_address=(source, 0))


def let_in(addr, source, tries):
    """The connections that were served, until one was not."""
    kept = []
    for _ in range(tries):
        one = client(addr, source)
        if exchange(one, '/healthz')[0] != 200:
            one.close()
            break
        kept.append(one)
    return kept


def close(connections):
    for one in connections:
        one.close()


def crowd_threads(s):
    return [tid for tid, name in thread_names(s.pid).items() if name.startswith('vs-lowprio')]


def slices_ns(s):
    """Of the usual loops; none before Linux 6.12."""
    loops = [tid for tid, name in thread_names(s.pid).items() if re.fullmatch(r'vs-\d+', name)]
    files = [pathlib.Path(f'/proc/{s.pid}/task/{tid}/sched') for tid in loops]
    if tuple(map(int, re.findall(r'\d+', os.uname().release)[:2])) < (6, 12):
        return []
    return [int(n) for f in files if f.exists() for n in re.findall(r'se\.slice *: *(\d+)', f.read_text())]


def read_by_crowd_threads(s, one, path):
    """Whether those threads have sent the file; the kernel counts sendfile(2) among a thread's writes."""
    def written():
        total = 0
        for tid in crowd_threads(s):
            with open(f'/proc/{s.pid}/task/{tid}/io') as f:
                total += next(int(line.split()[1]) for line in f if line.startswith('wchar'))
        return total
    for _ in range(2):  # the first may have to be checked
        before = written()
        c.equal('the file is read', exchange(one, path), (200, LARGE))
    exchange(one, '/healthz')
    return written() - before >= len(LARGE)


s = Server(o.dfs, temp_folder(), [f'-clientConnections={RATION}', f'-maxConnections={MOST}', '-idleTimeout=600'])
path = s.put(LARGE)
c.ok('threads for crowds give way',
     crowd_threads(s) and all(os.sched_getscheduler(tid) == os.SCHED_BATCH for tid in crowd_threads(s)), thread_names(s.pid))
for name, addr in (('volume server', s.volume), ('master', s.master)):
    crowd = let_in(addr, CROWD, MOST + 1)
    c.ok(f'{name}: a crowd gets up to the limit', MOST - RATION <= len(crowd) <= MOST, len(crowd))
    others = []
    c.ok(f'{name}: others still get in', eventually(lambda: others.extend(let_in(addr, OTHER, 1)) or len(others) == MOST // 16))
    others += let_in(addr, OTHER, RATION)
    c.ok(f'{name}: for a sixteenth more', len(crowd) + len(others) <= MOST + MOST // 16, len(others))
    if addr == s.volume:
        c.equal('only what is beyond the ration is served apart',
                [read_by_crowd_threads(s, one, path) for one in (crowd[RATION - 1], crowd[RATION], others[0])], [False, True, False])
        if slices_ns(s):
            c.ok('the loop of the others goes first meanwhile', min(slices_ns(s)) == 100000, slices_ns(s))
        c.ok('a crowd writes, too', all(exchange(one, path, 'PUT', LARGE, BYTES)[0] in (201, 204) for one in (crowd[0], crowd[-1])))
    close(crowd + others)


def is_forgiven():
    again = let_in(s.volume, CROWD, 1)
    apart = not again or read_by_crowd_threads(s, again[0], path)
    close(again)
    return not apart


c.ok('when it has left, the address is as any other', eventually(is_forgiven))
crowd = let_in(s.volume, '127.0.0.1', 2 * RATION)
c.ok("the server's own address may be a crowd", read_by_crowd_threads(s, crowd[-1], path))
c.equal('the server ends in good order beside a crowd', s.end(), 0)

s = Server(o.dfs, temp_folder(), ['-clientConnections=0'])
c.equal('without a ration there are no such threads', (crowd_threads(s), len(let_in(s.volume, CROWD, 140))), ([], 140))
c.equal('and the server ends', s.end(), 0)

m = Master(o.dfs)
sisters = [VolumeServer(o.dfs, m.full, options=[f'-clientConnections={RATION}', '-idleTimeout=600'], name=name) for name in 'ab']


def copied():
    path = '/' + m.assign('replication=001').get('fid', '')
    return path if ask(sisters[0].volume, path, 'PUT', LARGE, BYTES)[0] == 201 else None


paths = []
c.ok('a file with two copies', eventually(lambda: paths.append(copied()) or paths[-1]))
for source, apart in (('127.0.0.1', False), (CROWD, True)):
    crowd = let_in(sisters[0].volume, source, RATION + 1)
    c.equal(f'{source}: a sister is not served apart, others are', read_by_crowd_threads(sisters[0], crowd[-1], paths[-1]), apart)
    close(crowd)
c.equal('the sisters end', [one.end() for one in (*sisters, m)], [0, 0, 0])
c.done()
