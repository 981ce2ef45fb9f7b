#!/usr/bin/env python3
"""All files of a volume go back to an earlier state, as when XFS has lost its log, and only the masters know a later one.
sim: yes"""
import os
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.site import advice_in, new_backup_path
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.node import empty_directory
from kit.system import run, temp_dir

REPORTED_S = 8
LOST = 'acknowledged writes were lost'


def command(s, *words):
    return run([o.dfs, *map(str, words), '-master=' + s.masters])


def snapshot(node):
    """Returns a function that stops the node, and puts that state back."""
    copy = shutil.copytree(node.freeze().data, temp_dir(), dirs_exist_ok=True)
    node.thaw()

    def put_back():
        empty_directory(node.kill().data)
        shutil.copytree(copy, node.data, dirs_exist_ok=True)
    return put_back


def write(s, replication):
    fids = [s.put(b'x' * 5000, replication) for _ in range(3)]
    time.sleep(REPORTED_S)
    return fids


def check_no_alarm(c, s, what):
    s.start()
    time.sleep(REPORTED_S)
    status, text = s.wait('a verdict', lambda: ((result := command(s, 'status'))[0] == 0 or LOST in result[1]) and result)
    c.ok(f'{what} raises no alarm', status == 0, text)


def check_alarm(c, s, volume_id):
    def reported():
        status, text = command(s, 'status')
        return status == 1 and LOST in text and text
    s.start()
    text = s.wait('the finding', reported, explain=lambda: command(s, 'status')[1])
    c.ok('the status names the volume', f'Volume {volume_id} on ' in text, text)
    time.sleep(REPORTED_S)
    s.end()
    s.up()
    time.sleep(REPORTED_S)
    for words in advice_in(s.wait('the finding after a restart of everything', reported)):
        c.equal('the advised command works', run([o.dfs, *words])[0], 0)
    s.wait('its end', lambda: command(s, 'status')[0] == 0, explain=lambda: command(s, 'status')[1])


def every_replica_goes_back(c, servers, replication):
    with ReplicaCluster(o.dfs, 1, servers).up() as s:
        volume_id = volume_of(write(s, replication)[0])
        rollbacks = [snapshot(node) for node in s.listed(volume_id)]
        write(s, replication)
        s[0].freeze()  # so that the servers go down together
        for put_back in rollbacks:
            put_back()
        s[0].thaw()
        check_alarm(c, s, volume_id)


def a_vacuum_goes_back_with_later_writes(c):
    with ReplicaCluster(o.dfs, 1, 1).up() as s:
        server, fid = s.volume_nodes[0], s.put(bytes(100_000), '000')
        write(s, '000')
        server.delete(fid)
        put_back = snapshot(server)
        c.equal('a vacuum', command(s, 'vacuum', '-garbageThreshold=0.01')[0], 0)
        write(s, '000')
        put_back()
        check_alarm(c, s, volume_of(fid))


def another_replica_has_the_rest(c):
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1h']).up() as s:
        write(s, '001')
        shrunk, intact = s.volume_nodes
        put_back = snapshot(shrunk)
        fids = write(s, '001')
        intact.kill()
        put_back()
        shrunk.start()
        time.sleep(REPORTED_S)
        check_no_alarm(c, s, 'a replica that catches up later')
        c.equal('it has caught up', shrunk.read(fids[-1]), b'x' * 5000)


def a_stale_replica_hides_no_loss(c):
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1h', '-minReplicas=1']).up() as s:
        volume_id = volume_of(write(s, '001')[0])
        shrunk, stale = s.volume_nodes
        stale.kill()
        write(s, '001')
        put_back = snapshot(shrunk)
        write(s, '001')
        put_back()
        shrunk.start()
        check_named(c, s, volume_id, shrunk)


def check_named(c, s, volume_id, node):
    wanted = f'Volume {volume_id} on {node.volume} is in use, but {LOST}'
    c.ok('the status names the volume',
         s.wait('the finding', lambda: wanted in command(s, 'status')[1], explain=lambda: command(s, 'status')[1]))


def a_stale_replica_has_only_a_part(c):
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1h', '-minReplicas=1']).up() as s:
        volume_id = volume_of(write(s, '001')[0])
        shrunk, stale = s.volume_nodes
        put_back = snapshot(shrunk)
        write(s, '001')
        stale.kill()
        write(s, '001')
        put_back()
        s.start()
        check_named(c, s, volume_id, shrunk)


def a_new_replica_hides_no_loss(c, masters, returns):
    """The peer with the rest stays offline until a third server has copied the smaller replica."""
    with ReplicaCluster(o.dfs, masters, 3, master_options=['-repairDelay=20s', '-minReplicas=1']).up().with_majority() as s:
        volume_id = volume_of(write(s, '001')[0])
        shrunk, intact = s.listed(volume_id)
        put_back = snapshot(shrunk)
        fids = write(s, '001')
        intact.kill()
        put_back()
        shrunk.start()
        s.wait('a new replica', lambda: len(set(s.listed(volume_id)) - {intact}) == 2)
        time.sleep(REPORTED_S)
        status, text = command(s, 'status')
        c.ok('the status asks for that peer', status == 1 and f'an offline replica on {intact.volume} may still have' in text, text)
        if masters > 1:
            s.leader().end()
            c.ok('so does a new leader, which is asked before it has counted the replicas',
                 s.wait('its finding', lambda: f'an offline replica on {intact.volume}' in command(s, 'status')[1]))
            c.equal('and keeps running', sum(node.running for node in s.nodes), masters - 1)
        if returns:
            check_no_alarm(c, s, 'its return')
            c.equal('the rest is back', shrunk.read(fids[-1]), b'x' * 5000)
            return
        c.equal('the advised drain works', run([o.dfs, *advice_in(text)[0]])[0], 0)
        check_named(c, s, volume_id, shrunk)


def nothing_is_lost(c):
    with ReplicaCluster(o.dfs, 1, 1) as s:
        server, backup = s.volume_nodes[0], new_backup_path()
        disk = simulation.disk_at(server.data)
        fids = write(s.up(), '000')
        server.kill()
        disk.cut_power()
        check_no_alarm(c, s, 'a power cut')

        server.delete(fids[0])
        time.sleep(REPORTED_S)
        put_back = snapshot(server)
        c.equal('a vacuum', command(s, 'vacuum', '-garbageThreshold=0.01')[0], 0)
        time.sleep(REPORTED_S)
        put_back()
        check_no_alarm(c, s, 'the loss of a vacuum')

        put_back = snapshot(server)
        c.equal('another vacuum', command(s, 'vacuum', '-garbageThreshold=0.01')[0], 0)
        vacuumed = snapshot(server)
        put_back()
        check_no_alarm(c, s, 'its loss')
        vacuumed()
        check_no_alarm(c, s, 'a vacuum that the master has not seen')

        c.equal('a backup', command(s, 'backup', backup)[0], 0)
        server.delete(write(s, '000')[0])
        s.end()
        for directory in server.data, s[0].mdir:
            empty_directory(directory)
        c.equal('its restore', run([o.dfs, 'restore', backup, f'-dir={server.data}', f'-mdir={s[0].mdir}'])[0], 0)
        check_no_alarm(c, s, 'a restore')


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [(every_replica_goes_back, 1, '000'), (every_replica_goes_back, 2, '000'), (every_replica_goes_back, 2, '001'),
                   a_vacuum_goes_back_with_later_writes, another_replica_has_the_rest, a_stale_replica_hides_no_loss,
                   a_stale_replica_has_only_a_part, (a_new_replica_hides_no_loss, 1, False),
                   (a_new_replica_hides_no_loss, 3, True), nothing_is_lost])
checks.done()
