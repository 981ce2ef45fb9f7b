#!/usr/bin/env python3
"""Replicas are rebuilt, moved and quarantined without an operator.  Also tests drain, balance and accept, and what the status reports.
scale: every
sim: yes
tier: gate"""
import json
import os
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, metric
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.repair.planner import NEVER, SOON, check_files, fill, one_volume, told
from kit.system import run

o = arguments(__doc__)


def dfs(s, command, *words):
    return run([o.dfs, *command.split(), '-master=' + s.masters, *map(str, words)])


def five_servers_and_nobody_looks(c):
    with ReplicaCluster(o.dfs, servers=5, master_options=SOON, server_options=['-scrubDays=0.00002']).up() as s:
        killed, wiped, corrupt, *intact = s.volume_nodes
        files = fill(s, 2, '002', f'dataNode={killed.volume}') | fill(s, 2, '002', f'dataNode={wiped.volume}')

        def volume_with_an_intact_peer():
            files.update(new := fill(s, 1, '002', f'dataNode={corrupt.volume}'))
            volume = volume_of(next(iter(new)))
            return set(s.converge().full(volume)) & set(intact) and volume
        volume = s.wait('a volume that outlives all three', volume_with_an_intact_peer)
        killed.kill()
        wiped.wipe().start()
        for record in list(dat.records(corrupt.dats()[volume]))[:2]:
            dat.flip_bit(corrupt.dats()[volume], record)
        told(s, f'{corrupt.volume} repaired 2 corrupt records')
        check_files(c, s, files, 3)
        told(s, f'{wiped.volume} lost a directory')
        status, said = told(s, 'volumes are fully replicated')
        for text in f'{killed.volume} went', f'{wiped.volume} lost a directory', 'missing replica', 'No data is lost':
            c.ok(f'the status says {text}', status == 0 and text in said, said)
        c.ok('and so does the page', b'lost a directory' in ask(s.leader().master, '/')[2])
        had = len(killed.dats())
        killed.start()
        s.wait('its replicas to be quarantined', lambda: not killed.dats())
        told(s, f'{killed.volume} quarantined {had} replicas')
        s.wait('and kept', lambda: len(killed.status()['SetAside']) == had)
        killed.wipe().start()
        told(s, f'{killed.volume} lost a directory whose replicas, if any, had been replaced')


def a_server_is_waited_for_but_not_a_lost_directory(c):
    with ReplicaCluster(o.dfs, servers=3, master_options=NEVER).up() as s:
        files, volume = one_volume(s)
        s.full(volume)[0].wipe().start()
        told(s, 'missing replica')
        told(s, 'lost a directory')
        check_files(c, s, files, 2)
        away = s.full(volume)[0].kill()
        status, said = told(s, 'dfs cluster repair -now')
        c.ok('it needs nobody', status == 0 and f'on {away.volume} has been offline since' in said, said)
        c.ok('the metric', metric(s.leader().master, 'SeaweedFS_master_under_replicated_volumes', {'rp': '001'}))
        c.ok('nothing is copied', s.holds(lambda: sum(volume in v.dats() for v in s.servers()) == 1, 1))
        c.equal('repair, and repair -now', [s.command('repair')[0], s.command('repair', '-now')[0]], [2, 0])
        check_files(c, s, files, 2)


def the_last_replicas_go_first_and_two_at_a_time(c):
    with ReplicaCluster(o.dfs, servers=3, master_options=NEVER).up() as s:
        away = s.volume_nodes[0]
        three, two = fill(s, 4, '002', count=1), fill(s, 1, '001', f'dataNode={away.volume}')
        s.converge().add_server().start()
        s.settled()
        away.end()
        s.wait('it to be out', lambda: not any(away.volume in x['Full'] for x in s.sets().values()))
        before, at_once = len(s[0].log_text()), set()
        s.command('repair', '-now')

        def all_made():
            at_once.add(sum(len(x['Filling']) for x in s.sets().values() if x['Replication'] == '002'))
            return s.replica_status()['Settled']
        s.wait('the repair', all_made)
        first = re.search(r'volume (\d+) at \S+ is being backfilled', s[0].log_text()[before:])
        c.equal('the first', s.sets()[int(first[1])]['Replication'], '001')
        c.ok('two at a time', max(at_once) <= 2, at_once)
        check_files(c, s, three, 3)
        check_files(c, s, two, 2)


def a_rack_loses_power(c):
    with ReplicaCluster(o.dfs, servers=['r1', 'r1', 'r2', 'r3'], master_options=['-repairDelay=4s']).up() as s:
        rack = s.volume_nodes[:2]
        two, urgent = one_volume(s, '010', f'dataNode={rack[0].volume}')
        three, retrying = one_volume(s, '020', f'dataNode={rack[1].volume}')
        spare = s.add_server('r4').start()
        s.settled()
        for v in rack:
            v.kill()
        s.wait('the last replica to get a peer', lambda: len(set(s.full(urgent)) - set(rack)) == 2)
        c.equal('the mass-failure guard needs an operator', told(s, '2 servers went down together')[0], 3)
        c.ok('the other volume waits', retrying not in spare.dats())
        s.command('repair', '-now')
        check_files(c, s, two, 2)
        check_files(c, s, three, 3)


def replicas_go_where_they_belong(c):
    with ReplicaCluster(o.dfs, servers=['r1', 'r2'], master_options=SOON).up() as s:
        files, volume = one_volume(s, '010')
        s.volume_nodes[1].rack = 'r1'
        s.volume_nodes[1].restart()
        c.equal('without a second rack', told(s, 'replication 010 needs 1 server, 1 more in other racks')[0], 3)
        s.add_server('r3').start()
        check_files(c, s, files, 2)
        c.equal('racks', sorted(v.rack for v in s.full(volume)), ['r1', 'r3'])
        other_host = s.add_server('r3', '127.0.0.2').start()
        s.wait('a replica on another host', lambda: other_host in s.full(volume))
        check_files(c, s, files, 2)
        c.ok('which stays', other_host in s.full(volume))


def a_drain_outlives_its_leader(c):
    with ReplicaCluster(o.dfs, masters=3, servers=2, master_options=NEVER).up() as s:
        leaves = s.volume_nodes[0]
        pairs, singles = fill(s, 3), fill(s, 1, '000', f'dataNode={leaves.volume}')
        status, said = dfs(s.converge(), 'volume drain', leaves.volume)
        c.ok('rejected with what is missing', status == 1 and 'needs 2 servers in one rack' in said, said)
        c.equal('no such server, and no address', [dfs(s, 'volume drain', x)[0] for x in (s[0].master, 'a b')], [1, 2])
        s.add_server().start()
        s.wait('the drain', lambda: dfs(s, 'volume drain', '-wait=false', leaves.volume)[0] == 0)
        s.leader().kill()
        pairs |= fill(s, 1)
        told(s, f'{leaves.volume} is drained and may be stopped')
        status, said = dfs(s, 'volume drain', leaves.volume)
        c.ok('the command says so, and it is empty', status == 0 and 'may be stopped' in said and not leaves.dats(), said)
        check_files(c, s, pairs, 2)
        check_files(c, s, singles, 1)
        c.equal('cancel', dfs(s, 'volume drain', leaves.volume, '-cancel')[0], 0)
        c.equal('it takes data again', s.assign('000', f'dataNode={leaves.volume}')[1], leaves)


def a_balance_goes_by_bytes(c):
    with ReplicaCluster(o.dfs, servers=2).up() as s:
        heavy, light = s.volume_nodes
        files = {s.put(data, '000', f'collection=big{i}&dataNode={heavy.volume}'): data for i, data in enumerate([b'x' * 500000] * 2)}
        files |= fill(s, 4, '000', f'dataNode={light.volume}', 1)

        def moves():
            return [(m['From'], m['To']) for m in json.loads(dfs(s, 'balance', '-json')[1])['Moves']]
        s.wait('one move, to the server with more volumes', lambda: moves() == [(heavy.volume, light.volume)])
        before = set(heavy.dats())
        c.ok('a dry run moves nothing', s.holds(lambda: not before & set(light.dats()), 0.5))
        s.wait('the balance', lambda: 'Started: ' in dfs(s, 'balance', '-apply')[1])
        check_files(c, s, files, 1)
        c.equal('volumes moved', len(before - set(heavy.dats())), 1)
        s.wait('nothing more to move', lambda: not moves())


def an_old_replica_is_accepted(c):
    with ReplicaCluster(o.dfs, servers=2, master_options=NEVER).up() as s:
        old, lost = s.volume_nodes
        files, volume = one_volume(s)
        single = one_volume(s, '000', f'dataNode={lost.volume}')[1]
        c.equal('a volume that is there is not written off', dfs(s, 'volume accept', single, 'none')[0], 1)
        old.end()
        s.wait('a delete that it misses', lambda: lost.delete(f'{volume},10000badc0de') == 404)
        s.wait('one member', lambda: s.full(volume) == [lost])
        lost.end()
        told(s, 'which is offline. Start that server.')
        lost.wipe().start()
        old.start()
        told(s, 'which has lost the directory')
        status, said = told(s, f'continue with an older replica: dfs volume accept {volume} {old.volume}')
        c.ok('the status promises nothing', status == 3 and 'No data is lost' not in said, said)
        status, said = dfs(s, 'volume accept', volume, old.volume, '-dryRun')
        c.ok('a dry run warns', status == 0 and 'may be back' in said and s.full(volume) == [lost], said)
        c.equal('what is not there', [dfs(s, 'volume accept', *x)[0] for x in ((999, old.volume), (volume, lost.volume), ('x', 'none'))],
                [1, 1, 2])
        c.equal('accept, write off', [dfs(s, 'volume accept', *x)[0] for x in ((volume, old.volume), (single, 'none'))], [0, 0])
        s.wait('a second replica', lambda: len(s.full(volume)) == 2)
        c.equal('the files', {fid: s.wait('a read', lambda f=fid: (r := lost.read(f)) != 503 and r) for fid in files}, files)
        c.ok('the history', 'accepted by an operator' in told(s, 'wrote off')[1])


def a_target_that_fails_is_given_up(c):
    with ReplicaCluster(o.dfs, servers=2, master_options=SOON).up() as s:
        files, volume = one_volume(s)
        bad = s.add_server().start()
        s.settled()
        os.mkdir(os.path.join(bad.data, s.volume_nodes[0].dats()[volume].name))
        s.volume_nodes[0].end()
        told(s, f'{bad.volume} failed')
        good = s.add_server().start()
        check_files(c, s, files, 2)
        c.ok('the other one has it', good in s.full(volume))


checks = Checks()
run_cases(checks, [five_servers_and_nobody_looks, a_server_is_waited_for_but_not_a_lost_directory, a_rack_loses_power,
                   replicas_go_where_they_belong, a_drain_outlives_its_leader, a_balance_goes_by_bytes, an_old_replica_is_accepted,
                   a_target_that_fails_is_given_up, the_last_replicas_go_first_and_two_at_a_time])
checks.done()
