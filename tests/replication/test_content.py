#!/usr/bin/env python3
"""Data arrives at a replica unchanged, whatever its bytes, and is acknowledged only if the peer's size and checksum equal ours.  A delete
succeeds only on a server that has the volume.
scale: full
tier: quick"""
import gzip

import json
import os
import random
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, seed_of
from kit.client import ask, form, get, split_fid, volumes_of
from kit.http_proxy import HttpProxy
from kit.node import Master, VolumeServer
from kit.put_groups import RESULT
from kit.system import temp_dir, weed_binary
from kit.wait import eventually, wait_for

o = arguments(__doc__)
c = Checks()
rng = random.Random(seed_of('replication/test_content'))
directory = temp_dir()
m = Master(o.dfs, directory=directory, options=['-volumeSizeLimitMB=64', '-pulseSeconds=1'])
options = ['-max=20', '-pulseSeconds=1', '-loops=1']
a = VolumeServer(o.dfs, m.full, directory=directory, name='a', options=options)
b = HttpProxy(o.dfs, m.full, 'b', options, directory=directory)


def new():
    return '/' + m.assign('replication=001')['fid']


def put(data, name='x.bin', mime='a/b', at=None, path=None, head=()):
    """(path, status, text) of an upload through the first server."""
    path = path or new()
    body, headers = form(data, name, mime, f'{rng.getrandbits(128):032x}', head)
    st, _, text = ask(at or a.volume, path, 'POST', body, headers)
    return path, st, text


def both(path):
    return [ask(v, path)[::2] for v in (a.volume, b.behind)]


def replicas():
    return [x for x in b.seen if 'type=replicate' in x[1]]


def without_dfs(headers):
    return {k: v for k, v in headers.items() if not k.startswith('x-dfs-') or k == 'x-dfs-proof2'}


# ---- whole, whatever the bytes are ----
with open(o.dfs, 'rb') as f:
    program = f.read()
tricky = [program, b'one\r\n--dfs-replica-3f9b1c2e7a60d485--\r\ntwo', b'', b'\r\n--', b'--\r\n\r\n', rng.randbytes(3_000_000)]
for server in (a.volume, b.volume):
    for data in tricky:
        path, st, text = put(data, at=server)
        c.ok(f'{len(data)} bytes through {server}: the same on both', st == 201 and both(path) == [(200, data)] * 2,
             (st, text[:200], [(s, len(x)) for s, x in both(path)]))

# Whoever has read every request so far cannot write content that ends the next one.
sent = []
for server_is_new in (True, False):
    b.request = None if server_is_new else lambda method, path, headers, body: (method, path, without_dfs(headers), body)
    b.response = None if server_is_new else lambda method, path, status, headers, body: (status, without_dfs(headers), body)
    for _ in range(6):
        data = b'start' + b''.join(b'\r\n--%s--\r\n\r\n--%s\r\n' % (x, x) for x in sent) + b'end'
        path, st, text = put(data)
        head, body = replicas()[-1][2:]
        if 'boundary=' in head.get('content-type', ''):
            sent.append(head['content-type'].split('boundary=')[1].encode())
        c.ok(f'content made of {len(sent)} boundaries that were seen: the same on both', st == 201 and both(path) == [(200, data)] * 2,
             (st, text[:200]))
    if server_is_new:
        c.ok('a dfs server gets small content in a group', body.endswith(data) and head.get('x-dfs-replica') == 'group', head)
        put(data := rng.randbytes(20_000))
        head, body = replicas()[-1][2:]
        c.ok('and other bytes alone, with their length', body == data and head.get('x-dfs-replica') == 'bytes', head)
c.equal('and no boundary came twice', len(set(sent)), len(sent))
c.ok('another server gets a form each time', len(sent) >= 6, len(sent))

# ---- names and types ----
b.request = b.response = None
for name, mime in (('ä "b"\\c%41.txt', 'text/plain; charset="utf-8"'), ('x', 'multipart/form-data; boundary=zzz'), ('', None)):
    put(b'a first one')  # it says again what it takes
    path, st, _ = put(b'hello', name.replace('\\', '\\\\').replace('"', '\\"'), mime)
    got = [ask(v, path) for v in (a.volume, b.behind)]
    heads = [{k: v for k, v in g[1].items() if k not in ('date', 'x-amz-request-id')} for g in got]
    c.ok(f'name {name!r} and type {mime!r} are the same on both', st == 201 and heads[0] == heads[1] and got[1][2] == b'hello', (st, heads))

# ---- not acknowledged before size and checksum are equal ----


def cut(method, path, headers, body):
    """The last byte of the content goes missing, in a form or out of one; what arrives is a whole request."""
    if 'type=replicate' not in path or 'undo_ns' in path:
        return method, path, headers, body
    end = body.rfind(b'\r\n--') if 'boundary=' in headers.get('content-type', '') else len(body)
    return method, path, headers, body[:end - 1] + body[end:]


def says(**what):
    """Another size or checksum is in its response."""
    def change(method, path, status, headers, body):
        if '&group=' in path and status == 200:
            result, last_ns, size, crc, *rest = RESULT.unpack(body)
            body = RESULT.pack(result, last_ns, what.get('size', size), int(what['eTag'], 16) if 'eTag' in what else crc, *rest)
        elif 'type=replicate' in path and 'undo_ns' not in path and status == 201:
            doc = json.loads(body)
            doc.update({k: v for k, v in what.items() if k != 'etag'})
            headers = {**headers, **({'etag': what['etag']} if 'etag' in what else {})}
            body = json.dumps(doc, separators=(',', ':')).encode()
        return status, headers, body
    return change


packed = gzip.compress(b'some words ' * 3000)
for what, request, response in (('stores a byte less', cut, None), ('names another size', None, says(size=3)),
                              ('names another checksum', None, says(etag='"00000001"', eTag='00000001'))):
    for data, head in ((b'first', ()), (rng.randbytes(300_000), ()), (packed, ['Content-Encoding: gzip'])):
        old, st, _ = put(b'version 0', path=new())
        b.request, b.response = request, response
        path, st, text = put(data, head=head)
        again, st2, _ = put(data, path=old, head=head)
        b.request = b.response = None
        c.ok(f'a replica {what}: {len(data)} bytes are not acknowledged', st >= 500 and st2 >= 500, (st, st2, text[:200]))
        c.ok('and taken back on both', eventually(lambda: both(path) == [(404, b'')] * 2 and both(old) == [(200, b'version 0')] * 2),
             (both(path), both(old)))

for what, change in (('no result', lambda body: b''), ('two results', lambda body: body * 2)):
    put(b'a first one')
    b.response = lambda method, path, status, headers, body, change=change: (status, headers, change(body) if '&group=' in path else body)
    path, st, text = put(b'unconfirmed')
    b.response = None
    c.ok(f'a group of one with {what} is not acknowledged', st >= 500, (st, text[:200]))

# A server of another make may compress what came as it was; then it is read back.


def other_make(method, path, status, headers, body):
    if 'type=replicate' in path and status == 201:
        return status, {'etag': '"12345678"', 'content-type': 'application/json'}, b'{"name":"x","size":77}'
    return status, without_dfs(headers), body


text = b'words that are compressed ' * 400
b.response = other_make
path, st, why = put(text, 'a.txt', 'text/plain')
c.ok('another make, with a size of its own: read back and found to be the same', st == 201 and both(path) == [(200, text)] * 2,
     (st, why[:200]))
b.request = cut
path, st, why = put(text, 'a.txt', 'text/plain')
c.ok('and rejected when it is not', st >= 500, (st, why[:200]))
b.request = b.response = None

# ---- deletes: only "no such file" is done ----


def fids(n):
    out = [put(b'private')[0] for _ in range(n)]
    return out


def stored_at(server, data, query=''):
    """The path of a file with one replica, at that server."""
    wait_for('a volume at ' + server, lambda: get(f'http://{m.master}/vol/grow?count=1&replication=000')[0] == 200 and
             any(not v['ReplicaPlacement'].get('node') for v in volumes_of(server).values()))
    for _ in range(500):
        x = m.assign('replication=000')
        if x.get('url') == server:
            c.equal(f'a file with one replica at {server}', ask(server, f"/{x['fid']}{query}", 'PUT', data, {'Content-Type': 'a/b'})[0], 201)
            return '/' + x['fid']
    raise RuntimeError('no id for ' + server)


# The rest is about replicas that are in no managed set, as under a master of SeaweedFS.
c.equal('all end with', {a.end(), b.end(), m.end()}, {0})
directory = temp_dir()
m = Master(weed_binary(), directory=directory, options=['-volumeSizeLimitMB=64', '-peers=none', '-telemetry=false'])
a = VolumeServer(o.dfs, m.full, directory=directory, name='a', options=options)
b = HttpProxy(o.dfs, m.full, 'b', options, directory=directory)

# An older first server has one boundary for all forms: what ends there is rejected, and not stored in part.
for inside in (b'one\r\n--old--\r\ntwo', b'one\r\n--old\r\n\r\ntwo', b'one\r\n--old--'):
    path = new()
    st, _, text = ask(b.behind, path + '?type=replicate&ts_ns=1', 'POST', *form(inside, boundary='old'))
    c.ok('a replica that its own content ends is rejected', st >= 400 and ask(b.behind, path)[0] == 404, (st, text[:200]))
path = new()
c.equal('one that does not is stored', ask(b.behind, path + '?type=replicate&ts_ns=1', 'POST', *form(b'one--old', boundary='old'))[0], 201)

for make in ('dfs', 'another make'):
    b.response = None if make == 'dfs' else lambda method, path, status, headers, body: (status, without_dfs(headers), body)
    path = fids(1)[0]
    ask(b.behind, path + '?type=replicate', 'DELETE')
    c.equal(f'{make}: a file that is missing on the replica is deleted', ask(a.volume, path, 'DELETE')[0], 202)
    c.equal('on both', both(path), [(404, b'')] * 2)
    kept = fids(4)
    chunk = stored_at(b.volume, b'a chunk')
    whole = stored_at(a.volume, json.dumps({'name': 'x', 'size': 7, 'chunks': [{'fid': chunk[1:], 'offset': 0, 'size': 7}]}).encode(),
                      '?cm=true')
    c.equal('a file in chunks', ask(a.volume, whole)[2], b'a chunk')
    vid = split_fid(kept[0])[0]
    there = [p for p in kept if split_fid(p)[0] == vid]
    b.server.end()
    away = os.path.join(directory, 'away-' + make.split()[0])
    os.rename(b.server.data, away)
    b.server = VolumeServer(o.dfs, m.full, directory=directory, name='b', ports=b.ports, options=['-ip.bind=127.0.0.2', *options])
    codes = {p: ask(a.volume, p, 'DELETE')[0] for p in there}
    c.ok(f'{make}: a server without its disk: a delete is rejected', all(st >= 500 for st in codes.values()), codes)
    st = ask(a.volume, whole, 'DELETE')[0]
    # SeaweedFS as the first server goes by the number alone.
    alone, head, _ = ask(b.behind, there[0] + '?type=replicate', 'DELETE')
    c.ok('the server without its disk calls no replica deleted', alone >= 500 and head.get('x-dfs-reason') == 'volume', (alone, head))
    c.ok(f'{make}: and one of a file with a chunk there', st >= 500, st)
    b.server.end()
    shutil.rmtree(b.server.data)
    os.rename(away, b.server.data)
    b.server = VolumeServer(o.dfs, m.full, directory=directory, name='b', ports=b.ports, options=['-ip.bind=127.0.0.2', *options])
    c.ok('with its disk it is done', eventually(lambda: all(ask(a.volume, p, 'DELETE')[0] in (202, 404) for p in there)))
    c.ok('of chunks, too', eventually(lambda: ask(a.volume, whole, 'DELETE')[0] in (202, 404)) and ask(b.behind, chunk)[0] == 404)
    c.equal('and stays so', [both(p) for p in there], [[(404, b'')] * 2] * len(there))
b.response = None
c.equal('both end with', {a.end(), b.end()}, {0})
m.kill()
c.done()
