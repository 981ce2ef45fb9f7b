#!/usr/bin/env python3
"""Tests each server's automatic vacuum and TTL expiry, and requested vacuums that run beside them.
scale: every
tier: quick
sim: yes"""
import concurrent.futures
import json
import os
import random
import re
import struct
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, get, split_fid, vacuum, volumes_of
from kit.clocks import WallClock
from kit.cluster import ReplicaCluster
from kit.dat import key_of, volume_of
from kit.grpc_client import MASTER, Peer
from kit.storage.small_server import SmallServer
from kit.system import preload, temp_dir

o = arguments(__doc__)
checks = Checks()
seed = seed_of('vacuum')
EACH_SECOND, SLOW = ['-vacuumIntervalSeconds=1', '-garbageThreshold=0.3'], ['-backgroundMBps=1']


def revision(server, volume_id):
    with open(server.dats()[volume_id], 'rb') as f:
        return int.from_bytes(f.read(6)[4:], 'big')


def delete(s, fid):
    s.wait('a delete', lambda: any(v.delete(fid) in (202, 404) for v in s.listed(volume_of(fid))))


def beside(fid, distance):
    """Another id in the same volume.  An assign may choose any volume."""
    return f'{volume_of(fid)},{key_of(fid) + distance:x}{fid[-8:]}'


def spoil(s, live_bytes, dead_bytes, replication='001', query=''):
    """(fid, data) of what stays in a volume with garbage."""
    data = random.Random(seed).randbytes(live_bytes)
    fid = s.put(data, replication, query)
    dead = beside(fid, 50)
    s.wait('a write', lambda: any(v.write(dead, bytes(dead_bytes)) in (201, 204) for v in s.listed(volume_of(fid))))
    delete(s, dead)
    return fid, data


def own(server):
    return server.status().get('Vacuum', {})


def tell_master(s, method):
    with Peer(f'{s[0].host}:{s[0].grpc}') as peer:
        peer.unary(MASTER + method)


def servers_go_on_without_a_leader_and_under_writes(c):
    with ReplicaCluster(o.dfs, master_options=EACH_SECOND, server_options=SLOW).up() as s:
        fid, data = spoil(s, 2_000_000, 2_000_000, '000')
        (server,), volume_id, files = s.listed(volume_of(fid)), volume_of(fid), {fid: data}
        s.wait('the policy', lambda: own(server).get('IntervalSeconds') == 1)
        s[0].kill()

        def write():
            new = beside(fid, 100 + len(files))
            files[new] = new.encode()
            assert server.write(new, files[new]) == 201
            return own(server).get('Vacuumed')
        s.wait('a vacuum', write)
        c.equal('all files are there', [f for f, want in files.items() if server.read(f) != want], [])
        c.ok('the garbage is gone', server.dats()[volume_id].stat().st_size < 3_000_000)
        c.ok('it kept to the budget', int(re.search(r'bytes copied in (\d+) ms', server.log_text())[1]) >= 1500)


def the_leader_says_whether_and_the_worst_goes_first(c):
    with ReplicaCluster(o.dfs, master_options=EACH_SECOND).up() as s:
        s.wait('the policy', lambda: all(own(v).get('IntervalSeconds') == 1 for v in s.servers()))
        tell_master(s, 'DisableVacuum')
        s.wait('the word', lambda: all(own(v).get('IntervalSeconds') == 0 for v in s.servers()))
        server = s.servers()[0]
        ids = [volume_of(spoil(s, 1000, dead, '000', f'collection=c{dead}&dataNode={server.volume}')[0]) for dead in (1000, 9000, 50)]
        time.sleep(2)
        c.equal('none is begun', [revision(server, i) for i in ids], [0, 0, 0])
        tell_master(s, 'EnableVacuum')
        s.wait('the leader to hear of two', lambda: len(s.ask_leader('/dir/status').get('Vacuum', {}).get('Results', [])) == 2)
        c.equal('their order', re.findall(r"_(\d+)' committed", server.log_text()), [str(ids[1]), str(ids[0])])
        c.ok('the master drove none', 'VacuumVolume' not in server.log_text())


def kept_tombstones_are_no_garbage(c):
    with ReplicaCluster(o.dfs, master_options=[*EACH_SECOND, '-garbageThreshold=0', '-repairDelay=1h']).up() as s:
        fid = s.put(b'x' * 1000)
        away, stays = s.converge().full(volume_of(fid))
        away.kill()
        delete(s, fid)
        s.wait('a vacuum', lambda: revision(stays, volume_of(fid)))
        time.sleep(2.5)
        c.equal('there is no second one', revision(stays, volume_of(fid)), 1)
        c.equal('the tombstone is all that is left', {r.deletes for r in dat.records(stays.dats()[volume_of(fid)])}, {True})
        away.start()
        s.converge()
        c.equal('the file stays deleted', [away.read(fid), stays.read(fid)], [404, 404])


def one_that_is_asked_for_does_not_wait_for_another_server(c):
    with ReplicaCluster(o.dfs, master_options=['-pulseSeconds=60']).up() as s, concurrent.futures.ThreadPoolExecutor() as pool:
        for stopped, other in (s.servers(), s.servers()[::-1]):
            ids = {v: volume_of(spoil(s, 10, 9000, '000', f'collection={v.name}&dataNode={v.volume}')[0]) for v in s.servers()}
            before = {v: revision(v, i) for v, i in ids.items()}
            stopped.freeze()
            asked = pool.submit(ask, s[0].master, '/vol/vacuum')
            s.wait('the other', lambda v=other, i=ids[other], was=before[other]: revision(v, i) > was)
            stopped.thaw()
            c.equal('then both are done', (asked.result()[0], revision(stopped, ids[stopped])), (200, before[stopped] + 1))


def one_of_the_server_gives_way_to_it(c):
    with ReplicaCluster(o.dfs, master_options=EACH_SECOND, server_options=SLOW).up() as s:
        fid, data = spoil(s, 2_000_000, 2_000_000, '000')
        server, = s.listed(volume_of(fid))
        s.wait('its own', lambda: own(server).get('Running') or revision(server, volume_of(fid)))
        c.equal('it is done when the response comes', (ask(s[0].master, '/vol/vacuum')[0], revision(server, volume_of(fid)) > 0), (200, True))
        c.equal('nothing has failed', [s[0].get('/dir/status')['Vacuum']['Failing'], server.get('/status')['Vacuum']['Failing']], [[], []])
        c.ok('the file is there', server.read(fid) == data)


def a_volume_whose_ttl_is_over_is_not_made_again(c):
    clock = WallClock()
    with ReplicaCluster(o.dfs, servers=3, master_options=['-repairDelay=3s'], env=clock.env).up() as s:
        fid = s.put(b'short', query='ttl=100m')
        volume_id = volume_of(fid)
        s.converge()

        def creations():
            return sum(v.log_text().count(f"volume {volume_id} of collection '' created in ") for v in s.servers())
        made = creations()
        clock.advance_to(105 * 60)
        s.wait('it to be named no more', lambda: not s.listed(volume_id))
        time.sleep(3)
        s.wait('it not to count as lost', lambda: s.replica_status().get('Unavailable') == 0)
        s.wait('its file to be gone', lambda: [v.read(fid) for v in s.servers()] == [404] * 3)
        clock.advance_to(115 * 60)
        s.wait('it to go', lambda: volume_id not in s.sets() and not any(volume_id in v.dats() for v in s.servers()))
        c.equal('nothing counts as lost', s.converge().replica_status()['Unavailable'], 0)
        c.ok('no copy was made', creations() == made > 0, f'{made} became {creations()}')


def every_ttl_unit_is_kept(c):
    s = SmallServer(o.dfs, ['-volume.max=40'])
    for n, unit in ((1, 'm'), (255, 'm'), (7, 'h'), (255, 'd'), (3, 'w'), (12, 'M'), (3, 'y'), (255, 'y')):
        status, _, body = get(f'http://{s.master}/dir/assign?ttl={n}{unit}')
        c.equal(f'ttl={n}{unit}', status, 200)
        v = volumes_of(s.volume).get(int(json.loads(body)['fid'].split(',')[0])) if status == 200 else None
        unit_number = {'m': 1, 'h': 2, 'd': 3, 'w': 4, 'M': 5, 'y': 6}[unit]
        c.ok(f'ttl={n}{unit} is kept exactly', v and v['Ttl'] == {'Count': n, 'Unit': unit_number}, v and v['Ttl'])
    for q, want in (('0', 200), ('0m', 406), ('256m', 406), ('-1m', 406), ('1x', 406), ('m', 406), ('1.5h', 406)):
        c.equal(f'ttl={q}: none, or refused', get(f'http://{s.master}/dir/assign?ttl={q}')[0], want)
    s.end()


def files_expire_with_their_ttl(c):
    folder = temp_dir()
    ahead = os.path.join(folder, 'ahead')
    with open(ahead, 'wb') as f:
        f.write(struct.pack('=q', 0))
    s = SmallServer(o.dfs, ['-volume.max=40'], directory=folder, env={'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': ahead})
    a = s.assign('ttl=1m')
    ask(a['url'], '/' + a['fid'], 'PUT', b'inherits')
    inherits = '/' + a['fid']
    a = s.assign('ttl=1m')
    ask(a['url'], '/' + a['fid'] + '?ttl=1m', 'PUT', b'named')
    named = '/' + a['fid']
    plain = s.put(b'stays')
    a = s.assign('ttl=1d')
    ask(a['url'], '/' + a['fid'], 'PUT', b'z' * 5000)
    day = '/' + a['fid']
    c.equal('before its time all is there', [s.status_of(p) for p in (inherits, named, plain)], [200] * 3)
    c.equal('delete in a volume with a ttl', s.status_of(day, method='DELETE'), 202)
    vacuum(s.master)
    c.ok('a vacuum frees it', s.volume_entry(day)['Size'] < 5000, s.volume_entry(day))

    with open(ahead, 'r+b') as f:
        f.write(struct.pack('=q', 62))
    c.equal('past their time they are 404', [s.status_of(p) for p in (inherits, named)], [404, 404])
    c.equal('nor can they be deleted', ask(s.volume, named, 'DELETE')[::2], (404, b'{"size":0}'))
    c.equal('others stay', s.status_of(plain), 200)
    vacuum(s.master)
    c.ok('a vacuum of expired files leaves the volume writable or gone',
         not (volumes_of(s.volume).get(int(split_fid(named)[0])) or {}).get('ReadOnly'))
    c.equal('SIGTERM', s.end(), 0)


run_cases(checks, [kept_tombstones_are_no_garbage, servers_go_on_without_a_leader_and_under_writes,
                   the_leader_says_whether_and_the_worst_goes_first, one_that_is_asked_for_does_not_wait_for_another_server,
                   one_of_the_server_gives_way_to_it, a_volume_whose_ttl_is_over_is_not_made_again, every_ttl_unit_is_kept,
                   files_expire_with_their_ttl], 7)
checks.done()
