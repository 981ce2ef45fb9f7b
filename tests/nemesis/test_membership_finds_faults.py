#!/usr/bin/env python3
"""The nemesis for machines and their key finds injected bugs of first contact, of tokens, of the gate and of rotations.
proofs: none, because the stranger's requests must lack the key
tier: slow
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.checks import Checks, Failures, arguments, run_cases, seed_of
from kit.fs.faults import test_program
from kit.membership.trial import Plan, run_trial
from kit.network import make_network

# {the bug: (the founding, the event, the rule that it breaks)}
BUGS = {'trusts_latecomers': ('first_contact', 'join', 'first_contact: no stranger gets in without a token'),
        'token_lasts': ('joins', 'join', 'joins: no stranger gets in with a spent token'),
        'admits_strangers': ('first_contact', 'join', 'first_contact: no stranger gets in without a key'),
        'skips_staging': ('first_contact', 'rotation', 'rotation: an orderly rotation fails no request'),
        'drops_new_key': ('first_contact', 'removal', 'removal: no removed machine gets in'),
        'forgets_absent': ('first_contact', 'years_off', 'years_off: no member is locked out')}


def the_bug_is_found(c, name):
    (founding, event, rule), failures, os.environ['MISTAKE'] = BUGS[name], Failures(), name
    with make_network() as network:
        run_trial(failures, MISTAKEN, network, seed, Plan(founding, event, kills='0', clocks='0'))
    c.equal('rules that it does not break', failures.unbroken([rule]), [])


os.environ['OPENSSL_CONF'] = os.devnull  # as in test_partial_failures.py
MISTAKEN = test_program(arguments(__doc__).dfs, 'mistaken')
checks, seed = Checks(), seed_of('membership')
if not simulation.ACTIVE:
    checks.skip_all('its faults exist only in the simulation')
pace.economize()
run_cases(checks, [(the_bug_is_found, name) for name in BUGS])
checks.done()
