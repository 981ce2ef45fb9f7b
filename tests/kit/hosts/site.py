"""Three simulated hosts with `dfs server -s3 -fs`.  Each has its own clock, two data disks and an SSD, which are mounted when it boots."""
import contextlib
import ctypes
import os
import pathlib
import shutil
from collections.abc import Iterable, Iterator

from kit import simulation
from kit.backup.site import GatewayCluster
from kit.fs.mounts import c_call
from kit.network import Network
from kit.node import empty_directory
from kit.s3.servers import S3Server
from kit.system import free_port, small_disk, temp_dir

MS_BIND = 0x1000


class Disk:
    """A file system, which the script reaches at `content` even while it is not mounted."""

    def __init__(self, content: str, mount_point: pathlib.Path):
        self.content, self.mount_point, self.is_present = content, mount_point, True
        mount_point.mkdir()

    def snapshot(self) -> str:
        return shutil.copytree(self.content, temp_dir(), dirs_exist_ok=True)

    def erase(self) -> None:
        empty_directory(self.content)

    def roll_back(self, snapshot: str) -> None:
        self.erase()
        shutil.copytree(snapshot, self.content, dirs_exist_ok=True)


class Host(S3Server):
    """`forgotten` has the names of the options that its next start lacks.  The name -dir removes only the last directory."""

    def equip(self, disks: list[str], has_state_on_ssd: bool) -> None:
        self.mount_points = [pathlib.Path(self.directory, name) for name in ('disk1', 'disk2', 'ssd')]
        *self.data_disks, self.ssd = map(Disk, disks, self.mount_points)
        self.data_dirs = [f'{disk.mount_point}/dfs' for disk in self.data_disks]
        self.journal_dir = f'{self.ssd.mount_point}/journal'
        self.mdir = f'{self.ssd.mount_point}/master' if has_state_on_ssd else None
        self.options.append(f'-volume.journalDir={self.journal_dir}')
        self.forgotten, self.mounted = set(), []

    def command_line(self, *options: str) -> list[str]:
        self.data = ','.join(self.data_dirs[:-1] if '-dir' in self.forgotten else self.data_dirs)
        return [word for word in super().command_line(*options) if word.partition('=')[0] not in self.forgotten - {'-dir'}]

    def has_given_up_ssd(self) -> bool:
        """Without both the SSD and its option, a node looks as the manual leaves it after the loss of all SSDs."""
        return not self.ssd.is_present and '-volume.journalDir' in self.forgotten

    def boot(self) -> None:
        for disk in *self.data_disks, self.ssd:
            if disk.is_present:
                c_call('mount', disk.content, str(disk.mount_point), None, ctypes.c_ulong(MS_BIND), None)
                self.mounted.append(disk.mount_point)
        self.start()

    def power_off(self) -> None:
        self.abort()
        while self.mounted:
            c_call('umount', str(self.mounted.pop()))

    def reboot(self) -> None:
        self.end()
        self.power_off()
        self.boot()

    def has_exited(self) -> bool:
        return self.p.poll() is not None

    def set_clock(self, ahead_s: int) -> None:
        simulation.control.sim_set_clock(self.host.encode(), ahead_s)

    def stray_files(self) -> list[str]:
        """Those below the mount points that have no disk."""
        empty = [path for path in self.mount_points if path not in self.mounted]
        return sorted(os.path.join(parent, name) for path in empty for parent, _, names in os.walk(path) for name in names)


class HostSite(GatewayCluster):
    """It is created with the power off, and needs root.  The masters' state is on the SSDs, or in its default place."""

    def __init__(self, dfs: str, network: Network, has_state_on_ssd: bool):
        self.network, self.has_state_on_ssd, self.cleanup = network, has_state_on_ssd, contextlib.ExitStack()
        super().__init__(dfs, 3)

    def add(self, host: str = '', kind: str = '') -> Host:
        self.made += 1
        options = [*self.options, '-pulseSeconds=5', '-s3.partitions=2', '-fs', f'-fs.port.peer={free_port()}']
        node = Host(self.dfs, options, name=f'n{self.made}', host=self.network.new_host())
        node.equip([self.cleanup.enter_context(small_disk('2g')) for _ in range(3)], self.has_state_on_ssd)
        self.network.connect(node)
        self.cleanup.callback(node.set_clock, 0)
        self.cleanup.callback(node.power_off)
        return self.enlist(self.nodes, node)

    def __exit__(self, *_: object) -> None:
        self.cleanup.close()

    @staticmethod
    @contextlib.contextmanager
    def frozen(nodes: Iterable[Host]) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for node in nodes:
                stack.callback(node.freeze().thaw)
            yield
