"""A light load on all four interfaces, and the measures of its stalls.  An operation writes something new and reads something older, and is
repeated until it succeeds.  Each S3 gateway has a client of its own, as behind a load balancer."""
import dataclasses
import math
import os
import random
import re
import time
from collections.abc import Callable

from kit import client
from kit.client import BINARY, json_of
from kit.hosts.clients import FAILURES, Result
from kit.life import clients as life
from kit.partial.site import NBD_PORT, PARTITIONS, PartialNode, PartialSite
from kit.s3.client import UnexpectedResponse
from kit.system import temp_dir
from kit.vdisk.relay import Relay

STALL_S = 3  # an operation that takes longer is stalled
RETRY_S = 0.3
OPERATIONS_PER_CONNECTION = 10
MASTER_TIMEOUT_S, PUT_TIMEOUT_S, GET_TIMEOUT_S, S3_TIMEOUT_S = 4, 6, 3, 10
SIZES = 1024, 4096, 20480, 1024, 4096, 163840
BUCKETS = [f'bucket{i}' for i in range(PARTITIONS)]


@dataclasses.dataclass
class Span:
    began: float
    ended: float = math.inf


class Timed(life.Load):
    """`operations` and `failed_attempts` are Spans.  Only wrong data counts among the `failures`, and ends the client."""
    node = None  # on whose gateway it depends
    renews_connections = False

    def __init__(self, *arguments: object):
        super().__init__(*arguments)
        self.operations, self.failed_attempts, self.last_error, self.noted = [], [], '', set()

    def size(self) -> int:
        return SIZES[len(self.written) % len(SIZES)]

    def persist(self, request: Callable[..., Result], *arguments: object) -> Result:
        while True:
            began = time.time()
            try:
                return request(*arguments)
            except FileNotFoundError:
                raise
            except FAILURES as e:
                if (error := f'{self}: {e}'[:300]) not in self.noted:
                    self.noted.add(error)
                    self.s.note(error)
                self.last_error, self.retries = error, self.retries + 1
                self.failed_attempts.append(Span(began, time.time()))
            if self.has_stopped:
                raise TimeoutError(self.last_error)
            time.sleep(RETRY_S)

    def step(self) -> None:
        self.operations.append(operation := Span(time.time()))
        if self.renews_connections and len(self.operations) % OPERATIONS_PER_CONNECTION == 0:
            self.restart()
        super().step()
        operation.ended = time.time()
        if operation.ended - operation.began > STALL_S:
            self.s.note(f'{self} goes on after {operation.ended - operation.began:.1f} s')

    def is_idle(self) -> bool:
        return not self.operations or self.operations[-1].ended != math.inf

    def stalls(self, began: float, ended: float) -> list[Span]:
        """Those within a period, which must not reach into the future."""
        spans = [Span(max(x.began, began), min(x.ended, ended)) for x in self.operations]
        return [x for x in spans if x.ended - x.began > STALL_S]

    def stalled_share(self, began: float, settled: float, ended: float) -> float:
        return sum(max(0, x.ended - max(x.began, settled)) for x in self.stalls(began, ended)) / (ended - settled)

    def is_stalled_at(self, moment: float) -> bool:
        """Whether the operation of that moment takes another STALL_S.  An attempt that had begun may first run into its timeout."""
        free_at = max([moment, *(x.ended for x in self.failed_attempts if x.began < moment)])
        return any(x.began < moment and min(x.ended, time.time()) > free_at + STALL_S for x in self.operations)

    def has_worked_since(self, moment: float) -> bool:
        return any(x.began >= moment and x.ended != math.inf for x in self.operations)

    def verify(self) -> None:
        """Reads all that was acknowledged, and overwrites some of it."""
        self.check_all()
        for name, content in self.samples():
            self.persist(self.overwrite, name, content)

    def samples(self) -> list[tuple[object, bytes]]:
        return self.written[:1]

    def overwrite(self, name: object, content: bytes) -> None:
        self.write(0, content)


class Blobs(Timed):
    """It changes its master after each failure, and reads last from the server that has failed last."""
    renews_connections = True

    def __init__(self, *arguments: object):
        super().__init__(*arguments)
        self.connections, self.collection, self.failed_server = {}, 'first', None

    def request(self, address: str, timeout_s: float, method: str, path: str, *more: object) -> tuple[dict[str, str], bytes]:
        """Returns the header with the token, and the body."""
        connection = self.connections.setdefault((address, method), client.Client(address, timeout_s, repeats=False))
        try:
            status, headers, body = connection(method, path, *more)
        except client.NoResponse:
            self.restart()  # otherwise each forgotten connection would cost a timeout that is no fault of dfs
            raise
        if status == 404 and method == 'GET' and 'x-dfs-reason' not in headers and not path.startswith('/dir/'):
            raise AssertionError(f'{address}{path} is gone')
        if status not in (200, 201, 204):
            raise UnexpectedResponse(f'{method} {address}{path}: {status} {body[:200]}')
        return {name: value for name, value in headers.items() if name == 'authorization'}, body

    def ask_master(self, path: str) -> tuple[dict[str, str], dict]:
        token, body = self.request(self.s[self.retries % len(self.s.nodes)].master, MASTER_TIMEOUT_S, 'GET', path)
        return token, json_of(body)

    def at_any_replica(self, query: str, timeout_s: float, method: str, fid: str, content: bytes | None = None) -> bytes:
        token, found = self.ask_master(f'/dir/lookup?fileId={fid}{query}')
        addresses = [x['url'] for x in found.get('locations') or []]
        failure = UnexpectedResponse(f'{fid} has no location')
        for address in sorted(self.rng.sample(addresses, len(addresses)), key=lambda x: x == self.failed_server):
            try:
                return self.request(address, timeout_s, method, '/' + fid, content, {**BINARY, **token})[1]
            except FAILURES as e:
                self.s.note(f'{self}: {e}'[:300])
                self.failed_server, failure = address, e
        raise failure

    def write(self, number: int, content: bytes) -> str:
        token, assigned = self.ask_master(f'/dir/assign?collection={self.collection}')
        self.request(assigned['url'], PUT_TIMEOUT_S, 'PUT', '/' + assigned['fid'], content, {**BINARY, **token})
        return assigned['fid']

    def read(self, name: str) -> bytes:
        return self.at_any_replica('&read=yes', GET_TIMEOUT_S, 'GET', name)

    def samples(self) -> list[tuple[object, bytes]]:
        return list({fid.partition(',')[0]: (fid, content) for fid, content in self.written}.values())

    def overwrite(self, name: str, content: bytes) -> None:
        self.at_any_replica('', PUT_TIMEOUT_S, 'PUT', name, content[::-1])
        self.written[self.written.index((name, content))] = name, content[::-1]

    def restart(self) -> None:
        while self.connections:
            self.connections.popitem()[1].close()


class Objects(Timed):
    """It uses the buckets in turn."""
    renews_connections = True

    def __init__(self, site: PartialSite, rng: random.Random, think_s: float, node: PartialNode):
        super().__init__(site, rng, think_s)
        self.node, self.s3 = node, node.client(timeout=S3_TIMEOUT_S)

    def __str__(self) -> str:
        return f's3@{self.node}'

    def write(self, number: int, content: bytes) -> tuple[str, str]:
        name = BUCKETS[(number + self.s.nodes.index(self.node)) % len(BUCKETS)], f'{self.node}-{number}'
        self.overwrite(name, content)
        return name

    def read(self, name: tuple[str, str]) -> bytes:
        if (response := self.s3.get(*name)).status == 404:
            raise AssertionError(f'{name} is gone: {response}')
        return response.must().body

    def samples(self) -> list[tuple[object, bytes]]:
        return self.written[:len(BUCKETS)]

    def overwrite(self, name: tuple[str, str], content: bytes) -> None:
        self.s3.put(*name, content).must()

    def restart(self) -> None:
        self.s3.close()


class Guest(Timed, life.Guest):
    size = life.Guest.size

    def __str__(self) -> str:
        return 'disk'


class AttachedGuest(Timed):
    """Its relay has a key, and begins at the gateway on the node `first`.  It repeats nothing, so any error is among its `failures`."""
    DISK, TIMEOUT_S = 'attached', 300
    size, write, read = life.Guest.size, life.Guest.write, life.Guest.read

    def __init__(self, site: PartialSite, rng: random.Random, think_s: float, first: PartialNode):
        super().__init__(site, rng, think_s)
        key_file, gateways = os.path.join(temp_dir(), 'disk.key'), [f'{x.host}:{NBD_PORT}' for x in (first, *site.others(first))]
        site.must('nbd', 'create', '-size=64m', self.DISK)
        site.must('nbd', 'key', 'new', self.DISK, f'-keyFile={key_file}', f'-gateway={",".join(gateways)}')
        self.relay, self.disk = site.on_new_host(Relay(site.dfs, self.DISK, gateways, [f'-keyFile={key_file}'])).start(), None

    def __str__(self) -> str:
        return 'attached disk'

    def persist(self, request: Callable[..., Result], *arguments: object) -> Result:
        return request(*arguments)

    def restart(self) -> None:
        if self.disk:
            self.disk.disconnect()
        self.disk = self.relay.connect(timeout=self.TIMEOUT_S)

    def nodes_used(self) -> list[PartialNode]:
        """Those to whose gateways the relay has connected, in that order."""
        return [self.s.node_at(x) for x in re.findall(r'uses the gateway (\S+)', self.relay.log_text())]


class Mount(Timed, life.Mount):
    pass
