#!/usr/bin/env python3
"""Tests the multiplexed connection that carries small replicated writes: a batch in which some writes fail or wait, access control and limits
for each channel, shutdown, a peer that is killed under load, and a peer that changes between this program and the last release.
scale: asan"""
import concurrent.futures
import itertools
import os
import socket
import struct
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, Client, ask
from kit.cluster import ReplicaCluster
from kit.node import Server
from kit.release import released_program
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
OLD = released_program()
OPEN, DATA, CLOSE, RESET, DECLINE = range(1, 6)
OFFER = b'keep-alive, dfs-mux'
WRITERS = 12


def replicated_write(fid, data, headers=''):
    return f'PUT /{fid}?type=replicate HTTP/1.1\r\nHost: a\r\nContent-Length: {len(data)}\r\n{headers}\r\n'.encode() + data


def frame(channel, kind, payload=b''):
    return struct.pack('>IHH', channel, kind, len(payload)) + payload


class Mux:
    """A connection whose first request offers multiplexing."""

    def __init__(self, address, request, offer=OFFER):
        host, port = address.split(':')
        self.socket = socket.create_connection((host, int(port)), PATIENCE_S)
        self.input = self.socket.makefile('rb')
        self.socket.sendall(request.replace(b'Host: a', b'Host: a\r\nConnection: ' + offer))
        head = list(iter(self.input.readline, b'\r\n'))
        self.input.read(next(int(line[15:]) for line in head if line.startswith(b'Content-Length:')))
        self.accepted = b'Connection: %s\r\n' % OFFER in head

    def send(self, requests):
        """Opens a channel for each of {channel: request}, in one batch."""
        self.socket.sendall(b''.join(frame(channel, OPEN) + frame(channel, DATA, request) for channel, request in requests.items()))

    def outcomes(self, *channels):
        """{channel: the HTTP status in its next frame, or that frame's type}."""
        found = {}
        while len(found) < len(channels):
            channel, kind, length = struct.unpack('>IHH', self.input.read(8))
            payload = self.input.read(length)
            if channel in channels:
                found.setdefault(channel, int(payload[9:12]) if kind == DATA else kind)
        return found

    def is_closed(self):
        try:
            self.input.read()
        except ConnectionResetError:
            pass
        except TimeoutError:
            return False
        return True


def new_fids(server, count):
    server.wait('an id', lambda: 'fid' in server.assign())
    return [server.assign()['fid'] for _ in range(count)]


def each_write_of_a_batch_has_its_own_outcome(c):
    s = Server(o.dfs)
    first, good, stalled, abandoned, later = new_fids(s, 5)
    c.ok("a client's upload cannot multiplex", not Mux(s.volume, replicated_write(first, b'0').replace(b'?type=replicate', b'')).accepted)
    c.ok('an offer as HAProxy forwards it is ignored', not Mux(s.volume, replicated_write(first, b'p'), offer=b'dfs-mux').accepted)
    mux = Mux(s.volume, replicated_write(first, b'1'))
    c.ok('a replicated write can multiplex', mux.accepted)
    slow = replicated_write(stalled, b's' * 30_000)
    mux.send({1: slow[:-1], 2: replicated_write('999,01637037d6', b'x'), 3: b'nonsense\r\n\r\n', 4: replicated_write(good, b'good'),
              5: replicated_write(abandoned, b'abandoned')[:-1]})
    c.equal('failed and incomplete writes do not delay the others', mux.outcomes(2, 3, 4), {2: 500, 3: 400, 4: 201})
    mux.socket.sendall(frame(5, RESET) + frame(5, DATA, b'd') + frame(1, DATA, slow[-1:]) + frame(4, DATA, replicated_write(later, b'later')))
    c.equal('an incomplete write can finish, and a channel takes another', mux.outcomes(1, 4), {1: 201, 4: 201})
    c.equal('the complete writes are stored', [ask(s.volume, '/' + fid)[2] for fid in (good, stalled, later)],
            [b'good', b's' * 30_000, b'later'])
    c.equal('the write that was reset is not', ask(s.volume, '/' + abandoned)[0], 404)
    mux.socket.sendall(frame(1, 77))
    c.ok('an unknown frame ends the connection', mux.is_closed())
    c.equal('the exit status', s.end(), 0)


def channels_obey_the_rules_for_connections(c):
    s = Server(o.dfs, options=['-maxConnections=16', '-clientConnections=0'])
    first, *fids = new_fids(s, 21)
    mux = Mux(s.volume, replicated_write(first, b'1'))
    mux.send({1: b'DELETE /%s?type=replicate&any_cookie=true HTTP/1.1\r\nHost: a\r\n\r\n' % first.encode()})
    c.equal('each request passes the access control', mux.outcomes(1), {1: 401})
    mux.send({2 + i: replicated_write(fid, b'x') for i, fid in enumerate(fids)})
    outcomes = list(mux.outcomes(*range(2, 22)).values())
    c.ok('channels beyond -maxConnections are declined', set(outcomes) == {201, DECLINE} and outcomes.count(201) <= 14, outcomes)
    c.equal('the exit status', s.end(), 0)


def shutdown_finishes_the_writes_in_progress(c):
    s = Server(o.dfs, options=['-stopTimeout=120'])
    first, last, done, late = new_fids(s, 4)
    mux = Mux(s.volume, replicated_write(first, b'1'))
    mux.send({1: replicated_write(last, b'last')[:-1], 2: replicated_write(done, b'done')})
    mux.outcomes(2)
    s.p.terminate()
    c.equal('idle channels are closed', mux.outcomes(0, 2), {0: CLOSE, 2: CLOSE})
    mux.send({3: replicated_write(late, b'late')})
    c.equal('new channels are declined', mux.outcomes(3), {3: DECLINE})
    mux.socket.sendall(frame(1, DATA, b't'))
    c.equal('the write in progress is acknowledged', mux.outcomes(1), {1: 201})
    c.ok('the connection closes with its last channel', mux.is_closed())
    s.p.wait(PATIENCE_S)
    c.equal('the exit status', s.end(), 0)


def connections(source, target):
    """The number of established connections from one process to the HTTP port of another."""
    def name(fd):
        try:
            return os.readlink(f'/proc/{source.pid}/fd/{fd}')
        except FileNotFoundError:
            return ''
    own = {name(fd) for fd in os.listdir(f'/proc/{source.pid}/fd')}
    with open(f'/proc/{source.pid}/net/tcp') as f:
        return sum(row[2].endswith(f':{target.port:04X}') and row[3] == '01' and f'socket:[{row[9]}]' in own for row in map(str.split, f))


class Load:
    """Concurrent writes of new files through one server.  Some are too large for a channel, if `large` is set."""

    def __init__(self, primary, volume_id, large=False):
        self.acknowledged, self.stop, self.pool = {}, threading.Event(), concurrent.futures.ThreadPoolExecutor(WRITERS)
        keys = itertools.count(10_000)

        def write():
            client = Client(primary.volume)
            while not self.stop.is_set():
                key = next(keys)
                fid, data = f'{volume_id},{key:x}637037d6', b'%05d' % key * (20_000 if large and key % 10 == 0 else 1 + key % 4000)
                if client('PUT', '/' + fid, data, BINARY)[0] == 201:
                    self.acknowledged[fid] = data
                else:
                    time.sleep(0.05)
        self.writers = [self.pool.submit(write) for _ in range(WRITERS)]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop.set()
        for writer in self.writers:
            writer.result()

    def wait(self, cluster, count=200):
        goal = len(self.acknowledged) + count
        cluster.wait('more writes', lambda: len(self.acknowledged) >= goal)

    def missing(self, server):
        client = Client(server.volume)
        return [fid for fid, data in self.acknowledged.items() if client('GET', '/' + fid)[2] != data]


def a_peer_is_killed_under_load(c):
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1h', '-volumeSizeLimitMB=1000']).up() as s:
        volume_id = int(s.put(b'x').split(',')[0])
        primary, peer = s.converge().volume_nodes
        with Load(primary, volume_id) as load:
            for when in 'at first', 'after a kill', 'after another kill':
                load.wait(s)
                # One more connection may carry health probes.
                c.ok(f'the writes share a connection {when}', eventually(lambda: connections(primary, peer) <= 2))
                peer.restart()
        s.converge()
        c.equal('both replicas have every acknowledged write', [load.missing(v) for v in (primary, peer)], [[], []])
        c.ok('the replicas are equal', eventually(lambda: not s.differences(volume_id)))
        c.equal('the exit statuses', s.end(), {})


def a_peer_is_upgraded_and_downgraded(c):
    with ReplicaCluster(OLD, master_options=['-repairDelay=1h', '-volumeSizeLimitMB=1000']) as s:
        primary, peer = s.volume_nodes
        primary.dfs = o.dfs
        volume_id = int(s.up().put(b'x').split(',')[0])
        with Load(primary, volume_id, large=True) as load:
            for program in o.dfs, OLD:
                load.wait(s)
                c.equal('the peer stops under load', peer.end(), 0)
                peer.dfs = program
                peer.start()
            load.wait(s)
        s.converge()
        c.equal('both replicas have every acknowledged write', [load.missing(v) for v in (primary, peer)], [[], []])
        c.ok('the old release writes to the new one', eventually(lambda: peer.write(f'{volume_id},fffffff637037d6', b'back') in (201, 204)))
        c.equal('the exit statuses', s.end(), {})


checks = Checks()
run_cases(checks, [each_write_of_a_batch_has_its_own_outcome, channels_obey_the_rules_for_connections, shutdown_finishes_the_writes_in_progress,
                   a_peer_is_killed_under_load, a_peer_is_upgraded_and_downgraded])
checks.done()
