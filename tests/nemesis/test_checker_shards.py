#!/usr/bin/env python3
"""The checker's rules for shard sets pass a good end of a run, and find each kind of violation that is put into it.
scale: full
tier: quick"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import checker
from kit.checker import Replica, Volume
from kit.checks import Checks, arguments
from kit.erasure import checker as rules
from kit.erasure.checker import CodedHistory, StoredSet, Use

arguments(__doc__)
c = Checks()
USES = [Use(1, 'a', 'x'), Use(1, 'b', 'x')]
tried = set()


def stored(set_id='x', domains='pqr', numbers=None, parity=1, faults=()):
    """A shard set with one file in each of these domains."""
    return StoredSet(set_id, 1, parity, [(n, f'server {n}', domain) for n, domain in zip(numbers or range(len(domains)), domains)], faults)


def judged(what, rule, shard_sets, uses=USES, survive=1):
    h = CodedHistory()
    h.volumes = [Volume(1, '001', [Replica(server, 'd', 'r', {}, 0) for server in 'ab'], False)]
    h.shard_sets, h.uses, h.survive = shard_sets, uses, survive
    tried.add(rule)
    c.equal(what + (' is found' if rule else ' passes'), list(checker.violations(h, rules.SHARD_RULES)), [rule] if rule else [])


judged('a coded volume', None, [stored()])
judged('a decoded volume', None, [], uses=[])
judged('a shard set that is gone', rules.broken_shard_sets, [])
judged('a shard set with a fault', rules.broken_shard_sets, [stored(faults=['shard 2 is missing'])])
judged('2+1 with two shards in a domain', rules.misplaced_shards, [stored(domains='ppq')])
judged('4+2 in three domains, to survive one,', None, [stored(domains='ppqqrr', parity=2)])
judged('4+2 in five domains, to survive two,', rules.misplaced_shards, [stored(domains='ppqrst', parity=2)], survive=2)
judged('a shard set that nobody uses', rules.surplus_shards, [stored(), stored('y')])
judged('a shard that is stored twice', rules.surplus_shards, [stored(domains='pqrs', numbers=[0, 1, 2, 2])])
judged('a replica that has not converted', rules.unconverted, [stored()], uses=USES[:1])
judged('replicas that use two shard sets', rules.unconverted, [stored(), stored('y')], uses=[USES[0], Use(1, 'b', 'y')])
c.equal('every rule was tried', tried, {None, *rules.SHARD_RULES})
c.done()
