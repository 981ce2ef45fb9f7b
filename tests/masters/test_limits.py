#!/usr/bin/env python3
"""The limits on derived collections and on masters reject only a further one.
unit/master/test_state_limits.c has the larger limits.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.system import run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
DERIVED_MAX, MASTERS_MAX = 256, 9


def a_removal_makes_room_for_a_derived_collection(c):
    def create(number):
        return ask(s[0].master, f'/col/policy?collection=s3@{number}&replication=000&apply=true', 'POST')[0]

    with ReplicaCluster(o.dfs, servers=1).up() as s:
        c.equal('the last one is rejected', [create(n) for n in range(DERIVED_MAX + 1)], [200] * DERIVED_MAX + [409])
        s[0].kill()
        s[0].start()
        s.leader()
        c.ok('also after a restart', eventually(lambda: create(DERIVED_MAX) == 409))
        c.ok('blobs are written', s.put(b'data', '000'))
        status, said = run([o.dfs, 'collection', 'set', 's3@0', '-replication=none', '-master=' + s.masters])
        c.ok('one is removed', status == 0, said)
        c.equal('then there is room', create(DERIVED_MAX), 200)


def a_tenth_master_is_rejected(c):
    peers = ','.join(f'127.0.0.1:{9333 + n}' for n in range(MASTERS_MAX + 1))
    status, said = run([o.dfs, 'master', f'-mdir={temp_dir()}', '-ip=127.0.0.1', '-port=9333', '-peers=' + peers])
    c.ok('with the cause', status != 0 and f'more than {MASTERS_MAX} masters' in said, said)


checks = Checks()
run_cases(checks, [a_removal_makes_room_for_a_derived_collection, a_tenth_master_is_rejected])
checks.done()
