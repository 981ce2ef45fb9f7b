"""Three or five simulated nodes with `dfs server -s3 -fs`, three replicas and a journal directory.  Their timers have the default values."""
import pathlib
import time
from collections.abc import Iterable

from kit import client
from kit.backup.site import GatewayCluster
from kit.cluster import Cluster
from kit.nbd import Gateway
from kit.network import Network
from kit.process import Process
from kit.s3.servers import S3Server
from kit.system import free_port

PARTITIONS = 4
OPTIONS = ['-master.defaultReplication=002', '-master.minReplicas=majority', '-pulseSeconds=5', f'-s3.partitions={PARTITIONS}', '-s3.loops=1',
           '-fs', '-fs.loops=1']
POLL_TIMEOUT_S = 2
NBD_PORT = 10809


class PartialNode(S3Server):
    def equip(self) -> None:
        self.fs_port, self.journal_dirs = free_port(), [str(pathlib.Path(self.directory, 'journal'))]
        self.options += [f'-fs.port.peer={self.fs_port}', f'-volume.journalDir={self.journal_dirs[0]}']

    def cluster_ports(self) -> dict[str, int]:
        """Those that other nodes use."""
        return {'master': self.port, 'master-grpc': self.grpc, 'raft': self.raft, 'volume': self.vport, 'volume-grpc': self.vgrpc,
                's3-peer': self.peer_port, 'fs-peer': self.fs_port}

    def is_alive(self) -> bool:
        return self.running and self.p.poll() is None

    def is_ready(self) -> bool:
        """As a load balancer sees its S3 gateway."""
        return client.ask(self.s3, '/-/ready', timeout=POLL_TIMEOUT_S)[0] == 200


class PartialSite(GatewayCluster):
    """It is created stopped.  `stage` says what is being done, and `events` is the timeline, as (time, text)."""

    def __init__(self, dfs: str, network: Network, count: int):
        self.network, self.stage, self.events, self.connections = network, 'the start', [], {}
        self.nbd_gateways = {}  # {node: the process beside it}
        Cluster.__init__(self, dfs, count, 'server', OPTIONS)

    def add(self, host: str = '', kind: str = '') -> PartialNode:
        self.made += 1
        node = PartialNode(self.dfs, self.options, name=f'n{self.made}', host=self.network.new_host())
        node.equip()
        self.network.connect(node)
        return self.enlist(self.nodes, node)

    def on_new_host(self, process: Process) -> Process:
        process.host = self.network.new_host()
        self.network.connect(process)
        self.extras.append(process)
        return process

    def add_nbd_gateways(self, are_inside: bool) -> None:
        """One on each node's host: in the node's process from its next start on, or beside it and started at once."""
        for node in self.nodes:
            if are_inside:
                node.options += ['-nbd', f'-nbd.listen={node.host}:{NBD_PORT}', '-nbd.keysOnly', '-nbd.loops=1']
                continue
            gateway = Gateway(self.dfs, self.masters, ['-keysOnly', '-loops=1'], name=f'nbd@{node}', host=node.host)
            gateway.address = node.host, NBD_PORT
            self.network.connect(gateway)
            self.extras.append(gateway)
            self.nbd_gateways[node] = gateway.start()

    def turn_off(self, node: PartialNode) -> None:
        for process in filter(None, (node, self.nbd_gateways.get(node))):
            process.abort()

    def turn_on(self, node: PartialNode) -> None:
        """Starts what does not run on that node's host."""
        if not node.is_alive():
            node.abort().start()
        if node in self.nbd_gateways and not self.nbd_gateways[node].running:
            self.nbd_gateways[node].start()

    def note(self, text: str) -> None:
        self.events.append((time.time(), text))

    def enter(self, stage: str) -> None:
        self.stage = stage
        self.note(stage)

    def poll(self, node: PartialNode, path: str) -> dict:
        """A document of a master, or {}.  The connection is kept, because handshakes are most of the cost of a run."""
        connection = self.connections.setdefault(node, client.Client(node.master, POLL_TIMEOUT_S))
        try:
            return client.json_of(connection('GET', path)[2])
        except client.NoResponse:
            return {}

    def health(self, node: PartialNode) -> dict:
        return self.poll(node, '/cluster/health')

    def leader_now(self, among: Iterable[PartialNode] | None = None) -> PartialNode | None:
        return next((n for n in among or self.awake() if self.poll(n, '/cluster/status').get('IsLeader')), None)

    def node_at(self, address: str) -> PartialNode:
        return next(n for n in self.nodes if address.startswith(n.host + ':'))

    def await_health(self) -> dict:
        return self.wait('a healthy status', lambda: (doc := self.health(self[0])).get('Status') == 0 and doc,
                         explain=lambda: self.run('status')[1])

    def votes(self, node: PartialNode) -> bool:
        """Of an even number of masters, one is a standby."""
        return len(self.nodes) % 2 == 1 or any(m['Voter'] and m['Address'] == node.full for m in self.leader().group()['Members'])

    def make_leader(self, node: PartialNode) -> None:
        self.wait(f'{node} to lead', lambda: self.leader_now([node]) or (self.run('cluster', 'transfer', node.master) and None))

    def replicas(self) -> dict[int, set[PartialNode]]:
        """{volume id: the nodes that have its file}"""
        found = {}
        for node in self.nodes:
            for volume_id in node.dats():
                found.setdefault(volume_id, set()).add(node)
        return found
