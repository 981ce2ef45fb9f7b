"""A cluster of masters and volume servers.

    def a_delete_reaches_a_server_that_was_offline(c):
        with ReplicaCluster(o.dfs, servers=3, master_options=['-repairDelay=1h']).up() as s:
            fid = s.put(b'x', '001')
            offline, online = s.full(volume_of(fid))
            offline.kill()
            s.wait('the delete', lambda: online.delete(fid) == 202)
            offline.start()
            s.converge()
            c.equal('the file is gone', offline.read(fid), 404)

An election may happen at any time, so ask for the leader whenever it is needed."""
import os
import time

from kit import exemptions
from kit.client import ask, json_of, nodes_of, starting_nodes
from kit.dat import key_of, volume_of
from kit.node import Node, VolumeServer
from kit.system import run
from kit.wait import PATIENCE_S, eventually, wait_for

MASTER_OPTIONS = ['-volumeSizeLimitMB=64', '-pulseSeconds=1', *(f'-growth.copy{n}=1' for n in (1, 2, 3))]
SERVER_OPTIONS = ['-max=50', '-zeroAheadMB=0', '-minFreeSpace=0', '-pulseSeconds=1', '-loops=1']


class Cluster:
    """`nodes` are the masters, each a `dfs master` or a `dfs server`; they have one another as peers unless there is only one.
    `volume_nodes` are the separate volume servers.  `extras` are processes that the cluster neither starts nor supervises.  Nothing runs
    before start() or up().  Leaving a `with` block kills whatever still runs."""

    def __init__(self, dfs, count=3, kind='master', options=(), env=None, server_options=()):
        if 'replication' in exemptions.DECLARED:  # the last of repeated options wins
            options = ['-master.defaultReplication=000', *options]
        self.dfs, self.kind, self.options, self.env, self.server_options = dfs, kind, options, env, list(server_options)
        self.nodes, self.volume_nodes, self.extras, self.made = [], [], [], 0
        for _ in range(count):
            self.add()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for process in self.everybody() + self.extras:
            process.abort()

    def __getitem__(self, i):
        return self.nodes[i]

    # ---- membership ----

    def add(self, host='127.0.0.1', kind=None):
        """Adds a master and does not start it.  Every node gets the longer peer list at its next start."""
        self.made += 1
        kind, options = kind or self.kind, self.options
        if kind == 'master':
            options = [x.replace('-master.defaultReplication', '-defaultReplication') for x in options]
        return self.enlist(self.nodes, Node(self.dfs, f'n{self.made}', kind, options, self.env, host))

    def add_server(self, place='r1', host='127.0.0.1'):
        """Adds a volume server and does not start it.  `place` is a rack such as 'r1' or 'dc2/r1'."""
        node = VolumeServer(self.dfs, options=self.server_options, env=self.env, name=f'v{len(self.volume_nodes) + 1}', host=host)
        node.center, node.rack = ['dc1', *place.split('/')][-2:]
        node.data = os.path.join(node.directory, 'data')
        os.mkdir(node.data)
        return self.enlist(self.volume_nodes, node)

    def enlist(self, members, node):
        node.supervised = True
        members.append(node)
        self.write_lists()
        return node

    def volume_server(self):
        """Starts a volume server as one of the extras, so it stays up through end().  Does not wait."""
        self.extras.append(VolumeServer(self.dfs, self.masters, wait=False))
        return self.extras[-1]

    def drop(self, node):
        """Kills a master and takes it off the peer lists, without telling the other masters."""
        self.nodes.remove(node.kill())
        self.write_lists()

    def remove(self, node):
        """Runs `dfs cluster remove`, again if an election interferes.  The node is not stopped."""
        self.nodes.remove(node)
        self.write_lists()

        def gone():
            self.command('remove', node.master)
            members = [m['Address'] for m in self.leader().group().get('Members', [])]
            return members and node.full not in members
        self.wait(f'the removal of {node}', gone)

    def write_lists(self):
        addresses = [n.full for n in self.nodes]
        for n in self.everybody():
            n.peers = addresses[:] if len(addresses) > 1 or n.kind == 'volume' else []

    @property
    def masters(self):
        """The value of -master."""
        return ','.join(n.full for n in self.nodes)

    def everybody(self):
        return self.nodes + self.volume_nodes

    def awake(self):
        """The masters that are running and not frozen."""
        return [n for n in self.nodes if n.running and not n.frozen]

    def others(self, node):
        return [n for n in self.awake() if n is not node]

    def servers(self):
        """The volume servers that are running and not frozen, including those inside a `dfs server`."""
        return [n for n in self.everybody() if n.kind != 'master' and n.running and not n.frozen] + [
            x for x in self.extras if isinstance(x, VolumeServer)]

    def volume_servers(self):
        """The nodes that store volumes, whether or not they are running."""
        return [n for n in self.everybody() if n.kind != 'master']

    def at(self, url):
        return next(v for v in self.volume_servers() if v.volume == url)

    # ---- starting and stopping ----

    def start(self):
        """Starts every node that is not running.  Does not wait."""
        for n in self.everybody():
            if not n.running:
                n.start()
        return self

    def up(self):
        """Starts every node, and waits until the volume servers have loaded."""
        self.start().settled()
        self.wait('the servers to load', lambda: not starting_nodes(self.leader().master))
        return self

    def with_majority(self):
        """Waits until -minReplicas is not `all`."""
        self.wait('-minReplicas', lambda: self.leader().group().get('MinReplicas', 'all') != 'all')
        return self

    def end(self):
        """Sends SIGTERM to all nodes at once.  Returns {name: exit status} of those that did not exit with 0."""
        running = [n for n in self.everybody() if n.running]
        for n in running:
            n.thaw().p.terminate()
        for n in running:
            n.p.wait(PATIENCE_S)
        return {n.name: status for n in running if (status := n.end()) != 0}

    # ---- waiting ----

    def describe(self):
        """The status and the last log lines of every node, for a failure message."""
        return '\n'.join(f'{n} {n.full} {str(n.status())[:3000] if n.running and not n.frozen else "is down or frozen"}\n    ' +
                         '\n    '.join(n.log_text().splitlines()[-8:]) for n in self.everybody())

    def describe_tasks(self):
        """The background tasks of every volume server that responds, one on each line."""
        return '\n'.join(f'{n} task {task}' for n in self.volume_servers() if n.running and not n.frozen for task in n.tasks())

    def wait(self, what, test, seconds=PATIENCE_S, explain=str):
        """wait_for() that fails at once if a node exits by itself, and describes the cluster after a timeout."""
        def poll():
            if not (value := test()):
                for n in self.everybody():
                    n.must_live()
            return value
        return wait_for(what, poll, seconds, lambda: f'{self.describe()}\n{self.describe_tasks()}\n{explain()}')

    def holds(self, test, seconds):
        """Whether test() stays true for that long.  This is for things that must not happen."""
        end = time.monotonic() + seconds
        return self.wait('the end', lambda: 'held' if time.monotonic() > end else not test(), seconds + PATIENCE_S) == 'held'

    # ---- the masters ----

    def leader_now(self, among=None):
        """The only leader among these masters if all of them name it, or None."""
        said = {n: n.status() for n in among or self.awake()}
        leaders = [n for n, s in said.items() if s.get('IsLeader')]
        agreed = len(leaders) == 1 and all(s.get('Leader') == said[leaders[0]].get('Leader') for s in said.values())
        return leaders[0] if agreed else None

    def leader(self, among=None):
        return self.wait('a leader', lambda: self.leader_now(among))

    def followers(self):
        return self.others(self.leader())

    def settled(self, voters=None):
        """Waits until the Raft members are exactly `nodes`, `voters` of them vote (by default the greatest odd number), and every awake
        master has applied the log and knows the volume servers.  A `dfs server` must have opened its volumes.  Returns the leader."""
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
            return leader if all(n.is_loaded() for n in self.awake() if n.kind == 'server') else None
        return self.wait(f'a group of {len(self.nodes)} with {voters} voters', test)

    def requires(self, min_replicas):
        """Waits until the Raft log has this value of -minReplicas."""
        self.wait(f'-minReplicas {min_replicas}', lambda: self.leader().group().get('MinReplicas') == min_replicas)
        return self

    def ask_leader(self, path):
        return self.leader().get(path)

    def command(self, *words):
        """(exit status, output) of `dfs cluster`."""
        return run([self.dfs, 'cluster', words[0], '-master=' + self.masters, *words[1:]])

    # ---- replicas ----

    def sets(self):
        """{volume id: its replica set in the Raft log}."""
        doc = self.wait('the sets', lambda: (doc := self.ask_leader('/vol/sets')) and 'Level' in doc and doc)
        return {x['Id']: x for x in doc.get('Sets') or []}

    def full(self, volume_id):
        """The servers whose replicas are in sync.  A restored volume has none until one reports it."""
        return [self.at(url) for url in self.sets().get(volume_id, {}).get('Full') or []]

    def listed(self, volume_id):
        """The servers that a lookup names."""
        return [self.at(x['url']) for x in self.ask_leader(f'/dir/lookup?volumeId={volume_id}').get('locations') or []]

    def replica_status(self):
        return self.ask_leader('/cluster/status').get('Copies', {})

    def is_settled(self, replica_status):
        return replica_status.get('Settled')

    def not_converged(self):
        """Why the cluster has not converged, or ''.  The servers are asked too: the leader may not yet know that one went down."""
        replica_status = self.replica_status()
        if not self.is_settled(replica_status):
            return f'the leader says {replica_status}'
        said = {v.volume: v.sets() for v in self.servers()}
        for x in self.sets().values():
            for url in x['Full']:
                if url not in said:
                    return f'{url} is offline, and a member of {x}'
                own = said[url].get(x['Id'], {})
                if not x['Loose'] and not (own.get('Generation') == x['Generation'] and own['Leased'] and own['Checked']):
                    return f'{url} says {own} of {x}'
        return ''

    def converge(self, seconds=PATIENCE_S):
        """Waits until every volume has its replicas, and each of them is verified and holds a read lease."""
        self.wait('convergence', lambda: not self.not_converged(), seconds, self.not_converged)
        return self

    def repair_now(self):
        """converge() without the repair delay.  Each command makes the leader count again, so it gets time for that before the next."""
        self.wait('convergence', lambda: self.command('repair', '-now') and eventually(lambda: not self.not_converged(), 2),
                  explain=self.not_converged)

    def differences(self, volume_id):
        """{key: [what each in-sync replica has on its disk]} where these are not equal."""
        contents = [v.content(volume_id) for v in self.full(volume_id)]
        versions = {key: [c.get(key) for c in contents] for key in set().union(*contents)}
        return {key: found for key, found in versions.items() if len(set(found)) > 1}

    # ---- files ----

    def assign(self, replication='001', query=''):
        """Waits until an id is assigned.  Returns (fid, server)."""
        path = f'/dir/assign?replication={replication}&dataSize=1&{query}'
        a = self.wait('an id', lambda: 'fid' in (a := json_of(ask(self.awake()[0].master, path)[2])) and a)
        return a['fid'], self.at(a['url'])

    def put(self, data, replication='001', query=''):
        """Writes a new file and returns its fid.  Like a client, it asks for another id until a write is acknowledged.  Two calls may
        choose different volumes.  If there are more servers than replicas, a slow one may also be left with an empty volume."""
        def once():
            fid, server = self.assign(replication, query)
            return server.write(fid, data) == 201 and fid
        return self.wait('a write', once)

    def put_together(self, contents, replication='001', query=''):
        """Writes new files into one volume, and returns their fids."""
        first = self.put(contents[0], replication, f'count={len(contents)}&{query}')
        fids = [first]
        for i, data in enumerate(contents[1:], 1):
            key = f'{key_of(first) + i:x}'
            fids.append(f'{volume_of(first)},{"0" * (len(key) % 2)}{key}{first[-8:]}')
            self.wait('a write', lambda data=data: any(v.write(fids[-1], data) in (201, 204) for v in self.listed(volume_of(first))))
        return fids

    def put_many(self, count, rng, replication='001', query='', most_bytes=2000, together=False):
        """{fid: data}, in one volume only if `together`."""
        contents = [rng.randbytes(rng.randint(1, most_bytes)) for _ in range(count)]
        fids = self.put_together(contents, replication, query) if together else [self.put(x, replication, query) for x in contents]
        return dict(zip(fids, contents))


class ReplicaCluster(Cluster):
    """Separate masters and volume servers, with small volumes and fast heartbeats.  `servers` is a number or a list of racks."""

    def __init__(self, dfs, masters=1, servers=2, master_options=(), server_options=(), env=None):
        super().__init__(dfs, masters, 'master', [*MASTER_OPTIONS, *master_options], env, [*SERVER_OPTIONS, *server_options])
        for place in ['r1'] * servers if isinstance(servers, int) else servers:
            self.add_server(place)
