#!/usr/bin/env python3
"""Virtual disks need upgraded masters, and only the first disk ends the possibility of a downgrade.
tier: full"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.nbd import Disks, ask_registers
from kit.release import released_program
from kit.system import run

o = arguments(__doc__)
checks = Checks()
try:
    OLD = released_program('184e384')
except LookupError as why:
    checks.skip_all(why)


def swap(s, program, *nodes):
    for node in nodes:
        node.end()
        node.dfs = program
        node.start()
        s.settled()


def feature_version(s):
    return s.wait('the group', lambda: s.leader().group())['Level']


def creation_fails(s, words):
    """An election may cause another error, so it is repeated."""
    def once():
        status, text = Disks(o.dfs, s.masters).run('create', 'vm1', '-size=64m')
        assert status != 0, text
        return words in text
    return s.wait(words, once)


def lead(s, node):
    s.wait(f'the leadership of {node}', lambda: s.leader() is node or not s.command('transfer', node.master))


def three_masters(c):
    with ReplicaCluster(OLD, 3, 2).up() as s:
        fid, disks = s.put(b'old'), Disks(o.dfs, s.masters)
        c.ok('old masters', creation_fails(s, 'upgrade'))
        swap(s, o.dfs, *s.volume_nodes, s[0], s[1])
        lead(s, s[2])
        c.ok('an old leader', creation_fails(s, 'upgrade'))
        lead(s, s[0])
        c.ok('an old follower', creation_fails(s, f'the master {s[2].master} runs a version without virtual disks'))
        s[2].end()
        c.ok('a master that is down', s.wait('it', lambda: f'{s[2].master} is down' in str(ask_registers(s.leader().master, 'enable'))))
        swap(s, o.dfs, s[2])
        s.wait('the list', lambda: disks.run('ls')[0] == 0)
        c.ok('neither the failures nor the list raise the feature version', s.holds(lambda: feature_version(s) == 2, 1))
        swap(s, OLD, *s.nodes)
        swap(s, o.dfs, *s.nodes)

        s.converge().wait('the disk', lambda: disks.run('create', 'vm1', '-size=64m', '-replication=001')[0] == 0)
        c.equal('the first disk raises it', feature_version(s), 4)
        c.equal('and leaves -minReplicas', s.wait('the group', lambda: s.leader().group())['MinReplicas'], 'all')
        c.equal('the old file', [v.read(fid) for v in s.converge().volume_nodes], [b'old'] * 2)
        s.wait('equal states', lambda: len({n.group().get('StateDigest') for n in s.nodes}) == 1)
        s[0].end()
        s[0].dfs = OLD
        status, text = run(s[0].command_line())
        c.ok('the old master rejects the directory now', status != 0 and 'newer' in text, text)


def a_single_master(c):
    with ReplicaCluster(OLD, 1, 1).up(0) as s:
        fid, disks = s.put(b'old', '000'), Disks(o.dfs, s.masters)
        swap(s, o.dfs, *s.everybody())
        s.wait('the list', lambda: disks.run('ls')[0] == 0)
        swap(s, OLD, s[0])
        swap(s, o.dfs, s[0])
        s.wait('the disk', lambda: disks.run('create', 'vm1', '-size=64m')[0] == 0)
        s[0].restart()
        c.ok('the disk outlasts a restart', s.wait('the list', lambda: 'vm1' in disks.run('ls')[1]))
        c.ok('the old file', s.wait('it', lambda: s.volume_nodes[0].read(fid) == b'old'))


run_cases(checks, [three_masters, a_single_master], 2)
checks.done()
