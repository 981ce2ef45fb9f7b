"""Requests to STS, policies, and an OIDC issuer on loopback.

    session = assume(s3, 'role', Policy=policy(allow('s3:GetObject', 'photos/*')))    # a Client with temporary credentials
    with Issuer() as issuer:
        server.must('s3', 'role', 'new', 'pods', *issuer.options())
        response = web_identity(s3, 'pods', issuer.token())"""
import base64
import contextlib
import hashlib
import http.server
import json
import pathlib
import threading
import time

from kit.s3.client import Session, encode_query
from kit.system import temp_dir

FORM = {'content-type': 'application/x-www-form-urlencoded; charset=utf-8', 'x-amz-content-sha256': None}
DISCOVERY = '/.well-known/openid-configuration'
AUDIENCE, SUBJECT = 'dfs', 'system:serviceaccount:prod:app'


def allow(action, resource='*', effect='Allow', **more):
    """`resource` is '*', or what follows "arn:aws:s3:::", or a list of these."""
    resources = [x if x == '*' else 'arn:aws:s3:::' + x for x in ([resource] if isinstance(resource, str) else resource)]
    return {'Effect': effect, **({'Action': action} if action else {}), 'Resource': resources, **more}


def deny(action, resource='*', **more):
    return allow(action, resource, 'Deny', **more)


def policy(*statements):
    return json.dumps({'Version': '2012-10-17', 'Statement': statements})


def file_with(text):
    path = pathlib.Path(temp_dir(), 'file')
    path.write_text(text)
    return str(path)


def set_policy(server, name, *statements):
    server.must('s3', 'policy', name, file_with(policy(*statements)) if statements else 'none')


def arn(role):
    return role and f'arn:aws:iam::123456789012:role/{role}'


def signer_for_sts(s3):
    client = s3.with_key(s3.key)
    client.service = 'sts'
    return client


def sts(s3, action, **parameters):
    """The Response to a request that is signed as the SDKs do, unless the client is anonymous."""
    with signer_for_sts(s3) as client:
        return client.post('', '', encode_query({'Action': action, 'Version': '2011-06-15', **parameters}).encode(), FORM)


def session_of(response):
    return Session(*(response.must().text('*/Credentials/' + x) for x in ('AccessKeyId', 'SecretAccessKey', 'SessionToken')))


def assume(s3, role=None, **parameters):
    return s3.with_key(session_of(sts(s3, 'AssumeRole', RoleArn=arn(role), RoleSessionName='test', **parameters)))


def web_identity(s3, role, token, **parameters):
    return sts(s3.with_key(None), 'AssumeRoleWithWebIdentity', RoleArn=arn(role), RoleSessionName='test', WebIdentityToken=token,
               **parameters)


# ---- signing keys, which are insecure on purpose: they need no library, and no time to generate ----

def encoded(value):
    """Base64url of bytes, of a number, or of the JSON of anything else."""
    if isinstance(value, int):
        value = value.to_bytes((value.bit_length() + 7) // 8, 'big')
    return base64.urlsafe_b64encode(value if isinstance(value, bytes) else json.dumps(value).encode()).rstrip(b'=').decode()


class RsaKey:
    """The factors are the Mersenne primes with these exponents."""
    algorithm, DIGEST_INFO = 'RS256', bytes.fromhex('3031300d060960864801650304020105000420')

    def __init__(self, name, exponents=(1279, 2203)):
        self.name, (self.p, self.q) = name, (2 ** x - 1 for x in exponents)
        self.public = {'kty': 'RSA', 'kid': name, 'n': encoded(self.p * self.q), 'e': 'AQAB'}

    def sign(self, text):
        size = ((self.p * self.q).bit_length() + 7) // 8
        padded = int.from_bytes(b'\0\1' + (b'\0' + self.DIGEST_INFO + hashlib.sha256(text).digest()).rjust(size - 2, b'\xff'), 'big')
        by_p, by_q = (pow(padded, pow(65537, -1, x - 1), x) for x in (self.p, self.q))
        return (by_q + self.q * ((by_p - by_q) * pow(self.q, -1, self.p) % self.p)).to_bytes(size, 'big')


class EllipticKey:
    """The private key and the nonce are small multiples of the generator of P-256."""
    algorithm, PRIME = 'ES256', 2 ** 256 - 2 ** 224 + 2 ** 192 + 2 ** 96 - 1
    ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551
    GENERATOR = (0x6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296,
                 0x4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5)

    def __init__(self, name, private=3):
        self.name, self.private = name, private
        (x, y), (gx, gy) = self.GENERATOR, self.GENERATOR
        for _ in range(private - 1):
            slope = (3 * x * x - 3) * pow(2 * y, -1, self.PRIME) if x == gx else (y - gy) * pow(x - gx, -1, self.PRIME)
            next_x = (slope * slope - x - gx) % self.PRIME
            x, y = next_x, (slope * (x - next_x) - y) % self.PRIME
        self.public = {'kty': 'EC', 'kid': name, 'crv': 'P-256', 'x': encoded(x.to_bytes(32, 'big')), 'y': encoded(y.to_bytes(32, 'big'))}

    def sign(self, text):
        r = self.GENERATOR[0]
        s = (int.from_bytes(hashlib.sha256(text).digest(), 'big') + r * self.private) % self.ORDER
        return r.to_bytes(32, 'big') + s.to_bytes(32, 'big')


class Issuer(http.server.ThreadingHTTPServer):
    """`requests` has the path and the headers of each request.  `overrides` is {path: function of the request's handler}, which
    responds instead.  `tls` is an ssl.SSLContext."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def log_message(self, *_):
            pass

        def reply(self, value, status=200, **headers):
            body = value if isinstance(value, bytes) else json.dumps(value).encode()
            self.send_response(status)
            for name, text in {'Content-Length': len(body), **headers}.items():
                self.send_header(name, text)
            self.end_headers()
            self.wfile.write(body)

        def do_GET(self):
            issuer = self.server
            issuer.requests.append((self.path, dict(self.headers)))
            with contextlib.suppress(OSError):
                if self.path in issuer.overrides:
                    issuer.overrides[self.path](self)
                else:
                    self.reply({'issuer': issuer.url, 'jwks_uri': issuer.url + '/keys'} if self.path == DISCOVERY else issuer.key_set())

    def __init__(self, tls=None):
        super().__init__(('127.0.0.1', 0), self.Handler)
        self.socket = tls.wrap_socket(self.socket, server_side=True) if tls else self.socket
        self.url = f'{"https" if tls else "http"}://127.0.0.1:{self.socket.getsockname()[1]}'
        self.keys, self.requests, self.overrides, self.closing = [EllipticKey('first')], [], {}, threading.Event()

    def server_bind(self):  # without the lookup of its own name
        self.socket.bind(self.server_address)

    def __enter__(self):
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.closing.set()
        self.shutdown()
        self.server_close()

    def key_set(self):
        return {'keys': [x.public for x in self.keys]}

    def fetches(self):
        return sum(path == DISCOVERY for path, _ in self.requests)

    def options(self, subject='system:serviceaccount:prod:*'):
        """For `dfs s3 role new`."""
        return ['-issuer', self.url, '-audience', AUDIENCE, '-subject', subject]

    def token(self, key=None, header=None, **claims):
        """None as a value removes a claim, or a member of the header."""
        key = key or self.keys[0]
        parts = ({'alg': key.algorithm, 'kid': key.name, **(header or {})},
                 {'iss': self.url, 'aud': AUDIENCE, 'sub': SUBJECT, 'exp': int(time.time()) + 86400, **claims})
        text = '.'.join(encoded({name: value for name, value in x.items() if value is not None}) for x in parts)
        return f'{text}.{encoded(key.sign(text.encode()))}'
