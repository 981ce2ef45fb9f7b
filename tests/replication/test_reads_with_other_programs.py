#!/usr/bin/env python3
"""Tests which replica serves a read when SeaweedFS is its peer or its master, and that tools and image workers keep the mark of
a stale response.  Image workers confine themselves, so they cannot join the simulation.
scale: every
tier: quick"""
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import nodes_of
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.repair.reads import definite_response, drain, response
from kit.system import run, temp_dir, weed_binary

o = arguments(__doc__)
checks = Checks()
WEED = weed_binary()


def a_replica_beside_seaweedfs_needs_a_lease(c):
    """SeaweedFS cannot be asked whether the set has changed."""
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1s', '-pulseSeconds=5']) as s:
        away, weed = s.volume_nodes
        weed.become_weed(WEED)
        changed = s.up().put(b'old', query='count=2')
        later = changed + '_1'
        c.equal('with one it is sure', [definite_response(s, away, f) for f in (changed, later)], [b'old', 404])
        spare = s.converge().add_server().start()
        away.kill()
        s.wait('its replacement', lambda: set(s.full(volume_of(changed))) == {weed, spare})
        for fid in changed, later:
            s.wait('a write', lambda fid=fid: spare.write(fid, b'new') in (201, 204))
        s[0].kill()
        away.start()
        c.equal('without one it marks what it has', s.wait('a response', lambda: (x := response(away.volume, changed)) != 503 and x),
                ('stale', b'old'))
        c.equal('and the rest is no 404', response(away.volume, later), 503)
        s[0].start('-repairDelay=1h')
        c.equal('then it knows', [definite_response(s, v, f) for v in (away, spare) for f in (changed, later)], [b'new'] * 4)
        fids = [f'{volume_of(changed)},{key:x}0badc0de' for key in (0x1000, 0x1001)]  # the key chooses the member
        s.wait('relayed writes', lambda: all(away.write(fid, b'relayed') in (201, 204) for fid in fids))
        c.equal('they reach SeaweedFS, too', [weed.read(fid) for fid in fids], [b'relayed'] * 2)


def half_a_replica_is_hidden_from_seaweedfs(c):
    with ReplicaCluster(o.dfs, server_options=['-backgroundMBps=1']).up() as s:
        data = bytes(1 << 20)
        fids = s.put_together([data] * 24, '000')
        volume = volume_of(fids[-1])
        whole, = s.listed(volume)
        half, = set(s.servers()) - {whole}
        drain(s, whole)
        s.wait('the backfill', lambda: volume in half.dats())
        s[0].wipe().dfs, s[0].options = WEED, ['-peers=none', '-telemetry=false']
        half.kill()
        s.start().wait('both servers', lambda: len(nodes_of(s[0].master)) == 2 and half.sets().get(volume, {}).get('Role') == 'outside')
        c.ok('reads come from the whole replica', definite_response(s, half, fids[-1]) == data)
        c.equal('which alone is listed', [x['url'] for x in s[0].get(f'/dir/lookup?volumeId={volume}')['locations']], [whole.volume])
        c.equal('and takes writes', whole.write(fids[-1], b'new'), 201)


def no_tool_takes_a_stale_replica_as_current(c):
    gif = bytes.fromhex('474946383961 0200 0200 800000 000000ffffff 2c 00000000 0200 0200 00 02 02 8451 00 3b')  # 2 x 2 pixels
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1h']).up() as s:
        fid, directory = s.put(gif), pathlib.Path(temp_dir())
        away, stays = s.converge().servers()
        away.kill()
        s.wait('the delete', lambda: stays.delete(fid) in (202, 404))
        stays.kill()
        away.start()
        s.wait('a stale response', lambda: response(away.volume, fid) == ('stale', gif))
        mark, scaled = response(away.volume, fid + '.gif?width=1')
        c.equal('a scaled image keeps the mark', (mark, scaled[6:10]), ('stale', b'\1\0\1\0'))
        for words in ('download', f'-dir={directory}', fid), ('backup', f'{directory}/backup'), ('undo', fid):
            got = run([o.dfs, words[0], '-master=' + s[0].full, *words[1:]])
            c.ok(f'dfs {words[0]} fails', got[0] == 1, got)
        c.equal('nothing has saved the deleted file', [x for x in directory.rglob('*') if x.is_file() and gif in x.read_bytes()], [])
        stays.start()
        c.equal('it stays deleted', [definite_response(s, v, fid) for v in s.converge().servers()], [404, 404])
        c.equal('all end well', s.end(), {})


run_cases(checks, [a_replica_beside_seaweedfs_needs_a_lease, half_a_replica_is_hidden_from_seaweedfs,
                   no_tool_takes_a_stale_replica_as_current], 3)
checks.done()
