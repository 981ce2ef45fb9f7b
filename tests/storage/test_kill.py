#!/usr/bin/env python3
"""kill -9 under writes, round after round on the same folder: every line of the benchmark's list, which it writes before its
worker asks for anything else, reads back with the right content after each restart (long runs of faults are a
part of the suite).
scale: full
tier: gate
sim: yes"""
import os
import random
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.benchmark import benchmark, complete_and_failed
from kit.checks import Checks, arguments, seed_of
from kit.expected import ExpectedFiles, Storm
from kit.node import Server
from kit.system import temp_dir
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
SEED = seed_of('storage/test_kill')
rng = random.Random(SEED)
ROUNDS = 20


class Lot:
    """One folder that is killed over and over, and what must be in it."""

    def __init__(self, index):
        self.index, self.directory, self.ports, self.ledger = index, temp_dir(), None, ExpectedFiles()
        self.options = ['-volume.max=60', '-master.volumeSizeLimitMB=4', f'-volume.index={index}', '-master.growth=2']

    def start(self, name):
        s = Server(o.dfs, directory=self.directory, ports=self.ports, options=self.options, name=name)
        self.ports = s.ports
        return s

    def again(self, name):
        s = self.start(name)
        s.wait_loaded()
        return s

    def write_and_kill(self, i):
        """The benchmark's list."""
        s = self.start(f'round{i}')
        listed = os.path.join(self.directory, f'list{i}')
        b = subprocess.Popen([o.dfs, 'benchmark', f'-master={s.full}', '-n', '10000000', '-c', '16', '-size',
                              str(rng.choice((100, 1024, 20000))), '-read=false', '-list', listed, '-timeout', '5s'],
                             stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        storm = Storm(s.master, self.ledger, SEED + i, threads=3, expect_down=True)
        wait_for('writes', lambda: os.path.exists(listed) and os.path.getsize(listed) > 2000 and storm.counts['write'] > 20)
        time.sleep(rng.random() * 0.05)
        s.kill()
        storm.stop()
        b.kill()
        b.wait()
        return listed

    def check(self, i, listed):
        """How many files the list has."""
        s = self.again(f'check{i}')
        with open(listed) as f:
            n = len([x for x in f.read().splitlines() if x and not x.startswith('#')])
        status, text = benchmark(o.dfs, s.full, '-readOnly', '-readSequentially', '-n', str(n), '-c', '16', '-list', listed)
        wrong = self.ledger.wrong(s.volume)
        self.ledger.settle(s.volume)
        good = status == 0 and complete_and_failed(text) == [(n, 0)] and not wrong
        c.ok(f'{self.index} round {i}: {n} listed and {len(self.ledger.may)} other files', good, (status, text[-600:], wrong[:3]))
        s.kill() if i % 2 else s.end()
        return n

    def end(self):
        s = self.again('last')
        c.equal(f'{self.index}: at the end everything of all rounds', self.ledger.wrong(s.volume)[:3], [])
        c.equal(f'{self.index}: SIGTERM', s.end(), 0)


memory, leveldb = Lot('memory'), Lot('leveldb')
total = 0
for i in range(ROUNDS):
    lot = leveldb if i % 3 == 2 else memory
    total += lot.check(i, lot.write_and_kill(i))
memory.end()
leveldb.end()
print(f'{ROUNDS} rounds, {total} benchmark files in all')
c.done()
