"""The clients whose history checker.py judges: a writer that stamps every sector, and a thread that keeps one busy."""
import contextlib
import random
import threading
import time
import traceback

from kit import nbd
from kit.pace import mean_pause_s, paced
from kit.vdisk.checker import OLD_GUEST, SECTOR, SECTORS_PER_BLOCK, stamped, versions_in
from kit.wait import wait_for

MIB = (1 << 20) // SECTOR
DEPTH = 16
PAUSE_S = paced(0.1, 1)  # the mean time between two batches of requests
POLL_S = 0.1


def read_snapshot(gateway, name):
    """versions_in() of the whole export."""
    with gateway.attach(name) as client:
        return versions_in(b''.join(client.read(at, min(1 << 20, client.size - at)) for at in range(0, client.size, 1 << 20)))


class Writer:
    """Sends requests on one connection, and enters them in a Log.  Ranges count sectors.  Only drain() and scan() wait for responses."""

    def __init__(self, client, log):
        self.client, self.log, self.in_flight = client, log, {}
        self.sectors = client.size // SECTOR
        self.acknowledged = 0

    def submit(self, kind, sectors, command, payload=lambda version: b''):
        request = self.in_flight[self.client.cookie + 1] = self.log.begin(kind, sectors, time.monotonic())
        self.client.submit(command, sectors.start * SECTOR, len(sectors) * SECTOR, payload(request.version))

    def read(self, sectors):
        self.submit('read', sectors, nbd.READ)

    def write(self, sectors):
        self.submit('write', sectors, nbd.WRITE, lambda version: stamped(version, sectors))

    def zero(self, sectors, command=nbd.WRITE_ZEROES):
        self.submit('zero', sectors, command, lambda _: bytes(len(sectors) * SECTOR if command == nbd.WRITE else 0))

    def may_write(self, sectors):
        return not any(r.kind != 'read' and r.sectors.start < sectors.stop and sectors.start < r.sectors.stop for r in self.in_flight.values())

    def take_reply(self):
        try:
            cookie, error, data = self.client.reply()
        except ConnectionError:
            self.in_flight.clear()  # what is left of the input may be a part of a response
            raise
        request = self.in_flight.pop(cookie)
        self.log.end(request, time.monotonic(), error, data and versions_in(data, request.sectors.start))
        self.acknowledged += request.kind != 'read'

    def take_replies(self, seconds):
        """Takes those that arrive in this time."""
        end = time.monotonic() + seconds
        while self.client.has_input(max(0, end - time.monotonic())):
            self.take_reply()

    def drain(self, most=0):
        while len(self.in_flight) > most:
            self.take_reply()

    def scan(self):
        """Reads the whole disk."""
        for first in range(0, self.sectors, MIB):
            self.read(range(first, min(first + MIB, self.sectors)))
            self.drain(2)
        self.drain()


def write_as_old_guest(client, checker, who):
    """The write must fail.  If it does not, a later read finds its garbage too."""
    with contextlib.suppress(ConnectionError, nbd.RequestFailed):
        client.write(0, b'old guest'.ljust(SECTOR))
        checker.report(OLD_GUEST, f'{who} has written')


class OldGuest(threading.Thread):
    """Keeps reconnecting to the gateway from which its disk was taken, as QEMU does with a pending write."""

    def __init__(self, gateway, export, checker):
        super().__init__(daemon=True)
        self.gateway, self.export, self.checker, self.stopping, self.rejections = gateway, export, checker, False, 0
        self.start()

    def run(self):
        while not self.stopping:
            try:
                with self.gateway.connect(self.export) as client:
                    write_as_old_guest(client, self.checker, f'an old guest on {self.gateway}')
                    return
            except nbd.Rejected:
                self.rejections += 1
            except OSError:
                pass
            time.sleep(0.3)

    def try_twice(self):
        """Waits for an attempt that begins after this call."""
        wanted = self.rejections + 2
        wait_for('an attempt of the old guest', lambda: self.rejections >= wanted or not self.is_alive())

    def stop(self):
        self.stopping = True
        self.join()


class Load(threading.Thread):
    """Gets the disk from a gateway, however long that takes.  It reads the whole disk, before any write can hide a loss, and then sends
    random requests until stop() or the end of the connection.  It never reconnects: that is the job of the next Load.

    The target of a migration has a `client` already, and begins when its `source` has stopped.  The source's connection stays open."""

    def __init__(self, gateway, export, checker, seed, client=None, source=None, **how):
        super().__init__(daemon=True)
        self.client, self.source, self.stays_connected = client, source, False
        self.gateway, self.export, self.how, self.log = gateway, export, how, checker.new_log()
        self.rng, self.writer, self.rejection = random.Random(f'{seed} {self.log.writer}'), None, None
        self.stopping = self.wants_probe = False
        self.wants_rush, self.rushes = 0, threading.Event()
        self.rush_until = self.flood_bytes = self.scans = 0
        self.wanted_scans, self.depth = 1, DEPTH
        self.start()

    def __repr__(self):
        waiting = [str(r) for r in list(self.writer.in_flight.values())[:3]] if self.writer else self.rejection
        return f'writer {self.log.writer} on {self.gateway} ({self.log.failure or self.log.disconnected or waiting})'

    # ---- for other threads ----

    @property
    def acknowledged(self):
        return self.writer.acknowledged if self.writer else 0

    def rush(self, seconds):
        """Keeps `depth` requests in flight for so long.  Returns when that has begun, unless the writer is held up."""
        self.wants_rush = seconds
        self.rushes.clear()
        self.rushes.wait(POLL_S)

    def flood(self, size_bytes):
        """Writes so much at full speed."""
        self.flood_bytes = size_bytes

    def stop(self):
        """Waits for the responses, and closes the connection."""
        self.stopping = True
        self.join()

    # ---- the thread ----

    def run(self):
        try:
            if self.source:
                self.source.stays_connected = True
                self.source.stop()
                self.writer = Writer(self.client, self.log)
            while not self.writer and not self.stopping:
                self.try_to_attach()
            if self.writer:
                self.keep_busy()
        except Exception:
            self.log.failure = traceback.format_exc()
        if self.writer and not self.stays_connected:
            self.writer.client.close()

    def keep_busy(self):
        try:
            while not self.stopping:
                self.step()
            self.writer.drain()
        except ConnectionError as e:
            self.log.disconnected = repr(e)
            with contextlib.suppress(ConnectionError):  # responses may have arrived before a send failed
                self.writer.drain()

    def try_to_attach(self):
        try:
            self.writer = Writer(self.gateway.connect(self.export, structured=self.rng.random() < 0.5, **self.how), self.log)
        except (nbd.Rejected, ConnectionError, FileNotFoundError) as e:
            self.rejection = repr(e)
            time.sleep(0.1)

    def step(self):
        w = self.writer
        if self.scans < self.wanted_scans:
            w.scan()
            self.scans += 1
        if self.wants_probe:
            self.probe()
        if self.wants_rush:
            self.rush_until, self.wants_rush = time.monotonic() + self.wants_rush, 0
            self.rushes.set()
        flooding = self.flood_bytes > 0
        hurried = flooding or time.monotonic() < self.rush_until
        for _ in range(min(self.depth - len(w.in_flight), DEPTH if hurried else self.rng.choice([1, 1, 3, 12]))):
            self.send_one(0.5 if flooding else 0.003 if hurried else 0.02)
        if not hurried:
            self.pause(self.rng.uniform(0, 2 * mean_pause_s(PAUSE_S, self.rush_until)))
        elif w.client.has_input(POLL_S):
            w.take_replies(0)

    def pause(self, seconds):
        """Takes responses meanwhile.  Another thread's request ends it early."""
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0 and not (self.stopping or self.wants_probe or self.wants_rush or self.flood_bytes > 0):
            self.writer.take_replies(min(left, POLL_S))

    def probe(self):
        """Sends a read and a write even if DEPTH requests are waiting, so that a deposed gateway has some that it must not answer."""
        self.writer.read(self.place(SECTORS_PER_BLOCK, SECTORS_PER_BLOCK))
        if self.writer.may_write(sectors := self.place(SECTORS_PER_BLOCK, SECTORS_PER_BLOCK)):
            self.writer.write(sectors)
        self.wants_probe = False

    def place(self, count, alignment):
        """A third of the small requests go to the first 16 blocks, where they meet one another."""
        hot = count <= 2 * SECTORS_PER_BLOCK and self.rng.random() < 0.3
        first = self.rng.randrange(0, (16 * SECTORS_PER_BLOCK if hot else self.writer.sectors) - count + 1, alignment)
        return range(first, first + count)

    def send_one(self, share_of_large):
        rng, w = self.rng, self.writer
        alignment = rng.choice([1, SECTORS_PER_BLOCK, SECTORS_PER_BLOCK])
        large = rng.random() < share_of_large
        sectors = self.place(alignment * rng.randint(MIB // 4 // alignment, 3 * MIB // 2 // alignment) if large else
                             alignment * rng.choice([1, 1, 1, 2, 3, 7, 11]), alignment)
        kind = rng.random()
        if self.flood_bytes > 0 and large and not w.may_write(sectors):
            return  # the disk is small, so most of a flood would turn into reads
        if kind < 0.25 or not w.may_write(sectors):
            w.read(sectors)
        elif kind < 0.33:
            w.zero(sectors, rng.choice([nbd.WRITE, nbd.WRITE_ZEROES, *[nbd.TRIM] * (alignment > 1)]))  # a trim may skip a partial block
        else:
            w.write(sectors)
            self.flood_bytes -= len(sectors) * SECTOR
