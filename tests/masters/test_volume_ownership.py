#!/usr/bin/env python3
"""Tests which servers and volumes a master accepts.  With lost or old state it issues no id twice, whoever is offline meanwhile.  It rejects
a server of another cluster, and a volume that is not a replica of its own.  Directories without a cluster id keep working.  An operator can
resolve each of these cases.
scale: every
sim: yes"""
import json
import os
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask, form
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.grpc_client import VOLUME, Peer, message
from kit.node import Master, VolumeServer, empty_directory
from kit.system import temp_dir
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
MASTER = ['-volumeSizeLimitMB=64', '-growth=1', '-pulseSeconds=1']
VOLUMES = ['-max=40', '-pulseSeconds=1']


class Fixture:
    """A master and two volume servers, and what was stored there."""

    def __init__(self, name, servers=2):
        self.name, self.files = name, {}
        self.m = Master(o.dfs, options=MASTER, name=name)
        self.v = [VolumeServer(o.dfs, self.m.full, options=VOLUMES, name=f'{name}{i}') for i in range(servers)]

    def store(self, data, query='', at=None):
        a = self.m.assign(query + (f'&dataNode={at.volume}' if at else ''))
        body, head = form(data)
        c.ok(f'a file in {self.name}', 'fid' in a and ask(a['url'], '/' + a['fid'], 'POST', body, head)[0] == 201, a)
        c.ok('its id is new', a['fid'] not in self.files, a)
        self.files[a['fid']] = data
        return a['fid']

    def again(self, i):
        """The volume server that was ended."""
        v = self.v[i]
        self.v[i] = VolumeServer(o.dfs, self.m.full, directory=v.directory, ports=v.ports, options=VOLUMES, name=v.name)

    def master_again(self):
        self.m = Master(o.dfs, directory=self.m.directory, ports=self.m.ports, options=MASTER, name=self.m.name)

    def lost(self):
        """Files that are not readable wherever the master says."""
        out = []
        for fid, data in self.files.items():
            places = json.loads(ask(self.m.master, '/dir/lookup?volumeId=' + fid)[2]).get('locations') or []
            if not places or any(ask(p['url'], '/' + fid)[::2] != (200, data) for p in places):
                out.append((fid, [p['url'] for p in places]))
        return out

    def end(self):
        for p in (*self.v, self.m):
            c.equal(f'{p.name} ends', p.end(), 0)


def mark(v):
    """What the directory says of its cluster."""
    try:
        with open(os.path.join(v.data, 'dfs.cluster')) as f:
            return f.read().split()
    except OSError:
        return None


def rejected(m):
    return json.loads(ask(m.master, '/dir/status')[2])['Refused']


def greatest(cluster):
    return str(max(int(f.split(',')[0]) for f in cluster.files))


def a_first_start_asks_no_questions(a):
    fid = a.store(b'first')
    c.equal('the first volume is number 1', fid.split(',')[0], '1')
    c.ok('without a safety margin', 'new volumes wait' not in a.m.log_text())
    wait_for('all directories to know their cluster', lambda: all((mark(v) or ['', ''])[1] == greatest(a) for v in a.v))
    c.equal('which is one', len({mark(v)[0] for v in a.v}), 1)


def nothing_is_given_out_twice(a, what, change):
    """The server that has the latest volumes is away while the state changes and the first new files come."""
    for i in range(3):
        a.store(b'%d before: %s' % (i, what.encode()), f'collection=c{len(a.files)}', at=a.v[1])
    wait_for('both to know of them', lambda: {mark(v)[1] for v in a.v} == {greatest(a)})
    a.v[1].end()
    a.m.end()
    change()
    a.master_again()
    wait_for('the first server', lambda: a.v[0].volume in a.m.nodes())
    before = int(greatest(a))
    new = [a.store(b'%d after: %s' % (i, what.encode()), f'collection=c{len(a.files)}') for i in range(3)]
    c.ok(f'{what}: new numbers', min(int(f.split(',')[0]) for f in new) > before, (before, new))
    c.ok(f'{what}: the log says so', 'new volumes wait' in a.m.log_text(), a.m.log_text()[-1500:])
    a.again(1)
    wait_for('all files', lambda: not a.lost())
    c.equal(f'{what}: nobody is rejected', rejected(a.m), [])


def the_state_is_lost_or_old(a):
    directory = os.path.join(a.m.directory, 'm')
    nothing_is_given_out_twice(a, 'the folder is lost', lambda: empty_directory(directory, keep='dfs.key'))
    nothing_is_given_out_twice(a, 'the file is lost', lambda: os.unlink(directory + '/raft/log'))
    shutil.copytree(directory, directory + '.backup')
    nothing_is_given_out_twice(a, 'a backup is put back', lambda: shutil.copytree(directory + '.backup', directory, dirs_exist_ok=True))


def a_server_of_another_cluster_is_rejected(a):
    b = Fixture('b', 1)
    for i in range(4):
        b.store(b'%d of b' % i, f'collection=b{i}')
    wait_for('the directory to know its cluster', lambda: mark(b.v[0]))
    b.end()
    theirs = mark(b.v[0])
    os.unlink(os.path.join(b.v[0].data, 'dfs.key'))  # so it gets our key, as by a token
    v = VolumeServer(o.dfs, a.m.full, directory=b.v[0].directory, ports=b.v[0].ports, options=VOLUMES, name='b0', wait=False)
    wait_for('the rejection', lambda: rejected(a.m))
    c.ok('the server logs the rejection', v.says('rejects this server'))
    time.sleep(3)  # as many as there may be
    r = rejected(a.m)
    c.ok('the status names it', len(r) == 1 and r[0]['Url'] == v.volume and theirs[0] in r[0]['Reason'], r)
    c.ok('and the page for people', b'rejected and not in use; see /dir/status' in ask(a.m.master, '/')[2])
    c.equal('the log once', a.m.log_text().count(f'{v.volume} is rejected'), 1)
    c.equal('and its own once', v.log_text().count('rejects this server'), 1)
    c.ok('it is no part of the cluster', v.volume not in a.m.nodes())
    c.equal('its files are whole', [f for f, d in b.files.items() if ask(v.volume, '/' + f)[2] != d], [])
    c.equal('and so are ours', a.lost(), [])
    c.equal('the directory stays whose it is', mark(v), theirs)
    v.end()
    return b, v


def who_joins_on_purpose_brings_what_has_a_free_number(a, b, v):
    ours = {int(f.split(',')[0]) for f in a.files}
    os.unlink(os.path.join(v.data, 'dfs.cluster'))
    v = VolumeServer(o.dfs, a.m.full, directory=v.directory, ports=v.ports, options=VOLUMES, name='b0')
    clash = sorted({int(f.split(',')[0]) for f in b.files} & ours)
    wait_for('its volumes to be judged', lambda: sorted(r['Id'] for r in rejected(a.m)) == clash)
    c.ok('some numbers are taken', clash)
    c.ok('which is on the page for people', b' accepted and %d rejected; ' % len(clash) in ask(a.m.master, '/')[2])
    c.equal('our files are read from us', a.lost(), [])
    c.equal('the log names each once', [a.m.log_text().count(f'its volume {i} ') for i in clash], [1] * len(clash))
    a.v[0].end()  # what it has is not to be had from the stranger
    fid = next(f for f in a.files if int(f.split(',')[0]) == clash[0])
    wait_for('the master to miss it', lambda: a.v[0].volume not in a.m.nodes())
    time.sleep(2.5)  # heartbeats of the stranger
    places = json.loads(ask(a.m.master, '/dir/lookup?volumeId=' + fid)[2]).get('locations') or []
    c.ok('no place is named that has other files', v.volume not in [p['url'] for p in places], places)
    a.again(0)
    wait_for('all files', lambda: not a.lost())
    status, _, text = ask(a.m.master, f'/col/delete?collection=b{clash[0] - 1}')
    c.ok('a collection of the stranger alone is not ours to delete', status >= 400, (status, text))
    c.equal('its directory does not get our name', mark(v), None)
    c.equal('b0 ends', v.end(), 0)
    return v


def in_whatever_order_they_come_back(a, v):
    """What was taken in once, while nobody was there to contradict, would pass for a replica for ever."""
    for master_too in (False, True):
        for p in a.v:
            p.end()
        if master_too:
            a.m.end()
            a.master_again()
        v = VolumeServer(o.dfs, a.m.full, directory=v.directory, ports=v.ports, options=VOLUMES, name='b0')
        time.sleep(2.5)  # heartbeats of the stranger alone
        for i in range(len(a.v)):
            a.again(i)
        what = 'all but the stranger' + ' and the master' * master_too
        wait_for(f'all files after a restart of {what}', lambda: not a.lost())
        c.ok(f'after a restart of {what} its volumes are rejected', rejected(a.m))
        c.equal('and it has no name of ours', mark(v), None)
        c.equal('b0 ends', v.end(), 0)


def directories_without_a_cluster_go_on(a):
    """As older versions and SeaweedFS leave them."""
    for p in (*a.v, a.m):
        p.end()
    for v in a.v:
        os.unlink(os.path.join(v.data, 'dfs.cluster'))
    a.master_again()
    for i in range(2):
        a.again(i)
    wait_for('all files', lambda: not a.lost())
    wait_for('the directories to be named', lambda: all(mark(v) for v in a.v))
    a.store(b'goes on', 'collection=on')


def a_number_that_somebody_chose_holds_up_nobody(a):
    for p in (*a.v, a.m):
        p.end()
    with open(os.path.join(a.v[0].data, 'backup_20261222.idx'), 'w') as f:
        f.write('a date is no volume of ours')
    a.master_again()
    for i in range(2):
        a.again(i)
    wait_for('the master to know what there is', lambda: ask(a.m.master, '/dir/lookup?volumeId=99999')[0] == 404)
    a.store(b'beside it', 'collection=beside')


def replicas_may_be_configured_one_after_the_other(a):
    fid = a.store(b'twice', 'collection=twice&replication=001')
    vid = fid.split(',')[0]

    def known():
        got = json.loads(ask(a.m.master, '/dir/lookup?volumeId=' + vid)[2]).get('locations') or []
        layouts = json.loads(ask(a.m.master, '/dir/status')[2])['Topology']['Layouts']
        return len(got), [x['replication'] for x in layouts if x['collection'] == 'twice']
    for v, want in zip(a.v, (['001'], ['010'])):
        with Peer(f'127.0.0.1:{v.grpc}') as peer:
            peer.unary(VOLUME + 'VolumeConfigure', message({1: int(vid), 2: '010'}))
        time.sleep(2.5)  # two heartbeats
        wait_for(f'both replicas, as {want}', lambda: known() == (2, want))
    c.equal('nobody was rejected', rejected(a.m), [])


def a_new_disk_does_not_make_a_stale_replica_foreign():
    with ReplicaCluster(o.dfs, servers=3, master_options=['-repairDelay=1s']).up() as s:
        volume = volume_of(s.put(b'x'))
        away = s.converge().full(volume)[0].kill()
        s.wait('the rebuild', lambda: len(full := s.full(volume)) == 2 and away not in full)
        new_disk = temp_dir()
        away.start(f'-dir={away.data},{new_disk}')
        s.wait('the cluster id on the new disk', lambda: os.path.exists(new_disk + '/dfs.cluster'))
        s.wait('the end of the stale replica', lambda: sum(volume in v.dats() for v in s.volume_nodes) == 2)
        c.equal('a server with a new disk is trusted', rejected(s[0]), [])


a_new_disk_does_not_make_a_stale_replica_foreign()
a = Fixture('a')
a_first_start_asks_no_questions(a)
replicas_may_be_configured_one_after_the_other(a)
the_state_is_lost_or_old(a)
b, stranger = a_server_of_another_cluster_is_rejected(a)
in_whatever_order_they_come_back(a, who_joins_on_purpose_brings_what_has_a_free_number(a, b, stranger))
directories_without_a_cluster_go_on(a)
a_number_that_somebody_chose_holds_up_nobody(a)
a.end()
c.done()
