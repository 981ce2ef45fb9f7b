"""An S3 client with Signature Version 4, on the standard library.

    s3 = Client(address)
    s3.create_bucket('photos')
    s3.put('photos', 'a/b', b'hello', {'x-amz-meta-camera': 'x100'}).must()
    c.equal('a range', s3.get('photos', 'a/b', {'range': 'bytes=1-2'}).body, b'el')
    c.equal('a missing key', s3.get('photos', 'c').outcome, (404, 'NoSuchKey'))
    c.equal('a list', s3.request('GET', 'photos', query={'list-type': 2}).texts('Contents/Key'), ['a/b'])

No request is repeated, and an error is a response like any other.  For bad input, change what prepare() returns before send(), or
write its head() to the socket of connect()."""
import base64
import collections
import contextlib
import functools
import hashlib
import hmac
import http.client
import json
import select
import socket
import time
import urllib.parse
import zlib
from xml.etree import ElementTree

from kit.client import NoResponse, observe
from kit.wait import PATIENCE_S

Key = collections.namedtuple('Key', 'id secret')
Session = collections.namedtuple('Session', 'id secret token')  # serves wherever a Key does
ADMIN = Key('DFSTESTADMIN00000001', 'a-secret-that-only-tests-use-00000000001')
ALGORITHM = 'AWS4-HMAC-SHA256'
UNSIGNED = 'UNSIGNED-PAYLOAD'
FORM_TYPE = {'content-type': 'multipart/form-data; boundary=B'}
MIB = 1 << 20
PART_MIN = 5 * MIB


def quote(text, safe=''):
    return urllib.parse.quote(text if isinstance(text, bytes) else str(text), safe=safe)


def encode_query(query):
    """The canonical form of a dict or of a list of pairs.  Parameters whose value is None are left out."""
    pairs = query.items() if isinstance(query, dict) else query or ()
    return '&'.join(f'{name}={value}' for name, value in sorted((quote(n), quote(v)) for n, v in pairs if v is not None))


def etag_of(data):
    return f'"{hashlib.md5(data).hexdigest()}"'


def multipart_etag_of(parts):
    return f'"{hashlib.md5(b"".join(hashlib.md5(x).digest() for x in parts)).hexdigest()}-{len(parts)}"'


def checksum_of(algorithm, data):
    """The text of a CRC32, or of a checksum that hashlib has."""
    digest = zlib.crc32(data).to_bytes(4, 'big') if algorithm.lower() == 'crc32' else hashlib.new(algorithm.lower(), data).digest()
    return base64.b64encode(digest).decode()


def document(name, content):
    """The XML of one element.  A dict is child elements, a list repeats its element, None leaves it out, and anything else is text:
    document('Delete', {'Quiet': True, 'Object': [{'Key': 'a'}, {'Key': 'b'}]})."""
    if content is None:
        return b''
    if isinstance(content, list):
        return b''.join(document(name, x) for x in content)
    if isinstance(content, dict):
        inner = b''.join(document(*x) for x in content.items())
    else:
        text = str(content).lower() if isinstance(content, bool) else str(content)
        inner = ''.join(f'&#{ord(x)};' if x in '<>&' or x < ' ' else x for x in text).encode()
    return b'<%s>%s</%s>' % (name.encode(), inner, name.encode())


def tagging(tags):
    return document('Tagging', {'TagSet': {'Tag': [{'Key': name, 'Value': value} for name, value in tags.items()]}})


def form_body(pairs, filename='a.txt'):
    """multipart/form-data with the boundary of FORM_TYPE.  A value is text or bytes."""
    parts = [b'--B\r\nContent-Disposition: form-data; name="%s"%s\r\n\r\n%s\r\n' % (
        name.encode(), b'; filename="%s"' % filename.encode() if name == 'file' else b'', x if isinstance(x, bytes) else x.encode())
        for name, x in pairs]
    return b''.join([*parts, b'--B--\r\n'])


class UnexpectedResponse(Exception):
    pass


class Response:
    """`headers` has its names in lower case, and `raw_headers` is the list of pairs as they were sent."""

    def __init__(self, status, raw_headers, body):
        self.status, self.raw_headers, self.body = status, raw_headers, body
        self.headers = {name.lower(): value for name, value in raw_headers}

    def __repr__(self):
        return f'<{self.status} {self.headers} {self.body[:600]!r}>'

    @functools.cached_property
    def xml(self):
        """The root element, without namespaces."""
        root = ElementTree.fromstring(self.body)
        for element in root.iter():
            element.tag = element.tag.rpartition('}')[2]
        return root

    def text(self, path):
        """The text of the first element at that path below the root, or None."""
        return self.xml.findtext(path)

    def texts(self, path):
        return [x.text or '' for x in self.xml.findall(path)]

    def rows(self, path):
        """For each element at that path, {name of a child: its text}."""
        return [{child.tag: child.text or '' for child in x} for x in self.xml.findall(path)]

    @property
    def code(self):
        """The code of an error document, which may also follow the status 200; otherwise None."""
        if 'xml' in self.headers.get('content-type', '') and b'<Error' in self.body:
            with contextlib.suppress(ElementTree.ParseError):
                return {'Error': self.text('Code'), 'ErrorResponse': self.text('Error/Code')}.get(self.xml.tag)
        return None

    @property
    def outcome(self):
        return self.status, self.code

    @property
    def version(self):
        return self.headers.get('x-amz-version-id')

    def must(self):
        """Returns the response if it is a success, and raises UnexpectedResponse otherwise."""
        if not 200 <= self.status < 300 or self.code:
            raise UnexpectedResponse(repr(self))
        return self


class Request:
    """`target` is the path and the query.  A signed request also has what chunk signatures need: `date`, `scope` and `signature`."""

    def __init__(self, method, target, headers, body=b''):
        self.method, self.target, self.headers, self.body = method, target, headers, body
        self.date = self.scope = self.signature = None

    def head(self):
        """The request line and the headers.  A list as a value repeats its header."""
        lines = [f'{self.method} {self.target} HTTP/1.1']
        lines += [f'{name}: {x}' for name, value in self.headers.items() for x in (value if isinstance(value, list) else [value])]
        return '\r\n'.join([*lines, '', '']).encode(errors='surrogateescape')


def read_response(connection, method='GET'):
    """The next final response on a socket."""
    with http.client.HTTPResponse(connection, method=method) as r:
        r.begin()
        return Response(r.status, r.getheaders(), r.read())


class Client:
    """One connection that is kept alive, for one thread.  With key=None the requests are anonymous.  `tls` is an ssl.SSLContext."""

    def __init__(self, address, key=ADMIN, tls=None, region='us-east-1', timeout=PATIENCE_S):
        self.address, self.key, self.tls, self.region, self.timeout = address, key, tls, region, timeout
        self.socket, self.service = None, 's3'

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        if self.socket:
            self.socket.close()
            self.socket = None

    def with_key(self, key):
        """Another client of the same gateway."""
        return Client(self.address, key, self.tls, self.region, self.timeout)

    # ---- signatures ----

    def scope(self, date):
        return f'{date[:8]}/{self.region}/{self.service}/aws4_request'

    def token_as(self, name):
        return {name: self.key.token} if isinstance(self.key, Session) else {}

    def sign(self, date, text):
        """The signature of a string to sign, in hex."""
        secret = ('AWS4' + self.key.secret).encode()
        for piece in [*self.scope(date).split('/'), text]:
            secret = hmac.digest(secret, piece.encode(), 'sha256')
        return secret.hex()

    def signature(self, method, path, query, headers, payload, date):
        lines = [f'{name}:' + ','.join(' '.join(str(x).split()) for x in (value if isinstance(value, list) else [value]))
                 for name, value in sorted(headers.items())]
        canonical = '\n'.join([method, path, query, *lines, '', ';'.join(sorted(headers)), payload])
        digest = hashlib.sha256(canonical.encode(errors='surrogateescape')).hexdigest()
        return self.sign(date, '\n'.join([ALGORITHM, date, self.scope(date), digest]))

    @staticmethod
    def path(bucket='', key=''):
        return '/' + quote(bucket) + ('/' + quote(key, '/') if key else '')

    @staticmethod
    def date(now=None):
        return time.strftime('%Y%m%dT%H%M%SZ', time.gmtime(now))

    def prepare(self, method, bucket='', key='', body=b'', headers=None, query=None, path=None, now=None):
        """A signed Request.  `headers` replace the default ones, such as host, content-length and x-amz-content-sha256; None as a value
        removes one.  `path` is sent and signed as it is, instead of the bucket and the key.  `now` is Unix time."""
        path, query, date = path or self.path(bucket, key), encode_query(query), self.date(now)
        all_headers = {'host': self.address, 'content-length': len(body) if body or method in ('PUT', 'POST') else None}
        if self.key:
            all_headers.update({'x-amz-date': date, 'x-amz-content-sha256': hashlib.sha256(body).hexdigest()})
            all_headers.update(self.token_as('x-amz-security-token'))
        all_headers.update({name.lower(): value for name, value in (headers or {}).items()})
        q = Request(method, path + '?' * bool(query) + query, {n: v for n, v in all_headers.items() if v is not None}, body)
        if self.key:
            signed = {n: v for n, v in q.headers.items() if n not in ('content-length', 'expect', 'transfer-encoding')}
            q.date, q.scope = date, self.scope(date)
            payload = signed.get('x-amz-content-sha256', UNSIGNED) if self.service == 's3' else hashlib.sha256(body).hexdigest()
            q.signature = self.signature(method, path, query, signed, payload, date)
            q.headers['authorization'] = (f'{ALGORITHM} Credential={self.key.id}/{q.scope}, SignedHeaders={";".join(sorted(signed))}, '
                                          f'Signature={q.signature}')
        return q

    def link(self, method, bucket, key='', query=None, headers=None, expires_s=3600, now=None):
        """The path and query of a presigned URL, for follow().  `headers` are signed, so they must be sent with it."""
        path, date, signed = self.path(bucket, key), self.date(now), {'host': self.address, **(headers or {})}
        text = encode_query({**(query or {}), 'X-Amz-Algorithm': ALGORITHM, 'X-Amz-Credential': f'{self.key.id}/{self.scope(date)}',
                             'X-Amz-Date': date, 'X-Amz-Expires': expires_s, 'X-Amz-SignedHeaders': ';'.join(sorted(signed)),
                             **self.token_as('X-Amz-Security-Token')})
        return f'{path}?{text}&X-Amz-Signature={self.signature(method, path, text, signed, UNSIGNED, date)}'

    def form_signature(self, conditions, version=4, expires_s=3600, **members):
        """The fields that sign a POST form; none if the client is anonymous.  `members` replace those of the policy."""
        if not self.key:
            return {}
        date = self.date()
        v4_fields = {'x-amz-algorithm': ALGORITHM, 'x-amz-credential': f'{self.key.id}/{self.scope(date)}', 'x-amz-date': date}
        token = self.token_as('x-amz-security-token')
        conditions = [*conditions, token] if token else conditions
        policy = {'expiration': time.strftime('%Y-%m-%dT%H:%M:%S.000Z', time.gmtime(time.time() + expires_s)),
                  'conditions': [*conditions, *({name: value} for name, value in v4_fields.items() if version == 4)], **members}
        policy = base64.b64encode(json.dumps(policy).encode()).decode()
        if version == 4:
            return {**v4_fields, **token, 'policy': policy, 'x-amz-signature': self.sign(date, policy)}
        return {'AWSAccessKeyId': self.key.id, **token, 'policy': policy, 'signature': self.sign_v2(policy)}

    def sign_v2(self, text):
        return base64.b64encode(hmac.digest(self.key.secret.encode(), text.encode(), 'sha1')).decode()

    # ---- the connection ----

    def connect(self):
        """A new socket, which the caller closes."""
        host, port = self.address.rsplit(':', 1)
        connection = socket.create_connection((host, int(port)), self.timeout)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return self.tls.wrap_socket(connection, server_hostname=host) if self.tls else connection

    def is_connected(self):
        """Whether the connection is open and idle."""
        poller = select.poll()
        if self.socket:
            poller.register(self.socket, select.POLLIN)
        return self.socket and not poller.poll(0)

    def send(self, request):
        """The Response.  Raises NoResponse if there is none, or if its body is incomplete."""
        try:
            if not self.is_connected():
                self.close()
                self.socket = self.connect()
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):  # an early response may still be there to read
                self.socket.sendall(request.head() + request.body)
            response = read_response(self.socket, request.method)
        except (OSError, http.client.HTTPException) as e:
            self.close()
            raise NoResponse(f'{request.method} {self.address}{request.target[:200]}: {e!r}') from e
        if response.headers.get('connection', '').lower() == 'close':
            self.close()
        observe(self.address, request.method, response.status, response.headers)
        return response

    def request(self, *args, **kwargs):
        """prepare() and send()."""
        return self.send(self.prepare(*args, **kwargs))

    def follow(self, method, target, body=b'', headers=None):
        """Sends a request without signing it."""
        return self.send(Request(method, target, {'host': self.address, 'content-length': len(body), **(headers or {})}, body))

    # ---- single operations, which return the Response.  Further keyword arguments are query parameters ----

    def get(self, bucket, key='', headers=None, **query):
        return self.request('GET', bucket, key, b'', headers, query)

    def head(self, bucket, key='', headers=None, **query):
        return self.request('HEAD', bucket, key, b'', headers, query)

    def put(self, bucket, key='', body=b'', headers=None, **query):
        return self.request('PUT', bucket, key, body, headers, query)

    def post(self, bucket, key='', body=b'', headers=None, **query):
        return self.request('POST', bucket, key, body, headers, query)

    def post_form(self, bucket, fields, data):
        return self.follow('POST', self.path(bucket), form_body([*fields.items(), ('file', data)]), FORM_TYPE)

    def delete(self, bucket, key='', headers=None, **query):
        return self.request('DELETE', bucket, key, b'', headers, query)

    def copy(self, bucket, key, source_bucket, source_key, headers=None, **query):
        return self.put(bucket, key, b'', {'x-amz-copy-source': self.path(source_bucket, source_key), **(headers or {})}, **query)

    def delete_many(self, bucket, objects, headers=None, quiet=None):
        """`objects` are keys, or dicts such as {'Key': 'a', 'VersionId': 'null'}."""
        entries = [x if isinstance(x, dict) else {'Key': x} for x in objects]
        return self.post(bucket, '', document('Delete', {'Quiet': quiet, 'Object': entries}), headers, delete='')

    def put_part(self, bucket, key, upload, number, body, headers=None):
        return self.put(bucket, key, body, headers, uploadId=upload, partNumber=number)

    def complete(self, bucket, key, upload, etags, headers=None):
        """`etags` is {part number: ETag}, or a list for the numbers from 1 on."""
        parts = [{'PartNumber': n, 'ETag': etag} for n, etag in (etags.items() if isinstance(etags, dict) else enumerate(etags, 1))]
        return self.post(bucket, key, document('CompleteMultipartUpload', {'Part': parts}), headers, uploadId=upload)

    # ---- steps that must succeed ----

    def create_bucket(self, bucket, headers=None):
        self.put(bucket, headers=headers).must()
        return bucket

    def set_versioning(self, bucket, status='Enabled'):
        self.put(bucket, '', document('VersioningConfiguration', {'Status': status}), versioning='').must()

    def create_upload(self, bucket, key, headers=None):
        """The upload's id."""
        return self.post(bucket, key, b'', headers, uploads='').must().text('UploadId')

    def put_multipart(self, bucket, key, parts, headers=None):
        upload = self.create_upload(bucket, key, headers)
        etags = [self.put_part(bucket, key, upload, n, data).must().headers['etag'] for n, data in enumerate(parts, 1)]
        return self.complete(bucket, key, upload, etags).must()

    def keys(self, bucket, prefix=''):
        """All keys with that prefix, from as many pages as it takes."""
        keys, token = [], None
        while True:
            page = self.request('GET', bucket, query={'list-type': 2, 'prefix': prefix, 'encoding-type': 'url',
                                                      'continuation-token': token}).must()
            keys += map(urllib.parse.unquote, page.texts('Contents/Key'))
            if not (token := page.text('NextContinuationToken')):
                return keys

    # ---- uploads that wait for "100 Continue" ----

    def announce(self, bucket, key, size, headers=None, **query):
        """Sends only the headers of a PUT that waits for "100 Continue".  Returns (100, None), or the outcome of a final response."""
        own = {'content-length': size, 'expect': '100-continue', 'x-amz-content-sha256': UNSIGNED}
        with self.connect() as connection:
            connection.sendall(self.prepare('PUT', bucket, key, b'', {**own, **(headers or {})}, query).head())
            if connection.recv(12, socket.MSG_PEEK | socket.MSG_WAITALL) == b'HTTP/1.1 100':
                return 100, None
            return read_response(connection).outcome
