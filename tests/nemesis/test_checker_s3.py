#!/usr/bin/env python3
"""The checker for S3 against a search that tries every order, on small random histories that are right or have one wrong response.
tier: gate"""
import itertools
import math
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, seed_of
from kit.s3.checker import Other, Request, first_violation

arguments(__doc__)
c = Checks()
rng = random.Random(seed_of('checker'))
KEYS, HISTORIES, LENGTH = 'ab', 3000, 7


def history():
    """Runs requests one after another, and then widens their intervals."""
    state, requests = dict.fromkeys(KEYS), []
    for i in range(LENGTH):
        key, old = rng.choice(KEYS), rng.choice([None, *state.values(), *range(i)])
        sees, writes = rng.choice([({key: {state[key]}}, {}), ({k: {v} for k, v in state.items()}, {}), ({}, {key: i}), ({}, {key: None}),
                                   ({key: {old}}, {key: i})])
        holds, is_unknown = all(state[k] in values for k, values in sees.items()), writes and rng.random() < 0.4
        if holds and (not is_unknown or rng.random() < 0.7):
            state.update(writes)
        if not holds and not is_unknown:
            sees, writes = {key: {None} if state[key] is None else Other(old)}, {}
        requests.append(Request((), '', sees, writes, i - 2 * rng.random(), math.inf if is_unknown else i + 2 * rng.random()))
    if rng.random() < 0.7:
        rng.choice(requests).sees = {rng.choice(KEYS): {rng.choice([None, *range(LENGTH)])}}
    return requests


def has_order(left, state):
    if all(r.ended == math.inf for r in left):
        return True
    first_end = min(r.ended for r in left)
    return any(has_order(left - {r}, {**state, **r.writes}) for r in left
               if r.began < first_end and all(r.accepts(k, state.get(k)) for k in KEYS))


def is_possible(requests):
    """A request with an unknown outcome has at most a condition on the key that it writes."""
    return all(r.ended < math.inf or set(r.sees) <= set(r.writes) for r in requests)


verdicts = [(has_order(frozenset(h), {}), first_violation(h) is None)
            for h in itertools.islice(filter(is_possible, iter(history, None)), HISTORIES)]
c.equal('the checker accepts every linearizable history', verdicts.count((True, False)), 0)
c.equal('and no other', verdicts.count((False, True)), 0)
c.ok('both kinds were tried', min(verdicts.count((True, True)), verdicts.count((False, False))) > HISTORIES // 5, len(verdicts))
c.done()
