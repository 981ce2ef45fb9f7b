"""Proves the cluster key for the requests of a script, as net/auth/proof.h describes it.

The script is an administrator who can read the dfs.key of each node.  But it uses blobs and reads the status as any client does,
without the key, unless the server asks for it."""
import contextlib
import functools
import hashlib
import os
import re
import ssl
import time

from kit import exemptions

HEADER = 'x-dfs-proof2'
CHUNKED = 2 ** 64 - 1  # stands for the length of such a body
FIRST_KEY_AT, KEY_BYTES = 67, 32  # in dfs.key, directly after the number of keys
OPEN_ROUTES = re.compile(r'/(\d.*|dir/\w+|submit|delete|status|metrics|\w+z|health|cluster/(status|health\w*)|vol/(lookup|sets)|\w+/ls)')

_key_files = {}  # {'HOST:PORT' or 'PORT': the KeyFile of the daemon that was last started there}


def tagged(key, addr, method, target, length, digest=bytes(16), age_s=0):
    """The header for the server at addr, as a dict."""
    fixed = int(time.time() - age_s).to_bytes(8, 'big') + digest
    host, port = addr.rsplit(':', 1)
    path, _, query = target.partition('?')
    text = b'\n'.join([b'dfsproof', fixed, length.to_bytes(8, 'big'), f'{port} {host}\n{method}\n{path}\n{query}\n'.encode()])
    tag = hashlib.blake2b(hashlib.blake2b(text, digest_size=32).digest(), key=key, digest_size=16)
    return {HEADER: f'{fixed.hex()}{tag.hexdigest()} {port} {host}'}


def key_id(key):
    digits = hashlib.blake2b(b'dfs key id', key=key, digest_size=16).hexdigest()
    return f'{digits[:4]}-{digits[4:8]}'


class KeyFile:
    """The dfs.key of a daemon, which is in one of these directories."""

    def __init__(self, directories):
        self.directories, self.last_key = directories, None

    def path(self):
        return next(filter(os.path.exists, (os.path.join(directory, 'dfs.key') for directory in self.directories)), None)

    def key(self):
        """The key that callers use, or None.  While the file cannot be read, that is the last one."""
        with contextlib.suppress(OSError), open(self.path() or os.devnull, 'rb') as f:
            head = f.read(FIRST_KEY_AT + KEY_BYTES)
            if len(head) == FIRST_KEY_AT + KEY_BYTES and head[FIRST_KEY_AT - 1]:
                self.last_key = head[FIRST_KEY_AT:]
        return self.last_key


def register(argv, directory):
    """Notes the ports and the directories that the command line of a daemon names.  An S3 port has no use for proofs."""
    options = dict(str(word).lstrip('-').partition('=')[::2] for word in argv)
    paths = [path for name in ('mdir', 'master.dir', 'dir') if name in options for path in options[name].split(',')]
    key_file = KeyFile([os.path.join(directory, path) for path in paths])
    for name, port in options.items():
        if re.fullmatch(r'(\w+\.)?port(\.\w+)?', name) and name != ('port' if 's3' in argv else 's3.port'):
            _key_files[f'{options.get("ip")}:{port}'] = _key_files[port] = key_file
    return key_file


def key_at(addr):
    """The generated key of the daemon at that address.  None if it has none, or if the script wants no proofs."""
    key_file = _key_files.get(addr) or _key_files.get(addr.rpartition(':')[2])
    return key_file.key() if key_file and 'proofs' not in exemptions.DECLARED else None


def is_open(target):
    """Whether clients without the key send that request."""
    path, _, query = target.partition('?')
    return OPEN_ROUTES.fullmatch(path) and 'type=replicate' not in query


def asks_for_key(target, status, headers, body):
    """The kit must also read the status and the metrics of a daemon whose allowlist lacks the script."""
    reason = headers.get('x-dfs-reason') or headers.get('X-Dfs-Reason')
    if reason == 'whitelist':
        return target in ('/status', '/cluster/status', '/metrics')
    return status == 401 and (reason == 'key' or b'cluster key' in body)


def is_remote(addr):
    """From another machine, a proof counts only with TLS."""
    return not addr.startswith(('127.', '[::1]', 'localhost:'))


def header(key, addr, method, target, body=None, headers=None):
    """The proof for an HTTP request, or with the method gRPC for a call."""
    length = next((value for name, value in (headers or {}).items() if name.lower() == 'content-length'), None)
    if length is None:
        length = len(body or b'') if isinstance(body, (type(None), str, bytes, bytearray, memoryview)) else CHUNKED
    return tagged(key, addr.replace('localhost', '127.0.0.1').replace('[', '').replace(']', ''), method, target, int(length))


def proof_line(addr, method, target, length=0):
    """For a request that the script writes to a socket by itself.  It is empty if the daemon has no generated key."""
    return f'{HEADER}: {tagged(key, addr, method, target, length)[HEADER]}\r\n' if (key := key_at(addr)) else ''


@functools.cache
def tls_context(key):
    """TLS with the pre-shared key of net/tls/cluster_psk.h."""
    identity = f'dfs node {key_id(key)} 00000000'
    secret = hashlib.blake2b(identity.encode(), key=key, digest_size=KEY_BYTES).digest()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_psk_client_callback(lambda _hint: (identity, secret))
    return context
