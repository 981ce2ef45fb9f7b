"""Six kinds of bad clients at once, from one address, at the TLS ports of a `dfs server` that the caller has started."""
import collections
import contextlib
import gzip
import random
import resource
import socket
import ssl
import threading

from kit.tls import H2_PREFACE, dial
from kit.wait import PATIENCE_S

MB = 1 << 20
Size = collections.namedtuple('Size', 'drips handshakes readers floods uploads file_mb gzip_mb pool_mb')
FULL = Size(drips=10000, handshakes=2000, readers=100, floods=600, uploads=1000, file_mb=100, gzip_mb=256, pool_mb=128)
SMALL = Size(drips=200, handshakes=900, readers=10, floods=40, uploads=100, file_mb=12, gzip_mb=32, pool_mb=8)
DRIP_EVERY_S = 5
BOMBS = 4
AT_ONCE = 100
ATTEMPTS = 10
SOURCE = '127.0.0.2'
H2_LONG_HEAD = bytes([0, 0x40, 0, 1, 4, 0, 0, 0, 1]) + b'\x00\x01a\x7f\x80\x10'  # the beginning of a frame, and of a long value in it


def bound_mb(size):
    """As docs/limits.md has it."""
    connections = size.drips + size.readers + size.floods + size.uploads + 2 * BOMBS
    return 200 + 2 * size.pool_mb + connections * 80 / 1024


def shake_hands(s, seconds):
    """Returns False if the server has closed the connection, and then closes it too."""
    s.settimeout(seconds)
    try:
        with contextlib.suppress(ssl.SSLWantReadError):
            s.do_handshake()
    except (ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError):
        s.close()
        return False
    return True


class BadClients:
    """They arrive(), begin(), and keep their connections until close()."""

    def __init__(self, site, server, size):
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        self.site, self.server, self.size = site, server, size
        self.held, self.dripping, self.stop = [], [], threading.Event()
        self.careless = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.careless.check_hostname, self.careless.verify_mode = False, ssl.CERT_NONE
        self.careless.load_cert_chain(site.path('tls/node.crt'), site.path('tls/node.key'))  # gRPC lets nobody else in
        self.careless.set_alpn_protocols(['h2', 'http/1.1'])
        self.http = 6 * [server.volume] + [server.master]
        self.grpc = [f'127.0.0.1:{port}' for port in (server.grpc, server.vgrpc)]
        self.noise = random.Random(65).randbytes(MB)
        self.bomb = gzip.compress(bytes(size.gzip_mb * MB - 1024))
        self.large = site.put(server.master, self.noise * size.file_mb)
        self.stored_bomb = site.put(server.master, self.bomb, {'Content-Encoding': 'gzip'})
        self.fid = site.assign(server.master, f'count={size.uploads + BOMBS + 1}&dataSize=1')['fid']
        self.dripper = threading.Thread(target=self.drip, daemon=True)

    def connect(self, n, ports):
        """The server shakes hands with this address at a low priority, so on a busy machine it closes some connections first."""
        made, closed = [], 0
        while len(made) < n:
            assert closed <= ATTEMPTS * n, f'the server has closed {closed} connections during their handshakes'
            some = [self.careless.wrap_socket(dial(ports[i % len(ports)], SOURCE), do_handshake_on_connect=False)
                    for i in range(min(AT_ONCE, n - len(made)))]
            for seconds in (0, PATIENCE_S):  # all say hello, then all finish
                surviving = [s for s in some if shake_hands(s, seconds)]
                closed += len(some) - len(surviving)
                some = surviving
            made += some
        self.held += made
        return made

    @staticmethod
    def push(s, data):
        """As much as the server takes now."""
        s.setblocking(False)
        with contextlib.suppress(OSError):
            s.sendall(data)

    def upload_head(self, i, length, more=''):
        return f'PUT /{self.fid}_{i + 1} HTTP/1.1\r\nHost: x\r\n{more}Content-Length: {length}\r\n\r\n'.encode()

    def stop_half_way(self):
        hello = self.site.hello()
        largest = b'\x16\x03\x01\x40\x00' + b'\x01\x02\x00\x00' + bytes(16380)  # the first record of a hello of 128 KB
        kinds = (hello, hello[:100], largest)
        ports = (self.server.volume, self.server.master, *self.grpc)
        for i in range(self.size.handshakes):
            self.held.append(dial(ports[i % len(ports)], SOURCE))
            self.push(self.held[-1], kinds[i % len(kinds)])

    def drip(self):
        parts = 100
        for turn in range(1 << 20):
            if self.stop.wait(DRIP_EVERY_S / parts):
                return
            for s in self.dripping[turn % parts::parts]:
                self.push(s, b'a')

    def arrive(self):
        """All connect before any begins: the server gives a head 20 s."""
        size = self.size
        self.dripping = self.connect(size.drips - size.drips // 20, self.http)
        self.floods = self.connect(size.floods, self.http)
        self.readers, self.uploads, self.bombs = (self.connect(n, [self.server.volume]) for n in (size.readers + BOMBS, size.uploads, BOMBS))
        self.calls = self.connect(size.drips // 20, self.grpc)

    def begin(self):
        size = self.size
        for s in self.calls:
            self.push(s, H2_PREFACE + H2_LONG_HEAD)
        for i, s in enumerate(self.readers):
            self.push(s, f'GET {self.stored_bomb if i < BOMBS else self.large} HTTP/1.1\r\nHost: x\r\n\r\n'.encode())
        for i, s in enumerate(self.bombs):
            self.push(s, self.upload_head(size.uploads + i, len(self.bomb), 'Content-Encoding: gzip\r\n') + self.bomb)
        for i, s in enumerate(self.uploads):
            s.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 128 << 10)
            self.push(s, self.upload_head(i, 4 * MB) + self.noise[:MB // 2])
        for i, s in enumerate(self.floods):
            self.push(s, b'GET /status HTTP/1.1\r\n' + (b'A: b\r\n' * 20000 if i % 4 == 0 else (b'A: ' + b'b' * 600 + b'\r\n') * 100))
        for s in self.dripping:
            self.push(s, b'GET /status HTTP/1.1\r\nHost: ')
        self.stop_half_way()
        self.dripping += self.calls
        self.dripper.start()

    def close(self):
        self.stop.set()
        self.dripper.join()
        for s in self.held:
            s.close()
