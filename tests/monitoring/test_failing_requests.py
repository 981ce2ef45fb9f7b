#!/usr/bin/env python3
"""A volume server or gateway that fails most valid requests for ten seconds is a finding, which ends when the failures do.
sim: yes"""
import contextlib
import os
import pathlib
import socket
import struct
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, pace
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.s3.servers import S3Gateway
from kit.system import run, temp_dir

PERIOD_S = 0.4
CONTENT = b'intact!\n' * 32768


def findings(s):
    """{server: text}."""
    return {f['Server']: f['What'] for f in s.ask_leader('/cluster/health')['Findings'] if f['Kind'] == 'failing_requests'}


def repeat(s, seconds, *requests):
    """Sends the requests again and again, and returns the findings at the end."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for request in requests:
            with contextlib.suppress(nbd.RequestFailed, OSError):
                request()
        time.sleep(PERIOD_S)
    return findings(s)


def writes_that_fail_among_reads_that_succeed(c):
    with ReplicaCluster(o.dfs).up() as s:
        fid, (server, peer) = s.put(b'x'), s.volume_nodes
        requests = [lambda: server.write(fid, b'y'), lambda: server.read(fid), lambda: server.read(fid)]
        s.converge()
        peer.kill()
        c.equal('no finding at first', repeat(s, 8, *requests), {})
        found = repeat(s, 6, *requests)
        c.equal('then it names the server', list(found), [server.volume])
        c.ok('and the error', all('writes. The most frequent error: status 50' in x and 'reads' not in x for x in found.values()), found)
        peer.start()
        s.wait('a write', lambda: server.write(fid, b'z') == 201)
        c.equal('it ends with the failures', repeat(s, 5, *requests), {})


def requests_that_are_at_fault_themselves(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway:
        server, s3 = s.volume_nodes[0], gateway.client()
        sealed, fid = s.put(b'x', '000', 'collection=sealed'), s.put(b'x', '000')
        s3.create_bucket('small')
        gateway.must('s3', 'bucket', 'small', '-quota=1k')
        s.wait('the seal', lambda: run([o.dfs, 'volume', 'seal', '-master=' + s.masters, str(volume_of(sealed))])[0] == 0)
        statuses = []
        requests = [lambda: server.write(sealed, b'y'), lambda: server.write('99,01637037d6', b'y'),
                    lambda: server.write(fid[:-8] + '00000000', b'y'), lambda: s3.put('small', 'x', bytes(2000)).status,
                    lambda: s3.put('absent', 'x', b'x', torrent='').status]
        c.equal('no finding', repeat(s, 14, lambda: statuses.extend(request() for request in requests)), {})
        c.ok('although all were rejected', min(statuses) >= 400 and max(statuses) >= 500, set(statuses))


def slow_clients_that_leave(c):
    with ReplicaCluster(o.dfs).up() as s:
        fids, (server, peer) = [s.put(b'x') for _ in range(3)], s.volume_nodes
        s.converge()
        host, port = server.volume.split(':')
        clients = [socket.create_connection((host, int(port))) for _ in fids]
        for client, fid in zip(clients, fids):
            client.sendall(f'PUT /{fid} HTTP/1.1\r\nHost: x\r\nContent-Length: 13\r\n\r\n'.encode())
        for _ in range(12):
            time.sleep(1)
            for client in clients:
                client.sendall(b'y')
        peer.freeze()  # for a moment, so that the clients leave before the response
        for client in clients:
            client.sendall(b'y')
        time.sleep(0.1)
        for client in clients:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
            client.close()
        time.sleep(0.1)
        peer.thaw()
        c.equal('the time that they took to send is not held against the server', repeat(s, 2.5), {})


def corrupt(server):
    for path in server.dats().values():
        path.write_bytes(path.read_bytes().replace(b'intact!\n', b'damaged\n'))


def keyed_mount(s, key_file):
    """Its contents pass through the gateway."""
    s.extras.append(mount := DrivenMount(s, 'team', {'MOUNT_KEY_FILE': key_file}))
    mount.up()
    return mount.connect()


def read_file(calls):
    with calls.opened('file', os.O_RDONLY):
        calls.read()


def reads_through_every_gateway(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        server, key_file = s.volume_nodes[0], str(pathlib.Path(temp_dir(), 'team.key'))
        s3, fs, disks = S3Gateway(o.dfs, s.masters, ['-partitions=1']), FsGateway(o.dfs, s.masters), nbd.Gateway(o.dfs, s.masters)
        s.extras += [s3.up(), fs.up(), disks.start()]
        s3.client().create_bucket('photos')
        s3.client().put('photos', 'x', CONTENT).must()
        fs.create('team')
        fs.must('key', 'new', 'team', f'-keyFile={key_file}')
        with (calls := keyed_mount(s, key_file)).opened('file', os.O_WRONLY | os.O_CREAT):
            calls.write(CONTENT)
        nbd.Disks(o.dfs, s.masters).create('disk')
        with disks.attach('disk') as disk:
            disk.write(0, CONTENT)
            disk.disconnect()
        disks.end()
        server.end()
        corrupt(server)
        server.start().wait_loaded()
        disk, client, calls = disks.start().attach('disk'), s3.client(), keyed_mount(s, key_file)
        found = repeat(s, 14, lambda: client.get('photos', 'x'), lambda: disk.read(0, 4096), lambda: read_file(calls))
        for kind in 'S3', 'NBD', 'file system':
            c.ok(f'the {kind} gateway', any(x.startswith(f'The {kind} gateway ') and 'reads. The most' in x for x in found.values()), found)
        c.equal('the findings end when the requests do', repeat(s, 8), {})


o = arguments(__doc__)
checks = Checks()
pace.economize()
run_cases(checks, [writes_that_fail_among_reads_that_succeed, requests_that_are_at_fault_themselves, slow_clients_that_leave,
                   reads_through_every_gateway])
checks.done()
