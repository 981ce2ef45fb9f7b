#!/usr/bin/env python3
"""Tests masters with many volume servers (tests/scale/fleet), and what a real server sends after its first full list of volumes.
scale: asan
"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, get_json, metric
from kit.cluster import Cluster
from kit.node import Master, VolumeServer
from kit.system import run
from kit.wait import eventually, wait_for
from scale.remote import Fleet

o = arguments(__doc__)
c = Checks()
# The fleet of the same build; ./dfs is a copy of the release's.
BUILD = next(d for d in (os.path.dirname(o.dfs), os.path.join(os.path.dirname(o.dfs), 'build/release'))
             if os.path.exists(os.path.join(d, 'tests/scale/fleet')))
SERVERS = 72  # more than a master looks at for an assign, or tells of a new volume at once
PATIENT = '-pulseSeconds=60'  # the servers send heartbeats each second, and none is taken for dead when the machine stands still


def servers_of(master, query=''):
    """{url: its volumes} as that master itself knows them."""
    centers = get_json(f'http://{master}/vol/status?local=true&{query}')['Volumes']['DataCenters']
    return {url: volumes for racks in centers.values() for rack in racks.values() for url, volumes in rack.items()}


def files_of(master, query=''):
    return sum(v['FileCount'] for volumes in servers_of(master, query).values() for v in volumes)


def all_agree(g, fleet):
    fleet.wait_known()
    return g.wait('every file', lambda: all(files_of(n.master) == fleet()['files'] for n in g.awake()))


def three_masters_follow_the_fleet(c):
    with Cluster(o.dfs, 3, 'master', [PATIENT, '-volumeSizeLimitMB=16']).start() as g:
        g.settled()
        with Fleet(BUILD, g, SERVERS, 0, pulse_s=1) as fleet:
            g.wait('the servers', lambda: all(metric(n.master, 'dfs_master_volume_servers') == SERVERS for n in g.nodes))
            s = fleet.load(g.leader(), 5000, 3000, 'replication=001')
            c.equal('ids are for servers that have the volume', (s['refused'], s['misled'], s['last_refusal']), (0, 0, ''))
            c.ok('volumes are made as others fill up', s['made'] >= 4, s)
            c.ok('every master hears of every file', all_agree(g, fleet))
            before = files_of(g[0].master, 'rack=rack1')
            fleet.load(g.followers()[0], 5000, 500, 'replication=001&rack=rack1')
            all_agree(g, fleet)
            c.equal('a rack that is asked for gets all files', files_of(g[0].master, 'rack=rack1') - before, 2 * 500)
            c.equal('and is listed alone', len(servers_of(g[0].master, 'rack=rack1')), 18)
            c.ok('every server is told its cluster', g.wait('members', lambda: fleet()['members'] == SERVERS))
            for n in g.nodes:
                n.restart()
            c.ok('masters that start cold learn it all again', all_agree(g, fleet))
            c.equal('they end', g.end(), {})


def lists_and_news(c):
    with Cluster(o.dfs, 1, 'master', [PATIENT]).start() as g, Fleet(BUILD, g, SERVERS, 200, pulse_s=1) as fleet:
        fleet.wait_known()
        fleet.subscribe(g[0])
        c.ok('a subscriber is told of every volume', g.wait('the map', lambda: fleet.heard() == SERVERS * 200))
        before = fleet()
        fleet('off', 3)
        g.wait('the loss', lambda: fleet.heard() == (SERVERS - 1) * 200)
        c.equal('a lost server is one message', fleet()['heard_messages'] - before['heard_messages'], 1)
        s = fleet.load(g[0], 5000, 1000)
        c.equal('and gets no ids', (s['refused'], s['misled']), (0, 0))
        all_files = s['files']
        g.wait('a pulse', lambda: fleet()['updates'] >= s['updates'] + SERVERS)
        c.equal('changes cost no full list', fleet()['full_lists'], before['full_lists'])
        fleet('on', 3)
        fleet.wait_known()
        c.ok('a volume is lost in silence', fleet('lose', 5)['files'] < all_files)
        c.ok('the digest brings that to light', all_agree(g, fleet))
        c.ok('for subscribers, too', g.wait('the news', lambda: fleet.heard() == SERVERS * 200 - 1))
        c.equal('the master ends', g.end(), {})


def many_volumes_change_at_once(c):
    volumes = 20000  # of a server: more than the planner puts on its work queue for being touched

    def counted(unavailable):
        replicas = g[0].status().get('Copies', {})
        return (replicas.get('Volumes'), replicas.get('Unavailable')) == (2 * volumes, unavailable)

    with Cluster(o.dfs, 1, 'master', [PATIENT]).start() as g, Fleet(BUILD, g, 2, volumes, pulse_s=1) as fleet:
        fleet.wait_known()
        g.wait('every set', lambda: len(get_json(f'http://{g[0].master}/vol/sets')['Sets']) == 2 * volumes)
        fleet('off', 1)
        c.ok('all volumes of a large server are missed', g.wait('the loss', lambda: counted(volumes)))
        status, text = run([o.dfs, 'volume', 'ls', '-master=' + g.masters])
        ids = [int(word) for x in text.splitlines() if (word := x.split()[0]).isdigit()]
        c.ok('a list of many pages has each volume once, in order', status == 0 and ids == list(range(1, 2 * volumes + 1)), text[-500:])
        c.equal('also those that are unavailable', text.count('unavailable'), volumes)
        text = run(['sh', '-c', f'"$0" volume ls -master={g.masters} | head -n 1', o.dfs])[1]
        c.ok('a reader that leaves causes no message', 'REPLICAS' in text and 'cannot write' not in text, text)
        fleet('on', 1)
        c.ok('and found again', g.wait('the return', lambda: counted(0)))
        c.equal('the master ends', g.end(), {})


def a_real_server_sends_changes(c):
    m = Master(o.dfs, options=[PATIENT])
    v = VolumeServer(o.dfs, m.full, options=['-pulseSeconds=1', '-max=50'])

    def heartbeats(kind):
        return metric(m.master, 'SeaweedFS_master_received_heartbeats', {'type': kind})

    def lists_for_a_file():
        lists, files = heartbeats('Volumes'), files_of(m.master)
        ask(v.volume, '/' + m.assign()['fid'], 'PUT', b'x')
        wait_for('the file', lambda: files_of(m.master) == files + 1)
        total = heartbeats('total')
        wait_for('the next heartbeat', lambda: heartbeats('total') > total)
        return heartbeats('Volumes') - lists

    # A volume that is made just at a pulse may cost one list.
    c.ok('a real server tells of a file without its list', any(lists_for_a_file() == 0 for _ in range(3)))
    get_json(f'http://{m.master}/vol/grow?count=20&collection=' + 'long' * 30)
    replicas = metric(m.master, 'dfs_master_volume_copies')
    m.kill()
    m = Master(o.dfs, m.directory, [PATIENT], ports=m.ports)
    c.ok('a list so long that it stands in line is taken',
         replicas > 20 and eventually(lambda: metric(m.master, 'dfs_master_volume_copies') == replicas), replicas)
    c.equal('both end', (v.end(), m.end()), (0, 0))


run_cases(c, [three_masters_follow_the_fleet, lists_and_news, many_volumes_change_at_once, a_real_server_sends_changes])
c.done()
