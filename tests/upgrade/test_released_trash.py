#!/usr/bin/env python3
"""The rights that release 0.7.0 has stored (fixtures/released/make_sharing.py) reach the trash since the creation of their keys.
sim: yes"""
import ast
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.fixed_site import FixedSite, unpack
from kit.checks import Checks, arguments
from kit.s3.client import Key
from kit.s3.trash import discard, reach, trash
from kit.system import FIXTURES, run

FIXTURE = pathlib.Path(FIXTURES, 'released', 'sharing')
FACTS = ast.literal_eval((FIXTURE / 'facts.txt').read_text())
B, OFF_S = 'photos', 3600


def reaches_file(key):
    return 'gone/x' in run([o.dfs, 'undo', 'fs://team/web', '-since=1d', '-dryRun', '-json', f'-keyFile={g.root}/{key}.key'])[1]


o = arguments(__doc__)
c = Checks()
if not simulation.ACTIVE:
    c.skip_all('the fixture has the times of the simulation')
time.sleep(FACTS['Written'] + OFF_S - time.time())
with simulation.paused():
    g = FixedSite(o.dfs, unpack(FIXTURE))
with g, g.start().healthy().s3_gateway().up() as gateway, gateway.client() as s3:
    early, late = (gateway.client(Key(*FACTS['AccessKeys'][name])) for name in ('early', 'late'))
    c.equal('an admin sees all', [key for key, _ in trash(s3, B)], FACTS['Trash'])
    c.equal('a key that was created after the deletions', reach(late, s3, B), ([], []))
    gateway.must('s3', 'allow', 'early', B, 'write')
    c.equal('one that is older than its right, which is repeated', reach(early, s3, B), (['second', 'third'],) * 2)
    discard(s3, B, 'upgraded')
    for right in 'none', 'write':
        gateway.must('s3', 'allow', 'early', B, right)
    c.equal('a right that is given again', reach(early, s3, B), ([], []))
    c.equal('an old right reaches later deletions', reach(late, s3, B), (['upgraded'],) * 2)
    with g.fs_gateway().up() as fs:
        fs.must('key', 'new', 'team/web', f'-keyFile={g.root}/later.key')
        c.equal('which keys of the file system reach a file in its trash', [reaches_file(x) for x in ('web', 'later')], [True, False])
c.done()
