#!/usr/bin/env python3
"""Tests volume servers under a Raft cluster: a stream to each master, a new leader that already knows the volumes, calls from former
leaders, volumes that a leader left unfinished, lost or recovered Raft logs, and clients that lose a node.
scale: every
sim: yes
tier: gate"""
import concurrent.futures
import os
import re
import shutil
import signal
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.benchmark import benchmark, complete_and_failed
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, get_json, metric, volumes_of
from kit.cluster import Cluster
from kit.erasure.steps import Steps
from kit.grpc_client import VOLUME, Code, Peer, message
from kit.node import VolumeServer
from kit.system import run, temp_dir

o = arguments(__doc__)
c = Checks()
pool = concurrent.futures.ThreadPoolExecutor(4)


def status(v):
    return get_json(f'http://{v.volume}/status') or {}


def streams(v):
    return sum(m['Connected'] for m in status(v).get('Masters', []))


def kept(v):
    """[cluster, volume id, term] of its directory."""
    path = os.path.join(v.data, 'dfs.cluster')
    if not os.path.exists(path):
        return []
    with open(path) as f:
        return f.read().split()[:3]


def server(g, masters=None, like=None, options=('-max=20',)):
    """Once it has a stream to each master that runs."""
    v = VolumeServer(o.dfs, masters or g.masters, like and like.directory, options, ports=like and like.ports, wait=False)
    g.wait('its streams', lambda: streams(v) == len(g.awake()))
    return v


def write(g, query=''):
    """The volume's id and the status."""
    a = g.wait('an id', lambda: (x := g.leader().assign(query)).get('fid') and x)
    return int(a['fid'].split(',')[0]), ask(a['url'], '/' + a['fid'], 'PUT', b'bytes')[0]


def call(v, method, volume_id, fencing_token):
    with Peer(f'127.0.0.1:{v.grpc}') as p:
        return p.code(VOLUME + method, message({1: volume_id}), metadata=[('dfs-mandate', fencing_token)] if fencing_token else None)


def takeover_and_fence(c):
    with Cluster(o.dfs, 3).start() as g:
        first = g.settled()
        v = server(g, f'localhost:{first.port}.{first.grpc}')
        c.equal('a server that was given one master, by another name, knows each once', len(status(v)['Masters']), 3)
        vid, _ = write(g)
        g.wait('all masters to know it', lambda: all(f'"Id":{vid}' in ask(n.master, '/vol/status?local=true')[2].decode()
                                                     for n in g.nodes))
        had, old = set(volumes_of(v.volume)), status(v)
        gone = g.leader().kill()
        c.equal('without a leader it stays ready', ask(v.volume, '/readyz')[0], 200)
        c.equal('the next leader hands out what there is', (write(g)[1], set(volumes_of(v.volume))), (201, had))
        g.wait('the new term in the directory', lambda: kept(v) and int(kept(v)[2]) > old['Term'])
        gone.start()
        g.wait('a stream to the master that is back', lambda: streams(v) == 3)
        g.settled()
        g.wait('the removal', lambda: g.command('remove', gone.master)[0] == 0)
        g.wait('the list to follow', lambda: len(status(v)['Masters']) == (3 if gone is first else 2))
        c.equal('the masters end well', g.end(), {})
    v.kill()
    v = VolumeServer(o.dfs, g.masters, v.directory, ports=v.ports, wait=False)
    g.wait('the server', lambda: vid in volumes_of(v.volume) and not volumes_of(v.volume)[vid]['Loading'])
    c.equal('without any master it is not ready', ask(v.volume, '/readyz')[0], 503)
    cluster, _, term = kept(v)
    stale = f"{cluster} {old['Term']}"
    changing = ['AllocateVolume', 'VolumeDelete', 'VolumeMount', 'VolumeUnmount', 'VolumeMarkReadonly', 'VolumeMarkWritable',
                'VolumeConfigure', 'VacuumVolumeCompact', 'VacuumVolumeCommit', 'VacuumVolumeCleanup', 'VolumeServerLeave']
    c.equal('after a restart it rejects the old term', {call(v, x, vid, stale) for x in changing}, {Code.FAILED_PRECONDITION})
    c.equal('and another cluster', call(v, 'VolumeDelete', vid, '0' * 36 + ' 9999'), Code.FAILED_PRECONDITION)
    c.equal('and counts that', metric(v.volume, 'dfs_volume_fenced_calls_total'), len(changing) + 1)
    c.equal('nonsense is no fencing token', call(v, 'VolumeDelete', vid, cluster + ' ' + '0' * 99), Code.INVALID_ARGUMENT)
    c.equal('anybody may look', call(v, 'VolumeStatus', vid, stale), Code.OK)
    c.equal('a caller without a fencing token is served', call(v, 'AllocateVolume', 900, None), Code.OK)
    later = int(term) + 5
    c.equal('a later term is on the disk before the response', (call(v, 'AllocateVolume', 901, f'{cluster} {later}'), kept(v)[2]),
            (Code.OK, str(later)))
    c.equal('it ends well', v.end(), 0)
    c.equal('the log names what was carried out', re.findall(r'executing (\w+) of term (\d+)', v.log_text()),
            [('AllocateVolume', str(later))])


def unfinished(masters):
    """Server b stands still while volumes are made, and dies with the leader.  It comes back with room for one."""
    with Cluster(o.dfs, masters).start() as g:
        g.settled()
        a, b = server(g), server(g)
        b.p.send_signal(signal.SIGSTOP)
        leader = g.leader()
        pool.submit(leader.get, '/vol/grow?replication=001&count=3')
        pool.submit(leader.get, f'/vol/grow?count=1&dataNode={b.volume}')
        g.wait('the plans', lambda: leader.group()['OpenPlans'] >= 4 and
               sum(not x['ReadOnly'] for x in volumes_of(a.volume).values()) >= 3)
        used = min(volumes_of(a.volume))
        path = f'/{used},01637037d6'
        c.equal(f'{masters}: one half-made volume gets a file', ask(a.volume, path + '?type=replicate', 'PUT', b'kept')[0], 201)
        leader.kill()
        b.kill()
        c.equal(f'{masters}: its server ends well', a.end(), 0)  # and tells of the file at once when it is back
        leader.start()
        a = server(g, like=a)
        g.wait('the plan of that one to be closed', lambda: g.leader().group()['OpenPlans'] < 4)
        c.ok(f'{masters}: the others wait for the server', g.leader().group()['OpenPlans'] > 0)
        if masters > 1:
            b.ports = None  # its directory is found at another address
        b = server(g, like=b, options=['-max=1'])
        g.wait('all plans to be closed', lambda: g.leader().group()['OpenPlans'] == 0)
        whole = set(volumes_of(b.volume))
        c.equal(f'{masters}: one is finished, the others are taken back',
                (len(whole), set(volumes_of(a.volume))), (1, whole | {used}))
        c.equal(f'{masters}: the file is there', ask(a.volume, path)[2], b'kept')
        c.equal(f'{masters}: the finished one takes writes', write(g, 'replication=001'), (*whole, 201))
        c.equal(f'{masters}: all end well', (a.end(), b.end(), g.end()), (0, 0, {}))


def unfinished_volumes(c):
    with concurrent.futures.ThreadPoolExecutor(2) as both:
        list(both.map(unfinished, (1, 3)))


def killed_before_the_superblock(c):
    with Cluster(o.dfs, 1, env={}) as g:
        v, steps = g.add_server(), Steps(g)
        g.up()
        path = os.path.join(os.path.realpath(v.data), 'new_1.dat')
        with steps.trap(f'*; write {path}') as trap:
            growth = pool.submit(g.ask_leader, '/vol/grow?count=1&collection=new')
            g.wait('the first write', trap.has_sprung)
        v.kill()
        growth.result()
        c.equal('the .dat is empty', os.path.getsize(path), 0)
        v.start().wait_loaded()
        g.wait('the plan to be closed', lambda: g.leader().group()['OpenPlans'] == 0)
        c.equal('no broken volume is left', volumes_of(v.volume), {})
        c.ok('the file is renamed', os.path.exists(path + '.incomplete'))
        c.equal('all end well', (v.end(), g.end()), (0, {}))


def deposed_in_a_growth(c):
    with Cluster(o.dfs, 3).start() as g:
        g.settled()
        v = server(g)
        v.p.send_signal(signal.SIGSTOP)
        leader = g.leader()
        growth = pool.submit(ask, leader.master, '/vol/grow?count=1')
        g.wait('the plan', lambda: leader.group()['OpenPlans'] > 0)
        for n in g.others(leader):
            n.kill()
        c.ok('the growth of a deposed leader ends', growth.result()[0] in (502, 503), growth.result())
        c.equal('and so does the master, with its call under way', g.end(), {})
        v.kill()


def lost_logs(c):
    with Cluster(o.dfs, 3).start() as g:
        g.settled()
        v = server(g)
        vid, _ = write(g)
        cluster = g.wait('the mark', lambda: kept(v))[0]
        for n in g.nodes:
            n.lose_log()
        call(v, 'VolumeMarkWritable', vid, f'{cluster} 500')
        g[0].start()
        g[1].start()
        g.wait('streams to masters that seek', lambda: streams(v) == 2)
        g.start().settled()
        g.wait('a term above the lost ones', lambda: status(v)['Term'] > 500)
        s = g.leader().status()
        c.ok('a group that lost all logs takes the id, with a safety margin', s['TopologyId'] == cluster and s['MaxVolumeId'] > 1000, s)
        c.equal('and goes on with the volume', write(g), (vid, 201))

        g.settled()
        for n in g.nodes:
            n.kill()
        g[0].start('-recover')
        recovered = g.wait('the server to change over', lambda: kept(v)[0] != cluster and kept(v)[0])
        c.equal('the old id is rejected then', call(v, 'VolumeDelete', vid, f'{cluster} 9999'), Code.FAILED_PRECONDITION)
        g[0].kill()
        g[1].start()
        g[2].start()
        g.wait('the old majority to halt', lambda: all(n.group().get('Role') in ('halted', 'seeking') for n in g.awake()))
        g.start().settled()
        g.wait('streams to all', lambda: streams(v) == 3)
        c.equal('it joins the recovered group', ({n.status()['TopologyId'] for n in g.nodes}, write(g)), ({recovered}, (vid, 201)))
        c.equal('all end well', (v.end(), g.end()), (0, {}))


def two_leaders(c):
    """Masters that know nothing of each other: the cluster's, one on a copy of its directory, and a new one.
    With keys, the server would not even talk to the new one."""
    with Cluster(o.dfs, 3, options=['-generateKey=false']) as g:
        ours, copy, new = g.nodes
        for n in g.nodes:
            n.peers = []
        ours.start()
        v = server(g)
        write(g)
        g.wait('the mark', lambda: kept(v))
        before = status(v)['Term']
        ours.end()
        shutil.copytree(ours.mdir, copy.mdir)
        call(v, 'VolumeMarkWritable', 1, f'{kept(v)[0]} {before + 10}')
        ours.start()
        term = g.wait('a raised term', lambda: (t := status(v)['Term']) > before + 10 and t)
        g.start().wait('the copy to take the server', lambda: streams(v) == 2)
        c.ok('a new master does not take the id of a cluster that has a leader',
             new.says('is rejected') and new.status()['TopologyId'] != kept(v)[0])
        rejection = copy.get('/vol/grow?count=1')
        c.ok('the copy makes no volume', 'rejected AllocateVolume' in rejection.get('error', ''), rejection)
        c.equal('and does not outbid the leader', status(v)['Term'], term)
        ours.kill()
        g.wait('the copy to go on once the leader is gone', lambda: status(v)['Term'] > term)
        c.equal('all end well', (v.end(), g.end()), (0, {}))


def clients(c):
    with Cluster(o.dfs, 3, 'server', ['-volume.max=30', '-master.defaultReplication=001']).start() as g:
        g.settled()
        vid, _ = write(g)
        c.ok('three fresh nodes start without a safety margin', vid < 1000, vid)
        directory = temp_dir()

        def requests(method):
            return sum(metric(n.volume, 'SeaweedFS_volumeServer_request_total', {'type': method}) or 0 for n in g.awake())
        load = pool.submit(benchmark, o.dfs, g.masters, f'-list={temp_dir()}/list', '-n=1500', '-c=4', '-replication=001', cwd=directory)
        g.wait('writes', lambda: requests('POST') > 50 or load.done())
        gone = g.leader().kill()
        code, out = load.result()
        c.ok('no request of a benchmark fails with a node', code == 0 and complete_and_failed(out) == [(1500, 0)] * 2, out[-1500:])
        gone.start()
        g.settled()
        c.equal('the nodes end well', g.end(), {})
    with Cluster(o.dfs, 3).start() as g:
        g.settled()
        a, b = server(g), server(g)
        first = g.wait('an id', lambda: (x := g.leader().assign('replication=001')).get('fid') and x)
        masters = ','.join(n.master for n in (g.leader().freeze(), *g.awake()))
        c.equal('replicas are looked up past a frozen leader', ask(first['url'], '/' + first['fid'], 'PUT', b'bytes')[0], 201)
        upload = pool.submit(run, [o.dfs, 'upload', f'-master={masters}', __file__], 40)
        download = run([o.dfs, 'download', f'-master={masters}', f'-dir={directory}', first['fid']], 40)
        c.ok('upload and download get past it', (upload.result()[0], download[0]) == (0, 0), (upload.result(), download))
        c.equal('all end well', (a.end(), b.end(), g.end()), (0, 0, {}))


run_cases(c, [takeover_and_fence, unfinished_volumes, killed_before_the_superblock, deposed_in_a_growth, lost_logs, two_leaders,
              clients])
c.done()
