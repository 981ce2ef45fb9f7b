"""What the commands and the leader say about snapshot plans."""
import calendar
import contextlib
import json
import re
import time
from collections.abc import Iterator
from typing import Any, NamedTuple

from kit.client import ask
from kit.clocks import STEP_S, WallClock
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.full_store import SmallStore
from kit.nbd import Disks
from kit.system import free_port, run

HOUR_S = 3600
FAST_TIMERS = {'DFS_TEST_TIMER_FACTOR': '30'}  # so that a reader renews its mark within each of the short hours


class PlanStore(SmallStore):
    """Its nodes serve file systems, and `fs` runs their commands.  In a small store, the gateways look at the idle disks often."""

    def __init__(self, dfs: str, size: str = '256m', nodes: int = 1) -> None:
        super().__init__(dfs, 'tmpfs', size, nodes)
        for node in self.nodes:
            node.options += ['-fs', f'-fs.port.peer={free_port()}']
        self.fs, self.disks = FsGateway(dfs, self.masters), Disks(dfs, self.masters)

    def up(self) -> PlanStore:
        super().up()
        self.wait('the gateways for file systems', lambda: self.fs.fs('ls')[0] == 0)
        return self


class Snapshot(NamedTuple):
    name: str
    time_s: int  # in its name


@contextlib.contextmanager
def mounted(s: Any, source: str) -> Iterator[Any]:
    mount = DrivenMount(s, source, FAST_TIMERS)
    try:
        mount.up()
        with contextlib.closing(mount.connect()) as calls:
            yield calls
    finally:
        mount.abort()


def planned(entries: list[dict[str, Any]]) -> list[Snapshot]:
    """Those whose name has the time at which they were created."""
    names = [(x['Name'].split('+')[0], x['Created']) for x in entries if x['Name'].startswith('auto-')]
    dated = [(Snapshot(name, calendar.timegm(time.strptime(name, 'auto-%Y%m%d-%H%M%S'))), created) for name, created in names]
    return [snapshot for snapshot, created in dated if abs(snapshot.time_s - created) < HOUR_S]


def snapshots(disks: Disks, name: str) -> list[Snapshot]:
    return planned(disks.info(name)['Snapshots'])


def fs_snapshots(fs: Any, name: str) -> dict[str, list[Snapshot]]:
    """By subvolume, where '' is the whole file system."""
    groups: dict[str, list[dict[str, Any]]] = {}
    for x in json.loads(fs.must('info', name, '-json'))['Snapshots']:
        groups.setdefault(x['Subvolume'], []).append(x)
    return {subvolume: planned(entries) for subvolume, entries in groups.items()}


def fs_plans(fs: Any, name: str) -> dict[str, str]:
    return {x['Subvolume']: x['Plan'] for x in json.loads(fs.must('info', name, '-json'))['SnapshotPlans']}


def findings(s: Any, kind: str) -> list[dict[str, Any]]:
    status = json.loads(run([s.dfs, 'status', '-json', '-master=' + s.masters])[1])
    return [f for f in status['Findings'] if f['Kind'] == kind]


def plan_metric(leader: Any, metric: str, name: str) -> int:
    """-1 if it is absent."""
    text = ask(leader.master, '/metrics')[2].decode()
    found = re.search(rf'^dfs_snapshot_plan_{metric}{{kind="\w+",name="{name}"}} (\d+)', text, re.MULTILINE)
    return int(found[1]) if found else -1


def pass_time(clock: WallClock, seconds: int) -> None:
    """Like WallClock.advance_to(), but faster, which daemons that hold a journal can follow."""
    for _ in range(0, seconds, STEP_S):
        clock.set(clock.ahead_s + STEP_S)
        time.sleep(0.5)


def next_hour(clock: WallClock) -> None:
    """Lets time pass until an hour has just begun."""
    def hour() -> int:
        return (int(time.time()) + clock.ahead_s) // HOUR_S

    began = hour()
    while hour() == began:
        pass_time(clock, STEP_S)
