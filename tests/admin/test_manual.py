#!/usr/bin/env python3
"""The manual's commands for everyday tasks, with loopback addresses and temporary directories in place of those on the pages.
scale: full
tier: quick"""
import os
import pathlib
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.manual import commands, shell, wait_until_ready
from kit.system import ROOT, temp_dir

o = arguments(__doc__)
FIRST_ID = "grep -o '[0-9]*,[0-9a-f]\\{9,\\}' | head -1"
SUBSTITUTIONS = {
    '10.0.0.1:9333,10.0.0.2:9333,10.0.0.3:9333': '127.0.0.1:9331,127.0.0.1:9332,127.0.0.1:9333',
    '10.0.0.7:8080': '$HOLDER',
    '10.0.0.11 10.0.0.12 10.0.0.13': '127.0.0.1 127.0.0.2 127.0.0.3',
    '10.0.0.': '127.0.0.',
    '/backup/': '$TOP/backup/',
    '/srv/': '$TOP/srv/',
    '/etc/dfs': '$TOP/etc',
    'chgrp dfs': 'chgrp daemon',
    'chown dfs': 'chown daemon',
    'FILE ...': 'h.txt >upload.json',
    '3,01637037d6': '$FID',
    '1,02c8777a75': '$FID',
}


def follow(c, *steps):
    """Runs the steps in one shell, which stops at the first command that fails.  A step is (name, script, patterns for its output ...)."""
    directory = temp_dir()
    os.symlink(o.dfs, directory + '/dfs')
    script = ''.join(f'{step[1]}\necho "<end of step>"\n' for step in steps)
    for old, new in SUBSTITUTIONS.items():
        script = script.replace(old, new)
    *outputs, rest = shell('set -e; TOP=$PWD; export TMPDIR=$TOP HOME=$TOP; mkdir backup srv etc\n' + script, directory).split('<end of step>')
    for (name, _, *patterns), output in zip(steps, outputs):
        c.ok(name, all(re.search(pattern, output, re.M) for pattern in patterns), output)
    c.ok('every command succeeds', len(outputs) == len(steps), rest)


def until(condition):
    return f'until {{ {condition}; }} >/dev/null 2>&1; do sleep 0.1; done\n'


def first_commands(c):
    start = commands('README.md', 'Build, run and test', 1).splitlines(keepends=True)[0]
    follow(c, ('the benchmark right after the start', start + commands('README.md', 'Build, run and test', 2), r'Complete requests: +10000$'),
           ('the server stops', 'kill %%; wait'))


def curl_session(c):
    assign, *requests = commands('docs/getting-started.md', 'Store a blob with curl').splitlines(keepends=True)
    shown = re.findall(r'^(?:hello|\{"(?:name|size)".*)$', pathlib.Path(ROOT, 'docs/getting-started.md').read_text(), re.M)
    start = './dfs server -dir ./data &\n' + until('curl -sf http://127.0.0.1:8080/readyz')
    c.equal('the guide shows three responses', len(shown), 3)
    follow(c, ('assign', start + f'FID=$({assign.strip()} | {FIRST_ID}); echo $FID', r'^\d+,\w+$'),
           ('the responses are those that the guide shows', ''.join(requests), *map(re.escape, shown)))


def cluster(c):
    download = 'rm h.txt; dfs download $FID; cat h.txt\n'
    start = commands('docs/replication.md', 'Try it on one machine')
    follow(
        c,
        ('start', 'echo hello >h.txt\n' + start + f'FID=$(cat upload.json | {FIRST_ID})\n' + download,
         '^hello$'),
        ('status', until('dfs status') + commands('docs/monitoring.md', 'Check that the data is safe'), 'Reported by'),
        ('the masters', commands('docs/masters.md', 'Check the masters'), 'has been the leader since'),
        ('the replicas', until('dfs cluster status | grep "fully replicated and correctly placed"') +
         commands('docs/replication.md', 'Check the replicas'), 'fully replicated'),
        ('undelete', 'curl -sS -d fid=$FID 127.0.0.1:9333/delete; if dfs download $FID; then exit 1; fi\n' +
         commands('docs/backup.md', 'Undelete') + download, '^hello$'),
        ('balance', commands('docs/replication.md', 'Add a server')),
        ('drain', 'HOLDER=$(grep -o "127.0.0.1:808." upload.json | head -1)\n' + commands('docs/replication.md', 'Drain a server') +
         download, 'gets no new data, and its replicas are being moved', 'is drained and may be stopped', '^hello$'),
        ('back up', commands('docs/backup.md', 'Back up')),
        ('purge', commands('docs/backup.md', 'Purge') + 'dfs undo $FID || true; dfs download $FID || echo erased', '^erased$'),
        ('benchmark', commands('docs/benchmarks.md', 'Measure your cluster'), r'Complete requests: +5000$', r'clients: 16 in A, 64 in B'),
        ('restore', 'kill -9 $(cat m?.pid v?.pid); wait\n' + commands('docs/backup.md', 'Restore').rstrip() + ' &\n' +
         wait_until_ready() + download, '^hello$'))


def keys_and_certificates(c):
    status = 'curl -sS --cacert tls/ca.crt https://127.0.0.1:8080/status'
    served = 'openssl s_client -connect 127.0.0.1:8080 </dev/null 2>/dev/null | openssl x509'

    def reload(keys):
        return 'kill -HUP $!\n' + until(f'''{status} | grep '"ClusterKeys":{keys}' ''')
    follow(
        c,
        ('generate', commands('docs/security.md', 'Your own keys and certificates') +
         commands('docs/security.md', 'Your own keys and certificates', 1) +
         'stat -c "%U %n" cluster.key certs/ca.key', '^daemon cluster.key$', '^root certs/ca.key$'),
        ('start', 'dfs server -dir $TOP/data -whiteList 127.0.0.1 &\n' + wait_until_ready('https') + status, '"ClusterKeys":1'),
        ('add a key', 'cp cluster.key $TOP/old.key\n' + commands('docs/security.md', 'Rotate a configured key') + reload(2)),
        ('drop the old key', commands('docs/security.md', 'Rotate a configured key', 1) + reload(1) +
         'cmp -s cluster.key $TOP/old.key || echo rotated', '^rotated$'),
        ('renew', f'old=$({served})\n' + commands('docs/security.md', 'Renew certificates') +
         until(f'test "$({served})" != "$old"') + 'dfs backup /backup/dfs'))


checks = Checks()
run_cases(checks, [first_commands, curl_session, cluster, keys_and_certificates])
checks.done()
