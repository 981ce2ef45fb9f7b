#!/usr/bin/env python3
"""Servers that stop one after the other, return without their directories, or are suspended: which replicas still count.
sim: yes"""
import concurrent.futures
import os
import pathlib
import select
import socket
import struct
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, ask, current, json_of, raw
from kit.clocks import WallClock
from kit.cluster import Cluster, ReplicaCluster
from kit.dat import records, volume_of
from kit.grpc_client import VOLUME, Peer, message
from kit.network import preloaded
from kit.node import empty_directory
from kit.system import preload

o = arguments(__doc__)
checks = Checks()
SHIFT_CLOCK = preload('shift_clock')
NO_REPAIR = ['-repairDelay=1h']


def read(s, server, fid):
    return s.wait(f'a current response of {server}', lambda: current(server.volume, fid))


def stop(s, server, fid, how):
    """Waits until the leader has acted on it."""
    getattr(server, how)()
    s.wait(f'that {server} is expected back', lambda: server.volume in s.sets()[volume_of(fid)]['Awaited'])


def in_sync(s, fid):
    x = s.sets()[volume_of(fid)]
    return set(map(s.at, x.get('InSync') or x['Full']))


def only_the_first_to_stop_returns(c, replicas, how):
    """With a majority, the overwrite would succeed and make the first replica stale."""
    with ReplicaCluster(o.dfs, 1, replicas, [*NO_REPAIR, '-minReplicas=all']).up() as s:
        fid = s.put(b'x', f'00{replicas - 1}')
        *earlier, last = s.converge().volume_nodes
        for server in earlier:
            stop(s, server, fid, how)
            c.equal('an overwrite is rejected', last.write(fid, b'y'), 500)
        c.equal('none has missed a write', in_sync(s, fid), set(s.volume_nodes))
        getattr(last, how)()
        s.wait('advice to start any of them', lambda: 'has missed no write either' in s.command('status')[1])
        s[0].restart()
        first = earlier[0].start()
        c.equal('it serves', read(s, first, fid), b'x')
        s.wait('a lookup', lambda: s.listed(volume_of(fid)) == [first])
        s.wait('a delete', lambda: first.delete(fid) in (202, 404))
        s.start().converge()
        c.equal('the others catch up', [read(s, v, fid) for v in s.volume_nodes], [404] * replicas)


def a_replica_that_missed_a_delete_does_not_count(c, how):
    with ReplicaCluster(o.dfs, 1, 3, NO_REPAIR) as s:
        first, second, last = s.volume_nodes
        fid = s.up().put(b'x', '002')
        stop(s.converge(), first, fid, how)
        s.wait('the delete', lambda: last.delete(fid) in (202, 404))
        stop(s, second, fid, how)
        c.equal('who counts', in_sync(s, fid), {second, last})
        getattr(last, how)()
        first.start()
        s.settled()
        c.ok('alone it has no current response', s.holds(lambda: not current(first.volume, fid) and not s.listed(volume_of(fid)), 4))
        back = second.start()
        c.equal('the delete holds', [read(s, v, fid) for v in (back, first)], [404, 404])


def a_deleted_volume_does_not_return_with_a_stopped_replica(c):
    with ReplicaCluster(o.dfs, 1, 2, NO_REPAIR).up() as s:
        fid = s.put(b'x')
        first, last = s.converge().volume_nodes
        stop(s, first, fid, 'end')
        with Peer(f'{last.host}:{last.grpc}') as peer:
            peer.unary(VOLUME + 'VolumeDelete', message({1: volume_of(fid)}))
        s.wait('the end of the set', lambda: volume_of(fid) not in s.sets())
        first.start()
        c.ok('its replica is quarantined', s.wait('its removal', lambda: volume_of(fid) not in first.dats()))


def a_replica_that_missed_an_admin_request_does_not_count(c, method, how):
    """After a kill the request comes before the leader has noticed."""
    with ReplicaCluster(o.dfs, 1, 2, NO_REPAIR).up() as s:
        fid = s.put(b'x')
        first, last = s.converge().volume_nodes
        path = last.dats()[volume_of(fid)]
        record, = records(path)
        blob = path.read_bytes()[record.offset:]
        fields = {'WriteNeedleBlob': {2: record.key + 1, 3: len(record.body), 4: blob}, 'VolumeConfigure': {2: '010'},
                  'VolumeMarkReadonly': {2: 1}}[method]
        with Peer(f'{last.host}:{last.grpc}') as peer:
            getattr(first, how)()
            peer.unary(VOLUME + method, message({1: volume_of(fid), **fields}))
        c.ok('it is no longer in sync', s.wait('its OUT', lambda: in_sync(s, fid) == {last}))


def deletes_do_not_call_a_stopped_server(c):
    """Its host may be switched off, and each call would time out.  Here a socket at its address accepts nothing."""
    with ReplicaCluster(o.dfs, 1, 2, NO_REPAIR).up() as s:
        fids = [s.put(b'x', '001', f'collection=c{i}') for i in range(12)]
        first, last = s.converge().volume_nodes
        stop(s, first, fids[0], 'end')
        s.wait('that the peer knows', lambda: b'is less than' in ask(last.volume, '/' + fids[0], 'PUT', b'y', BINARY)[2])
        with socket.create_server((first.host, first.port)) as silent, concurrent.futures.ThreadPoolExecutor(len(fids)) as pool:
            c.equal('all succeed at once', list(pool.map(last.delete, fids)), [202] * len(fids))
            c.equal('connections to the stopped server', select.select([silent], [], [], 0)[0], [])
        first.start()
        c.equal('it catches up', [read(s, first, fid) for fid in fids], [404] * len(fids))


def a_volume_expires_while_a_replica_is_stopped(c, replicas):
    with ReplicaCluster(o.dfs, 1, replicas, NO_REPAIR) as s:
        clock = WallClock(*s.everybody())
        fid = s.up().put(b'x', f'00{replicas - 1}', 'ttl=1m')
        first = s.converge().volume_nodes[0]
        stop(s, first, fid, 'end')
        clock.advance_to(300)
        s.wait('the end of the set', lambda: volume_of(fid) not in s.sets())
        first.start()
        c.ok('its replica goes too', s.wait('its removal', lambda: volume_of(fid) not in first.dats()))
        s.converge()


def a_dropped_collection_does_not_return_with_a_stopped_replica(c):
    with ReplicaCluster(o.dfs, 1, 2, NO_REPAIR).up() as s:
        fid = s.put(b'x', '001', 'collection=dropped')
        first, last = s.converge().volume_nodes
        stop(s, first, fid, 'end')
        c.equal('it is dropped', ask(s[0].master, '/col/delete?collection=dropped')[0], 204)
        last.end()
        s[0].restart()
        first.start()
        s.wait('its removal', lambda: current(first.volume, fid) == b'x' or volume_of(fid) not in first.dats())
        c.ok('the file is not served', current(first.volume, fid) != b'x')


def a_drop_that_fails_is_listed_among_the_tasks(c):
    with ReplicaCluster(o.dfs, 1, 2, NO_REPAIR).up() as s:
        fid = s.put(b'x', '001', 'collection=dropped')
        first, _ = s.converge().volume_nodes
        stop(s, first, fid, 'end')
        c.equal('it is dropped', ask(s[0].master, '/col/delete?collection=dropped')[0], 204)
        protected = first.dats()[volume_of(fid)]
        protected.chmod(0o444)
        first.start()
        task, = s.wait('two failures', lambda: [t for t in first.tasks() if t['State'] == 'failed' and t['Failures'] > 1])
        c.equal('its kind and volume', (task['Kind'], task['Volume']), ('drop', volume_of(fid)))
        c.equal('a task without a volume names none', {t.get('Volume') for t in first.tasks() if t['Kind'] == 'purge-quarantine'}, {None})
        c.ok('it has a reason and a next attempt', task['LastError'] and task['NextAttemptMs'] <= 1000)
        s.wait('the text for a timeout to show it', lambda: task['LastError'] in s.describe_tasks())
        protected.chmod(0o644)
        s.wait('its end', lambda: not first.dats() and all(t['Kind'] != 'drop' for t in first.tasks()))


def no_delete_passes_a_stopped_replica_without_the_masters(c):
    with ReplicaCluster(o.dfs, 1, 2, NO_REPAIR).up() as s:
        fid = s.put(b'x')
        first, last = s.converge().volume_nodes
        stop(s, first, fid, 'end')
        s[0].kill()
        c.equal('the delete is rejected', last.delete(fid), 500)
        s.wait('stale reads, since the other may have gone on', lambda: not current(last.volume, fid))
        last.kill()
        s[0].start()
        c.equal('the other counts', read(s, first.start(), fid), b'x')


def nodes_stop_in_turn(c, replication, away):
    """`dfs server`: the masters stop with the volume servers."""
    with Cluster(o.dfs, 3, 'server', NO_REPAIR) as s:
        s.start().settled()

        def put(collection):
            a = json_of(ask(s[0].master, f'/dir/assign?replication={replication}&collection={collection}')[2])
            return 'fid' in a and ask(a['url'], '/' + a['fid'], 'PUT', b'x', BINARY)[0] == 201 and a['fid']

        def served(fid):
            locations = s.awake()[0].get(f'/dir/lookup?volumeId={volume_of(fid)}').get('locations') or []
            return any(current(x['url'], fid) == b'x' for x in locations)
        fids = [s.wait('a write', lambda i=i: put(f'c{i}')) for i in range(3)]
        s.wait('convergence', lambda: s.leader().get('/cluster/status').get('Copies', {}).get('Settled'))
        s[0].end()
        s.wait('that it is expected back', lambda: all(s[0].volume not in x['Full'] for x in s.leader().get('/vol/sets')['Sets']))
        c.equal('the others stop', [s[1].end(), s[2].end()], [0, 0])
        for node in set(s.nodes) - {s[away]}:
            node.start()
        c.ok('every file is served', s.wait('the files', lambda: all(map(served, fids))))


def a_wiped_server_is_not_waited_for(c, wiped, recover):
    with ReplicaCluster(o.dfs, 1, 3, NO_REPAIR).up() as s:
        fid = s.put(b'x', '002')
        for server in s.converge().volume_nodes[:wiped]:
            server.wipe()
        if recover:
            s[0].restart('-recover')
            s.wait('an unconfirmed set', lambda: s.sets()[volume_of(fid)].get('Unsure'))
        s.start().wait('three replicas', lambda: all(volume_of(fid) in v.made_dats() for v in s.volume_nodes))
        c.equal('all have the file', [v.read(fid) for v in s.converge().full(volume_of(fid))], [b'x'] * 3)


def a_wiped_disk_is_not_waited_for(c, recover):
    with ReplicaCluster(o.dfs, 1, 2, NO_REPAIR) as s:
        server, second = s.volume_nodes[0], pathlib.Path(s.volume_nodes[0].data + '.2')
        second.mkdir()
        server.options.append(f'-dir={server.data},{second}')
        s.up()
        fids = [s.put(b'x', '001', f'collection=c{i}') for i in range(4)]
        s.converge()
        c.ok('both disks have volumes', server.dats() and list(second.glob('*.dat')))
        empty_directory(server.kill().data)
        if recover:
            s[0].restart('-recover')
        server.start()
        s.wait('all replicas', lambda: len(server.made_dats()) + len(list(second.glob('*.dat'))) == len(fids))
        c.equal('all have the files', [v.read(f) for f in fids for v in s.converge().full(volume_of(f))], [b'x'] * 8)


def three_that_may_degrade(s):
    """Returns the id of a file whose servers have all heard that a majority is enough."""
    fid = s.put(b'x', '002')
    s.converge().volume_nodes[2].end()
    for server in s.volume_nodes[:2]:
        s.wait('a degraded write', lambda server=server: server.write(fid, b'y') == 201)
    s.start().wait('the backfill', lambda: len(s.full(volume_of(fid))) == 3)
    s.converge()
    return fid


def a_wiped_server_counts_once(c):
    with ReplicaCluster(o.dfs, 1, 3, NO_REPAIR).up().with_majority() as s:
        fid, counts = three_that_may_degrade(s), set()
        primary, _, wiped = s.volume_nodes
        generation = s.sets()[volume_of(fid)]['Generation']
        wiped.kill()
        wiped.wipe()
        wiped.start()

        def is_replaced():
            counts.add(int(ask(primary.volume, '/' + fid, 'POST', b'z', BINARY)[1].get('x-dfs-replicas', 0)))
            x = s.sets()[volume_of(fid)]
            return x['Generation'] >= generation + 3 and len(x['Full']) == 3  # OUT, FILL and IN
        s.wait('a replica in the new directory', is_replaced)
        c.ok('no response counts more replicas than there are servers', max(counts) <= 3)


def a_wiped_server_does_not_forward_to_itself(c):
    """A peer's write makes it fetch the set, in which the directory that it has lost is still a member with its address."""
    with ReplicaCluster(o.dfs, 1, 3, NO_REPAIR).up().with_majority() as s:
        fid = three_that_may_degrade(s)
        primary, _, wiped = s.volume_nodes
        wiped.kill()
        wiped.wipe()
        wiped.start('-minFreeSpace=100')  # so that it gets no new replica, and with it no newer set
        s.wait('a write without it', lambda: primary.write(fid, b'z') == 201)
        for key in range(0x70, 0x73):  # the key chooses among the three members
            status, _, body = ask(wiped.volume, f'/{volume_of(fid)},{key:02x}00000001', 'DELETE')
            c.ok(f'the delete of key {key:x} is not sent to its own address', f'[{wiped.volume}]' not in body.decode(), (status, body))


def a_waiting_put_ends_with_its_client(c):
    with ReplicaCluster(o.dfs, 1, 3, NO_REPAIR).up().with_majority() as s:
        fid = three_that_may_degrade(s)
        s[0].freeze()  # so the put waits for an OUT that cannot come
        s.volume_nodes[2].kill()
        put = f'POST /{fid} HTTP/1.1\r\nHost: a\r\nContent-Type: application/octet-stream\r\nContent-Length: 1\r\n\r\nz'.encode()
        c.ok('it is not repeated',
             s.wait('its end', lambda: 'the client closed' in str(raw(s.volume_nodes[0].volume, put, half_close=True))))


def a_queued_put_ends_with_its_client(c):
    """Its client may have written the file again elsewhere, while the put waited behind another write to that file."""
    with ReplicaCluster(o.dfs, 1, 3, NO_REPAIR).up().with_majority() as s:
        fid, primary = three_that_may_degrade(s), s.volume_nodes[0]
        put = f'POST /{fid} HTTP/1.1\r\nHost: a\r\nContent-Type: application/octet-stream\r\nContent-Length: 9\r\n\r\n'.encode()
        dat = pathlib.Path(primary.dats()[volume_of(fid)])
        s[0].freeze()
        s.volume_nodes[2].kill()

        def ends_unstored(data):
            first = threading.Thread(target=primary.write, args=(fid, b'before ' + data))
            first.start()
            s.wait('the first put', lambda: b'before ' + data in dat.read_bytes() or not first.is_alive())
            said = raw(primary.volume, put + data[::-1], half_close=True)
            first.join()
            return 'the client closed' in str(said) and data[::-1] not in dat.read_bytes()
        c.ok('it is never stored', s.wait('its end', lambda: ends_unstored(os.urandom(9))))


def a_lease_ends_during_a_suspend(c):
    with ReplicaCluster(o.dfs, 1, 2, NO_REPAIR) as s:
        sleeper, awake = s.volume_nodes
        seconds = pathlib.Path(sleeper.data + '.suspended')
        seconds.write_bytes(bytes(8))
        sleeper.env = preloaded(sleeper, SHIFT_CLOCK, SUSPENDED_FOR=str(seconds))
        fid = s.up().put(b'x')
        s.converge()
        began = time.monotonic()
        sleeper.freeze()
        s.wait('the delete', lambda: awake.delete(fid) in (202, 404))
        s[0].kill()
        with seconds.open('r+b') as f:
            f.write(struct.pack('q', int(time.monotonic() - began) + 1))
        sleeper.thaw()
        c.ok('the deleted file is not served as current', current(sleeper.volume, fid) != b'x')


run_cases(checks, [
    *((only_the_first_to_stop_returns, replicas, how) for replicas in (2, 3) for how in ('end', 'kill')),
    *((a_replica_that_missed_a_delete_does_not_count, how) for how in ('kill', 'end')),
    no_delete_passes_a_stopped_replica_without_the_masters, a_deleted_volume_does_not_return_with_a_stopped_replica,
    *((a_replica_that_missed_an_admin_request_does_not_count, method, how)
      for method, how in (('WriteNeedleBlob', 'end'), ('VolumeConfigure', 'end'), ('VolumeMarkReadonly', 'kill'))),
    deletes_do_not_call_a_stopped_server, a_dropped_collection_does_not_return_with_a_stopped_replica,
    a_drop_that_fails_is_listed_among_the_tasks,
    *((a_volume_expires_while_a_replica_is_stopped, replicas) for replicas in (2, 3)),
    (nodes_stop_in_turn, '002', 2), (nodes_stop_in_turn, '001', 2), (nodes_stop_in_turn, '001', 1),
    (a_wiped_server_is_not_waited_for, 2, True), (a_wiped_server_is_not_waited_for, 1, False),
    (a_wiped_disk_is_not_waited_for, True), (a_wiped_disk_is_not_waited_for, False),
    a_wiped_server_counts_once, a_wiped_server_does_not_forward_to_itself,
    a_waiting_put_ends_with_its_client, a_queued_put_ends_with_its_client, a_lease_ends_during_a_suspend], 9)
checks.done()
