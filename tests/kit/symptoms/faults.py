"""The faults that the operator meets.  Each knows the physical steps that would end it, and the words by which the status must name them."""
import contextlib
import pathlib
import random
import time
from collections.abc import Callable

from kit import simulation
from kit.clocks import DAY_S
from kit.full_store import MIB, take_free_space
from kit.hosts.clients import FILE_SYSTEM, Clients, Write
from kit.network import sh
from kit.symptoms.site import Site
from kit.system import json_in
from kit.tls import own_tls_directory, replace_certificate

SMALL_DISK_MB = 64


class Fault:
    """`names` must all be in the cause.  `steps` is {a pattern in its advice: what the operator then does}.  The operator runs the commands
    of the advice that match `commands`, and takes the others for alternatives that do not apply.  `exit_statuses` are those that
    `dfs status` may have meanwhile."""
    names: tuple[str, ...] = ()
    commands, exit_statuses = '(?!)', (1, 2)
    needs_tls, disk_mb = False, 4096

    def __init__(self, site: Site, clients: Clients, rng: random.Random):
        self.site, self.clients, self.rng, self.node = site, clients, rng, rng.choice(site.nodes)
        self.steps: dict[str, Callable[[], object]] = {}

    def strike(self) -> None:
        raise NotImplementedError

    def restore_backup(self) -> None:
        self.clients.power_off()
        self.site.restore_backup()
        self.clients.blocks.gateway.start()


class FailedDisk(Fault):
    commands = 'disk replace'

    def strike(self) -> None:
        self.mount = self.rng.choice([x for x in self.node.mounts if list(pathlib.Path(x).glob('dfs/*.dat'))])
        self.failure = self.site.cleanup.enter_context(contextlib.ExitStack())
        self.failure.enter_context(simulation.disk_at(self.mount).fault('dead'))
        self.names = self.mount, self.node.volume
        self.steps = {'stop the server, swap the disk, create the empty directory, and start the server': self.swap_while_stopped,
                      'Unmount the old disk, mount the new one': self.swap, 'restore a backup': self.restore_backup}

    def swap(self) -> None:
        self.node.put_in_new_disk(self.mount)
        self.failure.close()

    def swap_while_stopped(self) -> None:
        self.node.end()
        self.swap()
        self.node.start()

    def restore_backup(self) -> None:
        self.node.abort()
        self.swap()
        super().restore_backup()


class DiskFilledByOthers(Fault):
    disk_mb = SMALL_DISK_MB

    def strike(self) -> None:
        mount = self.rng.choice(self.node.mounts)
        self.names, self.steps = (mount, 'other files'), {'Free some space there': take_free_space(mount).unlink}


class ClusterFilledByBucket(Fault):
    disk_mb = SMALL_DISK_MB

    def strike(self) -> None:
        self.names, self.steps = ('cluster is full', 's3://hoard'), {'enlarge': self.enlarge}
        content, rejections = self.rng.randbytes(MIB), 0
        with self.node.client(timeout=60) as s3:
            s3.create_bucket('hoard')
            for number in range(self.disk_mb * 8):
                rejections = 0 if s3.put('hoard', str(number), content).status == 200 else rejections + 1
                if rejections == 3:  # a single one may only wait for a new volume
                    return
                time.sleep(5 * rejections)

    def enlarge(self) -> None:
        for mount in [mount for node in self.site.nodes for mount in node.mounts]:
            sh('mount', '-o', f'remount,size={self.disk_mb * 8}m', mount)


class LostNode(Fault):
    def strike(self) -> None:
        self.node.abort().put_in_new_disks()
        self.names = (self.node.host,)
        self.steps = {'new machine with the same settings': self.node.start, 'remove it, and then join': self.replace,
                      'restore a backup': self.restore_backup}

    def replace(self) -> None:
        self.site.must('node', 'rm', '-force', self.node.volume)
        self.node.options.append('-join=' + json_in(self.site.must('token', 'new', '-json'))['Token'])
        self.node.start()


class StoppedGateways(Fault):
    """All nodes are restarted without -s3 and -fs."""
    names, exit_statuses = ('bucket', 'file system'), (0,)

    def strike(self) -> None:
        self.restart(has_gateways=False)
        self.steps = {'`dfs server -s3': lambda: self.restart(has_gateways=True)}

    def restart(self, has_gateways: bool) -> None:
        for node in self.site.nodes:
            node.end()
            node.has_gateways = has_gateways
            node.start()
            self.site.settled()
            time.sleep(5)  # a gateway that is stopped while it requests a partition does not release it


class FullQuota(Fault):
    commands, exit_statuses = '-quota', (0,)

    def strike(self) -> None:
        clients, content = self.clients, self.rng.randbytes(MIB // 8)
        store, name, words = self.rng.choice([(clients.objects[0], 'photos', ['s3', 'bucket']), (clients.files, FILE_SYSTEM, ['fs', 'set']),
                                              (clients.blobs[0], 'plain', ['collection', 'set'])])
        for _ in range(8):
            store.written[store.create(self.node, next(clients.numbers), content)] = Write(content, time.monotonic())
        self.site.must(*words, name, '-quota=1m')
        self.names = (f"'{name}'",)


class WrongClock(Fault):
    def strike(self) -> None:
        self.set_clock(self.rng.choice([1, -1]) * self.rng.choice([3600, 3 * DAY_S]))
        self.site.cleanup.callback(self.set_clock, 0)
        self.names, self.steps = ('clock', self.node.host), {'NTP|correct it now': lambda: self.set_clock(0)}

    def set_clock(self, ahead_s: int) -> None:
        simulation.control.sim_set_clock(self.node.host.encode(), ahead_s)


class ExpiredCertificate(Fault):
    """One node gets a certificate that expires soon afterwards.  It is restarted then, so that no connection to it survives."""
    needs_tls = True
    LIFE_S = 20

    def strike(self) -> None:
        self.node.end()
        self.node.env['WEED_CONFIG_DIR'] = own_tls_directory()
        replace_certificate(self.node, self.LIFE_S)
        self.node.start()
        time.sleep(self.LIFE_S + 1)
        self.names = 'certificate', 'expired', self.node.host
        self.steps = {'Issue a new certificate': lambda: replace_certificate(self.node)}


FAULTS = {kind.__name__: kind for kind in (FailedDisk, DiskFilledByOthers, ClusterFilledByBucket, LostNode, StoppedGateways, FullQuota,
                                           WrongClock, ExpiredCertificate)}
