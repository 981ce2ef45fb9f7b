#!/usr/bin/env python3
"""Small puts share their requests to the peers and their flushes, and each keeps its own result.  The clock is virtual, so no count or time
depends on the machine.
proofs: none, because it checks that a group needs one
tier: slow
sim: yes"""
import concurrent.futures
import contextlib
import gzip
import itertools
import os
import socket
import struct
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat, pace, simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, Client, NoResponse, ask, metric, wrong_cookie
from kit.cluster import ReplicaCluster
from kit.keys import proof
from kit.machines import make_machines
from kit.network import make_network
from kit.put_groups import Put, decode_results, encode_group, group_counts
from kit.release import released_program
from kit.security.machines import key_of
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
CLIENTS = 16
YEAR_NS = 366 * 86400 * 10 ** 9


class Replicas:
    """One volume on three machines.  The clients' connections are spread over the four loops of the primary."""

    def __init__(self, s, machines):
        self.s, self.machines, self.keys = s, machines, itertools.count(0x100000)
        self.volume_id = dat.volume_of(s.put(b'first', '002'))
        self.primary, *self.peers = s.converge().volume_nodes

    def new_fid(self):
        return f'{self.volume_id},{next(self.keys):x}637037d6'

    def connect(self, count):
        """Clients whose loops have learned that the peers accept groups."""
        clients = [Client(self.primary.volume) for _ in range(count)]
        for client in clients:
            assert client('PUT', '/' + self.new_fid(), b'x', BINARY)[0] == 201
        return clients

    def counts(self):
        """(the requests to write that the peers have got, their flushes)."""
        return (sum(metric(v.volume, 'SeaweedFS_volumeServer_request_total', {'type': 'POST'}) or 0 for v in self.peers),
                sum(metric(v.volume, 'SeaweedFS_volumeServer_flush_seconds_count') for v in self.peers))

    def are_equal(self):
        return eventually(lambda: not self.s.differences(self.volume_id))


@contextlib.contextmanager
def replicas(dfs=o.dfs, options=()):
    with (make_network() as network, make_machines(network) as machines,
          ReplicaCluster(dfs, 0, 0, ['-repairDelay=1h'], ['-loops=4', *options]) as s):
        network.connect(s.add())
        for _ in range(3):
            node = s.add_server()
            node.data = machines.new_disk(64)
        yield Replicas(s.up(), machines)


def at_once(function, *lists):
    with concurrent.futures.ThreadPoolExecutor(len(lists[0])) as pool:
        return list(pool.map(function, *lists))


def timed_put(r, client):
    began = time.monotonic()
    assert client('PUT', '/' + r.new_fid(), bytes(1024), BINARY)[0] == 201
    return time.monotonic() - began


def cost_of_steady_puts(r, clients, per_s, each):
    """Replicas.counts() for each put, if the clients take turns and the puts arrive evenly."""
    def write(client, turn):
        for number in range(turn, each * len(clients), len(clients)):
            time.sleep(max(0, began + number / per_s - time.monotonic()))
            timed_put(r, client)

    before, began = r.counts(), time.monotonic()
    at_once(write, clients, range(len(clients)))
    return [(now - then) / (each * len(clients)) for now, then in zip(r.counts(), before)]


def puts_share_requests_and_flushes(c):
    with replicas() as r:
        clients = r.connect(4 * CLIENTS)
        requests, _ = cost_of_steady_puts(r, clients, 1000, 2)
        c.ok(f'light arrivals do not wait for each other: {requests:.3f} requests for each put', requests > 1.9)
        # Puts that come singly share flushes too: a peer then flushes without a pause, every 2.5 ms on average, which makes 0.25 for
        # each put.  A primary with a slower disk starts a group every 4 ms, which makes 0.17.
        disk = r.machines.images[r.primary.data]
        disk.set_capacity(1.5, 10 ** 9)
        requests, flushes = cost_of_steady_puts(r, clients, 3000, 8)
        disk.set_capacity(0, 0)
        c.ok(f'heavy arrivals: {requests:.3f} requests for each put', 0 < requests <= 0.3)
        c.ok(f'heavy arrivals: {flushes:.3f} flushes of the peers for each put', 0 < flushes <= 0.2)
        before = group_counts(r.primary, 'sent')
        times = [timed_put(r, clients[0]) for _ in range(20)]
        c.equal('a lone put is a group of one for each peer', [now - then for now, then in zip(group_counts(r.primary, 'sent'), before)],
                [40, 40])
        c.ok('it takes one flush of at most 4 ms, and no wait', sorted(times)[len(times) // 2] < 0.005, times)
        c.ok('the replicas are equal', r.are_equal())
        c.equal('the exit statuses', r.s.end(), {})


def a_long_link_has_several_groups_in_flight(c):
    with replicas() as r:
        clients = r.connect(CLIENTS)
        simulation.set_latency(25_000)
        try:
            time.sleep(2)
            lone_s = max(timed_put(r, client) for client in clients)
            times = at_once(lambda client, i: time.sleep(i * 0.003) or timed_put(r, client), clients, range(CLIENTS))
        finally:
            simulation.set_latency(200)
        c.ok('no put waits for the round trip of another', max(times) < 1.25 * lone_s, (lone_s, times))


def metadata_reaches_the_peers(c):
    uploads = [('', b'', BINARY), ('/n%C3%A4me%20%22x.png', b'named', {'Content-Type': 'image/png; a="b"'}),
               ('', b'pairs', {**BINARY, 'Cache-Control': 'max-age=60', 'Seaweed-A': 'x' * 3000}), ('?ts=1234567&ttl=3d', b'dated', BINARY),
               ('', gzip.compress(b'text ' * 500), {'Content-Type': 'text/plain', 'Content-Encoding': 'gzip'}),
               ('', os.urandom(16384), BINARY), ('?fsync=true', b'flushed', BINARY)]
    with replicas() as r:
        clients = r.connect(len(uploads))
        before = group_counts(r.primary, 'sent')
        statuses = at_once(lambda client, u: client('PUT', f'/{r.new_fid()}{u[0]}', *u[1:])[0], clients, uploads)
        c.equal('the statuses', statuses, [201] * len(uploads))
        c.equal('all went in groups', group_counts(r.primary, 'sent').puts - before.puts, 2 * len(uploads))
        c.equal('the records are equal', r.s.differences(r.volume_id), {})
        before = group_counts(r.primary, 'sent')
        c.equal('a larger put goes alone', (r.primary.write(r.new_fid(), os.urandom(16385)), group_counts(r.primary, 'sent')), (201, before))


class Sender:
    """Sends groups to a peer as a primary would."""

    def __init__(self, r):
        self.peer, self.key = r.peers[0], key_of(r.primary).keys[0].hex()
        self.generation = self.peer.sets()[r.volume_id]['Generation']

    def post(self, target, body, proof_target=None):
        """(status, reason, body)."""
        headers = {'X-Dfs-Replica': 'group', **proof(self.key, self.peer.volume, 'POST', proof_target or target, body=body)}
        status, headers, body = ask(self.peer.volume, target, 'POST', body, headers)
        return status, headers.get('x-dfs-reason'), body

    def send(self, *puts):
        status, _, body = self.post(*encode_group(puts, self.generation))
        assert status == 200, (status, body)
        return [(x.status, x.reason) for x in decode_results(body)]

    def stored(self, *fids):
        content = self.peer.content(dat.volume_of(fids[0]))
        return [x and x.data for x in (content.get(dat.key_of(fid)) for fid in fids)]


def a_group_is_applied_in_part_repeated_or_late(c):
    with replicas() as r:
        sender, (a, b, d, e) = Sender(r), (r.new_fid() for _ in range(4))
        now_ns, stored, stale = time.time_ns() + 10 ** 10, (201, ''), (409, 'stale')
        first = Put(a, now_ns, b'a1'), Put(b, now_ns + 1, b'b1')
        c.equal('a group is stored', (sender.send(*first), sender.stored(a, b)), ([stored] * 2, [b'a1', b'b1']))
        c.equal('its repetition changes nothing', (sender.send(*first), sender.stored(a, b)), ([stored] * 2, [b'a1', b'b1']))
        c.equal('each put has its own result',
                sender.send(Put(wrong_cookie('/' + b)[1:], now_ns + 2, b'b2'), Put(a, now_ns + 3, b'a2'), Put(d, now_ns + 2 * YEAR_NS, b'd1')),
                [(403, 'cookie'), stored, (400, 'clock')])
        c.equal('and its own effect', sender.stored(a, b, d), [b'a2', b'b1', None])
        c.equal('a late group replaces nothing', (sender.send(*first), sender.stored(a, b)), ([stale, stored], [b'a2', b'b1']))
        c.equal('of two puts to one id the later wins, in either order',
                (sender.send(Put(d, now_ns + 4, b'd2'), Put(d, now_ns + 5, b'd3'), Put(e, now_ns + 7, b'e2'), Put(e, now_ns + 6, b'e1')),
                 sender.stored(d, e)), ([stored, stored, stored, stale], [b'd3', b'e2']))
        r.peers[1].kill()
        r.s.wait('a new generation',
                 lambda: r.primary.delete(r.new_fid()) and sender.peer.sets()[r.volume_id]['Generation'] > sender.generation)
        late = r.new_fid()
        c.equal('a group of an earlier generation is rejected',
                (sender.post(*encode_group([Put(late, now_ns + 10 ** 11, b'late')], sender.generation))[:2], sender.stored(late)),
                ((503, 'generation'), [None]))


def the_proof_covers_every_id(c):
    with replicas() as r:
        sender, (a, b, other) = Sender(r), (r.new_fid() for _ in range(3))
        now_ns = time.time_ns() + 10 ** 10
        target, body = encode_group([Put(a, now_ns, b'a'), Put(b, now_ns, b'b')], sender.generation)
        other_target, other_body = encode_group([Put(a, now_ns, b'a'), Put(other, now_ns, b'b')], sender.generation)
        c.equal('without a proof', ask(sender.peer.volume, target, 'POST', body)[0], 401)
        c.equal('with another id in the body', sender.post(target, other_body)[0], 400)
        c.equal('and its digest', sender.post(other_target, other_body, target)[0], 401)
        c.equal('with the proof of a single write', sender.post(target.partition('&group=')[0], body)[0], 400)
        c.equal('with too few or too many bytes', [sender.post(target, x)[0] for x in (b'', body[:-1], body + b'x', bytes(70_000))], [400] * 4)
        c.equal('nothing is stored', sender.stored(a, b, other), [None] * 3)
        c.equal('the request itself is accepted', (sender.post(target, body)[0], sender.stored(a, b)), (200, [b'a', b'b']))
        c.equal("a client's parameter of that name is ignored", ask(r.primary.volume, f'/{other}?a=b&group=c', 'PUT', b'x', BINARY)[0], 201)


def a_put_that_fails_spares_its_group(c):
    with replicas() as r:
        clients, sender = r.connect(CLIENTS), Sender(r)
        fids = [r.new_fid() for _ in clients]
        fids[-1], rejected = fids[0], fids[-3]
        sender.send(Put(wrong_cookie('/' + rejected)[1:], time.time_ns() + 10 ** 6, b'of another owner'))
        before = group_counts(sender.peer, 'received')
        statuses = at_once(lambda client, fid, i: client('PUT', '/' + fid, b'%d' % i, BINARY)[0], clients, fids, range(CLIENTS))
        groups, puts = (now - then for now, then in zip(group_counts(sender.peer, 'received'), before))
        c.ok('the puts have shared groups', puts >= CLIENTS > 2 * groups, (groups, puts))
        c.equal('only the put that one peer rejects fails', statuses, [500 if fid == rejected else 201 for fid in fids])
        c.ok('it is rolled back', eventually(lambda: all(v.read(rejected) == 404 for v in (r.primary, r.peers[1]))))
        for v in r.s.volume_nodes:
            c.equal(f'{v} has the others', [v.read(fid) for fid in fids[1:-3]], [b'%d' % i for i in range(1, CLIENTS - 3)])
        c.ok('two puts to one id leave one version', {v.read(fids[0]) for v in r.s.volume_nodes} in ({b'0'}, {b'%d' % (CLIENTS - 1)}))


def clients_leave_while_their_writes_run(c):
    def send_and_leave(method, fid):
        host, _, port = r.primary.volume.rpartition(':')
        with socket.create_connection((host, int(port))) as s:
            body = os.urandom(100) if method == 'PUT' else b''
            s.sendall(f'{method} /{fid} HTTP/1.1\r\nHost: a\r\nContent-Length: {len(body)}\r\n\r\n'.encode() + body)
            time.sleep(0.002)
            s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))

    def rush():
        """Two puts and a delete for each id, on all loops."""
        at_once(send_and_leave, ['PUT'] * 2 * len(fids) + ['DELETE'] * len(fids), fids * 3)

    with replicas(options=['-stopTimeout=0']) as r:
        clients, fids = r.connect(CLIENTS), [r.new_fid() for _ in range(CLIENTS)]
        rush()
        c.equal('later puts to their ids succeed', at_once(lambda client, fid: client('PUT', '/' + fid, b'last', BINARY)[0], clients, fids),
                [201] * CLIENTS)
        c.equal('and replace them everywhere', {v.read(fid) for v in r.s.volume_nodes for fid in fids}, {b'last'})
        with r.machines.flushes(r.peers[0], 'hanging', r.peers[0].data):
            rush()
            c.equal('the primary stops while such writes wait', r.primary.end(), 0)
        c.ok('it has released every request', 'requests in progress' not in r.primary.log_text())


class Load(contextlib.ExitStack):
    """New files through the primary, from clients that pause only while nobody waits for them."""

    def __init__(self, r):
        super().__init__()
        self.r, self.acknowledged, self.goal, self.changed, self.is_over = r, {}, 0, threading.Condition(), False
        pool = self.enter_context(concurrent.futures.ThreadPoolExecutor(CLIENTS))
        for writer in [pool.submit(self.write) for _ in range(CLIENTS)]:
            self.callback(writer.result)
        self.callback(self.end)

    def write(self):
        client = Client(self.r.primary.volume)
        while True:
            with self.changed:
                self.changed.wait_for(lambda: self.is_over or len(self.acknowledged) < self.goal)
            if self.is_over:
                return
            fid, data, status = self.r.new_fid(), os.urandom(500), 0
            with contextlib.suppress(NoResponse):
                status = client('PUT', '/' + fid, data, BINARY)[0]
            with self.changed:
                if status == 201:
                    self.acknowledged[dat.key_of(fid)] = data
                    self.changed.notify_all()
                else:
                    self.changed.wait(0.5)

    def run(self, count=60):
        """Returns after so many more writes, while further ones are in flight."""
        with self.changed:
            enough = len(self.acknowledged) + count
            self.goal = enough + CLIENTS
            self.changed.notify_all()
            assert self.changed.wait_for(lambda: len(self.acknowledged) >= enough, 120)

    def end(self):
        with self.changed:
            self.is_over = True
            self.changed.notify_all()

    def missing(self, server):
        content = server.content(self.r.volume_id)
        return [key for key, data in self.acknowledged.items() if key not in content or content[key].data != data]


def a_power_cut_loses_no_acknowledged_put(c):
    with replicas() as r, Load(r) as load:
        for turn in 1, 2, 3:
            load.run(200)  # the first puts after a start wait for no others
            groups, puts = group_counts(r.primary, 'sent')
            c.ok(f'before cut {turn}, {groups} groups had {puts} puts', puts > 2 * groups)
            load.run(10)
            r.machines.cut_power(r.s.volume_nodes)
            c.equal('each disk has every acknowledged put', [load.missing(v) for v in r.s.volume_nodes], [[]] * 3)
            r.s.up().converge()
        load.end()
        c.ok('the replicas are equal', r.are_equal())


def a_primary_stops_under_load(c):
    with replicas(options=['-stopTimeout=0']) as r, Load(r) as load:
        load.run()
        with r.machines.flushes(r.peers[0], 'hanging', r.peers[0].data):
            c.equal('with groups in flight', r.primary.end(), 0)
        c.ok('it has not waited for them', 'connections open' in r.primary.log_text())
        c.ok('it has released every request', 'requests in progress' not in r.primary.log_text())
        c.equal('it has every acknowledged put', load.missing(r.primary), [])


def a_cluster_is_upgraded_while_it_runs(c):
    old = released_program()
    with replicas(old) as r, Load(r) as load:
        def switch(node, program):
            load.run(20)
            c.equal(f'{node} stops under load', node.end(), 0)
            node.dfs = program
            r.s.up().converge()
            load.run()
            return [group_counts(v, 'received').puts > group_counts(v, 'received').groups for v in r.peers]

        c.equal('an old primary sends no groups', switch(r.peers[0], o.dfs), [False, False])
        c.equal('a new one sends them to the new peer', switch(r.primary, o.dfs), [True, False])
        c.equal('and then to both', switch(r.peers[1], o.dfs), [True, True])
        c.equal('a peer can go back', switch(r.peers[0], old), [False, True])
        load.close()
        r.s.converge()
        c.equal('each replica has every acknowledged put', [load.missing(v) for v in r.s.volume_nodes], [[]] * 3)
        c.ok('the replicas are equal', r.are_equal())
        c.equal('the exit statuses', r.s.end(), {})


pace.economize()
run_cases(checks, [puts_share_requests_and_flushes, a_long_link_has_several_groups_in_flight, metadata_reaches_the_peers,
                   a_group_is_applied_in_part_repeated_or_late, the_proof_covers_every_id, a_put_that_fails_spares_its_group,
                   clients_leave_while_their_writes_run, a_power_cut_loses_no_acknowledged_put, a_primary_stops_under_load,
                   a_cluster_is_upgraded_while_it_runs])
checks.done()
