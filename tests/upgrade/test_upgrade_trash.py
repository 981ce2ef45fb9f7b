#!/usr/bin/env python3
"""Who may use the trash after an upgrade from 0.7.0, beside its gateways, and after a return to it.
tier: slow
sim: yes"""
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.release import released_program
from kit.s3.servers import S3Gateway
from kit.s3.sts import allow, policy, set_policy
from kit.s3.trash import DENIED, discard, page, reach, trash

o = arguments(__doc__)
c = Checks()
try:
    OLD = released_program('85552a6d8')
except LookupError as why:
    c.skip_all(why)
B = 'desk'


def listed(gateway, key, **query):
    return [name for name, _ in trash(gateway.client(key), B, **query)]


with ReplicaCluster(o.dfs).up() as s, S3Gateway(OLD, s.masters, ['-partitions=1'], name='old').up() as old:
    admin = old.client()
    admin.create_bucket(B)
    discard(admin, B, 'earlier/letter')
    early = old.new_key('early')
    time.sleep(1)  # that release dates a key by the second
    discard(admin, B, 'later/letter')
    old.must('s3', 'allow', 'early', B, 'write')

    with S3Gateway(o.dfs, s.masters, name='new').up() as new:
        c.equal('an old right counts from the creation of its key, also with an old holder',
                (listed(new, early), listed(new, early, delimiter='/')), (['later/letter'], ['later/']))
        status, output = new.command('s3', 'bucket', B, '-trashRequests=false')
        c.ok('the setting needs all gateways', status == 1 and 'upgrade all gateways' in output, output)
        old.end()
        new.wait_serving()
        new.must('s3', 'allow', 'early', B, 'write')
        c.equal('a repetition changes nothing', reach(new.client(early), new.client(), B), (['later/letter'], ['later/letter']))
        discard(new.client(), B, 'upgraded')
        late = new.new_key('late', desk='write')
        set_policy(new, 'late', allow('s3:GetObject'))
        new.client().put(B, '', policy(allow('s3:GetObject', B + '/*', Principal={'AWS': 'late'})).encode(), policy='').must()
        new.must('s3', 'bucket', 'shut', '-trashRequests=false')
        admin = old.up().client()
        c.equal('a new holder enforces the setting for an old gateway', page(admin, 'shut').outcome, DENIED)
        discard(admin, B, 'by-old')
        c.equal('what that deletes is judged by its date', listed(new, late), ['by-old'])
        new.end()

        old.wait_serving()
        c.equal('0.7.0 finds no fault in the rows', old.command('s3', 'check')[0], 0)
        discard(old.client(late), B, 'downgraded')
        old.must('s3', 'key', 'set', 'late', '-iops=1000')
        old.must('s3', 'allow', 'early', B, 'none')
        old.end()
        new.up()
        c.equal('and keeps the times and the setting', (listed(new, late), page(new.client(), 'shut').outcome),
                (['by-old', 'downgraded'], DENIED))
        new.must('s3', 'allow', 'early', B, 'write')
        c.equal('a right that it has removed begins again', listed(new, early), [])
c.done()
