#!/usr/bin/env python3
"""After a restart on slow disks, the volumes that requests need are opened before the many that nobody asks for.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, json_of
from kit.dat import volume_of
from kit.s3.servers import S3Cluster, S3Server
from kit.system import temp_dir

o = arguments(__doc__)
OLD_VOLUMES, SEEK_MS, BYTES_PER_S = 80, 100, 100_000_000


def unopened(node, fids):
    loading = {v['Id'] for v in json_of(ask(node.volume, '/status')[2])['Volumes'] if v['Loading']}
    return sum(volume_of(fid) in loading for fid in fids)


def store_blob(node, collection):
    def once():
        assigned = node.assign(f'collection={collection}')
        return 'fid' in assigned and ask(assigned['url'], '/' + assigned['fid'], 'PUT', b'old')[0] == 201 and assigned['fid']
    return node.wait('a blob', once)


def requests_do_not_wait_for_old_volumes(c, count):
    with S3Cluster(o.dfs, ['-s3.partitions=1']) if count > 1 else S3Server(o.dfs, ['-s3.partitions=1']) as site:
        nodes = site.nodes if count > 1 else [site]
        for node in nodes:
            node.data = temp_dir()
        disks = [simulation.disk_at(node.data) for node in nodes]
        site.up()
        first = nodes[0]
        fids = [store_blob(first, f'old{i}') for i in range(OLD_VOLUMES)]
        with first.client() as s3:
            s3.put(s3.create_bucket('photos'), 'new', bytes(9000)).must()
        for node in nodes:
            node.kill()
        for node, disk in zip(nodes, disks, strict=True):
            disk.set_capacity(SEEK_MS, BYTES_PER_S)
            node.start()

        def expect_early(what, is_served):
            first.wait(what, is_served)
            left = unopened(first, fids)
            c.ok(f'{what} waits for few other volumes', left > OLD_VOLUMES // 2, left)

        expect_early('a read at the volume server', lambda: ask(first.volume, '/' + fids[-1])[0] == 200)
        expect_early('a lookup', lambda: ask(first.master, f'/dir/lookup?volumeId={volume_of(fids[-2])}')[0] == 200)
        first.wait_serving()
        with first.client() as s3:
            expect_early('an S3 object', lambda: s3.get('photos', 'new').status == 200)
        for disk in disks:
            disk.set_capacity(0, 0)
        first.wait('all blobs', lambda: all(ask(first.volume, '/' + fid)[0] == 200 for fid in fids))


checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only simulated disks have a capacity')
run_cases(checks, [(requests_do_not_wait_for_old_volumes, count) for count in (1, 3)])
checks.done()
