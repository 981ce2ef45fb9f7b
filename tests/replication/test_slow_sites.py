#!/usr/bin/env python3
"""Backfills, coded volumes, backups and reads on links between sites that are slow, lose packets or flap.
tier: slow
sim: yes"""
import concurrent.futures
import itertools
import os
import pathlib
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.erasure.cluster import CodedCluster
from kit.fs.servers import FsGateway
from kit.pauses import frozen
from kit.s3.servers import S3Gateway
from kit.short_faults import separate
from kit.sites import Sites
from kit.system import run, temp_dir

MBIT, LOSS_PERCENT = 4, 3
DATA = os.urandom(1 << 20)
CLIENT_TIMEOUT_S = 30  # that docs/operating.md asks for

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation limits the rate of links')


class CodedSites(Sites, CodedCluster):
    tool = CodedCluster.tool


def side_by_side(function, items):
    with concurrent.futures.ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(function, items))


def failed_calls(s):
    return [metric(node.volume, 'SeaweedFS_volumeServer_replication_failures_total') or 0 for node in s.volume_nodes]


def at_most(c, s, what, limit, payload_bytes, action):
    began = time.monotonic()
    crossings = s.crossings(payload_bytes, action)
    print(f'# {what}: {crossings} crossings, {time.monotonic() - began:.1f} s')
    c.ok(f'{what}: each byte crosses at most {limit} times', crossings <= limit, crossings)


def backfills_fill_a_link(c):
    def write_until_converged():
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            converged = pool.submit(s.converge)
            for node in itertools.takewhile(lambda _: not converged.done(), itertools.cycle(s.volume_nodes)):
                statuses.append(node.write(small, os.urandom(100)))
                time.sleep(0.05)
            converged.result()

    with Sites(o.dfs, 'a b c', '200').up() as s:
        (first, _, last), statuses = s.volume_nodes, []
        small, *fids = (s.put(b'x', '200', f'collection=c{n}') for n in range(7))
        s.converge()
        last.end()
        for fid in fids:
            s.wait('a write', lambda fid=fid: first.write(fid, 3 * DATA) == 201)
        s.network.limit(s.volume_nodes, MBIT, LOSS_PERCENT)
        last.start()
        s.wait('a small write', lambda: last.write(small, os.urandom(100)) == 201)
        before = failed_calls(s)
        at_most(c, s, 'backfills', 1.2, 3 * len(fids) * len(DATA), write_until_converged)
        c.equal('small writes succeed meanwhile', set(statuses), {201})
        c.equal('no call to a replica has failed', failed_calls(s), before)


def coded_files_are_read(c):
    def read_all(what, limit):
        results = []
        at_most(c, s, what, limit, sum(map(len, files.values())),
                lambda: results.extend(side_by_side(reader.read, list(files))))
        c.equal(f'{what}: failures', [repr(x)[:40] for x, data in zip(results, files.values()) if x != data], [])

    with CodedSites(o.dfs, 'a b c', '200', ['-poolMB=64']).up() as s:
        volume_id, files = s.fill(random.Random(1), [len(DATA) // 2] * 40 + [30000] * 40, '200')
        s.network.limit(s.volume_nodes, MBIT, LOSS_PERCENT)
        s.set_code('2+1')
        at_most(c, s, 'the encoding and its verification', 2.2, sum(map(len, files.values())),
                lambda: (s.encode(volume_id), s.wait_coded(volume_id)))
        reader = next(x.server for x in s.shards()[:2] if x.server in s.readers(volume_id))  # it has half of the content
        read_all('reads', 0.7)
        next(x.server for x in s.shards() if x.server is not reader).kill()
        s.network.heal()
        s.network.limit(s.volume_nodes, 2, LOSS_PERCENT)
        read_all('reads without a shard', 0.7)


def backups(c, option):
    with Sites(o.dfs, 'a a', '001').up() as s, concurrent.futures.ThreadPoolExecutor(1) as pool:
        fids = [s.put(2 * DATA, '001', f'collection=c{n}') for n in range(4)]
        s.converge()
        host = s.new_host('b')

        def limit():
            for node in s.everybody():
                simulation.limit_link(node.host, host, 1, LOSS_PERCENT)

        def back_up():
            limit()
            words = [o.dfs, 'backup', *option.split(), temp_dir()]
            job = pool.submit(run, words, env={'SIM_HOST': host, 'DFS_MASTER': s.masters}, timeout=600)
            while not job.done():
                time.sleep(5)
                for node in s.everybody():
                    simulation.impair_link(node.host, host, 0)
                time.sleep(2)
                s.network.heal()
                limit()
            c.ok('the backup succeeds', job.result()[0] == 0, job.result()[1])
        at_most(c, s, 'the backup', 1.1, 2 * len(fids) * len(DATA), back_up)


def far_gateways(c):
    with Sites(o.dfs, 'a a', '001').up() as s:
        gateway = s.gateway(S3Gateway, 'b').up()
        gateway.client().create_bucket('photos')
        nbd.Disks(o.dfs, s.masters).create('vm', '64m')
        disk = s.gateway(nbd.Gateway, 'b', '-whiteList=10.92.2.0/24,127.0.0.1').start().connect('vm')
        fs = s.gateway(FsGateway, 'a').up()
        fs.create('home')
        key_file = os.path.join(temp_dir(), 'key')
        fs.must('key', 'new', 'home', f'-keyFile={key_file}')
        mounts = [s.mount('home', 'b'), s.mount('home', 'b', MOUNT_KEY_FILE=key_file)]
        part, names = DATA[:400000], list('abcdef')
        for far in s.extras:
            for near in [*s.everybody(), fs]:
                if far is not fs:
                    s.network.limit([far, near], 1, LOSS_PERCENT)

        def check(what, action, expected, items=names):
            at_most(c, s, what, 1.2, len(names) * len(part), lambda: c.ok(what, side_by_side(action, items) == [expected] * len(items)))
        check('S3 writes', lambda x: gateway.client().put('photos', x, part).status, 200)
        check('S3 reads', lambda x: gateway.client().get('photos', x).body, part)
        check('disk writes', lambda _: (disk.write(0, len(names) * part), disk.flush()) and None, None, [0])
        check('disk reads', lambda _: disk.read(0, len(names) * len(part)), len(names) * part, [0])
        for i in 0, 1:
            check(f'writes of mount {i}', lambda x, i=i: mounts[i].connect().write_file(f'{x}{i}', part), None)
            check(f'reads of mount {1 - i}', lambda x, i=i: mounts[1 - i].connect().read_file(f'{x}{i}'), part)
        c.equal('warnings of an outage', [x for mount in mounts for x in mount.log_text().splitlines() if 'is unavailable' in x], [])
        with concurrent.futures.ThreadPoolExecutor(1) as pool, frozen(fs):
            pool.submit(mounts[1].connect().write_file, 'late', part)
            time.sleep(15)
            c.ok('a holder that has stopped is reported', 'is unavailable' in mounts[1].log_text())


def a_prefetched_chunk_waits_for_a_slow_one(c):
    with Sites(o.dfs, 'a a', '000').up() as s:
        gateway, content = s.gateway(S3Gateway, 'b').up(), 13 * DATA
        s3 = gateway.client()
        s3.put(s3.create_bucket('photos'), 'large', content).must()
        s.network.limit([gateway, *s.volume_nodes], 1)
        # The gateway's leases and reports cross the link too, with about 6 KB/s.  That is 5 % of what the link carries meanwhile.
        idle = s.crossings(len(content), lambda: time.sleep(len(content) * 8 / 1e6))
        at_most(c, s, 'the download', round(1.02 + idle, 3), len(content),
                lambda: c.ok('its content', s3.get('photos', 'large').body == content))


def an_idle_node_that_rarely_runs_stays(c):
    with Sites(o.dfs, 'a b c', '200').up() as s:
        s.put(b'x', '200')
        node, rng, statuses = s.converge().volume_nodes[0], random.Random(1), []
        for _ in range(40):
            with frozen(node):
                time.sleep(rng.uniform(0.5, 2))
                statuses.append(str(s.leader().get('/cluster/health')))
            time.sleep(0.02)
        texts = [*statuses, *s.leader().log_text().splitlines()]
        c.equal('reports of a broken link', [x for x in texts if 'is excluded' in x or 'cannot reach' in x], [])


def make_stale(s, node, peer, fid):
    """The node misses a write, and cannot catch up, because it does not reach that peer."""
    s.converge()
    node.end()
    s.wait('a write', lambda: peer.write(fid, b'new') == 201)
    separate(s.network, node, peer)
    time.sleep(2)
    node.start()
    s.wait('a read', lambda: node.read(fid) == b'new')


def a_late_forwarded_write_spares_a_later_one(c):
    with Sites(o.dfs, 'a a b', '101').up() as s, concurrent.futures.ThreadPoolExecutor(1) as pool:
        (stale, near, far), fid = s.volume_nodes, s.put(b'old', '101')
        make_stale(s, stale, far, fid)
        directory = pathlib.Path(temp_dir())
        s.tool('a', 'get', '-dataCenter=a', f'-dir={directory}', fid)
        c.equal('what a tool beside the stale replica gets', (directory / fid).read_bytes(), b'new')
        mbit = len(DATA) * 8 / (0.6 * CLIENT_TIMEOUT_S * 1e6)
        simulation.limit_link(stale.host, near.host, mbit)
        simulation.limit_link(near.host, far.host, mbit)
        c.equal('a very slow write is forwarded', stale.write(fid, 2 * DATA), 201)
        write = pool.submit(stale.write, fid, DATA, 3 * CLIENT_TIMEOUT_S)
        time.sleep(CLIENT_TIMEOUT_S)
        c.ok('another is still being replicated', not write.done())
        c.equal('the later write', far.write(fid, b'later'), 201)
        write.result()
        c.equal('replicas without it', [node.host for node in (near, far) if node.read(fid) != b'later'], [])


run_cases(checks, [backfills_fill_a_link, coded_files_are_read, (backups, ''), (backups, '-keep=1d'), far_gateways,
                   a_prefetched_chunk_waits_for_a_slow_one, an_idle_node_that_rarely_runs_stays, a_late_forwarded_write_spares_a_later_one])
checks.done()
