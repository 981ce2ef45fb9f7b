#!/usr/bin/env python3
"""Release 0.4.0 serves, scrubs, backs up and vacuums volumes of S3 that have holes, and finds no corruption in them.
tier: full
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, seed_of
from kit.client import volumes_of
from kit.full_store import SmallStore
from kit.nights import ObjectData, Usage
from kit.release import released_program
from kit.system import temp_dir

o = arguments(__doc__)
c = Checks()
OLD = released_program('c2cc18f6')


def punched_bytes(node):
    return sum(v['PunchedByteCount'] for v in volumes_of(node.volume).values() if v['Collection'] == 's3')


with SmallStore(o.dfs, 'tmpfs', '96m').up() as s, Usage(s, [ObjectData], 0.3, seed_of('holes')) as usage:
    for _ in range(20):
        usage.day(0.5)
        if punched_bytes(s[0]) > 0:
            break
    c.ok('there are holes', punched_bytes(s[0]) > 0)
    s[0].end()
    s[0].dfs = s.dfs = OLD
    s[0].options.append('-master.vacuumIntervalSeconds=0')
    s.up()
    for command in [['scrub'], ['backup', temp_dir()], ['vacuum', '-garbageThreshold=0'], ['scrub']]:
        status, output = s.tool(*command)
        c.ok(f'its {command[0]} succeeds', status == 0, output)
        c.equal('wrong data', usage.wrong_now(), [])
    c.equal('errors in its log', [line for line in s[0].last_log_text().splitlines() if line.startswith('E')], [])
c.done()
