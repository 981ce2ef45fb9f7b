#!/usr/bin/env python3
"""The nemesis for partial failures finds injected bugs of the leader's verdicts and of the readiness probe.
tier: slow
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.fs.faults import test_program
from kit.checks import Checks, Failures, arguments, run_cases, seed_of
from kit.network import make_network
from kit.partial.trial import Plan, run_trial

# {name: (the bug, the choices of the trial, the rules that the bug breaks)}
PLANS = {
    'stuck_writer': ('no_verdicts', Plan('thread', 'dfs-writer-0', '3', leads='0', off='never'),
                     ['work within', 'a third of the time', 'names the evidence']),
    'no_gateway_is_ready': ('never_ready', Plan('port', 'in fs-peer', '3', leads='0', off='never'), ['healthy gateways are ready']),
    'blocked_peer_port': ('no_verdicts', Plan('port', 'in fs-peer', '3', leads='0', holds='fs', off='never'), ['not green']),
    'mtu_of_a_gateway': ('always_ready', Plan('mtu', 'both', '3', leads='0', off='never'), ['cannot serve'])}


def the_bug_is_found(c, name):
    (os.environ['MISTAKE'], plan, rules), failures = PLANS[name], Failures()
    with make_network() as network:
        run_trial(failures, MISTAKEN, network, seed, plan)
    c.equal('rules that it does not break', failures.unbroken(rules), [])


os.environ['OPENSSL_CONF'] = os.devnull  # as in test_partial_failures.py
MISTAKEN = test_program(arguments(__doc__).dfs, 'mistaken')
checks, seed = Checks(), seed_of('partial failures')
if not simulation.ACTIVE:
    checks.skip_all('its faults exist only in the simulation')
pace.economize()
run_cases(checks, [(the_bug_is_found, name) for name in PLANS])
checks.done()
