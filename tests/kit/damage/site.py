"""Three simulated nodes with `dfs server -s3 -fs`, three replicas and a journal directory.  A node keeps all its files on one disk."""
import pathlib

from kit import simulation
from kit.backup.site import GatewayCluster
from kit.network import Network
from kit.s3.servers import S3Server
from kit.system import free_port, temp_dir

LEASE_S = 2
OPTIONS = ['-pulseSeconds=5', '-master.repairDelay=5s', '-s3.loops=1', f'-s3.lease={LEASE_S}s', '-fs', '-fs.loops=1', f'-fs.lease={LEASE_S}s']


class DamageNode(S3Server):
    """`root` has its data directory, its journal directory, its master's directory and its XDG_STATE_HOME, but not its log."""

    def equip(self) -> None:
        self.root = pathlib.Path(temp_dir())
        self.disk = simulation.disk_at(str(self.root))
        self.data, self.mdir, self.journal_dirs = str(self.root / 'data'), str(self.root / 'master'), [str(self.root / 'journal')]
        self.options.append(f'-volume.journalDir={self.journal_dirs[0]}')
        self.env['XDG_STATE_HOME'] = str(self.root / 'state')

    def has_exited(self) -> bool:
        return self.running and self.p.poll() is not None

    def files(self) -> dict[str, pathlib.Path]:
        """{name below `root`: path}"""
        return {str(path.relative_to(self.root)): path for path in sorted(self.root.rglob('*')) if path.is_file()}


class DamageSite(GatewayCluster):
    """It is created stopped."""

    def __init__(self, dfs: str, network: Network):
        self.network = network
        super().__init__(dfs, 3)

    def add(self, host: str = '', kind: str = '') -> DamageNode:
        self.made += 1
        options = [*self.options, *OPTIONS, f'-fs.port.peer={free_port()}']
        node = DamageNode(self.dfs, options, name=f'n{self.made}', host=self.network.new_host())
        node.equip()
        self.network.connect(node)
        return self.enlist(self.nodes, node)

    @staticmethod
    def cut_power(nodes: list[DamageNode]) -> None:
        for node in nodes:
            if node.running:
                node.freeze()
        for node in nodes:
            node.abort().disk.cut_power()
