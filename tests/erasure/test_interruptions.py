#!/usr/bin/env python3
"""No work stays stuck after a holder has lost its disk or has died in a rebuild, or after the leader has died.  There is no spare server.
sim: yes"""
import os
import random
import statistics
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask
from kit.erasure.audit import coded_audit
from kit.erasure.cluster import CodedCluster
from kit.erasure.files import shard_files
from kit.erasure.scenario import scenario
from kit.network import make_network
from kit.wait import PATIENCE_S, eventually

REBUILD_START_S = 0.35  # a peer's next probe takes 0.2 s; the planner's pause and this script's poll take 0.05 s each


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


def seconds_until_rebuild(s, server, away_s):
    server.wipe()
    time.sleep(away_s)
    server.start()
    s.wait('its return', lambda: ask(server.volume, '/readyz')[0] == 200)
    began = time.monotonic()
    s.wait('the start of the rebuild', lambda: shard_files(server), explain=s.describe_coding)
    return round(time.monotonic() - began, 3)


def a_rebuild_starts_soon_after_a_wiped_server_returns(c):
    """Each return meets the timers of the leader and the peers in another phase."""
    with CodedCluster(o.dfs, master_options=['-repairDelay=1h']).up() as s:
        volume_id, _ = s.coded_volume(random.Random(SEED), '2+1')
        delays = []
        for i, server in enumerate(s.volume_nodes * 3):
            delays.append(seconds_until_rebuild(s, server, 2 + 0.03 * i))
            s.wait_shards('2+1')
            s.wait('the shard', lambda: states(s, volume_id) == ['ok'] * 3, explain=s.describe_coding)
            s.wait_coded(volume_id, 2)
        print(f'# seconds until the rebuild: {delays}')
        if simulation.ACTIVE and not os.environ.get('SIM_STALLS'):
            c.ok('each starts in time', max(delays) <= REBUILD_START_S, delays)
            c.ok('and most at once', statistics.median(delays) <= 0.1, delays)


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


def in_turns(*groups):
    """For a few seconds only one of two groups runs at a time, so that what its nodes send arrives together."""
    for group in groups * 12:
        for node in group:
            node.freeze()
        time.sleep(0.25)
        for node in group:
            node.thaw()


def a_new_leader_retires_a_shard_set_from_its_first_reports(c):
    """The replicas convert while there is no leader.  The next one gets their reports in one step, and hears nothing new after that."""
    with make_network(namespaces=False) as network, scenario(o.dfs, network, SEED) as p:
        p.fill()
        p.encode()
        leader, before = p.s.converge().leader(), p.used_sets()
        with p.steps.trap('*; rename *.cpd *') as trap:
            p.s.wait('the conversion', lambda: p.s.tool('ec', 'encode', p.volume)[0] == 0 and eventually(trap.has_sprung, 10))
        leader.kill()
        trap.node.thaw()
        eventually(lambda: not set(p.used_sets()) & set(before), 10)
        time.sleep(1)
        in_turns([p.a, p.b], [leader.start()])
        p.encode(before)
        c.equal('violations', coded_audit(p.caller, PATIENCE_S), {})


o = arguments(__doc__)
checks = Checks()
SEED = seed_of('interruptions')
run_cases(checks, [a_shard_set_is_retired_after_a_holder_has_lost_its_disk, an_interrupted_rebuild_is_resumed_in_the_same_directory,
                   a_new_leader_retires_a_shard_set_from_its_first_reports, a_rebuild_starts_soon_after_a_wiped_server_returns], at_once=3)
checks.done()
