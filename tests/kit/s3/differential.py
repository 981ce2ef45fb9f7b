"""Gives the same random requests to a file bucket and to an ordinary one, and compares the responses.

The few names sort around the slash, and each may be a file or a directory.  A key that is both is the one intended difference, so such
a write goes only to the file bucket, which must reject it.  Dates, and ids that a server chooses, are not compared."""
import collections
import dataclasses
import random

from kit.s3.client import MIB, PART_MIN, checksum_of, document, etag_of, tagging

NAMES = 'a', 'a.b', 'a-', 'b', 'é +&'
SIZES, SIZE_WEIGHTS = (0, 1, 100, 2048, 4096, 4097, 70000, MIB + 1, 4 * MIB + 4097), (6, 6, 30, 10, 10, 10, 10, 2, 1)
HEADERS = {'content-type': ('text/plain', 'image/png'), 'cache-control': ('no-cache',), 'content-encoding': ('gzip',),
           'content-disposition': ('attachment; filename="a&b=c.txt"',), 'x-amz-meta-note': ('x', 'a=b&c %2F+', ''),
           'x-amz-meta-mtime': ('1700000000.5',), 'x-amz-tagging': ('a=1', 'b=x%20y&a='), 'x-amz-acl': ('private', 'public-read'),
           'x-amz-storage-class': ('STANDARD', 'REDUCED_REDUNDANCY')}
HEADER_SHARE = 0.2
ATTRIBUTES = {'x-amz-object-attributes': 'ETag,Checksum,ObjectParts,StorageClass,ObjectSize'}
PAST, FUTURE = 'Sat, 01 Jan 2000 00:00:00 GMT', 'Fri, 01 Jan 2100 00:00:00 GMT'
WRONG_ETAG = etag_of(b'no object has this content')
UPLOADS_MAX = 4
VARYING_HEADERS = {'date', 'last-modified', 'x-amz-request-id', 'x-amz-id-2'}
VARYING_ELEMENTS = {'LastModified', 'Initiated', 'RequestId', 'HostId', 'UploadId', 'UploadIdMarker', 'NextUploadIdMarker',
                    'ContinuationToken', 'NextContinuationToken'}


class Difference(Exception):
    pass


@dataclasses.dataclass(eq=False)
class Upload:
    """`ids` has its id in each bucket, and `parts` the entry of a completion for each number."""
    key: str
    ids: dict
    has_checksums: bool
    parts: dict = dataclasses.field(default_factory=dict)


def elements_of(element, bucket):
    """The path and the text of each element, in their order."""
    text = '' if element.tag in VARYING_ELEMENTS else (element.text or '').replace(bucket, 'BUCKET')
    return [(element.tag, text), *((f'{element.tag}/{path}', x) for child in element for path, x in elements_of(child, bucket))]


def comparable(response, bucket):
    """A list of pairs."""
    headers = {name: '' if name in VARYING_HEADERS else value.replace(bucket, 'BUCKET') for name, value in response.headers.items()}
    body = [('body', etag_of(response.body))]
    if 'xml' in headers.get('content-type', ''):
        headers.pop('content-length', None)
        body = elements_of(response.xml, bucket) if response.body else []
    return [('status', response.status), *sorted(headers.items()), *body]


class Comparison:
    """The names of both buckets have the same length.  A step raises Difference."""

    def __init__(self, s3, file_bucket, ordinary_bucket, seed):
        self.s3, self.anonymous, self.buckets = s3, s3.with_key(None), (file_bucket, ordinary_bucket)
        self.rng, self.history, self.counts = random.Random(seed), [], collections.Counter()
        self.etags, self.uploads, self.last_key = {}, [], 'a'
        self.composites = set()  # the ETags of completed uploads with checksums

    def compare(self, what, send):
        """send(bucket) returns a response.  Returns both."""
        responses = [send(bucket) for bucket in self.buckets]
        got, wanted = map(comparable, responses, self.buckets)
        self.history.append(f'{what} -> {responses[1].outcome}')
        self.counts[what.split()[0], responses[1].status < 300] += 1
        if got != wanted:
            self.fail(f'only the file bucket has {[x for x in got if x not in wanted][:8]}, '
                      f'and only the other {[x for x in wanted if x not in got][:8]}')
        return responses

    def succeeds(self, what, send):
        response = self.compare(what, send)[1]
        return response.status < 300 and not response.code

    def fail(self, text):
        raise Difference('\n    '.join([f'at request {len(self.history)}, {text}; the last requests were', *self.history[-12:]]))

    # ---- choices ----

    def conflicts(self, key):
        return any(other.startswith(key + '/') or key.startswith(other + '/') for other in self.etags)

    def new_key(self):
        return '/'.join(self.rng.choices(NAMES, k=self.rng.randint(1, 3))) + '/' * (self.rng.random() < 0.15)

    def any_key(self):
        """Often the last one again, so that a change is soon read."""
        choice = self.rng.random()
        if choice > 0.3:
            self.last_key = self.rng.choice(sorted(self.etags)) if self.etags and choice < 0.75 else self.new_key()
        return self.last_key

    def writable_key(self, may_be_directory=True):
        while self.conflicts(key := self.any_key()) or (key.endswith('/') and not may_be_directory):
            self.last_key = self.new_key() + 'z'
        return key

    def content(self):
        return self.rng.randbytes(self.rng.choices(SIZES, SIZE_WEIGHTS)[0])

    def metadata(self):
        return {name: self.rng.choice(values) for name, values in HEADERS.items() if self.rng.random() < HEADER_SHARE}

    def some_etag(self, key):
        return self.rng.choice([self.etags.get(key, WRONG_ETAG), WRONG_ETAG])

    def write_condition(self, key):
        return self.rng.choice([{}, {}, {}, {'if-none-match': '*'}, {'if-match': self.some_etag(key)}])

    def read_condition(self, key, prefix=''):
        name, value = self.rng.choice([('if-match', self.some_etag(key)), ('if-none-match', self.some_etag(key)),
                                       ('if-modified-since', PAST), ('if-unmodified-since', self.rng.choice([PAST, FUTURE]))])
        return {prefix + name: value} if self.rng.random() < 0.3 else {}

    def some_range(self):
        first = self.rng.choice([0, 1, 99, 4095, 4096, 65000, MIB, PART_MIN - 2])
        return self.rng.choice([f'bytes={first}-{first + self.rng.choice([0, 5, 5000, MIB])}', f'bytes={first}-', f'bytes=-{first}'])

    def note_written(self, key):
        self.etags[key] = self.compare(f'HEAD {key!r}', lambda b: self.s3.head(b, key))[1].must().headers['etag']

    # ---- objects ----

    def put(self):
        key = self.writable_key()
        body = b'' if key.endswith('/') else self.content()
        headers = {**self.metadata(), **self.write_condition(key)}
        if algorithm := self.rng.choice([None, None, 'crc32', 'sha256']):
            headers['x-amz-checksum-' + algorithm] = checksum_of(algorithm, body + b'wrong' * (self.rng.random() < 0.1))
        if self.succeeds(f'PUT {key!r} {len(body)} bytes {headers}', lambda b: self.s3.put(b, key, body, headers)):
            self.note_written(key)

    def put_conflicting(self):
        key = self.any_key()
        key = self.rng.choice([key.rstrip('/').rpartition('/')[0], key.rstrip('/') + '/a', key.rstrip('/') + '/'])
        if key and self.conflicts(key):
            outcome = self.s3.put(self.buckets[0], key).outcome
            self.history.append(f'PUT {key!r} to the file bucket -> {outcome}')
            self.counts['conflict', True] += 1
            if outcome != (409, 'KeyConflict'):
                self.fail('a file and a directory have one name')

    def post_form(self):
        key, body = self.writable_key(False), self.content()
        signature = self.s3.form_signature([['starts-with', '$bucket', ''], {'key': key}])
        if self.succeeds(f'form {key!r} {len(body)} bytes', lambda b: self.s3.post_form(b, {'key': key, **signature}, body)):
            self.note_written(key)

    def get(self):
        key, method = self.any_key(), self.rng.choice(['GET', 'GET', 'HEAD'])
        headers, query = self.rng.choice([({}, {}), ({'range': self.some_range()}, {}), ({'x-amz-checksum-mode': 'ENABLED'}, {}),
                                          ({}, {'partNumber': self.rng.randint(1, 3)}), ({}, {'versionId': 'null'})])
        headers.update(self.read_condition(key))
        self.compare(f'{method} {key!r} {headers} {query}', lambda b: self.s3.request(method, b, key, b'', headers, query))

    def get_anonymously(self):
        key = self.any_key()
        self.compare(f'anonymous GET {key!r}', lambda b: self.anonymous.get(b, key))

    def describe(self):
        key, subject = self.any_key(), self.rng.choice(['tagging', 'acl', 'attributes'])
        headers = ATTRIBUTES if subject == 'attributes' else {}
        self.compare(f'{subject} of {key!r}', lambda b: self.s3.get(b, key, headers, **{subject: ''}))

    def change_tags_or_acl(self):
        key = self.any_key()
        tags = {name: self.rng.choice(['', 'x', 'a = b+c/é']) for name in self.rng.sample(['z', 'a', 'a b'], self.rng.randint(0, 3))}
        acl = {'x-amz-acl': self.rng.choice(HEADERS['x-amz-acl'])}
        self.compare(*self.rng.choice([(f'tag {key!r} {tags}', lambda b: self.s3.put(b, key, tagging(tags), tagging='')),
                                       (f'untag {key!r}', lambda b: self.s3.delete(b, key, tagging='')),
                                       (f'grant {key!r} {acl}', lambda b: self.s3.put(b, key, b'', acl, acl=''))]))

    def source_bucket(self):
        """A function of the target's bucket.  Both have the same objects, so either serves.  A copy into a file bucket moves the bytes, and
        so gets an ETag and a checksum of its own, as one from another bucket does.  Inside an ordinary bucket it would keep the source's."""
        source = self.rng.choice(self.buckets)
        return lambda bucket: source if bucket == self.buckets[0] else self.buckets[0]

    def copy(self):
        source = self.any_key()
        key = self.writable_key(self.etags.get(source) == etag_of(b''))
        if key == source and self.etags.get(key) in self.composites:  # a file keeps its inode, and so that checksum
            return
        bucket_of = self.source_bucket() if key != source else str
        headers = {**self.metadata(), **self.read_condition(source, 'x-amz-copy-source-'),
                   **{f'x-amz-{x}-directive': 'REPLACE' for x in ('metadata', 'tagging') if self.rng.random() < 0.5}}
        if self.succeeds(f'copy {source!r} to {key!r} {headers}', lambda b: self.s3.copy(b, key, bucket_of(b), source, headers)):
            self.note_written(key)

    def delete(self):
        key = self.any_key()
        headers = {'if-match': self.some_etag(key)} if self.rng.random() < 0.2 else {}
        if self.succeeds(f'DELETE {key!r} {headers}', lambda b: self.s3.delete(b, key, headers)):
            self.etags.pop(key, None)

    def delete_many(self, keys=None):
        keys = keys or [self.any_key() for _ in range(self.rng.randint(1, 5))]
        if self.succeeds(f'delete-many {keys}', lambda b: self.s3.delete_many(b, keys)):
            self.etags = {key: etag for key, etag in self.etags.items() if key not in keys}

    # ---- lists ----

    def list_query(self):
        key = self.any_key()
        return {'prefix': self.rng.choice([None, key[:self.rng.randint(0, len(key))]]),
                'delimiter': self.rng.choice([None, '/', '/', '.', 'a/']), 'encoding-type': self.rng.choice([None, 'url'])}

    def list_page(self):
        marker = self.rng.choice([None, self.any_key()])
        query = {**self.list_query(), 'max-keys': self.rng.choice([None, 0, 1, 2, 5]),
                 **self.rng.choice([{'marker': marker}, {'versions': '', 'key-marker': marker},
                                    {'list-type': 2, 'start-after': marker, 'fetch-owner': 'true'}])}
        self.compare(f'list {query}', lambda b: self.s3.get(b, **query))

    def list_pages(self, query=None):
        query, tokens = {**(query or self.list_query()), 'list-type': 2, 'max-keys': self.rng.randint(3, 20)}, {}
        while not tokens or all(tokens.values()):
            pages = self.compare(f'pages {query}', lambda b: self.s3.get(b, **query, **{'continuation-token': tokens.get(b)}))
            tokens = {bucket: page.text('NextContinuationToken') for bucket, page in zip(self.buckets, pages)}

    # ---- multipart uploads ----

    def create_upload(self):
        key, has_checksums = self.writable_key(False), self.rng.random() < 0.3
        headers = {**self.metadata(), 'x-amz-checksum-algorithm': 'CRC32' if has_checksums else None}
        responses = self.compare(f'create-upload {key!r} {headers}', lambda b: self.s3.post(b, key, b'', headers, uploads=''))
        self.uploads.append(Upload(key, {b: x.must().text('UploadId') for b, x in zip(self.buckets, responses)}, has_checksums))
        return self.uploads[-1]

    def any_upload(self):
        """It may have ended."""
        if not self.uploads or self.rng.random() < 0.25:
            if len(self.uploads) == UPLOADS_MAX:
                self.abort(self.uploads.pop(0))
            self.put_part(self.create_upload())
        return self.rng.choice(self.uploads[-2:])

    def put_part(self, upload=None):
        u, number = upload or self.any_upload(), self.rng.choice([1, 2, 2, 7])
        body = self.rng.randbytes(PART_MIN + self.rng.choice([0, 1])) if number == 1 and self.rng.random() < 0.6 else self.content()
        checksum = checksum_of('crc32', body) if u.has_checksums else None
        if self.succeeds(f'part {number} of {u.key!r}, {len(body)} bytes',
                         lambda b: self.s3.put_part(b, u.key, u.ids[b], number, body, {'x-amz-checksum-crc32': checksum})):
            u.parts[number] = {'PartNumber': number, 'ETag': etag_of(body), 'ChecksumCRC32': checksum}

    def copy_part(self):
        u, number, source = self.any_upload(), self.rng.choice([2, 7]), self.any_key()
        bucket_of = self.source_bucket()
        headers = self.rng.choice([{}, {'x-amz-copy-source-range': f'bytes=1-{self.rng.choice([50, 4096])}'}])
        response = self.compare(f'copy-part {number} of {u.key!r} from {source!r} {headers}',
                                lambda b: self.s3.copy(b, u.key, bucket_of(b), source, headers, uploadId=u.ids[b], partNumber=number))[1]
        if response.outcome == (200, None):
            u.parts[number] = {'PartNumber': number, 'ETag': response.text('ETag'), 'ChecksumCRC32': response.text('ChecksumCRC32')}

    def list_parts(self):
        u = self.any_upload()
        query = {'max-parts': self.rng.choice([None, 1]), 'part-number-marker': self.rng.choice([None, 1, 3])}
        self.compare(f'list-parts of {u.key!r} {query}', lambda b: self.s3.get(b, u.key, uploadId=u.ids[b], **query))

    def list_uploads(self):
        query = {**self.list_query(), 'max-uploads': self.rng.choice([None, 1]), 'key-marker': self.rng.choice([None, self.any_key()])}
        self.compare(f'list-uploads {query}', lambda b: self.s3.get(b, uploads='', **query))

    def complete(self):
        u = self.any_upload()
        if self.conflicts(u.key) or not u.parts:
            return
        parts = [x for _, x in sorted(u.parts.items()) if self.rng.random() < 0.8] or [u.parts[max(u.parts)]]
        parts = self.rng.choice([*[parts] * 8, parts[::-1], [{**parts[0], 'ETag': WRONG_ETAG}]])
        body, headers = document('CompleteMultipartUpload', {'Part': parts}), self.write_condition(u.key)
        what = f'complete {u.key!r} with {[x["PartNumber"] for x in parts]} {headers}'
        if self.succeeds(what, lambda b: self.s3.post(b, u.key, body, headers, uploadId=u.ids[b])):
            self.note_written(u.key)
            self.last_key = u.key
            if u.has_checksums:
                self.composites.add(self.etags[u.key])
            self.compare(f'attributes of {u.key!r}', lambda b: self.s3.get(b, u.key, ATTRIBUTES, attributes=''))
            self.compare(f'GET {u.key!r}, its last part', lambda b: self.s3.get(b, u.key, partNumber=len(parts)))

    def abort(self, upload=None):
        u = upload or self.any_upload()
        self.compare(f'abort {u.key!r}', lambda b: self.s3.delete(b, u.key, uploadId=u.ids[b]))

    # ---- a run ----

    WEIGHTS = {put: 20, put_conflicting: 4, post_form: 2, get: 20, get_anonymously: 3, describe: 8, change_tags_or_acl: 6, copy: 8,
               delete: 10, delete_many: 2, list_page: 10, list_pages: 2, put_part: 5, copy_part: 2, list_parts: 2, list_uploads: 2,
               complete: 5, abort: 1}

    def run(self, steps):
        """Ends by reading all objects, and removing them in a random order."""
        with self.anonymous:
            for step in self.rng.choices(list(self.WEIGHTS), self.WEIGHTS.values(), k=steps):
                step(self)
        self.list_pages({'prefix': ''})
        for key in self.rng.sample(sorted(self.etags), len(self.etags)):
            self.compare(f'GET {key!r}', lambda b: self.s3.get(b, key))
            self.delete_many([key])
        for upload in self.uploads:
            self.abort(upload)
        self.list_pages({'delimiter': '/'})
