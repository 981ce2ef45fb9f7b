"""How the body of an upload arrives, with and without TLS: aws-chunked, HTTP chunks, Expect, short bodies, and early errors.
scale: asan
sim: yes"""
import base64
import hashlib
import os
import random
import socket
import sys
import time
import zlib

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.s3.client import ALGORITHM, MIB, UNSIGNED, read_response
from kit.s3.servers import S3Server
from kit.tls import TlsDirectory

o = arguments(__doc__)
B = 'bodies'
SIGNED, SIGNED_TRAILER = f'STREAMING-{ALGORITHM}-PAYLOAD', f'STREAMING-{ALGORITHM}-PAYLOAD-TRAILER'
UNSIGNED_TRAILER = 'STREAMING-UNSIGNED-PAYLOAD-TRAILER'
CONTINUE = b'HTTP/1.1 100 Continue\r\n\r\n'
INCOMPLETE, MISMATCH = (400, 'IncompleteBody'), (403, 'SignatureDoesNotMatch')
LARGE = random.Random(seed_of('bodies')).randbytes(13 * MIB + 5)  # more chunks than a request may hold, so that reading pauses


def crc32_of(data):
    return base64.b64encode(zlib.crc32(data).to_bytes(4, 'big')).decode()


def sha256_of(data):
    return hashlib.sha256(data).hexdigest()


def pieces(data, size):
    return [data[at:at + size] for at in range(0, len(data), size)]


def chunked(s3, key, data, kind, size=65536, headers=None, checksum=None):
    """A request with an aws-chunked body.  It has neither Content-Length nor Content-Encoding."""
    q = s3.prepare('PUT', B, key, headers={'x-amz-content-sha256': kind, 'x-amz-decoded-content-length': len(data), 'content-length': None,
                                           'x-amz-trailer': 'x-amz-checksum-crc32' if kind != SIGNED else None, **(headers or {})})
    previous, body = q.signature, []

    def sign(what, *digests):
        nonlocal previous
        previous = s3.sign(q.date, '\n'.join([f'{ALGORITHM}-{what}', q.date, q.scope, previous, *digests]))
        return previous
    for piece in [*pieces(data, size), b'']:
        extension = '' if kind == UNSIGNED_TRAILER else ';chunk-signature=' + sign('PAYLOAD', sha256_of(b''), sha256_of(piece))
        body += [f'{len(piece):x}{extension}\r\n'.encode(), piece and piece + b'\r\n']
    trailer = f'x-amz-checksum-crc32:{checksum or crc32_of(data)}'.encode()
    if kind != SIGNED:
        body.append(trailer + b'\r\n')
    if kind == SIGNED_TRAILER:
        body.append(b'x-amz-trailer-signature:%s\r\n' % sign('TRAILER', sha256_of(trailer + b'\n')).encode())
    q.body = b''.join([*body, b'\r\n'])
    return q


def with_length(q, old=b'', new=b''):
    assert old in q.body
    q.body = q.body.replace(old, new, 1)
    q.headers['content-length'] = len(q.body)
    return q


def in_http_chunks(q, size=50001, trailers=b''):
    q.headers.pop('content-length', None)
    q.headers['transfer-encoding'] = 'chunked'
    q.body = b''.join(b'%x\r\n%s\r\n' % (len(x), x) for x in pieces(q.body, size)) + b'0\r\n' + trailers + b'\r\n'
    return q


def receive(connection, count):
    data = b''
    while len(data) < count and (more := connection.recv(count - len(data))):
        data += more
    return data


def the_framing_is_removed(c, kind):
    s3 = server.client()
    for wrap, data, size in ((with_length, b'', 1), (with_length, b'0\r\n\r\n' * 9, 7), (with_length, LARGE, 65536),
                             (lambda q: in_http_chunks(q, 3), b'small', 2), (in_http_chunks, LARGE, 5 * MIB)):
        put = s3.send(wrap(chunked(s3, kind, data, kind, size)))
        got = s3.get(B, kind, {'x-amz-checksum-mode': 'ENABLED'})
        c.ok(f'{len(data)} bytes in chunks of {size}', put.status == 200 and got.body == data, put)
        if kind != SIGNED:
            c.equal('the checksum of the trailer is stored', got.headers.get('x-amz-checksum-crc32'), crc32_of(data))


def an_announced_checksum_may_be_in_a_header(c):
    s3 = server.client()
    for data, want in (b'x', 200), (b'y', 400):
        headers = {'x-amz-trailer': 'x-amz-checksum-crc32', 'x-amz-checksum-crc32': crc32_of(b'x')}
        c.equal(f'with the content {data}', s3.send(with_length(chunked(s3, 'announced', data, SIGNED, headers=headers))).status, want)
    c.equal('a trailer must agree with it',
            s3.send(with_length(chunked(s3, 'announced', b'x', UNSIGNED_TRAILER, headers=headers, checksum=crc32_of(b'y')))).status, 400)


def only_the_digest_header_announces_chunks(c):
    s3, framed = server.client(), b'1\r\nx\r\n0\r\n\r\n'
    s3.put(B, 'plain', framed, {'content-encoding': 'aws-chunked'}).must()
    c.equal('Content-Encoding does not', s3.get(B, 'plain').body, framed)
    anybody = server.client(None)
    c.equal('an anonymous upload', (anybody.send(with_length(chunked(anybody, 'anonymous', b'x', UNSIGNED_TRAILER))).status,
                                    s3.get(B, 'anonymous').body), (200, b'x'))
    c.equal('it cannot have signed chunks', anybody.put(B, 'anonymous', framed, {'x-amz-content-sha256': SIGNED}).outcome,
            (400, 'InvalidRequest'))


def plain_http_chunks(c):
    s3 = server.client()
    s3.send(in_http_chunks(s3.prepare('PUT', B, 'http', LARGE))).must()
    c.ok('the content', s3.get(B, 'http').body == LARGE)
    for data, status in ((b'x', 200), (b'y', 400)):
        q = s3.prepare('PUT', B, 'http', data, {'x-amz-content-sha256': UNSIGNED, 'x-amz-trailer': 'x-amz-checksum-crc32'})
        trailer = f'X-Amz-Checksum-Crc32: {crc32_of(b"x")}\r\n'.encode()
        c.equal('a checksum in an HTTP trailer', s3.send(in_http_chunks(q, 1, trailer)).status, status)


def a_bad_body_leaves_the_old_object(c):
    s3, data = server.client(), b'hello world'
    s3.put(B, 'kept', b'old').must()

    def outcome(kind, old=b'', new=b'', **more):
        return s3.send(with_length(chunked(s3, 'kept', data, kind, 6, **more), old, new)).outcome
    c.equal('a changed chunk', [outcome(x, b'world', b'w0rld') for x in (SIGNED, SIGNED_TRAILER)], [MISMATCH] * 2)
    c.equal('a changed unsigned chunk', outcome(UNSIGNED_TRAILER, b'world', b'w0rld'), (400, 'BadDigest'))
    c.equal('a changed trailer', outcome(SIGNED_TRAILER, b'crc32:', b'crc32:A'), MISMATCH)
    c.equal('a wrong checksum that is signed', outcome(SIGNED_TRAILER, checksum=crc32_of(b'')), (400, 'BadDigest'))
    c.equal('another trailer', outcome(UNSIGNED_TRAILER, b'crc32:', b'crc32c:'), (400, 'MalformedTrailerError'))
    c.equal('another length', [outcome(SIGNED, headers={'x-amz-decoded-content-length': x}) for x in (10, 12)], [INCOMPLETE] * 2)
    c.equal('no length', outcome(SIGNED, headers={'x-amz-decoded-content-length': None}), (411, 'MissingContentLength'))
    q = chunked(s3, 'kept', data, SIGNED)
    c.equal('no last chunk', s3.send(with_length(q, q.body[q.body.index(b'\n0;') + 1:])).outcome, INCOMPLETE)
    c.equal('no chunk', s3.send(with_length(q, q.body)).outcome, INCOMPLETE)
    c.equal('no Content-Length', s3.put(B, 'kept', headers={'content-length': None}).outcome, (411, 'MissingContentLength'))
    if not server.tls:  # Python cannot end one direction of TLS
        for size in (10, 5 * MIB):
            with s3.connect() as connection:
                q = s3.prepare('PUT', B, 'kept', LARGE[:size], {'x-amz-content-sha256': UNSIGNED})
                connection.sendall(q.head() + q.body[:-1])
                connection.shutdown(socket.SHUT_WR)
                c.equal(f'a body of {size} bytes that ends early', read_response(connection).outcome, INCOMPLETE)
    c.equal('the object', s3.get(B, 'kept').body, b'old')


def expectations(c):
    s3 = server.client()
    with s3.connect() as connection:
        for body in (b'', b'x', b''):
            connection.sendall(s3.prepare('PUT', B, 'expected', body, {'expect': '100-continue'}).head())
            c.equal(f'100 for {len(body)} bytes', receive(connection, len(CONTINUE)), CONTINUE)
            connection.sendall(body)
            c.equal('then the response', read_response(connection).status, 200)
    c.equal('unknown ones are ignored', [s3.put(B, 'expected', b'x', {'expect': x}).status for x in ('200', '')], [200] * 2)
    for what, q, status in (('a wrong secret', s3.with_key(s3.key._replace(secret='x')).prepare('PUT', B, 'k', b'x'), 403),
                            ('no right', s3.with_key(None).prepare('PUT', 'private', 'k', b'x'), 403),
                            ('no bucket', s3.prepare('PUT', 'missing', 'k', b'x'), 404),
                            ('more than 5 GiB', s3.prepare('PUT', B, 'k', headers={'content-length': 6 << 30}), 400)):
        with s3.connect() as connection:
            q.headers['expect'] = '100-continue'
            connection.sendall(q.head())
            c.equal(f'{what} is rejected before the 100', receive(connection, 12), b'HTTP/1.1 %d' % status)


def the_body_is_drained_after_an_error(c):
    """Most clients read only after they have written everything.  Other servers of dfs give up after 3 s or 32 MiB."""
    s3, count = server.client(), 4
    with s3.connect() as connection:
        connection.sendall(s3.prepare('PUT', 'missing', 'k', headers={'content-length': (count + 1) * len(LARGE)}).head() + LARGE)
        time.sleep(4.5)
        for _ in range(count):
            connection.sendall(LARGE)
        c.equal('the client sees the error', read_response(connection).outcome, (404, 'NoSuchBucket'))


def with_options(c, transport):
    global server
    site = TlsDirectory(o.dfs) if transport == 'tls' else None
    node = site and site.path('certs', '127.0.0.1', 'node')
    options = [f'-s3.cert.file={node}.crt', f'-s3.key.file={node}.key'] if site else []
    with S3Server(o.dfs, options) as server:
        server.tls = site and site.trust
        server.up().client().create_bucket(B, {'x-amz-acl': 'public-read-write'})
        server.client().create_bucket('private')
        run_cases(c, [the_body_is_drained_after_an_error, *((the_framing_is_removed, x) for x in (SIGNED, SIGNED_TRAILER, UNSIGNED_TRAILER)),
                      only_the_digest_header_announces_chunks, plain_http_chunks, a_bad_body_leaves_the_old_object, expectations,
                      an_announced_checksum_may_be_in_a_header], at_once=2)
        c.equal('the server exits with 0', server.end(), 0)


checks = Checks()
for name in ('plain', 'tls'):
    with_options(checks.named(name), name)
checks.done()
