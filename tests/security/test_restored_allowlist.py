#!/usr/bin/env python3
"""A restore and a promotion bring back the cluster's allowlist, so the new cluster admits no more than the old one.
sim: yes
tier: slow"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.collection import Site
from kit.checks import Checks, arguments, run_cases
from kit.security.allowlists import PUBLIC, admitted_by, list_of
from kit.system import run

SHORT = list_of(PUBLIC)


def the_list_returns(c, hosts, in_place):
    """`hosts` further entries make the list too long for dfs.backup, or also for the status."""
    text = SHORT + ''.join(f',2001:db8:1111:2222:3333:4444:5555:{0x1000 + i:x}' for i in range(hosts))
    with Site(o.dfs, 1).up() as old:
        fid = old.store(b'blob')
        old.save()
        old[0].restart('-whiteList=' + text)
        old.up().wait('the list', lambda: 'Allowlist' in old[0].group())
        old.save()
    with Site(o.dfs, 1) as s:
        if in_place:
            s[0].data = old.backup
        status, said = run([o.dfs, 'restore', old.backup, '-inPlace' if in_place else '-dir=' + s[0].data, '-mdir=' + s[0].mdir])
        expected = '127.0.0.1' if hosts else SHORT
        c.ok('the restore names the list', status == 0 and f'allowlist {expected}, ' in said, said)
        c.equal('and warns only of one that it lacks', 'too long' in said, hosts != 0)
        c.equal('the blob', s.up().get(fid), b'blob')
        c.equal('the list', s[0].group().get('Allowlist'), expected)
        c.equal('whom the daemons admit', admitted_by(s[0]), [set() if hosts else {PUBLIC}] * 2)


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [(the_list_returns, 0, False), (the_list_returns, 0, True), (the_list_returns, 30, False),
                   (the_list_returns, 2000, False)])
checks.done()
