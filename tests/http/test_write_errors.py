#!/usr/bin/env python3
"""Tests the errors of writes and deletes.  SeaweedFS's filer, gateways and mount decide by the status and the text whether to ask for
another volume, keep a delete for later, or give up and report the error.
scale: every
sim: yes
tier: quick"""
import json
import os
import re
import socket
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask, form, split_fid, wrong_cookie
from kit.grpc_client import VOLUME, Peer, fields_of, message
from kit.node import Server

o = arguments(__doc__)
c = Checks()
# What SeaweedFS 4.48 looks for, in lower case: util.IsTransientErrorMessage, and the patterns of its queue of deletions.
TRIES_A_WRITE_AGAIN = ('transport', 'unavailable', 'slowdown', 'resourceexhausted', 'internalerror')
KEEPS_A_DELETE = TRIES_A_WRITE_AGAIN + ('is read only', 'timeout', 'too many requests', 'try again', 'lookup failed')

s = Server(o.dfs, options=['-volume.max=20', '-master.volumeSizeLimitMB=64', '-master.growth=1', '-volume.fileSizeLimitMB=1'])
v = Peer(f'127.0.0.1:{s.vgrpc}')


def rejected(name, response, reason, words=TRIES_A_WRITE_AGAIN):
    status, headers, body = response
    try:
        text = json.loads(body)['error'].lower()
    except (ValueError, KeyError, TypeError):
        text = ''
    c.ok(f'{name}: 5xx, words that make SeaweedFS try again, and the reason',
         status >= 500 and any(w in text for w in words) and headers.get('x-dfs-reason') == reason, (status, headers, body))


def writes_rejected(name, path, reason):
    body, head = form(b'hello')
    rejected(f'{name}, a form', ask(s.volume, path, 'POST', body, head), reason)
    rejected(f'{name}, a raw body', ask(s.volume, path, 'PUT', b'hello'), reason)
    rejected(f'{name}, a copy from a SeaweedFS server', ask(s.volume, path + '?type=replicate', 'POST', body, head), reason)


def results(paths):
    out = v.unary(VOLUME + 'BatchDelete', message({1: [p.lstrip('/') for p in paths], 2: 1}))
    return [(fields_of(x).get(2, [0])[0], fields_of(x).get(3, [b''])[0].decode().lower()) for x in out.get(1, [])]


path = s.put(b'hello')
vid = int(split_fid(path)[0])
v.unary(VOLUME + 'VolumeMarkReadonly', message({1: vid}))
writes_rejected('a volume that was sealed', f'/{vid},{7000:x}deadbeef', 'readonly')
writes_rejected('a volume that is not here', f'/31234,{7000:x}deadbeef', 'volume')
rejected('a delete in a sealed volume', ask(s.volume, path, 'DELETE'), 'readonly', KEEPS_A_DELETE)
c.equal('the file is still there', ask(s.volume, path)[2], b'hello')

(status, text), (lost_status, lost), (_, gone) = results([path, f'/31234,{7000:x}deadbeef', f'/{vid},{7001:x}deadbeef'])
c.ok('BatchDelete in a sealed volume is kept for later', status >= 500 and 'is read only' in text, (status, text))
c.ok('so is one of a volume that is not here: its file is elsewhere', lost_status >= 500 and any(w in lost for w in KEEPS_A_DELETE)
     and lost != 'not found', (lost_status, lost))
c.equal('a file that never was is "not found", and forgotten', gone, 'not found')
v.unary(VOLUME + 'VolumeMarkWritable', message({1: vid}))
c.equal('writable again', ask(s.volume, f'/{vid},{7000:x}deadbeef', 'PUT', b'x')[0], 201)

v.unary(VOLUME + 'SetState', message({1: message({1: 1})}))
writes = ask(s.volume, f'/{vid},{7002:x}deadbeef', 'PUT', b'x')
rejected('maintenance', writes, 'maintenance')
v.unary(VOLUME + 'SetState', message({1: message({1: 0})}))

# What no other volume could take either is the client's to fix: 4xx, and no word that sends it round.
for name, response in (('a wrong cookie', ask(s.volume, wrong_cookie(path), 'PUT', b'x')),
                     ('a file over the limit', ask(s.volume, path, 'PUT', bytes(1 << 21))),
                     ('no file id', ask(s.volume, '/1,zz', 'PUT', b'x')),
                     ('a time that is none', ask(s.volume, path + '?ts=x', 'PUT', b'x'))):
    c.ok(f'{name}: 4xx without such words', 400 <= response[0] < 500 and not re.search(b'try again|unavailable', response[2]), response)

ADVICE = re.compile(rb'dfs put.*-fileSizeLimitMB')
# A file over the limit is called that, however it comes; one of just that size is stored.
for size, want in ((1 << 20, {201}), ((1 << 20) + 1, {413}), (5 << 20, {413})):
    body, head = form(bytes(size))
    pieces = [body[i:i + 70001] for i in range(0, len(body), 70001)]
    got = {}
    for how, whole, h in (('a form', body, head), ('a raw body', bytes(size), {}), ('a form in chunks', pieces, head),
                          ('a raw body in chunks', [bytes(size)[i:i + 70001] for i in range(0, size, 70001)], {})):
        got[how] = ask(s.volume, '/' + s.assign()['fid'], 'POST' if h else 'PUT', iter(whole) if isinstance(whole, list) else whole, h)
    got['/submit'], got['/submit in chunks'] = (ask(s.master, '/submit', 'POST', x, head) for x in (body, iter(pieces)))
    c.equal(f'{size} bytes', {k: x[0] for k, x in got.items() if x[0] not in want}, {})
    c.equal(f'{size} bytes: a rejection says what to do', {k: x[2] for k, x in got.items() if x[0] == 413 and not ADVICE.search(x[2])}, {})
v.close()
c.equal('it ends with', s.end(), 0)

# The length in the header suffices, also for a master that has a limit of its own.
s = Server(o.dfs, options=['-volume.fileSizeLimitMB=1', '-master.fileSizeLimitMB=1'])
too_big = b'\1' * (2 << 20)
for name, addr, path, method in (('PUT', s.volume, '/' + s.assign()['fid'], 'PUT'), ('/submit', s.master, '/submit', 'POST')):
    body, headers = form(too_big, 'big') if method == 'POST' else (too_big, {})
    sock = socket.create_connection(tuple(addr.split(':')), 5)
    sock.settimeout(10)
    head = f'{method} {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body)}\r\n' + ''.join(f'{k}: {v}\r\n' for k, v in headers.items())
    sock.sendall((head + '\r\n').encode())
    answer = sock.recv(2000)
    sock.close()
    c.ok(f'{name} over the limit: 413 before the body', b' 413 ' in answer.split(b'\r\n')[0], answer[:80])
    c.ok(f'{name} over the limit: it says what to do', ADVICE.search(answer), answer)
s.end()
c.done()
