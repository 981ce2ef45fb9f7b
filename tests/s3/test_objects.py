"""Single objects over S3: keys, metadata, ranges, conditions, checksums, tags and deletes.
tier: quick
scale: asan
sim: yes"""
import concurrent.futures
import email.utils
import gzip
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.s3.client import MIB, checksum_of, document, etag_of, quote, tagging
from kit.s3.servers import S3Server

o = arguments(__doc__)
B = 'objects'
TEXT = b'0123456789'
PAST, FUTURE = 'Sat, 29 Oct 1994 19:43:31 GMT', 'Fri, 01 Jan 2100 00:00:00 GMT'


def an_object_is_stored_replaced_and_deleted(c):
    c.equal('the ETag of a PUT', s3.put(B, 'basic', TEXT).must().headers['etag'], etag_of(TEXT))
    r = s3.get(B, 'basic')
    c.equal('GET', (r.status, r.body, r.headers['etag'], r.headers['content-type'], r.version),
            (200, TEXT, etag_of(TEXT), 'binary/octet-stream', None))
    c.equal('HEAD has the length', s3.head(B, 'basic').headers['content-length'], '10')
    modified = email.utils.parsedate_to_datetime(r.headers['last-modified'])
    c.equal('a list has the same whole second', s3.get(B, prefix='basic').text('Contents/LastModified'),
            modified.strftime('%Y-%m-%dT%H:%M:%S.000Z'))
    s3.put(B, 'basic', b'').must()
    c.equal('an empty object replaces it', s3.get(B, 'basic').must().body, b'')
    c.equal('DELETE, and DELETE of nothing', [s3.delete(B, 'basic').status for _ in range(2)], [204, 204])
    c.equal('it is gone', s3.get(B, 'basic').outcome, (404, 'NoSuchKey'))


def keys_are_never_cleaned(c):
    bucket = s3.create_bucket('keys')
    keys = ['a//b', 'a/b', '/a', 'a', '../a', './a', '..', 'a/', 'a b', 'a+b', 'a%20b', 'a?b#c', 'a\\b', '<b>&"\'</b>', ']]>', 'é', 'e\u0301',
            '\U0001f600', 'line\r\nx-evil: 1', '\x01\x7f', ' ', 'k' * 1024, 'é' * 512, 'p/q']
    for key in keys:
        s3.put(bucket, key, key.encode()).must()
    c.equal('each key has its own object', [s3.get(bucket, key).body.decode() for key in keys], keys)
    c.equal('they are listed in the order of their bytes', s3.keys(bucket), sorted(keys, key=str.encode))
    c.equal('markup stays text in a list', s3.get(bucket, prefix='<').texts('Contents/Key'), ['<b>&"\'</b>'])
    c.equal('so does a line break', s3.get(bucket, prefix='line').texts('Contents/Key'), ['line\r\nx-evil: 1'])
    c.equal('markup stays text in an error', s3.get(bucket, '</Key><x>').text('Key'), '</Key><x>')
    c.equal('a mere prefix is no object', [s3.head(bucket, key).status for key in ('p', 'p/')], [404, 404])
    c.equal('a key of 1,025 bytes', s3.put(bucket, 'é' * 512 + 'k').outcome, (400, 'KeyTooLongError'))
    for escape in ('%00', '%FF', '%C0%AF'):
        c.equal(f'{escape} in a key', s3.request('PUT', path=f'/{bucket}/a{escape}').outcome, (400, 'InvalidURI'))


def metadata_is_returned_as_it_was_given(c):
    given = {'content-type': 'text/x; a="<b>"', 'cache-control': 'no-cache', 'content-disposition': 'attachment; filename="a b"',
             'content-language': 'eo', 'expires': FUTURE, 'x-amz-meta-empty': '', 'x-amz-meta-markup': '<script>%0d%0a&amp;'}
    request = s3.prepare('PUT', B, 'meta', TEXT, {**given, 'x-amz-meta-mixed': 'Case', 'x-amz-meta-twice': ['a', 'b']})
    request.headers['X-Amz-Meta-MiXed'] = request.headers.pop('x-amz-meta-mixed')
    s3.send(request).must()
    r = s3.get(B, 'meta')
    c.equal('the headers', {name: r.headers.get(name) for name in given}, given)
    c.ok('a name is returned in lower case', ('x-amz-meta-mixed', 'Case') in r.raw_headers, r.raw_headers)
    c.equal('a repeated header is joined', r.headers['x-amz-meta-twice'], 'a,b')
    r = s3.request('GET', B, 'meta', query={'response-content-type': 'a/b', 'response-content-encoding': 'br'})
    c.equal('a request overrides them', (r.headers['content-type'], r.headers['content-encoding']), ('a/b', 'br'))
    c.equal('an override with a line break', s3.request('GET', B, 'meta', query={'response-expires': 'x\r\nx-evil: 1'}).outcome,
            (400, 'InvalidArgument'))
    for name, value in (('x-amz-meta-a', 'x\r\nx-evil: 1'), ('x-amz-meta-a: b', 'c')):
        c.equal(f'{name!r}={value!r} in a link', s3.follow('PUT', s3.link('PUT', B, 'meta', {name: value})).status, 400)
    c.equal('metadata of 2,049 bytes', s3.put(B, 'meta', b'', {'x-amz-meta-ab': 'v' * 2047}).outcome, (400, 'MetadataTooLarge'))
    c.equal('the old object has stayed', s3.get(B, 'meta').body, TEXT)
    s3.put(B, 'meta', b'', {'x-amz-meta-a': 'v' * 2047}).must()
    c.equal('a PUT replaces all metadata', [n for n in s3.head(B, 'meta').headers if n in given], ['content-type'])


def content_encoding_is_only_metadata(c):
    packed = gzip.compress(TEXT * 100)
    for sent, stored in (('aws-chunked', None), ('aws-chunked, deflate, br', 'deflate, br'), ('gzip,aws-chunked', 'gzip')):
        s3.put(B, 'packed', packed, {'content-encoding': sent}).must()
        c.equal(sent, s3.head(B, 'packed').headers.get('content-encoding'), stored)
    for accepted in ('identity', 'gzip'):
        c.equal(f'gzip is not unpacked for a client that accepts {accepted}', s3.get(B, 'packed', {'accept-encoding': accepted}).body, packed)


def a_page_has_an_origin_of_its_own(c):
    def is_sandboxed(r):
        words = r.headers.get('content-security-policy', '').split()
        return words[:1] == ['sandbox'] and 'allow-scripts' in words and 'allow-same-origin' not in words
    active = ['text/html', 'TEXT/HTML; charset=utf-8', 'image/svg+xml', 'application/xml', 'image/png;a, text/html', 'image/', 'image/(', '*/*']
    for kind in *active, 'image/png', 'video/mp4', 'application/pdf', 'text/plain; charset=utf-8':
        s3.put(B, 'page', b'<script></script>', {'content-type': kind}).must()
        c.equal(kind, is_sandboxed(s3.get(B, 'page')), kind in active)
    c.ok('a type from the query', is_sandboxed(s3.request('GET', B, 'page', query={'response-content-type': 'text/html'})))
    etag = s3.put(B, 'page', b'<script></script>', {'content-type': 'text/html'}).must().headers['etag']
    c.ok('a cached copy', is_sandboxed(s3.get(B, 'page', {'if-none-match': etag})))
    r = s3.request('GET', headers={'host': f'{B}.s3.test'}, path='/page').must()
    c.ok("but not at the bucket's own host", 'content-security-policy' not in r.headers, r)


def ranges_and_parts_are_selected(c):
    s3.put(B, 'range', TEXT).must()
    s3.put(B, 'range-empty').must()

    def read(key, value, **headers):
        r = s3.get(B, key, {'range': value, **headers})
        return r.status, r.headers.get('content-range'), r.code or r.body

    for value, first, last in (('2-4', 2, 4), ('7-', 7, 9), ('-3', 7, 9), ('-30', 0, 9), ('9-10', 9, 9), ('0-' + '9' * 30, 0, 9)):
        c.equal(value, read('range', 'bytes=' + value), (206, f'bytes {first}-{last}/10', TEXT[first:last + 1]))
    for value in ('10-', '10-11', '-0'):
        c.equal(value, read('range', 'bytes=' + value), (416, 'bytes */10', 'InvalidRange'))
    for value in ('bytes=4-2', 'bytes=a-b', 'bytes=', 'lines=1-2', 'bytes=0-1,3-4'):
        c.equal(f'{value} is ignored', read('range', value), (200, None, TEXT))
    c.equal('0- of an empty object', read('range-empty', 'bytes=0-'), (416, 'bytes */0', 'InvalidRange'))
    for key, size in ('range-empty', '0'), ('range', '10'):
        r = s3.get(B, key, {'range': 'bytes=10-'})
        c.equal('the error names the size', (r.text('RangeRequested'), r.text('ActualObjectSize')), ('bytes=10-', size))
    c.equal('-1 of an empty object', read('range-empty', 'bytes=-1'), (200, None, b''))
    c.equal('If-Range', [read('range', 'bytes=1-1', **{'if-range': x})[2] for x in (etag_of(TEXT), '"other"', PAST)], [b'1', TEXT, TEXT])
    r = s3.head(B, 'range', {'range': 'bytes=2-4'})
    c.equal('HEAD of a range', (r.status, r.headers['content-length']), (206, '3'))
    r = s3.get(B, 'range', partNumber=1)
    c.equal('part 1 of a plain object', (r.status, r.headers['content-range'], r.body), (206, 'bytes 0-9/10', TEXT))
    c.equal('part 2 and part 0', [s3.get(B, 'range', partNumber=n).outcome for n in (2, 0)],
            [(416, 'InvalidPartNumber'), (400, 'InvalidArgument')])
    c.equal('a part and a range', s3.get(B, 'range', {'range': 'bytes=0-1'}, partNumber=1).outcome, (400, 'InvalidRequest'))


def reads_have_conditions(c):
    s3.put(B, 'if', TEXT, {'cache-control': 'max-age=1'}).must()
    etag, modified = etag_of(TEXT), s3.head(B, 'if').headers['last-modified']
    for headers, status in (({'if-match': etag}, 200), ({'if-match': etag[1:-1]}, 200), ({'if-match': f'"x", {etag}'}, 200),
                            ({'if-match': '"x"'}, 412), ({'if-none-match': etag[1:-1]}, 304), ({'if-none-match': '*'}, 304),
                            ({'if-none-match': '"x"'}, 200), ({'if-modified-since': modified}, 304), ({'if-modified-since': PAST}, 200),
                            ({'if-modified-since': 'soon'}, 200), ({'if-unmodified-since': modified}, 200),
                            ({'if-unmodified-since': PAST}, 412), ({'if-match': etag, 'if-unmodified-since': PAST}, 200),
                            ({'if-none-match': '"x"', 'if-modified-since': FUTURE}, 200), ({'if-match': '"x"', 'if-none-match': etag}, 412)):
        c.equal(str(headers), (s3.get(B, 'if', headers).status, s3.head(B, 'if', headers).status), (status, status))
    r = s3.get(B, 'if', {'if-none-match': etag})
    c.equal('304 has what a cache needs', (r.headers['etag'], r.headers['cache-control'], r.body), (etag, 'max-age=1', b''))


def writes_have_conditions(c):
    def race(headers):
        def write(n):
            with server.client() as client:
                return client.put(B, 'race', b'%d %s' % (n, str(headers).encode()), headers)
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            responses = list(pool.map(write, range(8)))
        c.equal(f'one of eight writers with {list(headers)} wins', sorted(r.status for r in responses), [200] + [412] * 7)
        winner = next(r.headers['etag'] for r in responses if r.status == 200)
        c.equal('the object is that of the winner', etag_of(s3.get(B, 'race').body), winner)
        return winner

    c.equal('If-Match on nothing', s3.put(B, 'race', b'', {'if-match': '*'}).outcome, (404, 'NoSuchKey'))
    etag = race({'if-match': race({'if-none-match': '*'})[1:-1]})
    for headers in ({'if-match': '"x"'}, {'x-amz-if-match-size': 1}, {'x-amz-if-match-last-modified-time': PAST}):
        c.equal(f'DELETE with {headers}', s3.delete(B, 'race', headers).outcome, (412, 'PreconditionFailed'))
    c.equal('DELETE with the right ETag', (s3.delete(B, 'race', {'if-match': etag}).status, s3.head(B, 'race').status), (204, 404))


def errors_have_the_elements_of_aws(c):
    bucket = s3.create_bucket('errors')
    s3.set_versioning(bucket)
    gone = s3.put(bucket, 'key', b'').must().version
    s3.delete(bucket, 'key', versionId=gone).must()
    marker = s3.delete(bucket, 'key').must().version
    s3.put(bucket, 'key', TEXT).must()
    upload = s3.create_upload(bucket, 'key')
    etags = [s3.put_part(bucket, 'key', upload, n, TEXT).must().headers['etag'] for n in (1, 2)]
    with s3.with_key(s3.key._replace(id='UNKNOWN0000000000000')) as stranger:
        unknown = stranger.get(bucket, 'key')
    absent = {'if-none-match': '*'}
    for r, expected in (
            (s3.put(bucket, 'key', TEXT, absent), {'Condition': 'If-None-Match'}),
            (s3.complete(bucket, 'key', upload, etags[:1], absent), {'Condition': 'If-None-Match'}),
            (s3.put(bucket, 'key', TEXT, {'if-match': '"x"'}), {'Condition': 'If-Match'}),
            (s3.get(bucket, 'key', {'if-match': '"x"', **absent}), {'Condition': 'If-Match'}),
            (s3.get(bucket, 'key', {'if-unmodified-since': PAST}), {'Condition': 'If-Unmodified-Since'}),
            (s3.copy(bucket, 'copy', bucket, 'key', {'x-amz-copy-source-if-match': '"x"', **absent}),
             {'Condition': 'x-amz-copy-source-If-Match'}),
            (s3.copy(bucket, 'copy', bucket, 'key', {'x-amz-copy-source-if-modified-since': FUTURE}),
             {'Condition': 'x-amz-copy-source-If-Modified-Since'}),
            (s3.get(bucket, 'key', versionId=gone), {'Code': 'NoSuchVersion', 'VersionId': gone}),
            (s3.get(bucket, 'key', versionId=marker), {'Method': 'GET', 'ResourceType': 'DeleteMarker'}),
            (s3.post(bucket, 'key'), {'Method': 'POST', 'ResourceType': 'OBJECT'}),
            (s3.get(bucket, 'key', uploadId='<none>'), {'Code': 'NoSuchUpload', 'UploadId': '<none>'}),
            (s3.complete(bucket, 'key', upload, {3: etags[0]}), {'Code': 'InvalidPart', 'UploadId': upload}),
            (s3.complete(bucket, 'key', upload, etags), {'MinSizeAllowed': str(5 * MIB)}),
            (s3.put(bucket, 'k' * 1025), {'Size': '1025', 'MaxSizeAllowed': '1024'}),
            (s3.put(bucket, 'key', TEXT, {'content-md5': 'x'}), {'Content-MD5': 'x'}),
            (s3.put(bucket, 'key', TEXT, {'x-amz-storage-class': 'TAPE'}), {'StorageClassRequested': 'TAPE'}),
            (s3.request('GET', bucket, 'key', now=1), {'RequestTime': '19700101T000001Z', 'MaxAllowedSkewMilliseconds': '900000'}),
            (unknown, {'AWSAccessKeyId': 'UNKNOWN0000000000000'})):
        c.equal(f'{r.code} with {expected}', {name: r.text(name) for name in expected}, expected)
    c.ok('the word by which s3fs notices a replaced object', 'pre-conditions' in s3.get(bucket, 'key', {'if-match': '"x"'}).text('Message'))


def storage_classes_are_reported(c):
    bucket = s3.create_bucket('classes')
    for name in ('STANDARD', 'REDUCED_REDUNDANCY', 'STANDARD_IA', 'ONEZONE_IA', 'INTELLIGENT_TIERING', 'GLACIER_IR'):
        header, keys = {'x-amz-storage-class': name}, [f'{name}/{x}' for x in ('copy', 'form', 'parts', 'put')]
        s3.put(bucket, keys[3], TEXT, {**header, 'x-amz-checksum-algorithm': 'CRC32'}).must()
        s3.put_multipart(bucket, keys[2], [TEXT], header)
        s3.post_form(bucket, {'key': keys[1], **header, **s3.form_signature([{'bucket': bucket}, {'key': keys[1]}, header])}, TEXT).must()
        s3.copy(bucket, keys[0], bucket, keys[3]).must()
        c.equal(f'{name}: a copy does not inherit it', s3.head(bucket, keys[0]).headers.get('x-amz-storage-class'), None)
        s3.copy(bucket, keys[0], bucket, keys[0], header).must()
        c.equal('GET and HEAD', {s3.request(method, bucket, key).must().headers.get('x-amz-storage-class')
                                 for method in ('GET', 'HEAD') for key in keys}, {None if name == 'STANDARD' else name})
        upload = s3.create_upload(bucket, keys[2], header)
        responses = [s3.get(bucket, prefix=name + '/', **x) for x in ({}, {'list-type': 2}, {'versions': ''}, {'uploads': ''})]
        responses += [s3.get(bucket, keys[2], uploadId=upload),
                      s3.get(bucket, keys[3], {'x-amz-object-attributes': 'StorageClass'}, attributes='')]
        c.equal('lists and attributes', [r.texts('.//StorageClass') for r in responses], [[name] * n for n in (4, 4, 4, 1, 1, 1)])


def a_bad_upload_is_rejected_before_its_body(c):
    s3.put(B, 'early', TEXT).must()
    c.equal('a good one may continue', s3.announce(B, 'early', 5 << 30, {'if-match': etag_of(TEXT)}), (100, None))
    c.equal('more than 5 GiB', s3.announce(B, 'early', (5 << 30) + 1), (400, 'EntityTooLarge'))
    retention = {'x-amz-object-lock-mode': 'COMPLIANCE', 'x-amz-object-lock-retain-until-date': '2100-01-01T00:00:00Z'}
    for headers, outcome in (({'if-none-match': '*'}, (412, 'PreconditionFailed')),
                             ({'if-unmodified-since': PAST}, (501, 'NotImplemented')),
                             ({'x-amz-storage-class': 'GLACIER'}, (400, 'InvalidStorageClass')),
                             ({'x-amz-write-offset-bytes': 10}, (501, 'NotImplemented')),
                             ({'x-amz-acl': 'authenticated-read'}, (501, 'NotImplemented')),
                             ({'x-amz-acl': 'open'}, (400, 'InvalidArgument')),
                             ({'x-amz-grant-read': 'id="somebody"'}, (501, 'NotImplemented')),
                             ({'x-amz-tagging': 'a=1&a=2'}, (400, 'InvalidTag')),
                             ({'x-amz-tagging': 'a=%zz'}, (400, 'InvalidArgument')),
                             (retention, (400, 'InvalidRequest')),
                             ({'x-amz-object-lock-legal-hold': 'ON'}, (400, 'InvalidRequest'))):
        c.equal(str(headers), s3.announce(B, 'early', MIB, headers), outcome)
    c.equal('the object is intact', s3.get(B, 'early').body, TEXT)


def a_checksum_is_returned_only_on_request(c):
    checksum, mode = checksum_of('sha256', TEXT), {'x-amz-checksum-mode': 'ENABLED'}
    r = s3.put(B, 'sum', TEXT, {'x-amz-checksum-sha256': checksum}).must()
    c.equal('the PUT confirms it', r.headers['x-amz-checksum-sha256'], checksum)
    c.equal('GET without the mode, with it, and with a range',
            [s3.get(B, 'sum', h).headers.get('x-amz-checksum-sha256') for h in ({}, mode, {**mode, 'range': 'bytes=0-1'})],
            [None, checksum, None])
    r = s3.get(B, 'sum', {'x-amz-object-attributes': 'ETag, Checksum,ObjectParts'}, attributes='')
    c.equal('the attributes', ([x.tag for x in r.xml], r.text('ETag'), r.rows('Checksum')),
            (['ETag', 'Checksum'], etag_of(TEXT)[1:-1], [{'ChecksumSHA256': checksum, 'ChecksumType': 'FULL_OBJECT'}]))
    c.equal('an unknown attribute', s3.get(B, 'sum', {'x-amz-object-attributes': 'Colour'}, attributes='').outcome, (400, 'InvalidArgument'))


def tags_have_limits(c):
    def tags():
        return {x['Key']: x['Value'] for x in s3.get(B, 'tags', tagging='').rows('TagSet/Tag')}

    s3.put(B, 'tags', TEXT, {'x-amz-tagging': f'b=x+y&{quote("é/1")}=a%3Db&a'}).must()
    c.equal('the tags of a header', tags(), {'a': '', 'b': 'x y', 'é/1': 'a=b'})
    c.equal('GET counts them', s3.get(B, 'tags').headers['x-amz-tagging-count'], '3')
    most = {f'{n}' + 'é' * 127: 'é' * 256 for n in range(10)}
    s3.put(B, 'tags', tagging(most), tagging='').must()
    for what, bad in (('eleven tags', {**most, 'a': ''}), ('a long key', {'k' * 129: ''}), ('a long value', {'k': 'v' * 257}),
                      ('an empty key', {'': 'v'}), ('a reserved key', {'aws:a': ''}), ('markup', {'k': '<b>'})):
        c.equal(what, s3.put(B, 'tags', tagging(bad), tagging='').outcome, (400, 'InvalidTag'))
    c.equal('no TagSet', s3.put(B, 'tags', b'<Tagging/>', tagging='').outcome, (400, 'MalformedXML'))
    c.equal('the last valid tags have stayed', tags(), most)
    c.equal('DELETE removes only the tags', (s3.delete(B, 'tags', tagging='').status, tags(), s3.get(B, 'tags').body), (204, {}, TEXT))
    c.equal('the tags of nothing', s3.put(B, 'no-tags', tagging({}), tagging='').outcome, (404, 'NoSuchKey'))


def only_keys_keep_what_xml_forbids(c):
    """The client's parser is strict."""
    bucket, odd, shown = s3.create_bucket('forbidden'), '\x01\t\x1f\ufffd\ufffe\uffff', '\ufffd\t' + 4 * '\ufffd'
    s3.put(bucket, 'tagged', TEXT, {'x-amz-tagging': quote('a\ufffe') + '=' + quote('\uffff\U0001ffff')}).must()
    c.equal('a tag', s3.get(bucket, 'tagged', tagging='').rows('TagSet/Tag'), [{'Key': 'a\ufffd', 'Value': '\ufffd\U0001ffff'}])
    missing = s3.get(bucket, odd)
    c.equal('an error', (missing.code, missing.text('Key')), ('NoSuchKey', shown))
    c.equal('a parameter', s3.get('', prefix=odd).text('Prefix'), shown)
    s3.put(bucket, odd).must()
    exact = '<Key>&#x01;&#x09;&#x1F;\ufffd\ufffe\uffff</Key>'.encode()
    for what, response in (('a list', s3.get(bucket)), ('an upload', s3.post(bucket, odd, uploads=''))):
        c.ok(f'{what} has the exact key, for lenient parsers', exact in response.must().body, response)
    c.equal('and an encoded list for strict ones', s3.keys(bucket), [odd, 'tagged'])


def a_batch_delete_reports_each_key(c):
    for key in ('batch/<&>', 'batch/ ', 'batch/kept', 'batch/last'):
        s3.put(B, key, TEXT).must()
    r = s3.delete_many(B, ['batch/<&>', 'batch/none', {'Key': 'batch/kept', 'ETag': '"x"'}, {'Key': 'batch/kept', 'VersionId': 'x'},
                           'k' * 1025, {'Key': 'batch/ ', 'VersionId': 'null'}])
    c.equal('the deleted keys', r.texts('Deleted/Key'), ['batch/<&>', 'batch/none', 'batch/ '])
    c.equal('the errors', r.texts('Error/Code'), ['PreconditionFailed', 'NoSuchVersion', 'KeyTooLongError'])
    c.equal('a misspelled condition', s3.delete_many(B, [{'Key': 'batch/kept', 'Etag': '"x"'}]).outcome, (400, 'MalformedXML'))
    c.equal('none, and 1,001', [s3.delete_many(B, ['batch/kept'] * n).outcome for n in (0, 1001)], [(400, 'MalformedXML')] * 2)
    body = document('Delete', {'Quiet': True, 'Object': [{'Key': f'batch/{n}'} for n in [*range(999), 'last']]})
    c.equal('a wrong CRC32', s3.post(B, '', body, {'x-amz-checksum-crc32': checksum_of('crc32', b'')}, delete='').outcome, (400, 'BadDigest'))
    r = s3.post(B, '', body, {'x-amz-checksum-crc32': checksum_of('crc32', body)}, delete='')
    c.equal('a quiet batch of 1,000 with a CRC32 instead of an MD5', (r.status, list(r.xml)), (200, []))
    c.equal('what is left', s3.keys(B, 'batch/'), ['batch/kept'])


checks = Checks()
with S3Server(o.dfs, ['-s3.domain=s3.test']).up() as server, server.client() as s3:
    s3.create_bucket(B)
    run_cases(checks, [an_object_is_stored_replaced_and_deleted, keys_are_never_cleaned, metadata_is_returned_as_it_was_given,
                       content_encoding_is_only_metadata, ranges_and_parts_are_selected, reads_have_conditions, writes_have_conditions,
                       a_bad_upload_is_rejected_before_its_body, storage_classes_are_reported, a_checksum_is_returned_only_on_request,
                       tags_have_limits, only_keys_keep_what_xml_forbids, a_batch_delete_reports_each_key, errors_have_the_elements_of_aws,
                       a_page_has_an_origin_of_its_own])
    checks.equal('the server exits with 0', server.end(), 0)
checks.done()
