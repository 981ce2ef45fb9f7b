#!/usr/bin/env python3
"""A move to the cold disk type ends with all files, whichever node is killed before whichever write, flush, rename, unlink or request.
The seed draws the files, and whether the leader is killed too.  STRIDE=N tries only every Nth step.
sim: yes
tier: slow"""
import itertools
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.erasure.steps import Steps
from kit.placement import types_with
from kit.repair.cold import ColdCluster

STEPS_MAX = 2000


def is_on(s, volume_id, disk_type):
    """Also its stubs, which have no mark."""
    places = [path for server in s.servers() for number, path in server.dats().items() if number == volume_id]
    return types_with(s, 'moved') == {disk_type} and {p.parent.name for p in places} == {disk_type} and not s.not_converged()


def killed_at_every_step(c, code):
    rng, killed = random.Random(SEED), set()
    with ColdCluster(o.dfs, master_options=['-repairDelay=1h'], server_options=['-asideHours=0.001'], env={}) as s:
        steps = Steps(s)
        s.up().set_cold()
        volume_id, files = s.volume_with('moved', rng)
        if code != 'none':
            s.set_cold(f'-code={code}', '-quiet=1s')
            s.wait_coded(volume_id)
            s.wait_shards(code)
        for nth in itertools.count(1, int(os.environ.get('STRIDE', '1'))):
            assert nth < STEPS_MAX
            s.set_cold('-coldDisk=none')
            s.wait('the return', lambda: is_on(s, volume_id, 'ssd'), explain=s.describe_coding)
            s.set_cold('-coldDisk=hdd', '-coldAfter=0s')
            with steps.trap('*', nth) as trap:
                s.wait('the step', lambda: trap.has_sprung() or types_with(s, 'moved') == {'hdd'},
                       explain=s.describe_coding)
            if trap.node is None:
                break
            print(f'# {c.name}: step {nth}: {trap.node} {trap.call}', flush=True)
            killed.add(trap.node.kind)
            trap.node.restart()
            if rng.random() < 0.3:
                s[0].restart()
            s.wait(f'the move after a kill before {trap.call}', lambda: is_on(s, volume_id, 'hdd'), explain=s.describe_coding)
            if wrong := s.wrong_files(files):
                c.ok(f'wrong files after a kill of {trap.node} before {trap.call}', False, wrong)
            if code != 'none':
                s.wait_shards(code)
        c.ok('masters and volume servers were killed', killed == {'master', 'volume'} and nth > 10, (killed, nth))
        c.equal('wrong files in the end', s.wrong_files(files), {})


o = arguments(__doc__)
checks = Checks()
SEED = seed_of('cold_kills')
run_cases(checks, [(killed_at_every_step, 'none'), (killed_at_every_step, '2+1')])
checks.done()
