"""One run: a cluster under a light load gets one fault or one harmless event.  No acknowledged data may be lost, and these rules hold.

A fault counts from its beginning, or from its first stall if that comes later.  Then:

- From SETTLE_S on, the clients of the healthy nodes work, unless the fault is intermittent.  None is stalled for over a third of the time.
- The healthy gateways are ready.  That of the victim is not if it cannot serve.
- If any client was stalled, the status is not green.  A status that is not green begins with the victim and the evidence, and none says or
  advises anything against a healthy node.  A flapping link gets STATUS_POLL_S more, because writes must meet two of its outages.
- If the victim is turned off, the clients work after SETTLE_S, and all data is readable and writable.
- An attached disk that begins at the victim's gateway gets no error, and no request of it takes over FAILOVER_S.  Its relay leaves a victim
  that is excluded for its volume port, and does not return, unless the fault is intermittent.
- If a second node crashes, the status names it, and still names a victim that it has called faulty.
- Beside busy neighbors, BUSY_SETTLE_S takes the place of SETTLE_S.
- After the fault the victim returns and catches up.  None of its replicas is rebuilt elsewhere.

A harmless event excludes nobody, and does not end the leader's term.  Unless it stalls the attached disk, that stays at its gateway.
After a restart beside busy neighbors this holds from 40 s on."""
import concurrent.futures
import contextlib
import dataclasses
import itertools
import os
import random
import re
import time
from collections.abc import Callable, Iterator, Sequence

from kit import client, simulation
from kit.checks import Checks
from kit.life.clients import DISK, FILE_SYSTEM
from kit.network import Network
from kit.partial.clients import BUCKETS, STALL_S, AttachedGuest, Blobs, Guest, Mount, Objects, Timed
from kit.partial.faults import FAULTS, Fault, own_key_directory
from kit.partial.harmless import HARMLESS, NEIGHBOR_MS, add_neighbors, rolling_restart
from kit.partial.site import PartialNode, PartialSite
from kit.security.deployment import secured
from kit.system import preload
from kit.tls import own_tls_directory
from kit.wait import eventually

SETTLE_S, STALLED_SHARE = 15, 1 / 3
BUSY_SETTLE_S = 60  # beside busy neighbors each wait is longer, and the takeovers lack CPU time
WATCHED_S, WATCHED_INTERMITTENT_S = 15, 25  # after SETTLE_S
RETURN_S, RETURN_INTERMITTENT_S = 45, 150  # they include the backoff of TCP, and the second a hold-down that has doubled
THINK_S, CALM_THINK_S, READY_POLL_S, STATUS_POLL_S, STATUS_TIMEOUT_S, VERIFY_S = 1.5, 5, 4, 9, 20, 60
FAILOVER_S, STATUS_LAG_S, SECOND_FAULT_S = 60, 25, 25
OFF_SHARE, FIVE_NODES_SHARE, GENERATED_SHARE = 0.3, 0.3, 0.7
USUAL_FAULTS = '(?!(burst|neighbors|certificate)$).*'  # the gate's seed varies, so it draws only what has passed a soak
ADDRESS = r'10\.92\.2\.\d+'


@dataclasses.dataclass
class Plan:
    """What is empty is drawn.  `attached` and `second` are drawn only with `any`, and `neighbors` only for the event of that name."""
    fault: str = ''  # a regular expression for a name in FAULTS or HARMLESS
    variant: str = ''  # one for the port, the thread, or whatever else the fault chooses
    nodes: str = ''  # 3 or 5
    leads: str = ''  # 1 if the victim is the leader, or 0
    holds: str = ''  # fs for the file system, s3 for S3's partition 0, or none
    off: str = ''  # the second of the fault at which the victim is turned off, or never
    security: str = ''  # certificates with a configured key, or generated; only the event `neighbors` draws the second
    attached: str = ''  # inside or beside, for the NBD gateways of an attached disk and the nodes' processes
    second: str = ''  # leader or follower, for a second node that crashes if the cluster can bear that
    neighbors: str = ''  # quota or slices, for the kind of busy neighbors that all nodes have, also during a fault


def complaints_about(status_text: str, victim: PartialNode, healthy: Sequence[PartialNode]) -> list[str]:
    """The lines that call a healthy node faulty, or advise something for it alone."""
    other = '(?:' + '|'.join(re.escape(node.host) for node in healthy) + r')(?::\d+)?\b'
    lines = [re.sub(r'-master[ =]\S+', '', line).strip() for line in status_text.splitlines()]
    return [line for line in lines
            if re.search(rf'{other} (is|has been) (down|excluded|faulty)|(drain|remove|-force|[sS]tart|[sS]top|off) +{other}', line) or
            (line.startswith('To do:') and re.search(other, line) and victim.host not in re.findall(ADDRESS, line))]


def draw_name(seed: int, plan: Plan) -> str:
    names = [name for name in (*FAULTS, *HARMLESS) if re.fullmatch(plan.fault or USUAL_FAULTS, name)]
    if not names:
        raise ValueError(f'FAULT matches none of {[*FAULTS, *HARMLESS]}')
    return random.Random(f'{seed} fault').choices(names, [FAULTS[name].weight if name in FAULTS else 1 for name in names])[0]


class Trial:
    """A fault may set `evidence`, a regular expression for what the status must name.  It sets `port` to the name of one that it
    blocks."""

    def __init__(self, c: Checks, dfs: str, network: Network, seed: int, plan: Plan):
        self.c, self.seed, self.plan, self.cleanup, self.evidence = c, seed, plan, contextlib.ExitStack(), ''
        self.port, self.is_called_faulty = '', False
        self.name = draw_name(seed, plan)
        self.site = PartialSite(dfs, network, int(plan.nodes or (5 if self.draw('nodes').random() < FIVE_NODES_SHARE else 3)))
        self.began, self.clients, self.attached, self.log_lengths = time.time(), [], None, {}
        self.neighbor_ms = NEIGHBOR_MS[plan.neighbors] if plan.neighbors else 0
        self.settle_s = BUSY_SETTLE_S if self.neighbor_ms else SETTLE_S
        self.nbd_gateways = self.draw('attached').choice(['inside', 'beside', '', '']) if plan.attached == 'any' else plan.attached

    def draw(self, subject: str) -> random.Random:
        """Each choice has its own generator, so that a Plan which fixes one leaves the others."""
        return random.Random(f'{self.seed} {subject}')

    def variant(self, names: list[str]) -> str:
        if not (allowed := [name for name in names if re.fullmatch(self.plan.variant or '.*', name)]):
            raise ValueError(f'VARIANT matches none of {names}')
        print('# variant:', chosen := self.draw('variant').choice(allowed), flush=True)
        return chosen

    # ---- the start ----

    def start(self) -> None:
        site, rng = self.site, self.draw('load')
        for node in site.nodes:
            if self.name == 'memory':
                node.env['LD_PRELOAD'] = preload('no_memory')
            elif self.name == 'key':
                node.env['WEED_CONFIG_DIR'] = own_key_directory()
            elif self.name == 'certificate':
                node.env['WEED_CONFIG_DIR'] = own_tls_directory()
            elif self.name == 'overload':
                for directory in node.directories():
                    simulation.disk_at(directory)
        if self.nbd_gateways == 'inside':
            site.add_nbd_gateways(are_inside=True)
        site.start()
        time.sleep(STALL_S)
        site.await_health()
        if self.nbd_gateways == 'beside':
            site.add_nbd_gateways(are_inside=False)
        with site[0].wait_serving().client() as s3:
            for bucket in BUCKETS:
                s3.create_bucket(bucket)
        site.must('nbd', 'create', '-size=64m', DISK)
        site.must('fs', 'create', FILE_SYSTEM)
        self.blobs, self.guest, self.mount = (kind(site, rng, THINK_S) for kind in (Blobs, Guest, Mount))
        self.clients = [self.blobs, self.guest, self.mount, *(Objects(site, rng, THINK_S, node) for node in site.nodes)]
        for x in self.clients:
            x.restart()
            x.start()
        site.wait('the load', lambda: all(len(x.written) >= len(BUCKETS) or x.failures for x in self.clients))

    def holders(self) -> dict[str, PartialNode] | None:
        doc = self.site.await_health()
        fs = [x['Holder'] for x in doc.get('FileSystems', {}).get('List', []) if x['Holder']]
        s3 = [x['Address'] for x in doc.get('S3', {}).get('Holders', []) if 0 in x['Partitions']]
        return {'fs': self.site.node_at(fs[0]), 's3': self.site.node_at(s3[0])} if fs and s3 else None

    def attach_disk(self) -> None:
        self.attached = x = AttachedGuest(self.site, self.draw('attached load'), THINK_S, self.victim)
        x.restart()
        x.start()
        self.site.wait('the attached disk', lambda: x.written or x.failures)
        print(f'# a disk is attached through {x.nodes_used()[-1]}, with gateways {self.nbd_gateways} the nodes', flush=True)

    def all_clients(self) -> list[Timed]:
        """The attached disk has a time limit of its own, so it is not among the `clients`."""
        return [*self.clients, *filter(None, [self.attached])]

    def cast_roles(self) -> None:
        site, rng, holders = self.site, self.draw('victim'), self.site.wait('the holders', self.holders)
        holds = self.plan.holds or ('fs' if self.name == 'mount' else self.draw('holds').choice(['fs', 's3', 'none']))
        self.victim = holders[holds] if holds != 'none' else rng.choice([n for n in site.nodes if n not in holders.values()])
        self.healthy, self.leader = [n for n in site.nodes if n is not self.victim], site.leader()
        if (self.plan.leads or self.draw('leads').choice('01')) == '1':
            self.leader = self.victim
        elif self.leader is self.victim:
            self.leader = rng.choice([n for n in self.healthy if site.votes(n)])
        site.make_leader(self.leader)
        if self.nbd_gateways:
            self.attach_disk()
        time.sleep(STALL_S + 5 * rng.random())  # any phase of the heartbeats
        holders = site.wait('the holders', self.holders)
        self.term = self.term_now()
        print(f'# {self.name} with {len(site.nodes)} nodes: the victim is {self.victim} ({self.victim.host}), {self.leader} leads, '
              f'{holders["fs"]} holds the file system, and {holders["s3"]} partition 0 of S3', flush=True)

    # ---- faults ----

    def others_clients(self) -> list[Timed]:
        return [x for x in self.clients if x.node is not self.victim]

    def first_stall(self) -> float | None:
        return min((span.began for x in self.clients for span in x.stalls(self.began, time.time())), default=None)

    def settled_at(self) -> float:
        return (self.first_stall() or self.began) + self.settle_s

    def sample(self, period_s: float, look: Callable[[], object], end: Callable[[], float]) -> list:
        """What `look` returns in each period from settled_at() on."""
        samples = []
        while time.time() < end():
            if (now := time.time()) >= self.settled_at():
                samples.append((now, look()))
                time.sleep(max(0, min(now + period_s, end()) - time.time()))
            else:
                time.sleep(self.settled_at() - now + 0.001)
        return [result for at, result in samples if at >= self.settled_at()]

    def look_at_status(self) -> tuple[int, str]:
        status, text = self.site.run('status', timeout_s=STATUS_TIMEOUT_S)
        text = text.partition('\n\nS3 has')[0]
        self.site.note(f'dfs status exits with {status}:\n{text}')
        return status, text

    def watch(self, fault: Fault) -> None:
        def look() -> tuple[int, str]:
            self.blobs.collection = 'third'  # a volume is also created after the verdict
            return self.look_at_status()

        def end() -> float:
            return self.settled_at() + (WATCHED_INTERMITTENT_S if fault.is_intermittent else WATCHED_S)
        with concurrent.futures.ThreadPoolExecutor(len(self.site.nodes) + 1) as pool:
            checks = {node: pool.submit(self.sample, READY_POLL_S, node.is_ready, end) for node in self.site.nodes}
            statuses = pool.submit(self.sample, STATUS_POLL_S, look, end).result()
        settled, ended = self.settled_at(), min(end(), time.time())
        shares = {x: round(x.stalled_share(self.began, settled, ended), 2) for x in self.clients}
        ready = {node: sum(x.result()) / max(1, len(x.result())) for node, x in checks.items()}
        longest = {str(x): round(max(s.ended - s.began for s in spans)) for x in self.clients if (spans := x.stalls(self.began, ended))}
        print(f'# the longest stalls in seconds: {longest}', flush=True)
        if not fault.is_intermittent:
            self.check_service(settled)
        self.c.equal('no client of the healthy nodes is stalled for over a third of the time',
                     {str(x): shares[x] for x in self.others_clients() if shares[x] > STALLED_SHARE}, {})
        least = 1 - STALLED_SHARE if fault.is_intermittent else 1
        self.c.equal('the healthy gateways are ready', {node: ready[node] for node in self.healthy if ready[node] < least}, {})
        own_share = next(shares[x] for x in self.clients if x.node is self.victim)
        self.c.ok('a gateway that cannot serve is not ready', own_share <= STALLED_SHARE or ready[self.victim] <= 0.5,
                  f'stalled: {own_share}, ready: {ready[self.victim]}')
        self.check_statuses(fault, statuses)
        self.is_called_faulty = bool(statuses) and f'{self.victim.volume} is faulty' in statuses[-1][1]

    def check_service(self, moment: float) -> None:
        self.c.equal(f'the clients of the healthy nodes work within {self.settle_s} s',
                     [str(x) for x in self.others_clients() if x.is_stalled_at(moment)], [])

    def check_statuses(self, fault: Fault, statuses: list[tuple[int, str]]) -> None:
        self.c.ok('the status responds', all(status in (0, 1, 2) for status, _ in statuses), statuses)
        self.c.equal('it says nothing against a healthy node',
                     [x for _, text in statuses for x in complaints_about(text, self.victim, self.healthy)], [])
        if not fault.blames_victim:
            return
        if self.first_stall():
            codes = [status for status, _ in statuses]
            self.c.ok('it is not green', 0 not in codes[self.name == 'flapping':], codes)
        beginnings = [' '.join(re.split(r'\n\n|  Consequences:', text)[:2]) for status, text in statuses if status in (1, 2)]
        first = 1 if self.first_stall() else 2  # a fault that stalls nobody needs no verdict, and may show as one failing link
        self.c.equal('it begins with the victim',
                     [x[:300] for x in beginnings if self.victim.host not in re.findall(ADDRESS, x)[:first]], [])
        if self.evidence and beginnings and self.victim.is_alive():
            cause = re.sub(r'To do:.*', '', beginnings[-1])  # advice lists what else might be wrong
            self.c.ok('it names the evidence', re.search(self.evidence, cause), f'{self.evidence} is not in {cause!r}')

    def turn_off(self) -> None:
        self.site.enter(f'{self.victim} is turned off')
        self.site.turn_off(self.victim)

    def watch_attached_disk(self, fault: Fault) -> None:
        """A gateway that only loses its renewals goes on for the time of its lease, so the first stall may come late."""
        x, statuses = self.attached, []
        end = max(self.began + FAILOVER_S, time.time())
        while not x.failures and not x.has_worked_since(end) and time.time() < (operation := x.operations[-1]).began + FAILOVER_S + 1:
            is_stalled = not x.is_idle() and time.time() > operation.began + STATUS_LAG_S
            status = self.look_at_status()[0] if is_stalled else None
            time.sleep(STALL_S)
            if is_stalled and operation.ended > time.time():
                statuses.append(status)
        longest_s, used = max((s.ended - s.began for s in x.stalls(self.began, time.time())), default=0), x.nodes_used()
        print(f'# the attached disk has paused for {longest_s:.0f} s, and has used {", ".join(map(str, used))}', flush=True)
        self.c.ok(f'the attached disk goes on within {FAILOVER_S} s', longest_s <= FAILOVER_S and not x.failures,
                  (x.failures, x.relay.describe()))
        self.c.ok('the status is not green while it is stalled', 0 not in statuses, statuses)
        if self.port == 'volume' and self.is_called_faulty:
            self.c.ok('it leaves the excluded node', used[-1] is not self.victim, used)
        if not fault.is_intermittent:
            self.c.ok('its relay does not return to the victim', self.victim not in itertools.dropwhile(lambda n: n is self.victim, used), used)

    def crash_second_node(self) -> PartialNode | None:
        """Of three nodes, the victim must then still vote and store."""
        site, rng = self.site, self.draw('second')
        role = rng.choice(['leader', 'follower', '']) if self.plan.second == 'any' else self.plan.second
        if not role or not self.is_called_faulty or not (len(site.nodes) > 3 or self.port.endswith('-peer')):
            return None
        leader = site.leader_now(self.healthy)
        second = leader if role == 'leader' and leader else rng.choice([x for x in self.healthy if x is not leader])
        print(f'# the {role} {second} crashes too', flush=True)
        site.enter(f'{second} crashes')
        site.turn_off(second)
        time.sleep(SECOND_FAULT_S)
        text = self.look_at_status()[1]
        self.c.ok('the status names both nodes', f'{self.victim.volume} is faulty' in text and f'{second.volume} is down' in text, text)
        return second

    def run_fault(self, fault: Fault) -> None:
        site, rng, before = self.site, self.draw('off'), self.site.replicas()
        off = self.plan.off or (f'{rng.uniform(0, 25):.1f}' if fault.blames_victim and rng.random() < OFF_SHARE else 'never')
        if self.neighbor_ms:
            add_neighbors(self, self.neighbor_ms)
            time.sleep(2 * STALL_S)
        site.enter('the fault begins')
        self.began, self.blobs.collection = time.time(), 'second'  # which needs a new volume
        second = None
        with contextlib.contextmanager(fault.steps)(self):
            if off == 'never':
                self.watch(fault)
                if self.attached:
                    self.watch_attached_disk(fault)
                if not fault.is_intermittent:
                    second = self.crash_second_node()
            else:
                print(f'# the victim is turned off after {off} s', flush=True)
                time.sleep(float(off))
                self.turn_off()
        site.network.heal()
        if off != 'never':
            self.survive_without_victim(rng.random() < 0.5, fault)
        site.enter('the fault ends')
        for node in filter(None, (self.victim, second)):
            site.turn_on(node)
        self.await_return(RETURN_INTERMITTENT_S if fault.is_intermittent else RETURN_S)
        after = site.replicas()
        self.c.equal('no replica is rebuilt elsewhere', {x: after[x] - nodes for x, nodes in before.items() if after.get(x, nodes) - nodes}, {})

    def survive_without_victim(self, is_silent: bool, fault: Fault) -> None:
        """A host without power sends no resets."""
        if is_silent:
            simulation.drop_around(self.victim.host)
        settled = time.time() + self.settle_s
        time.sleep(self.settle_s)
        eventually(lambda: all(x.has_worked_since(settled) for x in self.others_clients()), WATCHED_S)
        self.check_service(settled)
        self.c.equal('the healthy gateways are ready', [node for node in self.healthy if not node.is_ready()], [])
        if self.attached:
            self.watch_attached_disk(fault)
        self.verify('with the victim off', self.others_clients())
        self.site.network.heal()

    def await_return(self, seconds: float) -> None:
        began = time.time()
        for x in self.all_clients():
            x.think_s = CALM_THINK_S

        def is_back() -> bool:
            return (all(x.has_worked_since(began) or x.has_stopped for x in self.all_clients()) and
                    self.site.health(self.healthy[0]).get('Status') == 0 and
                    self.site.poll(self.site.leader_now() or self.victim, '/cluster/status').get('Copies', {}).get('Settled') and
                    all(node.is_ready() for node in self.site.nodes))
        has_returned = eventually(is_back, seconds)
        self.site.note(f'the cluster is {"" if has_returned else "not "}healthy')
        self.c.ok(f'every node works and has caught up within {seconds} s ({time.time() - began:.0f} s)', has_returned,
                  has_returned or ([x.last_error for x in self.clients if not x.is_idle()], self.look_at_status()))

    # ---- harmless events ----

    def term_now(self) -> int | None:
        return self.site.poll(self.leader, '/cluster/status').get('Group', {}).get('Term')

    def check_recovery(self) -> None:
        moment = time.time() + SETTLE_S
        time.sleep(SETTLE_S + 2 * STALL_S)
        self.c.equal(f'all clients work {SETTLE_S} s later',
                     [str(x) for x in self.all_clients() if x.is_stalled_at(moment) or not x.has_worked_since(moment)], [])

    def check_leader(self) -> None:
        self.c.equal('the leader stays', (self.site.leader_now(), self.term_now()), (self.leader, self.term))

    def judge_from_now(self) -> None:
        self.began, self.log_lengths = time.time(), {node: len(node.log_text()) for node in self.site.nodes}

    def run_harmless(self, event: Callable[[Trial], None]) -> None:
        self.site.enter('the event begins')
        self.judge_from_now()
        event(self)
        self.site.network.heal()
        self.site.enter('the event ends')
        time.sleep(STALL_S * 3)  # a verdict may follow its cause
        self.await_return(RETURN_S)
        if self.leader:
            self.check_leader()
        lines = [line for node, length in self.log_lengths.items() for line in node.log_text()[length:].splitlines()]
        self.c.equal('nobody is excluded', [line for line in lines if re.search(' is excluded|has excluded it', line)][:3], [])
        if self.attached and event is not rolling_restart and not self.attached.stalls(self.began, time.time()):
            self.c.equal('the attached disk stays at its gateway', set(self.attached.nodes_used()), {self.victim})
        if event is not rolling_restart:
            self.c.equal('no replica leaves its set', [line for line in lines if 'left the replica set' in line][:3], [])

    # ---- the data ----

    def verify(self, when: str, clients: list[Timed]) -> None:
        """The mount and the disk's gateway are restarted, so nothing comes from their caches."""
        for x in clients:
            x.is_stopping = True
        eventually(lambda: all(x.has_stopped for x in clients), CALM_THINK_S + WATCHED_S)
        stuck = [x for x in clients if not x.has_stopped]
        idle = [x for x in clients if x.has_stopped and not x.failures]

        def check(x: Timed) -> None:
            x.has_stopped = False
            x.attempt(lambda: x.restart() or x.verify())
            x.has_stopped = True
        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            _, late = concurrent.futures.wait([pool.submit(check, x) for x in idle], VERIFY_S)
            for x in idle if late else []:
                x.has_stopped = True
        self.c.equal(f'all data is readable and writable {when}', [f'{x} hangs: {x.last_error}' for x in stuck] +
                     [f'{x}: {failure}' for x in clients for failure in x.failures], [])
        for x in idle:
            x.is_stopping = x.has_stopped = False
            x.start()

    def show(self) -> None:
        for process in self.site.nodes + self.site.extras:
            print(f'--- the log of {process} ({process.host})\n{process.log_text()}')
        print('--- the timeline')
        for at, text in self.site.events:
            print(time.strftime('%H:%M:%S', time.gmtime(at)), f'{at - self.began:+6.1f}', text.replace('\n', '\n' + 20 * ' '))

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        with self.site, self.cleanup:
            try:
                self.start()
                self.cast_roles()
                yield
            finally:
                for x in self.all_clients():
                    x.is_stopping = x.has_stopped = True
                if os.environ.get('SHOW'):
                    self.show()

    def run(self) -> None:
        with self.running():
            if self.name in FAULTS:
                self.run_fault(FAULTS[self.name])
            else:
                self.run_harmless(HARMLESS[self.name])
            self.verify('at the end', self.all_clients())


def run_trial(c: Checks, dfs: str, network: Network, seed: int, plan: Plan) -> None:
    is_default = draw_name(seed, plan) == 'neighbors' and random.Random(f'{seed} security').random() < GENERATED_SHARE
    if plan.security == 'generated' or (is_default and not plan.security):
        print('# the cluster has a generated key', flush=True)
        Trial(c, dfs, network, seed, plan).run()
        return
    with secured(dfs, network):
        # OpenSSL 3.5 would offer a post-quantum key, and the probes of readiness would then need large packets themselves.
        client.cluster_tls.set_ecdh_curve('prime256v1')
        Trial(c, dfs, network, seed, plan).run()
