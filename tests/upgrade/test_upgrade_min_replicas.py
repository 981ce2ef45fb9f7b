#!/usr/bin/env python3
"""An upgraded cluster keeps -minReplicas all, and can be downgraded, until its operator opts in."""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.node import Node
from kit.release import BEFORE_SETS, COMMIT, released_program
from kit.system import run

o = arguments(__doc__)
checks = Checks()
try:
    OLD = released_program('184e384')
except LookupError as why:
    checks.skip_all(why)


def swap(s, program, *nodes, options=()):
    for node in nodes:
        node.end()
        node.dfs = program
        node.start(*options)
        s.settled()
        s.converge()


def setting(s):
    group = s.wait('the group', lambda: s.leader().group())
    return group.get('MinReplicas', 'all'), group['Level']


def is_noted(s, words):
    def test():
        if s.leader().dfs == OLD:  # the leader reports the findings
            s.command('transfer')
        return any(words in f['What'] for f in s.ask_leader('/cluster/health').get('Findings', []))
    s.wait(words, test)


def the_operator_opts_in(c):
    with ReplicaCluster(OLD, 3, 3).up() as s:
        fid = s.put(b'old', '002')
        a, b, absent = s.converge().volume_nodes
        swap(s, o.dfs, *s.everybody())
        absent.end()
        c.ok('the upgraded cluster needs all replicas', a.write(fid, b'rejected') >= 500)
        c.equal('and keeps its feature version', setting(s.start().converge()), ('all', 2))

        swap(s, o.dfs, s[0], options=['-minReplicas=majority'])
        swap(s, OLD, s[2])
        swap(s, o.dfs, s[1], options=['-minReplicas=majority'])
        is_noted(s, f'the master {s[2].master} runs an older version')
        c.equal('a master could go back, and holds up the change', setting(s), ('all', 2))

        swap(s, o.dfs, s[2])
        s.wait('the change', lambda: setting(s) == ('majority', 3))
        s.converge()
        absent.end()
        s.wait('a degraded write', lambda: a.write(fid, b'new') in (201, 204))
        s.start().converge()
        c.equal('the absent replica catches up', [v.read(fid) for v in (a, b, absent)], [b'new'] * 3)

        swap(s, OLD, b)
        is_noted(s, f'a dfs without -minReplicas, for example {b.volume}')
        s[0].end()
        s[0].dfs = OLD
        status, text = run(s[0].command_line())
        c.ok('the old master rejects the directory now', status != 0 and 'newer' in text, text)


def an_empty_cluster_is_not_new(c, release):
    with ReplicaCluster(o.dfs, servers=3) as s:
        first = Node(released_program(release), release, directory=s[0].directory, ports=s[0].ports).start()
        s.wait('its leadership', lambda: first.get('/cluster/status').get('IsLeader'))
        first.end()
        s.up().put(b'x', '002')
        c.ok('it keeps all', s.converge().holds(lambda: setting(s) == ('all', 2), 1), setting(s))


def a_new_cluster_with_two_servers_can_be_downgraded(c):
    with ReplicaCluster(o.dfs).up() as s:
        fid = s.put(b'x')
        swap(s.converge(), OLD, *s.everybody())
        c.equal('the file is there', [v.read(fid) for v in s.volume_nodes], [b'x'] * 2)


run_cases(checks, [the_operator_opts_in, *((an_empty_cluster_is_not_new, release) for release in (COMMIT, BEFORE_SETS, '184e384')),
                   a_new_cluster_with_two_servers_can_be_downgraded], 3)
checks.done()
