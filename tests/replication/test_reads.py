#!/usr/bin/env python3
"""Tests which replica serves a read: without masters, without peers, after it has left its set, and after its volume has moved.
scale: every
sim: yes
tier: quick"""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import statistics
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, ask
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.repair.reads import definite_response, drain, response
from kit.system import free_port, run, small_disk

o = arguments(__doc__)
checks = Checks()
NO_REPAIR = ['-repairDelay=1h']


def lose_masters(s):
    s[0].kill()
    s.wait('the end of the leases', lambda: not any(x['Leased'] for v in s.servers() for x in v.sets().values()))


def all_goes_on_without_masters(c):
    with ReplicaCluster(o.dfs, master_options=NO_REPAIR).up() as s:
        fid, first, second = (s.put(b'old') for _ in range(3))
        a, b = s.converge().servers()
        lose_masters(s)
        for gone, data in (first, b'new'), (second, b'after a restart'):
            s.wait('an overwrite', lambda data=data: a.write(fid, data) in (201, 204))
            s.wait('a delete', lambda gone=gone: b.delete(gone) in (202, 404))
            c.equal(f'{data}', [definite_response(s, v, f) for v in (a, b) for f in (fid, gone)], [data, 404] * 2)
            pathlib.Path(a.kill().data, 'dfs.sets').unlink()
            pathlib.Path(b.kill().data, 'dfs.sets.2').write_bytes(b'torn')
            a.start()
            b.start()
        c.equal('both serve again', [definite_response(s, v, fid) for v in (a, b)], [data] * 2)
        c.equal('all end well', s.end(), {})


def a_silent_peer_leaves_doubt(c):
    with ReplicaCluster(o.dfs, master_options=NO_REPAIR) as s:
        (a, b), public = s.volume_nodes, free_port()
        a.options.append(f'-port.public={public}')
        fid, (unwritten, _) = s.up().put(b'chunk'), s.assign()
        whole, home = s.assign('000', f'dataNode={a.volume}')
        manifest = json.dumps({'size': 5, 'chunks': [{'fid': fid, 'offset': 0, 'size': 5}]}).encode()
        s.wait('a manifest', lambda: ask(home.volume, f'/{whole}?cm=true', 'PUT', manifest, BINARY)[0] in (201, 204))
        lose_masters(s.converge())
        b.freeze()
        c.equal('what is there is marked', [response(a.volume, fid), response(f'{a.host}:{public}', fid), response(a.volume, fid, 'HEAD')],
                [('stale', b'chunk'), ('stale', b'chunk'), ('stale', b'')])
        c.equal('the rest is no 404', [response(a.volume, unwritten, m) for m in ('GET', 'HEAD')], [503, 503])
        c.equal('a stale chunk makes no unmarked file', response(a.volume, whole), 503)
        took = []
        for _ in range(15):
            began = time.monotonic()
            response(a.volume, fid)
            took.append(time.monotonic() - began)
        c.ok('most reads do not wait for the peer', statistics.median(took) < 0.9, took)
        b.thaw()
        c.equal('the doubt ends', [definite_response(s, a, f) for f in (fid, unwritten, whole)], [b'chunk', 404, b'chunk'])
        c.equal('all end well', s.end(), {})


def a_read_that_may_be_stale_waits_and_fails(c):
    with ReplicaCluster(o.dfs, servers=3, master_options=NO_REPAIR).up() as s, concurrent.futures.ThreadPoolExecutor(8) as pool:
        def strictly(server, fid, method='GET'):
            return pool.submit(response, server.volume, fid, method, allows_stale=False)
        changed, gone = s.put_together([b'old', b'gone'])
        away, stays = s.converge().listed(volume_of(changed))
        third, = set(s.volume_nodes) - {away, stays}
        single = s.put(b'single', '000', f'dataNode={away.volume}')
        c.equal('the third server knows the replicas', definite_response(s, third, changed), b'old')
        away.kill()
        s.wait('the delete', lambda: stays.delete(gone) in (202, 404))
        s[0].kill()
        stays.kill()
        away.start()
        c.equal('a single replica needs no master', definite_response(s, away, single), b'single')
        s.wait('the old data, on request', lambda: response(away.volume, gone) == ('stale', b'gone'))
        began = time.monotonic()
        reads = [strictly(away, gone), strictly(away, changed, 'HEAD'), strictly(away, gone + '?proxied=true'), strictly(third, gone)]
        c.equal('otherwise the reads fail', [x.result() for x in reads], [503] * 4)
        c.ok('after a wait', time.monotonic() - began > 9)
        c.ok('and name the parameter', b'allowStale=true' in ask(away.volume, '/' + gone)[2])

        away.options.append('-allowStale')
        away.restart()
        s.wait('the old data, by the option', lambda: strictly(away, gone).result() == ('stale', b'gone'))
        reads = [strictly(away, gone + '?allowStale=false'), strictly(third, gone)]
        c.equal('neither a request nor another server has to follow it', [x.result() for x in reads], [503] * 2)
        away.options.remove('-allowStale')
        waiting = strictly(away, gone + '?allowStale=false')
        s.holds(lambda: True, 1)
        c.equal('a waiting read does not hinder a stop', (away.end(), waiting.result() in (0, 503)), (0, True))

        s.start().converge()
        c.equal('the delete holds', [definite_response(s, v, gone) for v in s.volume_nodes], [404] * 3)
        lose_masters(s)
        stays.freeze()
        s.wait('the doubt', lambda: response(away.volume, changed) == ('stale', b'old'))
        began, waiting = time.monotonic(), strictly(away, changed)
        s.holds(lambda: True, 2)
        stays.thaw()
        is_in_time = time.monotonic() - began < 5  # not on a very slow machine
        c.ok('a read waits for the end of the doubt', waiting.result() == b'old' or not is_in_time)
        c.equal('all end well', s.end(), {})


def a_replica_that_went_out_forwards(c):
    with ReplicaCluster(o.dfs, master_options=NO_REPAIR).up() as s:
        kept, gone = s.put_together([b'kept', b'gone'])
        away, stays = s.converge().servers()
        away.freeze()
        s.wait('the delete', lambda: stays.delete(gone) in (202, 404))
        s[0].kill()
        away.thaw()
        c.equal('its lease is over when it wakes', [definite_response(s, away, f) for f in (gone, kept)], [404, b'kept'])
        s.wait('the new set', lambda: away.sets()[volume_of(kept)]['Role'] == 'outside')
        c.equal('a relayed read goes no further', response(away.volume, kept + '?proxied=true'), 503)
        stays.kill()
        c.equal('alone it marks what it has', response(away.volume, kept), ('stale', b'kept'))
        for file in pathlib.Path(away.kill().data).glob('dfs.sets*'):
            file.unlink()
        away.start()
        c.equal('also when its sets are lost', s.wait('a response', lambda: (x := response(away.volume, kept)) != 503 and x),
                ('stale', b'kept'))
        s.start().converge()
        c.equal('it is a member again', (len(s.full(volume_of(kept))), definite_response(s, away, gone)), (2, 404))
        c.equal('an orderly stop', away.end(), 0)
        s.wait('its OUT', lambda: s.full(volume_of(kept)) == [stays])
        c.equal('all end well', s.end(), {})


def a_volume_that_moves_is_never_missing(c):
    with ReplicaCluster(o.dfs, servers=3, server_options=['-asideHours=0.0005']).up() as s:
        fid, gone = s.put_together([b'moves'] * 2, '000', f'collection=c&dataNode={s.volume_nodes[0].volume}')
        old, = s.listed(volume_of(fid))
        seen = {definite_response(s, v, fid) for v in s.servers()}
        c.equal('a delete where it is not is no 404', {v.delete(gone) for v in s.servers() if v is not old}, {500})
        drain(s, old)
        s.wait('the move', lambda: seen.add(old.read(fid)) or not old.dats())
        c.equal('old lookups find it', {definite_response(s, v, fid) for v in s.servers()} | seen - {503}, {b'moves'})
        second, = s.listed(volume_of(fid))
        new, = set(s.servers()) - {old, second}
        drain(s, second)
        s.wait('a second move', lambda: s.listed(volume_of(fid)) == [new])
        s.wait('a delete through the first server', lambda: old.delete(gone) and new.read(gone) == 404)
        s.wait('the removal', lambda: not list(pathlib.Path(old.data).glob('c_*')))
        c.ok('the old replica was quarantined first', 'is quarantined' in old.log_text())
        s.converge()
        new.kill()
        s.wait('the master to miss it', lambda: not s.listed(volume_of(fid)))
        c.equal('a volume whose server is away is no 404', [v.read(fid) for v in s.servers()], [503, 503])
        c.equal('one that never was is', definite_response(s, old, '999,01637037d6'), 404)
        s.wait('the same for a delete', lambda: old.delete('999,01637037d6') == 404)
        s.start().converge()
        s.wait('the deletion', lambda: ask(s[0].master, '/col/delete?collection=c') and not new.dats())
        c.equal('and one that was deleted', [definite_response(s, v, fid) for v in s.servers()], [404] * 3)
        c.equal('all end well', s.end(), {})


def a_new_master_outranks_an_old_lookup(c):
    """The server last saw the volume on two others.  The new master names fewer, but that is not because some have yet to report."""
    with ReplicaCluster(o.dfs, servers=4).up() as s:
        def command(*words):
            return run([o.dfs, *words, '-master=' + s.masters])[0] == 0
        volume_id = volume_of(fid := s.put(b'moves', '001', 'collection=c'))
        old = s.converge().listed(volume_id)
        reader, new = (v for v in s.servers() if v not in old)
        c.equal('it is proxied', definite_response(s, reader, fid), b'moves')
        s.wait('the policy', lambda: command('collection', 'set', 'c', '-replication=000'))
        s.wait('a single replica', lambda: len(s.full(volume_id)) == 1)
        s.wait('the move', lambda: command('volume', 'move', str(volume_id), s.converge().full(volume_id)[0].volume, new.volume))
        s.wait('the removal', lambda: not any(volume_id in v.dats() for v in old))
        s[0].restart()
        s.settled()
        s.converge().wait('the lookup', lambda: s.listed(volume_id) == [new])
        c.equal('it is proxied to its new server', reader.read(fid), b'moves')


def a_full_disk_takes_a_new_set(c):
    with small_disk('16m') as disk, ReplicaCluster(o.dfs, master_options=NO_REPAIR) as s:
        full, other = s.volume_nodes
        full.data = disk
        kept, gone = s.up().put_together([b'kept', b'gone'])
        s.converge()
        with contextlib.suppress(OSError):
            pathlib.Path(disk, 'filler').write_bytes(bytes(16 << 20))
        other.end()
        s.wait('the delete', lambda: full.delete(gone) in (202, 404))
        s[0].kill()
        full.restart()
        c.equal('it knows that it is the only member', [definite_response(s, full, f) for f in (kept, gone)], [b'kept', 404])


run_cases(checks, [all_goes_on_without_masters, a_silent_peer_leaves_doubt, a_read_that_may_be_stale_waits_and_fails,
                   a_replica_that_went_out_forwards, a_volume_that_moves_is_never_missing, a_new_master_outranks_an_old_lookup,
                   a_full_disk_takes_a_new_set])
checks.done()
