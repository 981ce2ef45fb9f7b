#!/usr/bin/env python3
"""A client address over its connection limit is served by low-priority threads, and cannot lock other addresses out.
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
from kit.keys import Keys, proof
from kit.node import Master, Server, VolumeServer
from kit.strace import thread_names
from kit.system import temp_dir
from kit.tls import BYTES, exchange
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
c = Checks()
PER_IP_LIMIT, MOST = 8, 64
HEAVY_CLIENT, OTHER = '127.0.0.2', '127.0.0.3'
LARGE, SMALL = os.urandom(600000), os.urandom(100)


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


def overflow_threads(s):
    return [tid for tid, name in thread_names(s.pid).items() if name.startswith('vs-lowprio')]


def usual_loops(s):
    return [tid for tid, name in thread_names(s.pid).items() if re.fullmatch(r'vs-\d+', name)]


def waits_for_its_turn(s):
    return any(os.sched_getscheduler(tid) == os.SCHED_BATCH for tid in usual_loops(s))


def flood(one, path, count=200):
    """Sends that many reads at once on the connection, and waits for all responses."""
    one.sock.sendall(f'GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n'.encode() * count)
    received = b''
    while received.count(SMALL) < count and (piece := one.sock.recv(1 << 20)):
        received += piece


def slices_ns(s):
    """Of the usual loops; none before Linux 6.12."""
    files = [pathlib.Path(f'/proc/{s.pid}/task/{tid}/sched') for tid in usual_loops(s)]
    if tuple(map(int, re.findall(r'\d+', os.uname().release)[:2])) < (6, 12):
        return []
    return [int(n) for f in files if f.exists() for n in re.findall(r'se\.slice *: *(\d+)', f.read_text())]


def read_by_overflow_threads(s, one, path):
    """Whether those threads have sent the file; the kernel counts sendfile(2) among a thread's writes."""
    def written():
        total = 0
        for tid in overflow_threads(s):
            with open(f'/proc/{s.pid}/task/{tid}/io') as f:
                total += next(int(line.split()[1]) for line in f if line.startswith('wchar'))
        return total
    for _ in range(2):  # the first may have to be checked
        before = written()
        c.equal('the file is read', exchange(one, path), (200, LARGE))
    exchange(one, '/healthz')
    return written() - before >= len(LARGE)


s = Server(o.dfs, temp_dir(), [f'-clientConnections={PER_IP_LIMIT}', f'-maxConnections={MOST}', '-idleTimeout=600'])
path = s.put(LARGE)
c.ok('overflow threads have low priority',
     overflow_threads(s) and all(os.sched_getscheduler(tid) == os.SCHED_BATCH for tid in overflow_threads(s)), thread_names(s.pid))
small, [reader] = s.put(SMALL), let_in(s.volume, OTHER, 1)
c.ok('a few reads leave the loops as they are', exchange(reader, small) == (200, SMALL) and not waits_for_its_turn(s))
c.ok('a flood of cached reads stops its loop from preempting', eventually(lambda: flood(reader, small) or waits_for_its_turn(s)))
c.ok('a write ends that', exchange(reader, small, 'PUT', LARGE, BYTES)[0] == 201 and not waits_for_its_turn(s))
reader.close()
for name, addr in (('volume server', s.volume), ('master', s.master)):
    heavy = let_in(addr, HEAVY_CLIENT, MOST + 1)
    c.ok(f'{name}: a heavy client gets up to the limit', MOST - PER_IP_LIMIT <= len(heavy) <= MOST, len(heavy))
    others = []
    c.ok(f'{name}: others still get in', eventually(lambda: others.extend(let_in(addr, OTHER, 1)) or len(others) == MOST // 16))
    others += let_in(addr, OTHER, PER_IP_LIMIT)
    c.ok(f'{name}: for a sixteenth more', len(heavy) + len(others) <= MOST + MOST // 16, len(others))
    if addr == s.volume:
        c.equal('only what is beyond the per-IP limit is served apart',
                [read_by_overflow_threads(s, one, path) for one in (heavy[PER_IP_LIMIT - 1], heavy[PER_IP_LIMIT], others[0])],
                [False, True, False])
        if slices_ns(s):
            c.ok('the loop of the others goes first meanwhile', min(slices_ns(s)) == 100000, slices_ns(s))
        c.ok('a heavy client writes, too', all(exchange(one, path, 'PUT', LARGE, BYTES)[0] in (201, 204) for one in (heavy[0], heavy[-1])))
    close(heavy + others)


def is_forgiven():
    again = let_in(s.volume, HEAVY_CLIENT, 1)
    apart = not again or read_by_overflow_threads(s, again[0], path)
    close(again)
    return not apart


c.ok('when it has left, the address is as any other', eventually(is_forgiven))
heavy = let_in(s.volume, '127.0.0.1', 2 * PER_IP_LIMIT)
c.ok("the server's own address may exceed its limit", read_by_overflow_threads(s, heavy[-1], path))
c.equal('the server ends in good order beside a heavy client', s.end(), 0)

s = Server(o.dfs, temp_dir(), ['-clientConnections=0'])
c.equal('without a per-IP limit there are no such threads', (overflow_threads(s), len(let_in(s.volume, HEAVY_CLIENT, 140))), ([], 140))
c.equal('and the server ends', s.end(), 0)

keys = Keys(o.dfs)
pathlib.Path(keys.toml).write_text(f'[cluster]\nkey_file = "{keys.file}"\n')
s = Server(o.dfs, temp_dir(), [keys.option, f'-clientConnections={PER_IP_LIMIT}', '-idleTimeout=600'])
path, shard = s.put(LARGE), f'/shards/{1:016x}.00/confirm'
for who, headers, apart in (('a stranger', {}, True), ('a server', proof(keys.key, s.volume, 'GET', shard), False)):
    heavy = [client(s.volume, HEAVY_CLIENT)]
    exchange(heavy[0], shard, 'GET', None, headers)
    heavy += let_in(s.volume, HEAVY_CLIENT, PER_IP_LIMIT + 1)
    c.equal(f'{who} that has asked for a shard is served apart: {apart}', read_by_overflow_threads(s, heavy[-1], path), apart)
    close(heavy)
c.equal('the holder ends', s.end(), 0)

m = Master(o.dfs)
peers = [VolumeServer(o.dfs, m.full, options=[f'-clientConnections={PER_IP_LIMIT}', '-idleTimeout=600'], name=name) for name in 'ab']


def copied():
    path = '/' + m.assign('replication=001').get('fid', '')
    return path if ask(peers[0].volume, path, 'PUT', LARGE, BYTES)[0] == 201 else None


paths = []
c.ok('a file with two replicas', eventually(lambda: paths.append(copied()) or paths[-1]))
for source, apart in (('127.0.0.1', False), (HEAVY_CLIENT, True)):
    heavy = let_in(peers[0].volume, source, PER_IP_LIMIT + 1)
    c.equal(f'{source}: a peer is not served apart, others are', read_by_overflow_threads(peers[0], heavy[-1], paths[-1]), apart)
    close(heavy)
c.equal('the peers end', [one.end() for one in (*peers, m)], [0, 0, 0])
c.done()
