#!/usr/bin/env python3
"""Requests as real clients write them, at the edges of what servers agree on: broken escapes, forms of every kind, batches,
encodings, pieces and conditions, types and names that are none.  Nothing that a client said may be dropped in silence.
scale: every
sim: yes
tier: gate"""
import concurrent.futures
import gzip
import json
import os
import re
import sys
import urllib.parse

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form, get, raw, volumes_of, wrong_cookie
from kit.node import Server

o = arguments(__doc__)
c = Checks()
ONE = ['-master.growth=1', '-volume.max=20', '-master.volumeSizeLimitMB=64']
URLENCODED = {'Content-Type': 'application/x-www-form-urlencoded'}


def new_id(s, query=''):
    return '/' + s.assign(query)['fid']


def fields(pairs, boundary='B'):
    """A form of plain fields, as "curl -F name=value" sends it."""
    body = ''.join(f'--{boundary}\r\nContent-Disposition: form-data; name="{k}"\r\n\r\n{v}\r\n' for k, v in pairs)
    return (body + f'--{boundary}--\r\n').encode(), {'Content-Type': 'multipart/form-data; boundary=' + boundary}


def open_end(body):
    """A form of the usual boundary without its end, so that more can follow."""
    return body.removesuffix(b'------dfsB--\r\n')


def escapes(c, s):
    p = s.put(b'hello')
    for query in ('x=50%', '%', 'discount=5%&utm=%zz', 'n=%00', 'a;b'):
        c.equal(f'a file is readable whatever the query says: ?{query}', ask(s.volume, f'{p}?{query}')[::2], (200, b'hello'))
    c.equal('assign too', ask(s.master, '/dir/assign?discount=50%')[0], 200)
    c.equal('an upload too', ask(s.volume, new_id(s) + '?q=50%', 'PUT', b'x')[0], 201)
    for path in ('/dir/assign?collection=%zz', '/dir/assign?ttl=5%', '/dir/assign?replication=%', '/dir/lookup?volumeId=%zz',
                 '/col/delete?collection=%zz'):
        status = ask(s.master, path, 'POST', b'')[0]
        c.ok(f'what is read is refused: {path}', status in (400, 404, 406), status)
    c.equal('so is a time of an upload', ask(s.volume, new_id(s) + '?ts=%zz', 'PUT', b'x')[0], 400)


def slashes(c, s):
    p = s.put(b'hello')
    vid, key = p.lstrip('/').split(',')
    for path in ('/' + p, '//' + p, f'//{vid}/{key}', f'/{vid}//{key}', f'/{vid}/{key}//a.txt'):
        c.equal(f'more slashes than one: {path}', raw(s.volume, f'GET {path} HTTP/1.0\r\n\r\n'.encode())[0][-5:], b'hello')
    q = new_id(s)
    c.equal('an upload', b' 201 ' in raw(s.volume, f'PUT /{q} HTTP/1.0\r\nContent-Length: 2\r\n\r\nhi'.encode())[0][:20], True)
    c.equal('arrives', ask(s.volume, q)[2], b'hi')
    c.equal('a delete', b' 202 ' in raw(s.volume, f'DELETE /{q} HTTP/1.0\r\n\r\n'.encode())[0][:20], True)
    c.equal('goes', ask(s.volume, q)[0], 404)
    out = raw(s.master, b'GET //dir/assign HTTP/1.0\r\n\r\n')[0]
    c.ok('a call to the master', b'"fid"' in out, out[:200])
    out = raw(s.master, f'GET /{p} HTTP/1.0\r\n\r\n'.encode())[0]
    c.ok('its redirect', f'Location: http://{s.volume}{p}\r\n'.encode() in out, out[:300])


def batch_delete(c, s):
    """As operation.DeleteFiles of release 0.76 does it: the ids in a form body, as many as a server has."""
    def ids(n):
        a = s.assign(f'count={n}')['fid']
        return [a if i == 0 else f'{a}_{i}' for i in range(n)]

    for name, where in (('volume server', s.volume), ('master', s.master)):
        for kind in ('form', 'multipart', 'query'):
            files = ids(3)
            for f in files:
                ask(s.volume, '/' + f, 'PUT', b'hello')
            pairs = [('fid', f) for f in files[:2]]
            body, headers = fields(pairs) if kind == 'multipart' else (urllib.parse.urlencode(pairs), URLENCODED)
            path = '/delete' if kind != 'query' else '/delete?' + urllib.parse.urlencode(pairs)
            status, _, b = ask(where, path, 'POST', body if kind != 'query' else b'', headers if kind != 'query' else {})
            got = json.loads(b) if b[:1] in b'[{' else []
            got = got['Results'] if isinstance(got, dict) else got
            c.equal(f'{name}, {kind}: two files go', (status, [x['status'] for x in got]), (202, [202, 202]))
            c.equal(f'{name}, {kind}: these and no others', [ask(s.volume, '/' + f)[0] for f in files], [404, 404, 200])
        files = ids(1000)
        for f in files[::333]:
            ask(s.volume, '/' + f, 'PUT', b'hello')
        status, _, b = ask(where, '/delete', 'POST', urllib.parse.urlencode([('fid', f) for f in files]), URLENCODED)
        got = json.loads(b) if status == 202 else []
        got = got['Results'] if isinstance(got, dict) else got
        c.equal(f'{name}: a thousand ids', (status, len(got), [x['fid'] for x in got] == files, [x['status'] for x in got[::333]]),
                (202, 1000, True, [202] * 4))
        status, _, b = ask(where, '/delete', 'POST', b'fid=' + b'1' * 70000, URLENCODED)
        c.equal(f'{name}: a form without end is 413', status, 413)


def master_forms(c, s):
    pairs = [('count', 3), ('collection', 'forms'), ('ttl', '1d')]
    kinds = {'multipart': fields(pairs), 'urlencoded': (urllib.parse.urlencode(pairs), URLENCODED)}
    for kind, (body, headers) in kinds.items():
        status, _, b = ask(s.master, '/dir/assign', 'POST', body, headers)
        a = json.loads(b)
        c.equal(f'{kind}: count', (status, a.get('count')), (200, 3))
        c.ok(f'{kind}: the collection and ttl asked for', any(
            x['Collection'] == 'forms' and x['Id'] == int(a['fid'].split(',')[0]) for x in volumes_of(s.volume).values()), a)
    c.equal("of a name in both, the urlencoded form's counts",
            json.loads(ask(s.master, '/dir/assign?count=2', 'POST', 'count=5', URLENCODED)[2])['count'], 5)
    body, headers = fields([('count', 5)])
    c.equal("and the query's before the multipart one's",
            json.loads(ask(s.master, '/dir/assign?count=2', 'POST', body, headers)[2])['count'], 2)
    body, headers = fields([('replication', '9')])
    c.equal('a bad value is refused as in a query', ask(s.master, '/dir/assign', 'POST', body, headers)[0], 406)
    c.equal('a broken form is 400', ask(s.master, '/dir/assign', 'POST', b'--B\r\nno end', headers)[0], 400)
    many = '&'.join(f'volumeId={i}' for i in range(1, 301))
    status, _, b = ask(s.master, '/vol/lookup', 'POST', many, URLENCODED)
    c.equal('300 volumes looked up at once', (status, len(json.loads(b) if status == 200 else ())), (200, 300))


def encodings(c, s):
    packed = gzip.compress(b'words ' * 100, mtime=0)
    twice = gzip.compress(packed, mtime=0)
    rows = [('br', b'brotli', 'br'), ('deflate', b'deflated', 'deflate'), ('zstd', b'zstd', 'zstd'), ('br, gzip', packed, 'br, gzip'),
            ('gzip, gzip', twice, 'gzip, gzip'), ('identity', b'plain', None), ('', b'plain', None)]
    for coding, body, want in rows:
        for how in ('PUT', 'form', 'form of an encoded request'):
            p = new_id(s)
            if how == 'PUT':
                status = ask(s.volume, p, 'PUT', body, {'Content-Encoding': coding, 'Content-Type': 'text/css'})[0]
            else:
                own = how == 'form'
                data, headers = form(body, 'a.css', head=['Content-Encoding: ' + coding] if own else [])
                status = ask(s.volume, p, 'POST', data, headers if own else {**headers, 'Content-Encoding': coding})[0]
            got = ask(s.volume, p, headers={'Accept-Encoding': 'gzip'})
            c.equal(f'Content-Encoding {coding!r} by {how}: given back', (status, got[0], got[1].get('content-encoding'), got[2]),
                    (201, 200, want, body))
    for coding in ('gzip', 'x-gzip', 'GZIP', 'identity, gzip'):
        p = new_id(s)
        ask(s.volume, p, 'PUT', packed, {'Content-Encoding': coding})
        c.equal(f'{coding} is gzip: inflated for who does not take it', ask(s.volume, p)[2], b'words ' * 100)
        h, b = ask(s.volume, p, headers={'Accept-Encoding': 'gzip'})[1:]
        c.equal(f'{coding}: and as it is for who does', (h.get('content-encoding'), b), ('gzip', packed))
    p = new_id(s)
    ask(s.volume, p, 'PUT', b'x', {'Content-Encoding': 'br', 'Seaweed-Color': 'red'})
    h = ask(s.volume, p)[1]
    c.equal('beside headers of the client', (h.get('content-encoding'), h.get('color')), ('br', 'red'))
    p = new_id(s)
    status = ask(s.volume, p + '?cm=true', 'PUT', b'{}', {'Content-Encoding': 'br'})[0]
    c.equal('a manifest that cannot be read is refused', (status, ask(s.volume, p)[0]), (415, 404))
    status, _, b = ask(s.master, '/submit', 'POST', *form(b'brotli', 'a.css', head=['Content-Encoding: br']))
    c.equal('through /submit', ask(s.volume, '/' + json.loads(b)['fid'])[1].get('content-encoding'), 'br')


def never_compressed_twice(c, s):
    text = b'many words ' * 1000
    p = new_id(s)
    ask(s.volume, p, 'PUT', text, {'Content-Type': 'text/plain', 'Content-Encoding': 'br'})
    h, b = ask(s.volume, p, headers={'Accept-Encoding': 'gzip'})[1:]
    c.equal('-compress auto leaves what is encoded', (h.get('content-encoding'), b == text), ('br', True))
    p = new_id(s)
    ask(s.volume, p, 'PUT', text, {'Content-Type': 'text/plain'})
    c.equal('and compresses what is not', ask(s.volume, p, headers={'Accept-Encoding': 'gzip'})[1].get('content-encoding'), 'gzip')


def pieces_and_conditions(c, s):
    p = s.put(b'whole')
    for value in ('bytes 0-2/5', 'bytes 2-4/5', 'bytes 0-2/*', 'nonsense'):
        status = ask(s.volume, p, 'PUT', b'abc', {'Content-Range': value})[0]
        c.equal(f'a piece ({value}) is refused, the file stays', (status, ask(s.volume, p)[2]), (400, b'whole'))
    q = new_id(s)
    c.equal('all of a file in one piece is a file', ask(s.volume, q, 'PUT', b'abc', {'Content-Range': 'bytes 0-2/3'})[0], 201)
    body, headers = form(b'abc')
    c.equal('/submit', ask(s.master, '/submit', 'POST', body, {**headers, 'Content-Range': 'bytes 0-2/9'})[0], 400)
    for name, value in (('If-None-Match', '*'), ('If-Match', '"12345678"'), ('If-Unmodified-Since', 'Mon, 30 Nov 2020 20:01:02 GMT')):
        for method in ('PUT', 'POST', 'DELETE'):
            status = ask(s.volume, p, method, b'new' if method != 'DELETE' else None, {name: value, 'Content-Type': 'text/plain'})[0]
            c.equal(f'{method} with {name}: not done as if without it', (status, ask(s.volume, p)[2]), (501, b'whole'))


def no_length(c, s):
    p = s.put(b'whole')
    for where, path in ((s.volume, p), (s.volume, new_id(s)), (s.master, '/submit')):
        for keep in ('', 'Connection: keep-alive\r\n'):
            out, closed = raw(where, f'POST {path} HTTP/1.0\r\nContent-Type: text/plain\r\n{keep}\r\nGET / HTTP/1.0\r\n\r\n'.encode())
            c.equal('HTTP/1.0 without a length: 411, and what follows is no request',
                    (out[9:12], out.count(b'\r\n\r\n'), closed), (b'411', 1, True))
    c.equal('the file stays', ask(s.volume, p)[2], b'whole')


def transfer_encodings(c, s):
    p = new_id(s)
    body, headers = form(b'caf=C3=A9 =\r\n=3D 1=0A', 'a.txt', head=['Content-Transfer-Encoding: quoted-printable'])
    ask(s.volume, p, 'POST', body, headers)
    c.equal('a quoted-printable part is decoded', ask(s.volume, p)[2], 'café = 1\n'.encode())
    p = new_id(s)
    big = bytes(range(32, 61)) * 40000 + b'=3D' * 100000
    body, headers = form(big, 'a.txt', head=['Content-Transfer-Encoding: quoted-printable'])
    want = big.replace(b'=3D', b'=')
    ask(s.volume, p, 'POST', body, headers)
    c.ok('a long one', ask(s.volume, p)[2] == want)
    for coding in ('binary', '8bit', 'base64'):
        p = new_id(s)
        ask(s.volume, p, 'POST', *form(b'aGk=0A', head=['Content-Transfer-Encoding: ' + coding]))
        c.equal(f'{coding} is stored as it came', ask(s.volume, p)[2], b'aGk=0A')


def types_and_names(c, s):
    def stored(name, mime):
        p = new_id(s)
        ask(s.volume, p, 'POST', *form(b'\0\1\2', name, mime))
        return ask(s.volume, p)[1]

    for mime in ('/png', 'image/', 'image /png', '*/*', 'image/*', 'png', 'a b/c', 'Application/Octet-Stream', 'image/png/x'):
        c.equal(f'{mime!r} is no type: the name tells', stored('a.png', mime)['content-type'], 'image/png')
    for mime in ('text/css; charset=utf-8', 'application/vnd.x+json', 'x/y', 'Text/HTML ; level=1'):
        c.equal(f'{mime!r} is one', stored('a.png', mime)['content-type'], mime)
    for stem in ('x' * 300, 'ä' * 200, 'x' * 251):
        h = stored(stem + '.txt', None)
        name = re.findall(r'''filename(?:\*=utf-8'')?=?"?([^";]*)''', h.get('content-disposition', ''))[-1]
        name = urllib.parse.unquote(name)
        c.ok(f'a name of {len(stem.encode()) + 4} bytes keeps its extension and type',
             h['content-type'].startswith('text/plain') and name.endswith(stem[0] + '.txt') and 250 < len(name.encode()) <= 255,
             (h['content-type'], len(name.encode()), name[-10:]))
    h = stored('x' * 300 + '.' + 'y' * 100, None)
    c.equal('a long name without one is only cut', h['content-disposition'].count('x'), 255)


def one_file_in_a_form(c, s):
    p = new_id(s)
    one, two = open_end(form(b'one', 'a.txt')[0]), form(b'two', 'b.txt')
    for method in ('POST', 'PUT'):
        status, _, b = ask(s.volume, p, method, one + two[0], two[1])
        c.ok(f'{method}: a second file would be lost: refused, nothing is stored', status == 400 and b'more than one file' in b
             and ask(s.volume, p)[0] == 404, (status, b))
    c.equal('/submit too', ask(s.master, '/submit', 'POST', one + two[0], two[1])[0], 400)
    empty = form(b'', '')
    c.equal('a field for a file that nobody chose is none', ask(s.volume, p, 'POST', one + empty[0], empty[1])[0], 201)
    c.equal('the other is stored', ask(s.volume, p)[2], b'one')


def settings(c, s):
    """What changes how a file is stored is followed or refused."""
    def refused(name, path, method, body, headers):
        status, _, b = ask(s.volume, path, method, body, headers)
        c.ok(f'{name}: refused, nothing is stored', status == 400 and ask(s.volume, path.split('?')[0])[0] == 404, (status, b))

    file = form(b'data', 'a.txt')
    for name, value in (('ttl', '5m'), ('ts', '1500000000'), ('cm', 'true')):
        field = open_end(fields([(name, value)], '----dfsB')[0])
        refused(f'{name} as a field of the form', new_id(s), 'POST', field + file[0], file[1])
    p = new_id(s, 'ttl=5m')
    field = open_end(fields([('ttl', '5m')], '----dfsB')[0])
    c.equal('a ttl that the file has anyway is in nobody\'s way', ask(s.volume, p, 'POST', field + file[0], file[1])[0], 201)
    for query in ('cm=yes', 'fsync=please', 'ttl=5m&ttl=6m', 'ts=1&ts=2', 'ttl=soon', 'ts=-1'):
        refused('?' + query, new_id(s) + '?' + query, 'PUT', b'data', {})
    for query in ('cm=false', 'cm=', 'fsync=1', 'ttl=5m&ttl=5m', 'ttl='):
        c.equal(f'?{query} is clear', ask(s.volume, new_id(s) + '?' + query, 'PUT', b'data')[0], 201)


def chunk_lists(c, s):
    a = s.put(b'A' * 10)[1:]
    good = '{"name":"x","size":10,"chunks":[{"fid":"%s","offset":0,"size":10}]}' % a
    for name, text in (('a byte order mark', '\ufeff' + good), ('a comma at the end', good.replace('}]', '},]')),
                       ('text for a number', good.replace(':0', ':"0"')), ('a negative number', good.replace(':0', ':-5')),
                       ('a gap', good.replace(':0', ':7')), ('no list at all', 'hello'), ('nothing', ''),
                       ('another size than its chunks', good.replace('"size":10,"ch', '"size":11,"ch'))):
        for how in ('PUT', 'POST', 'gzip'):
            p, body = new_id(s), text.encode()
            if how == 'POST':
                answer = ask(s.volume, p + '?cm=true', 'POST', *form(body, 'm', 'application/json'))
            elif how == 'gzip':
                answer = ask(s.volume, p + '?cm=true', 'PUT', gzip.compress(body), {'Content-Encoding': 'gzip'})
            else:
                answer = ask(s.volume, p + '?cm=true', 'PUT', body)
            c.ok(f'{how}: a chunk list with {name}: refused with the reason, nothing is stored', answer[0] == 400
                 and b'not a valid chunk manifest: ' in answer[2] and ask(s.volume, p)[0] == 404, answer)
    p = new_id(s)
    c.equal('a good one', (ask(s.volume, p + '?cm=true', 'PUT', good.encode())[0], ask(s.volume, p)[2]), (201, b'A' * 10))


def manifests(c, s):
    """Lists that were stored by others, who take any: given as far as they go."""
    def put(data, query='', headers=None):
        p = new_id(s)
        c.ok(f'stored{query}', ask(s.volume, p + query, 'PUT', data, headers or {})[0] == 201)
        return p[1:]

    def manifest(chunks, **more):
        return put(json.dumps({'chunks': [dict(zip(('fid', 'offset', 'size'), x)) for x in chunks], **more}).encode(),
                   '?cm=true&type=replicate')

    a, b = put(b'A' * 1000), put(b'B' * 700)
    both = b'A' * 1000 + b'B' * 700
    for name, chunks, more in (('a hole', [(a, 0, 1000), (b, 1300, 700)], {'size': 2000}), ('an overlap', [(b, 800, 700), (a, 0, 1000)], {}),
                               ('no offsets', [(a, 0, 1000), (b, 0, 700)], {}), ('another size', [(a, 0, 1000), (b, 1000, 700)], {'size': 9})):
        m = manifest(chunks, **more)
        c.equal(f'chunks with {name}: one after another', ask(s.volume, '/' + m)[::2], (200, both))
        c.equal(f'{name}: a range', ask(s.volume, '/' + m, headers={'Range': 'bytes=999-1000'})[2], b'AB')
    gone = a[:a.index(',')] + ',ffff00000000'
    status, h, body = ask(s.volume, '/' + manifest([(gone, 0, 10), (a, 10, 1000)]))
    c.ok('a chunk that is gone is named; nobody is told to ask again',
         status == 500 and gone.encode() in body and 'retry-after' not in h, (status, h, body))
    status, h, body = ask(s.volume, '/' + manifest([('4000000000,0100000001', 0, 10)]))
    c.ok('one whose servers are away is named too', status == 503 and b'4000000000,0100000001' in body, (status, h, body))
    c.equal('numbers that cannot be: no success', ask(s.volume, '/' + manifest([(a, -5, 1000)]))[0], 500)
    c.equal('numbers as text: no manifest', ask(s.volume, '/' + manifest([(a, '0', '1000')]))[2][:1], b'{')

    n = 20000  # chunks of 4 MB: a file of 80 GB
    m = manifest([(b, i * 700, 700) for i in range(n)], name='big.bin')
    h = ask(s.volume, '/' + m, 'HEAD')[1]
    c.equal('a long manifest: HEAD', (h.get('content-length'), h.get('x-file-store')), (str(n * 700), 'chunked'))
    got = ask(s.volume, '/' + m, headers={'Range': f'bytes={n * 350 - 1}-{n * 350 + 5}'})
    c.equal('a long manifest: a range from its middle', got[::2], (206, b'B' * 7))
    rss = s.rss_mb('VmRSS')
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        got = list(pool.map(lambda _: ask(s.volume, '/' + m, headers={'Range': 'bytes=0-9'})[::2], range(64)))
    c.ok('many at once are answered, or told to ask again', {x[0] for x in got} <= {206, 503} and (206, b'B' * 10) in got, set(got))
    if o.scale == 'full':  # a sanitizer keeps what was freed
        c.ok('in bounded memory', s.rss_mb('VmRSS') - rss < 300, s.rss_mb('VmRSS') - rss)
    big = b'{"chunks":[' + b' ' * (7 << 20) + b']}'
    c.equal('one that could not be read is not stored', ask(s.volume, new_id(s) + '?cm=true', 'PUT', big)[0], 413)
    m = manifest([(a, i * 1000, 1000) for i in range(5000)])
    c.equal('a long manifest: DELETE', ask(s.volume, '/' + m, 'DELETE')[::2], (202, b'{"size":5000000}'))
    c.equal('with its chunks', ask(s.volume, '/' + a)[0], 404)


def one_etag(c, s):
    a = s.assign()
    body, headers = form(bytes(range(256)) * 400, 'a.bin')
    status, h, answer = ask(s.volume, '/' + a['fid'], 'POST', body, headers)
    tag = h.get('etag')
    h2 = ask(s.volume, '/' + a['fid'], 'HEAD')[1]
    c.equal('one ETag in the upload answer, in its JSON, and in HEAD', (tag, '"%s"' % json.loads(answer)['eTag']), (h2.get('etag'),) * 2)


def short_body(c, s):
    a = s.assign()
    dat = os.path.join(s.data, a['fid'].split(',')[0] + '.dat')
    size = os.path.getsize(dat)
    out, closed = raw(s.volume, f"POST /{a['fid']} HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\nabc".encode(), half_close=True)
    c.ok('a body that ends short is no success', b' 201' not in out, out[:100])
    c.equal('it is not stored, not a byte', (ask(s.volume, '/' + a['fid'])[0], os.path.getsize(dat)), (404, size))


def unknown_ids(c, s):
    a = s.assign()
    unknown_volume = ask(s.volume, '/99999,0100000000')
    unknown_key = ask(s.volume, f"/{a['fid'].split(',')[0]},ffff00000000")
    c.equal('both are 404', (unknown_volume[0], unknown_key[0]), (404, 404))
    c.ok('a volume that is not here looks different from a file that is not',
         {k: v for k, v in unknown_volume[1].items() if k.startswith('x-')} != {k: v for k, v in unknown_key[1].items() if k.startswith('x-')}
         or unknown_volume[2] != unknown_key[2], (unknown_volume, unknown_key))


def wrong_cookies(c, s):
    data = b'content'
    p = s.put(data)
    missing = ask(s.volume, f"/{p.split(',')[0].lstrip('/')},ffff00000000", 'DELETE')
    guessed = ask(s.volume, wrong_cookie(p), 'DELETE')
    c.equal('a wrong cookie looks like a missing file', guessed[::2], missing[::2])
    c.equal('and deletes nothing', ask(s.volume, p)[0], 200)
    c.equal('nor reads', ask(s.volume, wrong_cookie(p))[0], 404)
    status = ask(s.volume, wrong_cookie(p), method='PUT', body=b'x')[0]
    c.ok('nor overwrites', status >= 400 and ask(s.volume, p)[2] == data, status)


def bad_ids_in_a_batch(c, s):
    p = s.put(b'content')
    vid = p.split(',')[0].lstrip('/')
    status = ask(s.volume, f'/{vid},ffffffffffffffff00000000_1')[0]
    c.ok('a delta past 64 bits is refused', status in (400, 404), status)
    more = [s.put(b'content') for _ in range(3)]
    batch = [more[0].lstrip('/'), wrong_cookie(more[1]).lstrip('/'), more[2].lstrip('/'), 'zz']
    status, _, b = get(f'http://{s.volume}/delete?' + '&'.join('fid=' + f for f in batch), method='POST', data=b'')
    entries = json.loads(b) if b.startswith(b'[') else []
    c.equal('a batch goes past bad ids', [e.get('status') for e in entries][0::2], [202, 202])
    c.ok('with a status for each', len(entries) == 4 and entries[1]['status'] in (400, 404) and entries[3]['status'] == 400, b[:400])
    c.equal('only the named ones went', [ask(s.volume, x)[0] for x in more], [404, 200, 404])


def long_names(c, s):
    for n in (255, 256, 65536):
        a = s.assign()
        body, headers = form(b'named', 'n' * n)
        status, _, b = ask(s.volume, '/' + a['fid'], 'POST', body, headers)
        got = ask(s.volume, '/' + a['fid'])
        c.ok(f'a name of {n} bytes: stored or refused, never garbled',
             status == 201 and got[2] == b'named' or 400 <= status < 500 and got[0] == 404, (status, got[0]))
        if n == 255:
            c.ok('255 bytes come back', 'n' * 255 in got[1].get('content-disposition', ''), got[1])
    a = s.assign()
    body, headers = form(b'named', 'ä' * 200)
    status = ask(s.volume, '/' + a['fid'], 'POST', body, headers)[0]
    d = ask(s.volume, '/' + a['fid'])[1].get('content-disposition', '')
    c.ok('a long name is cut between characters, if at all', status == 201 and re.search(r"''(%C3%A4)*$", d) or not d, d)


def no_keep_alive(c, s):
    p = s.put(bytes(100000))
    c.equal('300 requests without keep-alive', {ask(s.volume, p, headers={'Connection': 'close'})[0] for _ in range(300)}, {200})


def given_type_and_same_content(c, s):
    a = s.assign()['fid']
    png = b'\x89PNG\r\n\x1a\n' + b'\0' * 50
    body, headers = form(png, 'pic.png', 'text/plain')
    ask(s.volume, '/' + a, 'POST', body, headers)
    c.ok('the type that was given wins', ask(s.volume, '/' + a)[1]['content-type'].startswith('text/plain'))
    a = s.assign()['fid']
    body, headers = form(png, 'pic.png')
    ask(s.volume, '/' + a, 'POST', body, headers)
    c.equal('else that of the name', ask(s.volume, '/' + a)[1]['content-type'], 'image/png')
    size = volumes_of(s.volume)[int(a.split(',')[0])]['Size']
    status, h, _ = ask(s.volume, '/' + a, 'POST', body, headers)
    c.equal('the same content again: 204, its ETag, nothing appended',
            (status, bool(h.get('etag')), volumes_of(s.volume)[int(a.split(',')[0])]['Size']), (204, True, size))


CASES = [escapes, slashes, batch_delete, master_forms, encodings, never_compressed_twice, pieces_and_conditions, no_length,
         transfer_encodings, types_and_names, one_file_in_a_form, settings, chunk_lists, manifests, one_etag, short_body, unknown_ids,
         wrong_cookies, bad_ids_in_a_batch, long_names, no_keep_alive, given_type_and_same_content]


def main():
    plain = Server(o.dfs, options=ONE, name='server')
    auto = Server(o.dfs, options=[*ONE, '-volume.compress=auto'], name='auto')
    run_cases(c, [(f, auto if f is never_compressed_twice else plain) for f in CASES])
    c.equal('SIGTERM', (plain.end(), auto.end()), (0, 0))
    c.done()


main()
