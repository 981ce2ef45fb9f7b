"""Simulated machines with `dfs server -s3 -fs` and the default security.  Each has its own address, clock and disk."""
import contextlib
import os
import pathlib
import random
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator

from kit import client, simulation
from kit.cluster import Cluster
from kit.erasure.steps import Steps
from kit.nemesis import say
from kit.network import Network
from kit.process import Process
from kit.s3.servers import S3Server
from kit.security.machines import NO_LOCAL_KEY, DfsKey, key_of, key_path
from kit.system import json_in, temp_dir
from kit.wait import PATIENCE_S

OPTIONS = ['-pulseSeconds=5', '-s3.partitions=1', '-s3.loops=1', '-fs', '-fs.loops=1']
PORTS, RAFT_PORT = [9333, 8080, 19333, 18080], 29333  # the defaults, because a token names no Raft port
# {the calls before which a node may be killed, as preload/stop_at.c describes them: about how many of them one event has}
STEPS = {'*dfs.key*': 24, '*; flush */raft/*': 12, '*send POST /cluster/machine/[jk]*': 8}
DOWNTIMES_S = 0, 0, 2, 15
REPEAT_S = 3  # between two attempts of the operator


class Member(S3Server):
    def equip(self) -> None:
        self.use_ports(PORTS)
        self.raft, self.root = RAFT_PORT, pathlib.Path(temp_dir())
        self.disk = simulation.disk_at(str(self.root))
        self.data, self.mdir = str(self.root / 'data'), str(self.root / 'master')
        self.env['XDG_STATE_HOME'] = str(self.root / 'state')


def give_token(process: Process, token: str | None) -> None:
    """It stays in the settings, as it does with an operator who forgets it."""
    process.options = [x for x in process.options if not x.startswith('-join=')] + [f'-join={token}'] * bool(token)


class MemberSite(Cluster):
    """`nodes` run masters, and `volume_nodes` only store.  `stage` says what is being done.  A node that has reached the step of
    kill_at_a_step() is killed and restarted within wait(), so all waiting must use that."""

    def __init__(self, dfs: str, network: Network, rng: random.Random):
        super().__init__(dfs, 0, 'server')
        self.network, self.rng, self.stage = network, rng, 'the start'
        self.steps, self.trap, self.armed = Steps(self), None, contextlib.ExitStack()
        self.hosts, self.present_s, self.errors_s = [], 0, {}
        self.former_hosts, self.had_wrong_clock = set(), False
        self.command_now = None  # (its host, its Popen)

    def __exit__(self, *_: object) -> None:
        super().__exit__()
        self.present_s, self.errors_s = 0, {}
        self.set_clocks()

    def note(self, text: str) -> None:
        if os.environ.get('SHOW'):
            say(text)

    def show_logs(self) -> None:
        for process in self.everybody() + self.extras if os.environ.get('SHOW') else []:
            print(*(f'# {process}: {line}' for line in process.log_text().splitlines()), sep='\n')

    # ---- machines ----

    def new_host(self) -> str:
        self.hosts.append(self.network.new_host())
        self.set_clocks()
        return self.hosts[-1]

    def new_member(self, members: list[Member]) -> Member:
        self.made += 1
        node = Member(self.dfs, OPTIONS, NO_LOCAL_KEY, f'n{self.made}', self.new_host())
        node.equip()
        self.network.connect(node)
        self.steps.watch(node)
        return self.enlist(members, node)

    def write_lists(self) -> None:
        """Only founders get -peers, and they keep their first list."""

    def on_new_host(self, process: Process) -> Process:
        process.host, process.env = self.new_host(), {**(process.env or {}), **NO_LOCAL_KEY, 'XDG_STATE_HOME': temp_dir()}
        self.network.connect(process)
        self.extras.append(process)
        return process

    def dismiss(self, node: Member) -> None:
        (self.nodes if node in self.nodes else self.volume_nodes).remove(node)
        self.extras.append(node)
        self.former_hosts.add(node.host)

    def move(self, node: Member) -> None:
        """Gives a stopped node a new address, and corrects the lists of the founders for their next start."""
        self.former_hosts.add(node.host)
        old, node.host = node.full, self.new_host()
        node.use_ports(PORTS)
        node.raft, node.s3 = RAFT_PORT, f'{node.host}:{node.s3_port}'
        self.network.connect(node)
        for n in self.everybody():
            n.peers = [node.full if x == old else x for x in n.peers]

    @contextlib.contextmanager
    def firewall(self, nodes: list[Member]) -> Iterator[None]:
        for node in nodes:
            simulation.drop_packets(None, node.host, simulation.LISTENING_PORTS)
        yield
        self.network.heal()

    def set_clocks(self) -> None:
        """`present_s` is added to every clock but the script's, and `errors_s` has {host: how wrong its clock is}."""
        for host in self.hosts:
            simulation.control.sim_set_clock(host.encode(), self.present_s + self.errors_s.get(host, 0))

    def cut_power(self, nodes: list[Member]) -> None:
        for node in nodes:
            node.must_live()
        if self.command_now and self.command_now[0] in [n.host for n in nodes]:
            self.command_now[1].kill()
            self.command_now[1].wait()
        for node in nodes:
            node.abort()
        for node in nodes:
            node.disk.cut_power()

    # ---- kills ----

    @contextlib.contextmanager
    def kill_at_a_step(self, is_wanted: bool) -> Iterator[None]:
        if is_wanted:
            pattern = self.rng.choices(list(STEPS), STEPS.values())[0]
            self.trap = self.armed.enter_context(self.steps.trap(pattern, self.rng.randint(1, STEPS[pattern])))
        try:
            yield
        finally:
            self.end_trap()

    def end_trap(self) -> None:
        trap, self.trap = self.trap, None
        self.armed.close()
        if not trap or not trap.node:
            return
        victims = self.rng.choice([[trap.node], [trap.node], [n for n in self.everybody() if n.running and n.p.poll() is None]])
        say(f'{victims} lose their power before this step of {trap.node}: {trap.call[:100]}')
        self.cut_power(victims)
        time.sleep(self.rng.choice(DOWNTIMES_S))
        for node in victims:
            node.start()

    def wait(self, what: str, test: Callable[[], object], seconds: float = PATIENCE_S, explain: Callable[[], str] = str) -> object:
        def poll() -> object:
            if self.trap and self.trap.has_sprung():
                self.end_trap()
            return test()
        return super().wait(what, poll, seconds, explain)

    def pause(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        self.wait('the end of a pause', lambda: time.monotonic() >= until)

    def describe_tasks(self) -> str:
        return ''

    def describe(self) -> str:
        return '\n'.join(f'{n} at {n.host}\n    ' + '\n    '.join(n.log_text().splitlines()[-8:]) for n in self.everybody())

    # ---- commands ----

    @contextlib.contextmanager
    def command_at(self, host: str, path: str, words: tuple[str, ...], output: object = subprocess.DEVNULL) -> Iterator[subprocess.Popen]:
        """Starts a command on that host, with that dfs.key, and kills it at the end."""
        env = {**os.environ, 'SIM_HOST': host, 'DFS_KEY_PATH': path, 'DFS_MASTER': self.masters}
        p = subprocess.Popen([self.dfs, *words], env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        self.command_now = host, p
        try:
            yield p
        finally:
            p.kill()
            p.wait()

    def run_with(self, host: str, path: str, *words: str) -> tuple[int, str]:
        """(exit status, output)"""
        with tempfile.TemporaryFile() as output, self.command_at(host, path, words, output) as p:
            self.wait(f'the end of dfs {" ".join(words)}', lambda: p.poll() is not None)
            output.seek(0)
            return p.returncode, output.read().decode(errors='replace')

    def run(self, *words: str) -> tuple[int, str]:
        """On any running member that has a key."""
        def members() -> list[Member]:
            return [n for n in self.everybody() if n.running and not n.frozen and self.file_of(n)]
        return self.run_on(self.rng.choice(self.wait('a member with a key', members)), *words)

    def run_on(self, node: Member, *words: str) -> tuple[int, str]:
        status, said = self.run_with(node.host, key_path(node), *words)
        self.note(f'{node}$ dfs {" ".join(words)}: {status} {said[-300:] if status else ""}')
        return status, said

    def must(self, *words: str) -> str:
        """The manual says to repeat a command that was interrupted."""
        results = []

        def succeeds() -> bool:
            results.append(self.run(*words))
            return results[-1][0] == 0 or self.pause(REPEAT_S)
        self.wait(f'dfs {" ".join(words)}', succeeds, explain=lambda: results[-1][1])
        return results[-1][1]

    def new_token(self, role: str, count: int = 1, life: str = '1h') -> dict:
        return json_in(self.must('token', 'new', role, f'-count={count}', f'-for={life}', '-json'))

    def token(self, role: str, life: str = '1h') -> str:
        return self.new_token(role, life=life)['Token']

    def key_status(self) -> dict:
        status, said = self.run('key', 'status', '-json')
        return json_in(said) if status == 0 else {}

    # ---- states ----

    @staticmethod
    def file_of(process: Process) -> DfsKey | None:
        """None unless it is intact and has a key."""
        with contextlib.suppress(AssertionError):
            return k if (k := key_of(process)) and k.keys else None
        return None

    def has_all_replicas(self) -> bool:
        leader = self.leader_now()
        if not leader or sorted(m['Address'] for m in leader.group().get('Members', []) if m['Voter']) != sorted(n.full for n in self.nodes):
            return False
        sets, servers = client.json_of(client.ask(leader.master, '/vol/sets')[2]), {n.volume for n in self.everybody()}
        return 'Level' in sets and all(len(servers.intersection(x['Full'] or [])) >= len(self.nodes) for x in sets.get('Sets') or [])

    def repair(self) -> None:
        def test() -> bool:
            if self.has_all_replicas() and self.is_settled(self.replica_status()):
                return True
            self.run('cluster', 'repair', '-now')
            return self.pause(REPEAT_S)
        self.wait('three voters and three replicas', test, 2 * PATIENCE_S, lambda: self.run('status')[1])
