#!/usr/bin/env python3
"""The cluster's own work goes on under a busy virtual disk: elections, repair, drain, vacuum, scrub, and all of it with keys and TLS.
scale: asan
tier: slow
sim: yes"""
import collections
import contextlib
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat, nbd
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, vacuum
from kit.cluster import ReplicaCluster
from kit.nbd import BLOCK, Disks, Gateway
from kit.node import Master, VolumeServer
from kit.system import run
from kit.tls import TlsDirectory
from kit.vdisk.checker import DiskChecker, stamped
from kit.vdisk.writer import Load
from kit.wait import wait_for

o = arguments(__doc__)
checks = Checks()
seed = seed_of('maintenance')
SIZE = 4 << 20


class BusyDisk(contextlib.AbstractContextManager):
    """Keeps a new disk busy.  At the end a restarted gateway reads all of it, and the checker judges the history."""

    def __init__(self, c, disks, gateway, **how):
        disks.create('busy', SIZE, '001')
        self.c, self.gateway, self.how, self.checker = c, gateway, how, DiskChecker(SIZE)
        self.begin()

    def begin(self):
        self.load = Load(self.gateway, 'busy', self.checker, seed, **self.how)
        self.goes_on()

    def wait(self, what, test):
        wait_for(what, lambda: self.gateway.must_live() or test() or not self.load.is_alive(),
                 explain=lambda: f'{self.load}\n{self.gateway.describe()}')
        assert self.load.is_alive(), f'{self.load}\n{self.gateway.describe()}'

    def goes_on(self):
        before = self.load.acknowledged
        self.wait('more writes', lambda: self.load.acknowledged >= before + 20)

    def write(self, size_bytes):
        self.load.flood(size_bytes)
        self.wait('the writes', lambda: self.load.flood_bytes <= 0)

    def reopen(self):
        """Kills the gateway.  The next one has no block in its memory."""
        self.load.log.may_disconnect = True
        self.gateway.kill()
        self.load.join()
        self.gateway.start()
        self.begin()

    def scan(self):
        self.load.wanted_scans += 1
        self.wait('a read of the whole disk', lambda: self.load.scans == self.load.wanted_scans)

    def __exit__(self, failure, *_):
        if not failure:
            self.scan()
            self.reopen()
            self.load.stop()
            self.checker.verdict(self.c)
        self.load.stopping = True


def fullest(servers):
    return max(servers, key=lambda v: len(v.dats()))


def compactions(s):
    """{(collection, volume id): how often its replicas were compacted}."""
    return collections.Counter({(x['Collection'], x['Id']): x['CompactRevision'] for v in s.servers() for x in v.get('/status')['Volumes']})


def elections_are_no_errors(c):
    """The lease is so short that it ends during some of them."""
    with ReplicaCluster(o.dfs, masters=3).up() as s, Gateway(o.dfs, s.masters, ['-lease=2s']).start() as gateway:
        with BusyDisk(c, Disks(o.dfs, s.masters), gateway) as busy:
            for stop, resume in (('kill', 'start'), ('freeze', 'thaw'), ('end', 'start')):
                getattr(leader := s.settled(), stop)()
                s.leader()
                busy.goes_on()
                getattr(leader, resume)()
            stopped = [s.settled().kill(), s.awake()[0].kill()]
            busy.wait('the end of the lease', lambda: (n := busy.load.acknowledged) and s.holds(lambda: busy.load.acknowledged == n, 1))
            stopped[0].start()
            busy.goes_on()


def repair_drain_and_vacuum(c):
    with ReplicaCluster(o.dfs, servers=4, master_options=['-repairDelay=1s']).up() as s, Gateway(o.dfs, s.masters).start() as gateway:
        with BusyDisk(c, Disks(o.dfs, s.masters), gateway) as busy:
            busy.write(2 * SIZE)
            busy.reopen()
            lost = fullest(s.servers()).kill()
            s.wait('the repair', lambda: all(len(x['Full']) == 2 and lost.volume not in x['Full'] for x in s.sets().values()))
            busy.scan()

            drained = fullest(s.servers())
            drain = [o.dfs, 'volume', 'drain', f'-master={s.masters}', '-wait=false', drained.volume]
            s.wait('the start of the drain', lambda: run(drain)[0] == 0)
            s.wait('its end', lambda: not any(drained.volume in x['Full'] for x in s.sets().values()))
            drained.kill()
            busy.scan()

            before = compactions(s)
            busy.write(4 * SIZE)
            busy.reopen()
            s.wait('a vacuum of both collections',
                   lambda: vacuum(s.leader().master) is not None and {name for name, _ in compactions(s) - before} == {'dfs-data', 'dfs-log'})
            busy.goes_on()


def corrupt_blocks(c):
    def replicas():
        """[(server, path, record)] of the segment with the block."""
        return [(v, path, r) for v in s.servers() for path in v.made_dats().values() if path.name.startswith('dfs-data')
                for r in dat.last_records(path).values() if block in r.data]

    def corrupt(path, record):
        with open(path, 'r+b') as f:
            f.seek(record.offset + dat.HEADER.size + record.body.index(block) + 100)
            f.write(b'?')

    def scrub():
        c.equal('a scrub starts', [ask(v.volume, '/scrub', 'POST', b'')[0] for v in s.servers()], [202, 202])

    data = stamped(1 << 60, range(2048))
    at = 100 * BLOCK
    block = data[at:at + BLOCK]
    with ReplicaCluster(o.dfs, server_options=['-scrubDays=0'], master_options=['-vacuumIntervalSeconds=0']).up() as s:
        disks = Disks(o.dfs, s.masters)
        disks.create('vm', SIZE, '001')
        with Gateway(o.dfs, s.masters).start() as gateway:
            with gateway.connect('vm') as disk:
                disk.write(0, data)
            c.equal('the gateway stops cleanly', gateway.end(), 0)
            with BusyDisk(c, disks, gateway.start()), gateway.connect('vm') as disk:
                c.equal('the block has two replicas', len(replicas()), 2)
                for i in range(2):
                    corrupt(*replicas()[i][1:])
                    c.ok(f'it is read correctly if replica {i} is corrupt', all(disk.read(at, BLOCK) == block for _ in range(8)))
                    scrub()
                    s.wait('the repair', lambda: len(replicas()) == 2)
                damaged = [(v.freeze(), path, record) for v, path, record in replicas()]  # or one might be repaired from the other
                for _, path, record in damaged:
                    corrupt(path, record)
                for v, _, _ in damaged:
                    v.thaw()
                offsets = {disk.submit(nbd.READ, x, BLOCK): x for x in (at - BLOCK, at, at + BLOCK)}
                replies = {offsets[r.cookie]: (r.error, r.data) for r in (disk.reply() for _ in range(3))}
                c.equal('corrupt on both, it is an I/O error', replies.pop(at), (nbd.EIO, None))
                c.ok('its neighbours are read', replies == {x: (0, data[x:x + BLOCK]) for x in (at - BLOCK, at + BLOCK)})
                c.equal('a write of a part of it fails too', disk.request(nbd.WRITE, at, data=b'x').error, nbd.EIO)
                scrub()
                s.wait('its report', lambda: s.replica_status().get('CorruptRecords'))
                disk.write(at, block)
                c.ok('a write of the whole block replaces it', disk.read(0, len(data)) == data)


def keys_and_tls(c):
    """The cluster requires its key, tokens for writes and reads, and client certificates.  The gateway requires TLS of its clients."""
    def key(verb):
        c.equal(f'dfs key {verb}', run([o.dfs, 'key', verb], cwd=site.directory)[0], 0)

    def sets():
        return json.loads(site.ask(master.master, '/vol/sets')[1] or '{}')

    site = TlsDirectory(o.dfs)
    site.trust = site.context('tls')
    key('new')
    env = {f'WEED_HTTPS_{role}_CA': site.path('tls/ca.crt') for role in ('MASTER', 'VOLUME')}
    env |= {'WEED_CLUSTER_KEY_FILE': site.path('cluster.key'), 'WEED_JWT_SIGNING_KEY': 'a5' * 32, 'WEED_JWT_SIGNING_READ_KEY': '5a' * 32}
    env |= {f'WEED_JWT_SIGNING{use}_EXPIRES_AFTER_SECONDS': '600' for use in ('', '_READ')}
    master = Master(o.dfs, site.directory, ['-repairDelay=1s', '-growth=1', '-volumeSizeLimitMB=64'], env=env, wait=False)
    servers = [VolumeServer(o.dfs, master.full, site.directory, ['-max=50', '-minFreeSpace=0'], env, f'v{i}', wait=False) for i in range(3)]
    wait_for('the volume servers', lambda: all(site.ask(v.volume, '/readyz')[0] == 200 for v in servers) and 'Level' in sets())
    status, text = Disks(o.dfs, master.full, ['-timeout=1h']).run('create', '-size=1m', 'plain')
    c.ok('a command without TLS does not wait for its timeout', status == 1 and 'requires TLS' in text, text)
    disks = Disks(o.dfs, master.full, [f'-security={site.path("security.toml")}'], env)
    gateway = Gateway(o.dfs, master.full, [f'-tls={site.path("tls")}'], env, directory=site.directory).start()
    with BusyDisk(c, disks, gateway, tls=site.trust) as busy:
        for what, context in (('TLS', None), ('a certificate', site.context())):
            try:
                gateway.connect('busy', tls=context).close()
                c.ok(f'a client without {what} is rejected', False)
            except (nbd.Rejected, OSError):
                c.ok(f'a client without {what} is rejected', True)
        busy.write(2 * SIZE)
        disks.snapshot('busy@keys')
        for verb in ('add', 'drop'):
            key(verb)
            for daemon in (master, *servers, gateway):
                daemon.hang_up()
            busy.write(SIZE)
        servers.remove(lost := fullest(servers).kill())
        busy.wait('the repair', lambda: all(len(x['Full']) == 2 and lost.volume not in x['Full'] for x in sets().get('Sets') or [{'Full': ''}]))
        disks.remove('busy@keys')
    c.equal('all stop cleanly', [x.end() for x in (gateway, *servers, master)], [0] * 4)


run_cases(checks, [elections_are_no_errors, repair_drain_and_vacuum, corrupt_blocks, keys_and_tls], at_once=4)
checks.done()
