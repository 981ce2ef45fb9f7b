#!/usr/bin/env python3
"""Rebuilds and drains use all disks and servers.  A balance converges, rests, pauses, and outlives its leader.
tier: slow
sim: yes"""
import json
import os
import random
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.dat import volume_of
from kit.erasure.cluster import CodedCluster
from kit.grpc_client import VOLUME, Peer, message
from kit.repair.growth import KIB, MIB, GrowingCluster
from kit.repair.planner import NEVER, told
from kit.system import small_disk

o = arguments(__doc__)
SLOW = ['-backgroundMBps=1']
SMALL = ['-volumeSizeLimitMB=2', '-balanceDelay=3s']
REVIEWS_S = 12  # an automatic balance would have begun by then


def backfilling(s):
    """The (volume id, server) of each running backfill."""
    return {(i, url) for i, x in s.sets().items() for url in x['Filling']}


def balance_state(s):
    return json.loads(s.wait('the state', lambda: (r := s.tool('balance', '-json'))[0] == 0 and r[1]))


def rests(s, seconds=REVIEWS_S):
    """Whether no backfill ends or runs in that time."""
    before = s.backfills()
    time.sleep(seconds)
    return s.backfills() == before and not backfilling(s)


def set_maintenance(server, on):
    with Peer(f'{server.host}:{server.grpc}') as peer:
        peer.unary(VOLUME + 'SetState', message({1: message({1: on})}))


def check_reads(c, s, files):
    holders = {i: x['Full'] for i, x in s.converge().sets().items()}
    c.equal('files that are wrong', [fid for fid, data in files.items() if s.at(holders[volume_of(fid)][-1]).read(fid) != data], [])


def a_rebuild_uses_every_disk(c):
    """These volumes are large enough to leave the quick queue of the volume server."""
    with GrowingCluster(o.dfs, master_options=[*NEVER, '-minReplicas=all'], server_options=SLOW) as s:
        lost, _ = s.grow(2, disks=4, size='100m')
        s.tool('balance', '-auto=off')
        s.fill([6 * MIB] * 8, '001')
        new, = s.grow(1, disks=4, size='100m')
        lost.kill()
        s.wait('the loss', lambda: s.replica_status().get('Lacking') == 8)
        s.command('repair', '-now')

        def disks_beyond_the_quick_queue():
            running = {task.get('Volume') for task in new.tasks() if task['State'] == 'running'}
            return {path.parent for i, path in new.dats().items() if i in running and path.stat().st_size > 4.5 * MIB}
        c.ok('all disks receive at once', s.wait('four disks', lambda: len(disks_beyond_the_quick_queue()) == 4, 20))
        c.equal('replicas', {len(x['Full']) for x in s.converge().sets().values()}, {2})


def a_drain_reads_from_the_other_replicas(c):
    with GrowingCluster(o.dfs, master_options=NEVER, server_options=SLOW) as s:
        leaving = s.grow(3)[0]
        s.tool('balance', '-auto=off')
        files, at_once = s.fill([MIB] * 12), []
        new = s.grow(4)
        s.wait('the start', lambda: s.tool('volume', 'drain', leaving.volume, '-wait=false')[0] == 0)
        s.wait('the drain', lambda: at_once.append(len(backfilling(s))) or not leaving.dats())
        c.equal('each of the three sources sends two at a time', max(at_once), 6)
        sources = [url for node in new for url in re.findall(r'was backfilled from (\S+):', node.log_text())]
        c.ok('and a fair share', len(sources) == 12 and all(3 <= sources.count(url) <= 5 for url in sources), sources)
        check_reads(c, s, files)


def shards_are_rebuilt_on_every_disk(c):
    with small_disk() as first, small_disk() as second, CodedCluster(o.dfs, master_options=NEVER) as s:
        rng, files = random.Random(1), {}
        s.up()
        for i in range(4):
            volume, written = s.fill(rng, [MIB] * 3, collection=f'cold{i}')
            s.set_code('2+1', collection=f'cold{i}')
            s.encode(volume)
            files |= written
        s.wait_shards('2+1', sets=4)
        new = s.add_server()
        new.use_disks({first: 'hdd', second: 'hdd'})
        new.start(*SLOW)
        s.settled()
        s.volume_nodes[0].kill()
        s.must('volume', 'drain', s.volume_nodes[0].volume, '-wait=false')

        def rebuilds():
            return sum(task['Kind'] == 'rebuild-shard' and task['State'] == 'running' for task in new.tasks())
        c.equal('one at a time on each disk', s.wait('two rebuilds', lambda: (n := rebuilds()) >= 2 and n, 30), 2)
        s.wait_shards('2+1', sets=4)
        c.equal('files', s.wrong_files(files), {})


def a_new_cluster_balances_by_itself(c):
    with GrowingCluster(o.dfs, masters=3, master_options=[*SMALL, *NEVER], server_options=SLOW) as s:
        s.grow(3)
        files = s.fill([512 * KIB] * 36)
        new = s.grow(4)
        s.wait('the first moves', lambda: s.backfills() >= 4)
        s.leader().kill()
        s.leader()
        before = s.backfills()
        s.wait('more moves', lambda: s.backfills() >= before + 8)
        new[0].end()
        told(s, 'The balance is paused, because replicas or shards are missing')
        s.wait('the running moves', lambda: not backfilling(s))
        c.ok('nothing moves while a server is down', rests(s, 6))
        new[0].start()
        s.wait('the balance', lambda: time.sleep(1) or (s.replica_status().get('Settled') and s.fullest_over_mean() < 1.11))
        s.wait('its end', lambda: 'in progress' not in s.tool('balance')[1])
        c.ok('it rests', rests(s))
        c.ok('few replicas have moved twice', s.backfills() <= 1.1 * 108 * 4 / 7, s.backfills())
        check_reads(c, s, files)


def a_small_gain_starts_no_balance(c):
    with GrowingCluster(o.dfs, master_options=SMALL) as s:
        s.grow(3)
        s.fill([MIB] * 6)
        s.grow(1)
        c.ok('nothing moves', rests(s))
        state = balance_state(s)
        c.ok('although a plan has moves', state['Automatic'] and state['Moves'], state)


def a_requested_balance_outlives_its_leader(c):
    with GrowingCluster(o.dfs, masters=3, master_options=SMALL, server_options=SLOW) as s:
        s.grow(2)
        c.equal('-auto off', s.tool('balance', '-auto=off')[0], 0)
        files = s.fill([MIB] * 18, '001')
        s.grow(4)
        c.ok('nothing moves by itself', rests(s))
        c.ok('and the status does not object', '-auto on' not in s.tool('status')[1])
        c.ok('-apply', 'Started' in s.tool('balance', '-apply')[1])
        s.leader().kill()
        s.leader()
        s.wait('the balance', lambda: time.sleep(1) or (s.replica_status().get('Settled') and s.backfills() > 0))
        c.equal('it has converged', [len(node.dats()) for node in s.servers()], [6] * 6)
        c.equal('the mode has outlived the leader too', balance_state(s)['Automatic'], False)
        check_reads(c, s, files)


def an_operator_has_the_last_word(c):
    with GrowingCluster(o.dfs, master_options=SMALL, server_options=SLOW) as s:
        first, second = s.grow(2)
        s.fill([MIB] * 20, '000', f'dataNode={first.volume}')
        moved = sorted(map(volume_of, s.fill([MIB + 64 * KIB] * 3, '000', f'dataNode={second.volume}')))
        for volume in moved:
            c.equal('a move', s.tool('volume', 'move', volume, first.volume)[0], 0)
        s[0].restart()
        set_maintenance(second, 1)
        s.grow(3)
        c.ok('nothing moves while a server is in maintenance', rests(s))
        set_maintenance(second, 0)
        s.wait('an automatic balance', lambda: backfilling(s))
        c.ok('-cancel says what follows', 'dfs balance -auto on' in s.tool('balance', '-cancel')[1])
        s[0].restart()
        s.converge()
        c.ok('it does not start again', rests(s))
        status, said = s.tool('balance', '-apply', '-wait')
        c.ok('-apply', status == 0 and said.strip().endswith('The balance is complete.'), said)
        c.ok('the largest volumes have stayed', set(moved) <= set(first.dats()) and len(first.dats()) <= 5, first.dats())
        state = balance_state(s)
        c.equal('the state', (state['Automatic'], state['PinnedVolumes']), (True, 3))
        c.equal('a deletion', ask(s[0].master, '/col/delete?collection=c21', 'POST')[0], 204)
        s.wait('the pin of a deleted volume to end', lambda: time.sleep(1) or balance_state(s)['PinnedVolumes'] == 2,
               explain=lambda: str(balance_state(s)))
        c.equal('-unpin', (s.tool('balance', '-unpin')[0], balance_state(s)['PinnedVolumes']), (0, 0))
        c.equal('wrong uses', [s.tool('balance', *x)[0] for x in (['-auto=yes'], ['-auto=on', '-apply'], ['-auto=on', '-unpin'])], [2] * 3)
        c.equal('wrong requests', [ask(s[0].master, '/vol/balance?' + x, 'POST')[0] for x in ('auto=1', 'auto=on&cancel=true')], [406] * 2)


checks = Checks()
run_cases(checks, [a_rebuild_uses_every_disk, a_drain_reads_from_the_other_replicas, shards_are_rebuilt_on_every_disk,
                   a_new_cluster_balances_by_itself, a_small_gain_starts_no_balance, a_requested_balance_outlives_its_leader,
                   an_operator_has_the_last_word])
checks.done()
