#!/usr/bin/env python3
"""/servingz says whether a node serves S3, and whether its replicas have caught up after its start.
sim: yes"""
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.s3.servers import S3Cluster

o = arguments(__doc__)
CONTENT = random.Random(1).randbytes(1 << 20)


def is_serving(node):
    return ask(node.volume, '/servingz')[0] == 200


def wait_serving(*nodes):
    s.wait('/servingz', lambda: all(map(is_serving, nodes)), explain=lambda: [ask(x.volume, '/servingz')[2] for x in nodes])


def the_loss_of_the_leader_leaves_the_others_ready(c):
    wait_serving(*s.nodes)
    leader = s.leader().kill()
    c.ok('throughout the failover', s.holds(lambda: all(map(is_serving, s.others(leader))), 20))
    wait_serving(leader.start())


def a_node_is_ready_once_it_has_caught_up(c):
    s.converge()
    volume_id = int(s.put(b'first', '002').split(',')[0])
    s[2].end()
    for _ in range(12):
        s.put(CONTENT, '002')
    s[2].options.append('-volume.backgroundMBps=1')
    wait_serving(s[2].start())
    held = [x for x, path in s[2].dats().items() if path.name[0].isdigit()]
    c.ok('it has volumes', volume_id in held, held)
    c.equal('which have all blobs', [x for x in held if s[2].content(x) != s[0].content(x)], [])


def a_node_without_a_majority_is_not_ready(c):
    s[1].kill()
    s[2].kill()
    s.wait('the end of its readiness', lambda: not is_serving(s[0]))
    s[0].kill().start().wait_loaded()
    c.ok('nor after a restart', s.holds(lambda: not is_serving(s[0]), 20))
    s[1].start()
    s[2].start()
    wait_serving(*s.nodes)
    c.equal('all recover, and serve S3', [x.client().get('photos', 'k').body for x in s.nodes], [b'hello'] * 3)


checks = Checks()
with S3Cluster(o.dfs, ['-s3.partitions=1']).up() as s:
    s[0].client().put(s[0].client().create_bucket('photos'), 'k', b'hello').must()
    run_cases(checks, [the_loss_of_the_leader_leaves_the_others_ready, a_node_is_ready_once_it_has_caught_up,
                       a_node_without_a_majority_is_not_ready])
checks.done()
