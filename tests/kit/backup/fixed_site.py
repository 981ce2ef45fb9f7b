"""A FixedCluster with gateways of all three kinds, for the fixtures that have file systems, events and attachments."""
import os

from kit.backup.mirror import Mirror
from kit.fixed_cluster import FixedCluster
from kit.fs.mounts import Mount
from kit.fs.servers import FsGateway
from kit.nbd import Disks

HOST, WEBHOOK_PORT, FS_PORT, NBD_PORTS = '127.184.0.9', 7500, 7503, {'a': 7501, 'b': 7502}  # the stored state names them
KEEP = '-keep=36500d'


class KeyedFsGateway(FsGateway):
    def fs(self, *words):
        return super().fs(*words, *self.options)


class FixedSite(FixedCluster):
    """Beside the nodes, `root` has the mirror, the key file fs.key, and the directories of the NBD gateways a and b."""

    def __init__(self, dfs, root):
        super().__init__(dfs, root, options=['-master.defaultReplication=002'])
        self.root = root
        self.disks = Disks(dfs, self.masters, [self.security])
        self.mirror = Mirror(dfs, self.masters, root / 'mirror')

    def add_point(self, *options):
        """Returns its time."""
        self.mirror.must(KEEP, self.security, *options)
        return self.mirror.points()[-1]

    def named_nbd_gateway(self, name):
        gateway = self.nbd_gateway('-lease=2s')
        gateway.address = (HOST, NBD_PORTS[name])
        gateway.data = os.fspath(self.root / name)
        return gateway

    def fs_gateway(self):
        gateway = KeyedFsGateway(self.dfs, self.masters, [self.security], host=HOST)
        gateway.peer_port = FS_PORT
        return gateway

    def mount(self, source):
        """It has only the key of the file system."""
        return Mount(self, source, [f'-keyFile={self.root}/fs.key'])
