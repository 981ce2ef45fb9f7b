#!/usr/bin/env python3
"""Paused machines and corrected clocks, on one node and on three (kit/hosts/clock_operator.py).
tier: slow
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.hosts.clock_operator import ClockOperator


def episode(c, nodes, event):
    ClockOperator(c, o.dfs, nodes, f'{seed} {nodes} {event}').meet(event)


def before_the_vote(c, request):
    ClockOperator(c, o.dfs, 3, seed).precede_vote(request)


o = arguments(__doc__)
checks, seed = Checks(), seed_of('operator')
run_cases(checks, [*((episode, nodes, event) for nodes in (1, 3) for event in ('pause', 'correction', 'false jump')),
                   (episode, 3, 'outvoted jump'),
                   *((before_the_vote, x) for x in ('put', 'delete', 'retention', 'outvoted put'))])
checks.done()
