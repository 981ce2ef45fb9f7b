#!/usr/bin/env python3
"""A change of leader between the two programs: `weed volume` under three dfs masters, `dfs volume` under three of `weed master`.
Both mostly wait, so they run side by side.
tier: slow"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, get_json, json_of, nodes_of, volumes_of
from kit.cluster import Cluster
from kit.node import VolumeServer
from kit.process import Process
from kit.system import free_port, temp_dir, weed_binary
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
WEED = weed_binary()


def weed(command, ports, *options):
    directory = temp_dir()
    p = Process([WEED, '-logtostderr=true', command, '-ip=127.0.0.1', '-ip.bind=127.0.0.1', f'-port={ports[0]}',
                 f'-port.grpc={ports[1]}', f"-{'mdir' if command == 'master' else 'dir'}={directory}", *options], directory, command)
    p.addr = f'127.0.0.1:{ports[0]}'
    return p


def put(master, query=''):
    """The id, once it was written to."""
    a = json_of(ask(master, '/dir/assign?' + query)[2])
    return 'fid' in a and ask(a['url'], '/' + a['fid'], 'PUT', b'bytes')[0] == 201 and a['fid']


def weed_volume_under_dfs(c):
    with Cluster(o.dfs, 3).start() as g:
        leader = g.settled()
        theirs = weed('volume', (free_port(), free_port()), '-max=9',
                      '-master=' + ','.join(n.full for n in (*g.others(leader), leader)))
        ours = VolumeServer(o.dfs, g.masters, options=['-max=9'], wait=False)
        g.wait('a follower to send it on', lambda: len(nodes_of(g.leader().master)) == 2)
        fid = g.wait('a write', lambda: put(g.leader().master, f'dataNode={theirs.addr}'))
        for what, change in (('handed over', lambda: g.command('transfer')), ('was killed', lambda: g.leader().kill())):
            change()
            status = ask(g.leader().master, '/dir/lookup?volumeId=' + fid)[0]
            c.ok(f'the leader {what}: the volume of weed is not called missing', status in (200, 503), status)
            g.wait('a write', lambda: put(g.leader().master))
            c.equal('and no other one is made', volumes_of(ours.volume), {})
        theirs.kill()
        c.equal('dfs ends well', (ours.end(), g.end()), (0, {}))


def dfs_volume_under_weed(c):
    ports = [(free_port(), free_port()) for _ in range(3)]
    peers = ','.join(f'127.0.0.1:{p}.{g}' for p, g in ports)
    masters = [weed('master', p, f'-peers={peers}', '-volumeSizeLimitMB=64', '-electionTimeout=1s', '-heartbeatInterval=100ms',
                    '-telemetry=false') for p in ports]
    v = VolumeServer(o.dfs, peers, options=['-max=30'], wait=False)
    for what in ('first', 'next'):
        connected = []

        def is_with_leader(connected=connected):
            listed = (get_json(f'http://{v.volume}/status') or {}).get('Masters', [])
            connected[:] = [m for m in masters for x in listed if x['Connected'] and x['Address'] == m.addr]
            return any(json_of(ask(m.addr, '/cluster/status')[2]).get('IsLeader') and put(m.addr) for m in connected)
        wait_for(f'a write under the {what} leader', is_with_leader)
        c.equal(f'one stream, to the {what} leader of weed', len(connected), 1)
        masters.remove(connected[0])
        connected[0].kill()
    masters[0].kill()
    c.equal('the server ends well', v.end(), 0)


run_cases(c, [weed_volume_under_dfs, dfs_volume_under_weed], 2)
c.done()
