#!/usr/bin/env python3
"""One file of one node is damaged, and must not outvote the intact replicas.  kit/damage/trial.py has the rules.  In the case `drawn` the seed
chooses the situation, the fault and the file; SITUATION, FAULT, FILE, FIELD and SECURITY in the environment are regular expressions that
limit its choice.  The other cases limit it to what release 0.6.0 got wrong.  SHOW=1 prints the nodes' logs after a failure.
sim: yes"""
import dataclasses
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.damage.trial import Plan, run_trial
from kit.network import make_network

PLANS = {
    'lost_tail': Plan('only_current_member_boots', 'truncation', r'journal/.*\.dat', security='plain'),
    'superblock': Plan('while_all_are_down', 'flipped_field', r'/plain_\d+\.dat', 'superblock placement', 'plain'),
    'record': Plan('while_the_victim_is_down', 'flipped_field', r'/plain_\d+\.dat', 'record name$', 'keys'),
    'raft_log': Plan('only_current_member_boots', 'older_file', 'raft/log', security='plain'),
    'drawn': Plan(*(os.environ.get(field.name.upper(), '') for field in dataclasses.fields(Plan)))}


def trial(c, name):
    with make_network() as network:
        run_trial(c, o.dfs, network, seed, PLANS[name])


o = arguments(__doc__)
pace.economize()
checks, seed = Checks(), seed_of('damage')
run_cases(checks, [(trial, name) for name in PLANS])
checks.done()
