"""A simulated cluster over several sites, which counts the bytes between them.  The script itself is in no site.

    with Sites(o.dfs, 'a b c', '200').up() as s:
        gateway = s.gateway(S3Gateway, 'b').up()
        print(s.crossings(len(data), lambda: gateway.client().put('photos', 'x', data)))"""
from collections.abc import Callable, Sequence

from kit import simulation
from kit.cluster import ReplicaCluster
from kit.fs.faults import DrivenMount
from kit.network import Simulated
from kit.node import Node
from kit.process import Process
from kit.system import run


class Sites(ReplicaCluster):
    """One master in site a, and a volume server for each letter of `places`."""

    def __init__(self, dfs: str, places: str, replication: str, server_options: Sequence[str] = (),
                 master_options: Sequence[str] = ()) -> None:
        super().__init__(dfs, 0, 0, [f'-defaultReplication={replication}', *master_options], server_options)
        self.network = Simulated()
        self.network.connect(self.add(self.new_host('a')))
        for site in places.split():
            self.add_in(site)

    def __exit__(self, *_: object) -> None:
        super().__exit__()
        self.network.close()

    def new_host(self, site: str) -> str:
        host = self.network.new_host()
        simulation.control.sim_set_site(host.encode(), ord(site))
        return host

    def add_in(self, site: str) -> Node:
        """Adds a volume server, and does not start it."""
        node = self.add_server(f'{site}/r1', self.new_host(site))
        self.network.connect(node)
        return node

    def adopt(self, process: Process) -> Process:
        self.network.connect(process)
        self.extras.append(process)
        return process

    def gateway(self, kind: type, site: str, *options: str) -> Process:
        """A stopped gateway on a host of its own."""
        name = f'{site}{len(self.extras)}'
        return self.adopt(kind(self.dfs, self.masters, [f'-dataCenter={site}', *options], name=name, host=self.new_host(site)))

    def mount(self, name: str, site: str, **env: str) -> DrivenMount:
        mount = DrivenMount(self, name, {'DFS_DATACENTER': site, **env})
        mount.host = self.new_host(site)
        self.adopt(mount).up()
        return mount

    def tool(self, site: str, *words: str) -> tuple[int, str]:
        """(exit status, output) of a command on a new host."""
        return run([self.dfs, *words], env={'SIM_HOST': self.new_host(site), 'DFS_MASTER': self.masters})

    @staticmethod
    def crossings(payload_bytes: int, action: Callable[[], object]) -> float:
        """The bytes between the sites during the action, for each byte of its payload."""
        before_kib = simulation.control.sim_crossed_kib()
        action()
        return round((simulation.control.sim_crossed_kib() - before_kib) * 1024 / payload_bytes, 3)
