"""One run of the nemesis: a founding, and then events.  The seed gives an event a kill at one of its steps, a wrong clock, both or neither.
The operator does only what the manual says.  These rules are checked after each event:

- No member is locked out: each runs, has the current key and serves, and every client works.  No daemon exits unless it must.
- The list of machines is true, and nothing waits for a machine that has moved or was removed.  A clone is reported.
- No stranger gets in, and neither does a removed machine, also with the key from before its removal (stranger.py).
- A machine without its key does not start.
- An orderly rotation fails no request, stalls no client, and keeps the owner of dfs.key.
- No acknowledged write is lost.  The clients check that all the time, and read everything at the end."""
import contextlib
import dataclasses
import os
import pathlib
import random
import shutil
import time
from collections.abc import Callable, Iterator, Sequence

from kit.backup.site import advice_in
from kit.checks import Checks
from kit.client import ask, metric
from kit.membership.load import Clients
from kit.membership.site import REPEAT_S, Member, MemberSite, give_token
from kit.membership.stranger import Stranger
from kit.nemesis import say
from kit.network import Network
from kit.node import empty_directory
from kit.process import Process
from kit.security.machines import key_id, key_path
from kit.system import json_in, temp_dir
from kit.wait import eventually

FOUNDINGS = 'first_contact', 'joins', 'firewalled_joins'
EVENTS = ('rotation', 'killed_rotation', 'join', 'removal', 'theft', 'absence', 'years_off', 'lost_file', 'all_files_lost', 'restore',
          'clone', 'new_address', 'hanging_disk', 'firewall')
EVENTS_OF_A_SEED = 3
DAY_S = 86400
CLOCK_ERRORS_S = 600, -600, 2 * DAY_S, -2 * DAY_S, 3650 * DAY_S, -3650 * DAY_S
KILL_SHARE, WRONG_CLOCK_SHARE = 0.7, 0.4
OWNER = 4242
SOON_S = 90  # far less than -repairDelay
DAMAGES = {'removed': lambda path, _: path.unlink(),
           'truncated': lambda path, rng: os.truncate(path, rng.randrange(path.stat().st_size)),
           'overwritten': lambda path, rng: path.write_bytes(rng.randbytes(path.stat().st_size))}


@dataclasses.dataclass
class Plan:
    """The seed draws what is ''.  `events` has names with commas between, and the last two are '0' or '1'."""
    founding: str = ''
    events: str = ''
    kills: str = ''
    clocks: str = ''


class Trial:
    def __init__(self, c: Checks, s: MemberSite, rng: random.Random, plan: Plan):
        self.c, self.s, self.rng, self.plan = c, s, rng, plan
        self.stranger, self.clients, self.is_broken = Stranger(s, rng), None, False

    def rule(self, name: str, violations: list[str]) -> None:
        self.is_broken |= not self.c.ok(f'{self.s.stage}: {name}', not violations, '; '.join(violations))

    def draws(self, choice: str, share: float) -> bool:
        return choice == '1' if choice else self.rng.random() < share

    def killing(self) -> contextlib.AbstractContextManager:
        return self.s.kill_at_a_step(self.draws(self.plan.kills, KILL_SHARE))

    def draw_clock(self, node: Process) -> None:
        """One machine at a time has a wrong one, so the others outvote it."""
        if not self.s.errors_s and self.draws(self.plan.clocks, WRONG_CLOCK_SHARE):
            self.s.errors_s, self.s.had_wrong_clock = {node.host: self.rng.choice(CLOCK_ERRORS_S)}, True
            say(f'the clock of {node} is wrong by {self.s.errors_s[node.host]} s')
            self.s.set_clocks()

    def boot(self, node: Member) -> None:
        self.draw_clock(node)
        node.start()

    def correct_clocks(self) -> None:
        self.s.errors_s = {}
        self.s.set_clocks()

    # ---- the rules ----

    def holders(self) -> list[Process]:
        return self.s.everybody() + ([self.clients.gateway] if self.clients and self.clients.gateway.running else [])

    def await_key(self) -> dict:
        """Waits until no rotation is in progress, and every running member has the current generation.  Returns the status."""
        def test() -> dict:
            files = [self.s.file_of(n) for n in self.holders() if n.running and not n.frozen]
            if not all(files) or len({k.generation for k in files}) != 1 or files[0].phase != 'single':
                return {}
            said = self.s.key_status()
            if said.get('Done') and (said['Generation'], said['Key']) == (files[0].generation, key_id(files[0].keys[0])):
                return said
            return self.s.pause(REPEAT_S)
        return self.s.wait('the same key everywhere', test, explain=lambda: self.s.run('key', 'status')[1])

    def soon(self, rule: str, violations: Callable[[], list[str]]) -> None:
        """The rule is broken if its violations last."""
        until = time.monotonic() + SOON_S
        while (found := violations()) and time.monotonic() < until:
            self.s.pause(REPEAT_S)
        self.rule(rule, found)

    def status_faults(self) -> list[str]:
        status, said = self.s.run('status')
        return [said] * (status != 0)

    def wrong_entries(self) -> list[str]:
        """If a wrong clock hides which of two entries is the later one, the status names the command that removes the other."""
        hosts = {n.host for n in self.s.everybody()} | self.s.former_hosts
        listed = sorted(m['Name'] for m in self.s.key_status().get('Machines', []) if not m['RemovedAt'] and m['Name'].split(':')[0] in hosts)
        if len(set(listed)) < len(listed) and self.s.had_wrong_clock:
            for words in advice_in(self.s.run('status')[1]):
                if words[:2] == ['node', 'rm'] and ':' not in words[-1]:
                    self.s.must(*words)
        return [f'it has {listed}'] * ([x.split(':')[0] for x in listed] != sorted(n.host for n in self.s.everybody()))

    def judge(self) -> None:
        s, stranger = self.s, self.stranger
        if s.errors_s:
            self.await_key()
            self.rule('no member is locked out by its clock', [said for n in s.everybody() if n.host in s.errors_s
                                                               for status, said in [s.run_on(n, 'token', 'ls')] if status != 0])
            self.correct_clocks()  # until then, that node stores no new data
        s.repair()
        self.soon('the list of machines is true', self.wrong_entries)
        said = self.await_key()
        s.wait('S3 on every node', lambda: all(ask(n.s3, '/-/ready')[0] == 200 for n in s.everybody()))
        if self.clients:
            self.clients.await_work()
            self.rule('no acknowledged write is lost', self.clients.wrong_data())
        self.rule('no member is locked out', [str(n) for n in self.holders() if n.p.poll() is not None])
        current = s.file_of(s[0])
        self.rule('no stranger gets in without a key', stranger.without_a_key())
        self.rule('no stranger gets in without a token', stranger.with_its_daemon(current.keys[0]) + stranger.as_a_latecomer(current) +
                  [f'{m} is listed' for m in said['Machines'] if m['Name'].partition(':')[0] == stranger.host])
        self.rule('no stranger gets in with a spent token', stranger.with_spent_tokens(current.keys[0]))
        self.rule('no removed machine gets in', stranger.with_stolen_files(current.keys[0]))

    def must_exit(self, rule: str, node: Member) -> None:
        eventually(lambda: node.p.poll() is not None)
        self.rule(rule, [f'{node} has the status {node.p.poll()}'] * (node.p.poll() != 2))
        node.running = False
        node.abort()

    def stays_down(self, node: Member) -> None:
        give_token(node, None)
        self.must_exit('a machine without its key does not start', node.start())

    # ---- founding and joining ----

    def admit(self, nodes: list[Member], role: str = 'node') -> None:
        made = self.s.new_token(role, len(nodes))
        token = made['Token']
        for node in nodes:
            give_token(node, token)
            self.boot(node)
        self.s.wait(f'the join of {nodes}', lambda: all((k := self.s.file_of(n)) and k.token_id == int(made['Id'], 16) for n in nodes))
        self.stranger.tokens.append(('a token that is used up', token))

    def first_contact(self) -> None:
        s = self.s
        for node in s.nodes:
            node.peers = [n.full for n in s.nodes]
        self.stranger.pose_as_founder(s.nodes)
        for node in self.rng.sample(s.nodes, len(s.nodes)):
            self.boot(node)
            s.pause(self.rng.choice([0, 0, 0.3, 5]))
        self.await_key()

    def joins(self, first: Member | None = None) -> None:
        first = first or self.s[0]
        for node in self.s.nodes:
            node.peers = []
        first.start()
        self.admit([n for n in self.s.nodes if n is not first])
        self.await_key()

    def firewalled_joins(self) -> None:
        """At first, the two further nodes accept no connection."""
        s, (first, *others) = self.s, self.s.nodes

        def write_errors() -> list[str]:
            assigned = first.assign(timeout=REPEAT_S)
            status = 'fid' in assigned and first.write(assigned['fid'], b'x', REPEAT_S)
            return [f'{assigned} gets {status}'] * (status != 201)
        with s.firewall(others):
            self.joins()
            s.pause(20)
            self.soon('nodes behind a firewall stop no writes', write_errors)

    def join(self) -> None:
        """A fourth node only stores.  Meanwhile another token expires."""
        self.stranger.tokens.append(('a token that has expired', self.s.token('node', life='2s')))
        self.s.pause(3)
        with self.killing():
            self.admit([self.s.new_member(self.s.volume_nodes)], self.rng.choice(['node', 'storage']))
            self.await_key()

    # ---- rotations ----

    def rotate(self, troubles: list[str] | None = None) -> None:
        """With `troubles`, the command is not repeated, and its failure is added to them."""
        self.stranger.tokens.append(('a token from before a rotation', self.s.token('node')))
        old = self.s.file_of(self.s.awake()[0])
        if troubles is None:
            self.s.must('key', 'rotate')
        else:
            status, said = self.s.run('key', 'rotate')
            troubles += [f'dfs key rotate exits with {status}: {said}'] * (status != 0)
        self.stranger.files.append(old._replace(secret=os.urandom(32)))

    def broken_heartbeats(self) -> float:
        """Each makes a server count as down for a moment, which only some requests would notice."""
        return sum(metric(n.volume, 'SeaweedFS_volumeServer_master_disconnections') for n in self.s.everybody())

    def rotation(self) -> None:
        path = key_path(self.rng.choice(self.s.everybody()))
        if os.geteuid() == 0:
            os.chown(path, OWNER, OWNER)
        os.chmod(path, 0o640)
        before, broken = os.stat(path), self.broken_heartbeats()
        with self.clients.watched() as troubles:
            self.rotate(troubles)
        troubles += ['a heartbeat stream has broken'] * (self.broken_heartbeats() != broken)
        self.rule('an orderly rotation fails no request', troubles)
        self.rule('dfs.key keeps its owner', [x for x in ('st_uid', 'st_gid', 'st_mode') if getattr(os.stat(path), x) != getattr(before, x)])

    def killed_rotation(self) -> None:
        self.draw_clock(self.rng.choice(self.holders()))
        with self.s.kill_at_a_step(True):
            self.rotate()

    def begin_rotation(self, watched: Member, phases: Sequence[str] = ('staged', 'switched')) -> None:
        """Returns in the middle of a rotation, at a step that this node has stored."""
        phase, s = self.rng.choice(phases), self.s
        say(f'a rotation reaches the step {phase}')
        with s.command_at(watched.host, key_path(watched), ('key', 'rotate')):
            s.wait(f'the step {phase}', lambda: s.file_of(watched).phase == phase)

    def removal(self) -> None:
        """The machine runs or is off.  Then another one replaces it, or it returns with a token."""
        s, victim = self.s, self.rng.choice(self.s.everybody())
        members, is_off = s.nodes if victim in s.nodes else s.volume_nodes, self.rng.random() < 0.5
        if self.rng.random() < 0.4:
            self.begin_rotation(victim)
        say(f'{victim} is removed while it {"is off" if is_off else "runs"}')
        self.stranger.files.append(s.file_of(victim))
        if is_off:
            s.cut_power([victim])
        s.dismiss(victim)
        with self.killing() if is_off else contextlib.nullcontext():
            s.must('node', 'rm', victim.host, '-force')
            self.await_key()
        if is_off:
            victim.start()
        self.must_exit('a removed machine exits', victim)
        self.replace(victim, members)

    def replace(self, victim: Member, members: list[Member]) -> None:
        s = self.s
        s.errors_s.pop(victim.host, None)
        s.set_clocks()
        if self.rng.random() < 0.5:
            say(f'{victim} returns')
            s.extras.remove(victim)
            members.append(victim)
        elif members is s.nodes:
            victim = s.new_member(members)
        else:
            return
        with self.killing():
            self.admit([victim])
            self.await_key()
        self.correct_clocks()
        self.soon('nothing waits for a removed machine', self.status_faults)

    def hanging_disk(self) -> None:
        """The node goes on sending heartbeats, and a rotation may be waiting for it when it is removed."""
        s, victim = self.s, self.rng.choice(self.s.everybody())
        members = s.nodes if victim in s.nodes else s.volume_nodes
        say(f'the disk of {victim} hangs')
        self.stranger.files.append(s.file_of(victim))
        s.dismiss(victim)
        with victim.disk.fault('hanging'):
            if self.rng.random() < 0.5:
                self.begin_rotation(self.rng.choice(s.nodes), ['staged'])
            s.pause(self.rng.choice([0, 15]))
            s.must('node', 'rm', victim.host, '-force')
            self.stranger.tokens.append(('a token that was ended', token := s.token('node')))
            s.must('token', 'rm', token)
            victim.abort()
        victim.disk.cut_power()
        self.must_exit('a removed machine exits', victim.start())
        self.replace(victim, members)

    def theft(self) -> None:
        """The operator does not name the machine, but removes all that are offline.  It then returns with a token."""
        s, victim = self.s, self.rng.choice(self.s.everybody())
        say(f'{victim} is stolen')
        self.stranger.files.append(s.file_of(victim))
        s.cut_power([victim])
        s.wait('its absence', lambda: not any(m['Running'] for m in json_in(s.must('key', 'status', '-json'))['Machines']
                                              if m['Name'].startswith(victim.host + ':')) or s.pause(REPEAT_S))
        s.must('key', 'rotate', '-all')
        self.await_key()
        if self.rng.random() < 0.5:
            self.must_exit('a removed machine exits', victim.start())
        with self.killing():
            self.admit([victim])
            self.await_key()

    # ---- addresses ----

    def clone(self) -> None:
        """A copy of a node runs with empty disks, and is removed by its address, while it runs or after its loss."""
        s, original = self.s, self.rng.choice(self.s.everybody())
        twin = s.new_member(s.extras)
        os.makedirs(twin.mdir)
        shutil.copy(key_path(original), key_path(twin))
        is_lost = self.rng.random() < 0.5
        say(f'{twin} is a clone of {original}, and is removed while it {"is off" if is_lost else "runs"}')
        twin.start()
        self.soon('a clone is reported', lambda: [said for status, said in [s.run('status')] if status == 0 or 'dfs.key' not in said])
        if is_lost:
            s.cut_power([twin])
            s.pause(self.rng.choice([0, 15]))
        s.must('node', 'rm', twin.host, *['-force'] * is_lost)
        twin.abort()
        s.former_hosts.add(twin.host)
        self.soon('nothing waits for a removed machine', self.status_faults)

    def new_address(self) -> None:
        """A master joins as a new member, as its log says, and the status then advises the removal of the old one."""
        s, node = self.s, self.rng.choice(self.s.everybody())
        s.cut_power([node])
        old = node.master
        s.move(node)
        say(f'{node} returns at {node.host}')
        if node in s.nodes:
            shutil.rmtree(node.mdir + '/raft')
            pathlib.Path(node.mdir, 'state').unlink(missing_ok=True)
        with self.killing():
            node.start()
            self.await_key()
        self.soon('the list of machines is true', self.wrong_entries)
        if node in s.nodes and not self.is_broken:
            s.must(*s.wait('advice on the old master', lambda: next((x for x in advice_in(s.run('status')[1]) if x[-1] == old), None)
                           or s.pause(REPEAT_S)))
        self.soon('nothing waits for an old address', self.status_faults)

    def firewall(self) -> None:
        """A further node accepts no connection.  Its ports are then opened, or it is removed."""
        s = self.s
        node = s.new_member(s.extras)
        with s.firewall([node]):
            self.admit([node], 'storage')
            self.soon('a firewall is reported', lambda: [said for status, said in [s.run('status')] if status == 0 or node.host not in said])
            self.clients.await_work()
            if self.rng.random() < 0.5:
                say(f'{node} is removed behind its firewall')
                s.former_hosts.add(node.host)
                s.must('node', 'rm', node.host, '-force')
                self.must_exit('a removed machine exits', node)
            else:
                s.extras.remove(node)
                s.volume_nodes.append(node)
        self.correct_clocks()
        self.soon('nothing waits for a firewall that is gone', self.status_faults)

    # ---- absences ----

    @contextlib.contextmanager
    def away(self, node: Member) -> Iterator[None]:
        how = self.rng.choice(['off', 'off', 'paused'])
        say(f'{node} is {how}')
        if how == 'off':
            self.s.cut_power([node])
        else:
            node.freeze()
        yield
        if how == 'off':
            self.boot(node)
        else:
            node.thaw()

    def absence(self) -> None:
        with self.away(self.rng.choice(self.s.everybody())):
            for _ in range(self.rng.randint(1, 2)):
                self.rotate()
        with self.killing():
            self.await_key()

    def years_off(self) -> None:
        """One master has missed a rotation, and at first the majority needs it."""
        s = self.s
        absent, late = self.rng.sample(s.nodes, 2)
        s.cut_power([absent])
        self.rotate()
        self.clients.stop()
        s.cut_power([n for n in s.everybody() if n.running])
        s.present_s += self.rng.choice([100, 1000]) * DAY_S
        self.correct_clocks()
        with self.killing():
            for node in s.everybody():
                if node is not late:
                    node.start()
            self.await_key()
        self.boot(late)
        self.clients.start()

    # ---- losses ----

    def damage_file(self, node: Member) -> None:
        how = self.rng.choice(list(DAMAGES))
        say(f'the file of {node} is {how}')
        DAMAGES[how](pathlib.Path(key_path(node)), self.rng)

    def lost_file(self) -> None:
        s, node = self.s, self.rng.choice(self.s.everybody())
        self.damage_file(node)
        s.wait('a running daemon to restore its file', lambda: s.file_of(node))
        s.cut_power([node])
        self.stranger.files += [k] if (k := s.file_of(node)) else []
        self.damage_file(node)
        self.stays_down(node)
        with self.killing():
            self.admit([node])
            self.await_key()

    def lose_cluster(self) -> None:
        """The old key must not open what follows."""
        self.stranger.files.append(self.s.file_of(self.s[0]))
        self.stranger.tokens.clear()
        self.s.cut_power(self.s.everybody())
        self.correct_clocks()

    def readmit_the_rest(self) -> None:
        if self.s.volume_nodes:
            self.admit(self.s.volume_nodes, 'storage')
        self.await_key()
        give_token(self.clients.gateway, self.s.token('storage'))

    def all_files_lost(self) -> None:
        s, first = self.s, self.rng.choice(self.s.nodes)
        self.clients.stop()
        self.lose_cluster()
        for node in s.everybody():
            self.damage_file(node)
            self.stays_down(node)
        say(f'{first} recovers')
        first.options.append('-master.recover')
        with self.killing():
            first.start()
            self.admit([n for n in s.nodes if n is not first])
            self.readmit_the_rest()
        first.options.remove('-master.recover')
        self.correct_clocks()
        s.must('journal', 'rebuild', '-now')
        self.clients.start()

    def restore(self) -> None:
        s, backup, first = self.s, temp_dir() + '/backup', self.rng.choice(self.s.nodes)
        self.clients.stop()
        s.must('backup', backup)
        self.lose_cluster()
        for node in s.everybody():
            give_token(node, None)
            empty_directory(node.root)
        status, said = s.run_with(first.host, 'none', 'restore', backup, f'-dir={first.data}', f'-mdir={first.mdir}')
        self.rule('a backup can be restored', [said] * (status != 0))
        founding = self.rng.choice(FOUNDINGS[:2])
        say(f'{first} has the backup, and the cluster is founded by {founding}')
        with self.killing():
            self.first_contact() if founding == 'first_contact' else self.joins(first)
            self.readmit_the_rest()
        self.correct_clocks()
        s.repair()
        self.clients.start()

    # ---- all of it ----

    def stages(self) -> Iterator[str]:
        """Yields the name of each before it begins."""
        s, founding = self.s, self.plan.founding or self.rng.choice(FOUNDINGS)
        yield founding
        for _ in range(3):
            s.new_member(s.nodes)
        with self.killing():
            getattr(self, founding)()
        self.judge()
        yield 'the first clients'
        self.clients = Clients(s, self.rng)
        self.draw_clock(self.clients.gateway)
        self.clients.start()
        self.clients.await_work()
        self.correct_clocks()
        for event in self.plan.events.split(',') if self.plan.events else self.rng.sample(EVENTS, EVENTS_OF_A_SEED):
            yield event
            getattr(self, event)()
            self.judge()
        yield 'the end'
        self.clients.read_back()
        self.rule('no acknowledged write is lost', self.clients.wrong_data())

    def run(self) -> None:
        """It ends with the first stage that breaks a rule."""
        try:
            for stage in self.stages():
                if self.is_broken:
                    break
                self.s.stage = stage
                say(stage)
        except RuntimeError as e:  # a wait was in vain, or a daemon has exited
            self.rule('no member is locked out', [str(e)])
        finally:
            if self.clients:
                self.clients.abandon()
        if self.is_broken:
            self.s.show_logs()


def run_trial(c: Checks, dfs: str, network: Network, seed: int, plan: Plan) -> None:
    rng = random.Random(f'membership {seed}')
    with MemberSite(dfs, network, rng) as s:
        Trial(c, s, rng, plan).run()
