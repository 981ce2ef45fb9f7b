#!/usr/bin/env python3
"""Two volume servers with the same data directory, one of them on a clone: the one with the newer writes is registered.
sim: yes
tier: quick"""
import os
import pathlib
import shutil
import struct
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, current, nodes_of
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.network import preloaded
from kit.system import preload

o = arguments(__doc__)
checks = Checks()
SHIFT_CLOCK = preload('shift_clock')


def clone_of(s, original):
    """Taken while the original runs; not started."""
    clone = s.add_server()
    shutil.copytree(original.data, clone.data, ignore=shutil.ignore_patterns('*.tmp'), dirs_exist_ok=True)  # those come and go
    return clone


def is_registered(s, server):
    return [server.volume in nodes_of(master.master) for master in s.awake()]


def has_lost(s, server, fid):
    """Waits until it knows: then it marks its responses."""
    s.wait(f'that {server} has lost', lambda: not any(is_registered(s, server))
           and 'x-dfs-stale' in map(str.lower, ask(server.volume, f'/{fid}?proxied=true&allowStale=true')[1]))


def a_rejected_clone_never_takes_over(c, masters, how):
    with ReplicaCluster(o.dfs, masters, 1).up() as s:
        original, = s.volume_nodes
        old = s.put(b'old', '000')
        clone = clone_of(s, original).start()
        has_lost(s, clone, old)
        new = s.put(b'new', '000')
        c.ok('the clone does not deny the newer file', current(clone.volume, new) != 404)
        c.ok('and takes no write', clone.write(old, b'lost') >= 500)
        getattr(original, how)()
        s.leader().restart()
        s.leader()
        c.ok('it stays out while the original is away', s.holds(lambda: not any(is_registered(s, clone)), 5))
        original.start()
        s.wait('the original', lambda: all(is_registered(s, original)) and s.listed(volume_of(new)) == [original])
        c.equal('which has both files', [s.wait('a read', lambda f=f: current(original.volume, f)) for f in (old, new)], [b'old', b'new'])


def the_newer_one_wins_although_it_registers_later(c, masters, replication, change):
    with ReplicaCluster(o.dfs, masters, 1 + int(replication[2]), ['-repairDelay=1h']).up() as s:
        original = s.volume_nodes[0]
        old, fid = s.put(b'old', replication), s.put(b'first', replication)
        clone = clone_of(s, original)
        s.wait('the change', lambda: original.delete(fid) in (202, 404) if change == 'delete' else original.write(fid, b'second') in (201, 204))
        for server in s.servers():
            server.end()
        for master in s.nodes:
            master.restart()
        clone.start()
        s.wait('the clone', lambda: all(is_registered(s, clone)))
        original.start()
        s.wait('the original', lambda: all(is_registered(s, original)))
        has_lost(s, clone, old)
        s.start()
        c.equal('the change holds', s.wait('a read', lambda: current(original.volume, fid)), 404 if change == 'delete' else b'second')
        s.wait('the lookup', lambda: set(s.listed(volume_of(fid))) == set(s.volume_nodes) - {clone})


def a_clone_that_has_caught_up_does_not_win(c, volume):
    """The newest write is in a replicated volume, so the clone gets it from the peer.  It cannot get the unreplicated file."""
    with ReplicaCluster(o.dfs, 1, 2, ['-repairDelay=1h']).up() as s:
        original = s.volume_nodes[0]
        here = f'dataNode={original.volume}'
        old, shared = s.put(b'old', '000', here), s.put(b'first', '001')
        clone = clone_of(s.converge(), original)
        new = s.put(b'new', '000', here + ('&collection=later' if volume == 'a new volume' else ''))
        s.wait('an overwrite', lambda: original.write(shared, b'second') in (201, 204))
        s.converge()
        original.end()
        clone.start()
        s.wait('that the clone has caught up', lambda: clone in s.listed(volume_of(shared)) and b'second' in
               [r.data for r in clone.content(volume_of(shared)).values()])
        original.start()
        has_lost(s, clone, old)
        c.equal('the original serves the newer file', s.wait('a read', lambda: current(original.volume, new)), b'new')


def a_clock_that_was_set_back_does_not_decide(c):
    with ReplicaCluster(o.dfs, 1, 1) as s:
        original, = s.volume_nodes
        ahead_s = pathlib.Path(original.directory, 'clock')
        ahead_s.write_bytes(struct.pack('q', 0))
        original.env = preloaded(original, SHIFT_CLOCK, SHIFT_CLOCK=str(ahead_s))
        old = s.up().put(b'old', '000')
        ahead_s.write_bytes(struct.pack('q', 3600))
        s.put(b'from the future', '000', 'collection=ahead')
        original.end()
        clone, original.env = clone_of(s, original), None
        original.start()
        s.wait('an overwrite', lambda: original.write(old, b'new') in (201, 204))
        original.end()
        clone.start()
        s.wait('the clone', lambda: s.listed(volume_of(old)) == [clone])
        original.start()
        has_lost(s, clone, old)
        c.equal('the overwrite holds', s.wait('a read', lambda: current(original.volume, old)), b'new')


def the_operator_keeps_the_clone(c, way):
    with ReplicaCluster(o.dfs, 1, 1).up() as s:
        original, = s.volume_nodes
        fid = s.put(b'x', '000')
        clone = clone_of(s, original).start()
        has_lost(s, clone, fid)
        original.wipe()
        (original if way == 'the original returns empty' else clone.kill()).start()
        s.wait('the clone', lambda: s.listed(volume_of(fid)) == [clone])
        c.equal('it serves', s.wait('a read', lambda: current(clone.volume, fid)), b'x')
        s.wait('a write', lambda: clone.write(fid, b'y') in (201, 204))


def a_directory_that_moves_is_no_clone(c):
    """The stream from its old address is still open, as after a power failure."""
    with ReplicaCluster(o.dfs, 1, 1).up() as s:
        old, = s.volume_nodes
        fid = s.put(b'x', '000')
        moved = clone_of(s, old.freeze()).start()
        s.wait('the new address', lambda: s.listed(volume_of(fid)) == [moved])
        c.equal('it serves', s.wait('a read', lambda: current(moved.volume, fid)), b'x')


run_cases(checks, [
    (a_rejected_clone_never_takes_over, 1, 'end'), (a_rejected_clone_never_takes_over, 3, 'kill'),
    (the_newer_one_wins_although_it_registers_later, 1, '000', 'overwrite'),
    (the_newer_one_wins_although_it_registers_later, 3, '000', 'delete'),
    (the_newer_one_wins_although_it_registers_later, 1, '001', 'delete'),
    *((a_clone_that_has_caught_up_does_not_win, volume) for volume in ('an old volume', 'a new volume')),
    a_clock_that_was_set_back_does_not_decide,
    *((the_operator_keeps_the_clone, way) for way in ('the original returns empty', 'it is restarted')),
    a_directory_that_moves_is_no_clone], 8)
checks.done()
