"""A TCP proxy between two programs that can break the connection, or drop its bytes, after a given number of bytes."""
import contextlib
import socket
import struct
import threading

RESET = struct.pack('ii', 1, 0)


class TcpProxy:
    """Who connects to `at` is passed on to `to`, (host, port) each."""

    def __init__(self, at, to):
        self.to, self.lock, self.ends = to, threading.Lock(), []
        self.heal()
        self.listener = socket.create_server(at)
        threading.Thread(target=self._accept, daemon=True).start()

    def break_after(self, n, up=True, silent=False):
        """So many more bytes that way (up: from who connects), and then nothing gets through until heal(): connections are cut and
        refused, or, when silent, taken and told nothing."""
        with self.lock:
            self.left, self.up, self.silent = n, up, silent

    def heal(self):
        """Connections to come work again; one that lost a byte never does."""
        with self.lock:
            self.left = self.up = self.silent = None

    def connect(self):
        return socket.create_connection(self.to)

    def _accept(self):
        while True:
            a, _ = self.listener.accept()
            with self.lock:
                cut = self.left == 0 and not self.silent
            try:
                b = None if cut else self.connect()
            except OSError:
                b = None
            if b is None:
                a.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
                a.close()
                continue
            for s in a, b:
                s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            lost = threading.Event()
            with self.lock:
                self.ends += [a, b]
            for x, y, up in (a, b, True), (b, a, False):
                threading.Thread(target=self._copy, args=(x, y, up, lost), daemon=True).start()

    def _let_through(self, data, up, lost):
        """What of the data still gets through."""
        with self.lock:
            n = len(data)
            if self.left is not None and (up == self.up or self.left == 0):
                n = min(n, self.left)
                self.left -= n
                if self.left == 0 and self.silent:
                    lost.set()
                elif self.left == 0:
                    for s in self.ends:
                        _shut(s, socket.SHUT_RD)
                    self.ends = []
        return data[:n]

    def _copy(self, x, y, up, lost):
        try:
            while data := x.recv(65536):
                data = b'' if lost.is_set() else self._let_through(data, up, lost)
                if data:
                    y.sendall(data)
        except OSError:
            pass
        if not lost.is_set():
            _shut(y, socket.SHUT_WR)


class Balancer(TcpProxy):
    """A load balancer without health checks.  `to` is a list, and a connection goes to the next address that accepts it."""

    def connect(self):
        for _ in range(len(self.to)):
            self.to = [*self.to[1:], self.to[0]]
            with contextlib.suppress(OSError):
                return socket.create_connection(self.to[0])
        return None


def _shut(s, how):
    try:
        s.shutdown(how)
    except OSError:
        pass
