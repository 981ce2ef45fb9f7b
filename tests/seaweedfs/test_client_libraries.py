#!/usr/bin/env python3
"""Client libraries of others, as they are published, at a single master, with tokens, and at a follower.  One that cannot be installed
is a failure.
scale: full"""
import os
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import Cluster
from kit.node import Server
from kit.system import FIXTURES, ROOT, run, temp_dir
from kit.tokens import KEYS, cluster_key, write_toml

o = arguments(__doc__)
c = Checks()
OPTIONS = ['-volume.max=100', '-master.volumeSizeLimitMB=64']


def try_clients(master, env=None):
    status, text = run(['sh', os.path.join(FIXTURES, 'clients', 'run.sh'), master, os.path.join(ROOT, 'build', 'clients')], 500, env=env)
    print('\n'.join('    ' + x for x in text.splitlines()))
    m = re.search(r'^clients: (\d+) passed, (\d+) failed, (\d+) skipped$', text, re.M)
    for name in ('pyseaweed', 'node-seaweedfs', 'weed-fs'):
        part = re.search(rf'^== {name}.*?(?=^== |^clients:)', text, re.M | re.S)
        c.ok(name, bool(part) and re.search(r'^[1-9]\d* passed, 0 failed', part.group(0), re.M), 'skipped or failed, see above')
    c.ok('none skipped, none failed', m and m.groups() == ('3', '0', '0') and status == 0, m and m.groups())


s = Server(o.dfs, options=OPTIONS)
try_clients(s.master)
c.equal('SIGTERM', s.end(), 0)
directory, hooks = temp_dir(), os.path.join(FIXTURES, 'clients', 'tokens')
write_toml(directory, KEYS | cluster_key(directory))
s = Server(o.dfs, directory, OPTIONS)
c.equal('with keys, a write needs a token', s.put(b'x'), None)
try_clients(s.master, {'TOKENS_FROM': s.master, 'PYTHONPATH': hooks, 'NODE_OPTIONS': f'--require "{hooks}/sign.js"'})
c.equal('SIGTERM with keys', s.end(), 0)
# node-seaweedfs sends a delete to every replica, and takes the 404 of the second for an error.
with Cluster(o.dfs, 3, 'server', [*OPTIONS, '-master.electionTimeout=10s', '-master.defaultReplication=000']).start() as g:
    try_clients(g.others(g.settled())[0].master, {'AT_FOLLOWER': '1'})
    c.equal('SIGTERM to three', g.end(), {})
c.done()
