#!/usr/bin/env python3
"""The S3 service in `dfs status`, on the master's page and in its metrics.
sim: yes"""
import json
import os
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, metric
from kit.cluster import ReplicaCluster
from kit.nbd import ROOT_ID, Registers
from kit.s3.servers import S3Gateway
from kit.system import run

o = arguments(__doc__)
LONG_MS = 300000  # a lease that does not end during a case


def findings(s, kind):
    return [f for f in s.ask_leader('/cluster/health').get('Findings', []) if f['Kind'] == kind]


def status(s, *words):
    return run([o.dfs, 'status', '-master=' + s.masters, *words])


def summary(s):
    return s.ask_leader('/cluster/health').get('S3', {})


def the_page_lists_the_largest_buckets(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']) as gateway:
        sizes = [5, 1, 9, 3, 7, 4, 8, 6, 10, 2]
        with gateway.up().client() as s3:
            for size in sizes:
                s3.put(f'size{size}').must()
                s3.put(f'size{size}', 'object', bytes(size)).must()
        s.wait('the totals', lambda: summary(s).get('Bytes') == sum(sizes))
        page = ask(s[0].master, '/?bucketSort=-Size')[2].decode()
        c.equal('they follow the servers', re.findall(r"<section id='(\w+)'", page)[:4], ['health', 'capacity', 'servers', 'buckets'])
        links = re.findall(rf"href='http://{gateway.s3}/-/ui/#bucket=size(\d+)'", page)
        c.equal('each links to the web UI', [int(x) for x in links], [10, 9, 8, 7, 6, 5, 4, 3])
        c.ok('the page says that there are more', 'only their largest buckets' in page)


def the_holders_report_their_buckets(c):
    with ReplicaCluster(o.dfs, servers=2).up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=2']) as gateway:
        page = ask(s[0].master, '/')[2].replace(b'S3, file systems and virtual disks stop even for reads', b'')
        c.equal('a cluster without S3 shows none', (summary(s), b'S3' in page), ({}, False))
        with gateway.up().client() as s3:
            for bucket in ('one', 'two'):
                s3.put(bucket).must()
            for bucket, key, size in (('one', 'a', 1000), ('two', 'a', 200), ('two', 'b', 30)):
                s3.put(bucket, key, bytes(size)).must()
            s3.delete('two', 'b').must()
        want = {'Collection': 's3', 'Gateways': 1, 'Partitions': 2, 'Held': 2, 'Counted': 2, 'Buckets': 2, 'Objects': 2, 'Bytes': 1200,
                'TrashObjects': 1, 'TrashBytes': 30, 'FullBuckets': 0}
        s.wait('the totals', lambda: want.items() <= summary(s).items())
        c.equal('the JSON', json.loads(status(s, '-json')[1])['S3']['Holders'],
                [{'Address': f'{gateway.host}:{gateway.peer_port}', 'Endpoint': f'http://{gateway.s3}', 'Partitions': [0, 1]}])
        text = status(s)[1]
        c.ok('the text', '2 buckets with 2 objects' in text and f'http://{gateway.s3} holds 2 partitions: 0 1\n' in text, text)
        c.ok('the page links to the web UI', f'{gateway.s3}/-/ui/'.encode() in ask(s[0].master, '/')[2])
        c.equal('the metrics', [metric(s[0].master, 'dfs_cluster_s3_bytes', {'kind': x}) for x in ('live', 'trash')], [1200, 30])
        note, = s.wait('single replicas', lambda: [f for f in findings(s, 'few_copies') if 'S3' in f['What']])
        c.equal('single replicas are a note', note['Severity'], 'fine')
        c.equal('loopback ports are not open', findings(s, 'security'), [])

        gateway.must('s3', 'bucket', 'one', '-quota=1000')
        c.ok('a full quota', "'one'" in s.wait('it', lambda: findings(s, 's3_quota'))[0]['What'])
        for _ in range(5):  # a stop gives the release only 3 s
            gateway.end()
            if not any(x.get('holder') for x in Registers(s).must('list')['registers']):
                break
            gateway.up()
        s.wait('a note on the stopped service', lambda: [f['Severity'] for f in findings(s, 's3_unserved')] == ['fine'])
        c.ok('partial totals are no metric', b'dfs_cluster_s3_objects' not in ask(s[0].master, '/metrics')[2])


def problems_are_findings(c):
    """The test is the holder.  Open ports are a problem only without a key."""
    with ReplicaCluster(o.dfs, servers=1, master_options=['-ip.bind=0.0.0.0', '-generateKey=false']).up() as s:
        r, holder = Registers(s), {'id': 'a0', 'holder': 'a', 'address': '<b>:1'}
        c.equal('open ports are no finding without S3', findings(s, 'security'), [])
        s.wait('journals', lambda: r.result('enable', kind=2) == 'ok')
        for index in range(2):
            r.must('create', id=f'a{index}', name=f's3/{index}', kind=2, root=ROOT_ID)
        r.must('take', **holder, leaseMs=LONG_MS)
        r.must('renew', **holder, epoch=1, report_waitingMs=12000, report_waiting='the store is full', report_overdueMs=7200000,
               report_endpoint='javascript:x')
        for kind, severity, words in (('s3_waiting', 'at risk', "'s3/0' has been waiting for 12 s at <b>:1: the store is full."),
                                      ('s3_sweep', 'fine', "'s3/0' is 2 h"), ('security', 'fine', 'without keys'),
                                      ('s3_unserved', 'at risk', "'s3/1' has no holder")):
            f = s.wait(kind, lambda kind=kind, words=words: [f for f in findings(s, kind) if words in f['What']])[0]
            c.equal(kind, f['Severity'], severity)
        c.ok('open ports have advice', 'create an admin key' in str(findings(s, 'security')) and '-s3.ip.bind' in status(s)[1])
        c.equal('the exit status', status(s)[0], 1)
        page = ask(s[0].master, '/')[2]
        c.ok('the page shows text as text', b'&#60;b&#62;:1' in page and b'<b>:1' not in page and b'javascript:x' not in page)
        c.equal('the metrics', [metric(s[0].master, 'dfs_cluster_s3_' + x) for x in ('partitions_waiting', 'sweeps_overdue')], [1, 1])

        r.must('renew', **holder, epoch=1, report_waitingMs=12000, report_waiting='the cluster is full: no free volumes')
        s.wait('the advice for a full cluster', lambda: all(w in str(findings(s, 's3_waiting')) for w in ('get 507', 'dfs purge')))

        r.must('renew', **holder, epoch=1)
        r.must('take', **{**holder, 'id': 'a1'}, leaseMs=LONG_MS)
        s.wait('exit status 0', lambda: status(s)[0] == 0)


checks = Checks()
run_cases(checks, [the_holders_report_their_buckets, the_page_lists_the_largest_buckets,
                   problems_are_findings], 2)
checks.done()
