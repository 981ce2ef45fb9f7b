#!/usr/bin/env python3
"""Requests beyond -concurrentUploadLimitMB and -concurrentDownloadLimitMB wait in a first-come, first-served queue for as long as
-inflightUploadDataTimeout and -inflightDownloadDataTimeout allow.  A client that disconnects leaves the queue.
scale: every
sim: yes
tier: quick"""
import os
import signal
import socket
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask, metric
from kit.node import Master, Server, VolumeServer
from kit.wait import PATIENCE_S, wait_for

o = arguments(__doc__)
c = Checks()
MB = 1 << 20


def begin(addr, head, body=b''):
    """A request that is under way."""
    x = socket.create_connection(addr.split(':'), timeout=PATIENCE_S)
    x.sendall(head.encode() + b'\r\n\r\n' + body)
    return x


def upload(addr, path, size, sent, more=''):
    return begin(addr, f'PUT {path} HTTP/1.1\r\nHost: x\r\nContent-Type: a/b\r\nContent-Length: {size}{more}', bytes(sent))


def response(x):
    """The status of the next response; 0 when the connection ended without one."""
    out = b''
    while b'\r\n\r\n' not in out:
        b = x.recv(1)
        if not b:
            return 0
        out += b
    return int(out.split()[1])


def has_response(x, seconds):
    x.settimeout(seconds)
    try:
        return x.recv(1, socket.MSG_PEEK) != b''
    except TimeoutError:
        return False
    finally:
        x.settimeout(PATIENCE_S)


def in_flight(what):
    return metric(s.volume, f'SeaweedFS_volumeServer_in_flight_{what}_size')


s = Server(o.dfs, options=['-volume.max=20', '-master.volumeSizeLimitMB=64', '-volume.concurrentUploadLimitMB=2', '-volume.loops=2',
                           '-volume.concurrentDownloadLimitMB=2', '-volume.inflightUploadDataTimeout=60s', '-volume.poolMB=64'])
paths = ['/' + s.assign()['fid'] for _ in range(9)]

# ---- uploads
first = upload(s.volume, paths[0], 2 * MB, MB)
wait_for('the first upload', lambda: in_flight('upload') == 2 * MB)
asks = upload(s.volume, paths[1], MB, 0, '\r\nExpect: 100-continue')
small = upload(s.volume, paths[2], 1000, 1000)
gone = upload(s.volume, paths[3], MB, MB // 2)
last = upload(s.volume, paths[4], 1000, 1000)
c.ok('beyond the limit nobody is rejected, and nobody asked for a byte', not any(has_response(x, 0.3) for x in (asks, small, last)))
c.equal('what waits does not count', in_flight('upload'), 2 * MB)
c.ok('reads go on', ask(s.volume, '/status')[0] == 200)
gone.close()
first.sendall(bytes(MB))
c.equal('the first is stored', response(first), 201)
c.equal('then the next is asked for its body', response(asks), 100)
asks.sendall(bytes(MB))
c.equal('all have had their turn, over one that went away', [response(x) for x in (asks, small, last)], [201] * 3)
wait_for('the count to come back to nothing', lambda: in_flight('upload') == 0)
c.equal('nothing is left of the one that went', ask(s.volume, paths[3])[0], 404)
chunked = begin(s.volume, f'PUT {paths[5]} HTTP/1.1\r\nHost: x\r\nContent-Type: a/b\r\nTransfer-Encoding: chunked',
                b'180000\r\n' + bytes(0x180000) + b'\r\n')
wait_for('a chunked upload to count as what it holds', lambda: in_flight('upload') == 0x180000)
small = upload(s.volume, paths[6], 0xc0000, 0xc0000)
c.ok('who comes next waits for it', not has_response(small, 0.3))
submitted = upload(s.volume, '/submit', 1000, 1000)
c.ok('so does an upload that had to wait for its id', not has_response(submitted, 1))
chunked.sendall(b'0\r\n\r\n')
c.equal('all are stored', [response(x) for x in (chunked, small, submitted)], [201] * 3)
wait_for('the count to return to 0', lambda: in_flight('upload') == 0)

# ---- downloads: clients that do not read hold what they were promised
big = s.put(os.urandom(24 * MB))
little = s.put(b'little')


def download(path):
    x = socket.socket()
    x.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    x.settimeout(PATIENCE_S)
    x.connect(('127.0.0.1', int(s.volume.split(':')[1])))
    x.sendall(f'GET {path} HTTP/1.1\r\nHost: x\r\n\r\n'.encode())
    return x


slow = download(big)
wait_for('a download that is not read', lambda: in_flight('download') == 24 * MB)
waits = download(little)
c.ok('the next one waits', not has_response(waits, 0.3))
c.equal('HEAD does not', ask(s.volume, little, 'HEAD')[0], 200)
slow.close()
c.equal('and is served when the first has gone', response(waits), 200)
for x in (first, asks, small, last, chunked, submitted, waits):
    x.close()
c.equal('it ends with', s.end(), 0)

# ---- who waits too long; and a stop
s = Server(o.dfs, options=['-volume.max=20', '-master.volumeSizeLimitMB=64', '-volume.concurrentUploadLimitMB=1',
                           '-volume.concurrentDownloadLimitMB=1', '-volume.inflightUploadDataTimeout=300ms',
                           '-volume.inflightDownloadDataTimeout=300ms'])
big, little = s.put(os.urandom(24 * MB)), s.put(b'little')
slow, first = download(big), upload(s.volume, '/' + s.assign()['fid'], MB, 1)
wait_for('both', lambda: in_flight('upload') == MB and in_flight('download') == 24 * MB)
for name, got in (('an upload', ask(s.volume, '/' + s.assign()['fid'], 'PUT', b'x')), ('a download', ask(s.volume, little))):
    c.ok(f'{name} whose time is up: 429, and when to come back',
         got[0] == 429 and got[1].get('retry-after') and b'too many requests' in got[2], got)
slow.close()
first.close()
wait_for('them to be gone', lambda: in_flight('upload') == 0 and in_flight('download') == 0)
c.equal('then all is well', (ask(s.volume, little)[2], ask(s.volume, '/' + s.assign()['fid'], 'PUT', b'x')[0]), (b'little', 201))
c.equal('it ends with', s.end(), 0)

s = Server(o.dfs, options=['-volume.max=20', '-master.volumeSizeLimitMB=64', '-volume.concurrentUploadLimitMB=1', '-stopTimeout=2'])
first = upload(s.volume, '/' + s.assign()['fid'], MB, 1)
wait_for('it', lambda: in_flight('upload') == MB)
waits = upload(s.volume, '/' + s.assign()['fid'], 10, 10)
c.ok('waiting', not has_response(waits, 0.3))
s.p.send_signal(signal.SIGTERM)
c.equal('a stop sends those away who wait', response(waits), 503)
first.close()
c.equal('and ends with', s.end(), 0)

# ---- a replica responds for a server that is at its limit
m = Master(o.dfs, options=['-volumeSizeLimitMB=64'])
vs = [VolumeServer(o.dfs, m.full, name=f'v{i}', options=['-max=20', '-concurrentDownloadLimitMB=1']) for i in range(2)]
a = m.assign('replication=001')
data = os.urandom(24 * MB)
c.equal('a replicated file', ask(vs[0].volume, '/' + a['fid'], 'PUT', data)[0], 201)
s = vs[0]
slow = download('/' + a['fid'])
wait_for('a download that is not read', lambda: in_flight('download') == 24 * MB)
c.ok('the other one serves it, through the first', ask(vs[0].volume, '/' + a['fid'])[2] == data)
slow.close()
c.equal('all end with', [x.end() for x in (*vs, m)], [0] * 3)
c.done()
