"""The rule that the status is never healthy while requests keep failing.  It sees the responses of all HTTP and S3 clients of the
script, and asks the masters only when a server has failed every read, or every write, for longer than the status may take."""
import dataclasses
import time

from kit import client
from kit.checker import clock
from kit.cluster import Cluster

FAILING_S = 15  # the ten seconds of the finding, and its way to the leader
GAP_S = 4  # after a longer time without a request, the failures may have ended
STATUS_TIMEOUT_S = 3
CLIENT_REASONS = 'volume', 'readonly', 'full', 'maintenance', 'stopping', 'gzip', 'manifest'
COPIED_KEY = 'has a copy of the dfs.key of'


def reports_no_fault(health: dict) -> bool:
    """The hosts of a test share one machine, so volume servers copy the dfs.key of a master.  That puts the cluster at risk from its
    start, and says nothing about requests."""
    problems = [f['What'] for f in health.get('Findings', []) if f['Severity'] != 'fine']
    return health.get('Status') == 0 or (bool(problems) and not health['LeftOut'] and all(COPIED_KEY in what for what in problems))


@dataclasses.dataclass
class Streak:
    began: float
    last: float
    asked: float = 0
    healthy_at: float = 0


class StatusRule:
    """The newest instance gets the responses.  Set `is_suspended` while a fault may keep a server from reporting to the masters."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.is_suspended = cluster, False
        self.streaks: dict[tuple[str, str], Streak] = {}
        self.violations: list[str] = []
        client.observer = self.observe

    def is_judged(self, address: str) -> bool:
        """Masters are not, nor are volume servers of other programs."""
        return not any(n.master == address for n in self.cluster.nodes) and not any(
            n.volume == address and n.dfs != self.cluster.dfs for n in self.cluster.volume_servers())

    def is_healthy(self) -> bool:
        return {reports_no_fault(n.get('/cluster/health', STATUS_TIMEOUT_S)) for n in self.cluster.awake()} == {True}

    def observe(self, address: str, method: str, status: int, headers: dict[str, str]) -> None:
        key, now = (address, 'reads' if method in ('GET', 'HEAD') else 'writes'), time.monotonic()
        if status < 400 or status == 404 or self.is_suspended:
            self.streaks.pop(key, None)
            return
        if status < 500 or status == 501 or headers.get('x-dfs-reason') in CLIENT_REASONS or not self.is_judged(address):
            return
        streak = self.streaks.get(key)
        if streak is None or now > streak.last + GAP_S:
            streak = self.streaks[key] = Streak(now, now)
        streak.last = now
        if streak.healthy_at:  # the failures have outlasted that status
            self.violations.append(f'{address} has failed all {key[1]} since {clock(streak.began)}, '
                                   f'but the status was healthy at {clock(streak.healthy_at)}')
            print('#', self.violations[-1], flush=True)  # the round may end with a timeout instead
            self.streaks.pop(key, None)
        elif now > max(streak.began + FAILING_S, streak.asked + GAP_S):
            streak.asked = now
            if self.is_healthy():
                streak.healthy_at = now

    def take_violations(self) -> list[str]:
        """Returns those since the last call."""
        violations, self.violations = self.violations, []
        return violations

    def enforce(self) -> None:
        if violations := self.take_violations():
            raise RuntimeError(violations[0])
