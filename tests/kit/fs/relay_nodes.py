"""A simulated cluster in which every node relays, with a file system, a key, and mounts that use it."""
import time

from kit.fs.relays import LARGE_BUFFER, SEVERAL_LOOPS, RelayGateway
from kit.nbd import Registers
from kit.sites import Sites

FILE_BYTES = 300 << 10  # enough for a relay
PATIENCE_OF_MOUNT_S = 2
DEFAULT_GROWTH = '-growth.copy2=0'  # with the fixed step of the kit, the masters add no volumes for idle nodes
SETTLE_S = 6  # the partitions spread over the gateways


class RelayNodes(Sites):
    """Each volume server has a gateway on its host.  The holders are in site a."""

    def __init__(self, dfs, places, replication, master_options=()):
        super().__init__(dfs, places, replication, master_options=master_options)
        self.gateways = []
        for node, site in zip(self.volume_nodes, places.split()):
            self.add_gateway(node, site)

    def add_gateway(self, node, site):
        """Does not start it."""
        options = ['-loops=3', f'-dataCenter={site}', '-holderDataCenter=a']
        self.gateways.append(self.adopt(RelayGateway(self.dfs, self.masters, options, name=f'g-{node}', host=node.host)))
        return self.gateways[-1]

    def up(self, *options):
        """The options are those of the file system."""
        super().up()
        for gateway in self.gateways:
            gateway.up()
        self.admin = self.gateways[0]
        self.key = self.admin.new_key(self.admin.create('home', *options))
        time.sleep(SETTLE_S)
        return self

    def holder(self, partition=1):
        address = Registers(self).must('get', name=f'fs/{partition}')['register'].get('address')
        return next((g for g in self.gateways if address == f'{g.host}:{g.peer_port}'), None)

    def relay(self):
        """A gateway that holds nothing."""
        holders = self.holder(0), self.holder(1)
        return next(g for g in self.gateways if g not in holders)

    def keyed_mount(self, site='a', reachable=None):
        mount = self.mount('home', site, MOUNT_KEY_FILE=self.key, **LARGE_BUFFER, **SEVERAL_LOOPS)
        mount.calls = mount.connect()
        self.await_relays(mount, len(self.gateways) if reachable is None else reachable)
        return mount

    def await_relays(self, mount, count):
        def are_reachable():
            mount.calls.write_file('in use', b'x')
            time.sleep(1)
            return self.admin.reachable_relays('home')[mount.path][0] == count
        self.wait(f'{count} reachable relays', are_reachable)

    def cut_between(self, a, b, ports=()):
        self.network.cut(a, b, ports)
        self.network.cut(b, a, ports)

    def fallbacks(self):
        return sum(g.sample('dfs_fs_relay_fallbacks_total') for g in self.gateways)

    def shares(self, kind, action):
        """What each gateway relays during the action, in files."""
        before = [g.relayed(kind) for g in self.gateways]
        action()
        return [round((g.relayed(kind) - x) / FILE_BYTES, 1) for g, x in zip(self.gateways, before)]

    def dfs_must(self, *words):
        status, text = self.tool('a', *words)
        assert status == 0, text


def random_files(rng, count):
    return {f'f{rng.getrandbits(48):x}': rng.randbytes(FILE_BYTES) for _ in range(count)}


def write_all(mount, files):
    for name, content in files.items():
        mount.calls.write_file(name, content)


def read_all(mount, files):
    for name, content in files.items():
        assert mount.calls.read_file(name) == content, name
