#!/usr/bin/env python3
"""Damage on a mirror's disk is found in the background or by `-verify` beside the mirror, is repaired from the cluster, and stays known
until then, also through a promotion.
sim: yes"""
import json
import os
import random
import shutil
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit import dat
from kit.backup.mirror import Mirror, files_of, status_of, time_text
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.system import run
from kit.vdisk.history import wait_readable

o = arguments(__doc__)
rng = random.Random(seed_of('mirror/test_verification'))


def cluster():
    return ReplicaCluster(o.dfs, servers=1, server_options=['-undoDays=0']).up()


def backed_up(s, m):
    """({fid: content}, their .dat in the backup)"""
    contents = [rng.randbytes(n) for n in (3000, 1_200_000, 3000, 3000)]
    files = dict(zip(s.put_together(contents, '000'), contents, strict=True))
    m.add_point()
    path, = (x for x in m.path.glob('*.dat') if x.stat().st_size > len(contents[1]))
    return files, path


def damage(path, content):
    dat.flip_bit(path, next(x for x in dat.records(path) if x.data == content))


def has_files(m, at, files):
    with m.restored(at) as restored:
        return files_of(restored, files) == files


def marks(m):
    return list(m.path.glob('*.damaged'))


def a_mirror_repairs_its_files_where_they_are(c):
    with cluster() as s, Mirror(o.dfs, s.masters) as m:
        files, path = backed_up(s, m)
        intact = path.read_bytes()
        m.start('-keep=1h', '-every=5s').next_point()
        for when, contents in ('first', list(files.values())[:2]), ('again', list(files.values())[3:]):
            for content in contents:
                damage(path, content)
            m.wait('the repair', lambda: path.read_bytes() == intact and not marks(m))
            m.next_point()
            c.ok(f'{when}: the log says so', m.log_text().count('has been repaired') == 1 + (when == 'again'), m.log_text())
        c.ok('the first point is whole', has_files(m, m.points()[0], files))


def what_cannot_be_repaired_in_place_is_fetched_again(c, kind):
    with cluster() as s, Mirror(o.dfs, s.masters) as m:
        files, path = backed_up(s, m)
        fid = next(iter(files))
        if kind == 'a version that the cluster has replaced':
            damage(path, files[fid])
            files[fid] = rng.randbytes(len(files[fid]))
            s.volume_nodes[0].write(fid, files[fid])
        else:
            with open(path.with_suffix('.idx'), 'r+b') as f:
                f.write(b'\x55')
        m.start('-keep=1h', '-every=5s')
        m.wait('the repair', lambda: json.loads(path.with_suffix('.backup').read_text()).get('ChangedSecond'))
        m.next_point()
        c.ok('the log says so', 'earlier points may be damaged' in m.log_text(), m.log_text())
        c.ok('the newest point is whole', has_files(m, None, files))
        text = run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].directory}/old', f'-at={time_text(m.points()[0])}', m.path])[1]
        c.ok('a restore of the first one names the damage', 'repaired only for the later points' in text, text)


def verify_runs_beside_a_mirror(c):
    with cluster() as s, Mirror(o.dfs, s.masters) as m:
        files, path = backed_up(s, m)
        intact, points = path.read_bytes(), m.points()
        m.start('-keep=1h', '-every=10m')
        m.wait('its first point', lambda: m.points() != points)
        time.sleep(3)
        for options in ['-verify'], ['-verify', '-keep=1h']:
            status, text = m.command(*options)
            c.ok(f'{options}: all is intact', status == 0 and 'intact' in text, text)
        damage(path, next(iter(files.values())))
        status, text = m.command('-verify')
        c.ok('it names the damaged volume', status == 1 and f'volume {path.stem} is damaged' in text, text)
        m.abort()
        m.add_point()
        c.ok('the next run repairs it, although that is another process', path.read_bytes() == intact and not marks(m))


def a_promotion_says_what_is_not_verified(c, is_damaged):
    with cluster() as s, Mirror(o.dfs, s.masters) as m, ReplicaCluster(o.dfs, servers=1, server_options=['-scrubDays=0']) as new:
        files, path = backed_up(s, m)
        s.volume_nodes[0].kill()
        if is_damaged:
            damage(path, next(iter(files.values())))
            m.start('-keep=1h', '-every=5s').wait('the finding', lambda: marks(m))
            m.abort()
        status, text = run([o.dfs, 'restore', '-inPlace', '-accept', f'-mdir={new[0].mdir}', m.path])
        c.ok('it names the command that verifies', status == 0 and 'has not verified' in text and 'dfs scrub' in text, text)
        c.equal('and what is known to be damaged', f'Volume {path.stem} was found damaged' in text, is_damaged)
        shutil.copytree(m.path, new.volume_nodes[0].data, dirs_exist_ok=True)
        wait_readable(new.up())
        replicas = new.volume_nodes[0].get('/status')['Scrub']['Copies']
        c.equal('the new cluster knows it without a read', any(x['Corrupt'] for x in replicas), is_damaged)
        if is_damaged:
            new.wait('its status to say so', lambda: 'corrupt' in status_of(new))


checks = Checks()
run_cases(checks, [a_mirror_repairs_its_files_where_they_are, verify_runs_beside_a_mirror,
                   *((what_cannot_be_repaired_in_place_is_fetched_again, x) for x in ('a version that the cluster has replaced', 'the index')),
                   *((a_promotion_says_what_is_not_verified, x) for x in (False, True))])
checks.done()
