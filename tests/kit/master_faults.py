"""The faults for the Raft cluster: three `dfs server` nodes under load meet them one at a time.  While a majority lives it must assign
ids, and after each fault the cluster must recover by itself.  Afterwards the checker reads every response."""
import contextlib
import os
import time

from kit import simulation
from kit.client import metric
from kit.cluster import Cluster
from kit.master_load import Load
from kit.nemesis import Nemesis, fault, say
from kit.observer import KEY_BLOCK, WATCH_S, Observer
from kit.pace import paced
from kit.pauses import BlobClient, check_pauses
from kit.system import run, small_disk

OPTIONS = ['-volume.max=200', '-volume.zeroAheadMB=0']
DATA_DISK = '128m'
SNAPSHOT_GAP = 1600  # more entries than a master keeps


class MasterNemesis(Nemesis):
    """A fault receives the leader and the two followers.  It may leave nodes dead, frozen, partitioned or with a full disk."""

    def __init__(self, network, observer, load, seed):
        super().__init__(observer.g, network, seed)
        self.w, self.g, self.load, self.spares = observer, observer.g, load, []

    def pause(self, most_s=1.0):
        time.sleep(self.rng.uniform(0, most_s))

    def go_on(self, *nodes):
        """These must hand out more keys than a leader has in hand.  They are for one replica, since two volume servers may be down."""
        for n in nodes:
            self.g.wait(f'an id from {n}', lambda: 'fid' in self.w.assign(n, 2 * KEY_BLOCK, timeout=5, replication='000'))
        self.pause()

    def steps_down(self, node):
        self.g.wait(f'{node} to lead no more', lambda: node.group().get('Role') == 'follower')

    @fault('all')
    def kill_leader(self, leader, a, b):
        leader.kill()
        self.go_on(a, b)

    @fault('all')
    def kill_leader_of_blocks(self, *_):
        """A follower is frozen while it holds blocks of ids, and resumes after their leader was replaced."""
        def from_blocks(n):
            return metric(n.master, 'dfs_master_block_assigns_total') or 0

        def holder():
            n = self.rng.choice(self.g.followers())
            before = from_blocks(n)
            return self.w.burst(n, 5) and from_blocks(n) > before and n
        follower = self.g.wait('assigns from blocks', holder)
        others = self.g.others(follower)
        follower.freeze()
        for n in others:
            n.restart()
        self.go_on(*others)
        follower.thaw()
        self.w.burst(follower, 5)

    @fault('all')
    def kill_follower(self, leader, a, b):
        a.kill()
        self.go_on(leader, b)

    @fault('all')
    def kill_all(self, *nodes):
        for n in nodes:
            n.freeze()
        for n in nodes:
            n.kill()

    @fault('all')
    def kill_and_start(self, *nodes):
        """Any of them, at any moment of the election or the start that the one before has caused."""
        for n in self.rng.choices(nodes, k=self.rng.randint(1, 3)):
            self.pause(0.7)
            n.restart()

    @fault('all')
    def stop_leader(self, leader, a, b):
        assert leader.end() == 0, leader.log_text()[-3000:]
        self.go_on(a, b)

    @fault('all')
    def freeze_leader(self, leader, a, b):
        leader.freeze()
        self.g.leader()
        self.go_on(a, b)

    @fault('all')
    def freeze_follower(self, leader, a, b):
        a.freeze()
        self.go_on(leader, b)
        self.pause()

    @fault('all')
    def freeze_all(self, *nodes):
        for n in nodes:
            n.freeze()
        time.sleep(1)
        for n in self.rng.sample(nodes, len(nodes)):
            self.pause(0.5)
            n.thaw()

    @fault('all')
    def wipe_follower(self, leader, a, b):
        a.wipe().start()
        self.go_on(leader, b)

    @fault('all')
    def cut_off_leader(self, leader, a, b, raft_only=False):
        self.partition(leader, (a, b), raft_only=raft_only)
        self.g.leader([a, b])
        self.steps_down(leader)
        self.go_on(a, b)

    @fault('all')
    def cut_leader_from_masters(self, *nodes):
        """It still reaches every volume server."""
        self.cut_off_leader(*nodes, raft_only=True)

    @fault('all')
    def cut_one_link(self, leader, a, b):
        self.partition(leader, [a])
        time.sleep(1)
        self.go_on(b)

    @fault('all', simulated=True)
    def slow_link(self, *nodes):
        self.slow_down(self.rng.choice(nodes), nodes)
        self.load.rush()
        self.pause(8)

    def cut_one_way(self, links, leader, a, b):
        for link in links:
            self.network.cut(*link)
        self.g.leader([a, b])
        self.steps_down(leader)
        self.go_on(a, b)

    @fault('all')
    def deafen_leader(self, leader, a, b):
        self.cut_one_way([(a, leader), (b, leader)], leader, a, b)

    @fault('all')
    def mute_leader(self, leader, a, b):
        self.cut_one_way([(leader, a), (leader, b)], leader, a, b)

    @fault('all')
    def fill_disk_of_leader(self, full, a, b):
        """With namespaces, its data directory is full too.  Afterwards both of its servers must have their reserves again."""
        def is_low():
            self.network.fill(full, full.data)
            return any(full.low_directories().values())
        has_disks = self.network.has_small_disks
        if has_disks:
            self.load.full.add(full)
            self.network.fill(full, full.data)
        fill_until_felt(self.network, self.w, [full])
        if has_disks:
            self.g.wait(f'{full} to be low on space', is_low)
        self.go_on(a, b)
        self.network.heal()
        last = self.g.leader().group().get('LastIndex', 0)
        self.g.wait(f'{full} to write its log again', lambda: move_log(self.w, a, 1) and full.group().get('LastIndex', 0) > last)
        if has_disks:
            self.g.wait(f'the reserve of {full}', lambda: move_log(self.w, a, 1) and os.path.exists(os.path.join(full.mdir, 'raft/reserve')))
        self.g.wait(f'space on {full}', lambda: full.has_space() and
                    [d['State'] for d in self.g.ask_leader(f'/disk/ls?node={full.volume}').get('Disks', [])] == ['ok'])

    @fault('all')
    def fill_disk_of_follower(self, leader, a, b):
        self.fill_disk_of_leader(a, leader, b)

    @fault('all')
    def leave_follower_behind(self, leader, a, b):
        """So far that it needs a snapshot."""
        last = self.g.wait('a status', leader.group)['LastIndex']
        self.partition(a, (leader, b), raft_only=True)
        for index in range(last, last + SNAPSHOT_GAP + 1, 100):  # in steps, so that a slow machine only takes longer
            self.g.wait('a longer log', lambda: move_log(self.w, leader, 50) and leader.group().get('LastIndex', 0) > index)

    @fault('all')
    def several_at_once(self, *nodes):
        """Nothing is waited for, and there may be no majority."""
        def start(n, _):
            return n.thaw() if n.running else n.start()
        actions = [self.network.cut, lambda n, other: self.partition(n, [other], raft_only=True), lambda *_: self.network.heal(), start, start,
                 lambda n, _: n.kill(), lambda n, _: n.restart(), lambda n, _: n.running and n.freeze(), lambda n, _: self.network.fill(n),
                 lambda n, other: run([n.dfs, 'cluster', 'transfer', '-master=' + n.full, other.master], timeout=0.3)]
        for action in self.rng.choices(actions, k=12):
            action(*self.rng.sample(nodes, 2))
            self.pause(0.6)

    @fault('all')
    def five_and_back(self, leader, a, b):
        """Five bear the loss of two."""
        g = self.g
        g.nodes += self.spares
        self.spares = self.spares or [self.network.add(g, 'master') for _ in range(2)]
        g.write_lists()
        for n in self.spares:
            n.options = []
        g.start().settled()
        leader.kill()
        a.kill()
        self.go_on(b, *self.spares)
        g.start().settled()
        for n in self.spares:
            g.remove(n)
            n.wipe()
        for n in (leader, a):  # for the short list
            g.settled()
            n.restart()

    def steady_clients(self):
        """The observer has stopped the cluster for its verdict."""
        return {'blobs': BlobClient(self.g.up(), 'replication=002&dataSize=1')}

    def inject(self, f, lasting):
        followers = self.rng.sample(self.g.others(self.leader), 2)
        say(f'{f.__name__}: the leader is {self.leader}, the followers are {followers}')
        self.load.rush()
        super().inject(f, lasting, self.leader, *followers)

    @contextlib.contextmanager
    def round(self, faults):
        yield
        for n in self.g.start().nodes:
            n.thaw()
        self.load.tidy()
        self.w.call_as_deposed(self.rng.choice(self.g.nodes))


def move_log(observer, node, assigns):
    """By about an entry for each; whether all were served."""
    return all('fid' in observer.assign(node, 3 * KEY_BLOCK, timeout=1) for _ in range(assigns))


def fill_until_felt(network, observer, nodes):
    """Fills their disks and moves the log until one of them says so: it has room of its own to use up first."""
    def felt():
        for n in nodes:
            network.fill(n)
        move_log(observer, nodes[0], 20)
        return any('space' in n.told() for n in nodes)
    observer.g.wait('word of the full disk', felt)


def run_master_nemesis(c, dfs, network, seed, seconds=0, faults=None):
    """Each of the faults once, however long that takes, and more of them until the time is over."""
    with contextlib.ExitStack() as disks, Cluster(dfs, 0, 'server', OPTIONS) as g, Observer(g).watch(paced(WATCH_S, 1)) as w:
        for _ in range(3):
            node = network.add(g)
            if network.has_small_disks:
                node.data = disks.enter_context(small_disk(DATA_DISK))
            if simulation.ACTIVE:
                simulation.disk_at(node.data)
        g.start().settled()
        w.use()
        load, began = Load(w, seed), time.monotonic()
        nemesis = MasterNemesis(network, w, load, seed)
        nemesis.run(nemesis.faults() if faults is None else faults, seconds)
        w.stop()
        load.tidy()
        w.judge(c)
        h = w.history
        c.ok('the logs tell of the leaders', h.logged_leaders)
        c.ok('volumes were made, and calls of old terms rejected', {x.carried_out for x in h.calls} == {True, False})
        print(f'# seed {seed}, {time.monotonic() - began:.0f} s, {sum(nemesis.counts.values())} faults, '
              f'term {max(s.term for s in h.statuses)}, {max(s.last for s in h.statuses)} entries, '
              f'{len({x.volume for x in h.replicas})} volumes, '
              f'{sum(len(x.statuses) > 1 for x in h.writes)} writes retried: {dict(nemesis.counts)}', flush=True)
        check_pauses(c, nemesis)
