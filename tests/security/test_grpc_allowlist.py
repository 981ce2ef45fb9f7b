#!/usr/bin/env python3
"""Without a key file, the allowlist guards the same gRPC calls as in SeaweedFS, and the cluster's own servers pass it.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import Cluster
from kit.grpc_client import MASTER, VOLUME, Code, Peer, message
from kit.keys import proof
from kit.node import Server
from kit.wait import eventually, wait_for

o = arguments(__doc__)
c = Checks()
CLIENT = '127.0.0.2'  # the servers and the stranger all call from 127.0.0.1
# What SeaweedFS 4.48 guards, and then what only dfs does.
AT_VOLUME = [VOLUME + x for x in '''
    AllocateVolume BatchDelete DeleteCollection FetchAndWriteNeedle ReadAllNeedles ScrubVolume SetState VacuumVolumeCleanup
    VacuumVolumeCommit VacuumVolumeCompact VolumeConfigure VolumeConsolidateIndex VolumeCopy VolumeDelete VolumeMarkReadonly
    VolumeMarkWritable VolumeMount VolumeNeedleStatus VolumeServerLeave VolumeTailReceiver VolumeUnmount
    ReceiveFile WriteNeedleBlob'''.split()] + ['/dfs_pb.Attic/Purge', '/dfs_pb.Attic/Restore', '/dfs_pb.Sister/Take',
                                               '/dfs_pb.Files/List', '/dfs_pb.Attic/Expire', '/dfs_pb.Attic/RemoveEmpty']
AT_MASTER = [MASTER + x for x in ('RaftAddServer', 'RaftRemoveServer', 'RaftLeadershipTransfer')]


def denied(port, paths, **more):
    """The message cannot be parsed, so a call that gets in changes nothing."""
    with Peer(f'127.0.0.1:{port}') as peer:
        return [p for p in paths if peer.code(p, b'\xff', **more) == Code.PERMISSION_DENIED]


def strangers(c):
    for listed, rejected in ((CLIENT, True), ('localhost', True), ('127.0.0.1', False), ('', False)):
        s = Server(o.dfs, options=['-whiteList=' + listed], wait=False)
        wait_for('the server', lambda s=s: ask(s.volume, '/readyz')[0] == 200)
        for port, paths in ((s.vgrpc, AT_VOLUME), (s.grpc, AT_MASTER)):
            for shown in ([], [('x-dfs-cluster-key', 32 * '0')]):
                c.equal(f'-whiteList={listed} {shown}', denied(port, paths, metadata=shown), paths if rejected else [])
        c.equal('what SeaweedFS leaves open stays so', denied(s.vgrpc, [VOLUME + 'CopyFile', VOLUME + 'Ping']) +
                denied(s.grpc, [MASTER + 'Assign', MASTER + 'VolumeList', MASTER + 'CollectionDelete']), [])
        c.equal('it ends', s.end(), 0)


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


run_cases(c, [strangers, forwarded_by_a_follower, the_key_counts_through_a_follower])
c.done()
