#!/usr/bin/env python3
"""A replica moves between the data directories of one server: under load, through kills, and with a directory missing afterwards.
scale: every
sim: yes"""
import concurrent.futures
import contextlib
import itertools
import os
import random
import sys
import threading

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, json_of
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.system import run

o = arguments(__doc__)
SEED = seed_of('repair/test_local_moves')
NEVER, SLOW = ['-repairDelay=1h'], ['-backgroundMBps=1']


class Rig:
    """One volume, whose replica on the first server is in `source`."""

    def __init__(self, s, replication, size=1000, query=''):
        self.s, self.node = s, s.volume_nodes[0]
        self.source, self.target = self.dirs = [os.path.realpath(os.path.join(self.node.directory, name)) for name in 'ab']
        self.node.data = ','.join(self.dirs)
        data = random.Random(SEED).randbytes(size)
        self.fid = s.up().put(data, replication, query)
        self.volume, self.files = volume_of(self.fid), {self.fid: data}

    def names(self, directory):
        return sorted(name for name in os.listdir(directory) if name.startswith(f'{self.volume}.'))

    def dfs(self, command, *words):
        return run([o.dfs, *command.split(), '-master=' + self.s.masters, *map(str, words)])

    def move(self, to, *options):
        return self.dfs('volume move', self.volume, self.node.volume, f'{self.node.volume}:{to}', *options)

    def begin_move(self):
        """Returns while the copy runs."""
        self.s.wait('the move to be accepted', lambda: self.move(self.target, '-wait=false')[0] == 0)
        self.s.wait('the copy', lambda: self.names(self.target))

    def restart_with(self, *dirs):
        self.node.kill()
        self.node.data = ','.join(dirs)
        self.node.start().wait_loaded()

    def is_listed(self):
        return 'locations' in json_of(ask(self.s.leader().master, f'/dir/lookup?volumeId={self.volume}')[2])

    def check(self, c, directory):
        other, = set(self.dirs) - {directory}
        self.s.wait('the files to be in one directory', lambda: not self.names(other))
        self.s.wait('the mark to go', lambda: other not in self.node.data or f'{self.volume}.move' not in self.names(directory))
        self.s.wait('the lookup', self.is_listed)
        for node in self.s.converge().full(self.volume):
            got = {fid: self.s.wait('a read', lambda f=fid, n=node: (r := n.read(f)) != 503 and r) for fid in self.files}
            c.equal(f'files that {node} gets wrong', [fid for fid in got if got[fid] != self.files[fid]], [])
        self.s.wait('a write', lambda: self.node.write(f'{self.volume},7fffffffff0000abcd', b'x') in (201, 204))

    @contextlib.contextmanager
    def load(self):
        """Writes, overwrites, reads and deletes through every server. Yields the list of the requests that failed."""
        stop, failures = threading.Event(), []

        def work(number, node):
            for i in itertools.count():
                fid, data = f'{self.volume},{(number + 1 << 32) + i // 3:x}0000abcd', b'%d' % i
                deletes = i % 6 == 5
                status = node.delete(fid) if deletes else node.write(fid, data)
                self.files[fid] = 404 if deletes else data
                if status not in (201, 202) or (status := node.read(fid)) != self.files[fid]:
                    failures.append((fid, status))
                    del self.files[fid]
                if stop.wait(0.02):
                    return
        with concurrent.futures.ThreadPoolExecutor() as pool:
            workers = [pool.submit(work, *pair) for pair in enumerate(self.s.volume_nodes)]
            try:
                yield failures
            finally:
                stop.set()
            for worker in workers:
                worker.result()


def no_request_fails(c, replication, index):
    replicas = int(replication) + 1
    with ReplicaCluster(o.dfs, servers=replicas, master_options=NEVER, server_options=[f'-index={index}']) as s:
        r = Rig(s, replication, query='ttl=3d')
        s.wait('the first move', lambda: r.move(r.target)[0] == 0)
        with r.load() as failures:
            for to in r.dirs * 2:
                s.wait('a move', lambda to=to: r.move(to)[0] == 0)
        c.equal('failed requests', failures, [])
        log = s.leader().log_text()
        c.ok('no replica has left its set', 'left the replica set' not in log and 'backfilled' not in log)
        r.check(c, r.target)
        r.restart_with(*r.dirs)
        r.check(c, r.target)


def the_server_is_killed_during_the_copy(c):
    with ReplicaCluster(o.dfs, servers=1, server_options=SLOW) as s:
        r = Rig(s, '000', 2000000)
        r.begin_move()
        r.dfs('disk replace', '-dryRun', r.node.volume, r.source)  # the server searches its directories for unserved files
        c.ok('the files of the move are not reported as left over', 'is taken by' not in r.node.log_text(), r.node.warnings())
        r.restart_with(*r.dirs)
        s.wait('the move', lambda: r.move(r.target)[0] == 0)
        r.check(c, r.target)


def the_switch_needs_no_leader(c, replication, source_returns):
    """The server is killed before a leader has learned of the switch."""
    with ReplicaCluster(o.dfs, servers=int(replication) + 1, master_options=NEVER, server_options=SLOW) as s:
        r = Rig(s, replication, 2000000)
        r.begin_move()
        master = s.leader().kill()
        s.wait('the source to be removed', lambda: not r.names(r.source))
        r.files[r.fid] = b'written without a leader'
        s.wait('a write', lambda: r.node.write(r.fid, r.files[r.fid]) in (201, 204))
        r.restart_with(*r.dirs[0 if source_returns else 1:])
        master.start()
        r.check(c, r.target)
        if source_returns:
            c.ok('no backfill was needed', 'catching up' not in master.log_text() and 'backfilled' not in master.log_text())


def a_replaced_target_is_retired(c):
    """The server is killed after the switch, and returns with the move's mark when its replica has been rebuilt elsewhere."""
    with ReplicaCluster(o.dfs, servers=2, master_options=NEVER, server_options=SLOW) as s:
        r = Rig(s, '001', 2000000)
        r.begin_move()
        master = s.leader().kill()
        s.wait('the source to be removed', lambda: not r.names(r.source))
        r.node.kill()
        spare = s.add_server().start()
        master.start()
        s.wait('the repair', lambda: s.command('repair', '-now') and spare in s.full(r.volume))
        r.node.start().wait_loaded()
        s.wait('the quarantine', lambda: s.command('repair', '-now') and f'{r.volume}.dat' not in r.names(r.target))
        c.equal('the members', set(s.converge().full(r.volume)), set(s.volume_nodes[1:]))
        c.equal('files that are not quarantined', [name for name in r.names(r.target) if '.aside-' not in name], [])


def a_source_that_remains_is_not_current(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        r = Rig(s, '000')
        r.node.end()
        os.chmod(r.source, 0o555)
        r.node.start().wait_loaded()
        s.wait('the cause', lambda: 'only while it is drained' in r.move(r.target)[1])
        s.wait('the drain', lambda: r.dfs('disk drain', r.node.volume, r.source)[0] == 0)
        r.files[r.fid] = b'new'
        s.wait('a write', lambda: r.node.write(r.fid, b'new') in (201, 204))
        c.ok('the source has kept its files', f'{r.volume}.dat' in r.names(r.source))

        r.restart_with(r.source)
        s.wait('the leader to disown the source', lambda: 'x-dfs-stale' in ask(r.node.volume, f'/{r.fid}?allowStale=true')[1])
        c.ok('it is not listed', not r.is_listed())
        os.chmod(r.source, 0o755)
        r.restart_with(*r.dirs)
        s.wait('the new version', lambda: r.node.read(r.fid) == b'new' and r.is_listed())
        c.equal('the source is quarantined once it is writable', [name for name in r.names(r.source) if '.aside-' not in name], [])


checks = Checks()
run_cases(checks, [(no_request_fails, '000', 'leveldb'), (no_request_fails, '002', 'memory'), the_server_is_killed_during_the_copy,
                   (the_switch_needs_no_leader, '000', True), (the_switch_needs_no_leader, '000', False),
                   (the_switch_needs_no_leader, '001', True), (the_switch_needs_no_leader, '001', False),
                   a_replaced_target_is_retired, a_source_that_remains_is_not_current])
checks.done()
