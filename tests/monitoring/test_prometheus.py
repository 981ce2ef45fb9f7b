#!/usr/bin/env python3
"""The dashboard and the alert rules in Prometheus.
tier: quick"""
import contextlib
import json
import os
import pathlib
import re
import sys
import urllib.parse

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, ask, json_of
from kit.cluster import ReplicaCluster
from kit.health import with_tls
from kit.process import Process
from kit.s3.servers import S3Server
from kit.system import PROMETHEUS, ROOT, free_port, run, temp_dir

o = arguments(__doc__)
CONF = pathlib.Path(ROOT, 'conf', 'package')


def prometheus_responds(c):
    with ReplicaCluster(o.dfs) as s, contextlib.ExitStack() as stack:
        site, at = with_tls(s, 10), f'127.0.0.1:{free_port()}'
        # The series of S3, file systems and backups come from a cluster of their own, which the faults below do not affect.
        s3_port, fs_port = free_port(), free_port()
        fs = ['-fs', f'-fs.port.peer={free_port()}', f'-fs.metricsPort={fs_port}']
        s3 = stack.enter_context(S3Server(o.dfs, ['-s3.partitions=1', f'-s3.metricsPort={s3_port}', *fs])).up()
        s3.wait('a file system', lambda: run([o.dfs, 'fs', 'create', 'home', '-master=' + s3.full])[0] == 0)
        s3.wait('a recovery point', lambda: run([o.dfs, 'backup', '-keep=1h', '-master=' + s3.full, site.path('backup')])[0] == 0)
        targets = [s3.master, f'127.0.0.1:{s3_port}', f'127.0.0.1:{fs_port}']
        s3_job = {'job_name': 's3', 'static_configs': [{'targets': targets, 'labels': {'job': 'dfs'}}],
                  'metric_relabel_configs': [{'source_labels': ['__name__'], 'regex': 'dfs_(cluster_)?(s3|fs|file|backup|tenant)_.*',
                                              'action': 'keep'}]}
        pathlib.Path(site.path('prometheus.yml')).write_text(json.dumps({
            'global': {'scrape_interval': '1s', 'evaluation_interval': '1s'}, 'rule_files': [str(CONF / 'dfs-alerts.yml')],
            'scrape_configs': [{'job_name': 'dfs', 'scheme': 'https', 'tls_config': {'ca_file': 'certs/ca.crt'},
                                'static_configs': [{'targets': [n.master for n in s.everybody()]}]}, s3_job]}))
        stack.callback(Process([PROMETHEUS, f'--web.listen-address={at}', '--config.file=prometheus.yml', '--storage.tsdb.path=tsdb'],
                               site.directory, 'prometheus').kill)

        def api(path):
            return json_of(ask(at, '/api/v1/' + path)[2]).get('data', {})

        def alerts():
            return {a['labels']['alertname'] for a in api('alerts').get('alerts', []) if 'Slow' not in a['labels']['alertname']}

        def stored(replication):
            a = site.assign(s[0].master, f'replication={replication}')
            return site.ask(a['url'], '/' + a['fid'], 'PUT', b'x', BINARY)[0] == 201 and s.at(a['url'])
        s.wait('a write', lambda: stored('001'))
        victim = s.wait('a write', lambda: stored('000'))
        queries = [t['expr'] for p in json.loads((CONF / 'dfs-dashboard.json').read_text())['panels'] for t in p['targets']]
        queries += [r['query'] for r in s.wait('the rules', lambda: api('rules').get('groups'))[0]['rules']]
        for query in queries:  # with `bool` a comparison has a result while all is well, unless a name or a label is wrong
            asked = re.sub(' ([<>]) ', r' \1 bool ', query).replace('$job', 'dfs').replace('$__rate_interval', '1m')
            asked = re.sub(r'\$(namespace|service)', '.*', asked)
            s.wait(asked, lambda asked=asked: api('query?query=' + urllib.parse.quote(asked)).get('result'))
        baseline = {'DfsCertificateExpires', 'DfsAtRisk'}
        s.wait('no other alert', lambda: alerts() - {'DfsSpaceRunsOut'} == baseline)
        victim.kill()
        s.wait('the alerts', lambda: alerts() >= baseline | {'DfsUnreadable', 'DfsServerDown', 'DfsTooFewCopies', 'DfsNotScraped'})
        s3.must('s3', 'bucket', 'new', 'photos', '-quota=1k')
        s3.client().put('photos', 'k', bytes(1000)).must()
        s.wait('the name of what is full', lambda: 'bucket:photos has used 97.66% of its quota.' in str(api('alerts')))
        texts = str(api('alerts'))
        c.ok(f'{len(queries)} queries have results, and the alerts have their texts', 'error expanding template' not in texts, texts)


def alerts_name_their_store(c):
    """On series as the chart's ServiceMonitor labels them, with a sample each minute."""
    def store(name, up='1x40', has_leader='1x40'):
        labels = f'{{job="dfs",namespace="shop",service="{name}",instance="{name}-0"}}'
        return [{'series': 'up' + labels, 'values': up}, {'series': 'dfs_master_has_leader' + labels, 'values': has_leader}]

    def alert(name, service=None):
        where = f',namespace="shop",service="{service}"' if service else ''
        return {'labels': f'ALERTS{{alertname="{name}",alertstate="firing",job="dfs",severity="critical"{where}}}', 'value': 1}

    gone = store('logs', '1x10 stale', '1x10 stale')
    for what, series, alerts in (('two healthy stores', store('logs') + store('web'), []),
                                 ('one has no leader', store('logs', has_leader='0x40') + store('web'), [alert('DfsNoLeader', 'logs')]),
                                 ('one has no pod', gone + store('web'), [alert('DfsNoTargets', 'logs')]),
                                 ('the only one has no pod', gone, [alert('DfsNoTargets', 'logs')]),
                                 ('a pod is being replaced', store('logs', '1x37 stale', '1x37 stale'), []),
                                 ('none has ever started', [], [alert('DfsNoTargets')])):
        path = pathlib.Path(temp_dir(), 'test.yml')
        path.write_text(json.dumps({'rule_files': [str(CONF / 'dfs-alerts.yml')], 'tests': [{
            'interval': '1m', 'input_series': series,
            'promql_expr_test': [{'expr': 'ALERTS{alertstate="firing"}', 'eval_time': '40m', 'exp_samples': alerts}]}]}))
        status, text = run([pathlib.Path(PROMETHEUS).resolve().with_name('promtool'), 'test', 'rules', path])
        c.ok(what, status == 0, text)


checks = Checks()
run_cases(checks, [prometheus_responds, alerts_name_their_store])
checks.done()
