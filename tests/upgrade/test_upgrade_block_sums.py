#!/usr/bin/env python3
"""Release 0.6.0 stores, serves, checks and backs up the chunks that have block checksums, beside this release and after a downgrade.
tier: slow
sim: yes"""
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.release import released_program
from kit.s3.client import MIB
from kit.s3.needles import BLOCK_SUMS
from kit.s3.servers import S3Gateway
from kit.system import run, temp_dir

o = arguments(__doc__)
c = Checks()
try:
    OLD = released_program('9bbc4100')
except LookupError as why:
    c.skip_all(why)
B = 'mixed'
rng = random.Random(6)
objects = {}


def put(gateway, key):
    objects[key] = rng.randbytes(5 * MIB)
    with gateway.client() as s3:
        s3.put(B, key, objects[key]).must()


def wrong_objects(gateway):
    first, last = 3 * MIB + 1, 4 * MIB + 99
    with gateway.client() as s3:
        return [key for key, data in objects.items()
                if s3.get(B, key, {'Range': f'bytes={first}-{last}'}).body != data[first:last + 1] or s3.get(B, key).body != data]


def chunks_with_sums(server):
    return sum(BLOCK_SUMS in x.body[-1024:] for path in server.dats().values() for x in dat.records(path))


def change_release(node, program):
    node.end()
    node.dfs = program
    node.start()


with ReplicaCluster(OLD, master_options=['-defaultReplication=001']).up() as s, S3Gateway(OLD, s.masters, name='old').up() as old:
    with old.client() as s3:
        s3.create_bucket(B)
    put(old, 'before')
    change_release(s.volume_nodes[0], o.dfs)
    s.converge()
    with S3Gateway(o.dfs, s.masters, name='new').up() as new:
        for i in range(3):  # the replicas take turns as the primary
            put(new, f'mixed {i}')
        c.equal('the chunks with checksums on both replicas', [chunks_with_sums(x) for x in s.volume_nodes], [6, 6])
        c.equal('wrong objects at both gateways', (wrong_objects(old), wrong_objects(new)), ([], []))
        change_release(s.volume_nodes[1], o.dfs)
        s.converge()
        put(new, 'upgraded')
        c.equal('and with upgraded volume servers', (wrong_objects(old), wrong_objects(new)), ([], []))
        new.end()
    for node in s.volume_nodes:
        change_release(node, OLD)
        s.converge()
    c.equal('wrong objects after the downgrade', wrong_objects(old), [])
    for command in ['scrub'], ['s3', 'check'], ['backup', temp_dir()]:
        status, output = run([OLD, *command, '-master=' + s.masters])
        c.ok(f'its {command[0]} succeeds', status == 0, output)
c.done()
