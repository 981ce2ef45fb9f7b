#!/usr/bin/env python3
"""A volume server cannot write the file dfs.sets, although its disk works.
sim: yes"""
import contextlib
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.wait import eventually

WATCH_S = 10


def change_the_set(s, fid, server):
    """The server restarts, and misses a delete."""
    other, = (v for v in s.volume_nodes if v is not server)
    server.end()
    s.wait('the delete', lambda: other.delete(fid) in (202, 404))
    server.start()


def a_file_that_returns_errors_is_replaced(c, fault):
    with ReplicaCluster(o.dfs).up() as s:
        fid, server = s.put(b'x'), s.converge().volume_nodes[0]
        with contextlib.closing(simulation.BadFile(pathlib.Path(server.data, 'dfs.sets'), [fault])) as bad:
            change_the_set(s, fid, server)
            c.ok('the replica catches up', eventually(lambda: not s.not_converged(), WATCH_S), s.not_converged())
            c.equal('the file has failed once', bad.failed_calls(), 1)


def a_replica_is_not_created_again_and_again(c):
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1s']).up() as s:
        fid, server = s.put(b'x'), s.converge().volume_nodes[0]
        (obstacle := pathlib.Path(server.data, 'dfs.sets')).unlink()
        obstacle.mkdir()
        before = s.sets()[volume_of(fid)]['Generation']
        change_the_set(s, fid, server)
        time.sleep(WATCH_S)
        changes = s.sets()[volume_of(fid)]['Generation'] - before
        c.ok('the set changes only a few times', changes < 2 * WATCH_S, changes)
        obstacle.rmdir()
        c.equal('the replica returns with the file', len(s.converge().full(volume_of(fid))), 2)


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation has files that return errors')
run_cases(checks, [(a_file_that_returns_errors_is_replaced, 'writes fail'), (a_file_that_returns_errors_is_replaced, 'flushes fail'),
                   a_replica_is_not_created_again_and_again])
checks.done()
