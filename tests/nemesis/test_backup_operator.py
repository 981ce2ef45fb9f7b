"""Random sequences of backups, losses, restores, promotions and failbacks, with mistakes (kit/backup/operator.py).  EPISODES=N runs more.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.advice import Violation
from kit.backup.operator import Operator
from kit.checks import Checks, arguments, run_cases, seed_of

DISASTERS = 3


def episode(c, number):
    violation = None
    try:
        Operator(o.dfs, f'{seed} {number}').run(DISASTERS)
    except Violation as e:
        violation = e.args
    c.equal('a healthy cluster has every name, and no deleted blob', violation, None)


o = arguments(__doc__)
checks, seed = Checks(), seed_of('operator')
run_cases(checks, [(episode, i) for i in range(int(os.environ.get('EPISODES', '6')))])
checks.done()
