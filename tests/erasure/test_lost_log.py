#!/usr/bin/env python3
"""Coded volumes whose masters lose their log or start from an old one.  No shard that a replica uses may be removed, and shards that
nobody knows stay until an operator discards them.
sim: yes"""
import os
import pathlib
import random
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.erasure.cluster import CodedCluster
from kit.system import temp_dir


def shard_sets(s, volume_id):
    return s.ask_leader(f'/ec/status?volume={volume_id}').get('Volume', {}).get('ShardSets')


def listed(s, volume_id):
    """{id of a shard set: its state}, for those whose shards the leader knows to be intact."""
    sets = shard_sets(s, volume_id) or []
    return {x['Id']: x['State'] for x in sets if [shard['State'] for shard in x['Shards']] == ['ok'] * 3}


def wait_current(s, volume_id, set_id):
    s.wait(f'shard set {set_id} to be the only one', lambda: listed(s, volume_id) == {set_id: 'current'}, explain=s.describe_coding)


def back_up_log(s):
    backup = s[0].mdir + '.old'
    shutil.copytree(s[0].kill().mdir, backup)
    s[0].start()
    return backup


def lose_log(s, backup, *options, with_set_files, servers=None):
    """Starts only these servers again, if any are named."""
    for server in s.volume_nodes:
        server.kill()
        for path in pathlib.Path(server.data).glob('dfs.sets*') if with_set_files else ():
            path.unlink()
    s[0].lose_log()
    if backup:
        shutil.copytree(backup, s[0].mdir, dirs_exist_ok=True)
    s[0].start(*options)
    for server in servers or s.volume_nodes:
        server.start()


def the_shards_in_use_stay(c, log, set_files):
    """The old log calls a shard set current that has since been replaced and deleted."""
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.coded_volume(random.Random(seed), '2+1')
        first = s.wait_shards('2+1')
        backup = back_up_log(s) if log != 'lost' else None
        s.delete(gone := next(iter(files)))
        files[gone] = 404
        s.encode(volume_id)
        [in_use] = s.wait_shards('2+1', other_than=first)
        wait_current(s, volume_id, in_use)

        lose_log(s, backup, *['-recover'] * (log == 'recovered'), with_set_files=set_files == 'lost')
        wait_current(s, volume_id, in_use)
        c.equal('the same shards are in place', list(s.wait_shards('2+1')), [in_use])
        c.equal('wrong files', s.wrong_files(files), {})
        s.set_code('none')
        s.wait_decoded(volume_id)
        s.wait_no_shards()
        c.equal('wrong files after a decode', s.wrong_files(files), {})


def back_up_log_during_an_encode(s, volume_id, holder):
    """Returns a copy of the log in which the shard set that then became current is next, or None if that attempt has failed."""
    backup = temp_dir()
    s.converge()
    holder.freeze()
    s.tool('ec', 'encode', volume_id)
    s.holds(lambda: not shard_sets(s, volume_id), 1)
    before = shard_sets(s, volume_id) or []
    shutil.copytree(s[0].freeze().mdir, backup, dirs_exist_ok=True)
    s[0].thaw()
    begun = [x['Id'] for x in shard_sets(s, volume_id) or [] if x['State'] == 'next' and x['Id'] in [y['Id'] for y in before]]
    holder.thaw()
    s.wait('the end of the encode', lambda: 'next' not in [x['State'] for x in shard_sets(s, volume_id) or []])
    return backup if begun and begun[0] in [x['Id'] for x in shard_sets(s, volume_id) or []] else None


def shards_in_use_stay_although_an_old_log_drops_them_as_next(c, set_files):
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.fill(random.Random(seed))
        s.set_code('2+1')
        holder = next(v for v in s.volume_nodes if v not in s.converge().full(volume_id))
        backup = s.wait('an old log', lambda: back_up_log_during_an_encode(s, volume_id, holder))
        s.wait('the end of all encodes', lambda: s.ask_leader('/ec/status').get('Done'), explain=s.describe_coding)
        [in_use] = s.wait_shards('2+1')
        s.wait_coded(volume_id)

        lose_log(s, backup, with_set_files=set_files == 'lost', servers=[holder])
        s.wait('the drop', lambda: (sets := shard_sets(s, volume_id)) is not None and 'next' not in [x['State'] for x in sets])
        c.ok('the shard stays while the replicas are away', s.holds(lambda: in_use in s.shard_sets(), 3))
        s.start()
        wait_current(s, volume_id, in_use)
        c.equal('the same shards are in place', list(s.wait_shards('2+1')), [in_use])
        c.equal('wrong files', s.wrong_files(files), {})


def a_volume_without_replication_keeps_its_two_replicas(c):
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.fill(random.Random(seed), replication='000')
        s.set_code('2+1')
        s.encode(volume_id)
        s.wait_coded(volume_id, 2)
        [in_use] = s.wait_shards('2+1')
        lose_log(s, None, with_set_files=True)
        gone, changed = list(files)[-2:]
        s.delete(gone)
        s.overwrite(changed, b'new')
        files |= {gone: 404, changed: b'new'}
        wait_current(s, volume_id, in_use)
        s.wait_coded(volume_id, 2)
        c.equal('wrong files', s.wrong_files(files), {})


def unknown_shards_stay_until_they_are_discarded(c):
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.coded_volume(random.Random(seed), '2+1')
        [(first, shards)] = s.wait_shards('2+1').items()
        stray, content = shards[0], shards[0].path.read_bytes()
        s.encode(volume_id)
        [in_use] = s.wait_shards('2+1', other_than=[first])
        lose_log(s, None, with_set_files=True)
        stray.server.kill()
        stray.path.write_bytes(content)
        junk = stray.path.with_name('00000000000004d2.01')
        junk.write_bytes(b'no manifest')
        stray.server.start()

        wait_current(s, volume_id, in_use)
        s.wait('a finding', lambda: 'dfs ec discard' in s.tool('status')[1], explain=s.describe_coding)
        c.ok('the files stay', stray.path.exists() and junk.exists())
        s.wait('their removal',
               lambda: s.tool('ec', 'discard', stray.server.volume, '-apply') and not stray.path.exists() and not junk.exists())
        c.equal('the shards in use stay', list(s.wait_shards('2+1')), [in_use])
        c.equal('wrong files', s.wrong_files(files), {})


o = arguments(__doc__)
seed = seed_of('lost log')
checks = Checks()
run_cases(checks, [(the_shards_in_use_stay, 'lost', 'kept'), (the_shards_in_use_stay, 'lost', 'lost'),
                   (the_shards_in_use_stay, 'old', 'kept'), (the_shards_in_use_stay, 'old', 'lost'),
                   (the_shards_in_use_stay, 'recovered', 'lost'), a_volume_without_replication_keeps_its_two_replicas,
                   *((shards_in_use_stay_although_an_old_log_drops_them_as_next, set_files) for set_files in ('kept', 'lost')),
                   unknown_shards_stay_until_they_are_discarded], at_once=3)
checks.done()
