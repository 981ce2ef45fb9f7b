#!/usr/bin/env python3
"""The HTTP API case by case, hostile requests, and a clean stop and start after them.
scale: every
tier: quick"""
import json
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, seed_of
from kit.client import get, vacuum
from kit.expected import ExpectedFiles, Storm
from kit.node import Server
from kit.system import FIXTURES
from kit.wait import eventually

o = arguments(__doc__)
c = Checks()
full = o.scale == 'full'
s = Server(o.dfs, options=['-volume.fileSizeLimitMB=8', '-volume.max=100', '-master.volumeSizeLimitMB=64'])
c.add_runner('golden', [sys.executable, os.path.join(FIXTURES, 'golden.py'), '--master', s.master, '--volume', s.volume], 300)
limit = ['--volume-pid', str(s.pid), '--rss-limit-mb', '400'] if full else []
c.add_runner('abuse', [sys.executable, os.path.join(FIXTURES, 'abuse', 'abuse.py'), '--master', s.master, '--volume', s.volume,
                       *limit], 300)
path = s.put(b'{"name":"none","size":0,"chunks":[]}', query='cm=true')
status, _, body = get(f'http://{s.volume}{path}', method='DELETE')
c.equal('DELETE of a manifest without chunks: the size of what it stands for', (status, json.loads(body)), (202, {'size': 0}))
path = s.put(b'no manifest', query='cm=true&type=replicate')
c.equal('what another server stored as a chunk manifest, and is none, is given as it is',
        get(f'http://{s.volume}{path}')[::2], (200, b'no manifest'))
ledger = ExpectedFiles()
storm = Storm(s.master, ledger, seed_of('http/test_golden'), threads=6)
for _ in range(3 if full else 6):
    time.sleep(0.7)
    c.ok('vacuum in the storm ends', vacuum(s.master) is not None)
eventually(lambda: storm.errors or storm.counts['write'] > 10)
errors = storm.stop()
c.ok(f'storm: {storm.counts}', not errors and storm.counts['write'] > 10, errors[:5])
c.equal('all that was acknowledged reads back', ledger.wrong(s.volume)[:3], [])
c.equal('SIGTERM ends it with', s.end(), 0)
c.ok('it says that it stopped cleanly', 'stopped cleanly' in s.log_text(), s.log_text()[-500:])

s2 = Server(o.dfs, directory=s.directory, ports=s.ports, name='again',
            options=['-volume.fileSizeLimitMB=8', '-volume.max=100', '-master.volumeSizeLimitMB=64'])
s2.wait_loaded()
c.equal('after the restart all reads back', ledger.wrong(s2.volume)[:3], [])
c.equal('nothing to repair after a clean stop', s2.warnings(), [])
c.ok('no bytes were cut', not [f for f in os.listdir(s.data) if '.cut-' in f], os.listdir(s.data))
c.equal('SIGTERM again', s2.end(), 0)
c.done()
