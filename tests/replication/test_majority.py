#!/usr/bin/env python3
"""Three `dfs server` nodes with replication 002 take writes while one is down, and reject them while two are.
test_degraded_writes.py does the same under load, and has the other settings of -minReplicas.
sim: yes
tier: quick"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.majority import put, put_until_acknowledged, stored, three_nodes

o = arguments(__doc__)
checks = Checks()


def one_node_down_and_then_two(c):
    with three_nodes(o.dfs).up().requires('majority') as s:
        overwritten, deleted = s.put(b'old', '002'), s.put(b'old', '002')
        away = s.converge().leader()
        a, b = s.others(away)
        away.kill()
        c.equal('an overwrite names two replicas', put_until_acknowledged(s, a, overwritten, b'new'), 2)
        s.wait('a delete', lambda: b.delete(deleted) in (202, 404))
        files = {overwritten: b'new', deleted: None, s.put(b'created', '002'): b'created', s.put(b'grown', '002', 'collection=new'): b'grown'}
        c.equal('both running nodes have every change', [{fid: stored(v, fid) for fid in files} for v in (a, b)], [files] * 2)

        def served_by_returned_node():
            """Whether it has responded for every file."""
            responses = {fid: ask(away.volume, '/' + fid) for fid in files}
            for fid, (status, _, body) in responses.items():
                if files[fid] and status == 404 or status == 200 and body != files[fid]:
                    wrong.append((fid, status, body))
            return all(status in (200, 404) for status, _, _ in responses.values())
        wrong = []
        away.start()
        s.wait('reads at the returned node', served_by_returned_node)
        c.equal('the returned node responds with neither 404 nor old data', wrong, [])
        s.converge()
        c.equal('every change reaches its disk', {fid: stored(away, fid) for fid in files}, files)
        s.wait('a write to three replicas', lambda: put(away, overwritten, b'again') in ((201, 3), (204, 3)))

        a.kill()
        b.kill()
        c.equal('the last node rejects a write', put(away, overwritten, b'alone'), (500, 'replicas'))


run_cases(checks, [one_node_down_and_then_two])
checks.done()
