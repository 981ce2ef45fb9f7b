"""A cluster for attached disks as an operator runs it: three nodes with a `dfs server` and a gateway each, with keys and TLS."""
import contextlib

from kit.cluster import Cluster
from kit.nbd import Disks, Gateway
from kit.system import run, temp_dir
from kit.vdisk.relay import Key

NAMES = 'node1', 'node2', 'node3'


def in_new_directory(dfs, *commands):
    directory = temp_dir()
    for words in commands:
        status, text = run([dfs, *words.split()], cwd=directory)
        assert status == 0, text
    return directory


class Nodes(contextlib.ExitStack):
    """They run in `network`, which is a Namespaces object.  A node is known by its gateway, which admits only clients with a key."""

    def __init__(self, dfs, network):
        super().__init__()
        network.enter_context(self)
        hosts = [network.new_host() for _ in NAMES]
        cluster = in_new_directory(dfs, 'key new', f"cert {','.join(hosts)},{network.NET}1,127.0.0.1")
        self.dfs, self.security = dfs, f'-security={cluster}/security.toml'
        self.cluster = self.enter_context(Cluster(dfs, 0, 'server', [self.security, '-volume.max=100', '-master.volumeSizeLimitMB=256']))
        servers = [self.cluster.add(x) for x in hosts]
        self.disks, self.server_of = Disks(dfs, self.cluster.masters, [self.security]), {}
        for name, server in zip(NAMES, servers):
            network.connect(server)
            gateway = Gateway(dfs, self.cluster.masters, [self.security, '-keysOnly'], name=name)
            gateway.host, gateway.address, gateway.wrap = server.host, (server.host, 10809), server.wrap
            self.server_of[self.enter_context(gateway)] = server.start()
        self.gateways = list(self.server_of)
        self.wait_until_healthy()
        for gateway in self.gateways:
            gateway.start()

    def run(self, *words):
        return run([self.dfs, *words, self.security, f'-master={self.cluster.masters}'])

    def new_key(self, pattern):
        return Key(self.disks, pattern, '-gateway=' + ','.join(g.label for g in self.gateways))

    def wait_until_healthy(self):
        self.cluster.wait('a healthy cluster', lambda: self.run('status')[0] == 0, explain=lambda: self.run('status')[1])

    def holder(self, disk):
        label = self.cluster.wait(f'the gateway of {disk}', lambda: self.disks.info(disk)['Holder'])
        return next(g for g in self.gateways if g.label == label)

    def stop(self, gateway):
        """As a shutdown of its host does, once the cluster can do without the node."""
        server = self.server_of[gateway]
        self.cluster.wait(f'the permission to stop {gateway}', lambda: self.run('ok-to-stop', server.host)[0] == 0,
                          explain=lambda: self.run('ok-to-stop', server.host)[1])
        assert (statuses := (gateway.end(), server.end())) == (0, 0), statuses

    def kill(self, gateway):
        gateway.kill(), self.server_of[gateway].kill()

    def start(self, gateway):
        self.server_of[gateway].start(), gateway.start()
        self.wait_until_healthy()
