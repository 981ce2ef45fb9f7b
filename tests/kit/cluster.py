"""A group of masters, each `dfs master` or `dfs server`, to start, end, freeze and wipe.

    with Cluster(dfs, 3, 'server').start() as g:
        g.settled().kill()
        g.leader().assign()

An election may come at any time: ask for the leader when it is needed."""
import concurrent.futures
import contextlib
import json
import os
import shutil
import signal
import time

from kit.util import VolumeServer, ask, nodes_of, run, run_case
from kit.rig import PATIENCE_S, Process, free_port, temp_folder

POLL_S = 0.05
STATUS_TIMEOUT_S = 3


def json_of(body):
    """The object, or {} for anything else."""
    with contextlib.suppress(ValueError):
        doc = json.loads(body)
        if isinstance(doc, dict):
            return doc
    return {}


def empty_folder(path):
    for entry in os.scandir(path):
        (shutil.rmtree if entry.is_dir() else os.unlink)(entry.path)


def side_by_side(checks, cases, at_once=4):
    """Runs cases, each a function or (function, arguments ...), that mostly wait for timers; each is first given its own checks.  ONLY
    in the environment chooses by a part of the name."""
    def one(case):
        function, *arguments = case if isinstance(case, tuple) else (case,)

        def call():
            function(Case(checks, call.__name__), *arguments)
        call.__name__ = ' '.join([function.__name__, *map(str, arguments)])
        if os.environ.get('ONLY', '') in call.__name__:
            run_case(checks, call)
    with concurrent.futures.ThreadPoolExecutor(at_once) as pool:
        list(pool.map(one, cases))


class Case:
    """Checks that begin with the name of their case."""

    def __init__(self, checks, name):
        self.checks, self.name = checks, name

    def ok(self, what, good, detail=''):
        return self.checks.ok(f'{self.name}: {what}', good, detail)

    def equal(self, what, got, want):
        return self.checks.equal(f'{self.name}: {what}', got, want)


class Node:
    """A folder and an address, and the process that runs there now.  What start() reads may be changed between starts: dfs, peers,
    options, env, wrap (a command to run it under)."""

    def __init__(self, dfs, name, kind='master', options=(), env=None, host='127.0.0.1'):
        self.dfs, self.name, self.kind, self.options, self.env, self.host = dfs, name, kind, list(options), env, host
        self.peers, self.wrap, self.process, self.frozen, self.started = [], [], None, False, 0.0
        self.folder = temp_folder()
        self.mdir, self.data = os.path.join(self.folder, 'm'), os.path.join(self.folder, 'data')
        self.port, self.grpc = free_port(), free_port()
        self.raft = self.port + 1  # free_port() gives that one to nobody
        self.master, self.full = f'{host}:{self.port}', f'{host}:{self.port}.{self.grpc}'
        if kind == 'server':
            self.vport = free_port()
            self.vgrpc = self.vport + 1
            self.volume = f'{host}:{self.vport}'

    def __repr__(self):
        return self.name

    def argv(self, *master_options):
        """The options of the master are given as `dfs master` takes them.  Without peers it is a command of the last release, too."""
        own = [f'-port={self.port}', f'-port.grpc={self.grpc}']
        if self.peers:
            own += ['-peers=' + ','.join(self.peers), f'-raftPort={self.raft}']
        own += master_options
        if self.kind == 'server':
            own = [f'-dir={self.data}', f'-master.dir={self.mdir}', f'-volume.port={self.vport}', f'-volume.port.grpc={self.vgrpc}',
                   *('-master.' + x[1:] for x in own)]
        else:
            own.insert(0, f'-mdir={self.mdir}')
        return [*self.wrap, self.dfs, self.kind, f'-ip={self.host}', f'-ip.bind={self.host}', *self.options, *own]

    def start(self, *master_options):
        """Does not wait; the options are for this start only."""
        assert not self.process, f'{self} runs already'
        self.started = time.monotonic()
        self.process = Process(self.argv(*master_options), self.folder, self.name, self.env)
        return self

    def kill(self):
        """SIGKILL; an error if it had ended by itself."""
        self.must_live()
        process, self.process, self.frozen = self.process, None, False
        if process:
            process.kill()
        return self

    def end(self):
        """SIGTERM; the exit status."""
        self.thaw()
        process, self.process = self.process, None
        return process.end()

    def restart(self, *master_options):
        return self.kill().start(*master_options)

    def freeze(self):
        self.frozen = True
        self.process.p.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)  # until its last thread stands
        return self

    def thaw(self):
        self.process.p.send_signal(signal.SIGCONT)
        self.frozen = False
        return self

    def wipe(self):
        """Kills it and empties the master's folder, which may be a mount; volumes stay."""
        empty_folder(self.kill().mdir)
        return self

    def must_live(self):
        process = self.process
        if process and process.p.poll() is not None and process is self.process:
            raise RuntimeError(f'{self} ended by itself with {process.p.returncode}: {process.log_text()[-3000:]}')

    def log_text(self):
        """Of all its starts; process.log_text() has the last one."""
        with contextlib.suppress(FileNotFoundError), open(os.path.join(self.folder, self.name + '.log'), errors='replace') as f:
            return f.read()
        return ''

    def get(self, path, timeout=PATIENCE_S):
        """The master's answer, {} when there is none."""
        return json_of(ask(self.master, path, timeout=timeout)[2])

    def status(self, timeout=STATUS_TIMEOUT_S):
        return self.get('/cluster/status', timeout)

    def group(self):
        return self.status().get('Group', {})

    def told(self):
        """What its status says to an operator."""
        g = self.group()
        return '\n'.join([g.get('Trouble', ''), *g.get('Notices', [])])

    def assign(self, query='', timeout=PATIENCE_S):
        return self.get('/dir/assign?' + query, timeout)


class Cluster:
    """Nodes that have one another as peers; one alone has none.  Leaving a `with` kills what still runs."""

    def __init__(self, dfs, count=3, kind='master', options=(), env=None):
        self.dfs, self.kind, self.options, self.env = dfs, kind, options, env
        self.nodes, self.stores, self.made = [], [], 0
        for _ in range(count):
            self.add()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for process in [n.process for n in self.everybody() if n.process] + self.stores:
            process.kill()

    def __getitem__(self, i):
        return self.nodes[i]

    def everybody(self):
        return self.nodes

    def add(self, host='127.0.0.1', kind=None):
        """One more node, not started; all get the longer list at their next start."""
        self.made += 1
        self.nodes.append(Node(self.dfs, f'n{self.made}', kind or self.kind, self.options, self.env, host))
        self.write_lists()
        return self.nodes[-1]

    def volume_server(self):
        """One apart, which is told all masters; does not wait."""
        self.stores.append(VolumeServer(self.dfs, self.masters, wait=False))
        return self.stores[-1]

    def servers(self):
        """The volume servers that run, in nodes and apart."""
        return [n for n in self.awake() if n.kind == 'server'] + self.stores

    def drop(self, node):
        """Kills it and takes it off the lists; the group is not told."""
        self.nodes.remove(node.kill())
        self.write_lists()

    def write_lists(self):
        for n in self.nodes:
            n.peers = [x.full for x in self.nodes] if len(self.nodes) > 1 else []

    @property
    def masters(self):
        """As -master takes them."""
        return ','.join(n.full for n in self.nodes)

    def start(self):
        """All that do not run; does not wait."""
        for n in self.everybody():
            if not n.process:
                n.start()
        return self

    def end(self):
        """SIGTERM to all at once; {name: exit status} of those that ended badly."""
        running = [n for n in self.everybody() if n.process]
        for n in running:
            n.thaw().process.p.terminate()
        for n in running:
            n.process.p.wait(PATIENCE_S)
        return {n.name: status for n in running if (status := n.end()) != 0}

    def awake(self):
        return [n for n in self.nodes if n.process and not n.frozen]

    def others(self, node):
        return [n for n in self.awake() if n is not node]

    def describe(self):
        """For the reader of a failure."""
        return '\n'.join(f'{n} {n.full} {str(n.status())[:3000] if n.process and not n.frozen else "is down or frozen"}\n    ' +
                         '\n    '.join(n.log_text().splitlines()[-8:]) for n in self.everybody())

    def wait(self, what, test, seconds=PATIENCE_S):
        """The first true value of test(); an error at once when a node ends by itself."""
        end = time.monotonic() + seconds
        while not (value := test()):
            for n in self.everybody():
                n.must_live()
            if time.monotonic() > end:
                raise RuntimeError(f'{what} did not come within {seconds} s\n{self.describe()}')
            time.sleep(POLL_S)
        return value

    def leader_now(self, among=None):
        """The one of them that leads and that all of them name, or None."""
        said = {n: n.status() for n in among or self.awake()}
        leaders = [n for n, s in said.items() if s.get('IsLeader')]
        agreed = len(leaders) == 1 and all(s.get('Leader') == said[leaders[0]].get('Leader') for s in said.values())
        return leaders[0] if agreed else None

    def leader(self, among=None):
        return self.wait('a leader', lambda: self.leader_now(among))

    def followers(self):
        return self.others(self.leader())

    def settled(self, voters=None):
        """Waits until the members are the nodes, so many vote (the greatest odd number), and every node that is awake has applied
        this and knows the volume servers, which have opened their volumes; the leader."""
        voters = voters or (len(self.nodes) - 1) | 1

        def test():
            leader = self.leader_now()
            first = leader.group() if leader else {}
            want = sorted((m['Address'], m['Id'], m['Voter']) for m in first.get('Members', []))
            if [m[0] for m in want] != sorted(n.full for n in self.nodes) or sum(m[2] for m in want) != voters:
                return None
            for n in self.awake():
                servers = {v.volume for v in self.servers() if n is leader or not getattr(v, 'reports_to_leader_only', False)}
                g = n.group()
                if (sorted((m['Address'], m['Id'], m['Voter']) for m in g.get('Members', [])) != want or
                        g['AppliedIndex'] < first['LastIndex'] or (servers and not servers <= set(nodes_of(n.master, '?local=true')))):
                    return None
            return leader if all('index rows applied' in n.process.log_text() for n in self.awake() if n.kind == 'server') else None
        return self.wait(f'a group of {len(self.nodes)} with {voters} voters', test)

    def holds(self, test, seconds):
        """Whether test() stays true so long: for what must not happen."""
        end = time.monotonic() + seconds
        return self.wait('the end', lambda: 'held' if time.monotonic() > end else not test(), seconds + PATIENCE_S) == 'held'

    def remove(self, node):
        """`dfs cluster remove`, again when an election came between; the node goes on running if it does."""
        self.nodes.remove(node)
        self.write_lists()

        def gone():
            self.command('remove', node.master)
            members = [m['Address'] for m in self.leader().group().get('Members', [])]
            return members and node.full not in members
        self.wait(f'the removal of {node}', gone)

    def command(self, *words):
        """(exit status, output) of `dfs cluster`."""
        return run([self.dfs, 'cluster', words[0], '-master=' + self.masters, *words[1:]])
