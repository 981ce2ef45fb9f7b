"""Multipart uploads: parts, ETags and checksums, what happens after an upload has ended, and the quota.
scale: asan
sim: yes"""
import base64
import os
import random
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.s3.client import MIB, PART_MIN, checksum_of, document, etag_of, multipart_etag_of
from kit.s3.servers import S3Server
from kit.wait import wait_for

o = arguments(__doc__)
B = 'multipart'
PARTS = [random.Random(n).randbytes(size) for n, size in enumerate([PART_MIN, PART_MIN + 1, 7])]
WHOLE = b''.join(PARTS)
NO_UPLOAD = (404, 'NoSuchUpload')


def complete(key, upload, parts, headers=None):
    return s3.post(B, key, document('CompleteMultipartUpload', {'Part': parts}), headers, uploadId=upload)


def parts_in_any_order_make_one_object(c):
    s3.put(B, 'order', b'old').must()
    upload = s3.create_upload(B, 'order', {'content-type': 'a/b', 'x-amz-meta-a': 'b', 'x-amz-tagging': 'a=b'})
    c.equal('an upload without parts', s3.get(B, 'order', uploadId=upload).must().rows('Part'), [])
    for number, data in ((10000, PARTS[2]), (1, b'replaced'), (5, b'left out'), (7, PARTS[1]), (1, PARTS[0])):
        c.equal(f'the ETag of part {number}', s3.put_part(B, 'order', upload, number, data).headers['etag'], etag_of(data))
    r = s3.request('GET', B, 'order', query={'uploadId': upload, 'max-parts': 2, 'part-number-marker': 1})
    c.equal('a page of parts', (r.texts('Part/PartNumber'), r.texts('Part/Size'), r.text('IsTruncated'), r.text('NextPartNumberMarker')),
            (['5', '7'], ['8', str(PART_MIN + 1)], 'true', '7'))
    c.equal('the old object is still visible', s3.get(B, 'order').body, b'old')
    etags = {1: etag_of(PARTS[0]), 7: etag_of(PARTS[1])[1:-1], 10000: etag_of(PARTS[2])}
    first = s3.complete(B, 'order', upload, etags).must()
    c.equal('the ETag and the location', (first.text('ETag'), first.text('Location')),
            (multipart_etag_of(PARTS), f'http://{server.s3}/{B}/order'))
    c.equal('a repeated completion', s3.complete(B, 'order', upload, etags).body, first.body)
    c.equal('a part, an abort and a list afterwards', [s3.put_part(B, 'order', upload, 1, b'late').outcome,
            s3.delete(B, 'order', uploadId=upload).outcome, s3.get(B, 'order', uploadId=upload).outcome], [NO_UPLOAD] * 3)
    r = s3.get(B, 'order')
    c.ok('the object is the listed parts', r.body == WHOLE)
    c.equal('its headers', [r.headers[x] for x in ('etag', 'content-type', 'x-amz-meta-a', 'x-amz-tagging-count')],
            [multipart_etag_of(PARTS), 'a/b', 'b', '1'])
    c.ok('a range across all parts', s3.get(B, 'order', {'range': f'bytes={PART_MIN - 1}-{len(WHOLE) - 2}'}).body == WHOLE[PART_MIN - 1:-1])
    r = s3.get(B, 'order', partNumber=3)
    c.equal('the third part', (r.status, r.headers['content-range'], r.headers['x-amz-mp-parts-count'], r.body),
            (206, f'bytes {len(WHOLE) - 7}-{len(WHOLE) - 1}/{len(WHOLE)}', '3', PARTS[2]))
    c.equal('a fourth part', s3.get(B, 'order', partNumber=4).outcome, (416, 'InvalidPartNumber'))
    s3.put(B, 'order', b'new', {'if-match': multipart_etag_of(PARTS)}).must()
    c.equal('a completion after an overwrite', (s3.complete(B, 'order', upload, etags).outcome, s3.get(B, 'order').body), (NO_UPLOAD, b'new'))


def a_rejected_completion_leaves_the_upload_open(c):
    s3.put(B, 'bad', b'old').must()
    upload = s3.create_upload(B, 'bad')
    small, last = (s3.put_part(B, 'bad', upload, n, data).must().headers['etag'] for n, data in ((1, PARTS[0][1:]), (2, b'last')))
    for what, parts, code in (('a part below 5 MiB', [(1, small), (2, last)], 'EntityTooSmall'), ('no parts', [], 'MalformedXML'),
                              ('descending numbers', [(2, last), (1, small)], 'InvalidPartOrder'),
                              ('a part twice', [(2, last), (2, last)], 'InvalidPartOrder'), ('a wrong ETag', [(2, small)], 'InvalidPart'),
                              ('a malformed ETag', [(2, '<>')], 'InvalidPart'), ('a missing part', [(3, last)], 'InvalidPart'),
                              ('no ETag', [(2, None)], 'MalformedXML'), ('a huge number', [((1 << 32) + 2, last)], 'InvalidArgument')):
        c.equal(what, complete('bad', upload, [{'PartNumber': n, 'ETag': etag} for n, etag in parts]).outcome, (400, code))
    c.equal('a list of 10,000 parts is judged, and one of 10,001 is not',
            [s3.complete(B, 'bad', upload, [last] * n).code for n in (10000, 10001)], ['InvalidPart', 'MalformedXML'])
    c.equal('a wrong size', s3.complete(B, 'bad', upload, {2: last}, {'x-amz-mp-object-size': 5}).status, 400)
    c.equal('a condition', s3.complete(B, 'bad', upload, {2: last}, {'if-none-match': '*'}).outcome, (412, 'PreconditionFailed'))
    c.equal('another key', s3.complete(B, 'other', upload, {2: last}).outcome, NO_UPLOAD)
    for number in (0, 10001, 'x', None):
        c.equal(f'the part number {number}', s3.put_part(B, 'bad', upload, number, b'x').outcome, (400, 'InvalidArgument'))
    c.equal('a part of more than 5 GiB', s3.announce(B, 'bad', (5 << 30) + 1, uploadId=upload, partNumber=1), (400, 'EntityTooLarge'))
    for name in ('', 'x', 'f' * 16):
        c.equal(f'the upload {name!r} is rejected before the body', s3.announce(B, 'bad', MIB, uploadId=name, partNumber=1), NO_UPLOAD)
    c.equal('the old object has stayed', s3.get(B, 'bad').body, b'old')
    s3.complete(B, 'bad', upload, {2: last}, {'x-amz-mp-object-size': 4, 'if-match': etag_of(b'old')}).must()
    c.equal('the upload could still be completed', s3.get(B, 'bad').body, b'last')


def an_aborted_upload_is_gone(c):
    upload = s3.create_upload(B, 'aborted')
    etag = s3.put_part(B, 'aborted', upload, 1, b'x').must().headers['etag']
    c.equal('the abort, and a second one', [s3.delete(B, 'aborted', uploadId=upload).outcome for _ in range(2)], [(204, None), NO_UPLOAD])
    c.equal('a completion', s3.complete(B, 'aborted', upload, [etag]).outcome, NO_UPLOAD)
    c.equal('the list', s3.get(B, uploads='', prefix='abor').rows('Upload'), [])


def an_empty_part_makes_an_empty_object(c):
    c.equal('the ETag', s3.put_multipart(B, 'empty', [b'']).text('ETag'), multipart_etag_of([b'']))
    c.equal('the object and its part', [s3.get(B, 'empty', partNumber=n).must().body for n in (None, 1)], [b'', b''])


def checksums_are_combined(c):
    for algorithm, kind in (('SHA256', 'COMPOSITE'), ('CRC32', 'COMPOSITE'), ('CRC32', 'FULL_OBJECT')):
        check, header, element = c.named(f'{algorithm} {kind}'), f'x-amz-checksum-{algorithm.lower()}', 'Checksum' + algorithm
        upload = s3.create_upload(B, 'sum', {'x-amz-checksum-algorithm': algorithm, 'x-amz-checksum-type': kind})
        sums = [checksum_of(algorithm, data) for data in PARTS]
        check.equal('a part gets its checksum, whether or not it brings one',
                    [s3.put_part(B, 'sum', upload, n + 1, PARTS[n], {header: sums[n] if n else None}).headers.get(header)
                     for n in range(3)], sums)
        check.equal('a part with another algorithm',
                    s3.put_part(B, 'sum', upload, 4, b'', {'x-amz-checksum-sha1': checksum_of('sha1', b'')}).outcome, (400, 'InvalidRequest'))
        whole = checksum_of(algorithm, WHOLE)
        if kind == 'COMPOSITE':
            whole = checksum_of(algorithm, b''.join(map(base64.b64decode, sums))) + '-3'
        parts = [{'PartNumber': n + 1, 'ETag': etag_of(PARTS[n]), element: sums[n]} for n in range(3)]
        check.equal('a wrong checksum of a part', complete('sum', upload, [{**parts[0], element: sums[1]}]).outcome, (400, 'InvalidPart'))
        check.equal('a wrong checksum of the whole', complete('sum', upload, parts, {header: sums[0]}).outcome, (400, 'BadDigest'))
        other = {'x-amz-checksum-type': 'COMPOSITE' if kind == 'FULL_OBJECT' else 'FULL_OBJECT'}
        check.equal('another type', complete('sum', upload, parts, other).outcome, (400, 'InvalidRequest'))
        for what in ('the completion', 'its repetition'):
            r = complete('sum', upload, parts, {header: whole, 'x-amz-checksum-type': kind})
            check.equal(what, (r.text(element), r.text('ChecksumType')), (whole, kind))
        check.equal('HEAD of the object and of a part',
                    [s3.head(B, 'sum', {'x-amz-checksum-mode': 'ENABLED'}, partNumber=n).headers.get(header) for n in (None, 2)],
                    [whole, sums[1]])
        r = s3.get(B, 'sum', {'x-amz-object-attributes': 'ObjectParts', 'x-amz-max-parts': 1, 'x-amz-part-number-marker': 1}, attributes='')
        check.equal('the attributes', (r.text('ObjectParts/PartsCount'), r.text('ObjectParts/IsTruncated'), r.rows('ObjectParts/Part')),
                    ('3', 'true', [{'PartNumber': '2', 'Size': str(PART_MIN + 1), element: sums[1]}]))
        s3.copy(B, 'sum-copy', B, 'sum').must()
        check.equal('a copy has the checksum of the whole content',
                    s3.head(B, 'sum-copy', {'x-amz-checksum-mode': 'ENABLED'}).headers.get(header), checksum_of(algorithm, WHOLE))
    c.equal('CRC64NVME is always of the full object',
            s3.post(B, 'sum', b'', {'x-amz-checksum-algorithm': 'CRC64NVME'}, uploads='').headers['x-amz-checksum-type'], 'FULL_OBJECT')
    for algorithm, kind in (('CRC64NVME', 'COMPOSITE'), ('SHA1', 'FULL_OBJECT'), (None, 'COMPOSITE'), ('CRC16', None), ('CRC32', 'x')):
        c.equal(f'{algorithm} with {kind}', s3.post(B, 'sum', b'', {'x-amz-checksum-algorithm': algorithm, 'x-amz-checksum-type': kind},
                                                    uploads='').outcome, (400, 'InvalidRequest'))


def a_completion_checks_a_customer_key_if_it_has_one(c):
    def key(byte):
        name = 'x-amz-server-side-encryption-customer-'
        return {name + 'algorithm': 'AES256', name + 'key': base64.b64encode(byte * 32).decode(),
                name + 'key-md5': checksum_of('md5', byte * 32)}

    upload = s3.create_upload(B, 'secret', key(b'a'))
    etag = s3.put_part(B, 'secret', upload, 1, b'x', key(b'a')).must().headers['etag']
    c.equal('a wrong key, and none', [s3.complete(B, 'secret', upload, [etag], h).status for h in (key(b'b'), {})], [400, 200])
    c.equal('the object', s3.get(B, 'secret', key(b'a')).body, b'x')
    upload = s3.create_upload(B, 'secret', {**key(b'a'), 'x-amz-checksum-algorithm': 'CRC64NVME'})
    etag = s3.put_part(B, 'secret', upload, 1, b'y', key(b'a')).must().headers['etag']
    c.equal('with a checksum algorithm the key is needed',
            [s3.complete(B, 'secret', upload, [etag], h).status for h in ({}, key(b'a'))], [400, 200])


def the_quota_counts_parts_and_old_versions(c):
    bucket, full, half = s3.create_bucket('quota'), (403, 'QuotaExceeded'), bytes(MIB // 2)
    server.must('s3', 'bucket', bucket, '-quota=1m')
    wait_for('the rejection before the body', lambda: s3.announce(bucket, 'a', MIB + 1) == full)
    upload = s3.create_upload(bucket, 'parts')
    for _ in range(2):
        s3.put(bucket, 'a', half).must()
        s3.put_part(bucket, 'parts', upload, 1, half).must()
    c.equal('one more byte as an object, a part and a copy', [s3.put(bucket, 'b', b'x').outcome,
            s3.put_part(bucket, 'parts', upload, 2, b'x').outcome, s3.copy(bucket, 'b', bucket, 'a').outcome], [full] * 3)
    c.equal('a large part is rejected before its body', s3.announce(bucket, 'parts', len(half), uploadId=upload, partNumber=2), full)
    s3.complete(bucket, 'parts', upload, [etag_of(half)]).must()
    s3.set_versioning(bucket)
    c.equal('a new version replaces nothing', (s3.announce(bucket, 'a', len(half)), s3.put(bucket, 'a', b'x').outcome), (full, full))
    s3.delete(bucket, 'a').must()
    c.equal('a delete marker frees nothing', s3.put(bucket, 'b', b'x').outcome, full)
    s3.delete(bucket, 'a', versionId='null').must()
    c.equal('the deletion of a version frees its bytes', s3.put(bucket, 'b', half).status, 200)


checks = Checks()
with S3Server(o.dfs).up() as server, server.client() as s3:
    s3.create_bucket(B)
    run_cases(checks, [parts_in_any_order_make_one_object, a_rejected_completion_leaves_the_upload_open, an_aborted_upload_is_gone,
                       an_empty_part_makes_an_empty_object, checksums_are_combined,
                       a_completion_checks_a_customer_key_if_it_has_one, the_quota_counts_parts_and_old_versions])
    checks.equal('the server exits with 0', server.end(), 0)
checks.done()
