#!/usr/bin/env python3
"""The S3 gateway behind a reverse proxy: forwarded addresses and schemes, and signed requests that the proxy has changed.

The script itself plays the proxy.  Under SIM=0 DFS_TEST_WHOLE=1 it also runs nginx and HAProxy, which it fetches from Debian.
sim: yes"""
import base64
import hashlib
import json
import os
import pathlib
import socket
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.manual import commands
from kit.s3.client import FORM_TYPE, MIB, UNSIGNED, Client, Request, encode_query, form_body, read_response
from kit.s3.proxies import HAProxy, Nginx
from kit.s3.servers import S3Server
from kit.system import run, temp_dir
from kit.tls import TlsDirectory
from kit.wait import eventually

o = arguments(__doc__)
B, LOG = 'box', pathlib.Path(temp_dir(), 'access.log')
OFFICE, OFFICE6, ELSEWHERE, OUTER_PROXY = '192.0.2.7', '2001:db8::7', '198.51.100.9', '203.0.113.1'
STRANGER = '127.0.0.2'  # a peer that is not trusted
FOR, PROTO, REAL = 'x-forwarded-for', 'x-forwarded-proto', 'x-real-ip'
SSE_C = {'x-amz-server-side-encryption-customer-algorithm': 'AES256',
         'x-amz-server-side-encryption-customer-key': base64.b64encode(bytes(32)).decode(),
         'x-amz-server-side-encryption-customer-key-md5': base64.b64encode(hashlib.md5(bytes(32)).digest()).decode()}
ODD_KEYS = ['a b+c=d&e', 'ü/%2F?#', "(x)!*',;:@$~"]
HOST = 'proxy_set_header Host $http_host;'
FORWARD = 'proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; proxy_set_header X-Forwarded-Proto $scheme;'
NGINX_LOCATIONS = {
    'HTTP/1.0 and buffering': f'proxy_pass http://127.0.0.1:8333; {HOST} {FORWARD}',
    'a path that is encoded again': f'proxy_pass http://127.0.0.1:8333/; rewrite ^(.*)$ $1 break; {HOST} {FORWARD}',
    'a Host without its port': 'proxy_pass http://127.0.0.1:8333; proxy_set_header Host $host; proxy_set_header Accept-Encoding ""; '
                               f'proxy_set_header X-Forwarded-Port $server_port; {FORWARD}',
    'another Host': 'proxy_pass http://127.0.0.1:8333; proxy_set_header X-Forwarded-Host $http_host; '
                    'proxy_set_header X-Real-IP $remote_addr; proxy_set_header X-Forwarded-Proto $scheme;',
    'a cache': f'proxy_pass http://127.0.0.1:8333; proxy_cache objects; {HOST} {FORWARD}',
}


def set_policy():
    def statement(effect, key, condition=None):
        return {'Effect': effect, 'Principal': '*', 'Action': 's3:GetObject', 'Resource': f'arn:aws:s3:::{B}/{key}',
                **({'Condition': condition} if condition else {})}
    office = {'IpAddress': {'aws:SourceIp': [OFFICE, OFFICE6]}}
    s3.put(B, '', json.dumps({'Statement': [
        statement('Allow', 'office', office), statement('Allow', 'banned'), statement('Deny', 'banned', office),
        statement('Allow', 'stranger', {'IpAddress': {'aws:SourceIp': STRANGER}}),
        statement('Allow', 'inside', {'IpAddress': {'aws:SourceIp': [STRANGER, OFFICE]}}),
        statement('Allow', 'proxy', {'IpAddress': {'aws:SourceIp': ['0.0.0.0/0', '::/0']}}),
        statement('Allow', 'secure', {'Bool': {'aws:SecureTransport': 'true'}})]}).encode(), policy='').must()
    for key in 'office', 'banned', 'stranger', 'inside', 'proxy', 'secure':
        s3.put(B, key, b'content').must()


def from_stranger(endpoint, q):
    with socket.create_connection(('127.0.0.1', endpoint.s3_port), s3.timeout, (STRANGER, 0)) as plain, \
            endpoint.tls.wrap_socket(plain, server_hostname='127.0.0.1') if endpoint.tls else plain as connection:
        connection.sendall(q.head() + q.body)
        return read_response(connection)


def signed_with(client, method, key, headers, body=b''):
    """A request that signs all of its headers, also those about the transfer."""
    q = client.prepare(method, B, key, body, {'x-amz-content-sha256': UNSIGNED, **headers})
    del q.headers['authorization']
    q.headers['authorization'] = (
        f'AWS4-HMAC-SHA256 Credential={client.key.id}/{q.scope}, SignedHeaders={";".join(sorted(q.headers))}, '
        f'Signature={client.signature(method, q.target, "", q.headers, UNSIGNED, q.date)}')
    return q


def changed(q, headers):
    """None as a value removes a header."""
    q.headers = {name: value for name, value in {**q.headers, **headers}.items() if value is not None}
    return q


def v2_link(key):
    path, expires = Client.path(B, key), int(time.time()) + 3600
    signature = s3.sign_v2(f'GET\n\n\n{expires}\n{path}')
    return path + '?' + encode_query({'AWSAccessKeyId': s3.key.id, 'Expires': expires, 'Signature': signature})


def location(client, headers=None):
    upload = client.create_upload(B, 'parts')
    etag = client.put_part(B, 'parts', upload, 1, b'x').must().headers['etag']
    return client.complete(B, 'parts', upload, [etag], headers).must().text('Location')


def addresses(c):
    inside, outside, both = (200, 403), (403, 200), (403, 403)
    for headers, want in (
            ({}, outside), ({FOR: OFFICE}, inside), ({REAL: OFFICE}, inside), ({FOR: OFFICE6}, inside), ({FOR: f'::ffff:{OFFICE}'}, inside),
            ({FOR: f'{OFFICE}:4711'}, inside), ({'forwarded': f'proto=http;For="[{OFFICE6}]:4711"'}, inside),
            ({FOR: f'{ELSEWHERE}, {OFFICE}'}, inside), ({FOR: f'{OFFICE}, {ELSEWHERE}'}, outside), ({FOR: [OFFICE, ELSEWHERE]}, outside),
            ({FOR: f'{OFFICE}, {OUTER_PROXY}', REAL: OUTER_PROXY}, inside), ({FOR: f'{OFFICE}, unknown'}, outside),
            ({'forwarded': f'for={OFFICE};x=", for={ELSEWHERE}'}, outside), ({FOR: ',,[' + 'x' * 99, 'forwarded': 'for="'}, outside),
            ({'forwarded': f'host="a;for={OFFICE};b";for={ELSEWHERE}'}, outside),
            ({'forwarded': f'for={ELSEWHERE};host="a,for={OFFICE};b"'}, outside), ({'forwarded': f'for={OFFICE};host="a,b"'}, inside),
            ({'forwarded': f'for={ELSEWHERE};host="a,for={OFFICE};\\"b\\\\"'}, outside),
            ({FOR: OFFICE, REAL: ELSEWHERE}, both), ({FOR: ELSEWHERE, REAL: OFFICE}, both), ({FOR: OFFICE, REAL: OUTER_PROXY}, inside),
            ({FOR: ELSEWHERE, 'forwarded': f'for={OFFICE}'}, both)):
        c.equal(str(headers), tuple(anybody.get(B, key, headers).status for key in ('office', 'banned')), want)
    for headers in ({FOR: 'unknown'}, {FOR: 'unix:'}, {REAL: 'unix:'}, {'forwarded': 'for=_hidden'}, {FOR: f'unknown, {OUTER_PROXY}'},
                    {FOR: 'unix:', REAL: OFFICE}, {'forwarded': 'for=unknown', FOR: OFFICE}):
        c.equal(f'{headers} is in no network, and not on loopback',
                [anybody.get(B, 'proxy', headers).status, s3.put(B, 'sse', b'x', {**SSE_C, **headers}).status], [403, 400])
    c.equal('Forwarded without a client changes nothing', [anybody.get(B, key, {'forwarded': 'proto=http', **more}).status
                                                           for key, more in (('proxy', {}), ('office', {REAL: OFFICE}))], [200, 200])
    c.equal('other peers are not believed', [from_stranger(server, anybody.prepare('GET', B, key, b'', {FOR: OFFICE, PROTO: 'https'})).status
                                             for key in ('office', 'secure')], [403, 403])
    c.ok('the access log has the addresses', eventually(lambda: {OFFICE, OFFICE6, f'{OFFICE},{ELSEWHERE}', STRANGER, 'unknown'} <= {
        line.split()[0] for line in LOG.read_text().splitlines()}))
    status, output = run([o.dfs, 's3', '-trustedProxies=proxy.example.com'], cwd=temp_dir())
    c.ok('a name in the option is rejected', status == 2 and 'list of addresses' in output, output)


def clients_of_an_untrusted_proxy(c):
    def get(key, headers):
        return from_stranger(server, anybody.prepare('GET', B, key, b'', headers))
    for headers, status in (({}, 200), ({FOR: OFFICE}, 200), ({FOR: f'{OFFICE}, {STRANGER}', REAL: OFFICE}, 200),
                            ({'forwarded': 'proto=http'}, 200), ({FOR: ELSEWHERE}, 403), ({REAL: ELSEWHERE}, 403),
                            ({'forwarded': f'for={ELSEWHERE}'}, 403), ({FOR: 'unknown'}, 403), ({FOR: f'{OFFICE}, {ELSEWHERE}'}, 403),
                            ({FOR: f'{ELSEWHERE}, {OFFICE}'}, 403), ({FOR: ', '.join([ELSEWHERE, *[OFFICE] * 20])}, 403)):
        c.equal(str(headers), get('inside', headers).status, status)
    c.equal('a Deny meets the client', [get('banned', {FOR: x}).status for x in (OFFICE, ELSEWHERE)], [403, 200])
    c.equal('a denial has advice only behind a proxy',
            [b'-s3.trustedProxies' in get(key, headers).body for key, headers in (('stranger', {FOR: OFFICE}), ('office', {}))], [True, False])


def schemes(c):
    for headers, is_secure in (({PROTO: 'https'}, True), ({PROTO: 'HTTPS, https', FOR: OFFICE}, True), ({'forwarded': 'proto=https'}, True),
                               ({PROTO: 'http'}, False), ({PROTO: ['https', 'http']}, False), ({FOR: OFFICE}, False),
                               ({PROTO: 'http', 'forwarded': 'proto=https'}, False), ({PROTO: 'https', 'forwarded': 'proto=http'}, False),
                               ({'forwarded': f'proto=https, for={OFFICE}'}, False),
                               ({'forwarded': f'for={OFFICE};by="a;proto=https;b";proto=http'}, False)):
        c.equal(f'{headers}: the policy, SSE-C and Location',
                [anybody.get(B, 'secure', headers).status, s3.put(B, 'sse', b'x', {**SSE_C, **headers}).status, location(s3, headers)],
                [200, 200, f'https://{server.s3}/{B}/parts'] if is_secure else [403, 400, f'http://{server.s3}/{B}/parts'])
    c.equal('SSE-C from loopback needs no TLS', [s3.put(B, 'sse', b'x', {**SSE_C, **x}).status for x in ({}, {FOR: '::1'})], [200, 200])


def location_has_the_port(c):
    fields = {'key': 'form', **s3.form_signature([{'bucket': B}, {'key': 'form'}])}
    for host, scheme, port, want in (('s3.test', 'https', 8443, 's3.test:8443'), ('[::1]', 'http', 81, '[::1]:81'),
                                     ('s3.test', 'https', 443, 's3.test'), ('s3.test', 'http', 80, 's3.test'),
                                     ('s3.test:81', 'http', 82, 's3.test:81')):
        r = anybody.follow('POST', f'/{B}', form_body([*fields.items(), ('file', b'x')]),
                           {**FORM_TYPE, 'x-forwarded-host': host, PROTO: scheme, 'x-forwarded-port': port})
        c.equal(f'a form for {host} on port {port}', r.headers.get('location'), f'{scheme}://{want}/{B}/form')
    c.equal('a signed host counts as it is', location(s3, {'host': 's3.test', 'x-forwarded-port': 81}), f'http://s3.test/{B}/parts')


def most_headers(c):
    """The gateway restores five headers and Host, beside up to 128 that have arrived."""
    removed = {'accept-encoding': 'identity', 'connection': 'keep-alive', 'content-length': 0, 'expect': '100-continue',
               'transfer-encoding': 'chunked'}
    for count in range(122, 129):
        q = changed(signed_with(s3, 'GET', 'office', removed), {**dict.fromkeys([*removed, 'host']), 'x-forwarded-host': server.s3})
        q.headers |= {f'h{i}': 1 for i in range(count - len(q.headers))}
        with s3.connect() as connection:
            connection.sendall(q.head().replace(b'HTTP/1.1', b'HTTP/1.0'))
            c.equal(f'{count} headers', read_response(connection).status, 200)


def changed_requests(c):
    for name, value in ('expect', '100-continue'), ('transfer-encoding', 'chunked'), ('accept-encoding', 'identity'):
        q = changed(signed_with(s3, 'PUT', 'k', {name: value, 'content-length': None}, b'x'), {name: None, 'content-length': 1})
        c.equal(f'{name} is removed, by any peer', from_stranger(server, q).status, 200)
    c.equal('an empty length is removed and Connection is replaced', s3.send(changed(signed_with(
        s3, 'GET', 'office', {'content-length': 0, 'connection': 'keep-alive'}), {'content-length': None, 'connection': 'close'})).status, 200)
    c.equal('other signed headers are needed', s3.send(changed(signed_with(s3, 'GET', 'office', {'range': 'bytes=0-0'}),
                                                               {'range': None})).code, 'SignatureDoesNotMatch')
    q = changed(signed_with(s3, 'PUT', 'k', {}), {'content-length': None, 'transfer-encoding': 'chunked'})
    q.body = b'1\r\nx\r\n0\r\n\r\n'
    c.equal('a signed length of 0 admits no chunks', s3.send(q).code, 'SignatureDoesNotMatch')

    for signed, sent, status in (('s3.test:8443', {'host': 's3.test', 'x-forwarded-port': 8443}, 200),
                                 (f's3.test:{server.s3_port}', {'host': 's3.test'}, 200),
                                 ('s3.test:8443', {'host': server.s3, 'x-forwarded-host': 's3.test:8443'}, 200),
                                 ('s3.test', {'host': server.s3, 'forwarded': 'host=s3.test', 'x-forwarded-port': 443}, 200),
                                 ('s3.test', {'host': 's3.test:443'}, 200), ('[::1]', {'host': '[::1]:80'}, 200),
                                 ('s3.test', {'host': server.s3, 'x-forwarded-host': 's3.test:443'}, 200),
                                 ('s3.test:8443', {'host': 's3.test'}, 403), ('s3.test', {'host': 's3.test:8443'}, 403),
                                 ('other.s3.test', {'host': 's3.test', 'x-forwarded-host': 'other.s3.test'}, 403)):
        c.equal(f'{signed} arrives as {sent}', s3.send(changed(s3.prepare('GET', B, 'office', b'', {'host': signed}), sent)).status, status)

    s3.put(B, 'a+b=c', b'odd').must()
    c.equal('a path is encoded again', [s3.follow('GET', link.replace('a%2Bb%3Dc', 'a+b=c')).body
                                        for link in (s3.link('GET', B, 'a+b=c'), v2_link('a+b=c'))], [b'odd'] * 2)

    head = s3.prepare('HEAD', B, 'office')
    as_get = Request('GET', head.target, head.headers)
    with s3.connect() as connection:
        connection.sendall(as_get.head())
        response = b''.join(iter(lambda: connection.recv(65536), b''))
    c.ok('a HEAD that became a GET gets only the headers', response.startswith(b'HTTP/1.1 200') and b'Length: 7\r\n' in response and
         response.endswith(b'\r\n\r\n'), response)
    c.equal('but not from other peers, nor as a link', [from_stranger(server, as_get).status,
                                                        s3.follow('GET', s3.link('HEAD', B, 'office')).status], [403, 403])


def check_proxy(c, proxy):
    client, data = proxy.client(), os.urandom(MIB // 2)
    for key in ODD_KEYS:
        c.equal(f'the key {key}', [client.put(B, key, key.encode()).status, client.get(B, key).body, client.head(B, key).status,
                                   client.follow('GET', client.link('GET', B, key)).body, client.follow('GET', v2_link(key)).body],
                [200, key.encode(), 200, key.encode(), key.encode()])
    headers = {'expect': '100-continue', 'transfer-encoding': 'chunked', 'content-length': None, 'accept-encoding': 'identity',
               'connection': 'keep-alive'}
    q = signed_with(client, 'PUT', 'chunked', headers, b'%x\r\n%s\r\n0\r\n\r\n' % (len(data), data))
    c.ok('a chunked upload that signs every header', (r := client.send(q)).status == 200 and client.get(B, 'chunked').body == data, r)
    c.equal('an empty body', [client.send(signed_with(client, x, 'empty', {'content-length': 0})).status for x in ('PUT', 'GET', 'DELETE')],
            [200, 200, 204])
    c.equal('an error before the body', client.put('none', 'k', data).code, 'NoSuchBucket')
    c.equal('a missing key', client.head(B, 'none').status, 404)
    c.equal('Location', location(client), f'https://{proxy.s3}/{B}/parts')
    c.equal('the scheme and address count, and a forged address does not', [
        from_stranger(proxy, client.with_key(None).prepare('GET', B, key, b'', forged)).status for key, forged in (
            ('secure', {}), ('stranger', {}), ('office', {FOR: OFFICE}), ('office', {REAL: OFFICE}),
            ('office', {'forwarded': f'for={OFFICE}'}))],
        [200, 200, 403, 403, 403])


def real_proxies(c):
    site, large = TlsDirectory(o.dfs), os.urandom(20 * MIB)
    for kind, recipe in (Nginx, commands('docs/s3.md', 'Behind a proxy')), (HAProxy, commands('docs/s3.md', 'Behind a proxy', 1)):
        with kind(server, recipe, site) as proxy, proxy.client() as client:
            check_proxy(c.named(f'the recipe for {proxy}'), proxy)
            client.put(B, 'a//../b', large, {'x-amz-meta-a_b.c': 'x' * 2000}).must()
            r = client.get(B, 'a//../b', {'range': 'bytes=1-'})
            c.ok(f'{proxy} passes a large object, any key and any metadata', r.body == large[1:] and 'x-amz-meta-a_b.c' in r.headers)
    for name, settings in NGINX_LOCATIONS.items():
        with Nginx(server, f'location / {{ {settings} }}', site) as proxy:
            check_proxy(c.named(f'nginx with {name}'), proxy)


checks = Checks()
with S3Server(o.dfs, [f'-s3.trustedProxies=127.0.0.1,{OUTER_PROXY}/32', '-s3.domain=s3.test', '-s3.partitions=1',
                      f'-accessLog={LOG}']).up() as server:
    s3, anybody = server.client(), server.client(None)
    s3.create_bucket(B)
    set_policy()
    run_cases(checks, [addresses, clients_of_an_untrusted_proxy, schemes, location_has_the_port, most_headers, changed_requests,
                       *[real_proxies] * (os.environ.get('DFS_TEST_WHOLE') == '1')])
    checks.equal('the server exits with 0', server.end(), 0)
checks.done()
