#!/usr/bin/env python3
"""Small reads of a disk share requests (net/range_list.h): what a volume server accepts, and what a guest sees when one fails.
sim: yes"""
import contextlib
import json
import os
import random
import socket
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat, simulation, tokens
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, metric, wrong_cookie
from kit.cluster import ReplicaCluster
from kit.keys import Keys, proof
from kit.nbd import BLOCK, READ, Disks, Gateway
from kit.node import Server
from kit.page_cache import drop_pages
from kit.proofs import proof_line
from kit.system import run, temp_dir

o = arguments(__doc__)
checks = Checks()
MIB, DEPTH = 1 << 20, 32
DATA = random.Random(seed_of('range lists')).randbytes(4 * MIB)
SEGMENT, FAST = DATA[:MIB], ['-diskReads=fast']


# ---- requests ----

def target_of(*ranges):
    return f'/{ranges[0][0]}?ranges=' + ';'.join(f'{fid}:{first}:{count}' for fid, first, count in ranges)


def is_offered(address, fid, query='', headers=None):
    status, found, _ = ask(address, f'/{fid}?verify=false{query}', headers={'Range': 'bytes=0-9', **(headers or {})})
    assert status == 206, status
    return 'x-dfs-ranges' in found


def listed(server, result='served'):
    return metric(server.volume, 'dfs_volume_listed_ranges_total', {'result': result}) or 0


def flip(server, find):
    """Flips a bit in a file of the disks' data.  find(path) returns its offset, or -1."""
    for path in server.dats().values():
        if 'dfs-data' in path.name and (offset := find(path)) >= 0:
            with open(path, 'r+b') as f:
                os.pwrite(f.fileno(), bytes([os.pread(f.fileno(), 1, offset)[0] ^ 1]), offset)
            return
    raise LookupError(f'{server} lacks the bytes')


def evict(server):
    if simulation.ACTIVE:
        simulation.disk_at(server.directory).set_capacity(0.1, 1 << 30)
    for path in server.dats().values():
        drop_pages(path)


@contextlib.contextmanager
def one_server(*options, master_options=()):
    s = ReplicaCluster(o.dfs, servers=1, master_options=master_options, server_options=options)
    server, = s.volume_nodes
    if simulation.ACTIVE:
        simulation.disk_at(server.directory)
    with s.up():
        Disks(o.dfs, s.masters).create('vm')
        yield s, server, s.put(SEGMENT, '000', 'collection=dfs-data')


def each_range_has_its_own_result(c):
    with one_server(*FAST) as (s, server, fid):
        record, users = s.put(SEGMENT[:5000], '000', 'collection=dfs-log'), s.put(SEGMENT, '000')
        damaged = s.put(SEGMENT, '000', 'collection=dfs-data')
        server.end()
        flip(server, lambda path: next((r.offset + 11 for r in dat.records(path) if r.key == dat.key_of(damaged)), -1))
        server.start().wait_loaded()
        s.wait('the offer', lambda: is_offered(server.volume, fid))
        good = [(fid, 8200, 4100), (record, 4999, 1), (fid, MIB - 70000, 70000), (fid, 0, 1)]
        bad = [(wrong_cookie('/' + fid)[1:], 0, 9), (fid + '_1000', 0, 9), (users, 0, 9), ('999,01637037d6', 0, 9), (fid, MIB - 8, 9),
               (record, 4000000000, 9), (damaged, 0, 9)]
        ranges = [good[0], *bad[:4], *good[1:3], *bad[4:], good[3]]
        served = sum((r in good) << i for i, r in enumerate(ranges))
        body = b''.join(SEGMENT[r[1]:r[1] + r[2]] if r in good else bytes(r[2]) for r in ranges)
        for state in 'cold', 'cached':
            if state == 'cold':
                evict(server)
            status, headers, got = ask(server.volume, target_of(*ranges))
            c.equal(f'a {state} list', (status, headers.get('x-dfs-served'), got == body), (200, str(served), True))
        c.equal('the metrics count both kinds', (listed(server), listed(server, 'declined')), (2 * len(good), 2 * len(bad)))

        c.equal('the largest list', ask(server.volume, target_of(*[(fid, 0, 16384)] * 16))[::2], (200, SEGMENT[:16384] * 16))
        invalid = {'17 ranges': target_of(*[(fid, 0, 1)] * 17), 'too many bytes': target_of((fid, 0, 256 << 10), (fid, 0, 1)),
                   'an empty range': target_of((fid, 0, 0)), 'an overflow': target_of((fid, 2 ** 64 - 1, 2)), 'no range': f'/{fid}?ranges=',
                   'another parameter': target_of((fid, 0, 1)) + '&proxied=true'}
        for what, target in invalid.items():
            c.equal(what, ask(server.volume, target)[0], 400)
        c.equal("a user's file ignores the parameter", ask(server.volume, target_of((users, 0, 1), (fid, 0, 1)))[::2], (200, SEGMENT))
        c.ok('a proxy gets no offer to pass on', not is_offered(server.volume, fid, '&proxied=true'))


def a_disk_that_seeks_takes_no_lists(c):
    with one_server('-diskReads=slow') as (_, server, fid):
        c.ok('there is no offer', not is_offered(server.volume, fid))
        c.equal('no range is served', ask(server.volume, target_of((fid, 0, 9), (fid, 9, 9)))[1].get('x-dfs-served'), '0')


def a_list_spans_directories(c):
    s = ReplicaCluster(o.dfs, servers=1, server_options=FAST)
    server, = s.volume_nodes
    server.use_disks({temp_dir(): 'hdd', temp_dir(): 'ssd'})
    for directory in server.disks if simulation.ACTIVE else []:
        simulation.disk_at(directory).set_capacity(0.1, 1 << 30)
    with s.up():
        Disks(o.dfs, s.masters).create('vm')
        fids = [s.put(SEGMENT, '000', f'collection=dfs-data&disk={disk}') for disk in ('hdd', 'ssd')]
        ranges = [(fids[i % 2], i * 60000, BLOCK) for i in range(16)]
        evict(server)
        c.ok('the ranges come in order', ask(server.volume, target_of(*ranges))[2] == b''.join(SEGMENT[r[1]:][:BLOCK] for r in ranges))


def the_list_of_a_client_that_has_left_is_dropped(c):
    if not simulation.ACTIVE:
        c.skip('the case', 'it needs a slow disk')
        return
    with one_server(*FAST) as (s, server, fid):
        simulation.disk_at(server.directory).set_capacity(100, 1 << 30)
        target = target_of(*[(fid, first, BLOCK) for first in range(0, MIB, MIB // 16)])
        with contextlib.ExitStack() as stack:
            for _ in range(40):
                connection = stack.enter_context(socket.create_connection(server.volume.split(':')))
                connection.sendall(f'GET {target} HTTP/1.1\r\nHost: x\r\n{proof_line(server.volume, 'GET', target)}\r\n'.encode())
            s.wait('the lists', lambda: metric(server.volume, 'dfs_volume_range_lists_total') == 40)
        s.wait('their end', lambda: listed(server) + listed(server, 'declined') == 40 * 16)
        c.ok('those that waited for their turns were not read', listed(server, 'declined') > 0)


def ranges_count_for_their_tenant(c):
    """One tenant sends lists, and another as many single reads."""
    with one_server(*FAST) as (s, server, fid):
        ranges = [(fid, first, BLOCK) for first in range(0, MIB, MIB // 16)]

        def rows():
            evict(server)
            ask(server.volume, target_of(*ranges), headers={'X-Dfs-Tenant': 'disk:lists'})
            evict(server)
            for _, first, count in ranges:
                headers = {'X-Dfs-Tenant': 'disk:single', 'Range': f'bytes={first}-{first + count - 1}'}
                ask(server.volume, f'/{fid}?verify=false', headers=headers)
            time.sleep(1)
            found = {row['Name']: row for row in json.loads(run([o.dfs, 'top', '-json', f'-master={s.masters}'])[1])['Rows']}
            return all(found.get(name, {}).get('DiskPercent', 0) > 30 for name in ('disk:lists', 'disk:single'))
        c.ok('`dfs top` shows about the same share of the disk for both', s.wait('the shares', rows))


# ---- guests ----

class Guest:
    """Its disk has DATA, and none of that is in the gateway's memory."""

    def __init__(self, stack, disks, gateway, replication=None):
        self.rng = random.Random(seed_of('guest'))
        disks.create('vm', f'{len(DATA) // MIB}m', replication)
        self.client = stack.enter_context(stack.enter_context(gateway.start()).attach('vm'))
        self.client.write(0, DATA)
        disks.snapshot('vm@checkpoint')

    def submit(self, blocks):
        """Sends the reads with one call, so that they arrive together."""
        client, requests = self.client, []
        client.send = requests.append
        for block in blocks:
            client.submit(READ, block * BLOCK, BLOCK)
        del client.send
        client.send(b''.join(requests))

    def take_reply(self):
        offsets = {cookie: request[1] for cookie, request in self.client.pending.items()}
        cookie, error, data = self.client.reply()
        assert not error and data == DATA[offsets[cookie]:][:BLOCK], f'the read at {offsets[cookie]} has error {error} or other bytes'

    def pick(self, count):
        return self.rng.sample(range(len(DATA) // BLOCK), count)

    def read(self, blocks=None):
        """Returns the seconds that it took."""
        began = time.monotonic()
        self.submit(blocks or self.pick(DEPTH))
        while self.client.pending:
            self.take_reply()
        return time.monotonic() - began

    def read_until_listed(self, s, servers):
        before = [listed(x) for x in servers]
        s.wait('lists', lambda: self.read() is None or all(listed(x) > count for x, count in zip(servers, before)))


def only_the_cluster_key_admits_a_list(c):
    keys = Keys(o.dfs)
    server = Server(o.dfs, options=[keys.option, '-volume.diskReads=fast'], env=keys.env, wait=False)
    with contextlib.ExitStack() as stack:
        stack.callback(server.end)
        server.wait('the server', lambda: run([o.dfs, 'status', keys.option, f'-master={server.master}'])[0] == 0)
        guest = Guest(stack, Disks(o.dfs, server.master, [keys.option]), Gateway(o.dfs, server.master, [keys.option], keys.env))
        guest.read_until_listed(server, [server])
        volume_id, record = next((v, r) for v, path in server.dats().items() for r in dat.records(path) if DATA[:64] in r.body)
        fid = f'{volume_id},{record.key:02x}{record.cookie:08x}'
        target, other = target_of((fid, 0, 9), (fid, 9, 9)), target_of((fid, 0, 9), (fid, 99, 9))
        headers = proof(keys.key, server.volume, 'GET', target)
        c.equal('with its proof', ask(server.volume, target, headers=headers)[::2], (200, record.data[:18]))
        c.equal('with the proof of another list', ask(server.volume, other, headers=headers)[0], 401)
        c.equal('without one', ask(server.volume, target)[0], 401)


def a_token_admits_no_list(c):
    """A token opens a gateway's needle only in a cluster without a key."""
    with one_server(*FAST, master_options=['-generateKey=false']) as (s, server, fid):
        server.end()
        server.start('-security=' + tokens.write_toml(temp_dir(), tokens.KEYS)).wait_loaded()
        headers = tokens.bearer(tokens.token(tokens.READ_KEY, fid))
        s.wait('the needle', lambda: ask(server.volume, '/' + fid, 'HEAD', headers=headers)[0] == 200)
        c.ok('there is no offer', not is_offered(server.volume, fid, headers=headers))
        for claim in fid, '', None:
            headers = tokens.bearer(tokens.token(tokens.READ_KEY, claim))
            c.equal(f'a token for {claim!r}', ask(server.volume, target_of((fid, 0, 9), (fid, 9, 9)), headers=headers)[0], 401)


@contextlib.contextmanager
def guest_on(s, replication):
    with contextlib.ExitStack() as stack:
        yield Guest(stack, Disks(o.dfs, s.masters), Gateway(o.dfs, s.masters, ['-cacheMB=0']), replication)


def a_damaged_range_fails_alone(c):
    with ReplicaCluster(o.dfs, servers=2, server_options=FAST).up() as s, guest_on(s, '001') as guest:
        guest.read_until_listed(s, s.volume_nodes)
        damaged = guest.pick(8)
        for block in damaged:
            flip(s.volume_nodes[0], lambda path, at=block * BLOCK: path.read_bytes().find(DATA[at:at + 64]))
        before = sum(map(listed, s.volume_nodes))
        s.wait('a server to find the damage', lambda: guest.read(damaged + guest.pick(DEPTH - 8)) is None or
               any(metric(x.volume, 'SeaweedFS_volumeServer_handler_total', {'type': 'errorCRC'}) for x in s.volume_nodes))
        c.ok('the other ranges were served in lists', sum(map(listed, s.volume_nodes)) > before)


def a_server_that_fails_costs_one_timeout(c):
    with ReplicaCluster(o.dfs, servers=3, server_options=FAST).up() as s, guest_on(s, '002') as guest:
        victim, *others = s.volume_nodes
        guest.read_until_listed(s, s.volume_nodes)
        victim.freeze()
        guest.submit(guest.pick(DEPTH))
        waits = []
        while guest.client.pending:
            began = time.monotonic()
            guest.take_reply()
            waits.append(time.monotonic() - began)
        later = sum(guest.read() for _ in range(10))
        if simulation.ACTIVE:
            c.ok('a third of the reads wait for it, once', sum(waits[:DEPTH // 2]) < 0.5 and sum(waits) < 2, waits)
            c.ok('later reads avoid it', later < 1, later)
        guest.read_until_listed(s, others)
        victim.thaw()
        others[0].kill()
        guest.read_until_listed(s, others[1:])


run_cases(checks, [each_range_has_its_own_result, a_disk_that_seeks_takes_no_lists, only_the_cluster_key_admits_a_list, a_token_admits_no_list,
                   a_list_spans_directories, the_list_of_a_client_that_has_left_is_dropped,
                   a_damaged_range_fails_alone, a_server_that_fails_costs_one_timeout, ranges_count_for_their_tenant])
checks.done()
