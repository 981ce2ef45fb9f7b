#!/usr/bin/env python3
"""A holder of the key on a server's own machine that resets its connection is not reported as a stranger.  It runs in real time, because
only the kernel forgets the other end of such a socket.
tier: quick"""
import os
import socket
import struct
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask, metric
from kit.keys import proof
from kit.security.founding import Machines
from kit.security.machines import key_of

TARGET = '/cluster/key?action=status'
o = arguments(__doc__)
c = Checks()


def send_and_reset(address, headers):
    host, port = address.rsplit(':', 1)
    lines = [f'POST {TARGET} HTTP/1.1', f'Host: {address}', 'Content-Length: 0', *(f'{name}: {value}' for name, value in headers.items())]
    with socket.create_connection((host, int(port))) as connection:
        connection.sendall(('\r\n'.join(lines) + '\r\n\r\n').encode())
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))


with Machines(o.dfs, 1).up() as s:
    node, = s.nodes
    good = proof(key_of(node).keys[0].hex(), node.master, 'POST', TARGET)
    s.wait('that the proof is accepted', lambda: ask(node.master, TARGET, 'POST', b'', good)[0] == 200)
    node.freeze()
    send_and_reset(node.master, good)
    send_and_reset(node.master, proof('00' * 32, node.master, 'POST', TARGET))
    node.thaw()
    s.wait('a rejection', lambda: metric(node.master, 'dfs_master_gate_refused_total'))
    c.equal('only the wrong key is counted', metric(node.master, 'dfs_master_gate_refused_total'), 1)
    node.end()
    c.ok('and logged', "is not this cluster's key" in node.log_text(), node.log_text())
c.done()
