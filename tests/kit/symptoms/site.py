"""Simulated hosts with `dfs server -s3 -fs` on small disks, in a layout that a seed draws."""
import collections
import contextlib
import os
import shutil

from kit import simulation
from kit.backup.site import GatewayCluster, new_backup_path
from kit.network import Network
from kit.node import empty_directory
from kit.s3.servers import S3Server
from kit.system import free_port, small_disk

# `state` says where the masters keep theirs: on the first data disk, as in the README, or apart from the data.
Layout = collections.namedtuple('Layout', 'nodes replicas disks state')
LAYOUTS = [Layout(nodes, replicas, disks, state) for nodes, replicas in ((1, 1), (3, 2), (3, 3)) for disks in (1, 2)
           for state in ('first', 'apart')]


class Host(S3Server):
    """`mounts` are the mount points of its data disks, and `data_dirs` the directories below them."""
    has_gateways = True

    def command_line(self, *options: str) -> list[str]:
        self.data = ','.join(self.data_dirs)
        return [word for word in super().command_line(*options) if self.has_gateways or word not in ('-s3', '-fs')]

    def put_in_new_disk(self, mount: str) -> None:
        empty_directory(mount)
        os.mkdir(os.path.join(mount, 'dfs'))

    def put_in_new_disks(self) -> None:
        for mount in self.mounts:
            self.put_in_new_disk(mount)
        if self.mdir:
            shutil.rmtree(self.mdir, ignore_errors=True)


class Site(GatewayCluster):
    """It is created stopped, and needs root."""

    def __init__(self, dfs: str, network: Network, layout: Layout, disk_mb: int):
        self.network, self.layout, self.disk_mb, self.cleanup, self.backup = network, layout, disk_mb, contextlib.ExitStack(), None
        super().__init__(dfs, layout.nodes)

    def add(self, host: str = '', kind: str = '') -> Host:
        self.made += 1
        options = [*self.options, f'-master.defaultReplication=00{self.layout.replicas - 1}', '-volume.minFreeSpace=8MiB', '-fs',
                   f'-fs.port.peer={free_port()}']
        node = Host(self.dfs, options, name=f'n{self.made}', host=self.network.new_host())
        node.mounts = [self.cleanup.enter_context(small_disk(f'{self.disk_mb}m')) for _ in range(self.layout.disks)]
        node.data_dirs = [os.path.join(mount, 'dfs') for mount in node.mounts]
        node.mdir = node.mdir if self.layout.state == 'apart' else None
        for mount in node.mounts:
            simulation.disk_at(mount)
        node.put_in_new_disks()
        self.network.connect(node)
        self.cleanup.callback(node.abort)
        return self.enlist(self.nodes, node)

    def __exit__(self, *_: object) -> None:
        self.cleanup.close()

    def back_up(self) -> None:
        self.backup = new_backup_path()
        self.must('backup', self.backup)

    def restore_backup(self) -> None:
        """Replaces the single node's files, as docs/deployment.md describes."""
        node, = self.nodes
        node.abort().put_in_new_disks()
        self.must('restore', self.backup, '-dir=' + ','.join(node.data_dirs), *[f'-mdir={node.mdir}'] * bool(node.mdir))
        node.start()
