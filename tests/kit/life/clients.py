"""Clients on all four interfaces that write and read throughout the life of a cluster.  They repeat a request only where the manual asks for
that (docs/operating.md, "Error responses"), so a guest and a mount repeat nothing."""
import os
import random
import threading
import time
import types

from kit import client, nbd, simulation
from kit.client import BINARY, NoResponse, json_of
from kit.fs.faults import DrivenMount, KernelMount
from kit.system import temp_dir

ATTEMPT_S, RETRY_S = 5, 1
REQUEST_MAX_S = 60 if simulation.ACTIVE else 300  # in real time, other tests may leave a cluster only a small share of a core
BUCKET, COLLECTION, DISK, FILE_SYSTEM = 'pail', 'photos', 'vm', 'home'
EXTENT_BYTES = 8 * nbd.BLOCK


class TryAgain(Exception):
    """The manual asks for another attempt."""


class Load:
    """One thread, which alternately writes a new item and reads any earlier one.  `failures` has what went wrong."""

    def __init__(self, cluster, rng, think_s):
        self.s, self.rng, self.think_s = cluster, random.Random(rng.random()), think_s
        self.written, self.failures, self.longest_s, self.retries = [], [], 0, 0
        self.thread, self.is_stopping, self.has_stopped = None, False, False

    def __str__(self):
        return type(self).__name__.lower()

    def write(self, number, content):
        """Returns the item's name."""
        raise NotImplementedError

    def read(self, name):
        raise NotImplementedError

    def restart(self):
        """Ends the client's processes and connections, and starts them again with their first configuration."""
        raise NotImplementedError

    def size(self):
        return self.rng.choice((100, 20000, 150000))

    def persist(self, request, *arguments):
        began = time.monotonic()
        while True:
            try:
                result = request(*arguments)
            except (TryAgain, NoResponse):
                if time.monotonic() - began > REQUEST_MAX_S:
                    raise
                self.retries += 1
                time.sleep(RETRY_S)
                continue
            self.longest_s = max(self.longest_s, time.monotonic() - began)
            return result

    def check(self, name, content):
        if (found := self.persist(self.read, name)) != content:
            raise AssertionError(f'{name} has {len(found)} other bytes')

    def step(self):
        content = self.rng.randbytes(self.size())
        self.written.append((self.persist(self.write, len(self.written), content), content))
        self.check(*self.rng.choice(self.written))

    def check_all(self):
        for name, content in self.written:
            self.check(name, content)

    def attempt(self, work):
        """Returns whether it has succeeded."""
        try:
            work()
        except Exception as e:  # every kind is reported, on the script's thread
            self.failures.append(f'{self.s.stage}: {e!r}'[:600])
            return False
        return True

    def run(self):
        while not self.is_stopping and self.attempt(self.step):
            time.sleep(self.think_s)
        self.has_stopped = True

    def start(self):
        self.thread = threading.Thread(target=self.run, name=str(self), daemon=True)
        self.thread.start()


class HttpLoad(Load):
    """An application that is told which nodes there are, as by a load balancer's list, but not which of them are down."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.connections = {}

    def any_of(self, nodes):
        """The same one until a request fails."""
        return nodes[self.retries % len(nodes)]

    def restart(self):
        while self.connections:
            self.connections.popitem()[1].close()


class Blobs(HttpLoad):
    def request(self, address, method, path, body=None, headers=None):
        """Returns the header with the token, and the body."""
        status, received, body = self.connections.setdefault(address, client.Client(address, ATTEMPT_S))(method, path, body, headers)
        is_moved = status == 404 and received.get('x-dfs-reason') == 'volume'
        if is_moved or status in (429, 503) or (method == 'PUT' and status in (500, 507)):
            raise TryAgain(f'{method} {address}{path}: {status} {body[:300]}')
        if status not in (200, 201):
            raise AssertionError(f'{method} {address}{path}: {status} {body[:300]}')
        return {name: value for name, value in received.items() if name == 'authorization'}, body

    def write(self, number, content):
        token, body = self.request(self.any_of(self.s.nodes).master, 'GET', f'/dir/assign?collection={COLLECTION}')
        assigned = json_of(body)
        self.request(assigned['url'], 'PUT', '/' + assigned['fid'], content, {**BINARY, **token})
        return assigned['fid']

    def read(self, name):
        token, body = self.request(self.any_of(self.s.nodes).master, 'GET', f'/dir/lookup?fileId={name}&read=yes')
        return self.request(self.rng.choice(json_of(body)['locations'])['url'], 'GET', '/' + name, None, token)[1]


class Objects(HttpLoad):
    bucket = BUCKET

    def request(self, method, key, body=b''):
        node = self.any_of(self.s.everybody()[::-1])
        response = self.connections.setdefault(node, node.client(timeout=ATTEMPT_S)).request(method, self.bucket, key, body)
        if response.status in (500, 503):
            raise TryAgain(f'{method} {key} at {node}: {response}')
        return response.must().body

    def write(self, number, content):
        self.request('PUT', f'n{number}', content)
        return f'n{number}'

    def read(self, name):
        return self.request('GET', name)


class Guest(Load):
    """Its host runs a gateway, which was given the first three masters."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.gateway, self.disk = self.s.on_new_host(nbd.Gateway(self.s.dfs, self.s.masters, unix=True)), None

    def restart(self):
        if self.disk:
            self.disk.disconnect()
            self.gateway.end()
        self.disk = self.gateway.start().attach(DISK, timeout=REQUEST_MAX_S)

    def size(self):
        return EXTENT_BYTES

    def write(self, number, content):
        self.disk.write(number * EXTENT_BYTES, content)
        self.disk.flush()
        return number

    def read(self, name):
        return self.disk.read(name * EXTENT_BYTES, EXTENT_BYTES)


class Mount(Load):
    """Its key file names the first three gateways."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        key_file = os.path.join(temp_dir(), 'mount.key')
        self.s.must('fs', 'key', 'new', FILE_SYSTEM, f'-keyFile={key_file}')
        first = types.SimpleNamespace(dfs=self.s.dfs, masters=self.s.masters)
        if simulation.ACTIVE:
            mount = DrivenMount(first, FILE_SYSTEM, {'MOUNT_KEY_FILE': key_file})
        else:
            mount = KernelMount(first, FILE_SYSTEM, [f'-keyFile={key_file}'])
        self.mount, self.calls = self.s.on_new_host(mount), None

    def restart(self):
        if self.calls:
            self.calls.close()
            self.mount.abort()
        self.mount.up()
        self.calls = self.mount.connect()
        self.calls.connection.settimeout(REQUEST_MAX_S)

    def write(self, number, content):
        self.calls.write_file(f'n{number}', content)
        return f'n{number}'

    def read(self, name):
        return self.calls.read_file(name)
