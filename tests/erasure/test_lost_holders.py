#!/usr/bin/env python3
"""A holder that loses its disk, or dies while it rebuilds its shard, leaves no work stuck.  There is no spare server.
timers: 5
it waits"""
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.erasure.cluster import CodedCluster


def states(s, volume_id):
    """Of the shards that have a holder."""
    volume = s.ask_leader(f'/ec/status?volume={volume_id}').get('Volume', {})
    return sorted(x['State'] for shard_set in volume.get('ShardSets', []) for x in shard_set['Shards'])


def a_shard_set_is_retired_after_a_holder_has_lost_its_disk(c):
    with CodedCluster(o.dfs, master_options=['-repairDelay=1h']).up() as s:
        volume_id, files = s.coded_volume(random.Random(SEED), '2+1')
        s.shards()[0].server.wipe().start()
        s.wait_shards('2+1')
        s.set_code('none')
        s.wait_decoded(volume_id)
        s.wait_no_shards()
        c.equal('wrong files', s.wrong_files(files), {})


def an_interrupted_rebuild_is_resumed_in_the_same_directory(c):
    with CodedCluster(o.dfs, master_options=['-repairDelay=1h']).up() as s:
        volume_id, files = s.coded_volume(random.Random(SEED), '2+1')
        shard = s.shards()[0]
        original, obstacle = shard.path.read_bytes(), shard.path.with_name(shard.path.name + '.tmp')
        obstacle.mkdir()
        os.truncate(shard.path, 1000)
        s.wait('the rebuild', lambda: states(s, volume_id) == ['incoming', 'ok', 'ok'], explain=s.describe_coding)
        shard.server.kill()
        s.wait('the rebuild to be cancelled', lambda: states(s, volume_id) == ['ok'] * 2, explain=s.describe_coding)
        obstacle.rmdir()
        shard.server.start()
        s.wait('the shard', lambda: states(s, volume_id) == ['ok'] * 3, explain=s.describe_coding)
        c.ok('it has its original bytes', shard.path.read_bytes() == original)
        c.equal('wrong files', s.wrong_files(files), {})


o = arguments(__doc__)
checks = Checks()
SEED = seed_of('lost holders')
run_cases(checks, [a_shard_set_is_retired_after_a_holder_has_lost_its_disk, an_interrupted_rebuild_is_resumed_in_the_same_directory], at_once=2)
checks.done()
