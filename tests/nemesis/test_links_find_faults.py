#!/usr/bin/env python3
"""The link faults with which every nemesis ends find the known faults of release 0.4.0: a server rejects writes for good after two
short link failures while the status is healthy, and uploads fail on a slow link.  Their peaks of load find that release 0.5.0 does not
recover from one.
tier: full
sim: yes"""
import contextlib
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, Failures, arguments, seed_of
from kit.cluster import ReplicaCluster
from kit.nemesis import Nemesis
from kit.network import make_network
from kit.pauses import BlobClient, check_links
from kit.peaks import check_peaks
from kit.release import released_program
from kit.sites import Sites
from kit.wait import WaitTimeout

RULES = 'works again', 'the status is never healthy', 'slow links'
EPISODES_MAX = 10

arguments(__doc__)
c, failures = Checks(), Failures()
if not simulation.ACTIVE:
    c.skip_all('only the simulation limits the rate of links')
seed, release = seed_of('nemesis'), released_program('c2cc18f6')
for number in range(EPISODES_MAX):
    with Sites(release, 'a b c', '200').up() as s:
        check_links(failures, Nemesis(s, s.network, f'{seed} {number}'), {'blobs': BlobClient(s)})
    if not failures.unbroken(RULES):
        break
c.equal('rules that the release does not break', failures.unbroken(RULES), [])
failures = Failures()
with make_network() as network, ReplicaCluster(released_program('89539989'), servers=0) as s:
    simulation.disk_at(s.add_server().data)
    s.up(0)
    with contextlib.suppress(WaitTimeout):  # the second peak finds no working client
        check_peaks(failures, Nemesis(s, network, seed), {'blobs': BlobClient(s)})
c.ok('release 0.5.0 does not recover from a peak', any('after the peak' in name for name in failures.names))
c.done()
