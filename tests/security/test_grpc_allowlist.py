#!/usr/bin/env python3
"""Without a key file, the allowlist guards the gRPC calls, and the members of the cluster pass it.
sim: yes
key: none, because the allowlist guards all calls only in such a cluster"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import Cluster
from kit.grpc_client import MASTER, Code, Peer, message
from kit.keys import proof
from kit.node import Node, Server, VolumeServer
from kit.security.routes import master_methods, volume_methods
from kit.wait import eventually, wait_for

o = arguments(__doc__)
c = Checks()
CLIENT = '127.0.0.2'  # the servers and the stranger all call from 127.0.0.1
AT_VOLUME = [x for x in volume_methods() if not x.endswith('/GetSets')]  # which is a status
AT_MASTER = [MASTER + x for x in ('RaftAddServer', 'RaftRemoveServer', 'RaftLeadershipTransfer')]


def denied(port, paths, host='127.0.0.1', **more):
    """The message cannot be parsed, so a call that gets in changes nothing."""
    with Peer(f'{host}:{port}') as peer:
        return [p for p in paths if peer.code(p, b'\xff', **more) == Code.PERMISSION_DENIED]


def strangers(c):
    for listed, rejected in ((CLIENT, True), ('localhost', True), ('127.0.0.1', False), ('', False)):
        s = Server(o.dfs, options=['-whiteList=' + listed], wait=False)
        wait_for('the server', lambda s=s: ask(s.volume, '/readyz')[0] == 200)
        for port, paths in ((s.vgrpc, AT_VOLUME), (s.grpc, AT_MASTER)):
            for shown in ([], [('x-dfs-cluster-key', 32 * '0')]):
                c.equal(f'-whiteList={listed} {shown}', denied(port, paths, metadata=shown), paths if rejected else [])
        c.equal("the address of a member admits to the master's other calls", denied(s.grpc, master_methods()), AT_MASTER * rejected)
        c.equal('it ends', s.end(), 0)


def only_known_servers_join(c):
    """The volume servers call from 127.0.0.1, which is not the master's address."""
    m = Node(o.dfs, 'master', options=['-pulseSeconds=1'], host='127.0.0.3').start()
    member = VolumeServer(o.dfs, m.full, host='127.0.0.5')
    m.wait('a volume', lambda: 'fid' in m.assign())
    member.end()
    m.end()
    m.start('-whiteList=' + CLIENT)
    c.equal('a stranger', denied(m.grpc, master_methods(), host=m.host), master_methods()[1:])
    with Peer(f'{m.host}:{m.grpc}') as peer:
        c.equal('its heartbeat', peer.code(MASTER + 'SendHeartbeat', message({1: '127.0.0.6', 2: 1, 12: 1})), Code.PERMISSION_DENIED)
    member.start()
    c.ok('a known server returns', eventually(lambda: ask(member.volume, '/readyz')[0] == 200))
    c.equal('they end', (member.end(), m.end()), (0, 0))


def forwarded_by_a_follower(c):
    with Cluster(o.dfs, 3) as g:
        for n in g.nodes:
            n.start('-whiteList=' + ('127.0.0.1' if n is g[0] else CLIENT))
        if g.settled() is g[0]:
            g[0].kill()
            g.leader()
            g[0].start('-whiteList=127.0.0.1')
            g.settled()
        with Peer(f'127.0.0.1:{g[0].grpc}') as peer:
            c.ok("the leader trusts the follower's list",
                 eventually(lambda: peer.code(MASTER + 'RaftLeadershipTransfer', message({})) == Code.OK))


def the_key_counts_through_a_follower(c):
    """So does the token of a watcher, but only for the status."""
    key, token, target = 'ab' * 32, 'c3' * 32, '/dir/status'
    watcher = {'Authorization': 'Bearer ' + token}
    with Cluster(o.dfs, 3, options=['-whiteList=' + CLIENT], env={'DFS_CLUSTER_KEY': key, 'DFS_WATCH_TOKEN': token}).start() as g:
        for n in g.nodes:
            c.ok(f'{n} admits the key', eventually(lambda n=n: ask(n.master, target, headers=proof(key, n.master, 'GET', target))[0] == 200))
            c.equal(f'{n} admits nobody who only claims it', ask(n.master, target, headers={'X-Dfs-Passed-For': 'holder-of-the-key'})[0], 401)
        for n in g.nodes:
            c.equal(f'{n} shows a watcher the status', [ask(n.master, x, headers=watcher)[0] for x in ('/', target)], [200, 401])
            c.equal(f'{n} admits nobody who only claims to watch', ask(n.master, '/', headers={'X-Dfs-Passed-For': 'watcher'})[0], 401)


run_cases(c, [strangers, only_known_servers_join, forwarded_by_a_follower, the_key_counts_through_a_follower])
c.done()
