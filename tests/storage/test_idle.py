#!/usr/bin/env python3
"""An idle cluster hardly flushes, and still notices a failing disk.
sim: yes"""
import collections
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.nbd import Gateway
from kit.s3.servers import S3Cluster
from kit.system import preload, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
del os.environ['DFS_TEST_ROTATIONAL']  # the servers measure their disks, as in production
MINUTE_S = 60


def three_idle_nodes_flush_rarely(c):
    """Each node probes two directories, and flushes each of them twice a minute.  Nothing else may be left."""
    counter = pathlib.Path(temp_dir(), 'flushes')
    env = {'LD_PRELOAD': preload('count_flushes'), 'COUNT_FLUSHES': str(counter)}
    with S3Cluster(o.dfs, env=env).up() as s, Gateway(o.dfs, s.masters).start():
        with s[0].client() as s3:
            s3.create_bucket('photos')  # an upload would leave a grant that is renewed for five minutes
        flushed = []

        def is_quiet():
            before = counter.stat().st_size
            time.sleep(MINUTE_S / 2)
            flushed.append(collections.Counter(counter.read_text()[before:].splitlines()))
            return flushed[-1].total() <= 9
        c.ok('at most 9 flushes in half a minute', eventually(is_quiet, 10 * MINUTE_S), flushed[-3:])


def an_idle_disk_that_fails_is_noticed(c):
    with ReplicaCluster(o.dfs, 1, 1) as s:
        server, = s.volume_nodes
        control = pathlib.Path(server.directory, 'disk-fault')
        server.env = {'LD_PRELOAD': preload('bad_disk'), 'BAD_DISK': str(control), 'BAD_DISK_DIR': os.path.realpath(server.data)}
        s.up()

        def health():
            return server.status()['DiskStatuses'][0]['health']
        for fault, seconds in ('EIO write', 5), ('EIO read', 5), ('hang write', 10), ('EIO flush', 35):
            time.sleep(40)
            control.write_text(fault)
            c.ok(f'{fault} within {seconds} s', eventually(lambda: health() != 'healthy', seconds))
            control.unlink()
            s.wait('the recovery', lambda: health() == 'healthy')

        fid = s.put(b'first', '000')
        time.sleep(2 * MINUTE_S)  # its checkpoint is the last write
        control.write_text('EIO flush')
        c.ok('no write is acknowledged before the next probe that flushes', server.write(fid, b'second') >= 500)
        c.ok('and the first one reveals the fault', eventually(lambda: health() != 'healthy', 5))
        control.unlink()


checks = Checks()
run_cases(checks, [three_idle_nodes_flush_rarely, an_idle_disk_that_fails_is_noticed])
checks.done()
