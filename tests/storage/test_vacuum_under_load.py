#!/usr/bin/env python3
"""Vacuum after vacuum under readers, writers and deleters; then with kill -9 at random moments of it.
scale: every
tier: slow
sim: yes"""
import os
import random
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, seed_of
from kit.client import ask, get, vacuum
from kit.expected import ExpectedFiles, Storm, put_many
from kit.node import Server
from kit.system import temp_dir
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
SEED = seed_of('storage/test_vacuum_under_load')
rng = random.Random(SEED)
full = o.scale == 'full'
VACUUMS, WRITES = 100, 800
LONGEST_S = 30
OPTIONS = ['-volume.max=30', '-master.volumeSizeLimitMB=64', '-master.growth=2']

for index in ('memory', 'leveldb'):
    s = Server(o.dfs, options=[*OPTIONS, f'-volume.index={index}'])
    ledger = ExpectedFiles()
    storm = Storm(s.master, ledger, SEED, threads=8, max_bytes=12000, delete=0.3)
    latencies, runs, moved = [], 0, 0
    end = time.monotonic() + LONGEST_S
    while (moved < VACUUMS or storm.counts['write'] < WRITES) and time.monotonic() < end:
        results = vacuum(s.master)
        runs += 1
        moved += sum(r['Outcome'] == 'vacuumed' for r in results or [])
        p = rng.choice(ledger.live() or ['/0,0'])
        t = time.monotonic()
        ask(s.volume, p)
        latencies.append(time.monotonic() - t)
    errors = storm.stop()
    latencies.sort()
    print(f'{index}: {runs} runs, {storm.counts}, reads p50 {latencies[len(latencies) // 2] * 1000:.1f} ms, '
          f'longest {latencies[-1] * 1000:.1f} ms')
    c.ok(f'{index}: {moved} vacuums done beside {storm.counts["write"]} writes',
         moved >= VACUUMS and storm.counts['write'] >= WRITES)
    c.equal(f'{index}: no request went wrong', errors[:4], [])
    c.equal(f'{index}: every file is right', ledger.wrong(s.volume)[:3], [])
    c.equal(f'{index}: SIGTERM', s.end(), 0)
    s = Server(o.dfs, directory=s.directory, ports=s.ports, options=[*OPTIONS, f'-volume.index={index}'], name='again')
    s.wait_loaded()
    c.equal(f'{index}: and after a restart', ledger.wrong(s.volume)[:3], [])
    s.end()

# A slow vacuum, so that the kill falls into it.
if full:
    folder, ports, ledger, interrupted = temp_dir(), None, ExpectedFiles(), 0

    def copies():
        """Files of a vacuum that has not ended."""
        return [f for f in os.listdir(s.data) if f.endswith(('.cpd', '.cpx', '.cpc'))]

    for i in range(10):
        slow = ['-volume.compactionMBps=2'] if i % 3 else []
        s = Server(o.dfs, directory=folder, ports=ports, options=[*OPTIONS, *slow], name=f'round{i}')
        s.wait_loaded()
        ports = s.ports
        wrong = ledger.wrong(s.volume)
        c.equal(f'kill in a vacuum, round {i}: {len(ledger.may)} files', wrong[:3], [])
        ledger.settle(s.volume)
        if i == 0:
            put_many(s, ledger, 500, SEED, 3000, 9000, upload='')
        storm = Storm(s.master, ledger, SEED + i, threads=4, expect_down=True, delete=0.3)
        wait_for('some deletes', lambda: storm.counts['delete'] > 30)
        threading.Thread(target=get, args=(f'http://{s.master}/vol/vacuum?garbageThreshold=0.0001', 60), daemon=True).start()
        pause_s = rng.random() * (0.5 if slow else 0.15)
        if slow:
            wait_for('a copy', copies)
        time.sleep(pause_s)
        s.kill()
        storm.stop()
        interrupted += bool(copies())
    s = Server(o.dfs, directory=folder, ports=ports, options=OPTIONS, name='last')
    s.wait_loaded()
    c.equal('kill in a vacuum: all of it at the end', ledger.wrong(s.volume)[:3], [])
    c.equal('no copies are left over', copies(), [])
    c.ok(f'{interrupted} of 10 kills fell into a copy', interrupted >= 2)
    c.equal('SIGTERM', s.end(), 0)
c.done()
