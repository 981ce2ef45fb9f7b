"""Measures how long a fault pauses steady clients.  A client is a function that gets the number of its operation, makes one attempt, and
returns whether that has succeeded."""
import contextlib
import copy
import os
import threading
import time

from kit import pace, short_faults, simulation
from kit.checker import clock
from kit.client import NoResponse
from kit.dat import volume_of
from kit.nemesis import Nemesis
from kit.peaks import check_peaks

THINK_S, RETRY_S, ASSIGN_TIMEOUT_S, BLOB_TIMEOUT_S = 0.7, 0.1, 1, 3
FIRST_OPERATIONS = 3
SLOW_S = 1
NEMESIS_PAUSE_MAX_S = 8
SLOW_ARRAY_PAUSE_MAX_S = 9  # a vacuum that ends there keeps the writer for several flushes, and queued writes wait for it
CONTENT = bytes(20000)
UPLOADERS = 8
SLOW_LINK_MBIT, SLOW_UPLOAD_BYTES, SLOW_UPLOAD_TIMEOUT_S = 1, 600000, 120

# ---- clients ----


class BlobClient:
    """Turns to the next master after a failed assign."""

    def __init__(self, cluster, query=''):
        self.s, self.query, self.failed_assigns = cluster, query, 0

    def __call__(self, _number):
        assigned = self.s[self.failed_assigns % len(self.s.nodes)].assign(self.query, ASSIGN_TIMEOUT_S)
        self.failed_assigns += 'fid' not in assigned
        return 'fid' in assigned and self.s.at(assigned['url']).write(assigned['fid'], CONTENT, BLOB_TIMEOUT_S) == 201

    def assign(self, count=1):
        query = f'{self.query}&count={count}'
        return self.s.wait('an assign', lambda: 'fid' in (x := self.s.leader().assign(query, ASSIGN_TIMEOUT_S)) and x)

    def upload_slowly(self):
        """Returns the status of one write that takes seconds on a slow link."""
        assigned = self.assign()
        return self.s.at(assigned['url']).write(assigned['fid'], os.urandom(SLOW_UPLOAD_BYTES), SLOW_UPLOAD_TIMEOUT_S)


def s3_client(s3, buckets):
    def write_object(number):
        bucket = buckets[number % len(buckets)]
        with contextlib.suppress(NoResponse):
            return s3.put(bucket, 'steady', CONTENT).status == 200 and s3.get(bucket, 'steady').body == CONTENT
        return False
    return write_object


def disk_client(disk):
    def write_block(number):
        disk.write(number * 4096, os.urandom(4096))
        disk.flush()
        return True
    return write_block


def mount_client(calls):
    def write_file(number):
        with calls.opened(f'file{number}', os.O_WRONLY | os.O_CREAT):
            calls.write(CONTENT)
        return True
    return write_file

# ---- the measurement ----


class ClientThread(threading.Thread):
    """Repeats each operation until it succeeds, and records how long that takes."""

    def __init__(self, name, client):
        super().__init__(name=name, daemon=True)
        self.client, self.durations, self.is_stopping, self.has_finished = client, [], False, False
        self.start()

    def run(self):
        while not self.is_stopping:
            began = time.monotonic()
            while not self.client(len(self.durations)):
                time.sleep(RETRY_S)
            self.durations.append(time.monotonic() - began)
            time.sleep(THINK_S)
        self.has_finished = True


@contextlib.contextmanager
def bounded_pause(c, cluster, network, clients, pause_max_s, slow_total_max_s=None):
    """Encloses a fault.  The `clients`, {name: client}, go on until the network is healed and the cluster has converged."""
    threads = [ClientThread(name, client) for name, client in clients.items()]
    try:
        cluster.wait('the first operations', lambda: all(len(t.durations) >= FIRST_OPERATIONS for t in threads))
        began = time.monotonic()
        yield
        network.heal()
        time.sleep(2)
        cluster.converge()
    finally:
        for t in threads:
            t.is_stopping = True
    cluster.wait('the last operations', lambda: all(t.has_finished for t in threads))
    longest = {t.name: round(max(t.durations[FIRST_OPERATIONS:]), 1) for t in threads}
    total = {t.name: round(sum(x for x in t.durations[FIRST_OPERATIONS:] if x > SLOW_S), 1) for t in threads}
    print(f'# {clock(began)} the longest operation, and all slow ones: ' + ', '.join(f'{x} {longest[x]}/{total[x]}' for x in clients))
    c.ok(f'no operation takes more than {pause_max_s} s', max(longest.values()) <= pause_max_s)
    if slow_total_max_s:
        c.ok(f'the slow operations of a client take at most {slow_total_max_s} s in all', max(total.values()) <= slow_total_max_s)

# ---- the last part of every nemesis ----


@contextlib.contextmanager
def frozen(node):
    node.freeze()
    yield
    node.thaw()


@contextlib.contextmanager
def one_way_link(network, sender, receiver):
    network.cut(sender, receiver)
    yield


@contextlib.contextmanager
def slow_array(node):
    with contextlib.ExitStack() as faults:
        for directory in node.directories():
            faults.enter_context(simulation.disk_at(directory).fault('slow'))
        yield


class LinkNemesis(Nemesis):
    """Lets a script that injects its own faults use check_links()."""

    def __init__(self, cluster, network, seed, clients):
        super().__init__(cluster, network, seed)
        self.clients = clients

    def steady_clients(self):
        return self.clients


def working_clients(c, nemesis):
    """The bounds hold only in simulated time without stalls, and a search leaves them out to try more seeds.  There are no clients then."""
    if not simulation.ACTIVE or pace.is_search or int(os.environ.get('SIM_STALLS') or 0) or c.failed:
        return {}
    clients = nemesis.steady_clients()
    nemesis.cluster.wait('a first operation', lambda: all(client(0) for client in clients.values()))
    return clients


def check_one_primary(c, nemesis, client):
    """An application keeps writing to one server, whatever the masters think of it, while its links fail in turn."""
    s = nemesis.cluster
    first = client.assign(UPLOADERS)
    primary = s.at(first['url'])
    peers = [x for x in s.full(volume_of(first['fid'])) if x is not primary]
    uploaders = {f'uploader {i}': short_faults.uploader(primary, f"{first['fid']}_{i}") for i in range(UPLOADERS)}
    with short_faults.recovery(c, nemesis.status_rule, nemesis.network, uploaders):
        short_faults.break_links_in_turn(nemesis.network, primary, peers)


def check_links(c, nemesis, clients=None):
    """Short link faults overlap under steady load, and then all links are slow."""
    clients = clients or working_clients(c, nemesis)
    if not clients:
        return
    s, network = nemesis.cluster, nemesis.network
    blob_clients = {name: client for name, client in clients.items() if isinstance(client, BlobClient)}
    uploaders = {f'{name}, {i}': copy.copy(client) for name, client in blob_clients.items() for i in range(UPLOADERS)}
    server, *peers = nemesis.plan.sample(s.servers(), len(s.servers()))
    with short_faults.recovery(c.named('short link faults'), nemesis.status_rule, network, clients, uploaders):
        short_faults.break_random_links(network, s.nodes + [x for x in s.servers() if x not in s.nodes], nemesis.plan)
        network.heal()
        short_faults.break_links_in_turn(network, server, peers)
    for name, client in blob_clients.items():
        check_one_primary(c.named(f'{name} at one server'), nemesis, client)
    network.limit(s.servers(), SLOW_LINK_MBIT)
    for name, client in blob_clients.items():
        c.equal(f'slow links: {name} are written', client.upload_slowly(), 201)
    network.heal()


def check_pauses(c, nemesis, with_slow_array=True):
    """Injects the faults that a cluster must ride out, one at a time and for longer than the bound, while nemesis.steady_clients() work."""
    s, network, clients = nemesis.cluster, nemesis.network, working_clients(c, nemesis)
    if not clients:
        return
    newest = max(volume_id for volume_id, x in s.converge().sets().items() if len(x['Full']) > 1)
    server, peer = nemesis.plan.sample(s.full(newest), 2)
    faults = {'a slow array': lambda: slow_array(server),
              'a one-way link between servers': lambda: one_way_link(network, server, peer),
              'a dead server': lambda: frozen(server),
              'a one-way link between masters': lambda: one_way_link(network, s.leader(), s.followers()[0]),
              'a dead leader': lambda: frozen(s.leader())}
    if not with_slow_array:
        del faults['a slow array']
    for name, fault in faults.items():
        pause_max_s = SLOW_ARRAY_PAUSE_MAX_S if name == 'a slow array' else NEMESIS_PAUSE_MAX_S
        with bounded_pause(c.named(name), s, network, clients, pause_max_s), fault():
            time.sleep(NEMESIS_PAUSE_MAX_S + 2)
    check_peaks(c, nemesis, clients)
    check_links(c, nemesis, clients)
