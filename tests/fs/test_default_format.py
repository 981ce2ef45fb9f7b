#!/usr/bin/env python3
"""An empty list of file systems does not make a cluster new: only one that this version has created gives them format 3 by default.
upgrade/test_way_back.py has the real release.
sim: yes"""
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.fs.servers import FsGateway
from kit.nbd import Registers
from kit.vdisk.history import journal_command

o = arguments(__doc__)
checks = Checks()
STATE_OF_A_RELEASE = {'format': 1, 'cluster_id': 'dc5b0629-6d9d-4d7b-bb77-077a26fb3a3e', 'key_ceiling': '1', 'max_volume_id': 0}


def default_format(gateway, name):
    return json.loads(gateway.must('info', gateway.create(name), '-json'))['Format']


def lose_first_partition(s):
    registers = Registers(s)
    s.wait('the release', lambda: not registers.must('get', name='fs/0').get('leaseLeftMs'))
    registers.forget(registers.must('get', name='fs/0')['register']['id'])
    status, output = journal_command(o.dfs, s.masters, 'accept', 'fs/0')
    if status != 0:
        raise RuntimeError(output)


def formats_before_and_after_a_loss(s):
    with FsGateway(o.dfs, s.up(0).masters).up() as gateway:
        before = default_format(gateway, 'before')
        gateway.end()
        lose_first_partition(s)
        gateway.up().must('check', '-repair')
        return before, default_format(gateway, 'after')


def a_new_cluster(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        c.equal('the formats', formats_before_and_after_a_loss(s), (3, 3))


def an_upgraded_cluster(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        os.makedirs(s[0].mdir, exist_ok=True)
        with open(os.path.join(s[0].mdir, 'state'), 'w') as state:
            json.dump(STATE_OF_A_RELEASE, state)
        c.equal('the formats', formats_before_and_after_a_loss(s), (2, 2))


run_cases(checks, [a_new_cluster, an_upgraded_cluster])
checks.done()
