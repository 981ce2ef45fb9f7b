#!/usr/bin/env python3
"""The first file bucket (fixtures/released/make_file_buckets.py) opens whole, and so does its backup.
sim: yes"""
import ast
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.fixed_site import FixedSite, unpack
from kit.checks import Checks, arguments, run_cases
from kit.system import FIXTURES

FIXTURE = pathlib.Path(FIXTURES, 'released', 'file_buckets')
FACTS = ast.literal_eval((FIXTURE / 'facts.txt').read_text())
TEXT = FACTS['Text']
OFF_S = 3600


def compare(c, g):
    with g.fs_gateway().up(), g.s3_gateway().up() as gateway, gateway.client() as s3, gateway.client(None) as anonymous:
        c.equal('the keys', s3.keys('site'), sorted(FACTS['Objects']))
        for key, (count, etag) in FACTS['Objects'].items():
            found = s3.get('site', key)
            c.ok(key, (found.body, found.headers.get('etag')) == (TEXT * count, etag), found)
        c.equal('the ACL and the metadata', anonymous.get('site', 'implicit/small').headers.get('x-amz-meta-color'), 'red')
        c.equal('the tags', s3.get('site', 'implicit/small', tagging='').texts('TagSet/Tag/Value'), ['b'])
        c.equal('the parts', s3.head('site', 'parts', partNumber=1).headers.get('x-amz-mp-parts-count'), '1')
        upload, part, count = FACTS['Upload']
        s3.complete('site', 'open', upload, [part]).must()
        c.ok('the open upload', s3.get('site', 'open').body == TEXT * count)
        gateway.must('undo', 'fs://team/web/deleted')
        c.equal('the trash', s3.get('site', 'deleted').body, TEXT)
        for tool in 'journal check', 'fs check', 's3 check':
            status, output = g.tool(tool)
            c.ok(tool, status == 0, output)


def new_site():
    with simulation.paused():
        return FixedSite(o.dfs, unpack(FIXTURE))


def the_cluster_opens(c):
    with new_site().start() as g:
        compare(c, g.healthy())


def the_backup_is_restored(c):
    with new_site() as g:
        g.start_from_point(FACTS['Point'])
        compare(c, g)


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the fixture has the times of the simulation')
time.sleep(FACTS['Written'] + OFF_S - time.time())
run_cases(checks, [the_cluster_opens, the_backup_is_restored])
checks.done()
