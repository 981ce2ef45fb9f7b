"""A directory with certificates from `dfs cert`, and clients that trust them."""
import contextlib
import http.client
import json
import os
import pathlib
import shutil
import socket
import ssl
import struct
import subprocess

from kit.node import Server
from kit.system import preload, run, temp_dir
from kit.wait import PATIENCE_S, wait_for

BYTES = {'Content-Type': 'application/octet-stream'}
H2_PREFACE = b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n' + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])


def dial(addr, source=None):
    host, port = addr.rsplit(':', 1)
    return socket.create_connection((host, int(port)), PATIENCE_S, source and (source, 0))


def own_tls_directory():
    """A copy of the script's keys and certificates, for the WEED_CONFIG_DIR of one node."""
    shared = os.environ['WEED_CONFIG_DIR']
    own = shutil.copytree(shared, temp_dir(), dirs_exist_ok=True)
    settings = pathlib.Path(own, 'security.toml')
    settings.write_text(settings.read_text().replace(shared, own))
    return own


def replace_certificate(node, life_s=0):
    """Gives a node with such a directory a new certificate.  With life_s, which is less than a day, it expires after so long."""
    directory = pathlib.Path(node.env['WEED_CONFIG_DIR'])
    (directory / 'shift').write_bytes(struct.pack('q', life_s - 86400 if life_s else 0))
    status, output = run([node.dfs, 'cert', *['-days=1'] * bool(life_s), node.host], cwd=directory,
                         env={'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': str(directory / 'shift')})
    assert status == 0, output
    for name in 'node.key', 'node.crt':
        shutil.copy(directory / 'certs' / node.host / name, directory / 'tls' / name)


class TlsDirectory:
    """A directory with a security.toml.  Programs started in it use TLS, with the certificate of the first node."""

    def __init__(self, dfs, *nodes):
        self.dfs, self.directory = dfs, temp_dir()
        self.cert(*nodes or ['127.0.0.1'])
        self.trust = self.context()

    def path(self, *names):
        return os.path.join(self.directory, *names)

    def cert(self, *words, days_ago=0):
        env = None
        if days_ago:
            with open(self.path('shift'), 'wb') as f:
                f.write(struct.pack('q', -days_ago * 86400))
            env = {**os.environ, 'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': self.path('shift')}
        subprocess.run([self.dfs, 'cert', *words], cwd=self.directory, env=env, check=True, stdout=subprocess.DEVNULL)

    def context(self, shows=None, protocols=None):
        """shows: the directory of the client's certificate."""
        context = ssl.create_default_context(cafile=self.path('certs/ca.crt'))
        if shows:
            context.load_cert_chain(self.path(shows, 'node.crt'), self.path(shows, 'node.key'))
        if protocols:
            context.set_alpn_protocols(protocols)
        return context

    def connect(self, addr, context=None):
        return (context or self.trust).wrap_socket(dial(addr), server_hostname='127.0.0.1', suppress_ragged_eofs=False)

    def hello(self):
        """The first bytes that a client sends."""
        out = ssl.MemoryBIO()
        with contextlib.suppress(ssl.SSLWantReadError):
            self.trust.wrap_bio(ssl.MemoryBIO(), out, server_hostname='localhost').do_handshake()
        return out.read()

    def client(self, addr, context=None):
        return http.client.HTTPSConnection(addr, timeout=PATIENCE_S, context=context or self.trust)

    def ask(self, addr, path, method='GET', body=None, headers=None, context=None):
        """(status, body) on a connection of its own; status 0 when nothing responded."""
        with contextlib.closing(self.client(addr, context)) as client:
            return exchange(client, path, method, body, headers)

    def assign(self, master, query=''):
        got = {}
        wait_for('an id', lambda: got.update(json.loads(self.ask(master, f'/dir/assign?{query}')[1] or '{}')) or 'fid' in got)
        return got

    def put(self, master, data, headers=None):
        a = self.assign(master)
        status, body = self.ask(a['url'], '/' + a['fid'], 'PUT', data, {**BYTES, **(headers or {})})
        if status != 201:
            raise RuntimeError(f'PUT: {status} {body!r}')
        return '/' + a['fid']

    def server(self, *options, env=None):
        s = Server(self.dfs, self.directory, options, env, wait=False)
        probe = self.context('tls')  # the port may demand a client certificate, and the server's may be for another name
        probe.check_hostname = False
        s.wait('the server', lambda: self.ask(s.volume, '/readyz', context=probe)[0] == 200)
        return s


def speaks_grpc(site, port, shows, protocol='h2'):
    try:
        with site.connect(f'127.0.0.1:{port}', site.context(shows, [protocol])) as t:
            t.sendall(H2_PREFACE)
            return t.recv(9) != b'' and t.selected_alpn_protocol() == 'h2'
    except OSError:
        return False


def exchange(client, path, method='GET', body=None, headers=None):
    try:
        client.request(method, path, body, headers or {})
        r = client.getresponse()
        return r.status, r.read()
    except (OSError, http.client.HTTPException):
        return 0, b''
