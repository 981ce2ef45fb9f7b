#!/usr/bin/env python3
"""Leadership returns to the data center of -leaderDataCenter, and does not flap.
sim: yes"""
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace
from kit.checks import Checks, arguments, run_cases
from kit.cluster import Cluster

WAIT_S = 30


def prefer(node, site):
    pathlib.Path(node.directory, 'dfs.ini').write_text(f'[master]\nleaderDataCenter = {site}\n')
    if node.running:
        node.hang_up()


def hand_to(node):
    s.wait(f'{node} to lead', lambda: s.command('transfer', node.master) and s.leader_now() is node)


def seconds_until_leading(node):
    began = time.monotonic()
    while not node.status().get('IsLeader') and time.monotonic() < began + 4 * WAIT_S:
        time.sleep(1)
    return time.monotonic() - began


def term():
    return s.leader().group()['Term']


def an_unknown_site_is_reported(c):
    def note():
        return next((f for f in s.ask_leader('/cluster/health').get('Findings', []) if '-leaderDataCenter' in f['What']), None)
    found = s.wait('the note', note)
    c.ok('it names the known ones', found['Severity'] == 'fine' and all(f"is in '{site}'" in found['What'] for site in 'abc'), found)


def leadership_returns(c):
    preferred, other, _ = s.nodes
    hand_to(other)
    for node in s.nodes:
        prefer(node, 'a')
    before = term()
    for _ in range(2):
        time.sleep(WAIT_S * 0.6)
        preferred.restart()
    c.equal('a master that keeps restarting causes no election', term(), before)
    c.ok('it leads when it has been up for a while', WAIT_S - 1 < seconds_until_leading(preferred) < WAIT_S + 10)
    hand_to(other)
    c.ok('the second return takes twice as long', 2 * WAIT_S - 2 < seconds_until_leading(preferred) < 2 * WAIT_S + 10)


def options_that_disagree_cause_no_election(c):
    for node, site in zip(s.nodes, 'abc'):
        prefer(node, site)
    before = term()
    time.sleep(WAIT_S + 5)
    c.equal('the term', term(), before)


o = arguments(__doc__)
checks = Checks()
pace.economize()
with Cluster(o.dfs) as s:
    for master, name in zip(s.nodes, 'abc'):
        master.options += [f'-dataCenter={name}', '-conf=dfs.ini', '-electionTimeout=1s']
        prefer(master, 'nowhere')
    s.start().settled()
    run_cases(checks, [an_unknown_site_is_reported, leadership_returns, options_that_disagree_cause_no_election])
checks.done()
