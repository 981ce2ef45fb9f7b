#!/usr/bin/env python3
"""Whatever has happened to a volume's table of cookies (B.ver), objects are freed, checked and backed up correctly afterwards.
tier: slow
sim: yes"""
import os
import pathlib
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.modes import PLAIN
from kit.backup.stores import BackedUpStore, Bucket, content_of
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.s3.needles import stored_needles
from kit.system import run
from kit.wait import eventually

o = arguments(__doc__)
rng = random.Random(seed_of('tables'))
OBJECTS = 40


def tables(s):
    found = list(pathlib.Path(s.server.data).glob('s3_*.ver'))
    assert found, 'there is no table'
    return found


def start(s, dfs=o.dfs):
    s.server.dfs = dfs
    s.server.start()
    s.cluster.converge()


def free(s, numbers):
    """Returns whether exactly so many needles have gone."""
    left = len(stored_needles(s.server)) - len(numbers)
    s.store.remove(numbers)
    return eventually(lambda: len(stored_needles(s.server)) == left)


def power_is_cut(s):
    s.store.write(range(100, 250))
    s.server.kill()
    s.disk.cut_power()


def a_write_is_torn(s):
    s.server.end()
    for path in tables(s):
        os.truncate(path, rng.randrange(path.stat().st_size))


def its_first_half_is_garbage(s):
    s.server.end()
    for path in tables(s):
        with path.open('r+b') as f:
            f.write(rng.randbytes(path.stat().st_size // 2))


def it_cannot_be_written(s):
    s.server.end()
    for path in tables(s):
        path.unlink()
        path.mkdir()


EVENTS = {event.__name__: event for event in (power_is_cut, a_write_is_torn, its_first_half_is_garbage, it_cannot_be_written)}


def everything_works_after(c, event):
    with BackedUpStore(o.dfs, PLAIN, Bucket) as s:
        s.store.write(range(OBJECTS // 2))
        EVENTS[event](s)
        start(s)
        s.store.write(range(OBJECTS // 2, OBJECTS))
        s.server.end()
        start(s)
        c.ok('old and new objects are freed', free(s, range(0, OBJECTS, 2)))
        kept = range(1, OBJECTS, 2)
        c.ok('the others are intact', all(s.store.read(n) == content_of(n) for n in kept))
        for words in ('s3', 'check'), ('scrub',):
            status, said = run([o.dfs, *words, '-master=' + s.cluster.masters])
            c.ok(' '.join(words), status == 0, said)
        c.equal('no digest was wrong', [line for line in s.server.warnings() if 'digest' in line], [])
        s.must()
        c.ok('a backup restores', s.restored(kept))


checks = Checks()
run_cases(checks, [(everything_works_after, event) for event in EVENTS])
checks.done()
