#!/usr/bin/env python3
"""Tests operators' mistakes with directories and clocks: nothing is lost, nothing waits in vain, and one line says what is wrong.
scale: every
sim: yes
tier: quick"""
import json
import os
import pathlib
import select
import shutil
import socket
import struct
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, ask
from kit.clocks import WallClock
from kit.cluster import ReplicaCluster
from kit.dat import records, volume_of
from kit.grpc_client import MASTER, VOLUME, Code, Peer, message
from kit.network import preloaded
from kit.system import preload, run
from kit.wait import eventually

o = arguments(__doc__)
NEVER = ['-repairDelay=1h']
YEAR_S = 365 * 86400


def is_told_once(c, s, text):
    s.wait(repr(text), lambda: text in str(s.ask_leader('/cluster/health').get('Findings')))
    c.ok(f'one line says {text!r}', s.holds(lambda: s[0].log_text().count(text) == 1, 0.5), s[0].log_text())


def finding(s, text):
    return s.wait(repr(text), lambda: next((str(f) for f in s.ask_leader('/cluster/health').get('Findings') or [] if text in str(f)), ''))


def a_backup_lacks_a_volume(c):
    with ReplicaCluster(o.dfs, master_options=NEVER).up() as s:
        server = s.volume_nodes[0]
        backup = shutil.copytree(server.freeze().data, server.data + '.old')
        server.thaw()
        fid = s.put(b'newer')
        s.converge()
        server.kill().data = backup
        s.start().converge()
        c.equal('it is made again at once', len(server.content(volume_of(fid))), 1)
        server.kill().dats()[volume_of(fid)].unlink()
        s.start().converge()
        c.equal('so is a .dat that was removed', len(server.content(volume_of(fid))), 1)


def no_volume_of_a_server_opens(c):
    with ReplicaCluster(o.dfs, master_options=NEVER).up() as s:
        fid, server = s.put(b'kept'), s.converge().volume_nodes[0]
        s[0].kill()
        server.kill().dats()[volume_of(fid)].write_bytes(b'')
        s.start().converge()
        c.equal('its replica is rebuilt, by a new leader too', len(server.content(volume_of(fid))), 1)
        c.ok('the status says why', 'no superblock' in str(s.replica_status()['History']), s.replica_status())
        text = run([o.dfs, 'cluster', 'status', f'-master={s[0].master},{s[0].master}'])[1]
        c.equal('a master that is named twice repeats no event', text.count('could not serve'), 1)


def a_dat_loses_its_last_tombstones(c):
    with ReplicaCluster(o.dfs, master_options=NEVER).up() as s:
        fids = gone, again = s.put_together([b'old'] * 2)
        server, volume = s.converge().volume_nodes[0], volume_of(gone)
        dat = server.dats()[volume]
        size = dat.stat().st_size
        for fid in fids:
            s.wait('a delete', lambda fid=fid: server.delete(fid) == 202)
        s.wait('a write', lambda: server.write(again, b'new') == 201)
        server.kill()
        os.truncate(dat, size)
        c.equal('the files of both say the same', s.start().converge().differences(volume), {})
        server.kill()
        dat.with_suffix('.idx').unlink()
        c.equal('a lost index brings nothing back', [v.read(f) for v in s.start().converge().servers() for f in fids], [404, b'new'] * 2)


def a_single_replica_is_doubled_by_hand(c):
    with ReplicaCluster(o.dfs, master_options=NEVER).up() as s:
        fid = s.put(b'old', '000')
        volume = volume_of(fid)
        first, = s.wait('its set', lambda: s.full(volume))
        second, = set(s.volume_nodes) - {first}
        s.wait('its mark', pathlib.Path(second.data, 'dfs.cluster').exists)  # otherwise the copy would count as another cluster's
        for file in pathlib.Path(first.data).glob(f'{volume}.*'):
            shutil.copy(file, second.data)
        s.wait('a write', lambda: first.write(fid, b'new') == 201)
        second.restart()
        c.ok('the way out is named', f'dfs volume accept {volume} {first.volume}' in finding(s, f'second replica on {second.volume}'))
        s.wait('accept', lambda: 'Story' in s.ask_leader(f'/vol/accept?volumeId={volume}&server={first.volume}&apply=true'))
        s.wait('the new file there', lambda: second.read(fid) == b'new')
        c.equal('and where it was', first.read(fid), b'new')


def a_volume_is_carried_to_another_directory(c):
    with ReplicaCluster(o.dfs, master_options=NEVER) as s:
        server = s.volume_nodes[0]
        directories = [pathlib.Path(server.data + x) for x in ('', '2')]
        directories[1].mkdir()
        server.data = ','.join(map(str, directories))
        files = f'{volume_of(s.up().put(b"carried"))}.*'
        s.converge()
        server.end()
        new, old = sorted(directories, key=lambda f: any(f.glob(files)))
        for file in list(old.glob(files)):
            file.rename(new / file.name)
        s.start().converge()
        c.equal('it counts where it lies', [*old.glob(files), *new.glob('*aside*')], [])


def a_directory_is_removed_under_its_server(c):
    with ReplicaCluster(o.dfs, servers=3, master_options=NEVER).up() as s:
        fid = s.put(b'kept')
        robbed = s.converge().full(volume_of(fid))[0]
        shutil.rmtree(robbed.freeze().data)
        robbed.thaw()
        s.wait('its OUT', lambda: robbed not in s.full(volume_of(fid)))
        c.equal('no replica is missing or too many', [v.read(fid) for v in s.converge().full(volume_of(fid))], [b'kept'] * 2)


def another_volume_is_put_in_its_place(c):
    with ReplicaCluster(o.dfs, master_options=NEVER).up() as s:
        fid, other = (s.put(b'ours', query=f'collection={name}') for name in 'ab')
        wrong, right = s.converge().servers()
        s.wait('a later file of that key', lambda: wrong.write(f'{volume_of(other)},{fid.split(",")[1][:-8]}0badc0de', b'theirs') == 201)
        ours = right.content(volume_of(fid))

        def swap():
            for file in pathlib.Path(wrong.data).glob('b_*'):
                shutil.copy(file, file.with_stem(f'a_{volume_of(fid)}'))
        for stop in wrong.end, wrong.kill:  # it returns to be backfilled, or as a full member
            stop()
            swap()
            s.start().converge()
            c.equal('both have ours', [v.content(volume_of(fid)) for v in s.servers()], [ours] * 2)
        c.equal('the other is kept', len(list(pathlib.Path(wrong.data).glob('a_*aside*dat'))), 2)
        s[0].kill()
        s.end()
        swap()
        wrong.start()
        right.start()
        wrong.wait_loaded()
        right.wait_loaded()
        c.ok('the conflict is logged', eventually(lambda: any('has a different volume with this id' in v.last_log_text() for v in s.servers())))
        c.equal('nobody can tell, so nothing is changed', right.content(volume_of(fid)), ours)
        c.ok('and the file is not denied', wrong.read(fid) in (b'ours', 503), wrong.read(fid))


def a_twin_and_a_wrong_clock(c):
    with ReplicaCluster(o.dfs, master_options=NEVER).up() as s:
        first, second = s.volume_nodes
        fid = s.put(b'kept')
        twin = s.converge().add_server()
        shutil.copy(pathlib.Path(first.data, 'vol_dir.uuid'), twin.data)
        twin.start()
        is_told_once(c, s, f'{first.volume} also has the uuid')
        twin.kill()
        clock = pathlib.Path(second.directory, 'clock')
        clock.write_bytes(struct.pack('q', 3600))
        second.env = preloaded(second, preload('shift_clock'), SHIFT_CLOCK=str(clock))
        second.restart()
        is_told_once(c, s, f'The clock of {second.volume}')
        c.equal('the file', [v.read(fid) for v in s.converge().servers()], [b'kept'] * 2)
        first.end()
        s.wait('a delete that it misses', lambda: second.delete(f'{volume_of(fid)},10000badc0de') == 404)
        s.wait('its OUT', lambda: s.full(volume_of(fid)) == [second])
        second.end()
        said = s.wait('advice', lambda: 'dfs volume accept' in (x := s.command('status')[1]) and x)
        c.ok('a volume with an older replica is not to be written off', f'accept {volume_of(fid)} {first.volume}' in said, said)


def no_named_address_is_dialled(c):
    """The calls that fetch a volume or a file are in seaweedfs/test_shell.py."""
    with ReplicaCluster(o.dfs, master_options=NEVER).up() as s, socket.create_server(('127.0.0.1', 0)) as ear:
        fid, port = s.put(b'kept'), ear.getsockname()[1]
        server, volume, url = s.converge().volume_nodes[0], volume_of(fid), f'127.0.0.1:{port}'
        named = f'{url}.{port}'
        pings = [{1: named, 2: kind} for kind in ('master', 'volumeServer', 'filer')]
        with Peer(f'{server.host}:{server.grpc}') as v, Peer(f'{s[0].host}:{s[0].grpc}') as m:
            c.equal('Ping', {peer.code(service + 'Ping', message(x)) for peer, service in ((v, VOLUME), (m, MASTER)) for x in pings},
                    {Code.INVALID_ARGUMENT})
            c.equal('a call of a peer', v.code('/dfs_pb.Sister/Buckets', message({1: url, 2: volume, 3: s.sets()[volume]['Generation']})),
                    Code.FAILED_PRECONDITION)
            for call, request in (('Assign', {1: 1, 7: url}), ('VolumeGrow', {1: 1, 7: url}), ('RaftAddServer', {1: url, 2: named}),
                                  ('RaftLeadershipTransfer', {1: url, 2: named})):
                c.ok(call, m.code(MASTER + call, message(request)) not in (Code.OK, Code.UNIMPLEMENTED))
        for path in (f'/dir/assign?dataNode={url}', f'/vol/grow?count=1&dataNode={url}', f'/vol/drain?server={url}&apply=true',
                     f'/vol/accept?volumeId={volume}&server={url}&apply=true'):
            c.ok(path, ask(s[0].master, path)[0] >= 400)
        c.equal('Host, and a volume that is elsewhere', ask(server.volume, '/999,01aabbccdd', headers={'Host': url})[0], 404)
        manifest = json.dumps({'size': 4, 'chunks': [{'fid': f'http://{url}/{fid}', 'offset': 0, 'size': 4}]}).encode()
        c.ok('a chunk', ask(server.volume, f'/{fid}?cm=true', 'PUT', manifest, BINARY)[0] >= 400 or server.read(fid) >= 400)
        c.equal('nobody has come', select.select([ear], [], [], 0)[0], [])


def days_ahead(server, volume_id):
    """Of the latest record in its replica."""
    return max(0, max(r.time_ns for r in records(server.dats()[volume_id])) - time.time_ns()) // (86400 * 10**9)


def a_request_sets_no_clock_years_ahead(c):
    with ReplicaCluster(o.dfs, master_options=NEVER).up() as s:
        fid = s.put(b'old')
        first = s.converge().volume_nodes[0]
        path = f'/{fid}?type=replicate&relayed=true&ts_ns={time.time_ns() + 20 * YEAR_S * 10**9}'
        for method, body in ('PUT', b'late'), ('DELETE', None):
            status, _, said = ask(first.volume, path, method, body, BINARY)
            c.equal(f'{method} is rejected', (status, b'over a year ahead' in said), (400, True))
        s.wait('a write', lambda: first.write(fid, b'new') == 201)
        c.equal('which has the time of day', [days_ahead(v, volume_of(fid)) for v in s.servers()], [0, 0])


def a_clock_years_ahead_spoils_no_peer(c):
    with ReplicaCluster(o.dfs, master_options=NEVER) as s:
        intact, wrong = s.volume_nodes
        clock = WallClock(wrong)
        fid = s.up().put(b'kept')
        s.converge()
        clock.set(2 * YEAR_S)
        for through in wrong, intact:
            s.wait('a write', lambda v=through: v.write(fid, v.name.encode()) == 201)
        c.equal('both keep their time', [days_ahead(v, volume_of(fid)) for v in s.servers()], [0, 0])
        s.end()
        wrong.start().wait_loaded()  # without a master that tells it the time
        s.start()
        finding(s, f'The clock of {wrong.volume}')
        c.equal('the peer keeps its time', days_ahead(intact, volume_of(fid)), 0)
        clock.set(0)
        s.wait('a write, once the clock is set', lambda: intact.write(fid, b'new') == 201)
        c.equal('both have it', [(v.read(fid), days_ahead(v, volume_of(fid))) for v in s.converge().servers()], [(b'new', 0)] * 2)


def all_clocks_were_years_ahead(c):
    with ReplicaCluster(o.dfs, master_options=NEVER) as s:
        clock = pathlib.Path(s[0].directory, 'clock')
        clock.write_bytes(struct.pack('q', 2 * YEAR_S))
        for v in s.volume_nodes:
            v.env = preloaded(v, preload('shift_clock'), SHIFT_CLOCK=str(clock))
        fid = s.up().put(b'kept')
        s.end()
        clock.write_bytes(struct.pack('q', 0))
        c.ok('the way out is named', '.ckp' in finding(s.start(), 'over a year ahead'))
        c.ok('new files go elsewhere', volume_of(s.put(b'new')) != volume_of(fid))
        s.end()
        for v in s.volume_nodes:
            v.dats()[volume_of(fid)].with_suffix('.ckp').unlink()
        s.start().wait('a write', lambda: s.volume_nodes[0].write(fid, b'new') == 201)
        c.equal('and it works', [v.read(fid) for v in s.converge().servers()], [b'new'] * 2)


checks = Checks()
run_cases(checks, [a_backup_lacks_a_volume, no_volume_of_a_server_opens, a_volume_is_carried_to_another_directory,
                   another_volume_is_put_in_its_place, a_directory_is_removed_under_its_server, a_twin_and_a_wrong_clock,
                   a_request_sets_no_clock_years_ahead, a_clock_years_ahead_spoils_no_peer, all_clocks_were_years_ahead,
                   a_dat_loses_its_last_tombstones, a_single_replica_is_doubled_by_hand, no_named_address_is_dialled], at_once=3)
checks.done()
