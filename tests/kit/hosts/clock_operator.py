"""A simulated operator whose machines are paused, or whose clocks are corrected.  Its clients work during the doubt.

The rules, which hold during the doubt and after it:
- Fresh tokens, links and sessions work, and those that had expired before the jump do not.
- A blob has its whole TTL, and an object is not dated in the past.
- A default retention is exact, or its write gets 503.
- `dfs undo -since` finds what was deleted.
- A clock that is outvoted changes no date, and causes no 503.
- For blobs and retentions, this holds even before the masters have voted on the jump."""
import contextlib
import datetime
import email.utils
import os
import pathlib
import random
import re
import time
from collections.abc import Iterator
from unittest.mock import patch

from kit import client
from kit.backup.site import BUCKET, GatewayCluster
from kit.checks import Checks
from kit.clocks import DAY_S, WallClock
from kit.hosts.clients import LOCK, Blobs
from kit.keys import Keys
from kit.s3.client import Client, document
from kit.s3.sts import assume
from kit.system import run
from kit.tokens import token

TIMER_FACTOR = 10
DOUBT_S = 300 // TIMER_FACTOR  # after a jump ahead
VOTE_S = 3
SLACK_S = 60
RETENTION_S = 7 * DAY_S


class ClockOperator:
    """`clocks` are those of the nodes.  The clients have the true time."""

    def __init__(self, c: Checks, dfs: str, nodes: int, seed: str):
        self.c, self.rng, self.site, self.keys = c, random.Random(seed), GatewayCluster(dfs, nodes), Keys(dfs)
        self.clocks, self.client_clock = [WallClock(node) for node in self.site.nodes], WallClock()
        self.node = self.site[0]
        self.brief, self.plain = Blobs('brief', 'ttl=30m'), Blobs('plain', '')

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        real_time, real_date = time.time, Client.date
        for node in self.site.nodes:
            node.env['DFS_TEST_TIMER_FACTOR'] = str(TIMER_FACTOR)
        with (patch.dict(os.environ, WEED_CONFIG_DIR=self.keys.directory, DFS_WHITELIST='127.0.0.1'),
              patch.object(client, 'cluster_key', self.keys.key),
              patch.object(time, 'time', lambda: real_time() + self.client_clock.ahead_s),
              patch.object(Client, 'date', staticmethod(lambda now=None: real_date(now or time.time()))), self.site):
            self.site.begin()
            yield

    def command(self, *words: str) -> tuple[int, str]:
        return run([self.site.dfs, *words], env={'DFS_MASTER': self.site.masters, **self.client_clock.env})

    def write_with(self, jwt: str) -> int:
        return client.ask(self.node.volume, f'/{self.target}?jwt={jwt}', 'PUT', b'new')[0]

    def sign(self, life_s: int) -> tuple[str, str]:
        """A token and a link, as an application makes them."""
        key = re.search(r'^key *= *"(.*)"', pathlib.Path(self.keys.toml).read_text(), re.M)[1]
        return token(key, self.target, life_s), self.node.client().link('GET', BUCKET, 'kept', expires_s=life_s)

    # ---- the work of the clients ----

    def prepare(self) -> None:
        with self.node.client() as s3:
            s3.create_bucket('vault', {'x-amz-bucket-object-lock-enabled': 'true'})
            s3.put('vault', '', document('ObjectLockConfiguration', LOCK), **{'object-lock': ''}).must()
            for key in 'kept', 'deleted':
                s3.put(BUCKET, key, b'object').must()
        self.target, self.deleted = (self.plain.create(self.node, 0, b'blob') for _ in range(2))
        self.expired = self.sign(1)
        time.sleep(VOTE_S)

    def work_in_doubt(self) -> None:
        self.written_s = time.time()
        self.written = self.brief.create(self.node, 0, b'brief')
        self.plain.change(self.node, self.deleted, None)
        with self.node.client() as s3:
            self.session = assume(s3, DurationSeconds=900).key
            s3.put(BUCKET, 'new', b'object').must()
            s3.delete(BUCKET, 'deleted').must()

    # ---- the rules ----

    def check_credentials(self, when: str) -> None:
        c, (jwt, link) = self.c, self.sign(10)
        with self.node.client() as s3, self.node.client(self.session) as temporary:
            c.equal(f'a fresh token {when}', self.write_with(jwt) // 100, 2)
            c.equal(f'a fresh link {when}', s3.follow('GET', link).status, 200)
            c.equal(f'the session {when}', temporary.get(BUCKET, 'kept').status, 200)
            c.equal(f'an expired token {when}', self.write_with(self.expired[0]), 401)
            c.equal(f'an expired link {when}', s3.follow('GET', self.expired[1]).status, 403)

    def check_retention(self, may_wait: bool) -> None:
        with self.node.client() as s3:
            response = s3.put('vault', 'ledger', b'locked')
            if may_wait and response.status == 503:
                return
            response.must()
            date = s3.head('vault', 'ledger').headers['x-amz-object-lock-retain-until-date']
        left_s = datetime.datetime.fromisoformat(date.replace('Z', '+00:00')).timestamp() - time.time()
        self.c.ok('the retention is exact', abs(left_s - RETENTION_S) < SLACK_S, left_s)

    def check_lifetimes(self, is_exact: bool) -> None:
        c = self.c
        c.equal('the blob with a TTL', self.brief.read(self.node, self.written), {b'brief'})
        said = self.command('undo', '-since=10m')
        c.ok('the blob is undeleted', self.plain.read(self.node, self.deleted) == {b'blob'}, said)
        said = self.command('undo', f's3://{BUCKET}/del', '-prefix', '-since=10m')
        with self.node.client() as s3:
            c.ok('the object is undeleted', s3.get(BUCKET, 'deleted').status == 200, said)
            date = email.utils.parsedate_to_datetime(s3.head(BUCKET, 'new').headers['last-modified'])
        late_s = date.timestamp() - self.written_s
        c.ok('the object is not dated in the past', late_s > -SLACK_S, late_s)
        if is_exact:
            c.ok('nor in the future', late_s < SLACK_S, late_s)

    # ---- events ----

    @staticmethod
    def set_clocks(clocks: list[WallClock], ahead_s: int) -> None:
        for clock in clocks:
            clock.set(ahead_s)
        time.sleep(VOTE_S)

    def restart(self) -> None:
        self.brief.disconnect()
        self.plain.disconnect()
        self.site.end()
        self.site.up()[0].wait_serving()
        time.sleep(VOTE_S)

    def meet(self, event: str) -> None:
        """A pause moves the true time ahead, and no monotonic clock.  A correction moves all clocks back."""
        jump_s = self.rng.choice([3600, 3 * DAY_S, 90 * DAY_S])
        everyone = [*self.clocks, self.client_clock]
        clocks, sign = {'pause': (everyone, 1), 'correction': (everyone, -1), 'false jump': (self.clocks, 1),
                        'outvoted jump': (self.clocks[:1], self.rng.choice([1, -1]))}[event]
        with self.running():
            self.prepare()
            print(f'# {event} of {sign * jump_s} s', flush=True)
            self.set_clocks(clocks, sign * jump_s)
            self.work_in_doubt()
            self.check_credentials('during the doubt')
            self.check_retention(may_wait=event != 'outvoted jump')
            if clocks is not everyone:
                self.set_clocks(clocks, 0)
                self.site.wait('a healthy status', self.site.is_healthy)
            elif event == 'correction' or self.rng.random() < 0.5:
                self.restart()
            else:
                time.sleep(DOUBT_S + VOTE_S)
            self.check_credentials('later')
            self.check_retention(may_wait=event == 'correction')
            self.check_lifetimes(is_exact=event in ('pause', 'outvoted jump'))

    def precede_vote(self, request: str) -> None:
        """One request is sent at the moment of the jump."""
        with self.running():
            self.prepare()
            fid = self.brief.create(self.node, 0, b'old')
            for clock in self.clocks[:1] if request == 'outvoted put' else [*self.clocks, self.client_clock]:
                clock.set(3 * DAY_S)
            if request == 'retention':
                self.check_retention(may_wait=True)
            elif request == 'delete':
                self.plain.change(self.node, self.deleted, None)
                said = self.command('undo', '-since=10m')
                self.c.ok('the blob is undeleted', self.plain.read(self.node, self.deleted) == {b'blob'}, said)
            else:
                self.check_put(fid)

    def check_put(self, fid: str) -> None:
        self.brief.change(self.node, fid, b'new')
        said = self.command('undo', '-dryRun', fid)[1]  # Last-Modified would hide a date in the future
        date = re.search(r'the version of (.*) UTC', said)[1]
        age_s = time.time() - datetime.datetime.fromisoformat(date + '+00:00').timestamp()
        self.c.ok('the date of the blob', abs(age_s) < SLACK_S, age_s)
        self.restart()
        self.c.equal('the blob with a TTL', self.brief.read(self.node, fid), {b'new'})
