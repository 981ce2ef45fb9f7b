"""The simulated operator finds an injected bug: a restore succeeds although the backup lacks data.
tier: slow
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.advice import Violation
from kit.backup.operator import Operator
from kit.fs.faults import test_program
from kit.checks import Checks, arguments, seed_of

EPISODES_MAX = 30

program, os.environ['MISTAKE'] = test_program(arguments(__doc__).dfs, 'mistaken'), 'accepts_every_loss'
c, seed, is_found = Checks(), seed_of('operator'), False
for number in range(EPISODES_MAX):
    try:
        Operator(program, f'{seed} {number}').run(1)
    except Violation as e:
        situation, evidence = e.args
        print(f'# found after {situation}: {evidence.splitlines()[0]}', flush=True)
        if is_found := 'the status is healthy' in evidence:
            break
c.ok('a healthy cluster lacks data', is_found)
c.done()
