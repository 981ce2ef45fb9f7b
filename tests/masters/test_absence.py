#!/usr/bin/env python3
"""A volume that the masters have not seen is not reported as absent while the Raft log says that it may exist.  With one volume server the
log of release 0.8.0 has no replica sets, but it records the data directories.  When the log is lost, the directories know
their number.
sim: yes"""
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.release import RELEASE_0_8_0, released_program
from kit.system import run, temp_dir

NEVER_ASSIGNED = '4000000,01637037d6'


def lookup(s, fid):
    return ask(s[0].master, '/dir/lookup?volumeId=' + fid)[0]


def wait_for_warm_up(s):
    s.wait('the master to stop waiting for servers', lambda: lookup(s, NEVER_ASSIGNED) == 404)


def tool(s, *words):
    return run([s.dfs, *words, '-master=' + s.masters])


def missing_directories(s):
    return [f for f in s.ask_leader('/cluster/health').get('Findings', []) if f['Kind'] == 'folder_gone' and not f['Server']]


def remove_collection(s, name):
    return ask(s[0].master, '/col/delete?collection=' + name)[0]


def lose_the_log(s):
    """Returns a file on the second server, which stays down, and one of a removed volume."""
    first, late = s.up().volume_nodes
    s.put(b'y', '000', f'collection=photos&dataNode={first.volume}')
    fid, removed = s.put(b'x', '000', f'collection=photos&dataNode={late.volume}'), s.put(b'z', '000', 'collection=removed')
    s.wait('the removal', lambda: remove_collection(s, 'removed') == 204)
    paths = [path for v in s.volume_nodes for path in v.directories()]
    s.wait('the number of directories to be stored',
           lambda: all(pathlib.Path(path, 'dfs.cluster').read_text().split()[3:4] == [str(len(paths))] for path in paths))
    s.end()
    s[0].lose_log().start()
    first.start()
    s.wait('the finding', lambda: missing_directories(s))
    return fid, removed


def a_server_is_late_after_a_lost_log(c):
    """No replica set names the late server, and a new server must not pass for it."""
    with ReplicaCluster(o.dfs, servers=2) as s:
        fid, removed = lose_the_log(s)
        first, late = s.volume_nodes
        s.add_server().start()
        wait_for_warm_up(s)
        c.equal('a lookup and a read', [lookup(s, fid), first.read(fid)], [503, 503])
        c.ok('a delete is not reported as done', (status := first.delete(fid)) >= 500, status)
        c.equal('nor is the removal of its collection', remove_collection(s, 'photos'), 500)
        status, output = tool(s, 'backup', os.path.join(temp_dir(), 'backup'))
        c.ok('a backup fails', status == 1 and 'NOT complete' in output, output)
        late.start()
        s.wait('the file', lambda: lookup(s, fid) == 200 and late.read(fid) == b'x')
        s.wait('404 for the removed volume', lambda: lookup(s, removed) == 404 and not missing_directories(s))


def a_server_is_given_up_after_a_lost_log(c):
    with ReplicaCluster(o.dfs, servers=2) as s:
        fid, _ = lose_the_log(s)
        s[0].restart()
        wait_for_warm_up(s)
        s.wait('the finding after a restart', lambda: missing_directories(s))
        c.equal('a lookup', lookup(s, fid), 503)
        c.ok('the operator gives it up', 'declared lost' in (said := tool(s, 'cluster', 'repair', '-now')[1]), said)
        s.wait('404', lambda: lookup(s, fid) == 404 and not missing_directories(s))


def a_placeholder_does_not_pass_for_a_late_server(c):
    with ReplicaCluster(o.dfs, servers=2) as s:
        first, spare = s.volume_nodes[0], temp_dir()
        first.use_disks({temp_dir(): 'hdd', spare: 'ssd'})
        fid, _ = lose_the_log(s)
        s.add_server().start()
        s.wait('the sets', s.sets)
        s.wait('the release', lambda: run([o.dfs, 'disk', 'replace', first.volume, spare, '-wait=false'])[0] == 0)
        s.wait('the master to see it', lambda: 'missing' in tool(s, 'disk', 'ls')[1])
        s.put(b'x', '001', 'collection=later')  # its set needs the server's placeholder in the log
        first.restart()
        s.converge()
        wait_for_warm_up(s)
        c.ok('the late server is still waited for', s.holds(lambda: lookup(s, fid) == 503, 2))


def a_lost_directory_without_volumes_can_be_given_up(c):
    """Until then it prevents the adoption of shards.  So does a placeholder that release 0.2.0 has entered in the log."""
    def gives_up():
        return 'declared lost' in tool(s, 'cluster', 'repair', '-now')[1]

    with ReplicaCluster(o.dfs, servers=2) as s:
        server = s.volume_nodes[0]
        server.use_disks({temp_dir(): 'hdd', temp_dir(): 'ssd'})
        s.up().put(b'x', '001', 'disk=hdd')
        s.converge()
        server.end()
        server.use_disks(dict(list(server.disks.items())[:1]))
        server.start()
        s.converge()
        s.wait('the operator to give it up', gives_up)
        s.wait('the log to record that', lambda: not gives_up())
        s.add_server().start()
        s.settled()
        server.end()
        s.wait('the loss of the server', lambda: server.volume not in s[0].nodes())
        for option in '-wait=false', '-cancel':
            s.wait(f'a drain with {option}', lambda option=option: tool(s, 'volume', 'drain', server.volume, option)[0] == 0)
        server.start()
        s.converge()
        c.ok('a cancelled drain does not put it in use again', not gives_up())


def upgrade(s):
    """Leaves the nodes stopped."""
    s.end()
    for x in s, *s.everybody():
        x.dfs = o.dfs


def the_sets_begin_while_a_directory_is_missing(c):
    """An empty directory takes its place, as when a disk is not mounted."""
    with ReplicaCluster(released_program(RELEASE_0_8_0), servers=1) as s:
        server = s.volume_nodes[0]
        server.use_disks({temp_dir(): 'hdd', temp_dir(): 'ssd'})
        both = server.disks
        fid, removed = s.up().put(b'x', '000', 'collection=photos&disk=ssd'), s.put(b'y', '000', 'collection=photos')
        upgrade(s)
        server.use_disks(dict(list(both.items())[:1]) | {temp_dir(): 'ssd'})
        s.start()
        s.wait('the sets and the finding', lambda: volume_of(removed) in s.sets() and missing_directories(s))
        s.wait('a read', lambda: server.read(removed) == b'y')
        wait_for_warm_up(s)
        c.equal('a lookup and a read', [lookup(s, fid), server.read(fid)], [503, 503])
        c.ok('a delete is not reported as done', (status := server.delete(fid)) >= 500, status)
        c.equal('nor is the removal of the collection', remove_collection(s, 'photos'), 500)
        s.wait('the other volume to be removed', lambda: not s.ask_leader(f'/vol/sets?volumeId={volume_of(removed)}').get('Leftover'))
        s.wait('404 for that volume', lambda: lookup(s, removed) == 404)
        server.end()
        server.use_disks(both)
        server.start()
        s.wait('the file', lambda: lookup(s, fid) == 200 and server.read(fid) == b'x')
        s.wait('the operator to give the empty directory up', lambda: tool(s, 'cluster', 'repair', '-now')[0] == 0)
        s.wait('the finding to end', lambda: not missing_directories(s))
        c.equal('the removal succeeds now', remove_collection(s, 'photos'), 204)


def the_only_server_is_late(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        server, fid = s.volume_nodes[0], s.put(b'x', '000', 'collection=photos')
        s.wait('its set', lambda: s.full(volume_of(fid)))
        server.kill()
        s.wait('the master to notice', lambda: lookup(s, fid) != 200)
        c.equal('a lookup while it is down', lookup(s, fid), 503)
        s[0].restart()
        wait_for_warm_up(s)
        c.equal('a lookup at a master that has not seen it', lookup(s, fid), 503)
        status, _, body = ask(s[0].master, '/col/ls?collection=photos')
        c.ok('its collection is described as unavailable', b'unavailable' in body, (status, body))
        listed = s[0].get('/vol/ls')
        c.ok('the list of volumes has it', volume_of(fid) in [x['Id'] for x in listed['Volumes']], listed)
        server.start()
        s.wait('the file', lambda: lookup(s, fid) == 200 and server.read(fid) == b'x')


def the_only_server_is_late_after_an_upgrade(c):
    with ReplicaCluster(released_program(RELEASE_0_8_0), servers=1).up() as s:
        server, fid = s.volume_nodes[0], s.put(b'x', '000', 'collection=photos')
        upgrade(s)
        s[0].start()
        wait_for_warm_up(s)
        c.equal('a lookup', lookup(s, fid), 503)
        c.equal('the deletion of its collection', remove_collection(s, 'photos'), 503)
        c.equal('the description of its collection', ask(s[0].master, '/col/ls?collection=photos')[0], 503)
        c.ok('the list of volumes has a warning', 'missing from the list' in s[0].get('/vol/ls').get('Warning', ''))
        server.start()
        s.wait('the file', lambda: lookup(s, fid) == 200 and server.read(fid) == b'x')


def lose_a_directory(c, s):
    """Returns a file in it, and the server's directories as they were."""
    server = s.volume_nodes[0]
    server.use_disks({temp_dir(): 'hdd', temp_dir(): 'ssd'})
    both = server.disks
    fid = s.up().put(b'x', '000', 'collection=photos&disk=ssd')
    s.put(b'y', '000', 'collection=photos')
    upgrade(s.converge())
    server.use_disks(dict(list(both.items())[:1]))
    s.up()
    wait_for_warm_up(s)
    c.equal('a lookup and a read', [lookup(s, fid), server.read(fid)], [503, 503])
    c.ok('a delete is not reported as done', (status := server.delete(fid)) >= 500, status)
    return fid, both


def the_only_server_lacks_a_directory(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        server, (fid, both) = s.volume_nodes[0], lose_a_directory(c, s)
        c.equal('the log records the deletion of the collection', remove_collection(s, 'photos'), 204)
        server.end()
        server.use_disks(both)
        s.up().wait('the removal', lambda: volume_of(fid) not in server.dats())
        c.equal('the file does not return with its directory', server.read(fid), 404)


def the_only_server_lacks_a_directory_after_an_upgrade(c):
    with ReplicaCluster(released_program(RELEASE_0_8_0), servers=1) as s:
        fid, _ = lose_a_directory(c, s)
        status, _, body = ask(s[0].master, '/col/delete?collection=photos')
        c.ok('nor is the deletion of the collection', status == 500 and b'missing' in body, body)
        s.wait('the operator to give the directory up', lambda: tool(s, 'cluster', 'repair', '-now')[0] == 0)
        s.wait('404', lambda: lookup(s, fid) == 404)


def the_only_replica_cannot_be_opened(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        server, fid = s.volume_nodes[0], s.put(b'x', '000')
        server.end()
        with pathlib.Path(server.dats()[volume_of(fid)]).open('r+b') as dat:
            dat.write(bytes(8))
        s.up()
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
run_cases(checks, [the_only_server_is_late, a_first_backup_misses_no_volume, a_server_is_late_after_a_lost_log,
                   a_server_is_given_up_after_a_lost_log, the_sets_begin_while_a_directory_is_missing, the_only_server_lacks_a_directory,
                   the_only_replica_cannot_be_opened, a_placeholder_does_not_pass_for_a_late_server,
                   a_lost_directory_without_volumes_can_be_given_up, the_only_server_is_late_after_an_upgrade,
                   the_only_server_lacks_a_directory_after_an_upgrade], 7)
checks.done()
