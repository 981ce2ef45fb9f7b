#!/usr/bin/env python3
"""The first imported and expiring keys, rights stamps, removers and named ACLs (fixtures/released/make_access.py) keep their meaning.
sim: yes"""
import ast
import json
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.fixed_site import FixedSite, unpack
from kit.checks import Checks, arguments, run_cases
from kit.s3.client import Key
from kit.s3.trash import DENIED, page, trash
from kit.system import FIXTURES

FIXTURE = pathlib.Path(FIXTURES, 'released', 'access')
FACTS = ast.literal_eval((FIXTURE / 'facts.txt').read_text())
KEYS = {name: Key(*key) for name, key in FACTS['AccessKeys'].items()}
ALLOWED, REJECTED = (200, None), (403, 'InvalidAccessKeyId')
OFF_S = 3600


def check_keys(c, gateway, s3):
    listed = json.loads(gateway.must('s3', 'key', 'list', '-json'))['Keys']
    c.equal('the keys are listed', [{name: key[name] for name in stored} for key, stored in zip(listed, FACTS['Keys'])], FACTS['Keys'])
    for name, outcomes in {'ann@example.com': [ALLOWED] * 2, 'reader': [ALLOWED, DENIED], 'off': [REJECTED] * 2,
                           'past': [REJECTED] * 2, 'future': [ALLOWED] * 2}.items():
        c.equal(f'{name} reads and lists', [s3.with_key(KEYS[name]).get('imported', key).outcome for key in ('private', '')], outcomes)
    c.equal('the policy of the bucket', [s3.with_key(None).get('imported', key).status for key in ('public/a', 'private')], [200, 403])


def check_trash(c, gateway, s3):
    def removers(address):
        lines = gateway.must('undo', address, '-since=1d', '-dryRun', '-json').splitlines()
        return {x['name']: x['byAccessKey'] for x in (json.loads(line) for line in lines if line.startswith('{'))}
    c.equal('who has deleted', removers('s3://photos') | removers('fs://team/web'),
            {'before': 'admin', 'after': 'late', 'web/deleted': 'editor'})
    c.equal('a key sees the trash since its right', [key for key, _ in trash(s3.with_key(KEYS['late']), 'photos')], ['after'])
    c.equal('a bucket without trash requests', page(s3, 'closed').outcome, DENIED)


def check_files(c, s3):
    c.equal('the directory is no key', s3.keys('site'), ['directory/link', 'public'])
    c.equal('only the name of the ACL is public', [s3.with_key(None).get('site', key).status for key in s3.keys('site')], [403, 200])


def check_site(c, start):
    with simulation.paused():
        g = FixedSite(o.dfs, unpack(FIXTURE))
    with g:
        start(g)
        with g.fs_gateway().up(), g.s3_gateway().up() as gateway, gateway.client() as s3:
            check_keys(c, gateway, s3)
            check_trash(c, gateway, s3)
            check_files(c, s3)


def the_cluster_opens(c):
    check_site(c, lambda g: g.start().healthy())


def the_backup_is_restored(c):
    check_site(c, lambda g: g.start_from_point(FACTS['Point']))


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the fixture has the times of the simulation')
time.sleep(FACTS['Written'] + OFF_S - time.time())
run_cases(checks, [the_cluster_opens, the_backup_is_restored])
checks.done()
