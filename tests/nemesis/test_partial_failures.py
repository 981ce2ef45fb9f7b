#!/usr/bin/env python3
"""One node half works, and must cost no more than a dead one; or something harmless happens, and must exclude nobody.  kit/partial/trial.py
has the rules.  In the case `drawn` the seed chooses the cluster, the victim and the fault.  FAULT, VARIANT, NODES, LEADS, HOLDS, OFF, SECURITY,
ATTACHED, SECOND and NEIGHBORS in the environment limit its choice (Plan in that file), and leave out the other cases.  SHOW=1 prints the logs
and a timeline.
sim: yes"""
import dataclasses
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.network import make_network
from kit.partial.trial import Plan, run_trial

CHOSEN = Plan(*(os.environ.get(field.name.upper(), '') for field in dataclasses.fields(Plan)))
PLANS = {
    'mtu_of_the_leader': Plan('mtu', 'both', nodes='3', leads='1', holds='fs', off='never'),
    'firewall_of_a_holder': Plan('port', 'in all', nodes='3', leads='0', holds='s3', off='never'),
    'faulty_leader_is_turned_off': Plan('port', 'in master-grpc', nodes='3', leads='1', off='15'),
    'leader_cannot_call_volume_servers': Plan('port', 'out volume-grpc', nodes='3', leads='1', off='never'),
    'follower_cannot_call_masters': Plan('port', 'out master', nodes='3', leads='0', holds='s3', off='never'),
    'replica_set_cannot_be_saved': Plan('descriptors', nodes='5', leads='0', off='10'),
    'node_opens_no_connection': Plan('port', 'out all', nodes='3', leads='0', off='never'),
    'attached_disk_cannot_store': Plan('port', 'out volume', nodes='3', leads='0', off='never', attached='beside'),
    'attached_disk_on_an_excluded_node': Plan('port', 'in volume', nodes='3', leads='0', off='never', attached='inside'),
    'restart_beside_neighbors': Plan('neighbors', 'restart', nodes='3', security='generated', neighbors='quota'),
    'drawn': CHOSEN}


def trial(c, name):
    with make_network() as network:
        run_trial(c, o.dfs, network, seed, PLANS[name])


os.environ['OPENSSL_CONF'] = os.devnull  # a system's own choice of curves can make the handshakes several times as expensive
o = arguments(__doc__)
checks, seed = Checks(), seed_of('partial failures')
if not simulation.ACTIVE:
    checks.skip_all('its faults exist only in the simulation')
pace.economize()
run_cases(checks, [(trial, name) for name in PLANS if name == 'drawn' or Plan() == CHOSEN])
checks.done()
