#!/usr/bin/env python3
"""-defaultReplication auto takes the gateways' data along when racks are named, and ignores events that only look like a change of racks.
sim: yes
tier: slow"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.default_replication import AUTO, SETTLE_S, dfs, policies, replication_of, separate_servers, store
from kit.s3.servers import S3Cluster

o = arguments(__doc__)


def a_rack_that_is_down_changes_nothing(c):
    with separate_servers(o.dfs, [('a', 1), ('a', 2), ('b', 3), ('c', 4)]).up() as s:
        fid = store(s)
        s.converge().volume_nodes[3].kill()
        c.ok('while the leader knows its server', s.holds(lambda: not policies(s), SETTLE_S))
        s[0].restart()
        s.leader()
        c.ok('and when it does not', s.holds(lambda: not policies(s), 15 + SETTLE_S))
        c.equal('the replication', replication_of(s, fid), '020')


def one_server_in_a_new_rack_changes_nothing(c):
    with separate_servers(o.dfs, [('r1', host) for host in range(1, 7)]).up() as s:
        fid = store(s)
        s.add_server('r2', '127.0.0.7').start()
        c.ok('it would limit the whole cluster', s.holds(lambda: replication_of(s, fid) == '002', 2 * SETTLE_S))


def the_gateways_follow_the_racks(c):
    with S3Cluster(o.dfs, [AUTO]).up() as s:
        with s[0].client() as s3:
            s3.create_bucket('photos')
            s3.put('photos', 'old', b'old' * 9000).must()
        s.end()
        for n in s.nodes:
            n.options.append(f'-rack={n.name}')
        s.up().wait('the conversion', lambda: {x['Replication'] for x in s.sets().values()} == {'020'} and not policies(s))
        with s[1].client() as s3:
            s.wait('an upload', lambda: s3.put('photos', 'new', b'new' * 9000).status == 200)
        s.wait('a green status', lambda: dfs(s, 'status')[0] == 0, explain=lambda: dfs(s, 'status')[1])
        c.equal('all volumes', {x['Replication'] for x in s.sets().values()}, {'020'})


checks = Checks()
run_cases(checks, [the_gateways_follow_the_racks, a_rack_that_is_down_changes_nothing, one_server_in_a_new_rack_changes_nothing], at_once=3)
checks.done()
