#!/usr/bin/env python3
"""Tests responses to GET and HEAD as caches, browsers, download managers and proxies read them (RFC 9110 and 9112): a file's representations
and their tags, conditions, ranges, headers that may appear only once, methods, and ids in every spelling.
scale: every
tier: quick"""
import contextlib
import email.utils
import gzip
import itertools
import json
import os
import re
import subprocess
import sys
import time
import urllib.parse

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form, raw, wrong_cookie
from kit.node import Master, Server, VolumeServer
from kit.strace import Strace
from kit.system import free_port, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
c = Checks()
TEXT = b''.join(b'%d bottles of beer on the wall\n' % i for i in range(400))
OLD = 'Mon, 30 Nov 2020 20:01:02 GMT'


def new_id(s):
    return '/' + s.assign()['fid']


def put(s, data, mime='application/octet-stream', name='a.bin', head=(), query='', headers=None):
    """Path and response of an upload."""
    p = new_id(s)
    body, h = form(data, name, mime, head=head)
    status, _, b = ask(s.volume, p + query, 'POST', body, {**h, **(headers or {})})
    c.ok(f'stored: {name}', status == 201, (status, b))
    return p, json.loads(b)


def headers_of(addr, path, lines='', method='GET'):
    """Header lines as they came: [(lower-case name, value)], none merged."""
    out, _ = raw(addr, f'{method} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{lines}\r\n'.encode())
    return [(k.lower(), v) for k, v in (x.split(': ', 1) for x in out.split(b'\r\n\r\n')[0].decode().split('\r\n')[1:])]


def two_forms(c, s):
    p, up = put(s, TEXT, 'text/plain', 'beer.txt')
    plain = ask(s.volume, p)
    packed = ask(s.volume, p, headers={'Accept-Encoding': 'gzip'})
    c.equal("an upload's eTag is that of the content itself", plain[1]['etag'], f'"{up["eTag"]}"')
    c.equal('the forms are what they say', (plain[2] == TEXT, packed[1].get('content-encoding'), gzip.decompress(packed[2]) == TEXT),
            (True, 'gzip', True))
    c.ok('and have a tag each', plain[1]['etag'] != packed[1]['etag'], packed[1])
    c.equal('caches are told what decides', [x[1].get('vary') for x in (plain, packed)], ['Accept-Encoding'] * 2)
    forms = {plain[1]['etag']: plain[2], packed[1]['etag']: packed[2]}
    for tag, takes, condition in itertools.product(forms, ('gzip', None), ('If-Range', 'If-Match')):
        h = {condition: tag, 'Range': 'bytes=20-99', **({'Accept-Encoding': takes} if takes else {})}
        status, got, body = ask(s.volume, p, headers=h)
        name = f'resumed by {condition}, of {"plain" if tag == plain[1]["etag"] else "gzip"}, taking {takes}'
        if status == 206:
            c.equal(name + ': the same form goes on', (got['etag'], body == forms[tag][20:100]), (tag, True))
        else:
            c.ok(name + ': all of a form, or none', (status, condition) == (412, 'If-Match') or
                 (status == 200 and body == forms[got['etag']]), (status, got))
    c.equal('the plain form goes on for who takes gzip, too',
            ask(s.volume, p, headers={'If-Range': plain[1]['etag'], 'Range': 'bytes=20-99', 'Accept-Encoding': 'gzip'})[0], 206)
    for tag in forms:
        for takes in ({}, {'Accept-Encoding': 'gzip'}):
            status, got, _ = ask(s.volume, p, headers={'If-None-Match': tag, **takes})
            c.equal('who has either form has the content', (status, got.get('etag'), got.get('vary')), (304, tag, 'Accept-Encoding'))
    c.equal('a date tells no forms apart', ask(s.volume, p, headers={
        'If-Range': plain[1]['last-modified'], 'Range': 'bytes=0-9', 'Accept-Encoding': 'gzip'})[0], 200)
    status, got, body = ask(s.volume, p, headers={'Range': 'bytes=0-1,5-6', 'Accept-Encoding': 'gzip'})
    c.equal('the envelope of several ranges is not encoded', (status, got.get('content-encoding'), TEXT[5:7] in body), (206, None, True))
    for more in ({}, {'Range': 'bytes=20-99', 'If-Range': plain[1]['etag']}):
        h = ask(s.volume, p, 'HEAD', headers={'Accept-Encoding': 'gzip', **more})[1]
        c.equal(f'HEAD is of the same form: {sorted(more)}', (h['etag'], h['content-length'], h['content-encoding']),
                (packed[1]['etag'], str(len(packed[2])), 'gzip'))
    h = ask(s.volume, p, headers={'Accept-Encoding': 'gzip', 'If-Range': plain[1]['etag']})[1]
    c.equal('an If-Range without a Range says nothing', h['content-encoding'], 'gzip')


def accept_encoding(c, s):
    p, _ = put(s, TEXT, 'text/plain', 'beer.txt')
    rows = [('gzip', True), ('GZIP', True), ('x-gzip', True), ('br, gzip;q=0.5', True), ('gzip;q=0', False), ('gzip; q=0.000', False),
            ('br', False), ('', False), ('*', False), ('*;q=0', False), ('identity', False), ('gzip;q=0.1, identity;q=0.9', False),
            ('identity;q=0.1, gzip', True), ('identity;q=0, *', True), ('gzipped', False), ('gzip;q=1.0', True), ('*;q=0, gzip', True)]
    for value, want in rows:
        got = ask(s.volume, p, headers={'Accept-Encoding': value})
        c.equal(f'Accept-Encoding: {value!r}', (got[1].get('content-encoding') == 'gzip', got[2] != TEXT), (want, want))
    got = headers_of(s.volume, p, 'Accept-Encoding: br\r\nAccept-Encoding: gzip\r\n')
    c.ok('in two lines', ('content-encoding', 'gzip') in got, got)


def gzip_files(c, s):
    packed = gzip.compress(TEXT, mtime=0)
    for mime in ('application/gzip', None):
        p, _ = put(s, packed, mime, 'x.gz')
        for path, takes in itertools.product((p, p + '.gz', p.replace(',', '/') + '/x.gz'), ({}, {'Accept-Encoding': 'gzip'})):
            status, h, body = ask(s.volume, path, headers=takes)
            c.equal(f'a gzip file stays one: {path}', (status, body == packed, h.get('content-encoding')), (200, True, None))
    p, _ = put(s, TEXT, 'text/plain', 'beer.txt')
    c.equal('content that was stored as gzip is no gzip file, whatever the path says', ask(s.volume, p + '.gz')[2] == TEXT, True)
    p, _ = put(s, packed, 'application/gzip', 'x.gz', head=['Content-Encoding: gzip'])
    for takes in ({}, {'Accept-Encoding': 'gzip'}):
        h, body = ask(s.volume, p + '.gz', headers=takes)[1:]
        c.equal('a gzip file that was called encoded, too: under its name it is the file',
                (body == packed, h.get('content-encoding'), h['content-type']), (True, None, 'application/gzip'))


def said_once(c, s):
    names = {'content-type': 'text/x', 'content-disposition': 'inline; filename=q', 'cache-control': 'no-store', 'expires': OLD,
             'content-language': 'de', 'content-encoding': 'identity'}
    query = '&'.join(f'response-{k}={v.replace(" ", "%20")}' for k, v in names.items())
    stored = {'Seaweed-Cache-Control': 'max-age=60', 'Seaweed-Expires': 'Fri, 01 Jan 2100 00:00:00 GMT', 'Seaweed-Content-Language': 'en',
              'Seaweed-Content-Disposition': 'attachment', 'Seaweed-Etag': 'x', 'Seaweed-Vary': 'y', 'Seaweed-Color': 'red',
              'Seaweed-Access-Control-Allow-Origin': 'http://a.test'}
    p, _ = put(s, TEXT, 'text/plain', 'beer.txt', headers=stored)
    for path, lines in itertools.product((p, f'{p}?{query}'), ('', 'Accept-Encoding: gzip\r\n', 'Origin: http://a.test\r\n',
                                                               'Range: bytes=0-1\r\n', 'Range: bytes=0-1,3-4\r\n')):
        got = headers_of(s.volume, path, lines)
        count = {k: [x for x, _ in got].count(k) for k, _ in got}
        c.equal(f'each header once: {path[len(p):][:9]} {lines.strip()}', {k for k, n in count.items() if n != 1}, set())
        c.ok('pages of any origin may read it', ('access-control-allow-origin', '*') in got, got)
        c.ok("a header of the client's own", ('color', 'red') in got, got)
    got = dict(headers_of(s.volume, p))
    c.equal('stored headers stand before ours', (got['cache-control'], got['content-disposition'], got['content-language']),
            ('max-age=60', 'attachment', 'en'))
    got = dict(headers_of(s.volume, f'{p}?{query}'))
    c.equal('those that are asked for before these', {k: got.get(k) for k in names}, names)
    got = dict(headers_of(s.volume, f'{p}?response-content-type=a%0D%0AX:%20y&response-cache-control='))
    c.equal('what is no header value is not asked for', (got['content-type'], got['cache-control'], 'x' in got),
            ('text/plain', 'max-age=60', False))
    packed = ask(s.volume, p + '?response-content-encoding=gzip')
    c.equal('an encoding that is asked for is true', (packed[1]['content-encoding'], gzip.decompress(packed[2]) == TEXT), ('gzip', True))
    etag = ask(s.volume, p)[1]['etag']
    h = ask(s.volume, p, headers={'If-None-Match': etag})[1]
    c.equal('304 has what a cache keeps its copy by', [h.get(k) for k in ('etag', 'cache-control', 'expires', 'vary', 'content-type')],
            [etag, 'max-age=60', 'Fri, 01 Jan 2100 00:00:00 GMT', 'Accept-Encoding', None])
    c.ok('and a date', 'date' in h, h)
    h = ask(s.volume, p + '?response-cache-control=no-cache', headers={'If-None-Match': etag})[1]
    c.equal('304: as the 200 would say it', h['cache-control'], 'no-cache')
    q, _ = put(s, b'0123456789', 'text/css', 'a.css', head=['Content-Encoding: br'])
    _, h, body = ask(s.volume, q, headers={'Range': 'bytes=0-1,3-4'})
    c.equal('an encoding stands in the parts, not on the envelope', (h.get('content-encoding'), body.count(b'Content-Encoding: br\r\n')),
            (None, 2))


def conditions(c, s):
    p, up = put(s, b'0123456789')
    etag, date = f'"{up["eTag"]}"', ask(s.volume, p)[1]['last-modified']
    some = {'Range': 'bytes=2-4'}
    rows = [
        ({'If-None-Match': etag}, 304), ({'If-None-Match': 'W/' + etag}, 304), ({'If-None-Match': '*'}, 304),
        ({'If-None-Match': f'"a,b", {etag}'}, 304), ({'If-None-Match': '"x"'}, 200), ({'If-None-Match': '"x"', 'If-Modified-Since': date}, 200),
        ({'If-Modified-Since': date}, 304), ({'If-Modified-Since': OLD}, 200), ({'If-Modified-Since': 'soon'}, 200),
        ({'If-Match': etag}, 200), ({'If-Match': '*'}, 200), ({'If-Match': 'W/' + etag}, 412), ({'If-Match': '"x"'}, 412),
        ({'If-Match': etag, 'If-Unmodified-Since': OLD}, 200), ({'If-Unmodified-Since': OLD}, 412), ({'If-Unmodified-Since': date}, 200),
        ({'If-Unmodified-Since': 'never'}, 200), ({'If-Match': '"x"', 'If-None-Match': etag}, 412),
        ({'If-Match': etag, 'If-None-Match': etag}, 304),
        ({'If-None-Match': etag, 'Range': 'bytes=99-'}, 304), ({'If-Match': '"x"', **some}, 412),
        ({'If-Range': etag, **some}, 206), ({'If-Range': 'W/' + etag, **some}, 200), ({'If-Range': '"x"', **some}, 200),
        ({'If-Range': '*', **some}, 200), ({'If-Range': f'"x", {etag}', **some}, 200), ({'If-Range': date, **some}, 206),
        ({'If-Range': OLD, **some}, 200), ({'If-Range': '"x"', 'Range': 'bytes=99-'}, 200), ({'If-Range': etag}, 200),
    ]
    for h, want in rows:
        status, got, body = ask(s.volume, p, headers=h)
        c.equal(f'{h}', (status, body), (want, {200: b'0123456789', 206: b'234'}.get(want, b'')))
        if want == 304:
            c.equal('names its tag', got.get('etag'), etag)
        if 'Range' not in h:
            c.equal('HEAD alike', ask(s.volume, p, 'HEAD', headers=h)[0], want)
    got = raw(s.volume, f'GET {p} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nIf-None-Match: "x"\r\nIf-None-Match: {etag}\r\n\r\n'.encode())[0]
    c.equal('a list of tags in two lines', got[9:12], b'304')
    got = raw(s.volume, f'GET {p} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nRange: bytes=0-1\r\nRange: bytes=3-4\r\n\r\n'.encode())[0]
    c.equal('two ranges in two lines are no Range', got[9:12], b'200')


def ranges(c, s):
    p, _ = put(s, b'0123456789')
    rows = [('bytes=0-0', 206, b'0'), ('bytes=-3', 206, b'789'), ('bytes=-30', 206, b'0123456789'), ('bytes=8-', 206, b'89'),
            ('bytes=8-99', 206, b'89'), ('BYTES=1-2', 206, b'12'), ('bytes=0-1,50-60', 206, b'01'), ('bytes=, 0-1', 206, b'01'),
            ('bytes=10-', 416, None), ('bytes=-0', 416, None), ('bytes=10-11,12-', 416, None), ('bytes=4-2', 200, None),
            ('items=0-1', 200, None), ('bytes', 200, None), ('bytes=x-', 200, None), ('bytes=0-1;q', 200, None),
            ('bytes=0-9,0-9,0-9', 200, None)]
    for value, want, body in rows:
        status, h, got = ask(s.volume, p, headers={'Range': value})
        c.equal(f'Range: {value}', (status, got), (want, got if want == 416 else body or b'0123456789'))
        if want == 416:
            c.equal('says how long it is', h['content-range'], 'bytes */10')
        status, h, _ = ask(s.volume, p, 'HEAD', headers={'Range': value})
        c.equal('a HEAD has no range', (status, h['content-length'], h.get('content-range')), (200, '10', None))


def dates(c, s):
    for ts in (int(time.time()) + 86400, 2 ** 33):
        p, _ = put(s, b'from tomorrow', query=f'?ts={ts}')
        h = ask(s.volume, p)[1]
        modified, date = (email.utils.parsedate_to_datetime(h[k]) for k in ('last-modified', 'date'))
        c.ok('Last-Modified is never later than Date', modified <= date, h)
        c.equal('who has it from just now has it', ask(s.volume, p, headers={'If-Modified-Since': h['date']})[0] in (200, 304), True)
    p, _ = put(s, b'old', query='?ts=1000000000')
    c.equal('a time of the past is kept', ask(s.volume, p)[1]['last-modified'], 'Sun, 09 Sep 2001 01:46:40 GMT')


def spellings(c, s):
    forms = {'comma': '{v},{k}', 'escaped': '{v}%2C{k}', 'lower': '{v}%2c{k}', 'slash': '{v}/{k}', 'extension': '{v},{k}.txt',
             'two extensions': '{v},{k}.tar.gz', 'slash, extension': '{v}/{k}.txt', 'slash, name': '{v}/{k}/a%20b.txt', 'delta': '{v},{k}_3',
             'comma, name': '{v},{k}/a.txt', 'delta, slash, name': '{v}/{k}_2/a.txt', 'escaped, name': '{v}%2C{k}/a.txt'}
    for name, text in forms.items():
        v, k = s.assign('count=5')['fid'].split(',')
        path = '/' + text.format(v=v, k=k)
        n = int(re.search(r'_(\d)', path).group(1)) if '_' in path else 0
        plain = f'/{v},{k}' + (f'_{n}' if n else '')
        got = [ask(s.volume, path, 'POST', *form(b'one', 'x.txt', 'text/plain'))[0], ask(s.volume, plain)[2], ask(s.volume, path)[2],
               ask(s.volume, path, 'HEAD')[0], ask(s.volume, path, 'PUT', b'two')[0], ask(s.volume, plain)[2],
               ask(s.volume, path, 'DELETE')[0], ask(s.volume, plain)[0]]
        c.equal(f'{name}: POST, GET, HEAD, PUT, DELETE', got, [201, b'one', b'one', 200, 201, b'two', 202, 404])


def batches(c, s):
    """Ids of a batch are spelled in as many ways."""
    fids = [s.assign()['fid'] for _ in range(7)]
    for fid in fids:
        ask(s.volume, '/' + fid, 'PUT', b'x')
    a, b, d, e, f, g, h = fids
    spelled = [a, b.replace(',', '/'), d + '.jpg', '/' + e, f.replace(',', '/') + '/a.jpg', g + '_0', h.replace(',', '%2C')]
    status, _, body = ask(s.volume, '/delete', 'POST', '&'.join('fid=' + urllib.parse.quote(x) for x in spelled),
                          {'Content-Type': 'application/x-www-form-urlencoded'})
    c.equal('a batch names them as it was asked', (status, [(x['fid'], x['status']) for x in json.loads(body)]),
            (202, [(x, 202) for x in spelled]))
    c.equal('and all are gone', [ask(s.volume, '/' + x)[0] for x in fids], [404] * 7)


def methods(c, s):
    p, _ = put(s, b'hello')
    for path in ('/status', '/healthz', '/stats/disk', '/ui/index.html'):
        got = [ask(s.volume, path, m, b'' if m in ('POST', 'PUT') else None)[0] for m in ('GET', 'HEAD', 'POST', 'PUT', 'DELETE', 'OPTIONS')]
        c.equal(f'{path} by any method', got, [200] * 6)
    c.equal('the file is there', ask(s.volume, p)[2], b'hello')
    asked = {'Origin': 'http://a.test', 'Access-Control-Request-Method': 'PUT', 'Access-Control-Request-Headers': 'authorization,range'}
    h = ask(s.volume, p, 'OPTIONS', headers=asked)[1]
    c.ok('a preflight is told all that it asks for', 'PUT' in h['access-control-allow-methods'] and h['access-control-allow-origin'] == '*' and
         'authorization' in h['access-control-allow-headers'].lower(), h)
    for path, want in ((p, 200), (wrong_cookie(p), 404), ('/nothing', 400), ('/healthz', 200)):
        status, h, _ = ask(s.volume, path)
        c.equal(f'{want}: pages may read it, asked for by them or not', (status, h.get('access-control-allow-origin')), (want, '*'))
    for path, want in ((p, 308), ('/9999,0100000000', 404), ('/dir/assign', 200), ('/dir/lookup?volumeId=' + p[1:], 200)):
        status, h, _ = ask(s.master, path)
        c.equal(f'the master: {path}', (status, h.get('access-control-allow-origin')), (want, '*'))
        h = ask(s.master, path, 'OPTIONS', headers=asked)[1]
        c.ok('and its preflight', 'PUT' in h.get('access-control-allow-methods', '') and h.get('access-control-allow-origin') == '*' and
             'authorization' in h.get('access-control-allow-headers', '').lower(), h)
    out = raw(s.volume, b'GET / HTTP/1.1\r\n\r\n')[0]
    c.ok('a rejected request, too', out.startswith(b'HTTP/1.1 400 ') and b'Access-Control-Allow-Origin: *\r\n' in out, out)
    status, h, _ = ask(s.public, p, 'POST', *form(b'x'))
    c.ok('405 says what there is', status == 405 and 'GET' in h.get('allow', ''), (status, h))


def connections(c, s):
    p, _ = put(s, b'0123456789')
    for request, closes, said in (('HTTP/1.1\r\nHost: x', False, None), ('HTTP/1.1\r\nHost: x\r\nConnection: x, Close', True, b'close'),
                                  ('HTTP/1.0', True, b'close'), ('HTTP/1.0\r\nConnection: Keep-Alive', False, b'keep-alive')):
        more = '' if closes else f'GET {p} HTTP/1.0\r\n\r\n'  # which an open connection responds to, and then closes
        out, _ = raw(s.volume, f'GET {p} {request}\r\n\r\n{more}'.encode())
        head = out.split(b'\r\n\r\n')[0]
        m = re.search(rb'\r\nConnection: (\S+)', head)
        c.equal(request, (head[:12], out.count(b'HTTP/1.1 200'), m and m.group(1)), (b'HTTP/1.1 200', 1 if closes else 2, said))


def elsewhere(c, s):
    """A server that does not have the volume sends on, or fetches, what the path and the method ask for."""
    m = Master(o.dfs, options=['-growth=1', '-volumeSizeLimitMB=64'])
    v = [VolumeServer(o.dfs, m.full, name=f'v{mode}', options=['-max=4', f'-readMode={mode}']) for mode in ('redirect', 'proxy')]
    stored = {}

    def each_has_a_file():
        a = m.assign('writableVolumeCount=4')
        if a.get('url') not in stored:
            ask(a['url'], f"/{a['fid']}", 'PUT', b'0123456789')
            stored[a['url']] = a['fid']
        return set(stored) == {x.volume for x in v}
    c.ok('each has a file', eventually(each_has_a_file), stored)
    redirects, fetches = v
    fid = stored.get(fetches.volume, '1,0100000000')
    path = '/' + fid.replace(',', '/') + '/a%20b.png'
    h = ask(redirects.volume, path)[1]
    c.ok('a redirect keeps the name', h.get('location', '').startswith(f'http://{fetches.volume}{path}?'), h)
    for addr, status in ((redirects.volume, 301), (m.master, 308)):
        for query in ('a=b', 'a=' + 'x' * 3000, 'a=' + 'x' * 8000):
            got = ask(addr, f'{path}?{query}')
            c.ok(f'{status}: all of a query of {len(query)} bytes',
                 got[0] == status and f'{path}?{query}' in got[1].get('location', ''), got[:2])
            c.equal('volumes move: no browser keeps that for ever', got[1].get('cache-control'), 'no-cache')
    fid = stored.get(redirects.volume, '1,0100000000')
    status, h, _ = ask(fetches.volume, '/' + fid, 'HEAD', headers={'Range': 'bytes=0-1'})
    c.equal('a HEAD of what is fetched has no range', (status, h.get('content-length')), (200, '10'))
    c.equal('what is fetched may have a long query',
            ask(fetches.volume, f'/{fid}?response-content-type=a/{"b" * 8000}')[::2], (200, b'0123456789'))
    got = headers_of(fetches.volume, '/' + fid)
    c.equal('what is fetched allows pages once', [x for k, x in got if k == 'access-control-allow-origin'], ['*'])
    for x in (*v, m):
        x.end()


def head_reads_no_body(c):
    s = Server(o.dfs, name='traced')
    big = s.put(os.urandom(7000000))
    trace = Strace(s.pid, 'pread64,preadv,preadv2,read,sendfile', s.directory)
    status, h, b = ask(s.volume, big, 'HEAD')
    calls = trace.stop()
    took = sum(int(m.group(1)) for x in calls if '.dat>' in x[3] for m in [re.search(r'= (\d+)$', x[3])] if m)
    c.ok('HEAD of 7 MB reads less than 1 KB', status == 200 and h['content-length'] == '7000000' and took < 1024, took)
    s.end()


def tools(c, s):
    """Our own client checks what came by its tag, which is that of what is stored."""
    directory = temp_dir()
    for name, mime in (('beer.txt', 'text/plain'), ('beer.bin', 'application/octet-stream')):
        p, _ = put(s, TEXT, mime, name)
        r = subprocess.run([o.dfs, 'download', f'-master={s.master}', f'-dir={directory}', p[1:]], capture_output=True, text=True, timeout=60)
        with contextlib.suppress(OSError), open(os.path.join(directory, name), 'rb') as f:
            c.equal(f'download of {name}', (r.returncode, f.read() == TEXT), (0, True))
        c.equal(f'{name}: it says', (r.returncode, r.stdout, r.stderr), (0, name + '\n', ''))
    paths = [put(s, TEXT)[0] for _ in range(4)]
    spelled = [paths[0], paths[1].replace(',', '%2C')[1:], paths[2][1:].replace(',', '/'), paths[3][1:] + '.txt']
    for tool in ('download', 'delete'):
        r = subprocess.run([o.dfs, tool, f'-master={s.master}', *spelled], cwd=directory, capture_output=True, text=True, timeout=60)
        c.equal(f'{tool} knows ids in every spelling', (r.returncode, r.stderr), (0, ''))
    c.equal('they are gone', [ask(s.volume, p)[0] for p in paths], [404] * 4)


public = free_port()
server = Server(o.dfs, options=['-master.growth=1', '-volume.max=20', '-master.volumeSizeLimitMB=64', '-volume.compress=auto',
                                f'-volume.port.public={public}'])
server.public = f'127.0.0.1:{public}'
CASES = [two_forms, accept_encoding, gzip_files, said_once, conditions, ranges, dates, spellings, batches, methods, connections, elsewhere,
         tools]
run_cases(c, [(f, server) for f in CASES])
c.equal('SIGTERM ends it with', server.end(), 0)
if o.scale == 'full':
    run_cases(c, [head_reads_no_body])
c.done()
