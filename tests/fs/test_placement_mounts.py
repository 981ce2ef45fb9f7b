#!/usr/bin/env python3
"""What `df` shows in subvolumes with different collections, and where the mounts of release 0.5.0 write.
It cannot be simulated, because it mounts.
tier: slow"""
import os
import shutil
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.mounts import Mount, isolate
from kit.fs.placement import FAST, IN_SLOW, ON_HDD, ON_SSD, SLOW, TwoTypes, marked
from kit.release import released_program
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)
MIB = 1 << 20


def df_shows_the_room_of_the_collection(c):
    def is_small(path):
        return 32 * MIB < shutil.disk_usage(path).free <= 64 * MIB

    with Mount(s, 'team') as whole, Mount(s, 'team/db', ['-keyFile=' + s.new_key('team/db')]) as confined:
        c.ok('in the subvolume', eventually(lambda: is_small(whole / 'db')), shutil.disk_usage(whole / 'db'))
        c.ok('with its key', is_small(confined.path), shutil.disk_usage(confined.path))
        c.ok('not beside it', shutil.disk_usage(whole.path).free > 64 * MIB)
        c.ok('these mounts know the collections', 'warning' not in s.gateway.must('set', 'team/db', f'-collection={FAST}'))


def older_mounts_are_named_unless_their_key_decides(c):
    old = types.SimpleNamespace(dfs=released_program('89539989'), masters=s.masters)
    with (Mount(old, 'team') as plain, Mount(old, 'team', ['-keyFile=' + s.new_key('team')]) as keyed,
          Mount(old, 'team/db', ['-keyFile=' + s.new_key('team/db')]) as confined):
        text = s.gateway.must('set', 'team/db', f'-collection={FAST}')
        c.equal('the command names them', [str(m.path) in text for m in (plain, keyed, confined)], [True, True, False])
        for tag, path, want in ('plain', plain / 'db', ON_HDD), ('keyed', keyed / 'db', IN_SLOW), ('confined', confined, ON_SSD):
            (path / tag).write_bytes(marked(tag, MIB))
            c.equal(f'where the {tag} one writes', s.places(tag), want)
        c.ok('each reads everything', (plain / 'db/confined').read_bytes() == marked('confined', MIB))


with TwoTypes(o.dfs, 2, 2, '64m').up() as s:
    s.gateway.create('team', f'-collection={SLOW}')
    s.gateway.create('team/db', f'-collection={FAST}')
    run_cases(checks, [df_shows_the_room_of_the_collection, older_mounts_are_named_unless_their_key_decides])
checks.done()
