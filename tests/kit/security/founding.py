"""Nodes that stand for separate machines: none finds another's dfs.key, and a command has only the key of the node that it runs on."""
from kit.cluster import Cluster
from kit.fixed_cluster import NET, PORTS
from kit.fs.servers import FsGateway
from kit.s3.servers import S3Gateway
from kit.security.machines import NO_LOCAL_KEY, key_path
from kit.system import json_in, run

SMALL = ['-master.volumeSizeLimitMB=64', '-master.growth=1', '-volume.max=20', '-volume.minFreeSpace=0']


def exit_status(node):
    """Waits until the daemon has exited by itself."""
    status = node.p.wait(120)
    node.abort()
    return status


class Machines(Cluster):
    def __init__(self, dfs, count, options=(), replication='auto'):
        super().__init__(dfs, count, 'server', [*SMALL, f'-master.defaultReplication={replication}', *options], NO_LOCAL_KEY)

    def on(self, node, *words):
        """(exit status, output) of a command on that node, or with None on a machine without a key."""
        return run([self.dfs, *words, '-master=' + self.masters], env={'DFS_KEY_PATH': key_path(node) if node else 'none'})

    def must(self, node, *words):
        """The output of the command, which is repeated until it succeeds."""
        return self.wait(' '.join(words), lambda: (r := self.on(node, *words))[0] == 0 and r, explain=lambda: self.on(node, *words)[1])[1]

    def token(self, node, *words):
        return json_in(self.must(node, 'token', 'new', '-json', *words))['Token']

    def keys(self, node):
        return json_in(self.must(node, 'key', 'status', '-json'))

    def listed(self, node):
        """The roles of the machines that have not been removed."""
        return sorted(m['Role'] for m in self.keys(node)['Machines'] if not m.get('RemovedAt'))

    def is_closed(self):
        """Whether every running master rejects a machine without the key."""
        return all(n.status().get('RequiresKey') for n in self.awake()) and self.on(None, 'token', 'new')[0] == 1

    def holds_blob(self, fid, data):
        return self.wait('the blob', lambda: any(n.read(fid) == data for n in self.servers()))


class FixedMachines(Machines):
    """Three nodes at the addresses of fixtures.  `root` has their directories, as for a FixedCluster."""

    def __init__(self, dfs, root):
        super().__init__(dfs, 0, ['-volume.zeroAheadMB=0'])
        for i in 1, 2, 3:
            node = self.add(f'{NET}{i}')
            node.use_ports(PORTS)
            node.mdir, node.data = str(root / node.name / 'm'), str(root / node.name / 'data')
        self.write_lists()

    def s3_gateway(self) -> S3Gateway:
        """A stopped gateway, which copies the file of a node, as does the next."""
        return S3Gateway(self.dfs, self.masters, ['-partitions=1'])

    def fs_gateway(self) -> FsGateway:
        return FsGateway(self.dfs, self.masters)
