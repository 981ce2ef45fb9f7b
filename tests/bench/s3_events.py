#!/usr/bin/env python3
"""Measures what a notification rule costs a PUT of 4 KiB, and how late its events arrive.  One `dfs server -s3` has three buckets: without a
rule, with a target that is down, so that events are only stored, and with a webhook that works.  They are measured in alternating rounds."""
import argparse
import datetime
import os
import pathlib
import statistics
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.client import metric
from kit.s3.events import Webhook, put_rules, rule
from kit.s3.servers import ADMIN_ENVIRONMENT, S3Server
from kit.system import temp_dir

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument('--dfs', required=True, type=os.path.abspath)
parser.add_argument('--puts', type=int, default=5000, help='in each round')
parser.add_argument('--rounds', type=int, default=5)
parser.add_argument('--clients', type=int, nargs='+', default=[1, 16])
o = parser.parse_args()


def cpu_us(server):
    return sum(int(path.read_text().split()[0]) for path in pathlib.Path(f'/proc/{server.pid}/task').glob('*/schedstat')) / 1000


def measure(server, webhook, bucket, clients, prefix):
    """(CPU time, flushes, elapsed time) for one PUT."""
    def flushes():
        return metric(server.volume, 'SeaweedFS_volumeServer_flush_seconds_count') or 0
    events, before = len(webhook.accepted) + o.puts * (bucket == 'sent'), (cpu_us(server), flushes(), time.monotonic())
    subprocess.run([os.path.abspath(o.dfs), 'benchmark', 's3', f'-endpoint=http://{server.s3}', '-region=us-east-1', f'-bucket={bucket}',
                    f'-prefix={prefix}', f'-n={o.puts}', f'-t={clients}', '-no-cleanup', '-no-verify', 'put'],
                   env={**os.environ, **ADMIN_ENVIRONMENT}, cwd=temp_dir(), check=True, capture_output=True)
    elapsed_us = (time.monotonic() - before[2]) * 1e6
    server.wait('the events', lambda: len(webhook.accepted) >= events)
    return (cpu_us(server) - before[0]) / o.puts, (flushes() - before[1]) / o.puts, elapsed_us / o.puts


with S3Server(o.dfs).up() as server, server.client() as s3:
    webhook = Webhook()
    s3.create_bucket('plain')
    for bucket, hook in (('stored', Webhook(lambda *_: 503)), ('sent', webhook)):
        server.must('s3', 'target', 'new', bucket, '-webhook=' + hook.url, '-buckets=' + bucket)
        put_rules(s3, s3.create_bucket(bucket), rule(bucket)).must()
    for clients in o.clients:
        figures = {'plain': [], 'stored': [], 'sent': []}
        webhook.requests.clear()
        for i in range(o.rounds):
            for bucket, rounds in figures.items():
                rounds.append(measure(server, webhook, bucket, clients, f'{clients}-{i}-'))
        medians = {bucket: [statistics.median(x) for x in zip(*rounds)] for bucket, rounds in figures.items()}
        for bucket, values in medians.items():
            print(f'{clients:3} clients, {bucket:6}', *(f'{name} {value:7.2f} ({value / base - 1:+6.1%})' for name, value, base in
                                                        zip(('CPU µs', 'flushes', 'elapsed µs'), values, medians['plain'])), sep='  ')
        lags = sorted(at - datetime.datetime.fromisoformat(r['eventTime'][:-1] + '+00:00').timestamp() for at, _, r in webhook.requests)
        print(f'{clients:3} clients: events arrive after {lags[len(lags) // 2]:.3f} s; 99 % after {lags[len(lags) * 99 // 100]:.3f} s')
