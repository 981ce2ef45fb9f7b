"""The clients of fairness.py: the downloads of a busy tenant, and the probes of a light one."""
import asyncio
import collections
import concurrent.futures
import contextlib
import itertools
import mmap
import multiprocessing
import os
import random
import threading
import time
from collections.abc import Callable, Coroutine

from production_site import KIB, MIB, Testbed
from production_systems import BUCKET, S3_PORT, System
from kit import nbd
from kit.client import NoResponse
from kit.s3.client import UnexpectedResponse

LIGHT = 'light'
OBJECT_BYTES, SMALL_BYTES, BLOCK_BYTES = MIB, 64 * KIB, 4 * KIB
SMALL_COUNT, BLOCK_STRIDE = 128, 128 * KIB
ATTEMPTS, UNFINISHED_MAX = 3, 3000
PROBES_PER_S, PROBE_TIMEOUT_S = 4, 60
NBD_ADDRESS = '127.0.0.1', 10809
CACHED_TAIL_BYTES = 3 * MIB // 2
PROBE_FAILURES = OSError, EOFError, NoResponse, UnexpectedResponse, nbd.Rejected, nbd.RequestFailed

Probe = Callable[[int], object]


def evict_data(site: Testbed) -> None:
    """Stands for a data set that is much larger than the memory.  Logs, the ends of volumes and MinIO's metadata stay cached, unless
    that holds a small object."""
    for machine in site.machines:
        for path in itertools.chain(*map(machine.data.glob, ['*.dat', f'{LIGHT}/*/xl.meta', f'{BUCKET}/*/*/part.1'])):
            with contextlib.suppress(OSError), open(path, 'rb') as file:
                length = max(1, path.stat().st_size - CACHED_TAIL_BYTES) if path.suffix == '.dat' else 0
                if not path.name.startswith('dfs-log'):
                    os.posix_fadvise(file.fileno(), 0, length, os.POSIX_FADV_DONTNEED)


def object_name(number: int) -> str:
    return f'object{number}'


# ---- the busy tenant ----

class Connection(asyncio.BufferedProtocol):
    """Gets one object at a time, and discards its content."""
    sink = memoryview(bytearray(MIB))

    def __init__(self, on_bytes: Callable[[int], None]) -> None:
        self.on_bytes, self.transport, self.outcome = on_bytes, None, None
        self.head, self.missing = b'', None

    def connection_made(self, transport: asyncio.Transport) -> None:
        self.transport = transport

    def connection_lost(self, _error: Exception | None) -> None:
        self.end(False)

    def end(self, is_served: bool) -> None:
        if self.outcome and not self.outcome.done():
            self.outcome.set_result(is_served)

    def get_buffer(self, _size_hint: int) -> memoryview:
        return self.sink

    def buffer_updated(self, count: int) -> None:
        if self.missing is None:
            self.head += self.sink[:count]
            head, separator, start = self.head.partition(b'\r\n\r\n')
            if not separator:
                return
            if not head.startswith(b'HTTP/1.1 200'):
                self.end(False)
                return
            self.missing, count = OBJECT_BYTES, len(start)
        self.missing -= count
        self.on_bytes(count)
        if self.missing == 0:
            self.end(True)

    async def get(self, request: bytes) -> bool:
        self.head, self.missing, self.outcome = b'', None, asyncio.get_running_loop().create_future()
        self.transport.write(request)
        return await self.outcome


class Downloads:
    """Requests as an SDK makes them: with a timeout, and three attempts with backoff.  Times count from the start of run()."""

    def __init__(self, system: System, objects: int, timeout_s: float = PROBE_TIMEOUT_S) -> None:
        self.system, self.objects, self.timeout_s, self.s3 = system, objects, timeout_s, system.s3_client()
        self.order = itertools.cycle(random.Random(1).sample(range(objects), objects))
        self.began, self.idle = 0.0, []
        self.received = collections.Counter()  # bytes, by the second
        self.requests = []  # [when it was due, when it has succeeded or None]

    def now(self) -> float:
        return time.monotonic() - self.began

    def note_bytes(self, count: int) -> None:
        self.received[int(self.now())] += count

    async def connect(self) -> Connection:
        while self.idle:
            if not (connection := self.idle.pop()).transport.is_closing():
                return connection
        _, connection = await asyncio.get_running_loop().create_connection(
            lambda: Connection(self.note_bytes), self.system.hosts[0], S3_PORT, ssl=self.s3.tls)
        return connection

    async def attempt(self, name: str) -> bool:
        connection, is_served = None, False
        try:
            with contextlib.suppress(OSError):  # a timeout is one
                async with asyncio.timeout(self.timeout_s):
                    connection = await self.connect()
                    is_served = await connection.get(self.s3.prepare('GET', BUCKET, name).head())
        finally:
            if is_served:
                self.idle.append(connection)
            elif connection:
                connection.transport.abort()
        return is_served

    async def request(self) -> None:
        name, times = object_name(next(self.order)), [self.now(), None]
        self.requests.append(times)
        if len(self.requests) % (self.objects // 2) == 0:
            threading.Thread(target=evict_data, args=[self.system.site], daemon=True).start()
        for failures in range(ATTEMPTS):
            if await self.attempt(name):
                times[1] = self.now()
                return
            await asyncio.sleep(random.uniform(0, 2 ** failures))

    async def connections(self, count: int) -> None:
        async def work() -> None:
            while True:
                await self.request()
        await asyncio.gather(*(work() for _ in range(count)))

    async def arrivals(self, *phases: tuple[float, float]) -> None:
        """Each phase is (seconds, requests a second).  They start whatever becomes of the earlier ones."""
        running, due = set(), 0.0
        for seconds, per_s in phases:
            for _ in range(round(seconds * per_s)):
                await asyncio.sleep(due - self.now())
                due += 1 / per_s
                if len(running) < UNFINISHED_MAX:
                    running.add(task := asyncio.create_task(self.request()))
                    task.add_done_callback(running.discard)
                else:
                    self.requests.append([self.now(), None])
        await asyncio.gather(*running)

    def run(self, load: Callable[[], Coroutine], seconds: float, meanwhile: Callable[[], object] = object) -> object:
        """Runs the load in a process of its own, for at most that long.  Returns the result of meanwhile()."""
        def work() -> None:
            self.began = time.monotonic()
            with contextlib.suppress(TimeoutError):
                asyncio.run(asyncio.wait_for(load(), seconds))
            sender.send((self.received, self.requests))

        evict_data(self.system.site)
        receiver, sender = multiprocessing.Pipe(False)
        worker = multiprocessing.get_context('fork').Process(target=work, daemon=True)
        worker.start()
        sender.close()
        try:
            result = meanwhile()
            self.received, self.requests = receiver.recv()
        finally:
            worker.kill()
            worker.join()
        return result

    def bytes_per_s(self, from_s: int, to_s: int) -> float:
        return sum(self.received[second] for second in range(from_s, to_s)) / (to_s - from_s)


# ---- the light tenant ----

def backward(number: int) -> int:
    """This order defeats readahead."""
    return -number % SMALL_COUNT


def pooled(stack: contextlib.ExitStack, connect: Callable[[], object], use: Callable[[object, int], object]) -> Probe:
    """A probe that calls use(connection, number) on an idle connection, or on a new one."""
    idle = collections.deque()

    def probe(number: int) -> None:
        try:
            connection = idle.pop()
        except IndexError:
            connection = stack.enter_context(connect())
        use(connection, number)
        idle.append(connection)
    return probe


def s3_probes(system: System) -> dict[str, Probe]:
    content = os.urandom(SMALL_BYTES)
    with system.s3_client() as s3:
        s3.create_bucket(LIGHT)
        for number in range(SMALL_COUNT):
            s3.put(LIGHT, str(number), content).must()
    return {'S3 GET': pooled(system, system.s3_client, lambda s3, number: s3.get(LIGHT, str(backward(number))).must()),
            'S3 PUT': pooled(system, system.s3_client, lambda s3, number: s3.put(LIGHT, f'new{number}', content).must())}


def disk_probes(system: System) -> dict[str, Probe]:
    def connect() -> nbd.Client:
        return nbd.Client(NBD_ADDRESS, export, timeout=PROBE_TIMEOUT_S)

    def write_and_flush(disk: nbd.Client, number: int) -> None:
        disk.write(SMALL_COUNT * BLOCK_STRIDE + backward(number) * BLOCK_BYTES, os.urandom(BLOCK_BYTES))
        disk.flush()

    export = system.disk_url.rpartition('/')[2]
    guest = system.enter_context(connect())  # the disk stays open
    guest.write_many(0, os.urandom(MIB), SMALL_COUNT * BLOCK_STRIDE // MIB)
    return {'disk read': pooled(system, connect, lambda disk, number: disk.read(backward(number) * BLOCK_STRIDE, BLOCK_BYTES)),
            'disk flush': pooled(system, connect, write_and_flush)}


def mount_probes(system: System) -> dict[str, Probe]:
    def read(number: int) -> None:
        with open(os.open(path, os.O_RDONLY | os.O_DIRECT), 'rb', 0) as file, mmap.mmap(-1, BLOCK_BYTES) as block:
            os.preadv(file.fileno(), [block], backward(number) * BLOCK_STRIDE)

    path = system.mounts[0] / LIGHT
    path.write_bytes(os.urandom(SMALL_COUNT * BLOCK_STRIDE))
    return {'mount read': read}


class Prober:
    """Starts each probe four times a second, whether or not the last one has returned."""

    def __init__(self, probes: dict[str, Probe]) -> None:
        self.probes, self.numbers = probes, itertools.count(1)

    def measure(self, seconds: float) -> tuple[dict[str, list[float]], int]:
        """Returns the seconds that each call of each probe took, and the number that failed."""
        def sample(name: str, number: int, due: float) -> None:
            try:
                self.probes[name](number)
            except PROBE_FAILURES:
                failures.append(name)
            times[name].append(time.monotonic() - due)

        times, failures, samples = {name: [] for name in self.probes}, [], []
        with concurrent.futures.ThreadPoolExecutor(UNFINISHED_MAX) as pool:
            for number in itertools.islice(self.numbers, round(seconds * PROBES_PER_S)):
                for name in self.probes:
                    samples.append(pool.submit(sample, name, number, time.monotonic()))
                    time.sleep(1 / PROBES_PER_S / len(self.probes))
        for future in samples:
            future.result()
        return times, len(failures)
