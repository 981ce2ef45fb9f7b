#!/usr/bin/env python3
"""Runs this version and the last one without replica sets in one cluster: upgrades in any order, and downgrades until feature version 2.
tier: full"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.release import BEFORE_SETS, released_program
from kit.system import run

o = arguments(__doc__)
checks = Checks()
try:
    OLD = released_program(BEFORE_SETS)
except LookupError as why:
    checks.skip_all(why)


def swap(s, program, *nodes):
    for node in nodes:
        node.end()
        node.dfs = program
        node.start()
        s.settled()


def works(s, fid, data):
    for v in s.volume_nodes:
        s.wait('an overwrite', lambda v=v: v.write(fid, data + v.name.encode()) in (201, 204))
        s.wait('both replicas', lambda v=v: {x.read(fid) for x in s.volume_nodes} == {data + v.name.encode()})


def becomes(s, fid, unmanaged):
    s.wait(f'a set of two, unmanaged: {unmanaged}',
           lambda: (x := s.sets().get(volume_of(fid))) and (x['Loose'], len(x['Full'])) == (unmanaged, 2))


def feature_version(s):
    return s.wait('the group', lambda: s.leader().group())['Level']


def servers_first(c):
    with ReplicaCluster(OLD, 3).up(0) as s:
        fid = s.put(b'x')
        swap(s, o.dfs, *s.volume_nodes)
        works(s, fid, b'old masters')
        swap(s, o.dfs, s[0], s[1])
        swap(s, OLD, s[2])  # a new one leads from here on
        works(s, fid, b'mixed masters')
        c.ok('the feature version waits for the last master', s.holds(lambda: feature_version(s) == 1, 1))
        swap(s, OLD, s[0])
        works(s, fid, b'one went back')
        swap(s, o.dfs, s[0], s[2])
        becomes(s, fid, False)
        works(s.converge(), fid, b'all new')
        s.settled()
        s[0].end()
        s[0].dfs = OLD
        status, text = run(s[0].command_line())
        c.ok('the old program rejects the directory now', status != 0 and 'newer' in text, text)
        s[0].dfs = o.dfs
        c.ok('and leaves it whole', s.start().settled() and 'damaged' not in s[0].log_text())


def masters_first_and_a_server_goes_back(c):
    with ReplicaCluster(OLD).up(0) as s:
        fid = s.put(b'x')
        a, b = s.volume_nodes
        for program, node, unmanaged in ((o.dfs, s[0], True), (o.dfs, a, True), (o.dfs, b, False), (OLD, a, True), (o.dfs, a, False)):
            swap(s, program, node)
            becomes(s, fid, unmanaged)
            works(s, fid, f'{program} {node}'.encode())
        c.equal('the replicas are equal', s.converge().differences(volume_of(fid)), {})


def an_old_program_brings_nothing_back(c):
    with ReplicaCluster(o.dfs).up() as s:
        fid, dropped = s.put(b'x'), s.put(b'y', '001', 'collection=p')
        a, b = s.converge().volume_nodes
        b.end()
        s.wait('the delete', lambda: a.delete(fid) in (202, 404))
        s.wait('the deletion', lambda: ask(s[0].master, '/col/delete?collection=p')[0] in (204, 400))
        b.dfs = OLD
        s.start().settled()
        s.wait('the end of the collection', lambda: volume_of(dropped) not in b.dats())
        c.ok('the replica that missed a delete is not listed', s.holds(lambda: b not in s.listed(volume_of(fid)), 3))
        swap(s, o.dfs, b)
        becomes(s, fid, False)
        c.equal('until it has caught up', s.converge() and b.read(fid), 404)


def a_lone_server_keeps_its_way_back(c):
    with ReplicaCluster(o.dfs, servers=1).up(0) as s:
        fid = s.put(b'x', '000')
        c.ok('the feature version stays', s.holds(lambda: feature_version(s) == 0, 1))
        swap(s, OLD, *s.everybody())
        s.wait('the file', lambda: s.volume_nodes[0].read(fid) == b'x')


run_cases(checks, [servers_first, masters_first_and_a_server_goes_back, an_old_program_brings_nothing_back,
                   a_lone_server_keeps_its_way_back], 4)
checks.done()
