"""Three nodes in a simulated network that serve blobs, S3, virtual disks and file systems, with a client for each."""
import os
from collections.abc import Callable, Iterable

from kit import nbd, simulation
from kit.fs.faults import DrivenMount
from kit.network import Network
from kit.pauses import BlobClient, disk_client, mount_client, s3_client
from kit.s3.servers import S3Cluster, S3Server

BUCKETS = ['first', 'second', 'third']


class EveryService(S3Cluster):
    def __init__(self, dfs: str, network: Network) -> None:
        self.network, self.disks, self.mounts = network, {}, []
        super().__init__(dfs, ['-fs', '-s3.partitions=4'])

    def add(self, host: str | None = None, kind: str | None = None) -> S3Server:
        node = super().add(self.network.new_host())
        self.network.connect(node)
        os.mkdir(node.data)
        node.array = simulation.disk_at(node.data)
        return node

    def add_clients(self) -> None:
        """Every node has an NBD gateway, and holds some of the buckets and file systems."""
        for node, name in zip(self.nodes, BUCKETS):
            node.client().create_bucket(name)
            self.wait('the file system gateways', lambda n=node: n.command('fs', 'ls')[0] == 0)
            node.must('fs', 'create', name)
            node.must('nbd', 'create', name, '-size=64m')
            gateway, mount = nbd.Gateway(self.dfs, self.masters), DrivenMount(self, name, {})
            gateway.host, mount.host = node.host, self.network.new_host()
            for process in gateway, mount:
                self.network.connect(process)
                self.extras.append(process)
            self.disks[node] = gateway.start().attach(name)
            mount.up()
            self.mounts.append(mount.connect())

    def clients_of(self, nodes: Iterable[S3Server]) -> dict[str, Callable[[int], bool]]:
        """The clients, as kit.pauses defines them, by name.  They use the gateways of `nodes`."""
        clients = {'blobs': BlobClient(self)}
        for node in nodes:
            clients[f'S3 at {node}'] = s3_client(node.client(), BUCKETS)
            clients[f'disk at {node}'] = disk_client(self.disks[node])
        return clients | {f'mount {name}': mount_client(calls) for name, calls in zip(BUCKETS, self.mounts)}
