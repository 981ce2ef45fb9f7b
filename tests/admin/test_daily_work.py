#!/usr/bin/env python3
"""An operator's daily work on three nodes under load, with `dfs` commands only, and with a kill of the leader in the middle of each change.
The cluster starts on the last release.  Each step builds on the one before.
tier: slow
sim: yes"""
import json
import os
import random
import subprocess
import sys
from pathlib import Path

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import checker
from kit.checks import Checks, arguments, seed_of
from kit.cluster import Cluster
from kit.dat import volume_of
from kit.node import Node
from kit.release import commit_of, released_program
from kit.system import preload, temp_dir
from kit.wait import PATIENCE_S
from kit.workload import Caller, Mix, Workers

o = arguments(__doc__)
c = Checks()
SEED = seed_of('daily work')
try:
    OLD = released_program()
except LookupError as why:
    c.skip_all(why)
OPTIONS = ['-master.volumeSizeLimitMB=2', '-pulseSeconds=1', '-volume.max=100', '-zeroAheadMB=0', '-minFreeSpace=0', '-loops=1',
           '-backgroundMBps=1', *(f'-master.growth.copy{n}=1' for n in (1, 2, 3))]  # so slow that a kill falls within each transfer
PHOTO_BYTES = 200_000


class ConfiguredNode(Node):
    """A `dfs server` that takes its data directories from dfs.ini, so that a reload can change them.  Its first disk can fail."""

    def __init__(self, name):
        super().__init__(OLD, name, 'server', OPTIONS)
        self.disks, self.faults = [self.data], Path(temp_dir())
        self.env = {'LD_PRELOAD': preload('node_faults'), 'NODE_DIR': self.data, 'NODE_HOST': self.host, 'FAULTS': str(self.faults)}
        os.mkdir(self.data)

    def configure(self):
        Path(self.directory, 'dfs.ini').write_text(f'[common]\ndir = {",".join(self.disks)}\n[master]\npeers = {",".join(self.peers)}\n'
                                                   f'port = {self.port}\nport.grpc = {self.grpc}\n')

    def command_line(self, *options):
        self.configure()
        return [x for x in super().command_line(*options) if not x.startswith('-dir=')] + [f'-conf={self.directory}/dfs.ini']


class Load(Mix):
    def ours(self):
        return self.s.nodes

    def create(self, rng):
        if assigned := self.caller.assign(rng.choice(self.s.nodes), '001'):
            self.caller.put(assigned[1], assigned[0])
            self.changed.append(assigned[0])

    def read(self, rng, fid):
        self.caller.read(rng.choice(self.s.nodes), fid)


def start(*words):
    """Runs a command on the first node, whose dfs.ini names the masters."""
    return subprocess.Popen([o.dfs, *words], cwd=s[0].directory, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def finish(command):
    try:
        output, errors = command.communicate(timeout=PATIENCE_S)
    except subprocess.TimeoutExpired:
        command.kill()
        raise TimeoutError(f'{command.args}: {command.communicate()}\n{s.describe()}') from None
    return command.returncode, output, errors


def dfs(*words):
    return finish(start(*words))


def succeeds(*words):
    """Repeats the command as an operator would, and returns its output."""
    return s.wait(' '.join(words), lambda: (result := dfs(*words))[0] == 0 and [result[1]], explain=lambda: dfs(*words))[0]


def listed(kind, *words):
    return json.loads(succeeds(kind, 'ls', '-json', *words))[kind.title() + 's']


def kill_leader():
    s.leader().restart()


def kill_leader_before_commit(*words):
    """Kills the leader while the command's Raft entry cannot be committed, because the followers are frozen."""
    leader = s.settled()
    followers = [n.freeze() for n in s.others(leader)]
    index, command = leader.group()['LastIndex'], start(*words)
    s.wait('the entry', lambda: command.poll() is not None or (g := leader.group()).get('LastIndex', 0) > index or g.get('Role') != 'leader')
    c.ok(f'{" ".join(words)}: is waiting when the leader is killed', command.poll() is None)
    leader.restart()
    for n in followers:
        n.thaw()
    return finish(command)


def photos_are_readable():
    for fid, data in photos.items():
        s.wait(f'the file {fid}', lambda fid=fid: dfs('get', fid, '-dir', downloads, '-overwrite')[0] == 0)
        if not any(p.read_bytes() == data for p in Path(downloads).iterdir()):
            return False
    return True


def acknowledged_writes():
    return sum(r.kind == 'write' and r.outcome == checker.DONE for r in caller.history.requests)


def is_healthy_and_serving():
    succeeds('status')
    before = acknowledged_writes()
    s.wait('acknowledged writes', lambda: acknowledged_writes() >= before + 5)


def upgrade_node_by_node():
    old, release = commit_of(OLD), commit_of(o.dfs)
    for i, node in enumerate(s.nodes):
        node.end()
        node.dfs = o.dfs
        node.start()
        if i == 1:
            kill_leader()
        is_healthy_and_serving()
        if i == 0:
            s.wait('a note about the versions', lambda: old in (text := dfs('status')[1]) and release in text)
    s.wait('one release', lambda: [n.get('Commit') for n in listed('node')] == [release] * 6, explain=lambda: listed('node'))
    s.wait('the end of the note', lambda: old not in dfs('status')[1])


def find_the_largest_collection():
    first = succeeds('collection', 'ls', '-sort', 'size').splitlines()[1]
    c.ok('the largest collection comes first', first.startswith('photos '), first)


def raise_the_replication():
    volumes = {volume_of(fid) for fid in photos}
    command = start('collection', 'set', 'photos', '-replication', '002')
    s.wait('a backfill', lambda: command.poll() is not None or any(x.get('Filling') for i, x in s.sets().items() if i in volumes))
    c.ok('the conversion is running when the leader is killed', command.poll() is None)
    kill_leader()
    result = finish(command)
    c.ok('the command follows the conversion to its end', result[0] == 0, result)
    is_healthy_and_serving()
    c.ok('every node has every photo', all(n.content(v).keys() == s[0].content(v).keys() for n in s.nodes for v in volumes))
    c.equal('and so says the list', {v['Replication'] for v in listed('volume', '-collection', 'photos')}, {'002'})


def set_a_quota_and_hit_it():
    quota = (len(photos) + 3) * PHOTO_BYTES
    result = kill_leader_before_commit('collection', 'set', 'photos', '-quota', str(quota))
    c.ok('the quota is set', result[0] == 0, result)
    is_healthy_and_serving()
    path = Path(temp_dir(), 'photo')
    path.write_bytes(rng.randbytes(PHOTO_BYTES))
    errors = s.wait('the quota', lambda: 'quota' in (errors := dfs('put', '-collection', 'photos', str(path))[2]) and errors)
    c.ok('the error names the collection and the command', 'photos' in errors and 'dfs collection set' in errors, errors)
    kill_leader()
    is_healthy_and_serving()
    c.ok('the quota holds under a new leader', 'quota' in dfs('put', '-collection', 'photos', str(path))[2])
    succeeds('collection', 'set', 'photos', '-quota', 'none')
    succeeds('put', '-collection', 'photos', str(path))


def disks_of(node):
    return {d['Path']: d for d in listed('disk', node.volume)}


def add_a_disk(node):
    pid = node.pid
    node.disks.append(os.path.join(node.directory, 'second'))
    os.mkdir(node.disks[1])
    node.configure()
    if s.leader() is node:
        succeeds('cluster', 'transfer')
    node.hang_up()
    s.wait('another leader', lambda: (leader := s.leader()) is not node and leader).restart()
    s.wait('the new disk', lambda: disks_of(node).get(node.disks[1], {}).get('State') == 'ok')
    c.equal('the disk is added without a restart', node.pid, pid)
    is_healthy_and_serving()


def drain_a_failing_disk(node):
    (node.faults / f'{node.host}-failing').touch()
    s.wait('the failure', lambda: node.disks[0] in dfs('status')[1])
    command = start('disk', 'drain', node.volume, node.disks[0])
    s.wait('the drain', lambda: command.poll() is not None or 'draining' in disks_of(node)[node.disks[0]].get('Conditions', []))
    c.ok('the drain is running when the leader is killed', command.poll() is None)
    kill_leader()
    result = finish(command)
    c.ok('the command follows the drain to its end', result[0] == 0 and 'may be removed' in result[1], result)
    node.data = node.disks[1]
    del node.disks[0]
    node.configure()
    node.hang_up()
    is_healthy_and_serving()
    c.ok('the other disk has all photos', {volume_of(fid) for fid in photos} <= node.dats().keys(), node.dats())


def drop_a_collection_and_bring_it_back():
    result = kill_leader_before_commit('collection', 'rm', 'photos')
    c.ok('the collection is removed', result[0] == 0, result)
    is_healthy_and_serving()
    s.wait('the end of its files', lambda: all(n.read(fid) == 404 for n in s.nodes for fid in photos))
    command = start('undo', '-collection', 'photos')
    kill_leader()
    if finish(command)[0] != 0:
        succeeds('undo', '-collection', 'photos')
    is_healthy_and_serving()
    c.ok('the photos are back', photos_are_readable())
    c.equal('with their replication', {(v['Replication'], len(v['Replicas'])) for v in listed('volume', '-collection', 'photos')}, {('002', 3)})


def check_history():
    s.converge()
    history = caller.history
    fids = {r.fid for r in history.requests if r.kind == 'write'}
    history.last_reads = [caller.peek(n, fid) for fid in fids for n in s.full(volume_of(fid))]
    found = checker.violations(history, (checker.ids_twice, checker.wrong_reads, checker.wrong_at_the_end))
    c.ok(f'no violation in {len(history.requests)} requests', not found, {rule.__doc__: x[:3] for rule, x in found.items()})
    c.equal('all replicas are equal', {v: d for v in s.sets() if (d := s.differences(v))}, {})


with Cluster(o.dfs, 0) as s:
    for name in 'abc':
        s.enlist(s.nodes, ConfiguredNode(name))
    s.up()
    rng, downloads, caller = random.Random(SEED), temp_dir(), Caller(s)
    photos = {s.put(data, '001', 'collection=photos'): data for data in (rng.randbytes(PHOTO_BYTES) for _ in range(40))}
    s.put_many(5, rng, '001', 'collection=notes')
    with Workers(Load(caller, ['001']), 4, 0.1, SEED):
        upgrade_node_by_node()
        find_the_largest_collection()
        raise_the_replication()
        set_a_quota_and_hit_it()
        add_a_disk(s[2])
        drain_a_failing_disk(s[2])
        drop_a_collection_and_bring_it_back()
    check_history()
c.done()
