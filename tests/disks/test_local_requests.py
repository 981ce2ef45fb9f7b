#!/usr/bin/env python3
"""The gateways of a `dfs server` serve their own requests to its volume server (net/local_store.h).
scale: every
tier: quick
sim: yes"""
import contextlib
import json
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import metric
from kit.gateways.hosted import LOCAL_REQUESTS
from kit.nbd import BLOCK, FLUSH, READ, WRITE, Client, Disks, Rejected
from kit.page_cache import drop_pages
from kit.s3.servers import S3Cluster, S3Server
from kit.system import free_port, run

o = arguments(__doc__)
checks = Checks()
MIB, COUNT = 1 << 20, 50
DATA = random.Random(seed_of('local requests')).randbytes(4 * MIB)
OFFSETS = range(0, COUNT * 16 * BLOCK, 16 * BLOCK)


def local_requests(node):
    return metric(node.volume, LOCAL_REQUESTS)


def add_nbd(node, *options):
    node.nbd = node.host, free_port()
    node.options += ['-nbd', '-nbd.listen={}:{}'.format(*node.nbd), '-nbd.cacheMB=0', *options]
    if simulation.ACTIVE:
        os.makedirs(node.data, exist_ok=True)
        node.disk = simulation.disk_at(node.data)
    return node


def attach(node):
    def once():
        with contextlib.suppress(OSError, Rejected):
            return Client(node.nbd, 'vm')
    return node.wait('the disk', once)


def filled_disk(node):
    """Returns the client of a disk that has DATA, none of which is in the gateway's memory."""
    disks = Disks(o.dfs, node.masters)
    disks.create('vm', '4m')
    client = attach(node)
    client.write(0, DATA)
    disks.snapshot('vm@checkpoint')
    return client


def reads_are_right(client):
    return all(client.read(offset, BLOCK) == DATA[offset:][:BLOCK] for offset in OFFSETS)


def commit(client, size, count=COUNT):
    for _ in range(count):
        client.write(0, DATA[:size])
        client.flush()


def requests_during(node, work):
    before = local_requests(node)
    work()
    return local_requests(node) - before


def one_node_needs_no_socket(c):
    with add_nbd(S3Server(o.dfs)).up() as node, filled_disk(node) as client, node.client() as s3:
        c.ok('small reads', requests_during(node, lambda: c.ok('they have the data', reads_are_right(client))) >= COUNT)
        c.ok('after an offer, single reads are lists', metric(node.volume, 'dfs_volume_range_lists_total') >= COUNT / 2)
        c.ok('small writes', requests_during(node, lambda: commit(client, BLOCK)) >= COUNT)
        c.ok('large writes', requests_during(node, lambda: commit(client, MIB, 10)) >= 10)
        c.ok('the disk has them', client.read(0, len(DATA)) == DATA)
        s3.create_bucket('bucket')
        c.ok('objects', requests_during(node, lambda: [s3.put('bucket', str(i), DATA[:100000]).must() for i in range(10)]) >= 10)
        c.ok('the bucket has them', s3.get('bucket', '9').body == DATA[:100000])


def the_key_and_the_tenant_count(c):
    """The allowlist admits no write without the key, and only a holder of the key may name a tenant."""
    with add_nbd(S3Server(o.dfs, ['-volume.whiteList=192.0.2.77'])).up() as node, filled_disk(node) as client:
        def has_load(work):
            work()
            time.sleep(1)
            rows = json.loads(run([o.dfs, 'top', '-json', f'-master={node.masters}'])[1])['Rows']
            return any(row['Name'] == 'disk:vm' and row.get('DiskPercent', 0) > 0 for row in rows)

        def read_cold():
            for path in node.dats().values():
                drop_pages(path)
            assert reads_are_right(client)
        if simulation.ACTIVE:
            node.disk.set_capacity(0.1, 1 << 30)
        read_cold()
        for what, work in ('reads', read_cold), ('writes', lambda: commit(client, BLOCK)):
            node.wait('the end of the earlier load', lambda: not has_load(lambda: None))
            c.ok(f"`dfs top` shows the disk's {what} on the volume server", node.wait('the load', lambda work=work: has_load(work)))
        c.ok('its requests had no socket', local_requests(node) >= COUNT)
        c.equal('none was admitted without a right', metric(node.volume, 'dfs_volume_gate_tolerated_total'), 0)


@contextlib.contextmanager
def three_nodes():
    s = S3Cluster(o.dfs)
    node = add_nbd(s[0], '-nbd.loops=1')
    with s.up(), filled_disk(node) as client:
        s.converge()
        yield node, client


def large_writes_to_peers_stay_with_the_servers_loops(c):
    with three_nodes() as (node, client):
        c.ok('small writes have no socket', requests_during(node, lambda: commit(client, BLOCK)) >= COUNT)
        c.ok('large ones have', requests_during(node, lambda: commit(client, 64 << 10)) < COUNT / 2)


def a_damaged_local_replica_is_passed_over(c):
    with three_nodes() as (node, client):
        block, flipped = DATA[OFFSETS[1]:][:64], 0
        for path in node.dats().values():
            if (at := path.read_bytes().find(block)) >= 0:
                with open(path, 'r+b') as f:
                    flipped += os.pwrite(f.fileno(), bytes([block[0] ^ 1]), at)
        c.ok('a bit was flipped', flipped > 0)
        c.ok('the local replica is asked', requests_during(node, lambda: c.ok('the reads have the data', reads_are_right(client))) > 0)


def a_slow_local_disk_does_not_stop_the_loop(c):
    if not simulation.ACTIVE:
        c.skip('the case', 'it needs a slow disk')
        return
    with three_nodes() as (node, client):
        assert reads_are_right(client)  # they bring the offer of lists
        lists = metric(node.volume, 'dfs_volume_range_lists_total')
        node.disk.set_capacity(60000, 1 << 30)
        began = time.monotonic()
        client.submit(READ, 0, BLOCK)
        time.sleep(0.1)
        Client(node.nbd).close()
        c.ok('the gateway greets a client meanwhile', time.monotonic() - began < 0.5)
        c.ok('the read has waited', not client.has_input())
        c.ok('another replica serves it', client.reply()[1:] == (0, DATA[:BLOCK]) and time.monotonic() - began < 5)
        c.equal('it was a local list', metric(node.volume, 'dfs_volume_range_lists_total'), lists + 1)
        began = time.monotonic()
        c.ok('later reads avoid the disk', reads_are_right(client) and time.monotonic() - began < 1)


def clients_may_leave_during_their_reads(c):
    """The responses exceed the buffer of a connection in memory, so it is closed while the server waits to send."""
    with add_nbd(S3Server(o.dfs, env={'MALLOC_PERTURB_': '165'})).up() as node:
        filled_disk(node).close()
        for count in range(1, 17):
            with attach(node) as client:
                for i in range(count):
                    client.submit(READ, i * 64 * BLOCK, 50 * BLOCK)
        with attach(node) as client:
            c.ok('the disk is still served', reads_are_right(client))
        c.equal('the exit status', node.end(), 0)


def a_stop_under_load_loses_nothing(c):
    with add_nbd(S3Server(o.dfs)).up() as node:
        with filled_disk(node) as client:
            client.write(0, b'flushed')
            client.flush()
            for offset in OFFSETS[1:]:
                client.submit(READ, offset, BLOCK)
                client.submit(WRITE, offset, data=DATA[offset:][:BLOCK])
            node.p.terminate()
            client.read_until_closed()
        c.equal('the exit status', node.p.wait(), 0)
        c.equal('no connection or request was left', [x for x in node.warnings() if 'connections open' in x or 'in progress' in x], [])
        with attach(node.abort().up()) as client:
            c.ok('the disk has its data', client.read(0, len(DATA)) == b'flushed' + DATA[7:])


def work_on_a_disk_outlasts_the_gateways(c):
    """The server ends its writes after the gateways that began them were freed."""
    if not simulation.ACTIVE:
        c.skip('the case', 'it needs a disk that hangs')
        return
    with add_nbd(S3Server(o.dfs, ['-stopTimeout=1'], {'MALLOC_PERTURB_': '165'})).up() as node:
        with filled_disk(node) as client:
            with node.disk.fault('hanging'):
                client.submit(WRITE, 0, data=DATA[:BLOCK])
                client.submit(FLUSH)
                time.sleep(0.5)
                node.p.terminate()
                node.wait('the end of the S3 gateway', lambda: not node.listens(node.peer_port))
                time.sleep(0.5)
                c.equal('the server waits for its disk', node.p.poll(), None)
        c.equal('the exit status', node.p.wait(), 0)
        c.ok('all requests were released', 'requests in progress' not in node.last_log_text())
        with attach(node.abort().up()) as client:
            c.ok('the disk has its data', client.read(0, len(DATA)) == DATA)


run_cases(checks, [one_node_needs_no_socket, the_key_and_the_tenant_count, large_writes_to_peers_stay_with_the_servers_loops,
                   a_damaged_local_replica_is_passed_over, a_slow_local_disk_does_not_stop_the_loop,
                   clients_may_leave_during_their_reads, a_stop_under_load_loses_nothing, work_on_a_disk_outlasts_the_gateways])
checks.done()
