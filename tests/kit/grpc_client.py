"""A small gRPC client in pure Python, so that it can run in the simulation.  Messages are put together by hand, without generated code.
kit.grpcio has the same interface on an independent implementation."""
import contextlib
import enum
import glob
import os
import socket
import struct
import sys
import threading
import time
import urllib.parse

from kit import proofs
from kit.system import venv_with
from kit.wait import PATIENCE_S, wait_for

HPACK_VERSION = '4.2.0'
sys.path += glob.glob(os.path.join(venv_with('hpack', 'hpack', HPACK_VERSION), 'lib', 'python*', 'site-packages'))
import hpack  # noqa: E402

MASTER, VOLUME = '/master_pb.Seaweed/', '/volume_server_pb.VolumeServer/'
Code = enum.Enum('Code', """OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS PERMISSION_DENIED
    RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED OUT_OF_RANGE UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS UNAUTHENTICATED""", start=0)

# RFC 9113
PREFACE = b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = 0, 1, 3, 4, 6, 7, 8, 9
END_STREAM, ACK, END_HEADERS = 1, 1, 4
MAX_CONCURRENT_STREAMS, INITIAL_WINDOW_SIZE = 3, 4
REFUSED_STREAM, CANCEL = 7, 8
DEFAULT_WINDOW, LARGEST_WINDOW, LARGEST_FRAME = 65535, (1 << 31) - 1, 16384


def varint(n):
    out = b''
    while n > 127:
        out += bytes([n & 127 | 128])
        n >>= 7
    return out + bytes([n])


def message(fields):
    """{number: int, text, bytes, or a list of them} as protobuf has it."""
    out = b''
    for number, values in fields.items():
        for v in values if isinstance(values, list) else [values]:
            if isinstance(v, int):
                out += varint(number << 3) + varint(v)
            else:
                v = v.encode() if isinstance(v, str) else v
                out += varint(number << 3 | 2) + varint(len(v)) + v
    return out


def fields_of(data):
    """{number: [its values]}: ints, and bytes for all else."""
    out, i = {}, 0

    def number():
        nonlocal i
        n = shift = 0
        while True:
            b = data[i]
            i += 1
            n |= (b & 127) << shift
            shift += 7
            if b < 128:
                return n
    while i < len(data):
        key = number()
        kind = key & 7
        if kind == 0:
            v = number()
        else:
            size = number() if kind == 2 else {1: 8, 5: 4}[kind]
            v, i = data[i:i + size], i + size
        out.setdefault(key >> 3, []).append(v)
    return out


def frame(kind, flags, stream_id, payload=b''):
    return struct.pack('>IBI', len(payload) << 8 | kind, flags, stream_id) + payload


class RpcError(Exception):
    def code(self):
        return self.args[0]

    def details(self):
        return self.args[1]


class Call:
    """A call in progress.  Iterating gives its responses, and raises RpcError if it ends with another code than OK."""

    def __init__(self, connection, headers, timeout):
        self.connection, self.headers, self.deadline = connection, headers, time.monotonic() + timeout
        self.changed = threading.Condition(connection.lock)
        self.stream_id, self.window_change, self.unsent, self.has_all_requests, self.has_sent_all = 0, 0, bytearray(), False, False
        self.received, self.last_headers, self.status = bytearray(), {}, None

    def send(self, requests):
        for request in requests:
            with self.changed:
                if self.status:
                    return
                self.unsent += struct.pack('>BI', 0, len(request)) + request
                self.connection.has_work.notify()
        with self.changed:
            self.has_all_requests = True
            self.connection.has_work.notify()

    def end(self, code, details):
        """The first status counts."""
        with self.changed:
            self.status = self.status or (code, details)
            self.changed.notify_all()
            self.connection.has_work.notify()

    def cancel(self):
        self.end(Code.CANCELLED, 'cancelled by the client')

    def response_end(self):
        """The offset where the first response ends, or 0 if it is incomplete."""
        end = 5 + int.from_bytes(self.received[1:5], 'big')
        return end if end <= len(self.received) else 0

    def __iter__(self):
        return self

    def __next__(self):
        with self.changed:
            self.changed.wait_for(lambda: self.response_end() or self.status)
            if end := self.response_end():
                response = bytes(self.received[5:end])
                del self.received[:end]
                return response
        raise StopIteration if self.code() == Code.OK else RpcError(*self.status)

    def code(self):
        """Waits for the end of the call, as do the methods below."""
        with self.changed:
            return self.changed.wait_for(lambda: self.status)[0]

    def details(self):
        self.code()
        return self.status[1]

    def trailing_metadata(self):
        self.code()
        return self.last_headers

    def result(self):
        """The only response."""
        if self.code() != Code.OK:
            raise RpcError(*self.status)
        assert self.response_end() == len(self.received) > 0, 'a unary call has exactly one response'
        return bytes(self.received[5:])


class Connection:
    """An HTTP/2 connection, with one thread that reads and one that writes.  It announces the largest window and never extends it."""

    def __init__(self, addr):
        self.lock = threading.RLock()
        self.has_work, self.greeted = threading.Condition(self.lock), threading.Event()
        self.calls, self.streams, self.next_id, self.is_open, self.takes_calls = [], {}, 1, True, True
        self.settings, self.window = {MAX_CONCURRENT_STREAMS: 100, INITIAL_WINDOW_SIZE: DEFAULT_WINDOW}, DEFAULT_WINDOW
        self.encoder, self.decoder, self.header_block, self.header_flags = hpack.Encoder(), hpack.Decoder(), b'', 0
        self.output = [PREFACE, frame(SETTINGS, 0, 0, struct.pack('>HI', INITIAL_WINDOW_SIZE, LARGEST_WINDOW)),
                       frame(WINDOW_UPDATE, 0, 0, struct.pack('>I', LARGEST_WINDOW - DEFAULT_WINDOW))]
        host, _, port = addr.rpartition(':')
        try:
            self.socket = socket.create_connection((host.strip('[]'), int(port)), PATIENCE_S)
        except OSError:
            self.is_open = self.takes_calls = False
            return
        self.socket.settimeout(None)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for loop in self.read, self.write:
            threading.Thread(target=loop, daemon=True).start()

    def close(self, code=Code.UNAVAILABLE):
        with self.lock:
            if self.is_open:
                with contextlib.suppress(OSError):
                    self.socket.shutdown(socket.SHUT_RDWR)
            self.is_open = self.takes_calls = False
            for call in self.calls:
                call.end(code, 'the connection is closed')
            self.has_work.notify()
        self.greeted.set()

    def add(self, call):
        with self.lock:
            self.calls.append(call)
            self.has_work.notify()
            if not self.is_open:
                self.close()

    def advance(self, call):
        """Queues the frames of a call that the server's limits allow now."""
        if time.monotonic() >= call.deadline:
            call.end(Code.DEADLINE_EXCEEDED, 'Deadline Exceeded')
        if call.status:
            self.calls.remove(call)
            if self.streams.pop(call.stream_id, None):
                self.output.append(frame(RST_STREAM, 0, call.stream_id, struct.pack('>I', CANCEL)))
            return
        if not call.stream_id:
            if len(self.streams) >= self.settings[MAX_CONCURRENT_STREAMS]:
                return
            call.stream_id, self.next_id = self.next_id, self.next_id + 2
            self.streams[call.stream_id] = call
            self.output.append(frame(HEADERS, END_HEADERS, call.stream_id, self.encoder.encode(call.headers, huffman=False)))
        while not call.has_sent_all:
            size = max(0, min(len(call.unsent), LARGEST_FRAME, self.window, self.settings[INITIAL_WINDOW_SIZE] + call.window_change))
            call.has_sent_all = call.has_all_requests and size == len(call.unsent)
            if not size and not call.has_sent_all:
                return
            self.output.append(frame(DATA, END_STREAM if call.has_sent_all else 0, call.stream_id, call.unsent[:size]))
            del call.unsent[:size]
            self.window -= size
            call.window_change -= size

    def write(self):
        with self.socket, contextlib.suppress(OSError):
            while True:
                with self.lock:
                    if not self.is_open:
                        return
                    for call in self.calls[:]:
                        self.advance(call)
                    output, self.output = b''.join(self.output), []
                    if not output:
                        self.has_work.wait(min(x.deadline for x in self.calls) - time.monotonic() if self.calls else None)
                        continue
                self.socket.sendall(output)

    def read(self):
        try:
            with contextlib.suppress(OSError), self.socket.makefile('rb') as source:
                while len(head := source.read(9)) == 9:
                    size_and_kind, flags, stream_id = struct.unpack('>IBI', head)
                    if len(payload := source.read(size_and_kind >> 8)) < size_and_kind >> 8:
                        break
                    with self.lock:
                        self.receive(size_and_kind & 255, flags, self.streams.get(stream_id), stream_id, payload)
        finally:
            self.close()

    def receive(self, kind, flags, call, stream_id, payload):
        """Neither dfs nor SeaweedFS sends padding or priorities."""
        number = int.from_bytes(payload[:4], 'big')
        if kind == DATA and call and not call.status:
            call.received += payload
            call.changed.notify_all()
            return
        if kind in (HEADERS, CONTINUATION):
            self.header_block += payload
            self.header_flags |= flags
            if flags & END_HEADERS:
                self.receive_headers(call)
        elif kind == RST_STREAM and call:
            del self.streams[stream_id]
            call.end({REFUSED_STREAM: Code.UNAVAILABLE, CANCEL: Code.CANCELLED}.get(number, Code.INTERNAL), f'reset with code {number}')
        elif kind == SETTINGS and not flags & ACK:
            self.settings.update(struct.iter_unpack('>HI', payload))
            self.output.append(frame(SETTINGS, ACK, 0))
            self.greeted.set()
        elif kind == PING and not flags & ACK:
            self.output.append(frame(PING, ACK, 0, payload))
        elif kind == GOAWAY:
            self.takes_calls = False
            for x in self.calls:
                if not 0 < x.stream_id <= number:
                    x.end(Code.UNAVAILABLE, 'the server is going away')
        elif kind == WINDOW_UPDATE and call:
            call.window_change += number
        elif kind == WINDOW_UPDATE and not stream_id:
            self.window += number
        self.has_work.notify()

    def receive_headers(self, call):
        headers = {name.decode(): value.decode(errors='replace') for name, value in self.decoder.decode(self.header_block, raw=True)}
        if call and self.header_flags & END_STREAM:
            if call.has_sent_all:
                del self.streams[call.stream_id]
            call.last_headers = headers
            call.end(Code(int(headers.get('grpc-status', Code.UNKNOWN.value))), urllib.parse.unquote(headers.get('grpc-message', '')))
        self.header_block, self.header_flags = b'', 0


class Peer:
    """A client of one port, with a connection of its own.  It waits until the port responds.  A later call reconnects if necessary."""

    def __init__(self, addr):
        self.addr = addr
        wait_for(f'gRPC at {addr}', self.connect)

    def connect(self):
        self.connection = Connection(self.addr)
        return self.connection.is_open and self.connection.greeted.wait(PATIENCE_S) and self.connection.is_open

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.connection.close(Code.CANCELLED)

    def with_proof(self, path, metadata):
        """Adds a proof of the cluster key, unless the caller has one of its own, or it would need TLS."""
        metadata = list(metadata or ())
        if proofs.HEADER in dict(metadata) or proofs.is_remote(self.addr) or not (key := proofs.key_at(self.addr)):
            return metadata
        return [*metadata, *proofs.header(key, self.addr, 'gRPC', path).items()]

    def new_call(self, path, timeout=PATIENCE_S, metadata=None):
        if not self.connection.takes_calls:
            self.connection = Connection(self.addr)
        headers = [(':method', 'POST'), (':scheme', 'http'), (':path', path), (':authority', self.addr), ('te', 'trailers'),
                   ('content-type', 'application/grpc'), ('grpc-timeout', f'{int(timeout * 1000)}m'), *self.with_proof(path, metadata)]
        return Call(self.connection, headers, timeout)

    def begin(self, path, request=b'', **more):
        """Starts a call with one request.  `more` may be a timeout in seconds, and metadata as a list of pairs."""
        call = self.new_call(path, **more)
        call.send([request])
        call.connection.add(call)
        return call

    def stream(self, path, requests, **more):
        """Starts a call whose requests come from an iterator, which may block."""
        call = self.new_call(path, **more)
        call.connection.add(call)
        threading.Thread(target=call.send, args=(requests,), daemon=True).start()
        return call

    def unary(self, path, request=b'', **more):
        """Returns the fields of the response, or raises RpcError."""
        return fields_of(self.begin(path, request, **more).result())

    def code(self, path, request=b'', **more):
        return self.begin(path, request, **more).code()

    def many(self, path, request, n):
        """Makes n calls at once, and returns their codes."""
        return [x.code() for x in [self.begin(path, request) for _ in range(n)]]


def mark(server, volume_id, how, deletes=False):
    with Peer(f'{server.host}:{server.grpc}') as peer:
        peer.unary(VOLUME + 'VolumeMark' + how, message({1: volume_id, 3: 1} if deletes else {1: volume_id}))
