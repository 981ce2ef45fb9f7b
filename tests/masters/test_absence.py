#!/usr/bin/env python3
"""A volume that the masters have not seen is not reported as absent while the Raft log says that it may exist.  With one volume server the
log has no replica sets, but it records the data directories.
it waits"""
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.system import run, temp_dir

NEVER_ASSIGNED = '4000000,01637037d6'


def lookup(s, fid):
    return ask(s[0].master, '/dir/lookup?volumeId=' + fid)[0]


def wait_for_warm_up(s):
    s.wait('the master to stop waiting for servers', lambda: lookup(s, NEVER_ASSIGNED) == 404)


def tool(s, *words):
    return run([s.dfs, *words, '-master=' + s.masters])


def the_only_server_is_late(c):
    with ReplicaCluster(o.dfs, servers=1).up(0) as s:
        server, fid = s.volume_nodes[0], s.put(b'x', '000', 'collection=photos')
        server.kill()
        s.wait('the master to notice', lambda: lookup(s, fid) != 200)
        c.equal('a lookup while it is down', lookup(s, fid), 503)
        s[0].restart()
        wait_for_warm_up(s)
        c.equal('a lookup at a master that has not seen it', lookup(s, fid), 503)
        c.equal('the deletion of its collection', ask(s[0].master, '/col/delete?collection=photos')[0], 503)
        c.equal('the description of its collection', ask(s[0].master, '/col/ls?collection=photos')[0], 503)
        c.ok('the list of volumes has a warning', 'missing from the list' in s[0].get('/vol/ls').get('Warning', ''))
        server.start()
        s.wait('the file', lambda: lookup(s, fid) == 200 and server.read(fid) == b'x')


def the_only_server_lacks_a_directory(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        server = s.volume_nodes[0]
        server.use_disks({temp_dir(): 'hdd', temp_dir(): 'ssd'})
        both = server.disks
        fid = s.up(0).put(b'x', '000', 'collection=photos&disk=ssd')
        s.put(b'y', '000', 'collection=photos')
        server.end()
        server.use_disks(dict(list(both.items())[:1]))
        s.up(0)
        wait_for_warm_up(s)
        c.equal('a lookup and a read', [lookup(s, fid), server.read(fid)], [503, 503])
        c.ok('a delete is not reported as done', (status := server.delete(fid)) >= 500, status)
        status, _, body = ask(s[0].master, '/col/delete?collection=photos')
        c.ok('nor is the deletion of the collection', status == 500 and b'missing' in body, body)
        s.wait('the operator to give the directory up', lambda: tool(s, 'cluster', 'repair', '-now')[0] == 0)
        s.wait('404', lambda: lookup(s, fid) == 404)


def the_only_replica_cannot_be_opened(c):
    with ReplicaCluster(o.dfs, servers=1).up(0) as s:
        server, fid = s.volume_nodes[0], s.put(b'x', '000')
        server.end()
        with pathlib.Path(server.dats()[volume_of(fid)]).open('r+b') as dat:
            dat.write(bytes(8))
        s.up(0)
        wait_for_warm_up(s)
        s.wait('a lookup to say that the volume is unavailable', lambda: lookup(s, fid) == 503)
        c.ok('a read fails, and not with 404', (status := server.read(fid)) >= 500, status)


def a_first_backup_misses_no_volume(c):
    """The backup starts while the master still waits for its servers, and has not counted the unavailable volumes."""
    with ReplicaCluster(o.dfs, servers=2, master_options=['-repairDelay=1h']).up() as s:
        volume_id = volume_of(s.put(b'x', '000'))
        owner, = s.wait('its set', lambda: s.full(volume_id))
        s[0].kill()
        owner.kill()
        s[0].start()
        s.wait('the other server', s[0].nodes)
        status, output = tool(s, 'backup', os.path.join(temp_dir(), 'backup'))
        c.ok('it fails', status == 1 and 'NOT complete' in output, output)


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [the_only_server_is_late, a_first_backup_misses_no_volume, the_only_server_lacks_a_directory,
                   the_only_replica_cannot_be_opened], 4)
checks.done()
