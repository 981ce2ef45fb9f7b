"""For clusters with keys: tokens and certificates that dfs did not create, and a security.toml for both dfs and SeaweedFS."""
import base64
import hmac
import json
import os
import subprocess
import time

from kit.client import ask

WRITE_KEY, READ_KEY, STRANGE_KEY = (f'the key {x}, known to the tests only' for x in ('for writes', 'for reads', 'of nobody'))
LIFE_S = 900  # no machine stands still for so long
KEYS = {'jwt.signing': {'key': WRITE_KEY, 'expires_after_seconds': LIFE_S},
        'jwt.signing.read': {'key': READ_KEY, 'expires_after_seconds': LIFE_S},
        'guard': {'white_list': '127.0.0.1'}}


def token(key, fid, life_s=LIFE_S, alg='HS256', **more):
    def encoded(b):
        return base64.urlsafe_b64encode(b).rstrip(b'=')
    claims = {k: v for k, v in {'exp': life_s and int(time.time()) + life_s, 'fid': fid, **more}.items() if v is not None}
    text = b'.'.join(encoded(json.dumps(x).encode()) for x in ({'typ': 'JWT', 'alg': alg}, claims))
    return (text + b'.' + encoded(b'' if alg == 'none' else hmac.digest(key.encode(), text, 'sha' + alg[2:]))).decode()


def claims_of(text):
    return json.loads(base64.urlsafe_b64decode(text.split('.')[1] + '=='))


def bearer(text):
    return {'Authorization': 'Bearer ' + text} if text else {}


def token_in(headers):
    return headers.get('authorization', '')[len('Bearer '):]


def key_for(method):
    return READ_KEY if method in ('GET', 'HEAD') else WRITE_KEY


def ask_signed(addr, fid, method='GET', body=None, headers=None, query=''):
    return ask(addr, f'/{fid}{query}', method, body, {**bearer(token(key_for(method), fid)), **(headers or {})})


def write_private(path, text):
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), 'w') as f:
        f.write(text)
    return path


def write_toml(directory, sections):
    return write_private(os.path.join(directory, 'security.toml'), ''.join(
        f'[{name}]\n' + ''.join(f'{k} = {json.dumps(v)}\n' for k, v in pairs.items()) for name, pairs in sections.items()))


def cluster_key(directory):
    """Its section."""
    return {'cluster': {'key_file': write_private(os.path.join(directory, 'cluster.key'), os.urandom(32).hex() + '\n')}}


def certificates(directory, https=False):
    """The sections for mutual TLS, with ca.crt, node.crt and node.key made in the directory."""
    for name, more in (('ca', []), ('node', ['-CA', 'ca.crt', '-CAkey', 'ca.key', '-addext', 'basicConstraints=CA:false',
                                             '-addext', 'subjectAltName=IP:127.0.0.1'])):
        subprocess.run(['openssl', 'req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-days', '90',
                        '-subj', '/CN=' + name, '-keyout', name + '.key', '-out', name + '.crt', *more],
                       cwd=directory, check=True, capture_output=True)
    ca, pair = {'ca': f'{directory}/ca.crt'}, {'cert': f'{directory}/node.crt', 'key': f'{directory}/node.key'}
    sections = {'grpc': ca, 'grpc.client': pair,
                **{'grpc.' + x: {**pair, 'allowed_commonNames': 'node'} for x in ('master', 'volume', 'filer', 's3')}}
    if https:
        sections |= {'https.client': {'enabled': True, **pair, **ca}, **{'https.' + x: pair | ca for x in ('master', 'volume', 'filer')}}
    return sections
