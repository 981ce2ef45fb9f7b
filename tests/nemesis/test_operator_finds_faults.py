"""The simulated operator finds the known faults of release 0.3.0.
tier: full
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.advice import Violation
from kit.backup.operator import Operator
from kit.checks import Checks, arguments, seed_of
from kit.release import released_program

WANTED, EPISODES_MAX = 3, 60

arguments(__doc__)
c, seed, release, situations = Checks(), seed_of('operator'), released_program('db243ccb'), set()
for number in range(EPISODES_MAX):
    try:
        Operator(release, f'{seed} {number}', is_old_release=True).run(1)
    except Violation as e:
        situation, evidence = e.args
        print(f'# found after {situation}: {evidence.splitlines()[0]}', flush=True)
        if 'the status is healthy' in evidence:
            situations.add(situation)
    if len(situations) == WANTED:
        break
c.equal('situations in which a healthy cluster lacks data', len(situations), WANTED)
c.done()
