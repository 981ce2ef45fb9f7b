#!/usr/bin/env python3
"""A removed key takes none of the relay's memory, and a write task that arrives twice is stored once.
scale: asan"""
import contextlib
import os
import socket
import struct
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs import peer
from kit.fs.relays import RelayClient
from kit.fs.servers import FsServer
from kit.process import TCP_ESTABLISHED, tcp_table
from kit.system import temp_dir
from kit.wait import PATIENCE_S, eventually, wait_for

o = arguments(__doc__)
EBUSY, EDENIED, ESTALE = -17, -24, -22  # needle/err.h
MIB, BUFFER_MIB = 1 << 20, 192  # for large requests


def new_client(kind=peer.KeyClient):
    path = os.path.join(temp_dir(), 'key')
    server.must('key', 'new', 'home', '-keyFile=' + path)
    return kind(path, server)


def remove(client):
    server.must('key', 'rm', 'home', f'{client.id:016x}')


def large_task(client):
    """The code of an ATTACH with data, or None if the gateway has no room for it."""
    result = client.send(peer.TASK, bytes(MIB))
    return None if result in (0, 503) else result[1]


def queued_bytes(ports):
    """In both directions, and at both ends, of the established TCP connections that have one of the ports."""
    total = 0
    for x in tcp_table():
        ends = {x.local_port, x.remote_port}
        if x.state == TCP_ESTABLISHED and server.peer_port in ends and ends & ports:
            total += x.queued_bytes
    return total


@contextlib.contextmanager
def unfinished_requests(client):
    """Waits until the gateway has read them.  Otherwise it might reject one of them instead of a later request."""
    ports = set()
    request = client.request(peer.TASK, bytes(8 * MIB - 1024))
    head = f'POST {client.route} HTTP/1.1\r\nHost: gateway\r\nContent-Length: {len(request)}\r\n\r\n'.encode()
    with contextlib.ExitStack() as stack:
        for _ in range(BUFFER_MIB // 8):
            connection = stack.enter_context(socket.create_connection((server.host, server.peer_port), PATIENCE_S))
            connection.sendall(head + request[:-1])
            ports.add(connection.getsockname()[1])
        wait_for('the gateway to read the requests', lambda: queued_bytes(ports) == 0)
        yield


def a_removed_key_takes_no_memory(c):
    removed, other = new_client(), new_client()
    with unfinished_requests(removed):
        c.ok('a key can fill the buffer', eventually(lambda: large_task(other) is None))
        remove(removed)
        c.ok('its removal frees it', eventually(lambda: large_task(other) == 0))
    with unfinished_requests(removed):
        c.equal('and it cannot fill it again', [large_task(other) for _ in range(10)], [0] * 10)
    c.equal('it is told why', large_task(removed), EDENIED)


def all_loops_share_the_memory(c):
    removed, other = new_client(RelayClient), new_client(RelayClient)
    with unfinished_requests(removed):
        c.ok('a relay asks for a pause', eventually(lambda: other.write(MIB)[0] == EBUSY))
        c.equal('the main loop has no room either', large_task(new_client()), None)
        remove(removed)
        c.ok('a removal frees it', eventually(lambda: other.write(MIB)[0] == 0))


def a_write_is_stored_once(c):
    client, head = new_client(), peer.message({1: 2, 4: 4})
    write = struct.pack('>H', len(head)) + head + bytes(8)
    window = client.send(peer.TASK, bytes(2))[2]
    c.equal('never without a window', client.send(peer.TASK, write)[1], ESTALE)
    request = client.request(peer.TASK, write, window)
    c.equal('and once with it', [client.post(request)[1] for _ in range(3)], [0, ESTALE, ESTALE])
    server.end()
    server.up().must('info', 'home')
    _, code, window, _ = client.post(request)
    c.equal('also after a restart', code, ESTALE)
    c.equal('while a new attempt succeeds', client.send(peer.TASK, write, window)[1], 0)


checks = Checks()
with FsServer(o.dfs, ['-fs.loops=3']).up() as server:
    server.create('home')
    run_cases(checks, [a_removed_key_takes_no_memory, all_loops_share_the_memory, a_write_is_stored_once])
checks.done()
