"""Clusters of dfs and SeaweedFS in any mix, and calls of SeaweedFS's VolumeServer service.  SeaweedFS fetches no volume from a loopback
address, so importing this module moves the script into a network namespace where the volume servers have another address.  If that is not
permitted, WEED_FETCHES is false."""
import atexit
import subprocess

from kit import proofs
from kit.client import nodes_of
from kit.cluster import ReplicaCluster
from kit.grpc_client import VOLUME, fields_of, message
from kit.grpcio import grpc, raw
from kit.network import Namespaces
from kit.system import weed_binary
from kit.wait import PATIENCE_S

ANY_REVISION = (1 << 32) - 1
WEED_MASTER = ['-volumeSizeLimitMB=64', '-telemetry=false', '-peers=none']
WEED = weed_binary()  # while it can be installed
WEED_FETCHES = Namespaces.possible()
HOST = Namespaces.NET + '1' if WEED_FETCHES else '127.0.0.1'
if WEED_FETCHES:
    atexit.register(Namespaces().close)


class RpcError(Exception):
    pass


def call(server, method, *requests):
    """The fields of each response."""
    options = [('grpc.max_receive_message_length', 64 << 20), ('grpc.use_local_subchannel_pool', 1)]
    address, path = f'{server.host}:{server.grpc}', VOLUME + method
    proof = list(proofs.header(key, address, 'gRPC', path).items()) if (key := proofs.key_at(address)) else None
    with grpc.insecure_channel(address, options) as channel:
        try:
            return [fields_of(x) for x in channel.stream_stream(path, raw, raw)(map(message, requests), PATIENCE_S, proof)]
        except grpc.RpcError as e:
            raise RpcError(f'{e.code().name}: {e.details()}') from None


def rejection(server, method, *requests):
    """Its text, or ''."""
    try:
        call(server, method, *requests)
        return ''
    except RpcError as e:
        return str(e)


def content_of(responses):
    return b''.join(a.get(1, [b''])[0] for a in responses)


def file_of(server, volume_id, suffix):
    return content_of(call(server, 'CopyFile', {1: volume_id, 2: suffix, 3: ANY_REVISION, 4: 1 << 40}))


class MixedCluster(ReplicaCluster):
    """One master and some servers, each 'dfs' or 'weed'."""

    def __init__(self, dfs, master, servers, **more):
        super().__init__(dfs, 1, len(servers), **more)
        if master == 'weed':
            self[0].dfs, self[0].options = WEED, WEED_MASTER
        elif 'weed' in servers:
            self[0].options.append('-pulseSeconds=5')  # as its servers send heartbeats
        for v, kind in zip(self.volume_nodes, servers):
            if kind == 'weed':
                v.become_weed(WEED)

    def add_server(self, place='r1', host=HOST):
        return super().add_server(place, host)

    def leader(self, among=None):
        return self[0]

    def up(self):
        """The master first: a SeaweedFS server that finds none waits for seconds."""
        self[0].start()
        self.wait('the master', lambda: self[0].status().get('IsLeader'))
        self.bring_up(*self.volume_nodes)
        return self

    def bring_up(self, *servers):
        for v in servers:
            v.start()
        for v in servers:
            self.wait(f'{v}', lambda v=v: (v.dfs != self.dfs or v.is_loaded()) and v.status() and v.volume in nodes_of(self[0].master))

    def end_ours(self):
        """The exit statuses of the servers of dfs."""
        return {v.end() for v in self.servers() if v.dfs == self.dfs}

    def weed(self, *words, text=''):
        done = subprocess.run([WEED, *words], input=text, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=4 * PATIENCE_S, cwd=self[0].directory, check=False)
        return done.stdout

    def shell(self, *commands, options=()):
        return self.weed('shell', '-master=' + self.masters, *options, text='\n'.join(['lock', *commands, 'unlock', '']))
