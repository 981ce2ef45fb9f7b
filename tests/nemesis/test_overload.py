#!/usr/bin/env python3
"""Disks with a capacity get peaks of two and ten times that, from clients that time out and retry.  The store gets slower and never
stops, nothing is read twice, and tenants, repair and scrub get their turns.
tier: slow
sim: yes"""
import concurrent.futures
import contextlib
import itertools
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.site import GatewayCluster
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.overload import OpenLoad, request_text
from kit.peaks import BYTES_PER_S, CONTENT, PEAK_S, READS_PER_S, SEEK_MS, Peak, Target, s3_target
from kit.s3.servers import S3Cluster
from kit.system import temp_dir
from kit.wait import eventually

SMALL, LARGE = CONTENT, bytes(1 << 20)
REPLICA_DEADLINE_S = 2.5
ASKS_PROGRESS = 'Connection: keep-alive, dfs-progress'

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only simulated disks have a capacity')


@contextlib.contextmanager
def started(cluster):
    with cluster as s:
        for node in s.volume_servers():
            node.data = temp_dir()
            node.disk = simulation.disk_at(node.data)
        try:
            yield s.up()
        finally:
            limit(s.volume_servers(), 0)


def limit(nodes, bytes_per_s=BYTES_PER_S):
    for node in nodes:
        node.disk.set_capacity(SEEK_MS, bytes_per_s)


def blob_cluster(servers, *options):
    return started(ReplicaCluster(o.dfs, servers=servers, master_options=['-repairDelay=1s'], server_options=options))


def reader(node, fid, *headers):
    return lambda: request_text(node.volume, 'GET', f'/{fid}', headers=headers)


def writer(s, node, collection, body):
    fid, _ = s.assign('001', f'count=1000&collection={collection}')
    numbers = itertools.count(1)
    return lambda: request_text(node.volume, 'PUT', f'/{fid}_{next(numbers)}', body)


def findings_of(node):
    return ask(node.volume, '/health')[2].decode()


def survives_peak(c, s, busy, light, factor):
    """`busy` is a Target, and `light` makes the requests of another tenant."""
    peak = Peak(busy, factor, s.volume_servers())
    beside = peak.load.offer(light, 1, 0, peak.seconds)
    peak.load.run()
    slowest_s = max(r.took_s for r in beside)
    c.ok(f'the goodput in the peak is at least 0.7 of the capacity ({peak.goodput():.2f})', peak.goodput() >= 0.7)
    c.ok(f'no request of the light tenant takes 3 s ({slowest_s:.2f})', slowest_s < 3)
    peak.check(c)


def peak_of_reads(c, factor):
    with blob_cluster(1) as s:
        node, = s.volume_nodes
        busy, light = (s.put(SMALL, '000', f'collection={name}') for name in ('busy', 'light'))
        limit([node])
        claims = (f'X-Dfs-Tenant: bucket:{i}' for i in itertools.count())  # a client cannot choose its tenant
        survives_peak(c, s, Target(node.volume, lambda: reader(node, busy, next(claims))(), READS_PER_S), reader(node, light), factor)


def peak_of_writes(c, factor, body=LARGE):
    with blob_cluster(2) as s:
        node = s.volume_nodes[0]
        busy, light = writer(s, node, 'busy', body), writer(s, node, 'light', bytes(300 << 10))
        limit(s.volume_nodes, 9 * len(LARGE))
        survives_peak(c, s, Target(node.volume, busy, 8.4), light, factor)


def peak_of_buffered_writes(c):
    """These bodies fit into the sockets, so a client that has left looks like one that has only closed its sending side."""
    peak_of_writes(c, 2, LARGE[1024:])


def peak_of_s3_reads(c):
    with started(GatewayCluster(o.dfs)) as s, s[0].wait_serving().client() as s3:
        busy, light = s3_target(s3, 'busy'), s3_target(s3, 'light')
        limit(s.nodes)
        survives_peak(c, s, busy, light.make_request, 10)


def gateways_wait_for_busy_disks(c):
    with started(S3Cluster(o.dfs, ['-s3.partitions=1'])) as s, s[0].client() as s3:
        busy = s3_target(s3, 'busy').make_request
        limit(s.nodes)
        load = OpenLoad(s3.address, timeout_s=60)
        requests = load.offer(busy, 1500, 0, 0.1)
        load.run()
        c.ok('all requests succeed at the first attempt', all(r.is_served and r.attempts == 1 for r in requests))
        reads = sum(node.disk.read_bytes() for node in s.nodes) / len(SMALL) / len(requests)
        c.ok(f'each is read once ({reads:.2f})', 0.9 < reads < 1.05)


def interim_responses(c):
    with blob_cluster(1) as s:
        node, = s.volume_nodes
        fid = s.put(SMALL, '000', 'collection=photos')
        limit([node])
        load, findings = OpenLoad(node.volume, timeout_s=60), []
        plain = load.offer(reader(node, fid), 200, 0, 1)
        asking, = load.offer(reader(node, fid, ASKS_PROGRESS), 1, 1, 2)
        load.at(load.began + 10, lambda: findings.append(findings_of(node)))
        load.run()
        c.ok('a client that asks gets several a second', asking.start.count(b' 102 ') > 3 * asking.took_s, asking.start[:100])
        c.ok('the others get none', all(r.start.startswith(b'HTTP/1.1 200') for r in plain))
        c.ok('the finding names the busiest tenant', "tenant is 'collection:photos'" in findings[0], findings)
        limit([node], 0)
        load = OpenLoad(node.volume, timeout_s=1.5)
        text = request_text(node.volume, 'PUT', f'/{fid}', LARGE, [ASKS_PROGRESS])
        with node.disk.fault('hanging'):
            write, = load.offer(lambda: text, 1, 0, 1)
            load.run()
        c.equal('a disk that hangs gives none', write.start, b'')


def a_flush_hangs_beside_readers(c, bytes_per_s, later_s):
    def time_to_notice():
        began = time.monotonic()
        status = primary.write(fid, b'new')
        return status, time.monotonic() - began

    with blob_cluster(2) as s, concurrent.futures.ThreadPoolExecutor(1) as pool:
        primary, peer = s.volume_nodes
        busy, fid = s.put(SMALL, '001', 'collection=busy'), s.put(b'old', '001')
        limit([peer], bytes_per_s)
        load = OpenLoad(peer.volume, timeout_s=60)
        load.offer(reader(peer, busy), 1.5 / (SEEK_MS / 1000 + len(SMALL) / bytes_per_s), 0, 8)
        running = pool.submit(load.run)
        time.sleep(2)
        c.equal('a flush that only waits is no fault', time_to_notice()[0], 201)
        with peer.disk.fault('hanging'):
            status, took_s = time_to_notice()
        c.ok(f'one that hangs is noticed in time ({took_s:.1f} s)', status >= 500 and took_s < REPLICA_DEADLINE_S + later_s, status)
        running.result()


def repair_beside_readers(c, load_factor, least_share):
    with blob_cluster(2) as s:
        source, lost = s.volume_nodes
        fid = s.put_together([SMALL] + [LARGE] * 40)[0]
        lost.kill()
        limit([source])
        new = s.add_server()
        new.disk = simulation.disk_at(new.data)
        new.start()
        load, sizes = OpenLoad(source.volume, timeout_s=60), []
        requests = load.offer(reader(source, fid), load_factor * READS_PER_S, 0, 30)
        for second in range(29):
            load.at(load.began + second, lambda: sizes.append(sum(map(os.path.getsize, new.dats().values()))))
        load.run()
        seconds = sum(0 < size < 40 * len(LARGE) for size in sizes)
        share = sizes[-1] / max(seconds, 1) / BYTES_PER_S
        c.ok(f'repair gets at least {least_share} of the disk ({share:.2f})', share >= least_share, sizes)
        c.ok('all reads succeed', all(r.is_served for r in requests))


def late_scrub(c, cap_mbps, is_late):
    with blob_cluster(1, f'-scrubDays={10 / 86400:f}', f'-backgroundMBps={cap_mbps}') as s:
        s.put_together([LARGE] * 20, '000')
        c.equal('it is a finding only if it is late', eventually(lambda: 'scrub_late' in findings_of(s.volume_nodes[0]), 40), is_late)


run_cases(checks, [*((peak, factor) for peak in (peak_of_reads, peak_of_writes) for factor in PEAK_S),
                   peak_of_buffered_writes, peak_of_s3_reads, gateways_wait_for_busy_disks, interim_responses,
                   (a_flush_hangs_beside_readers, 100 << 20, 0.3), (a_flush_hangs_beside_readers, BYTES_PER_S, 1.5),
                   (repair_beside_readers, 0.1, 0.7), (repair_beside_readers, 1.2, 0.2),
                   (late_scrub, 0, False), (late_scrub, 1, True)])
checks.done()
