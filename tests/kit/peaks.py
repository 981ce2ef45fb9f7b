"""Peaks of two and ten times the capacity of simulated disks, and the rules that hold for them: service returns within 10 s, no
healthy disk is declared stalled or failed, and memory stays bounded."""
import concurrent.futures
import contextlib
import dataclasses
import time
from collections.abc import Callable, Iterator, Sequence

from kit import client, short_faults, simulation
from kit.checks import Checks
from kit.cluster import Cluster
from kit.dat import volume_of
from kit.nemesis import Nemesis, say
from kit.node import Node
from kit.overload import OpenLoad, request_text
from kit.process import Process
from kit.s3.client import Client

SEEK_MS, BYTES_PER_S = 10, 4 << 20
CONTENT = bytes(200 << 10)
READS_PER_S = 1 / (SEEK_MS / 1000 + len(CONTENT) / BYTES_PER_S)  # of one disk
PEAK_S = {2: 20, 10: 6}  # by the multiple of the capacity
RECOVERY_S, WATCHED_S, GROWTH_MB = short_faults.RECOVERY_S, 5, 200


@dataclasses.dataclass
class Target:
    """Where a busy tenant sends its requests, what makes one, and how many of them the disks can serve in a second."""
    address: str
    make_request: Callable[[], bytes]
    capacity: float


def blob_target(cluster: Cluster) -> Target:
    fid = cluster.put(CONTENT, '000', 'collection=busy')
    address = cluster.wait('its server', lambda: cluster.listed(volume_of(fid)))[0].volume
    return Target(address, lambda: request_text(address, 'GET', f'/{fid}'), READS_PER_S)


def s3_target(s3: Client, bucket: str) -> Target:
    s3.create_bucket(bucket)
    s3.put(bucket, 'key', CONTENT).must()
    text = request_text(s3.address, 'GET', s3.link('GET', bucket, 'key'))
    return Target(s3.address, lambda: text, READS_PER_S)


def peak_memory_mb(process: Process) -> float:
    """Without the buffers of simulated sockets, which are shared memory."""
    return process.rss_mb() - process.rss_mb('RssShmem')


def disk_verdicts(process: Process) -> int:
    return process.log_text().count('the disk of')


class Peak:
    """Plans `factor` times the capacity, and then half of it.  The caller runs `load`, and then calls check()."""

    def __init__(self, target: Target, factor: int, processes: Sequence[Process]) -> None:
        self.target, self.seconds, self.load = target, PEAK_S[factor], OpenLoad(target.address)
        self.before = {x: (peak_memory_mb(x), disk_verdicts(x)) for x in processes}
        recovered_s = self.seconds + RECOVERY_S
        self.during = self.load.offer(target.make_request, factor * target.capacity, 0, self.seconds)
        self.load.offer(target.make_request, target.capacity / 2, self.seconds, recovered_s)
        self.after = self.load.offer(target.make_request, target.capacity / 2, recovered_s, recovered_s + WATCHED_S)

    def goodput(self) -> float:
        """The requests that have succeeded within the peak, as a share of the capacity."""
        served = sum(r.due + r.took_s < self.load.began + self.seconds for r in self.during)
        return served / self.seconds / self.target.capacity

    def check(self, c: Checks) -> None:
        growth_mb = max(peak_memory_mb(x) - memory_mb for x, (memory_mb, _) in self.before.items())
        c.equal(f'all requests succeed from {RECOVERY_S} s after the peak', sum(r.is_served for r in self.after), len(self.after))
        c.equal('no disk has stalled or failed', [x for x, (_, verdicts) in self.before.items() if disk_verdicts(x) > verdicts], [])
        c.ok(f'memory stays bounded ({growth_mb:.0f} MB)', growth_mb < GROWTH_MB)


@contextlib.contextmanager
def limited_disks(servers: Sequence[Node]) -> Iterator[None]:
    disks = [simulation.disk_at(directory) for node in servers for directory in node.directories()]
    for disk in disks:
        disk.set_capacity(SEEK_MS, BYTES_PER_S)
    try:
        yield
    finally:
        for disk in disks:
            disk.set_capacity(SEEK_MS, 0)


def check_peaks(c: Checks, nemesis: Nemesis, clients: dict[str, short_faults.Client], factors: Sequence[int] = tuple(PEAK_S)) -> None:
    """Another tenant causes each peak by reading a blob, while the `clients` work.  These must neither fail nor hang, but may be slow:
    the peak's retries saturate the disk for another 18 s, during which each flush takes about a second."""
    if client.cluster_tls:  # its requests have neither TLS nor tokens
        return
    s = nemesis.cluster
    target = blob_target(s)
    processes = [x for x in s.everybody() + s.extras if x.running]
    with limited_disks(s.servers()), concurrent.futures.ThreadPoolExecutor(1) as pool:
        for factor in factors:
            named = c.named(f'a peak of {factor} times the capacity')
            with short_faults.recovery(named, nemesis.status_rule, nemesis.network, clients, may_be_slow=True):
                peak = Peak(target, factor, processes)
                running = pool.submit(peak.load.run)
                time.sleep(peak.seconds)
            running.result()
            say(f'the goodput in the peak was {peak.goodput():.2f} of the capacity')
            peak.check(named)
