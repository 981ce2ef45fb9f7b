"""The kernel's NFS server and client in two guests, and three nodes with keys and TLS.

    with nfs_site(o.dfs, checks) as site:
        site.client.must('echo hello >/nfs/4.2/f')
        (site.other / 'f').read_text()

The server mounts the file system 'team' with a key.  The client mounts that export once for each of VERSIONS, so one event tests both."""
import contextlib
import pathlib
import types

from kit.fs.mounts import Mount
from kit.fs.remote_agent import PORT, RemoteAgent
from kit.fs.servers import FsCluster
from kit.guest_host import GuestHost, guest_network
from kit.network import Namespaces
from kit.security.deployment import secured
from kit.system import small_disk, temp_dir

VERSIONS = ('3', '4.2')
ADDRESS = Namespaces.NET + '100'
METRICS_PORT = 9327
GRACE_S = 10
PREPARE_SERVER = f'''
modprobe nfsd
mkdir -p /run/rpcbind /var/lib/nfs/v4recovery
touch /var/lib/nfs/etab /var/lib/nfs/rmtab
mount -t nfsd none /proc/fs/nfsd
echo {GRACE_S} >/proc/fs/nfsd/nfsv4gracetime
echo {GRACE_S} >/proc/sys/fs/nfs/nlm_grace_period
echo 0 >/proc/sys/fs/leases-enable
rpcbind
rpc.mountd
'''


class Nodes(FsCluster):
    """Each has an address and a small disk of its own."""

    def __init__(self, dfs, network):
        self.network = network
        super().__init__(dfs, ['-master.minReplicas=majority', '-volume.minFreeSpace=5', f'-metricsPort={METRICS_PORT}'])

    def add(self, host=None, kind=None):
        node = super().add(self.network.new_host())
        self.network.connect(node)
        node.data = self.network.enter_context(small_disk('512m'))
        return node


class NfsServer(GuestHost):
    """`keys` is the directory of team.key."""

    def __init__(self, dfs, network, name, keys):
        super().__init__(dfs, network, name, {'keys': keys})

    def up(self):
        super().up().must(PREPARE_SERVER)
        return self

    def try_mount(self, options='export,suid,dev'):
        """Returns None, or the exit status of a mount that fails."""
        self.start_daemon('mount', f'dfs mount -foreground -keyFile /keys/team.key -o {options} team /mnt')
        return self.wait_daemon('mount', 'grep " /mnt " /proc/mounts')

    def mount_log(self):
        return self.must('cat /tmp/mount.log')

    def export(self, path, fsid, writes='sync'):
        self.must(f'exportfs -i -o rw,{writes},no_subtree_check,no_root_squash,mountpoint,fsid={fsid} {Namespaces.NET}0/24:{path}')

    def serve(self, *options):
        if self.try_mount(*options) is not None:
            raise RuntimeError(self.mount_log())
        self.export('/mnt', 1)
        self.must('rpc.nfsd 8')

    def stop_threads(self):
        self.must('rpc.nfsd 0; exportfs -ua; exportfs -f')

    def stop_serving(self):
        """Returns the exit status of the mount."""
        self.stop_threads()
        self.must('umount /mnt')
        return self.wait_daemon('mount')

    def take_address(self):
        self.must(f'ip address add {ADDRESS}/24 dev eth0; arping -q -U -c 1 -I eth0 {ADDRESS}')

    def export_ext4(self):
        """The reference, at /ext4."""
        self.must('mkdir /ext4; mkfs.ext4 -q -b 4096 -N 8000 -J size=4 /dev/vda; mount -t ext4 /dev/vda /ext4')
        self.export('/ext4', 2)


class NfsClient(GuestHost):
    def up(self):
        super().up().start_daemon('agents', f'python3 -S -m kit.fs.remote_agent {self.host}')
        if self.wait_daemon('agents', f'netstat -ltn | grep ":{PORT} "') is not None:
            raise RuntimeError(self.must('cat /tmp/agents.log'))
        return self

    def mount(self, export='/mnt', top='/nfs', options=()):
        """At TOP/VERSION, for each version."""
        for version in VERSIONS:
            words = ','.join([f'vers={version}', 'timeo=50', *['nolock'] * (version == '3'), *options])
            self.must(f'mkdir -p {top}/{version}; mount.nfs {ADDRESS}:{export} {top}/{version} -o {words}')

    def unmount(self, top):
        self.must(f'umount {top}/*')

    def agent(self, directory, user=0):
        return RemoteAgent(self.host, directory, user)


@contextlib.contextmanager
def nfs_site(dfs, checks, client_directories=None, options=()):
    """Yields `network`, `nodes`, `keys`, `server`, `client` and `other`, which is a Mount on this machine.  `options` are the client's."""
    with contextlib.ExitStack() as stack:
        site = types.SimpleNamespace(network=stack.enter_context(guest_network(checks)), keys=pathlib.Path(temp_dir()))
        stack.enter_context(secured(dfs, site.network))
        site.nodes = stack.enter_context(Nodes(dfs, site.network)).up()
        site.nodes.must('key', 'new', site.nodes.create('team'), f'-keyFile={site.keys}/team.key')
        site.other = stack.enter_context(Mount(site.nodes, 'team', ['-o', 'suid']))
        site.server = stack.enter_context(NfsServer(dfs, site.network, 'server', site.keys))
        site.client = stack.enter_context(NfsClient(dfs, site.network, 'client', client_directories))
        site.server.serve()
        site.server.take_address()
        site.client.mount(options=options)
        yield site
