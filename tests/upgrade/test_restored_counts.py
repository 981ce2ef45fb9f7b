#!/usr/bin/env python3
"""The last release accepts the counters of a bucket with restored objects, and after its changes they hide nothing that is in the trash.
tier: slow
sim: yes"""
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.release import released_program
from kit.s3.servers import S3Gateway
from kit.system import run

o = arguments(__doc__)
c = Checks()
try:
    OLD = released_program()
except LookupError as why:
    c.skip_all(why)


def switch_to(program):
    gateway.end()
    gateway.dfs = program
    gateway.up()


def remove(key, size, then_undo):
    with gateway.client() as s3:
        s3.put('photos', key, bytes(size)).must()
        s3.delete('photos', key).must()
    if then_undo:
        gateway.must('undo', 's3://photos/' + key)


def expect_trash(when, objects, size):
    shown = json.loads(gateway.must('s3', 'bucket', 'photos', '-json'))
    c.equal(f'{when}: the trash', (shown['TrashObjects'], shown['TrashBytes']), (objects, size))
    for name, program in ('the last release', OLD), ('this one', o.dfs):
        status, text = run([program, 's3', 'check', '-master=' + s.masters])
        c.ok(f'{when}: the check of {name} finds nothing', status == 0, text)


with ReplicaCluster(OLD).up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway:
    gateway.must('s3', 'bucket', 'photos')
    remove('empty', 0, True)
    remove('restored', 1000, True)
    remove('deleted', 200, False)
    expect_trash('after an undo', 1, 200)
    switch_to(OLD)
    remove('also deleted', 30, False)
    switch_to(o.dfs)
    expect_trash('after a change by the last release', 4, 1230)
    remove('restored later', 4, True)
    expect_trash('after a further undo', 4, 1230)
c.done()
