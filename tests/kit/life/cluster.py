"""A cluster whose nodes come and go, and the procedures of the manual for that.  Every node is a `dfs server -s3 -fs` on a simulated host."""
import time

from kit.client import nodes_of
from kit.cluster import Cluster
from kit.s3.servers import S3Server
from kit.system import free_port, run

OPTIONS = ['-master.minReplicas=majority', '-master.volumeSizeLimitMB=4', '-pulseSeconds=5', '-s3.partitions=2', '-s3.loops=1', '-fs',
           '-fs.loops=1']
COMMAND_S = 300


class LifeNode(S3Server):
    """It runs a master if it has `peers`.  Otherwise it has the masters `given`, which nobody ever updates."""
    given = replication = None

    def command_line(self, *options):
        role = [f'-master.defaultReplication={self.replication}'] if self.peers else ['-master=false', f'-volume.master={self.given}']
        return [*super().command_line(*options), *role, *[f'-rack={self.rack}'] * bool(self.rack)]


class LifeCluster(Cluster):
    """`nodes` have masters, and `volume_nodes` have none.  `stage` says what is being done, for messages."""

    def __init__(self, dfs, network):
        self.network, self.replication, self.stage = network, '002', 'the start'
        super().__init__(dfs, 3, 'server')

    def new_node(self, rack):
        self.made += 1
        node = LifeNode(self.dfs, [*OPTIONS, f'-fs.port.peer={free_port()}'], name=f'n{self.made}', host=self.network.new_host())
        node.rack, node.given = rack, self.masters
        self.network.connect(node)
        return node

    def add(self, host=None, kind=None):
        return self.enlist(self.nodes, self.new_node(None))

    def write_lists(self):
        for node in self.nodes:
            node.peers, node.replication = [n.full for n in self.nodes], self.replication

    def on_new_host(self, process):
        process.host = self.network.new_host()
        self.network.connect(process)
        self.extras.append(process)
        return process

    def command(self, *words):
        """(exit status, output) of any command."""
        return run([self.dfs, *words, '-master=' + self.masters], COMMAND_S)

    def must(self, *words):
        status, output = self.command(*words)
        if status != 0:
            raise RuntimeError(f'dfs {" ".join(words)} exited with {status}: {output}')
        return output

    def until(self, *words):
        """Repeats a command until it exits with 0, as `until dfs ...; do sleep 2; done` does."""
        end = time.monotonic() + COMMAND_S
        while (result := self.command(*words))[0] != 0:
            for node in self.everybody():
                node.must_live()
            if time.monotonic() > end:
                raise RuntimeError(f'dfs {" ".join(words)} still exits with {result[0]}: {result[1]}')
            time.sleep(2)

    # ---- procedures ----

    def await_nodes(self, nodes):
        """Any master will do, because the leader may be one that is being replaced."""
        wanted = {n.volume for n in nodes}
        self.wait('the nodes to join', lambda: any(wanted <= set(nodes_of(n.master)) for n in self.awake()))

    def add_nodes(self, racks):
        self.await_nodes([self.enlist(self.volume_nodes, self.new_node(rack)).start() for rack in racks])

    def balance(self):
        self.until('balance', '-apply', '-wait')

    def restart(self, node):
        """Only `dfs ok-to-stop` says when the next node may follow."""
        self.until('ok-to-stop', node.host)
        if (status := node.end()) != 0:
            raise RuntimeError(f'{node} has exited with {status}')
        self.await_nodes([node.start()])

    def retire(self, node):
        self.until('volume', 'drain', node.volume)
        if node.peers:
            self.until('cluster', 'remove', node.master)
        self.until('ok-to-stop', node.host)
        self.volume_nodes.remove(node)
        node.end()

    def replace_master(self, old, new):
        """The node `new` gets a master, and `old` is retired.  The other masters get the new list at their next start."""
        self.until('ok-to-stop', new.host)
        new.end()
        self.volume_nodes.remove(new)
        self.nodes[self.nodes.index(old)] = new
        self.volume_nodes.append(old)
        self.write_lists()
        self.await_nodes([new.start()])
        self.wait('the new master', lambda: new.group().get('Role') == 'follower')
        self.retire(old)
