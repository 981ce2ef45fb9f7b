"""A light load on all four interfaces.  It is that of kit/partial/clients.py, but follows the nodes as they come and go."""
import contextlib
import random
import time
from collections.abc import Iterator

from kit.hosts.clients import FAILURES
from kit.life.clients import BUCKET, DISK, FILE_SYSTEM
from kit.membership.site import MemberSite, give_token
from kit.partial import clients as partial
from kit.s3.client import Response

THINK_S, BUSY_THINK_S = 4, 0.3
SIZE = 3000


class Blobs(partial.Blobs):
    renews_connections = False

    def size(self) -> int:
        return SIZE


class Objects(partial.Timed):
    """It changes its gateway after each failure."""
    size, s3 = Blobs.size, None

    def request(self, method: str, key: str, body: bytes = b'') -> Response:
        nodes = self.s.everybody()
        if not self.s3 or self.node is not nodes[self.retries % len(nodes)]:
            self.restart()
            self.node = nodes[self.retries % len(nodes)]
            self.s3 = self.node.client(timeout=partial.S3_TIMEOUT_S)
        return self.s3.request(method, BUCKET, key, body, now=time.time() + self.s.present_s)

    def write(self, number: int, content: bytes) -> str:
        self.request('PUT', f'n{number}', content).must()
        return f'n{number}'

    def read(self, name: str) -> bytes:
        if (response := self.request('GET', name)).status == 404:
            raise AssertionError(f'{name} is gone: {response}')
        return response.must().body

    def restart(self) -> None:
        if self.s3:
            self.s3.close()
        self.s3 = None


class Mount(partial.Mount):
    size = Blobs.size


class Clients:
    """The guest's host runs a gateway, and so is a machine of the cluster too.  The mount has only a key of its own."""

    def __init__(self, s: MemberSite, rng: random.Random):
        self.s = s
        s.must('nbd', 'create', '-size=64m', DISK)
        s.must('fs', 'create', FILE_SYSTEM)
        with s[0].wait_serving().client() as s3:
            s3.create_bucket(BUCKET)
        self.all = [kind(s, rng, THINK_S) for kind in (Blobs, Objects, partial.Guest, Mount)]
        self.guest, self.mount = self.all[2:]
        self.gateway = self.guest.gateway
        give_token(self.gateway, s.token('storage'))

    def start(self) -> None:
        self.gateway.masters = self.s.masters
        for load in self.all:
            load.is_stopping = load.has_stopped = False
            load.restart()
            load.start()

    def stop(self) -> None:
        """Waits for the running operations."""
        for load in self.all:
            load.is_stopping = True
        self.s.wait('the clients', lambda: all(load.has_stopped for load in self.all), explain=self.describe)
        with contextlib.suppress(*FAILURES):
            self.guest.disk.disconnect()
        self.guest.disk = None
        self.gateway.end()

    def abandon(self) -> None:
        for load in self.all:
            load.is_stopping = load.has_stopped = True

    def describe(self) -> str:
        return '\n'.join(f'{load} is {"idle" if load.is_idle() else "busy"}; its last error: {load.last_error}' for load in self.all)

    def await_work(self) -> None:
        began = time.time()
        self.s.wait('every client to work', lambda: all(x.failures or x.has_worked_since(began) for x in self.all), explain=self.describe)

    def wrong_data(self) -> list[str]:
        return [f'{load}: {x}' for load in self.all for x in load.failures]

    def read_back(self) -> None:
        """Restarts the clients, so that nothing comes from their caches."""
        self.stop()
        for load in self.all:
            load.step = lambda load=load: (load.check_all(), setattr(load, 'is_stopping', True))
        self.start()
        self.s.wait('all reads', lambda: all(load.has_stopped for load in self.all), explain=self.describe)

    @contextlib.contextmanager
    def watched(self) -> Iterator[list[str]]:
        """The clients work harder.  Afterwards the list has their failed requests and their stalls."""
        troubles = []
        for load in self.all:
            load.think_s = BUSY_THINK_S
        self.await_work()
        began = time.time()
        yield troubles
        self.await_work()
        for load in self.all:
            load.think_s = THINK_S
            troubles += [load.last_error for x in load.failed_attempts if x.began >= began][:1]
            troubles += [f'{load} stalls for {x.ended - x.began:.1f} s' for x in load.stalls(began, time.time())]
