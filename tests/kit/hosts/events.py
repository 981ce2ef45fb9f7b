"""What happens to the hosts of a HostSite.  An event knows how to undo its physical cause, and whether a text names that cause."""
import random
import re
import time

from kit.hosts.site import Disk, Host, HostSite

DAY_S = 86400
WRONG_DAYS = 40, 3650  # both exceed every TTL, lifecycle rule and lock of the clients


class Event:
    """prepare() precedes the clients' last writes.  strike() follows them, while the nodes are off if the event `needs_boot`, and else
    while they run."""
    needs_boot = True
    stop = None  # 'crash' or 'orderly'; by default either
    is_reversible = True
    hides_volumes = False  # until it is undone
    destroys_since = None  # the time from which the nodes' writes are gone

    def __init__(self, nodes: list[Host], rng: random.Random):
        self.nodes, self.rng = nodes, rng

    def prepare(self) -> None:
        pass

    def strike(self) -> None:
        raise NotImplementedError

    def is_named_in(self, finding: str) -> bool:
        return False

    def undo(self) -> None:
        """It takes effect at once, or at the next boot if the event `needs_boot`."""

    def names_a_node(self, finding: str) -> bool:
        return any(node.host in finding for node in self.nodes)


# ---- clocks ----

class ClockJumpsAhead(Event):
    needs_boot, direction = False, 1

    def strike(self) -> None:
        ahead_s = self.direction * self.rng.choice(WRONG_DAYS) * DAY_S
        for node in self.nodes:
            node.set_clock(ahead_s)

    def is_named_in(self, finding: str) -> bool:
        return 'clock' in finding and self.names_a_node(finding)

    def undo(self) -> None:
        for node in self.nodes:
            node.set_clock(0)


class ClockJumpsBack(ClockJumpsAhead):
    direction = -1


class BootsAhead(ClockJumpsAhead):
    needs_boot = True


class BootsBehind(ClockJumpsBack):
    needs_boot = True


# ---- disks and SSDs ----

class DiskIsMissing(Event):
    hides_volumes = True

    def choose(self, node: Host) -> Disk:
        return self.rng.choice(node.data_disks)

    def prepare(self) -> None:
        self.disks = [self.choose(node) for node in self.nodes]

    def strike(self) -> None:
        for disk in self.disks:
            disk.is_present = False

    def is_named_in(self, finding: str) -> bool:
        return any(str(disk.mount_point) in finding for disk in self.disks) or ('mount' in finding and self.names_a_node(finding))

    def undo(self) -> None:
        for disk in self.disks:
            disk.is_present = True


class SsdIsMissing(DiskIsMissing):
    def choose(self, node: Host) -> Disk:
        return node.ssd


class DisksAreExchanged(Event):
    def strike(self) -> None:
        for node in self.nodes:
            first, second = node.data_disks
            first.mount_point, second.mount_point = second.mount_point, first.mount_point

    def is_named_in(self, finding: str) -> bool:
        return any(all(path in finding for path in node.data_dirs) for node in self.nodes)

    undo = strike


class DiskIsRolledBack(Event):
    is_reversible = False

    def choose(self, node: Host) -> Disk:
        return self.rng.choice(node.data_disks)

    def prepare(self) -> None:
        self.destroys_since = time.monotonic()
        with HostSite.frozen(self.nodes):
            self.snapshots = [(disk, disk.snapshot()) for disk in map(self.choose, self.nodes)]

    def strike(self) -> None:
        for disk, snapshot in self.snapshots:
            disk.roll_back(snapshot)


class SsdIsRolledBack(DiskIsRolledBack):
    def choose(self, node: Host) -> Disk:
        return node.ssd


class SsdIsLost(Event):
    """An empty one takes its place."""
    stop, is_reversible = 'crash', False

    def strike(self) -> None:
        self.destroys_since = time.monotonic()
        for node in self.nodes:
            node.ssd.erase()


class SsdIsReplaced(SsdIsLost):
    stop = 'orderly'


# ---- options ----

class JournalDirIsForgotten(Event):
    option, pattern = '-volume.journalDir', r'journalDir|/ssd/journal'
    hides_volumes = True

    def strike(self) -> None:
        for node in self.nodes:
            node.forgotten.add(self.option)

    def is_named_in(self, finding: str) -> bool:
        return re.search(self.pattern, finding) is not None

    def undo(self) -> None:
        for node in self.nodes:
            node.forgotten.discard(self.option)


class DirIsForgotten(JournalDirIsForgotten):
    option, pattern = '-dir', r' -dir\b|/disk2/dfs'


class MasterDirIsForgotten(JournalDirIsForgotten):
    option, pattern = '-master.dir', r'master\.dir|-mdir|/ssd/master'
    hides_volumes = False


# {name: (class, number of nodes)}.  If all hosts boot with a clock that is ahead, nothing can tell that from a long downtime.
EVENTS = {re.sub(r'\B([A-Z])', r'_\1', kind.__name__).lower() + suffix: (kind, count) for suffix, count, kinds in [
    ('', 1, [ClockJumpsAhead, ClockJumpsBack, BootsAhead, BootsBehind, DiskIsMissing, DisksAreExchanged, DiskIsRolledBack, SsdIsMissing,
             SsdIsRolledBack, SsdIsLost, JournalDirIsForgotten, DirIsForgotten, MasterDirIsForgotten]),
    ('_everywhere', 3, [ClockJumpsAhead, ClockJumpsBack, DiskIsMissing, DisksAreExchanged, SsdIsMissing, SsdIsRolledBack, SsdIsLost,
                        SsdIsReplaced, JournalDirIsForgotten, DirIsForgotten, MasterDirIsForgotten])] for kind in kinds}

LOSSES = 'ssd_is_lost_everywhere', 'ssd_is_rolled_back_everywhere'  # these have to be accepted
LOSSLESS = [name for name in EVENTS if name not in LOSSES]


def may_coincide(first: str, second: str) -> bool:
    """Two wrong clocks are a majority, and a node cannot both crash and stop in order.  An event on all nodes hides the same on one."""
    kinds = [EVENTS[name][0] for name in (first, second)]
    if kinds[0] is kinds[1]:
        return False
    return not all(issubclass(x, ClockJumpsAhead) for x in kinds) and {x.stop for x in kinds} != {'crash', 'orderly'}
