#!/usr/bin/env python3
"""A file bucket with one request does not wait for all queued requests of another bucket of the same file system.
sim: yes"""
import contextlib
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.fs.servers import FsGateway
from kit.s3.client import read_response
from kit.s3.servers import S3Gateway
from kit.system import temp_dir

o = arguments(__doc__)
c = Checks()
if not simulation.ACTIVE:
    c.skip_all('on a real clock, the requests may not be queued by the time the holder goes on')
QUEUED, LOG = 200, pathlib.Path(temp_dir(), 'access.log')


def place_of_single(method, operation, key, other):
    """Queues the requests behind a frozen holder.  Returns how many of the busy bucket end before the single one of the other."""
    start = LOG.stat().st_size

    def ended():
        return [x for x in LOG.read_text()[start:].splitlines() if f' {operation} ' in x]
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(s3.connect()) for _ in range(QUEUED + 1)]
        holder.freeze()
        for i, connection in enumerate(connections):
            connection.sendall(s3.prepare(method, 'busy' if i < QUEUED else other, key).head())
            time.sleep(0.001)
        time.sleep(0.05)
        holder.thaw()
        c.ok(f'{operation}: all succeed', all(read_response(x, method).status < 300 for x in connections))
    gateway.wait('the access log', lambda: len(ended()) > QUEUED)
    return next(i for i, line in enumerate(ended()) if f' {operation} {other} ' in line)


with ReplicaCluster(o.dfs).up() as s, FsGateway(o.dfs, s.masters).up() as holder, \
        S3Gateway(o.dfs, s.masters, ['-partitions=1', '-loops=1', f'-accessLog={LOG}'], name='s3').up() as gateway, gateway.client() as s3:
    for files in 'team', 'team/a', 'team/b':
        holder.create(files)
    for bucket, files in ('busy', 'team/a'), ('beside', 'team/b'), ('same-files', 'team/a'):
        gateway.must('s3', 'bucket', bucket, '-fs=' + files)
        s3.put(bucket, 'k').must()
    for case in ('GET', 'ListObjects', '', 'beside'), ('DELETE', 'DeleteObject', 'absent', 'beside'), ('HEAD', 'HeadObject', 'k', 'same-files'):
        place = place_of_single(*case)
        c.ok(f'{case[1]}: the bucket {case[3]} waits for few', place < QUEUED // 4, place)
c.done()
