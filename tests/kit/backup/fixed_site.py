"""A FixedCluster with gateways of all three kinds, for the fixtures that have file systems, events and attachments."""
import ast
import contextlib
import ctypes
import os
import pathlib
import pprint
import shutil
import time
from collections.abc import Iterator

from kit import simulation
from kit.backup.mirror import Mirror, time_text
from kit.fixed_cluster import FixedCluster
from kit.fs.calls import Calls
from kit.fs.faults import DrivenMount
from kit.fs.mounts import Mount
from kit.fs.servers import FsGateway
from kit.nbd import Disks
from kit.network import CLONE_NEWNET, sh
from kit.system import FIXTURES, ROOT, Unsupported, run, temp_dir

HOST, WEBHOOK_PORT, FS_PORT, NBD_PORTS = '127.184.0.9', 7500, 7503, {'a': 7501, 'b': 7502}  # the stored state names them
KEEP = '-keep=36500d'


def isolate_network():
    """The other fixed clusters have the same addresses, and may run at the same time."""
    if ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0:
        sh('ip', 'link', 'set', 'lo', 'up')


@simulation.paused()
def pack(root: pathlib.Path, facts: dict, fixture: pathlib.Path, local_paths: list) -> None:
    """Creates a fixture from a stopped site.  No file may contain one of the local paths, or that of the source tree."""
    for path in filter(pathlib.Path.is_file, root.rglob('*')):
        assert not any(os.fsencode(x) in path.read_bytes() for x in (ROOT, *local_paths)), f'{path} contains a local path'
    fixture.mkdir()
    sh('tar', '--sparse', '--sort=name', '--numeric-owner', '-cJf', str(fixture / 'site.tar.xz'), '-C', str(root), '.')
    (fixture / 'facts.txt').write_text(pprint.pformat(facts, width=144) + '\n')


def unpack(fixture, directory=None):
    """Returns the root of a new copy of the fixture's site, which is by default a new temporary directory."""
    root = pathlib.Path(directory or temp_dir())
    sh('tar', '--no-same-owner', '--warning=no-timestamp', '-xJf', str(fixture / 'site.tar.xz'), '-C', str(root))
    return root


def open_fixture(name: str, directory: str | None = None) -> tuple[pathlib.Path, dict]:
    """unpack() and the facts, for a fixture that was written in the simulation.  It waits until the time of the fixture has passed."""
    if not simulation.ACTIVE:
        raise Unsupported('the fixture has the times of the simulation')
    fixture = pathlib.Path(FIXTURES, 'released', name)
    facts = ast.literal_eval((fixture / 'facts.txt').read_text())
    time.sleep(max(0, facts['Written'] + 1 - time.time()))
    with simulation.paused():
        return unpack(fixture, directory), facts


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

    def start_from_point(self, time_s):
        """Replaces the directories of the stopped nodes with that point of the mirror, starts them, and waits for all replicas."""
        for node in self.nodes:
            shutil.rmtree(self.root / node.name)
        (self.root / self[0].name).mkdir()
        target = f'-dir={self[0].data}', f'-mdir={self[0].mdir}'
        status, output = run([self.dfs, 'restore', self.mirror.path, f'-at={time_text(time_s)}', *target])
        assert status == 0, output
        self.start().settled()
        self.wait('the repair to be requested', lambda: self.tool('cluster repair', '-now')[0] == 0)
        self.wait('the repair', lambda: self.replica_status().get('Settled'))

    def use_journal_dirs(self):
        for node in self.nodes:
            node.options.append(f'-volume.journalDir={self.root}/{node.name}/journal')
        return self

    def use_two_disks(self) -> FixedSite:
        """Each node also has the data directory `data2`.  The last one has its master's state in the default place."""
        for node in self.nodes:
            node.options.append(f'-dir={node.data},{node.data}2')
        self[-1].mdir = None
        return self

    def use_both_types(self, first: int = 0) -> FixedSite:
        """Each node from that index on also has the SSD `ssd`."""
        for node in self.nodes[first:]:
            node.options += [f'-dir={node.data},{self.root}/{node.name}/ssd', '-volume.disk=hdd,ssd']
        return self

    def named_nbd_gateway(self, name):
        gateway = self.nbd_gateway('-lease=2s')
        gateway.address = (HOST, NBD_PORTS[name])
        gateway.data = os.fspath(self.root / name)
        return gateway

    def fs_gateway(self):
        gateway = KeyedFsGateway(self.dfs, self.masters, [self.security], host=HOST)
        gateway.peer_port = FS_PORT
        return gateway

    def mount(self, source, key='fs'):
        """It has only that key of the file system."""
        return Mount(self, source, [f'-keyFile={self.root}/{key}.key'])

    @contextlib.contextmanager
    def driven_mount(self, source: str, key: str = 'fs', **env: str) -> Iterator[Calls]:
        """The same in the simulation.  The mount, which is the `mount` of the calls, is killed at the end."""
        mount = DrivenMount(self, source, {'MOUNT_KEY_FILE': f'{self.root}/{key}.key', **env})
        try:
            mount.up()
            calls = mount.connect()
            calls.mount = mount
            yield calls
        finally:
            mount.abort()
