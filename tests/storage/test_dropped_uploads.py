#!/usr/bin/env python3
"""A client that closes only its sending side gets 503 if its upload is dropped from the queue of a busy disk.
sim: yes"""
import contextlib
import os
import socket
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.overload import request_text

o = arguments(__doc__)
c = Checks()
if not simulation.ACTIVE:
    c.skip_all('only simulated disks have a capacity')
UPLOADS, BODY = 24, bytes(300 << 10)  # more than -dirtyMB
SEEK_MS, BYTES_PER_S = 10, 1 << 20
PAUSE_S = 0.5  # a body that pauses for so long is admitted again when it is complete


def status_line(connection):
    with contextlib.suppress(ConnectionResetError):
        return connection.recv(12, socket.MSG_WAITALL).decode()
    return 'a reset'


with ReplicaCluster(o.dfs, servers=1, server_options=['-dirtyMB=4']) as s, contextlib.ExitStack() as stack:
    node, = s.volume_nodes
    disk = simulation.disk_at(node.data)
    first = s.up().put(b'first', '000', f'count={UPLOADS + 1}')
    uploads = {f'{first}_{i + 1}': stack.enter_context(socket.create_connection((node.host, node.port))) for i in range(UPLOADS)}
    for fid, connection in uploads.items():
        connection.sendall(request_text(node.volume, 'PUT', f'/{fid}', BODY)[:-1])
        time.sleep(PAUSE_S)
    disk.set_capacity(SEEK_MS, BYTES_PER_S)
    for connection in uploads.values():
        connection.sendall(BODY[-1:])
        connection.shutdown(socket.SHUT_WR)
    lines = {fid: status_line(connection) for fid, connection in uploads.items()}
    disk.set_capacity(SEEK_MS, 0)
    c.equal('every client gets a response', set(lines.values()), {'HTTP/1.1 201', 'HTTP/1.1 503'})
    c.equal('the dropped uploads are not stored', {node.read(fid) == 404 for fid, line in lines.items() if '201' not in line}, {True})
    c.equal('they have left the queue', node.write(first, BODY), 201)
c.done()
