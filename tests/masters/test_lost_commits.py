#!/usr/bin/env python3
"""One master's Raft log loses committed entries, and it forms a majority with a master that never had them.
sim: yes"""
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.nbd import Registers

o = arguments(__doc__)


def lose_entries(s, change):
    """Returns the master that has what change() has committed.  It is down, and the two others have a leader."""
    intact = s.settled()
    damaged, absent = s.others(intact)
    absent.kill()
    log = pathlib.Path(damaged.mdir, 'raft/log')
    older = log.read_bytes()
    change()
    intact.kill()
    damaged.kill()
    log.write_bytes(older)
    damaged.start()
    absent.start()
    s.leader()
    return intact


def finding(s):
    def found():
        return [f for f in s.ask_leader('/cluster/health').get('Findings', []) if f['Kind'] == 'vdisk_rebuild']
    return s.wait('the finding', found, 60)[0]


def rebuild(s, r):
    s.wait('the end of the leases', lambda: r.result('rebuildBegin', force='true') == 'ok')
    r.must('rebuildEnd')
    s.converge()


def a_newer_replica_set_is_evidence(c):
    with ReplicaCluster(o.dfs, 3, 2).up() as s:
        fid, r = s.put(b'x'), Registers(s)
        r.create('a1', 'vm1')
        witness, other = s.converge().volume_nodes

        def change():
            r.create('a2', 'vm2')
            other.kill()
            s.wait('the delete', lambda: witness.delete(fid) == 202)
        intact = lose_entries(s, change)
        f = finding(s)
        c.ok('the status names the server and its file', witness.volume in f['What'] and 'dfs.sets' in f['What'], f)
        c.ok('and the command', 'dfs journal rebuild' in f['Advice'], f)
        c.equal('nobody is told that the disk does not exist', r.result('get', name='vm2'), 'rebuild')
        s.up()
        c.ok('the intact log is kept', os.path.exists(intact.mdir + '/raft/log.aside'))
        rebuild(s, r)
        c.equal('the delete holds', [v.read(fid) for v in s.listed(volume_of(fid))], [404] * 2)
        witness.restart()
        c.equal('the evidence counts only once', s.converge() and r.result('list'), 'ok')


def the_intact_log_is_evidence(c):
    with ReplicaCluster(o.dfs, 3, 2).up() as s:
        r = Registers(s)
        r.create('a1', 'vm1')

        def change():
            for i in range(2, 5):
                r.create(f'a{i}', f'vm{i}')
        intact = lose_entries(s, change)
        intact.start()
        f = finding(s)
        c.ok('the status names the master and its file', intact.master in f['What'] and 'raft/log' in f['What'], f)
        s.settled()
        rebuild(s, r)
        c.ok('it has joined by itself, and one rebuild is enough', s.holds(lambda: r.result('list') == 'ok', 3))


def a_master_that_only_lags_is_no_evidence(c):
    with ReplicaCluster(o.dfs, 3, 2).up() as s:
        fid, r = s.put(b'x'), Registers(s)
        witness, other = s.converge().volume_nodes
        leader = s.leader()
        absent = s.followers()[0]
        absent.kill()
        r.create('a1', 'vm1')
        other.kill()
        s.wait('the delete', lambda: witness.delete(fid) == 202)
        leader.kill()
        absent.start()
        s.leader()
        s.up().converge()
        c.equal('the journals are served', r.result('get', name='vm1'), 'ok')


checks = Checks()
run_cases(checks, [a_newer_replica_set_is_evidence, the_intact_log_is_evidence, a_master_that_only_lags_is_no_evidence])
checks.done()
