"""Copies of objects and of parts: directives, conditions, shared bodies, and a copy that takes long.
scale: asan
sim: yes"""
import gzip
import http.client
import os
import pathlib
import random
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.client import vacuum
from kit.cluster import ReplicaCluster
from kit.purge import purge_trash
from kit.s3.client import MIB, PART_MIN, Response, checksum_of, etag_of, multipart_etag_of
from kit.s3.needles import stored_needles
from kit.s3.servers import S3Gateway, S3Server

o = arguments(__doc__)
B, OTHER = 'copies', 'other'
DATA = random.Random(1).randbytes(PART_MIN + 100)
DECLARATION = b'<?xml version="1.0" encoding="UTF-8"?>\n'
REPLACE = {'x-amz-metadata-directive': 'REPLACE'}


def stored_bytes():
    return sum(path.stat().st_size for path in pathlib.Path(server.data).glob('s3_*.dat'))


def directives_choose_the_metadata(c):
    packed, source = gzip.compress(b'text' * 100), 'a b+%41?versionId=é'
    s3.put(B, source, packed, {'content-encoding': 'gzip', 'x-amz-meta-a': 'old', 'x-amz-tagging': 'a=1&b=2',
                               'x-amz-checksum-crc32': checksum_of('crc32', packed)}).must()

    def copied(bucket, key, headers):
        s3.copy(bucket, key, B, source, {'x-amz-meta-a': 'new', 'x-amz-tagging': 'c=3', **headers}).must()
        r = s3.get(bucket, key, {'x-amz-checksum-mode': 'ENABLED'})
        c.equal('the bytes and the checksum', (r.body, r.headers.get('x-amz-checksum-crc32')), (packed, checksum_of('crc32', packed)))
        return [r.headers.get(x) for x in ('content-encoding', 'x-amz-meta-a', 'x-amz-tagging-count')]

    for bucket in (B, OTHER):
        c.equal(f'to {bucket}: by default all is copied', copied(bucket, 'copy', {}), ['gzip', 'old', '2'])
        c.equal(f'to {bucket}: the metadata is replaced', copied(bucket, 'copy', REPLACE), [None, 'new', '2'])
        c.equal(f'to {bucket}: the tags are replaced', copied(bucket, 'copy', {'x-amz-tagging-directive': 'REPLACE'}), ['gzip', 'old', '1'])
    r = s3.copy(B, 'copy', B, source, {'x-amz-checksum-algorithm': 'SHA1'})
    c.equal('another checksum is computed', r.text('ChecksumSHA1'), checksum_of('sha1', packed))
    s3.put(B, 'unchecked', b'123456789').must()
    r = s3.copy(s3.create_bucket('default-checksum'), 'copy', B, 'unchecked')
    c.equal('a copy that reads a source without a checksum gets CRC64NVME', r.text('ChecksumCRC64NVME'), 'rosUhgp5mIg=')
    c.equal('onto itself without a change', s3.copy(B, source, B, source).outcome, (400, 'InvalidRequest'))
    c.equal('onto itself with REPLACE', copied(B, source, REPLACE), [None, 'new', '2'])
    s3.put(B, 'empty').must()
    c.equal('an empty object', [s3.copy(bucket, 'empty2', B, 'empty').text('ETag') for bucket in (B, OTHER)], [etag_of(b'')] * 2)


def a_website_redirect_is_not_copied(c):
    s3, name = server.client(), 'x-amz-website-redirect-location'
    b = s3.create_bucket('redirects')
    s3.put(b, 'source', b'x', {name: '/a', 'x-amz-meta-a': 'b'}).must()
    for key, headers in (('copy', {}), ('copy', {name: '/b'}), ('source', {name: '/c'})):
        s3.copy(b, key, b, 'source', headers).must()
        c.equal(f'{key} with {headers}', [s3.head(b, key).headers.get(x) for x in (name, 'x-amz-meta-a')], [headers.get(name), 'b'])


def a_bad_copy_changes_nothing(c):
    s3.put(B, 'source', b'source').must()
    s3.put(B, 'target', b'target').must()
    for source, outcome in (('', (400, 'InvalidArgument')), (B, (400, 'InvalidArgument')), (f'{B}/', (400, 'InvalidArgument')),
                            (f'{B}/%zz', (400, 'InvalidArgument')), (f'{B}/source%00', (400, 'InvalidArgument')),
                            (f'{B}/source?versionId=x', (400, 'InvalidArgument')), (f'{B}/' + 'k' * 3000, (400, 'KeyTooLongError')),
                            (f'{B}/none', (404, 'NoSuchKey')), (f'{OTHER}/../{B}/source', (404, 'NoSuchKey')),
                            ('none/source', (404, 'NoSuchBucket')), ('b' * 3000 + '/source', (404, 'NoSuchBucket'))):
        c.equal(f'the source {source[:40]!r}', s3.put(B, 'target', b'', {'x-amz-copy-source': source}).outcome, outcome)
    for name, value in (('x-amz-copy-source-if-match', '"x"'), ('x-amz-copy-source-if-none-match', etag_of(b'source')),
                        ('x-amz-copy-source-if-modified-since', 'Fri, 01 Jan 2100 00:00:00 GMT'),
                        ('x-amz-copy-source-if-unmodified-since', 'Sat, 29 Oct 1994 19:43:31 GMT'), ('if-none-match', '*')):
        c.equal(name, s3.copy(B, 'target', B, 'source', {name: value}).outcome, (412, 'PreconditionFailed'))
    c.equal('an unknown directive', s3.copy(B, 'target', B, 'source', {'x-amz-metadata-directive': 'MOVE'}).outcome, (400, 'InvalidArgument'))
    c.equal('the target is intact', s3.get(B, 'target').body, b'target')
    conditions = {'x-amz-copy-source-if-match': etag_of(b'source')[1:-1], 'if-match': etag_of(b'target')}
    c.equal('conditions that hold', s3.copy(B, 'target', B, 'source', conditions).text('ETag'), etag_of(b'source'))


def parts_are_copied_from_ranges(c):
    s3.put(OTHER, 'ranges', DATA).must()
    upload = s3.create_upload(B, 'joined')

    def copy_part(number, span):
        return s3.copy(B, 'joined', OTHER, 'ranges', {'x-amz-copy-source-range': span}, uploadId=upload, partNumber=number)

    for span in ('1-2', 'bytes=1-', 'bytes=-1', 'bytes=2-1', 'bytes=0-1,3-4'):
        c.equal(span, copy_part(1, span).outcome, (400, 'InvalidArgument'))
    c.equal('a range that ends after the source', copy_part(1, f'bytes=0-{len(DATA)}').outcome, (416, 'InvalidRange'))
    etags = [copy_part(1, None).text('ETag'), copy_part(2, f'bytes={4 * MIB - 1}-{4 * MIB}').text('ETag')]
    s3.complete(B, 'joined', upload, etags).must()
    c.ok('the object is the source and two bytes of it', s3.get(B, 'joined').body == DATA + DATA[4 * MIB - 1:4 * MIB + 1])


def a_copy_outlasts_its_source(c):
    parts = [DATA, b'end']
    s3.put_multipart(B, 'shared/parts', parts)
    s3.put(B, 'shared/chunk', DATA[:MIB]).must()
    before = stored_needles(server)
    c.equal('a copy inside the bucket keeps the ETag', s3.copy(B, 'parts', B, 'shared/parts').text('ETag'), multipart_etag_of(parts))
    s3.copy(B, 'chunk', B, 'shared/chunk').must()
    c.equal('it stores no needle', stored_needles(server), before)
    c.equal('a copy to another bucket has one part', s3.copy(OTHER, 'parts', B, 'shared/parts').text('ETag'), etag_of(DATA + b'end'))
    s3.put(B, 'shared/unshared', DATA).must()
    before = stored_bytes()
    s3.delete_many(B, ['shared/parts', 'shared/chunk', 'shared/unshared']).must()
    purge_trash(o.dfs, server.masters, f's3://{B}/shared/', '-prefix')

    def has_shrunk():
        vacuum(server.master)
        return stored_bytes() < before - 4 * MIB
    server.wait('the vacuum of the body that had no copy', has_shrunk)
    c.ok('the copies are whole', s3.get(B, 'parts').body == DATA + b'end' and s3.get(B, 'chunk').body == DATA[:MIB])
    c.equal('the copy has the parts of its source', s3.get(B, 'parts', partNumber=2).body, b'end')


def a_long_copy_keeps_its_connection_alive(c):
    """The gateway's lease outlasts the test, so only the content has to wait for the frozen volume server."""
    with ReplicaCluster(o.dfs, servers=1).up() as s, S3Gateway(o.dfs, s.masters, ['-lease=5m', '-partitions=1']).up() as gateway:
        client = gateway.client()
        client.put(client.create_bucket(B), 'source', DATA).must()
        client.create_bucket(OTHER)
        time.sleep(5)  # or the lookup of the source might wait behind a write that the gateway has begun by itself
        s.volume_nodes[0].freeze()
        with client.connect() as connection, http.client.HTTPResponse(connection) as response:
            connection.sendall(client.prepare('PUT', OTHER, 'copy', headers={'x-amz-copy-source': f'{B}/source'}).head())
            response.begin()
            start = response.readline() + response.read(1)
            s.volume_nodes[0].thaw()
            r = Response(response.status, response.getheaders(), start + response.read())
        c.ok('it is 200, the declaration and a space', r.status == 200 and r.body.startswith(DECLARATION + b' '), r)
        c.equal('its document follows', r.text('ETag'), etag_of(DATA))
        c.ok('the copy is whole', client.get(OTHER, 'copy').body == DATA)


checks = Checks()
with S3Server(o.dfs).up() as server, server.client() as s3:
    s3.create_bucket(B)
    s3.create_bucket(OTHER)
    run_cases(checks, [directives_choose_the_metadata, a_website_redirect_is_not_copied, a_bad_copy_changes_nothing,
                       parts_are_copied_from_ranges, a_copy_outlasts_its_source, a_long_copy_keeps_its_connection_alive])
    checks.equal('the server exits with 0', server.end(), 0)
checks.done()
