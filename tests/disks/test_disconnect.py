#!/usr/bin/env python3
"""The requests that precede NBD_CMD_DISC are carried out, however the client then ends its connection.  Without it they are dropped.
sim: yes"""
import os
import socket
import struct
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd
from kit.checks import Checks, arguments, run_cases
from kit.nbd import Disks, Gateway
from kit.node import Server
from kit.wait import eventually

WRITES, BYTES = 1100, 64  # more than the gateway takes from a connection at a time, and the rest fits in the socket


def header(command, offset=0, length=0):
    return struct.pack('>IHHQQI', nbd.REQUEST_MAGIC, 0, command, 1, offset, length)


def queue_writes(gateway, name, end):
    """They wait, because the cluster is stopped."""
    disks.create(name)
    client = gateway.connect(name)
    server.freeze()
    client.send(b''.join(header(nbd.WRITE, i * BYTES, BYTES) + b'x' * BYTES for i in range(WRITES)) + end)
    return client


def stored(client):
    return client.read(0, WRITES * BYTES).count(b'x') // BYTES


def a_client_that_shuts_down_sending(c, gateway, name):
    with queue_writes(gateway, name, header(nbd.DISC)) as client:
        client.socket.shutdown(socket.SHUT_WR)
        with gateway.connect(name) as successor:
            successor.submit(nbd.WRITE, (WRITES - 1) * BYTES, data=b'y' * BYTES)
            server.thaw()
            c.equal('gets every reply', len(client.read_until_closed()), 16 * WRITES)
            c.equal('and its successor writes last', (successor.reply().error, stored(successor)), (0, WRITES - 1))


def a_client_that_closes(c, gateway, name):
    queue_writes(gateway, name, header(nbd.DISC)).close()
    with gateway.connect(name) as successor:
        server.thaw()
        c.ok('has every write stored', eventually(lambda: stored(successor) == WRITES))


def a_client_that_does_not_disconnect(c, gateway, name):
    """The payload of its last write looks like a disconnect."""
    queue_writes(gateway, name, header(nbd.WRITE, 1 << 20, 28) + header(nbd.DISC)).close()
    with gateway.connect(name) as successor:
        server.thaw()
        successor.write(2 << 20, b'after all that was submitted')
        c.equal('loses the writes that were not read', successor.read((WRITES - 1) * BYTES, 1), b'\0')


o = arguments(__doc__)
checks = Checks()
server = Server(o.dfs)
disks = Disks(o.dfs, server.master)
with Gateway(o.dfs, server.master).start() as tcp, Gateway(o.dfs, server.master, unix=True).start() as local:
    run_cases(checks, [(case, gateway, f'{case.__name__}-{n}') for n, gateway in enumerate([tcp, local])
                       for case in (a_client_that_shuts_down_sending, a_client_that_closes, a_client_that_does_not_disconnect)])
    checks.equal('the gateways stop cleanly', (tcp.end(), local.end()), (0, 0))
checks.equal('the server stops cleanly', server.end(), 0)
checks.done()
