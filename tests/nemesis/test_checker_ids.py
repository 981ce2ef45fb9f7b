#!/usr/bin/env python3
"""The checker's rules for masters pass a good history, and find each kind of violation that is put into it.
scale: full
tier: quick"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import checker
from kit.checker import Call, Grant, History, Holding, Status, Write
from kit.checks import Checks, arguments

arguments(__doc__)
c = Checks()
OLD = Status(asked=2, started=0, node='a', leads=True, term=1, last=5, applied=5, digest='x', high_water=100, max_volume=1, plans=0)
NEW = Status(asked=4, started=0, node='b', leads=True, term=2, last=7, applied=7, digest='y', high_water=200, max_volume=2, plans=0)
FOLLOWER = NEW._replace(asked=9, node='c', leads=False)
tried = set()


def good():
    """b takes over from a, which does not know it for a while."""
    h = History()
    h.grants = [Grant(1, 'a', 1, 10, 1, 'p'), Grant(5, 'b', 100, 100, 2, 'q'), Grant(6, 'a', 11, 1, 1, 'p')]
    h.statuses = [OLD, OLD._replace(node='b', leads=False), NEW, OLD._replace(asked=7)]
    h.replicas = {Holding('s', 1, 'p', 1), Holding('s', 2, 'q', 2), Holding('t', 2, 'q', 2)}
    h.writes = [Write('1,01', [201]), Write('2,64', [503, 201])]
    h.calls = [Call('s', 1, 2, False), Call('s', 2, 2, True)]
    h.last = [NEW._replace(asked=9), FOLLOWER._replace(node='a')]
    return h


def finds(what, rule, change):
    h = good()
    change(h)
    tried.add(rule)
    c.ok(what, rule in checker.violations(h, checker.MASTER_RULES), checker.violations(h, checker.MASTER_RULES))


c.equal('a good history', checker.violations(good(), checker.MASTER_RULES), {})
finds('the same key', checker.keys_twice, lambda h: h.grants.append(Grant(8, 'b', 11, 1, 1, 'p')))
finds('the last key of a range', checker.keys_twice, lambda h: h.grants.append(Grant(8, 'b', 199, 1, 1, 'p')))
finds('a volume id in two collections', checker.volumes_twice, lambda h: h.grants.append(Grant(8, 'b', 50, 1, 1, 'q')))
finds('a volume id on one server too many', checker.volumes_twice, lambda h: h.replicas.add(Holding('t', 1, 'p', 1)))
finds('a key at the last ceiling', checker.above_high_water, lambda h: h.grants.append(Grant(8, 'b', 200, 1, 1, 'p')))
finds('a volume id beyond the greatest', checker.above_high_water, lambda h: h.grants.append(Grant(8, 'b', 50, 1, 3, 'r')))
finds('a low ceiling after an election', checker.above_high_water, lambda h: h.statuses.append(NEW._replace(asked=3, high_water=10)))
finds('a low ceiling after a restart', checker.above_high_water, lambda h: h.statuses.append(OLD._replace(asked=8.5, started=8)))
finds('two leaders in a term', checker.two_leaders, lambda h: h.statuses.append(OLD._replace(node='c')))
finds('a second leader in the logs', checker.two_leaders, lambda h: h.logged_leaders.append((2, 'c')))
finds('two states at an index', checker.states_differ, lambda h: h.statuses.append(FOLLOWER._replace(digest='z')))
finds('a fid that is not written', checker.not_written, lambda h: h.writes.append(Write('1,0b', [404, 404])))
finds('a fid that takes two retries', checker.not_written, lambda h: h.writes.append(Write('1,0b', [503, 0, 201])))
finds('a call of an older term', checker.stale_calls, lambda h: h.calls.append(Call('s', 1, 2, True)))
finds('no leader at the end', checker.unequal_end, lambda h: h.last.pop(0))
finds('nobody at the end', checker.unequal_end, lambda h: h.last.clear())
for field, value in {'leads': True, 'term': 3, 'last': 8, 'applied': 6, 'digest': 'z', 'plans': 1}.items():
    finds(f'at the end one has {field} = {value}', checker.unequal_end, lambda h: h.last.append(FOLLOWER._replace(**{field: value})))
c.equal('every rule was tried', tried, set(checker.MASTER_RULES))
c.done()
