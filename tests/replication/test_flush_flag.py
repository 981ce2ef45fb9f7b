#!/usr/bin/env python3
"""A write with ?fsync=true is flushed on each replica before that server responds.  strace shows the order of the calls.
tier: quick"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.strace import Strace, put_traced


def assign(s):
    fid, server = s.assign()
    return fid, server.volume


o = arguments(__doc__)
c = Checks()
with ReplicaCluster(o.dfs, server_options=['-durability=none']).up() as s:
    s.put(b'warm')
    traces = [Strace(v.pid, 'fdatasync,fsync,sendmsg,sendto,pwrite64,pwritev,pwritev2', v.directory) for v in s.converge().servers()]
    for _ in range(5):
        put_traced(lambda: assign(s), os.urandom(3000), '?fsync=true')
    calls = [t.stop() for t in traces]
    for i, some in enumerate(calls):
        flushes = [x for x in some if x[2] == 'fdatasync' and '.dat>' in x[3]]
        late = []
        for x in some:
            if x[2] in ('sendmsg', 'sendto') and 'HTTP/1.1 201' in x[3]:
                writes = [w[4] for w in some if w[2].startswith('pwrite') and '.dat>' in w[3] and w[4] <= x[1]]
                if not any(f[1] >= max(writes) and f[4] <= x[1] for f in flushes):
                    late.append(x[1])
        c.ok(f'G02 server {i}: ?fsync=true is flushed before its own reply', len(flushes) >= 5 and not late, (len(flushes), late))
    fid = s.put(b'x')
    c.equal('none without the flag stays readable on both', [v.read(fid) for v in s.servers()], [b'x'] * 2)
    c.equal('all end well', s.end(), {})
c.done()
