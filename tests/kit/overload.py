"""Clients that offer a load whatever becomes of it, as SDKs do: with a timeout, and three attempts with backoff."""
import contextlib
import dataclasses
import heapq
import itertools
import random
import selectors
import socket
import time

ATTEMPTS = 3


def request_text(address, method, path, body=b'', headers=()):
    lines = [f'{method} {path} HTTP/1.1', f'Host: {address}', f'Content-Length: {len(body)}', 'Connection: close', *headers]
    return '\r\n'.join([*lines, '', '']).encode() + body


@dataclasses.dataclass
class Request:
    text: bytes
    due: float
    attempts: int = 0
    sent: int = 0
    start: bytes = b''  # of what the last attempt has received
    took_s: float = float('inf')  # until it has succeeded

    @property
    def is_served(self):
        return self.took_s != float('inf')


class OpenLoad:
    """One thread runs all requests, each attempt on a connection of its own."""

    def __init__(self, address, timeout_s=5):
        host, port = address.rsplit(':', 1)
        self.address, self.timeout_s, self.rng = (host, int(port)), timeout_s, random.Random(1)
        self.selector, self.events, self.order, self.unfinished = selectors.DefaultSelector(), [], itertools.count(), 0
        self.began = time.monotonic()

    def at(self, due, action):
        heapq.heappush(self.events, (due, next(self.order), action))

    def offer(self, make_text, per_s, from_s, to_s):
        """Plans requests for that time after the creation of the load, and returns them."""
        requests = [Request(make_text(), self.began + from_s + i / per_s) for i in range(round((to_s - from_s) * per_s))]
        for request in requests:
            self.at(request.due, lambda request=request: self.attempt(request))
        self.unfinished += len(requests)
        return requests

    def attempt(self, request):
        link = socket.socket()
        link.setblocking(False)
        link.connect_ex(self.address)
        request.attempts, request.sent, request.start = request.attempts + 1, 0, b''
        self.selector.register(link, selectors.EVENT_WRITE, request)
        self.at(time.monotonic() + self.timeout_s, lambda: link.fileno() == -1 or self.end(link, request, False))

    def end(self, link, request, is_served):
        self.selector.unregister(link)
        link.close()
        if is_served:
            request.took_s = time.monotonic() - request.due
        if is_served or request.attempts == ATTEMPTS:
            self.unfinished -= 1
        else:
            self.at(time.monotonic() + self.rng.uniform(0, request.attempts), lambda: self.attempt(request))

    def transfer(self, link, request):
        if request.sent < len(request.text):
            request.sent += link.send(memoryview(request.text)[request.sent:])
            if request.sent == len(request.text):
                self.selector.modify(link, selectors.EVENT_READ, request)
        elif data := link.recv(1 << 18):
            request.start += data[:8192 - len(request.start)]
        else:
            self.end(link, request, b'HTTP/1.1 20' in request.start)

    def run(self):
        """Returns when every request has succeeded, or has failed for the last time."""
        with self.selector:
            while self.unfinished:
                for key, _ in self.selector.select(self.events[0][0] - time.monotonic()):
                    try:
                        with contextlib.suppress(BlockingIOError):
                            self.transfer(key.fileobj, key.data)
                    except OSError:
                        self.end(key.fileobj, key.data, False)
                while self.events and self.events[0][0] <= time.monotonic():
                    heapq.heappop(self.events)[2]()
