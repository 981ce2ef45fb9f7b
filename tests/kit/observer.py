"""A client of the masters that records every response for the checker."""
import json
import os
import re
import subprocess
import threading
import time
import traceback

from kit import checker, proofs
from kit.checker import WRITTEN, Call, Grant, History, Holding, Status, Write
from kit.client import ask, json_of, split_fid, volumes_of
from kit.expected import ExpectedFiles
from kit.wait import PATIENCE_S, eventually

RETRY_AFTER_S = 1
WATCH_S = 0.2
FAILED_PRECONDITION = b'grpc-status: 9'
BURST_ASSIGNS = 24
KEY_BLOCK = 100000  # an assign of so many keys needs an entry in the log


class Observer:
    """Any thread.  Leaving a `with` ends the threads of every()."""

    def __init__(self, cluster):
        self.g, self.history = cluster, History()
        self.watched = {}  # {node: length of its log when the watch began}
        self.files = {}  # {volume server: ExpectedFiles}
        self.threads, self.errors, self.over = [], [], threading.Event()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.over.set()

    def once(self, seconds, step):
        self.every(seconds, step, repeats=False)

    def every(self, seconds, step, repeats=True):
        def loop():
            try:
                while not self.over.wait(seconds):
                    step()
                    if not repeats:
                        break
            except Exception:  # judge() tells it
                self.errors.append(traceback.format_exc())
        self.threads.append(threading.Thread(target=loop, daemon=True))
        self.threads[-1].start()

    @staticmethod
    def status_of(node):
        """A master has no term during its first contact."""
        started, asked = node.started, time.monotonic()
        s = node.status()
        g = s.get('Group')
        return g and 'Term' in g and Status(asked, started, node.name, s.get('IsLeader', False), g['Term'], g['LastIndex'], g['AppliedIndex'],
                            g['StateDigest'], int(g['KeyCeiling']), s.get('MaxVolumeId', 0), g['OpenPlans'])

    def watch(self, every_s=WATCH_S):
        """Notes what the masters say from now on.  Not where a log is lost, for then terms and indexes come again."""
        self.watched = {n: len(n.log_text()) for n in self.g.nodes}

        def look():
            self.watched = {**dict.fromkeys(self.g.nodes, 0), **self.watched}
            self.history.statuses += [s for n in self.g.awake() if (s := self.status_of(n))]
        self.every(every_s, look)
        return self

    def assign(self, node, count=1, collection='', timeout=PATIENCE_S, replication=''):
        """Makes one attempt.  Returns the response, which has 'fid' or perhaps 'error'."""
        a = node.assign(f'count={count}&collection={collection}&dataSize=1&replication={replication}', timeout)
        if 'fid' in a:
            volume, key, _ = split_fid(a['fid'])
            self.history.grants.append(Grant(time.monotonic(), node.name, int(key, 16), a['count'], int(volume), collection))
        return a

    def burst(self, node, timeout=PATIENCE_S):
        """Single assigns in quick succession, which make a follower use blocks of ids.  Ends at the first failure."""
        return all('fid' in self.assign(node, timeout=timeout) for _ in range(BURST_ASSIGNS))

    def put(self, a, keep=True):
        """One try to write to what was assigned; the status.  What is kept is read at the end."""
        path, data = '/' + a['fid'], json.dumps(a).encode()
        status = ask(a['url'], path, 'PUT', data, {'Content-Type': 'application/octet-stream'})[0]
        if keep and status in WRITTEN:
            self.files.setdefault(a['url'], ExpectedFiles()).wrote(path, data)
        return status

    def write(self, a):
        statuses = [self.put(a)]
        if statuses[0] not in WRITTEN:
            time.sleep(RETRY_AFTER_S)
            statuses.append(self.put(a))
        self.history.writes.append(Write(a['fid'], statuses))

    def granted(self, node, count=1, collection=''):
        """Asks until there is an id."""
        responses = []
        try:
            self.g.wait(f'an id from {node}', lambda: responses.append(self.assign(node, count, collection)) or 'fid' in responses[-1])
        except RuntimeError as e:
            raise RuntimeError(f'{e}\nthe last answer: {responses[-1]}') from None
        return responses[-1]

    def use(self, collection='', nodes=None):
        """A file by way of each master, and an entry in the log for each; the last assign."""
        for n in nodes or self.g.awake():
            a = self.granted(n, KEY_BLOCK, collection)
            self.write(a)
        return a

    def replicas(self):
        """What the volume servers hold now."""
        found = {Holding(n.volume, number, v['Collection'], 1 + sum(v['ReplicaPlacement'].values()))
                 for n in self.g.servers() for number, v in volumes_of(n.volume).items()}
        self.history.replicas |= found
        return found

    def call_as_deposed(self, node):
        """Asks its volume server to delete a collection, in the term before the one that it knows."""
        knows = json_of(ask(node.volume, '/status')[2])
        if knows['Term'] < 2:
            return
        address, path = f'{node.host}:{node.vgrpc}', '/volume_server_pb.VolumeServer/DeleteCollection'
        proof = proofs.header(key, address, 'gRPC', path) if (key := proofs.key_at(address)) else {}
        head = subprocess.run([*node.wrap, 'curl', '-sS', '--noproxy', '*', '--http2-prior-knowledge', '-D-', '-o/dev/null',
                               '--data-binary', '@-', '-H', 'content-type: application/grpc',
                               '-H', f"dfs-mandate: {knows['ClusterId']} {knows['Term'] - 1}",
                               *(f'-H{name}: {value}' for name, value in proof.items()), f'http://{address}{path}'],
                              env={**os.environ, 'SIM_HOST': node.host},  # on the node's machine, a proof needs no TLS
                              input=b'\0\0\0\0\6\n\4none', stdout=subprocess.PIPE, timeout=PATIENCE_S).stdout
        self.history.calls.append(Call(node.volume, knows['Term'] - 1, knows['Term'], FAILED_PRECONDITION not in head))

    def read_calls(self):
        """What the volume servers have logged of the masters' calls, across their restarts."""
        for server in self.g.servers():
            known = {}
            for term, cluster in re.findall(r'(?:executing|carrying out) \w+ of term (\d+), cluster ([\w-]+)', server.log_text()):
                known[cluster] = max(known.get(cluster, 0), int(term))
                self.history.calls.append(Call(server.volume, int(term), known[cluster], True))

    def read_leaders(self):
        for n, began in self.watched.items():
            terms = re.findall(r'this master (?:leads|is the leader) in term (\d+)', n.log_text()[began:])
            self.history.logged_leaders += [(int(term), n.name) for term in terms]

    def unreadable(self):
        return [x for server, expected in list(self.files.items()) for x in expected.wrong(server, 1)][:5]

    def stop(self):
        self.over.set()
        for t in self.threads:
            t.join()

    def at_rest(self):
        said = [self.status_of(n) for n in self.g.awake()]
        self.history.last = said if all(said) else []
        return not checker.unequal_end(self.history)

    def judge(self, c):
        """The end of every case: the checker's verdict, all files read back, all nodes ended."""
        self.stop()
        eventually(self.at_rest)
        self.replicas()
        self.read_calls()
        self.read_leaders()
        h = self.history
        found = {rule.__doc__: x[:3] for rule, x in checker.violations(h, checker.MASTER_RULES).items()}
        c.ok(f'the checker finds nothing in {len(h.grants)} assigns, {len(h.writes)} writes and {len(h.statuses)} statuses',
             h.grants and h.writes and not found and not self.errors, f'{found} {self.errors}')
        c.equal('every file is read back', self.unreadable(), [])
        bad = self.g.end()
        c.ok('all end in good order', not bad, f'{bad} {[n.log_text()[-3000:] for n in self.g.nodes if n.name in bad]}')
