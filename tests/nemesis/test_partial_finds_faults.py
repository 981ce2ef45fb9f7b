#!/usr/bin/env python3
"""The nemesis for partial failures finds the known faults of release 0.7.0.  Its mount is that of this tree.
tier: slow
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.checks import Checks, Failures, arguments, run_cases, seed_of
from kit.network import make_network
from kit.partial.trial import Plan, run_trial
from kit.release import released_program

# {name: (its choices, the rules that the release breaks)}
PLANS = {
    'mtu_of_the_leader': (Plan('mtu', 'both', '3', leads='1', off='never'), ['work within', 'a third of the time', 'names the evidence']),
    'blocked_port_of_the_leader': (Plan('port', 'in master-grpc', '3', leads='1', off='never'), ['against a healthy node']),
    'firewall_of_a_holder': (Plan('port', 'in all', '3', leads='0', holds='s3', off='never'), ['healthy gateways are ready']),
    'blocked_peer_port': (Plan('port', 'in fs-peer', '3', leads='0', holds='fs', off='never'), ['not green']),
    'stuck_writer': (Plan('thread', 'dfs-writer-0', '3', leads='0', off='never'), ['work within', 'cannot serve']),
    'blocked_grpc_port': (Plan('port', 'in volume-grpc', '3', leads='0', off='never'), ['begins with the victim']),
    'faulty_leader_is_turned_off': (Plan('port', 'in master-grpc', '3', leads='1', off='25'), ['with the victim off'])}


def the_release_fails(c, name):
    (plan, rules), failures = PLANS[name], Failures()
    with make_network() as network:
        run_trial(failures, released_program('85552a6d8'), network, seed, plan)
    c.equal('rules that it does not break', failures.unbroken(rules), [])


os.environ['OPENSSL_CONF'] = os.devnull  # as in test_partial_failures.py
arguments(__doc__)
checks, seed = Checks(), seed_of('partial failures')
if not simulation.ACTIVE:
    checks.skip_all('its faults exist only in the simulation')
pace.economize()
run_cases(checks, [(the_release_fails, name) for name in PLANS])
checks.done()
