#!/usr/bin/env python3
"""Every master shows the same status page, and has one of its own while the leader does not respond.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask
from kit.every_service import EveryService
from kit.network import make_network
from kit.wait import eventually

o = arguments(__doc__)
c = Checks()


def page(node, query=''):
    return ask(node.master, '/?' + query, timeout=10)[2].decode()


with make_network() as network, EveryService(o.dfs, network) as s:
    s.up()
    s[0].client().create_bucket('photos')
    s.wait('a file system', lambda: s[0].command('fs', 'create', 'team')[0] == 0)
    for node in s.nodes:
        c.ok(f'{node} names the bucket and the file system', eventually(lambda n=node: all(x in page(n) for x in ('>photos<', '>team<')), 20))
    leader, follower = s.leader(), s.followers()[0]
    c.ok("local=true shows a follower's own page", f'<span>{follower.master}</span></h1>' in page(follower, 'local=true'))
    leader.freeze()
    c.ok('a follower responds while the leader hangs', '</html>' in page(follower))
    s.others(follower)[0].kill()
    c.ok('and without a majority', eventually(lambda: 'no leader' in page(follower), 20))
c.done()
