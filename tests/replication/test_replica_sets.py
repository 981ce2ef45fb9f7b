#!/usr/bin/env python3
"""Tests the masters' side of replica sets: members that leave and join, leases, lookups, deleted volumes, and lost Raft logs.
sim: yes
tier: gate"""
import concurrent.futures
import json
import os
import pathlib
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.system import free_port

o = arguments(__doc__)
checks = Checks()


def store(masters=1, servers=2):
    return ReplicaCluster(o.dfs, masters, servers, ['-repairDelay=1h']).up()


def members(s, fid, *servers):
    """Waits until they are the full members, and lookups say so."""
    s.wait(f'a set of {servers}', lambda: set(s.full(volume_of(fid))) == set(s.listed(volume_of(fid))) == set(servers))


def looked_up(master, fid):
    return ask(master.master, f'/dir/lookup?volumeId={volume_of(fid)}')[0]


def delete_without(s, fid, away, stays):
    away.kill()
    members(s, fid, stays)
    s.wait('the delete', lambda: stays.delete(fid) in (202, 404))


def a_stale_replica_is_listed_by_no_master(c):
    with store(3) as s:
        fid = s.put(b'x')
        a, b = s.converge().volume_nodes
        s.leader().restart()
        delete_without(s, fid, b, a)
        c.equal('it is expected back', s.sets()[volume_of(fid)]['Awaited'], [b.volume])
        a.kill()
        b.start()
        s.settled()
        s.wait('503 from all masters', lambda: {looked_up(n, fid) for n in s.nodes} == {503})
        c.ok('the last full member stays', s.holds(lambda: s.full(volume_of(fid)) == [a] and not s.listed(volume_of(fid)), 4))
        a.start()
        members(s, fid, a, b)
        c.equal('the delete has reached it', s.converge() and b.read(fid), 404)


def no_lease_without_a_majority(c):
    with store(3) as s:
        volume = volume_of(s.put(b'x'))
        followers = s.converge().followers()
        for n in followers:
            n.freeze()

        def leases():
            return any(v.sets().get(volume, {}).get('Leased') for v in s.volume_nodes)
        s.wait('the end of the leases', lambda: not leases())
        c.ok('none comes back', s.holds(lambda: not leases(), 1.5))
        followers[0].thaw()
        s.converge()


def a_silent_server_is_left(c):
    with store(servers=3) as s:
        fid = s.put(b'x')
        a, b = s.converge().full(volume_of(fid))
        b.freeze()
        c.ok('a write fails', a.write(fid, b'y') >= 500)
        members(s, fid, a)
        c.ok('new files go elsewhere', b not in s.full(volume_of(s.put(b'z'))))
        b.thaw()
        members(s, fid, a, b)
        s.wait('an overwrite', lambda: b.write(fid, b'w') == 201)


def a_directory_keeps_its_place_at_a_new_address(c):
    with store() as s:
        fid = s.put(b'x')
        a, b = s.converge().volume_nodes
        c.equal('it stops', b.end(), 0)
        members(s, fid, a)
        b.port, b.grpc = free_port(), free_port()
        b.volume = b.master = f'{b.host}:{b.port}'
        b.start()
        members(s, fid, a, b)
        s.wait('an overwrite', lambda: a.write(fid, b'y') == 201)
        c.equal('the peer has it', s.converge() and b.read(fid), b'y')


def the_only_replica_is_missed_and_may_be_carried(c):
    with store() as s:
        fid = s.put(b'x', '000')
        a, = s.wait('its set', lambda: s.full(volume_of(fid)))
        b, = set(s.volume_nodes) - {a}
        a.end()
        b.end()
        for path in pathlib.Path(a.data).glob(f'{volume_of(fid)}.*'):
            shutil.move(path, b.data)
        a.start()
        s.wait('404 for a volume that never was', lambda: looked_up(s.settled(), '999,01') == 404)
        c.equal('one that is missing is 503', [looked_up(s[0], fid), ask(s[0].master, '/' + fid)[0]], [503, 503])
        b.start()
        members(s, fid, b)
        s.wait('an overwrite', lambda: b.write(fid, b'y') == 201)


def a_deleted_collection_never_returns(c):
    with store() as s:
        a, b = s.volume_nodes
        gone = [s.put(b'x', '001', 'collection=p'), *(s.put(b'x', '000', f'collection={name}&dataNode={b.volume}') for name in 'pq')]
        kept = s.put(b'kept', '001', 'collection=r')
        s.wait('their sets', lambda: set(map(volume_of, gone)) <= set(s.sets()))
        b.freeze()
        with concurrent.futures.ThreadPoolExecutor() as pool:  # it goes while the first is deleted, and is away for the second
            first = pool.submit(ask, s[0].master, '/col/delete?collection=p')
            s.wait('the other to delete', lambda: volume_of(gone[0]) not in a.dats())
            b.kill()
        s.wait('its absence', lambda: not s.listed(volume_of(gone[2])))
        c.equal('deleted', [first.result()[0], ask(s[0].master, '/col/delete?collection=q')[0]], [204, 204])
        new = s.put(b'new', '000', 'collection=p')
        s[0].restart()
        b.start()
        s.wait('the end of its files', lambda: not set(map(volume_of, gone)) & set(b.dats()))
        s.wait('404', lambda: {looked_up(s[0], fid) for fid in gone} == {404})
        c.equal('others stay', s.converge() and [b.read(kept), a.read(new)], [b'kept', b'new'])


def the_newest_set_counts(c, log):
    with store() as s:
        fid = s.put(b'x')
        a, b = s.converge().volume_nodes
        master, backup = s[0], s[0].mdir + '.old'
        shutil.copytree(master.mdir, backup)
        if log == 'restored':  # a volume that the backup lacks gives it away
            newer = str(volume_of(s.put(b'y', '001', 'collection=newer')))
            s.wait('its number on disk', lambda: newer in pathlib.Path(b.data, 'dfs.cluster').read_text().split()[:2])
        delete_without(s, fid, b, a)
        generation = s.sets()[volume_of(fid)]['Generation']
        a.kill()
        master.lose_log()
        if log != 'lost':
            shutil.copytree(backup, master.mdir, dirs_exist_ok=True)
        master.start(*['-recover'] * (log == 'recovered'))
        b.start()
        s.wait('an unconfirmed set', lambda: s.sets().get(volume_of(fid), {}).get('Unsure'))
        c.ok('nobody goes out', s.holds(lambda: a in s.full(volume_of(fid)), 4))
        status, headers, _ = ask(b.volume, f'/{fid}?allowStale=true')
        c.ok('the old replica gives no plain response', status == 503 or 'x-dfs-stale' in map(str.lower, headers), status)
        a.start()
        s.wait('a sure set', lambda: s.sets()[volume_of(fid)]['Generation'] > generation + 1)
        members(s, fid, a, b)
        c.equal('the delete holds', s.converge() and [a.read(fid), b.read(fid)], [404, 404])


def response(server, fid):
    status, headers, _ = ask(server.volume, f'/{fid}?allowStale=true')
    return 'stale' if status == 200 and 'x-dfs-stale' in map(str.lower, headers) else status


def told(s, text):
    s.wait(f'"{text}" in the status', lambda: text in ' '.join(s.replica_status().get('Story') or []))


def accept(s, fid, server):
    told(s, f'dfs volume accept {volume_of(fid)} {server.volume}')
    s.wait('accept', lambda: ask(s[0].master, f'/vol/accept?volumeId={volume_of(fid)}&server={server.volume}&apply=true')[0] == 200)
    s.wait('a plain response', lambda: response(server, fid) == 200)


def agreed_file(s):
    fid = s.put(b'x')
    s.converge()
    last_ns = max(x.time_ns for x in s.volume_nodes[0].content(volume_of(fid)).values())
    s.wait('a cut behind it', lambda: all(int(v.sets()[volume_of(fid)]['AgreedNs']) >= last_ns for v in s.servers()))
    return fid


def around_a_backup(s, server):
    """Two files of one volume: the backup has only the first."""
    old = agreed_file(s)
    server.end()
    s.wait('that it is out', lambda: server not in s.full(volume_of(old)))
    shutil.copytree(server.data, server.data + '.old')
    server.start()
    members(s, old, *s.volume_nodes)
    return old, agreed_file(s.converge())


def restore(server):
    shutil.copytree(server.data + '.old', server.wipe().data, dirs_exist_ok=True)
    server.start()


def a_backup_does_not_count_alone(c, peer, way_out):
    with store() as s:
        a, b = s.volume_nodes
        old, new = around_a_backup(s, b)
        a.kill()
        if peer == 'awaited':
            members(s, old, b)
        restore(b)
        told(s, 'as after a restore from a backup')
        s.wait('a stale response', lambda: response(b, old) == 'stale')
        c.ok('the newer file is not denied', s.holds(lambda: response(b, new) == 503, 4))
        if way_out == 'accept':
            accept(s, old, b)
        a.start()
        members(s, old, a, b)
        c.equal('the peer gives it back', s.converge() and b.read(new), b'x')


def a_crash_is_no_backup(c):
    with store() as s:
        a, b = s.volume_nodes
        _, new = around_a_backup(s, b)
        a.kill()
        b.kill().start()
        members(s, new, b)
        c.ok('it responds alone', s.wait('a plain response', lambda: response(b, new) == 200))


def the_peer_of_an_unnoticed_backup_is_kept(c):
    with store() as s:
        a, b = s.volume_nodes
        old, _ = around_a_backup(s, b)
        s[0].kill()
        a.end()  # which saves its agreed cut
        restore(b)
        s[0].start('-repairDelay=1s')
        third = s.add_server()
        third.start()
        members(s, old, b, third)
        told(s.converge(), f'dfs node rm -force -master {s[0].master} {a.volume}')
        s.wait('that it is given up',
               lambda: s[0].get(f'/vol/drain?server={a.volume}&apply=true') and not s.sets()[volume_of(old)]['Awaited'])
        a.start()
        told(s, 'may come from a backup')
        c.ok('its files stay', volume_of(old) in a.dats())


def all_members_are_broken(c):
    with store() as s:
        first, second, _ = s.put_together([bytes(5000)] * 3)
        a, b = s.converge().volume_nodes
        s[0].kill()
        for server, size in (a, 7000), (b, 12000):
            server.end()
            os.truncate(server.dats()[volume_of(first)], size)
            server.start()
        s.wait('that both step down', lambda: all(v.sets().get(volume_of(first), {}).get('Role') == 'outside' for v in (a, b)))
        s.start().settled()
        told(s, 'no intact replica is up')
        s.wait('what they have', lambda: {response(a, first), response(b, first), response(b, second)} == {'stale'})
        c.ok('the rest is not denied', response(a, second) != 404)
        members(s, first, a, b)
        accept(s, second, b)


def a_released_cluster_gets_sets(c):
    fixture = pathlib.Path(__file__).parents[1] / 'fixtures/released/af654dc'
    files = json.loads((fixture / 'copies.json').read_text())
    with ReplicaCluster(o.dfs, 1, 2, ['-repairDelay=1h']) as s:
        a, b = s.volume_nodes
        for name, directory in (('m', s[0].mdir), ('v1', a.data), ('v2', b.data)):
            shutil.copytree(fixture / name, directory, dirs_exist_ok=True)
        s.up().wait('a set for each volume', lambda: set(s.sets()) == set(map(volume_of, files)))
        c.equal('managed where there are replicas', {x['Replication']: (x['Loose'], len(x['Full'])) for x in s.converge().sets().values()},
                {'000': (True, 1), '001': (False, 2)})
        c.equal('every file on every member', {fid: {v.read(fid) for v in s.full(volume_of(fid))} for fid in files},
                {fid: {text.encode() if text else 404} for fid, text in files.items()})
        c.ok('its log was read', 'damaged' not in s[0].log_text() and volume_of(s.put(b'x', '001', 'collection=new')) < 100)


run_cases(checks, [
    *((a_backup_does_not_count_alone, peer, way_out) for peer in ('full', 'awaited') for way_out in ('return', 'accept')),
    a_crash_is_no_backup, the_peer_of_an_unnoticed_backup_is_kept, all_members_are_broken,
    a_stale_replica_is_listed_by_no_master, *((the_newest_set_counts, log) for log in ('lost', 'recovered', 'restored')),
    a_silent_server_is_left, a_directory_keeps_its_place_at_a_new_address, the_only_replica_is_missed_and_may_be_carried,
    no_lease_without_a_majority, a_deleted_collection_never_returns, a_released_cluster_gets_sets], 17)
checks.done()
