#!/usr/bin/env python3
"""A relay leaves a gateway that half works within a minute, and stays with one whose disk would wait anywhere.  The timers have their
default values.  nemesis/test_partial_failures.py has the gateway of an excluded node.
tier: slow
sim: yes"""
import contextlib
import os
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, simulation
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.nbd import Disks, Gateway
from kit.network import Simulated
from kit.security.machines import give_key
from kit.system import run
from kit.vdisk.relay import Relay
from kit.wait import eventually

FAILOVER_S, STATUS_S = 60, 25
OPTIONS = ['-whiteList=0.0.0.0/0', '-loops=2']
BYTES, HOLE = 64 << 10, 32 << 20


class Attached(contextlib.ExitStack):
    """A master, two volume servers, three gateways and a relay, each on a host of its own.  The guest has written through the gateway a."""

    def __init__(self, gateways='abc', can_fill=False):
        super().__init__()
        self.network, self.cluster = self.enter_context(Simulated()), self.enter_context(ReplicaCluster(o.dfs, masters=0, servers=0))
        self.master = self.placed(self.cluster.add(self.network.new_host()))
        self.servers = [self.placed(self.cluster.add_server('r1', self.network.new_host())) for _ in range(2)]
        for server in self.servers if can_fill else []:
            simulation.disk_at(server.data)
        give_key([self.master], self.servers)  # they would both copy the master's dfs.key, and the status would report them as clones
        self.disks = Disks(o.dfs, self.cluster.up().masters)
        self.disks.must('create', 'vm', '-size=64m', '-replication=001')
        self.gateways = [self.enter_context(self.placed(Gateway(o.dfs, self.cluster.masters, OPTIONS, name=x,
                                                                host=self.network.new_host())).start()) for x in gateways]
        self.a = self.gateways[0]
        self.relay = self.enter_context(self.placed(Relay(o.dfs, 'vm', self.gateways, host=self.network.new_host()))).start()
        self.guest, self.writes = self.enter_context(self.relay.connect(timeout=300)), 0
        self.guest.write(0, self.content(0))
        self.cluster.wait('a green status', lambda: self.status()[0] == 0, explain=self.status)

    def placed(self, process):
        self.network.connect(process)
        return process

    def content(self, number):
        return bytes([1 + number]) * BYTES

    def status(self):
        return run([o.dfs, 'status', f'-master={self.cluster.masters}'])

    def used(self):
        """The names of the gateways to which the relay has connected, in that order."""
        names = {x.label: name for name, x in zip('abc', self.gateways)}
        return ''.join(names[x] for x in re.findall(r'uses the gateway (\S+)', self.relay.log_text()))

    def submit(self, command=nbd.WRITE):
        if command == nbd.READ:
            return self.guest.submit(nbd.READ, 0, BYTES)
        self.writes += 1
        return self.guest.submit(nbd.WRITE, self.writes * BYTES, data=self.content(self.writes))

    def completes(self, cookie, seconds, keeps_reading=False):
        """With `keeps_reading`, the guest reads a hole each second, which needs no volume server."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            while self.guest.has_input(0.5):
                reply = self.guest.reply()
                assert reply.error == 0, f'a request failed with error {reply.error}'
                if reply.cookie == cookie:
                    return True
            if keeps_reading:
                self.guest.submit(nbd.READ, HOLE, 512)
                time.sleep(0.5)
        return False

    def has_all_data(self):
        self.guest.close()
        self.guest = self.enter_context(self.relay.connect(timeout=300))
        return all(self.guest.read(n * BYTES, BYTES) == self.content(n) for n in range(self.writes + 1))

    def cut_from_servers(self, gateway):
        for server in self.servers:
            self.network.cut(gateway, server)


def cannot_store(s):
    s.cut_from_servers(s.a)


def loses_large_packets(s):
    simulation.limit_packet_size(None, s.a.host, 300)


def is_frozen(s):
    s.a.freeze()


def has_a_stuck_loop(s):
    """Its first loop still greets."""
    s.enter_context(simulation.stopped_thread(s.a.pid, 'dfs-nbd-1'))


def gets_no_large_request(s):
    simulation.limit_packet_size(s.relay.host, s.a.host)


def sends_no_large_reply(s):
    simulation.limit_packet_size(s.a.host, s.relay.host)
    return nbd.READ


FAULTS = {x.__name__: x for x in (cannot_store, loses_large_packets, is_frozen, has_a_stuck_loop, gets_no_large_request, sends_no_large_reply)}


def the_relay_leaves_a_gateway_that(c, fault):
    with Attached() as s:
        cookie = s.submit(FAULTS[fault](s) or nbd.WRITE)
        is_done = s.completes(cookie, STATUS_S, keeps_reading=fault == 'cannot_store')
        c.ok('the status is not green while the disk is stalled', is_done or s.status()[0] == 1, s.status())
        c.ok('it goes on within a minute', is_done or s.completes(cookie, FAILOVER_S - STATUS_S), s.relay.describe())
        c.ok('with all data', s.has_all_data())
        c.ok('through one other gateway', eventually(lambda: s.used() in ('ab', 'ac')), s.relay.describe())
        c.ok('and the status is green again', eventually(lambda: s.status()[0] == 0), s.status())


def a_gateway_hears_no_renewal(c):
    """It works until its lease ends, while its renewals still arrive."""
    with Attached() as s:
        simulation.limit_packet_size(s.master.host, s.a.host, 300)
        began = time.monotonic()
        while s.used() == 'a' and s.completes(s.submit(), began + FAILOVER_S - time.monotonic()):
            time.sleep(1)
        c.ok('the relay has moved a minute after the fault began', s.used() in ('ab', 'ac'), s.relay.describe())
        c.ok('with all data', s.has_all_data())


def the_next_gateway_fails_too(c):
    with Attached() as s:
        simulation.limit_packet_size(s.relay.host, s.a.host)
        s.cut_from_servers(s.gateways[1])
        c.ok('the disk goes on within a minute', s.completes(s.submit(), FAILOVER_S), s.relay.describe())
        c.equal('through the third', (s.used(), s.has_all_data()), ('ac', True))


def no_other_gateway_runs(c, gateways):
    with Attached(gateways) as s:
        for other in s.gateways[1:]:
            other.kill()
        gets_no_large_request(s)
        cookie, statuses = s.submit(), []
        while len(statuses) < 4 and not s.completes(cookie, STATUS_S):
            statuses.append(s.status())
        c.equal('the disk waits without an error, and the status is not green', [x[0] for x in statuses], [1] * 4)
        c.ok('it names the cause', 'lost large packets' in statuses[-1][1], statuses[-1])
        s.network.heal()
        c.ok('the disk goes on when the fault ends', s.completes(cookie, FAILOVER_S) and s.has_all_data())
        c.ok('and the status is green again', eventually(lambda: s.status()[0] == 0), s.status())


def the_masters_are_down(c):
    """The gateway that the relay has left must get the time to release the disk."""
    with Attached() as s:
        s.master.freeze()
        time.sleep(35)
        cookie = s.submit()
        time.sleep(25)
        s.master.thaw()
        c.ok('the disk goes on without waiting for a lease', s.completes(cookie, 15) and s.has_all_data(), s.relay.describe())


def its_limit(s):
    s.disks.must('set', 'vm', '-rate=1k')
    time.sleep(3)
    return lambda: s.disks.must('set', 'vm', '-rate=0')


def space(s):
    faults = s.enter_context(contextlib.ExitStack())
    for server in s.servers:
        faults.enter_context(simulation.disk_at(server.data).fault('full'))
    return faults.close


def a_second_server(s):
    s.servers[1].end()
    return s.servers[1].start


CAUSES = {x.__name__: x for x in (its_limit, space, a_second_server)}


def a_disk_stays_while_it_waits_for(c, cause):
    with Attached(can_fill=cause == 'space') as s:
        end = CAUSES[cause](s)
        cookie = [s.submit() for _ in range(3)][-1]
        c.ok('it waits', not s.completes(cookie, FAILOVER_S + 10))
        end()
        c.ok('and then goes on', s.completes(cookie, FAILOVER_S) and s.has_all_data())
        c.equal('at the same gateway', set(s.used()), {'a'})


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('it needs the network and the clock of the simulation')
run_cases(checks, [*((the_relay_leaves_a_gateway_that, x) for x in FAULTS),
                   a_gateway_hears_no_renewal, the_next_gateway_fails_too, (no_other_gateway_runs, 'a'), (no_other_gateway_runs, 'ab'),
                   the_masters_are_down, *((a_disk_stays_while_it_waits_for, x) for x in CAUSES)])
checks.done()
