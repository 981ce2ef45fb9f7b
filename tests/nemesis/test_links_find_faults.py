#!/usr/bin/env python3
"""The link faults and the peaks of load with which every nemesis ends find three injected bugs: a server rejects writes permanently after
short link failures while the status is healthy, uploads fail on a slow link, and a server does not recover from a peak.
tier: slow
sim: yes"""
import contextlib
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.fs.faults import test_program
from kit.checks import Checks, Failures, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.nemesis import Nemesis
from kit.network import make_network
from kit.pauses import BlobClient, check_links
from kit.peaks import check_peaks
from kit.sites import Sites
from kit.wait import WaitTimeout

EPISODES_MAX = 10


def link_faults_find(c, mistake, *rules):
    failures = Failures()
    os.environ['MISTAKE'] = mistake
    for number in range(EPISODES_MAX):
        with Sites(MISTAKEN, 'a b c', '200').up() as s, contextlib.suppress(WaitTimeout):  # a later part finds no working client
            check_links(failures, Nemesis(s, s.network, f'{seed} {number}'), {'blobs': BlobClient(s)})
        if not failures.unbroken(rules):
            break
    c.equal('rules that it does not break', failures.unbroken(rules), [])


def peaks_find(c, mistake):
    failures = Failures()
    os.environ['MISTAKE'] = mistake
    with make_network() as network, ReplicaCluster(MISTAKEN, servers=0) as s:
        simulation.disk_at(s.add_server().data)
        s.up()
        check_peaks(failures, Nemesis(s, network, seed), {'blobs': BlobClient(s)}, factors=[2])
    c.equal('rules that it does not break', failures.unbroken(['after the peak']), [])


MISTAKEN = test_program(arguments(__doc__).dfs, 'mistaken')
checks, seed = Checks(), seed_of('nemesis')
if not simulation.ACTIVE:
    checks.skip_all('only the simulation limits the rate of links')
run_cases(checks, [(link_faults_find, 'stuck_after_change', 'works again', 'the status is never healthy'),
                   (link_faults_find, 'ignores_progress', 'slow links'), (peaks_find, 'serves_left_clients')])
checks.done()
