#!/usr/bin/env python3
"""Clients that ask and do not read: of files that another server has, of files in chunks, of stored gzip.  Nobody else waits for
them, and what they hold is bounded.  Chunk manifests that name themselves, or each other, end as well.
scale: every"""
import gzip
import json
import os
import signal
import socket
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask, metric, raw
from kit.node import Master, VolumeServer
from kit.system import temp_dir
from kit.wait import PATIENCE_S, wait_for

o = arguments(__doc__)
c = Checks()
POOL_MB = 16


class SlowReaders:
    """n connections that have sent a GET and read no more than the first bytes of the answer."""

    def __init__(self, addr, path, n, at_once=None):
        """Each batch of `at_once` requests is sent when the one before it has its statuses."""
        self.s, self.answers = [], set()
        while missing := n - len(self.s):
            batch = [self.request(addr, path) for _ in range(min(missing, at_once or n))]
            self.s += batch
            self.answers |= {self.status(x) for x in batch}

    @staticmethod
    def request(addr, path):
        host, port = addr.split(':')
        x = socket.socket()
        x.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        x.settimeout(PATIENCE_S)
        x.connect((host, int(port)))
        x.sendall(f'GET {path} HTTP/1.1\r\nHost: x\r\n\r\n'.encode())
        return x

    @staticmethod
    def status(x):
        try:
            return int(x.recv(12).split()[1])
        except (OSError, IndexError):
            return 'cut off'

    def leave(self):
        for x in self.s:
            x.close()


def timed(what, good):
    t = time.monotonic()
    detail = good()
    c.ok(f'{what}: {time.monotonic() - t:.2f} s', detail is True, detail)


def held(v):
    return metric(v, 'SeaweedFS_volumeServer_answer_bytes')


def put(v, data, path=None, headers=None):
    """At that server alone; the path."""
    path = path or '/' + m.assign(f'dataNode={v}')['fid']
    st, _, b = ask(v, path, 'PUT', data, headers or {'Content-Type': 'a/b'})
    if st != 201:
        raise RuntimeError(f'upload: {st} {b}')
    return path.split('?')[0]


def manifest(v, chunks, path=None):
    """A manifest of (path, bytes), at a path or a new one."""
    at, listed = 0, []
    for fid, n in chunks:
        listed.append({'fid': fid[1:], 'offset': at, 'size': n})
        at += n
    text = json.dumps({'name': 'm.bin', 'mime': 'a/b', 'size': at, 'chunks': listed}).encode()
    path = path or '/' + m.assign(f'dataNode={v}')['fid']
    return put(v, text, path + '?cm=true', {'Content-Type': 'application/json'})


folder = temp_dir()
m = Master(o.dfs, directory=folder, options=['-volumeSizeLimitMB=256', '-growth=2', '-pulseSeconds=1'])
va, vb = (VolumeServer(o.dfs, m.full, directory=folder, name=f'v{i}', options=['-max=20', '-pulseSeconds=1', f'-poolMB={POOL_MB}'])
          for i in range(2))
a, b = va.volume, vb.volume
block = os.urandom(4 << 20)
far = put(b, block)
near = put(a, block)
file = manifest(a, [(near, len(block)), (far, len(block)), (near, len(block))])
c.ok('a file in chunks on two servers', ask(a, file)[2] == block * 3)
c.ok('a file of the other server', ask(a, far)[2] == block)
c.equal('what they held is given back', held(a), 0)


def replicated():
    """Written through either server."""
    for v in (a, b):
        for _ in range(5):
            x = m.assign('replication=001')
            st, _, text = ask(v, '/' + x['fid'], 'PUT', b'both', {'Content-Type': 'a/b'})
            if st != 201:
                return f'{st} {text}'
    return True


def whole(path, want):
    """Served within the patience; a refusal says when to ask again."""
    end = time.monotonic() + PATIENCE_S
    while time.monotonic() < end:
        st, h, got = ask(a, path)
        if st == 200:
            return got == want or f'{len(got)} bytes'
        if st != 503 or 'retry-after' not in h or h.get('x-dfs-reason') != 'answers':
            return f'{st} {h} {got[:200]}'
        time.sleep(0.2)
    return 'refused all the time'


timed('replicated writes', replicated)

# More than the 64 connections that each loop has to a server for what others wait for, and fewer than the memory allows.
for what, path in (('proxied files', far), ('files in chunks', file)):
    # The other server verifies what it sends.  Under TSan, all at once could exceed the proxy's timeout of 10 s.
    slow = SlowReaders(a, path, 200, at_once=5 if o.scale == 'tsan' else None)
    c.equal(f'200 slow readers of {what}', slow.answers, {200})
    timed('  replicated writes beside them', replicated)
    timed('  another file in chunks', lambda: whole(file, block * 3))
    timed('  another file of the other server', lambda: whole(far, block))
    c.ok(f'  they hold {held(a) / 1e6:.1f} MB', held(a) <= POOL_MB << 20)
    slow.leave()
    wait_for('their memory', lambda: held(a) == 0)

# Who is too many is refused, or another is cut off that has taken nothing for 5 s.
slow = SlowReaders(a, file, 400)
c.ok('400 are more than there is memory for', 200 in slow.answers and slow.answers & {503, 'cut off'}, slow.answers)
c.ok(f'  they hold {held(a) / 1e6:.1f} MB', held(a) <= POOL_MB << 20)
st, h, _ = ask(a, far)
c.ok('  a file of the other server: sent there', st == 200 or (st == 307 and h.get('location', '').startswith(f'http://{b}/')), st)
c.equal('  without what it takes to fetch it, HEAD works', ask(a, file, 'HEAD')[0], 200)
timed('  replicated writes beside them', replicated)
timed('  another file in chunks: who takes nothing makes room', lambda: whole(file, block * 3))
slow.leave()
wait_for('their memory', lambda: held(a) == 0)

# The other server does not answer, and the client leaves: so does all that waited for it.
far_file = manifest(a, [(far, len(block))])
os.kill(vb.pid, signal.SIGSTOP)
for what, path in (('a proxied file', far), ('a file in chunks', far_file)):
    x = socket.create_connection(tuple(a.split(':')), PATIENCE_S)
    x.sendall(f'GET {path} HTTP/1.1\r\nHost: x\r\n\r\n'.encode())
    wait_for('the request', lambda: held(a) > 0)
    x.close()
    timed(f'{what} of a stopped server, whose client has left', lambda: wait_for('its memory', lambda: held(a) == 0))
os.kill(vb.pid, signal.SIGCONT)
wait_for('the server to be found again', lambda: ask(a, far)[0] == 200 and ask(a, far_file)[0] == 200)
for what, path in (('a proxied file', far), ('a file in chunks', far_file)):
    got, _ = raw(a, f'GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n'.encode(), half_close=True)
    c.ok(f'{what} for a client that has closed its half', got.endswith(block), got[:200])

# Stored gzip for who takes none: 3 KB that become 3 MB.
text = b'a' * 3_000_000
zipped = {'Content-Type': 'text/plain', 'Content-Encoding': 'gzip'}
large = put(a, gzip.compress(text, 9), headers=zipped)
little = put(a, gzip.compress(text[:60000], 9), headers=zipped)
before = va.rss_mb('VmRSS')
slow = SlowReaders(a, large, 400)
c.ok('400 slow readers of what inflates', 200 in slow.answers and slow.answers & {503, 'cut off'}, slow.answers)
c.ok(f'  they hold {held(a) / 1e6:.1f} MB', held(a) <= POOL_MB << 20)
grown = va.rss_mb('VmRSS') - before
c.ok(f'  the server has grown by {grown:.0f} MB', o.scale != 'full' or grown < POOL_MB + 32)
c.equal('  what inflates to little needs none of it', ask(a, little)[2], text[:60000])
timed('  and what inflates to much is served', lambda: whole(large, text))
slow.leave()
wait_for('their memory', lambda: held(a) == 0)

# Manifests of manifests: a chunk is the bytes that are stored.
own = put(a, b'to be')
manifest(a, [(own, 1000)], own)
one = put(a, b'to be')
two = manifest(a, [(one, 500), (one, 500)])
manifest(a, [(two, 500), (two, 500)], one)
inner = manifest(a, [(near, len(block))])
stored = ask(a, inner + '?cm=false')[2]
outer = manifest(a, [(inner, len(stored))])
c.equal('a manifest in a manifest is its text', ask(a, outer)[2], stored)
for what, path in (('itself', own), ('another that names it', one)):
    readers = [threading.Thread(target=ask, args=(a, path)) for _ in range(20)]
    for t in readers:
        t.start()
    timed(f'a manifest that names {what}: read', lambda: ask(a, path)[0] == 500 or 'no 500')
    timed('  others beside it', lambda: whole(file, block * 3))
    for t in readers:
        t.join()
    timed('  deleted', lambda: ask(a, path, 'DELETE')[0] == 202 or 'no 202')
    c.equal('  gone', ask(a, path)[0], 404)
c.equal('what stood in the inner manifest is there', ask(a, near)[2] == block, True)
c.equal('and nothing is held', held(a), 0)
c.equal('they end', {va.end(), vb.end(), m.end()}, {0})
c.done()
