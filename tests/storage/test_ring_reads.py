#!/usr/bin/env python3
"""Short reads that miss the page cache wait on the ring of their loop, and the loop goes on while the disk is slow, fails or hangs.
sim: yes
scale: every"""
import concurrent.futures
import contextlib
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import Client, ask, metric, ring_reads
from kit.cluster import ReplicaCluster
from kit.nbd import BLOCK, Disks
from kit.wait import wait_for

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('it needs the disks of the simulation')
DATA = random.Random(seed_of('ring reads')).randbytes(1 << 20)
RATE = 1 << 30
FIRSTS = range(7, len(DATA), len(DATA) // 16)
LISTED = b''.join(DATA[first:][:BLOCK] for first in FIRSTS)


@contextlib.contextmanager
def cold_server(reads='fast', servers=1, options=()):
    """Yields a cluster, its first server, whose page cache misses, and that server's disk."""
    s = ReplicaCluster(o.dfs, servers=servers, server_options=[f'-diskReads={reads}', *options])
    server = s.volume_nodes[0]
    disk = simulation.disk_at(server.directory)
    with s.up():
        disk.set_capacity(0.1, RATE)
        yield s, server, disk


def put_blob(s, server, size=BLOCK, replication='000'):
    """Also reads it, because the pool makes the first cold read of each volume."""
    target = '/' + s.put(DATA[:size], replication)
    assert ask(server.volume, target)[2] == DATA[:size]
    return target


def counted(server, target, headers=None):
    """Returns the body, and whether the ring has served the request."""
    before = ring_reads(server.volume)
    return ask(server.volume, target, headers=headers)[2], ring_reads(server.volume) > before


def put_segment(s, server):
    """Returns the id of a record in the data of journals, and the target of a list of its ranges, once the ring serves that."""
    Disks(o.dfs, s.masters).create('vm')
    fid = s.put(DATA, '000', 'collection=dfs-data')
    target = f'/{fid}?ranges=' + ';'.join(f'{fid}:{first}:{BLOCK}' for first in FIRSTS)
    s.wait('the role of the volume', lambda: counted(server, target)[1])
    return fid, target


def pool_reads(server):
    return metric(server.volume, 'dfs_volume_disk_read_seconds_count') - ring_reads(server.volume)


def health(server):
    return metric(server.volume, 'dfs_volume_disk_health')


def only_short_reads_use_the_ring(c):
    with cold_server() as (s, server, disk):
        for size, uses_ring in (1, True), (BLOCK, True), (64 << 10, True), (100 << 10, False):
            c.equal(f'a blob of {size} bytes', counted(server, put_blob(s, server, size)), (DATA[:size], uses_ring))
        fid, a_list = put_segment(s, server)
        for first, size, uses_ring in (5, BLOCK, True), (len(DATA) - 9, BLOCK, True), (0, 100 << 10, False):
            got = counted(server, f'/{fid}?verify=false', {'Range': f'bytes={first}-{first + size - 1}'})
            c.equal(f'{size} bytes at {first}', got, (DATA[first:][:size], uses_ring))
        before = disk.read_bytes()
        c.equal('a list', counted(server, a_list), (LISTED, True))
        c.ok('the disk has read it once', disk.read_bytes() - before < 24 * BLOCK, disk.read_bytes() - before)


def a_disk_that_seeks_keeps_the_pool(c):
    with cold_server('slow') as (s, server, _):
        c.equal('a blob', counted(server, put_blob(s, server)), (DATA[:BLOCK], False))


def a_low_priority_loop_keeps_the_pool(c):
    with cold_server(options=['-clientConnections=8']) as (s, server, _), contextlib.ExitStack() as stack:
        target = put_blob(s, server)
        c.equal('a client within its limit', counted(server, target), (DATA[:BLOCK], True))
        for _ in range(8):
            stack.enter_context(contextlib.closing(Client(server.volume)))('GET', '/healthz')
        c.equal('a client over its limit', counted(server, target), (DATA[:BLOCK], False))


def the_pool_takes_what_the_rings_have_no_room_for(c):
    with cold_server() as (s, server, disk), concurrent.futures.ThreadPoolExecutor(4) as pool:
        _, target = put_segment(s, server)
        disk.set_capacity(5, RATE)
        before = ring_reads(server.volume), pool_reads(server)
        bodies = set(pool.map(lambda _: ask(server.volume, target)[2], range(4)))
        c.equal('all reads are right', bodies, {LISTED})
        c.equal('each has served two lists', (ring_reads(server.volume) - before[0], pool_reads(server) - before[1]), (2, 2))


def a_failed_load_goes_to_a_peer(c):
    with cold_server(servers=2) as (s, server, _):
        target = put_blob(s, server, replication='001')
        with contextlib.closing(simulation.BadFile(server.dats()[int(target[1:].split(',')[0])], ['reads fail'])) as bad:
            c.equal('the blob', counted(server, target), (DATA[:BLOCK], False))
            c.ok('the ring and the pool have both tried', bad.failed_calls() >= 2, bad.failed_calls())


def a_loop_goes_on_while_its_loads_hang(c):
    with cold_server() as (s, server, disk), concurrent.futures.ThreadPoolExecutor(3) as pool:
        target = put_blob(s, server)
        before = ring_reads(server.volume)
        with disk.fault('hanging reads'):
            reads = [pool.submit(ask, server.volume, target) for _ in range(3)]
            wait_for('a stalled disk', lambda: health(server) == 1)
            c.ok('the reads wait', not any(read.done() for read in reads))
        c.equal('they end with the fault', [read.result()[2] for read in reads], [DATA[:BLOCK]] * 3)
        c.equal('they have waited on the ring', ring_reads(server.volume) - before, 3)
        s.wait('the ring to be used again', lambda: counted(server, target)[1])


def a_server_stops_while_its_loads_hang(c, heals):
    with cold_server() as (s, server, disk), concurrent.futures.ThreadPoolExecutor(4) as pool:
        target = put_blob(s, server)
        server.end()
        server.start('-stopTimeout=1', '-preStopSeconds=0').wait_loaded()
        s.wait('the ring', lambda: counted(server, target)[1])
        with disk.fault('hanging reads'):
            for _ in range(3):
                pool.submit(ask, server.volume, target)
            time.sleep(0.1)
            status = pool.submit(server.end)
            time.sleep(2)  # beyond -stopTimeout, so the loops have ended
            if not heals:
                status.result()
        c.equal('the exit status', status.result(), 0 if heals else 1)
        c.ok('the reads were still open', 'connections open' in server.log_text())


def a_stop_does_not_read_twice(c):
    """The pool takes over the load of a loop that ends, and waits for the same request to the disk."""
    size = 64 << 10
    with cold_server() as (s, server, disk), concurrent.futures.ThreadPoolExecutor(1) as pool:
        target = put_blob(s, server, size)
        server.end()
        server.start('-stopTimeout=0', '-preStopSeconds=0').wait_loaded()
        s.wait('the ring', lambda: counted(server, target)[1])
        disk.set_capacity(500, RATE)
        before = disk.read_bytes()
        pool.submit(ask, server.volume, target)
        time.sleep(0.1)
        c.equal('the exit status', server.end(), 0)
        c.ok('the read was still open', 'connections open' in server.log_text())
        c.equal('the disk has read the blob once', (disk.read_bytes() - before) // size, 1)


run_cases(checks, [only_short_reads_use_the_ring, a_disk_that_seeks_keeps_the_pool, a_low_priority_loop_keeps_the_pool,
                   the_pool_takes_what_the_rings_have_no_room_for, a_failed_load_goes_to_a_peer, a_loop_goes_on_while_its_loads_hang,
                   (a_server_stops_while_its_loads_hang, True), (a_server_stops_while_its_loads_hang, False), a_stop_does_not_read_twice])
checks.done()
