"""Requests to a gateway's peer port with the key of a file system, also those that no mount sends.  gateway/map/peer/DESIGN.md has
the format, and net/pb/fs.proto the numbers of the fields."""
import contextlib
import ctypes
import ctypes.util
import os
import pathlib
import re
import struct

from kit.client import Client, NoResponse

CALL, OPEN_SESSION, HEARTBEAT, OFFER, RESULT, NOT_HOLDER, CHALLENGE, NO_ROOM, PING, MARK, TASK, LOCATE = range(1, 13)
ADMIT = 15
KEY_VERSION, TAG_BYTES = 0x8001, 16
ENTRY = struct.Struct('>BBBBIQQ')
sodium = ctypes.CDLL(ctypes.util.find_library('sodium'))
size = ctypes.c_ulonglong
LABEL = re.compile(rb'dfsM\0\0\0\x01.{1,3}?[\x24\x50]\0[\x01\x02]..(.{32})', re.DOTALL)  # finds the secrets in a volume
RELEASE = {400: b'0.9.0'}  # of the sender of a Call
REGISTRATION = {50: 1, 130: 1}  # the Register of a mount


def varint(n):
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def message(fields):
    """Encodes {number: value}.  A value is an int, bytes, a dict, or (width, int) for a fixed-size number."""
    out = b''
    for number, value in fields.items():
        if isinstance(value, int):
            out += varint(number << 3) + varint(value)
        elif isinstance(value, tuple):
            out += varint(number << 3 | (1 if value[0] == 8 else 5)) + value[1].to_bytes(value[0], 'little')
        else:
            data = message(value) if isinstance(value, dict) else value
            out += varint(number << 3 | 2) + varint(len(data)) + data
    return out


def fields_of(data):
    """The reverse, which leaves nested messages as bytes, and keeps the last value of a repeated field."""
    fields, at = {}, 0

    def number():
        nonlocal at
        at += 1
        return data[at - 1] if data[at - 1] < 128 else data[at - 1] & 127 | number() << 7
    while at < len(data):
        tag = number()
        if tag & 7 == 0:
            fields[tag >> 3] = number()
            continue
        n = number() if tag & 7 == 2 else 8 if tag & 7 == 1 else 4
        value, at = data[at:at + n], at + n
        fields[tag >> 3] = value if tag & 7 == 2 else (n, int.from_bytes(value, 'little'))
    return fields


def body_nonce(header):
    return bytes([header[16] ^ 1]) + header[17:40]


def ask_plainly(address, method, path, body=None, proves=False):
    """(status, body), without the certificates of a secured cluster.  The status is 0 if nothing responds."""
    with contextlib.closing(Client(address)) as client, contextlib.suppress(NoResponse):
        client.tls = None
        return (client if proves else client.send)(method, path, body, {})[::2]
    return 0, b''


class KeyClient:
    """A test may change `id`, `partition` and `version`."""
    route, has_cluster_key = '/partitions', False

    def __init__(self, key_file, gateway):
        lines = dict(x.split(' = ') for x in pathlib.Path(key_file).read_text().splitlines() if not x.startswith('#'))
        self.id, self.partition, self.secret = int(lines['id'], 16), int(lines['partition']), bytes.fromhex(lines['secret'])
        self.address, self.version = f'{gateway.host}:{gateway.peer_port}', KEY_VERSION

    def seal(self, text, header, nonce):
        out = ctypes.create_string_buffer(len(text) + TAG_BYTES)
        sodium.crypto_aead_xchacha20poly1305_ietf_encrypt(out, None, text, size(len(text)), header, size(len(header)), None, nonce, self.secret)
        return out.raw

    def request(self, kind, payload=b'', counter=0, copies=1):
        entry = b''.join(ENTRY.pack(kind, 0, i, 0, len(payload), 0, counter) + payload for i in range(copies))
        header = struct.pack('>HHIQ', self.version, self.partition, len(entry), self.id) + os.urandom(24)
        return header + self.seal(b'', header, header[16:]) + self.seal(entry, header, body_nonce(header))

    def send(self, kind, payload=b'', counter=0, copies=1):
        return self.post(self.request(kind, payload, counter, copies))

    def post(self, request):
        """(kind, code, counter, payload) of the response's first entry, or the HTTP status if that is not 200."""
        status, body = ask_plainly(self.address, 'POST', self.route, request, proves=self.has_cluster_key)
        if status != 200:
            return status
        sealed, associated = body[56:], body[:40] + request[16:40]
        out = ctypes.create_string_buffer(len(sealed) - TAG_BYTES)
        assert sodium.crypto_aead_xchacha20poly1305_ietf_decrypt(out, None, None, sealed, size(len(sealed)), associated, size(len(associated)),
                                                                 body_nonce(body), self.secret) == 0
        kind, code, _, _, length, _, counter = ENTRY.unpack_from(out.raw)
        return kind, -code, counter, out.raw[ENTRY.size:ENTRY.size + length]

    def task(self, fields, data=b''):
        """(code, payload)."""
        head = message(fields)
        return self.send(TASK, struct.pack('>H', len(head)) + head + data, self.window() if data else 0)[1::2]

    def window(self):
        """The one that a task with an effect must name."""
        return self.send(TASK)[2]

    def call(self, fields):
        """The fields of the Result."""
        _, code, _, result = self.send(CALL, message({**fields, **RELEASE}))
        assert code == 0, code
        return fields_of(result)

    def open_session(self):
        """Returns the code."""
        return self.send(OPEN_SESSION, counter=self.send(OPEN_SESSION)[2])[1]


class SecretClient(KeyClient):
    """Has the secret of the service, as a command does."""
    has_cluster_key = True

    def __init__(self, secret, gateway):
        self.id, self.partition, self.secret = 0, 0, secret
        self.address, self.version = f'{gateway.host}:{gateway.peer_port}', 1
