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
    DIGEST_INFO = {256: '3031300d060960864801650304020105000420', 384: '3041300d060960864801650304020205000430',
                   512: '3051300d060960864801650304020305000440'}

    def __init__(self, name, exponents=(1279, 2203), bits=256):
        self.algorithm, self.bits = f'RS{bits}', bits
        self.name, (self.p, self.q) = name, (2 ** x - 1 for x in exponents)
        self.public = {'kty': 'RSA', 'kid': name, 'n': encoded(self.p * self.q), 'e': 'AQAB'}

    def sign(self, text):
        size = ((self.p * self.q).bit_length() + 7) // 8
        digest = bytes.fromhex(self.DIGEST_INFO[self.bits]) + hashlib.new(f'sha{self.bits}', text).digest()
        padded = int.from_bytes(b'\0\1' + (b'\0' + digest).rjust(size - 2, b'\xff'), 'big')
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


class LargeEllipticKey:
    """The private key and the nonce are 1.  A curve is its name, the coordinates of its generator, and its order."""
    CURVES = {
        384: ('P-384',
              0xaa87ca22be8b05378eb1c71ef320ad746e1d3b628ba79b9859f741e082542a385502f25dbf55296c3a545e3872760ab7,
              0x3617de4a96262c6f5d9e98bf9292dc29f8f41dbd289a147ce9da3113b5f0b8c00a60b1ce1d7e819d7a431d7c90ea0e5f,
              0xffffffffffffffffffffffffffffffffffffffffffffffffc7634d81f4372ddf581a0db248b0a77aecec196accc52973),
        512: ('P-521',
        0xc6858e06b70404e9cd9e3ecb662395b4429c648139053fb521f828af606b4d3dbaa14b5e77efe75928fe1dc127a2ffa8de3348b3c1856a429bf97e7e31c2e5bd66,
        0x11839296a789a3bc0045c8a5fb42c7d1bd998f54449579b446817afbd17273e662c97ee72995ef42640c550b9013fad0761353c7086a272c24088be94769fd16650,
        0x1fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffa51868783bf2f966b7fcc0148f709a5d03bb5c9b8899c47aebb6fb71e91386409),
    }

    def __init__(self, name, bits):
        self.name, self.algorithm, self.bits = name, f'ES{bits}', bits
        curve, self.x, y, self.order = self.CURVES[bits]
        self.public = {'kty': 'EC', 'kid': name, 'alg': self.algorithm, 'crv': curve, 'x': encoded(self.x), 'y': encoded(y)}

    def sign(self, text):
        size = (self.order.bit_length() + 7) // 8
        s = (int.from_bytes(hashlib.new(f'sha{self.bits}', text).digest(), 'big') + self.x) % self.order
        return self.x.to_bytes(size, 'big') + s.to_bytes(size, 'big')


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
