#!/usr/bin/env python3
"""A client that takes a large blob slowly, as a gateway does for a limited tenant, costs the disk little more than the blob, although
the page cache keeps none of it.
sim: yes"""
import os
import socket
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.s3.client import MIB, read_response
from kit.s3.servers import S3Server

o = arguments(__doc__)
BLOB = os.urandom(4 * MIB)


def a_full_socket_causes_no_reads(c):
    assigned = s.assign('')
    host, port = assigned['url'].split(':')
    c.equal('the upload', ask(assigned['url'], '/' + assigned['fid'], 'PUT', BLOB)[0], 201)
    disk.set_capacity(1, 100 * MIB)
    with socket.create_connection((host, int(port))) as connection:
        connection.sendall(f'GET /{assigned["fid"]} HTTP/1.1\r\nHost: x\r\n\r\n'.encode())
        time.sleep(1)
        before = disk.read_bytes()
        time.sleep(3)
        c.ok('only probes while the client takes nothing', disk.read_bytes() - before < MIB / 10, disk.read_bytes() - before)
        c.ok('it gets the blob afterwards', read_response(connection).body == BLOB)
    c.ok('which has come from the disk', 0 < disk.read_bytes() - before < 2 * len(BLOB), disk.read_bytes() - before)


checks = Checks()
s = S3Server(o.dfs)
disk = simulation.disk_at(s.directory)
with s.up():
    run_cases(checks, [a_full_socket_causes_no_reads])
checks.done()
