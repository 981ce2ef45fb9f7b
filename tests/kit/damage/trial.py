"""One trial: a cluster is used, one file of one node, the victim, is damaged, and clients go on reading and writing.

The rules:
- No client ever gets wrong or old bytes, or is told that something which exists does not.
- Once all nodes are up, everything can be read and written without an operator.  After an outdated Raft log, the status may name one command.
- The other nodes keep running, and keep their replicas, their shards and their Raft logs.
- The status is healthy only with full redundancy.  Damage that only a read of the file can show is excused until a scrub.
- The status becomes healthy by itself, or after a restart of the victim if the file has kept returning errors."""
import contextlib
import dataclasses
import os
import pathlib
import random
import re
import time

from kit import dat
from kit.advice import Violation
from kit.backup.site import advice_in
from kit.checks import Checks
from kit.damage.audit import defects_of
from kit.damage.clients import CODED_COLLECTION, DamageClients
from kit.damage.faults import FAULTS, Fault, OlderFile, choose_file, kind_of
from kit.damage.site import DamageNode, DamageSite
from kit.erasure.files import is_coded, shards_of
from kit.hosts.clients import Unavailable
from kit.network import Network
from kit.security.deployment import keyed, secured
from kit.wait import eventually

PATIENCE_S = 45  # of the clients, while they must succeed
EXPOSURE_S = 8  # for each step without the intact replica; the leader marks an absent member OUT after 3 to 5 s
STATUS_LAG_S = 8  # a finding reaches the leader with the next heartbeat
HEALING_S = 40
SITUATIONS = {'while_all_run': 2, 'while_the_victim_is_down': 2, 'while_all_are_down': 1, 'only_current_member_boots': 4,
              'only_current_member_runs': 1}  # methods of Trial, and their weights
SECURITY = {'plain': 88, 'keys': 10, 'tls': 2}  # the weights; handshakes triple the cost of a trial


@dataclasses.dataclass
class Plan:
    """Regular expressions that limit what the seed may draw."""
    situation: str = ''
    fault: str = ''
    file: str = ''
    field: str = ''
    security: str = ''


def draw(weights: dict[str, int], wanted: str, rng: random.Random) -> str:
    names = [name for name in weights if re.search(wanted, name)]
    return rng.choices(names, [weights[name] for name in names])[0]


class Trial:
    """`intact` has every write.  `stale` misses some, if the victim is to be the only current member of a majority."""
    fault: Fault

    def __init__(self, site: DamageSite, rng: random.Random, plan: Plan):
        self.site, self.rng, self.plan, self.stage = site, rng, plan, 'the preparation'
        self.victim, self.intact, self.stale = rng.sample(site.nodes, 3)
        self.healthy = [self.intact, self.stale]
        self.clients = DamageClients(site, random.Random(rng.random()), self.victim)
        self.gateway = self.clients.blocks.gateway
        self.history: list[dict[str, bytes]] = []
        self.name, self.is_reopened, self.has_rebuilt = '', False, False

    def note(self, stage: str) -> None:
        self.stage = stage
        print(f'# at {time.monotonic() - self.began:.0f} s: {stage}', flush=True)

    def fail(self, rule: str, evidence: object) -> None:
        raise Violation(rule, f'during {self.stage}', str(evidence), self.site.run('status', timeout_s=10)[1][:2500])

    # ---- the use of the cluster ----

    def remember_files(self) -> None:
        self.history.append({})
        for name, path in self.victim.files().items():
            with contextlib.suppress(FileNotFoundError):
                self.history[-1][name] = path.read_bytes()

    def write(self, nodes: list[DamageNode]) -> None:
        """New names, overwrites and deletes."""
        failures = self.clients.add_names(nodes, PATIENCE_S)
        try:
            self.clients.change(PATIENCE_S, nodes)
        except Unavailable as e:
            failures.append(str(e))
        if failures:
            self.fail('a write fails', failures)

    def encode(self) -> None:
        volume_id = dat.volume_of(next(iter(self.clients.coded.written)))
        self.site.must('ec', 'policy', f'-collection={CODED_COLLECTION}', '-code=2+1', '-apply')
        self.site.wait('the order to encode', lambda: self.site.run('ec', 'encode', volume_id)[0] == 0)
        self.site.wait('the encoding', lambda: all(is_coded(path) for node in self.site.nodes if (path := node.dats().get(volume_id))))

    def use(self) -> None:
        """It leaves trash, shards, and journals with a checkpoint and records after it."""
        self.site.up()
        self.clients.begin()
        self.write(self.site.nodes)
        self.remember_files()
        self.encode()
        self.site.must('vacuum', '-garbageThreshold=0')
        self.clients.blocks.restart_gateway()
        self.remember_files()
        self.site.wait('a healthy status', self.site.is_healthy)
        self.write([self.victim])

    # ---- the nodes ----

    def stop(self, nodes: list[DamageNode], is_orderly: bool) -> None:
        """Without the other nodes, the clients' hosts have lost their power too."""
        for node in nodes:
            if node.has_exited():
                node.abort()
        if self.victim in nodes:
            self.clients.blocks.disconnect()
            self.gateway.end(EXPOSURE_S) if is_orderly else self.gateway.abort()
        if not any(node.running for node in self.site.nodes if node not in nodes):
            self.clients.power_off()
        if is_orderly:
            for node in nodes:
                node.p.terminate()
            for node in nodes:
                node.end()
        else:
            self.site.cut_power(nodes)

    def start(self, *nodes: DamageNode) -> None:
        for node in nodes:
            node.start()
        if self.victim in nodes:
            self.is_reopened = True
            self.gateway.start(wait=False)

    def restart_victim(self) -> None:
        self.stop([self.victim], self.rng.random() < 0.5)
        self.start(self.victim)

    def strike(self) -> None:
        fault_name = draw({name: fault.weight for name, fault in FAULTS.items()}, self.plan.fault, self.rng)
        faults = {}
        with contextlib.ExitStack() as stack:
            for process in self.victim, self.gateway:
                if process.running and process.p.poll() is None:
                    stack.callback(process.freeze().thaw)
            for name, path in self.victim.files().items():
                fault = FAULTS[fault_name](path, [files[name] for files in self.history if name in files], self.rng)
                fault.wanted_field = self.plan.field
                if re.search(self.plan.file, name) and fault.is_possible():
                    faults[name] = fault
            self.name = choose_file(faults, self.rng)
            self.fault, self.is_reopened = faults[self.name], False
            self.shards = {shard.path: shard.path.read_bytes() for node in self.healthy for shard in shards_of(node)}
            self.fault.strike()
        self.note(f'{fault_name} of {kind_of(self.name)} ({self.name} on {self.victim}; {self.fault.detail})')

    # ---- the situations ----

    def while_all_run(self) -> None:
        self.strike()

    def while_the_victim_is_down(self) -> None:
        self.stop([self.victim], self.rng.random() < 0.5)
        self.strike()
        self.start(self.victim)

    def while_all_are_down(self) -> None:
        """The victim boots first, so that the leader hears it first."""
        self.stop(self.site.nodes, self.rng.random() < 0.5)
        self.strike()
        self.start(self.victim)
        time.sleep(2)
        self.start(*self.healthy)
        eventually(self.site.leader_now, EXPOSURE_S)
        self.site.run('cluster', 'transfer', self.victim.master, timeout_s=EXPOSURE_S)

    def write_without_stale_node(self) -> None:
        self.remember_files()
        self.stop([self.stale], False)
        self.write([self.intact])
        self.remember_files()
        self.write([self.victim])

    def work_without_intact_node(self) -> None:
        """Any request may fail."""
        nodes = [self.victim, self.stale]
        self.note('the victim is the only current member')
        self.read(nodes, EXPOSURE_S)
        self.clients.add_names([self.rng.choice(nodes)], EXPOSURE_S / 2)
        time.sleep(EXPOSURE_S / 2)
        self.read(nodes, 0)
        if self.site.run('status', timeout_s=EXPOSURE_S)[0] == 0:
            self.fail('the status is healthy without full redundancy', f'{self.intact} is down')
        self.start(self.intact)

    def exclude_loss_of_records_with_their_entries(self, indexes: dict[pathlib.Path, bytes]) -> None:
        """A power cut may take the newest index entries.  If their records are gone too, or fail their checksums, the files are as if the
        power had failed during these writes.  So the entries of such a data file reach the disk in time, with the note of their length."""
        if self.name.endswith('.dat') and self.fault.looks_torn:
            for path in indexes.keys() & {self.fault.path.with_suffix('.idx'), self.fault.path.with_name('dfs.lock')}:
                path.write_bytes(indexes[path])

    def exclude_loss_of_entries_without_evidence(self) -> None:
        """The last writes change no replica set, so no volume server can tell that a Raft log lacks them.  Every older log also lacks the
        changes by which the stale node has left its sets."""
        del self.history[-1]['master/raft/log']

    def only_current_member_boots(self) -> None:
        self.write_without_stale_node()
        self.exclude_loss_of_entries_without_evidence()
        indexes = {path: path.read_bytes() for name, path in self.victim.files().items() if name.endswith(('.idx', 'dfs.lock'))}
        self.stop([self.victim, self.intact], is_orderly := self.rng.random() < 0.25)
        self.strike()
        if not is_orderly:
            self.exclude_loss_of_records_with_their_entries(indexes)
        self.start(self.victim, self.stale)
        self.work_without_intact_node()

    def only_current_member_runs(self) -> None:
        self.write_without_stale_node()
        self.stop([self.intact], False)
        self.strike()
        self.start(self.stale)
        self.work_without_intact_node()

    # ---- the rules ----

    def read(self, nodes: list[DamageNode], patience_s: float) -> list[str]:
        """Returns the failures."""
        failures = self.clients.read_all(nodes, patience_s)
        if self.clients.wrong:
            self.fail('a client gets a wrong response', self.clients.wrong[:8])
        return failures

    def check_other_nodes(self) -> None:
        """Raft cannot undo the election of a leader with an outdated log, so the complete log is then kept aside."""
        harm = [f'{node} has exited: {node.warnings()[-2:]}' for node in self.healthy if node.has_exited()]
        harm += [f'{node} has {name}' for node in self.healthy for name in node.files()
                 if '.aside' in name and not (self.has_rebuilt and name.endswith('raft/log.aside'))]
        harm += [f'{path} has changed' for path, image in self.shards.items() if path.exists() and path.read_bytes() != image]
        if harm:
            self.fail('an intact node is harmed', harm)

    def rebuild_if_advised(self) -> bool:
        """Only a Raft log that has lost writes allows this, and only once.  It can win an election only if all nodes were down, so no
        gateway has a lease from before."""
        if self.has_rebuilt or not (self.name.endswith('raft/log') and isinstance(self.fault, OlderFile)):
            return False
        for words in advice_in(self.site.run('status')[1]):
            if words[:2] == ['journal', 'rebuild']:
                self.note('dfs ' + ' '.join(words))
                self.has_rebuilt = True
                if (result := self.site.run(*words, '-now'))[0] != 0:
                    self.fail('the command that the status names fails', result[1])
                return True
        return False

    def check_service(self) -> None:
        """The victim may fail requests, as long as the other nodes serve them.  No overwrite may hide the damage yet."""
        self.read([self.victim], 0)
        deadline = time.monotonic() + PATIENCE_S
        while failures := self.read([self.stale], EXPOSURE_S):
            if self.rebuild_if_advised():
                deadline = time.monotonic() + PATIENCE_S
            elif time.monotonic() > deadline:
                self.fail('all nodes are up, and a read fails', failures)
        if failures := self.clients.add_names([self.rng.choice(self.healthy)], PATIENCE_S):
            self.fail('all nodes are up, and a write fails', failures)
        self.check_other_nodes()

    def defects(self, is_scrubbed: bool) -> list[str]:
        bad_file = self.fault.bad_file
        try:
            defects = defects_of(self.site, self.victim, self.fault.path if bad_file and bad_file.is_unreadable() else None)
        except FileNotFoundError as e:
            return [f'a file was removed just now: {e}']
        is_excused = not is_scrubbed and (self.fault.is_latent or not self.is_reopened)
        return [f'{x.stem} on {x.node}: {x.text}' for x in defects
                if not (is_excused and x.node is self.victim and x.stem == self.fault.path.stem)]

    def becomes_healthy(self, is_scrubbed: bool) -> bool:
        """Whether the status becomes healthy by itself."""
        deadline, truthful_at = time.monotonic() + HEALING_S, time.monotonic()
        while time.monotonic() < deadline and not self.victim.has_exited():
            if not self.site.is_healthy():
                truthful_at = time.monotonic()
            elif not (defects := self.defects(is_scrubbed)):
                return True
            elif time.monotonic() > truthful_at + STATUS_LAG_S:
                self.fail('the status is healthy without full redundancy', defects)
            time.sleep(2)
        return False

    def make_healthy(self, is_scrubbed: bool) -> None:
        if self.becomes_healthy(is_scrubbed):
            return
        if self.fault.bad_file:
            self.note('the disk returns no more errors')
            self.fault.end()
            self.restart_victim()
            self.check_service()
            if self.becomes_healthy(is_scrubbed):
                return
        if self.victim.has_exited():
            self.fail('the victim does not start', self.victim.last_log_text()[-600:])
        self.fail('the status does not become healthy', self.victim.warnings()[-6:])

    def recover(self) -> None:
        self.note('all nodes are up')
        self.check_service()
        if not self.is_reopened:
            if self.rng.random() < 0.5:
                self.scrub()
            self.note('the victim restarts')
            self.restart_victim()
            self.check_service()
        self.make_healthy(False)
        self.read_while_healthy(self.victim)  # only now does it serve from its own files
        self.write([self.rng.choice(self.site.nodes)])
        self.scrub()
        self.read_while_healthy(self.rng.choice([self.victim, self.intact]))
        self.check_other_nodes()

    def read_while_healthy(self, node: DamageNode) -> None:
        self.note(f'the reads through {node}')
        if failures := self.read([node], PATIENCE_S):
            self.fail('the status is healthy, and a read fails', failures)

    def scrub(self) -> None:
        """The command stands for the scrub that would come within two weeks."""
        self.note('the scrub')
        self.site.run('scrub')
        self.make_healthy(True)

    def run(self) -> None:
        """Raises Violation."""
        self.began = time.monotonic()
        situation = draw(SITUATIONS, self.plan.situation, self.rng)
        with contextlib.ExitStack() as stack:
            stack.callback(self.clients.power_off)
            stack.callback(lambda: self.name and self.fault.end())
            self.use()
            self.note(situation)
            getattr(self, situation)()
            self.recover()


def run_trial(c: Checks, dfs: str, network: Network, seed: object, plan: Plan) -> None:
    rng, evidence = random.Random(f'damage {seed}'), ''
    secure = {'keys': keyed, 'tls': secured}.get(draw(SECURITY, plan.security, rng))
    with secure(dfs, network) if secure else contextlib.nullcontext(), DamageSite(dfs, network) as site:
        try:
            Trial(site, rng, plan).run()
        except Violation as e:
            evidence = '\n    '.join(e.args)
            if os.environ.get('SHOW'):
                print(*sorted(f'{x[1:]} ({x[0]} {node})' for node in site.nodes for x in node.log_text().splitlines() if x), sep='\n')
    c.ok('the rules hold', not evidence, evidence)
