"""The life of a cluster with keys, under the load of kit.life.clients."""
import itertools
import random
import time

from kit import pace
from kit.life import clients
from kit.life.cluster import LifeCluster
from kit.network import make_network
from kit.security.deployment import keyed

RACKS = ['r1', 'r2', 'r3']
COLLECTIONS = [clients.COLLECTION, 's3', 'fs', 'dfs-log', 'dfs-data']
STEPS_PER_STAGE = 2


class Life:
    """The cluster grows to `most` nodes, and ends with `last`.  A rack stays down for at least `outage_s`."""

    def __init__(self, c, cluster, rng, most, last, outage_s):
        self.c, self.s, self.rng, self.most, self.last, self.loads = c, cluster, rng, most, last, []
        self.outage_s = outage_s

    def shuffled(self, nodes):
        return self.rng.sample(nodes, len(nodes))

    def begin(self, think_s):
        s = self.s.up()
        s[0].wait_serving().client().create_bucket(clients.BUCKET)
        s.until('fs', 'create', clients.FILE_SYSTEM)
        s.must('nbd', 'create', '-size=1g', clients.DISK)
        s.wait('all gateways', lambda: s.command('status')[1].count('3 gateways') == 2)
        self.loads = [kind(s, self.rng, think_s) for kind in (clients.Blobs, clients.Objects, clients.Guest, clients.Mount)]
        for load in self.loads:
            load.restart()
            load.start()

    def await_progress(self):
        goals = [len(load.written) + STEPS_PER_STAGE for load in self.loads]
        self.s.wait('the clients', lambda: all(x.failures or len(x.written) >= goal for x, goal in zip(self.loads, goals)))

    # ---- the stages ----

    def three_nodes(self):
        self.await_progress()

    def a_fourth_node(self):
        self.s.add_nodes([None])
        self.s.balance()

    def three_racks(self):
        s, first = self.s, self.s.everybody()
        racks = itertools.cycle(RACKS)
        labels = list(zip(first, racks))
        s.add_nodes(itertools.islice(racks, self.most - len(first)))
        s.replication = '020'
        s.write_lists()
        for collection in COLLECTIONS:
            s.until('collection', 'set', collection, '-replication=020', '-wait=false')
        for node, rack in labels:
            node.rack = rack
            s.restart(node)
        s.until('cluster', 'repair', '-now')  # the new labels have left some replicas misplaced
        s.converge().balance()
        s.converge()
        spread = {volume_id: sorted(s.at(url).rack for url in x['Full']) for volume_id, x in s.sets().items()}
        self.c.equal('every volume has a replica in each rack', {k: v for k, v in spread.items() if v != RACKS}, {})

    def the_loss_of_a_rack(self):
        s = self.s
        rack, other = self.rng.sample(RACKS, 2)
        lost = [node for node in s.everybody() if node.rack == rack]
        s.until('ok-to-stop', f'-rack={rack}')
        for node in lost:
            node.kill()
        time.sleep(self.outage_s)
        self.await_progress()
        status, output = s.command('ok-to-stop', f'-rack={other}')
        self.c.ok('no second rack may be stopped', status == 1 and 'NOT OK to stop.' in output, output)
        s.await_nodes([node.start() for node in lost])

    def a_rolling_restart(self):
        for node in self.shuffled(self.s.everybody()):
            self.s.restart(node)

    def the_retirement_of_the_first_three(self):
        s = self.s
        for old, new in self.shuffled(list(zip(s.nodes, s.volume_nodes))):
            s.replace_master(old, new)
        for node in s.nodes:
            s.restart(node)

    def fewer_nodes(self):
        s = self.s
        for node in self.shuffled(s.volume_nodes[self.last - len(s.nodes):]):
            s.retire(node)
        for node in s.volume_nodes:  # their lists name only retired masters
            s.restart(node)
        self.c.equal('the nodes that the leader knows', len(s.settled().nodes()), self.last)

    # ---- the whole ----

    def check_clients(self, what):
        return self.c.equal(what, [f'{load}: {text}' for load in self.loads for text in load.failures], [])

    def run(self):
        s = self.s
        for stage in (self.three_nodes, self.a_fourth_node, self.three_racks, self.the_loss_of_a_rack, self.a_rolling_restart,
                      self.the_retirement_of_the_first_three, self.fewer_nodes):
            s.stage, began = stage.__name__.replace('_', ' '), time.monotonic()
            stage()
            s.until('status')
            self.await_progress()
            print(f'# {s.stage}: {time.monotonic() - began:.0f} s; items, retries and the longest request so far: ' +
                  ', '.join(f'{x} {len(x.written)}/{x.retries}/{x.longest_s:.1f} s' for x in self.loads), flush=True)
            if not self.check_clients(f'{s.stage}: no request fails'):
                return
        s.stage = 'the restart of the clients'
        for load in self.loads:
            load.is_stopping = True
        s.wait('the last requests', lambda: all(load.has_stopped for load in self.loads))
        for load in self.loads:
            for work in load.restart, load.check_all, load.step:
                load.attempt(work)
        self.check_clients('the restarted clients read everything back, and write')


def run_life(c, dfs, seed, most, last, outage_s, think_s):
    """Each client pauses for `think_s` after a write and a read."""
    pace.economize()
    with make_network() as network, keyed(dfs, network), LifeCluster(dfs, network) as cluster:
        life = Life(c, cluster, random.Random(seed), most, last, outage_s)
        life.begin(think_s)
        try:
            life.run()
        finally:
            for load in life.loads:
                load.is_stopping = True
