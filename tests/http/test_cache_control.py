#!/usr/bin/env python3
"""A blob keeps the Cache-Control of its upload, however it is written and read, within the limits that a TTL, a token and a delete set.
tier: slow"""
import contextlib
import email.utils
import json
import os
import pathlib
import random
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, Client, ask, form, json_of, raw
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.images import png
from kit.system import free_port, run, temp_dir
from kit.tokens import READ_KEY, bearer, token, write_toml

o = arguments(__doc__)
c = Checks()
KEPT = 'public, max-age=3600, x-own="a, b"'
ASKED = {'Cache-Control': KEPT}
IMAGE, LARGE = png(40, 20), random.Random(1).randbytes(1_200_000)
KINDS = [(200, 'GET', '', {}), (200, 'HEAD', '', {}), (206, 'GET', '', {'Range': 'bytes=1-2'}),
         (206, 'GET', '', {'Range': 'bytes=1-2,5-6'}), (304, 'GET', '', {'If-None-Match': '*'})]
THUMBNAIL = [(200, 'GET', '&width=10', {})]  # each starts a process, so only one port is asked


def put(data=IMAGE, headers=ASKED, assign='', method='PUT', query=''):
    fid, server = s.assign('001', assign)
    status, _, response = ask(server.volume, f'/{fid}{query}', method, data, {'Content-Type': 'image/png'} | headers)
    assert status == 201, (status, response)
    return fid


def put_form(part_lines, headers):
    body, head = form(IMAGE, 'a.png', head=part_lines)
    return put(body, head | headers, method='POST')


def dfs_put(data, *options):
    path = pathlib.Path(temp_dir(), 'a.png')
    path.write_bytes(data)
    return run([o.dfs, 'put', f'-master={s.masters}', '-replication=001', '-maxMB=1', *options, str(path)])


def responses(fid, query='', headers=None, servers=None):
    """Yields the headers of each kind of response, from both ports of both replicas and of a server that has none."""
    for addr in [addr for v in servers or s.servers() for addr in (v.volume, v.public)]:
        with contextlib.closing(Client(addr)) as client:
            for want, method, more_query, more in KINDS + THUMBNAIL * (addr == s.servers()[0].public):
                status, head, _ = client(method, f'/{fid}?{query}{more_query}', None, more | (headers or {}))
                assert status == want, (addr, method, more_query, more, status)
                yield head


def controls(*args, **more):
    return {head.get('cache-control') for head in responses(*args, **more)}


def seconds(date):
    return email.utils.parsedate_to_datetime(date).timestamp()


def every_upload_keeps_it(c):
    body, head = form(IMAGE, 'a.png')
    chunk = put(LARGE, BINARY)
    manifest = json.dumps({'name': 'a.bin', 'size': len(LARGE), 'chunks': [{'fid': chunk, 'offset': 0, 'size': len(LARGE)}]}).encode()
    fids = {'PUT': put(), 'a large PUT': put(LARGE), 'a form': put_form([], ASKED), 'a manifest': put(manifest, query='?cm=true'),
            'a part, before the request': put_form([f'cache-control: {KEPT}'], {'Cache-Control': 'no-cache'}),
            'a pair, before both': put_form(['Cache-Control: no-store'], {'Cache-Control': 'no-cache', 'Seaweed-Cache-Control': KEPT}),
            'two lines': put_form(['Cache-Control: public', 'Cache-Control: max-age=3600, x-own="a, b"'], {})}
    for name, addr in ('a master', s.leader().master), ('a volume server', s.full(volume_of(chunk))[0].volume):
        fids[f'/submit of {name}'] = json_of(ask(addr, '/submit?replication=001', 'POST', body, head | ASKED)[2])['fid']
    for data in IMAGE, LARGE:
        fids[f'dfs put of {len(data)} bytes'] = json.loads(dfs_put(data, f'-cacheControl={KEPT}')[1])[0]['fid']
    for name, fid in fids.items():
        c.equal(name, controls(fid), {KEPT})
    c.equal('a blob without it has neither header', {(h.get('cache-control'), h.get('expires')) for h in responses(chunk)}, {(None, None)})
    field = b'------dfsB\r\nContent-Disposition: form-data; name="x"\r\nCache-Control: no-store\r\n\r\ny\r\n'
    c.equal('that of another field is not kept', controls(put(field + body, head, method='POST')), {None})
    server = s.full(volume_of(fids['PUT']))[0]
    c.ok('it is a pair of the needle', json.dumps(ASKED, separators=',:').encode() in server.dats()[volume_of(fids['PUT'])].read_bytes())
    status = ask(server.volume, '/' + fids['PUT'], 'PUT', IMAGE, {'Content-Type': 'image/png', 'Cache-Control': 'no-cache'})[0]
    c.equal('the same content gets a new one', (status, controls(fids['PUT'])), (201, {'no-cache'}))


def it_stays_text(c):
    fid, server = s.assign()
    body, head = form(IMAGE, head=['Cache-Control: a\x01b'])
    c.equal('a control byte in a part', ask(server.volume, '/' + fid, 'POST', body, head)[0], 400)
    c.equal('one that no proxy would pass', ask(server.volume, '/' + fid, 'PUT', IMAGE, {'Cache-Control': 'x' * 1025})[0], 431)
    c.equal('a line end in the option', dfs_put(IMAGE, '-cacheControl=a\r\nSeaweed-X: y')[0], 2)
    odd = r'x="\","Set-Cookie":"a\r\nB: %s%n'
    c.equal('JSON, escapes and formats', {(h['cache-control'], 'set-cookie' in h) for h in responses(put(headers={'Cache-Control': odd}))},
            {(odd, False)})


def a_ttl_limits_it(c):
    """LEFT stands for a little less than the TTL.  erasure/test_policy_uses.py lets time pass."""
    far = 'Fri, 01 Jan 2100 00:00:00 GMT'
    for stored, query, want in (({}, '', None), ({'Cache-Control': 'max-age=60, no-transform'}, '', 'max-age=60, no-transform'),
                                ({'Cache-Control': 'public,MAX-AGE="99999999999999999999999", s-maxage=7200, stale-if-error=9999'}, '',
                                 'public, max-age=LEFT, s-maxage=LEFT'),
                                ({'Seaweed-Expires': far, 'Seaweed-CDN-Cache-Control': 'max-age=7200'}, '', None),
                                ({}, f'response-cache-control=max-age=7200&response-expires={far.replace(" ", "%20")}', 'max-age=LEFT')):
        got = {(re.sub(r'=3([0-5]\d\d|600)\b', '=LEFT', h.get('cache-control', '')), 'cdn-cache-control' in h,
                round((seconds(h.get('expires', far)) - seconds(h['last-modified'])) / 3600))
               for h in responses(put(headers=stored, assign='ttl=1h'), query)}
        c.equal(f'{stored} {query}', got, {(want or '', False, int('Seaweed-Expires' in stored or 'expires' in query))})
    for age_h, fresh_h in (20, 2), (1000, 24):
        fid = put(headers={'Cache-Control': 'public'}, assign='ttl=1d', query=f'?ts={int(time.time()) - age_h * 3600}')
        c.equal(f'a blob of {age_h} hours is fresh for a tenth of that, within its TTL',
                {round((seconds(h['expires']) - seconds(h['date'])) / 3600) for h in responses(fid)}, {fresh_h})
    early = 'Thu, 01 Jan 2015 00:00:00 GMT'
    c.equal('an earlier Expires stays', {h['expires'] for h in responses(put(headers={'Seaweed-Expires': early}, assign='ttl=1h'))}, {early})


def a_deleted_blob_is_private(c):
    fid = put()
    c.equal('the delete', s.full(volume_of(fid))[0].delete(fid), 202)
    for v in s.servers():
        status, head, _ = ask(v.volume, f'/{fid}?readDeleted=true&response-cache-control=public,max-age=9')
        c.equal(f'from {v}', (status, head.get('cache-control')), (200, 'private, max-age=9'))
    c.equal('the public port ignores the parameter', ask(s.servers()[0].public, f'/{put()}?readDeleted=true')[1].get('cache-control'), KEPT)


def a_read_with_a_token_is_private(c):
    """One server at a time needs tokens, so one that proxies cannot rely on its peer."""
    wanted = {put(headers={}): 'private', put(): 'private, max-age=3600',
              put(headers={'Cache-Control': 'private="x", S-MAXAGE=9, a="', 'Seaweed-X-Accel-Expires': '9'}): 'private'}
    for v in s.servers():
        for is_optional in False, True:
            write_toml(v.directory, {'jwt.signing.read': {'key': READ_KEY, 'optional': is_optional}})
            v.hang_up()
            for fid, want in [] if is_optional else wanted.items():
                got = {(h.get('cache-control'), 'x-accel-expires' in h) for h in responses(fid, '', bearer(token(READ_KEY, fid)), [v])}
                c.equal(f'from {v}', got, {(want, False)})
    fid = put()
    c.equal('an optional key leaves it public', controls(fid), {KEPT})
    for v in s.servers():
        lines = raw(v.volume, f'GET /{fid} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n'.encode())[0]
        c.equal(f'{v} sends the header once', lines.lower().count(b'\r\ncache-control:'), 1)


with ReplicaCluster(o.dfs, servers=3) as s:
    for node in s.volume_nodes:
        node.public = f'127.0.0.1:{free_port()}'
        node.options.append('-port.public=' + node.public.partition(':')[2])
    s.up()
    run_cases(c, [every_upload_keeps_it, it_stays_text, a_ttl_limits_it, a_deleted_blob_is_private, a_read_with_a_token_is_private])
c.done()
