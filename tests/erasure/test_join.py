#!/usr/bin/env python3
"""Tests `dfs ec join`, which builds a volume from shard files alone, on the shards that a cluster has written.

sim: yes"""
import itertools
import json
import os
import pathlib
import random
import shutil
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.erasure.cluster import COLLECTION, CodedCluster
from kit.erasure.files import BLOCK_BYTES, Shard
from kit.node import Server
from kit.system import run, temp_dir

o = arguments(__doc__)
rng = random.Random(seed_of('erasure/test_join'))
SIZES = (300, 4096, 20_000, 70_000, 300_000) * 3
MANIFEST_FOOTER_BYTES = 336

with CodedCluster(o.dfs, servers=4).up() as s:
    volume_id, files = s.coded_volume(rng, '2+2', '-survive=1', sizes=SIZES)
    other_id, _ = s.coded_volume(rng, '2+2', '-survive=1', sizes=SIZES[2:5], collection='other')
    saved = {}  # {volume id: the bytes of its shard files}
    for shards in s.wait_shards('2+2', sets=2).values():
        stored = [x.path.read_bytes() for x in shards]
        saved[int.from_bytes(stored[0][-MANIFEST_FOOTER_BYTES:][12:16], 'big')] = stored
WANTED = {dat.key_of(fid): data for fid, data in files.items()}
DAT = f'{COLLECTION}_{volume_id}.dat'


def copies(volume=volume_id):
    """Fresh copies of the shards, under names that say nothing."""
    directory = pathlib.Path(temp_dir())
    shards = [Shard('', number, None, directory / f'file-{rng.getrandbits(32)}') for number in range(4)]
    for shard, content in zip(shards, saved[volume]):
        shard.path.write_bytes(content)
    return shards


def join(shards, directory=None):
    """(exit status, output, {key: data} of the new volume or None, its directory)."""
    directory = directory or pathlib.Path(temp_dir(), 'data')
    status, said = run([o.dfs, 'ec', 'join', f'-dir={directory}', *(str(x.path) for x in shards)])
    made = {key: r.data for key, r in dat.content(directory / DAT).items()} if (directory / DAT).exists() else None
    return status, said, made, directory


def any_k_shards_are_enough(c):
    for chosen in itertools.permutations(copies(), 2):
        status, said, made, directory = join(chosen)
        c.ok(f'shards {[x.number for x in chosen]}', status == 0 and made == WANTED, said)
        shutil.rmtree(directory)


def the_result_is_printed_as_json(c):
    directory = pathlib.Path(temp_dir(), 'data')
    paths = [str(x.path) for x in copies()]
    done = subprocess.run([o.dfs, 'ec', 'join', '-json', f'-dir={directory}', *paths, paths[0]],
                          capture_output=True, text=True, check=False)
    c.ok('a skipped file is named on standard error', 'skipping' in done.stderr, done.stderr)
    c.equal('the result', (done.returncode, json.loads(done.stdout)),
            (0, {'volume': volume_id, 'path': str(directory / DAT), 'blobs': len(WANTED), 'lost': 0}))


def a_server_serves_the_new_volume(c):
    status, said, _, directory = join(copies())
    c.ok('the join', status == 0, said)
    status, said = run([o.dfs, 'check', str(directory)])
    c.ok('dfs check', status == 0, said)
    server = Server(o.dfs, directory=str(directory.parent))
    c.equal('wrong files', [fid for fid, data in files.items() if server.read(fid) != data], [])
    c.equal('its exit status', server.end(), 0)


def damage_in_every_shard_is_corrected(c):
    shards = copies()
    for shard in shards:
        shard.flip_bit(shard.number * BLOCK_BYTES + 7)
    shards[0].flip_bit(len(saved[volume_id][0]) - MANIFEST_FOOTER_BYTES - 1)
    status, said, made, _ = join([*shards, shards[1]])
    c.ok('all files are there', status == 0 and made == WANTED, said)
    os.truncate(shards[2].path, 100_000)
    status, said, made, _ = join(shards)
    c.ok('a short file is named and skipped', status == 0 and made == WANTED and shards[2].path.name in said, said)


def too_much_damage_costs_only_its_own_files(c):
    shards = copies()
    for shard in shards[:1] + shards[2:]:
        shard.flip_bit(3 * BLOCK_BYTES)
    status, said, made, directory = join(shards)
    lost = [fid for fid in files if dat.key_of(fid) not in made]
    c.ok('the lost files are named', status == 1 and len(lost) == 1 and lost[0] in said, said)
    c.ok('the others are right', made.items() <= WANTED.items())
    status, said = run([o.dfs, 'check', str(directory)])
    c.ok('the volume is sound', status == 0, said)


def bad_input_is_refused(c):
    status, said, made, _ = join([*copies()[:3], copies(other_id)[3]])
    c.ok('shards of two sets', status == 1 and 'different shard sets' in said and made is None, said)
    shards = copies()
    shards[0].path.write_bytes(b'')
    status, said, made, _ = join(shards[:1])
    c.ok('no shard', status == 1 and made is None, said)
    c.equal('no file', join([])[0], 2)
    directory = join(copies())[3]
    status, said, made, _ = join(copies()[3:], directory)
    c.ok('an existing volume stays', status == 1 and made == WANTED, said)


checks = Checks()
run_cases(checks, [any_k_shards_are_enough, the_result_is_printed_as_json, a_server_serves_the_new_volume,
                   damage_in_every_shard_is_corrected, too_much_damage_costs_only_its_own_files, bad_input_is_refused])
checks.done()
