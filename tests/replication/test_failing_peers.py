#!/usr/bin/env python3
"""A volume server that responds to small probes but cannot store writes is excluded for as long as its fault lasts.
sim: yes"""
import contextlib
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.keys import write_private
from kit.machines import make_machines
from kit.network import make_network
from kit.system import preload, run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('its faults exist only in the simulation')
KEY, WRONG_KEY = 'ab' * 32, 'ab' * 31 + 'aa'
RECOVERY_S, HOLD_S, RETURN_S = 12, 12, 4


class Trial:
    def __init__(self, s, machines):
        self.s, self.machines, self.victim, self.healthy = s, machines, s.volume_nodes[0], s.volume_nodes[1]
        self.fid = s.up().requires('majority').put(b'old', '002')
        s.converge()

    def writes(self):
        return self.healthy.write(self.fid + '?fsync=true', os.urandom(20000), timeout=10) in (201, 204)

    def is_in_sync(self):
        return self.victim in self.s.full(volume_of(self.fid))

    def status(self):
        return ' '.join(run([o.dfs, 'status', '-master=' + self.s.masters])[1].split())

    def is_excluded(self):
        return 'excluded' in self.status()


@contextlib.contextmanager
def trial(victim_program=None, victim_env=()):
    with make_machines(network) as machines, ReplicaCluster(o.dfs, 0, 0, ['-minReplicas=majority']) as s:
        machines.populate(s, 1, ['r1'] * 3)
        for node in s.nodes + s.volume_nodes:
            node.keys = temp_dir()
            write_private(node.keys + '/cluster.key', KEY + '\n')
            write_private(node.keys + '/security.toml', f'[cluster]\nkey_file = "{node.keys}/cluster.key"\n')
            node.options = [*node.options, f'-security={node.keys}/security.toml']
        victim = s.volume_nodes[0]
        victim.dfs, victim.env = victim_program or o.dfs, {**victim.env, **dict(victim_env)}
        yield Trial(s, machines)


@contextlib.contextmanager
def wrong_key(t):
    def install(key):
        write_private(t.victim.keys + '/cluster.key', key + '\n')
        t.victim.hang_up()
    install(WRONG_KEY)
    time.sleep(0.5)
    yield
    install(KEY)


@contextlib.contextmanager
def small_packets(t):
    for peer in t.s.volume_nodes[1:]:
        simulation.limit_packet_size(peer.host, t.victim.host)
    yield
    network.heal()


def stopped(name):
    return lambda t: simulation.stopped_thread(t.victim.pid, name)


def check_exclusion(c, t, fault, evidence, return_s=RETURN_S, state='excluded'):
    with fault(t):
        began = time.monotonic()
        t.s.wait('a write without the victim', lambda: t.writes() and not t.is_in_sync(), 60)
        c.ok('writes go on in time', time.monotonic() - began < RECOVERY_S, time.monotonic() - began)
        c.ok('the status gives the reason', evidence in t.status(), t.status())
        c.ok('the victim stays excluded although it gets no writes', t.s.holds(lambda: state in t.status() and not t.is_in_sync(), HOLD_S))
    ended = time.monotonic()
    t.s.wait('its return', lambda: t.s.sets()[volume_of(t.fid)]['Filling'] or t.is_in_sync(), 60)
    c.ok('it returns soon after the fault', time.monotonic() - ended < return_s, time.monotonic() - ended)
    t.s.wait('its backfill', t.is_in_sync, RECOVERY_S)  # a connection that has lost packets first waits for TCP's next retransmission


def a_wrong_key(c):
    """Its heartbeats cannot arrive, because they are encrypted with that key."""
    with trial() as t:
        check_exclusion(c, t, wrong_key, 'another cluster key', state='is down')


def a_wrong_key_is_found_without_writes(c):
    with trial() as t, wrong_key(t):
        c.ok('the status names the key', eventually(lambda: 'another cluster key' in t.status(), RECOVERY_S), t.status())


def large_packets_are_lost(c):
    with trial() as t:
        check_exclusion(c, t, small_packets, 'packets')


def a_restart_does_not_hide_lost_packets(c):
    with trial() as t, small_packets(t):
        t.victim.end()
        t.s.wait('a write without the victim', t.writes)
        time.sleep(1)  # for which its peers find it stopped
        t.victim.start()
        t.s.wait('the evidence', lambda: 'packets' in t.status(), RECOVERY_S)
        c.ok('it was not taken back meanwhile', not t.is_in_sync())


def a_thread_stops(c, name):
    with trial() as t:
        check_exclusion(c, t, stopped(name), f'its thread {name} has stopped')


def the_main_thread_stops(c):
    """Connections that are open go on working, so the writes would not show it."""
    with trial() as t, stopped('dfs')(t):
        t.s.wait('the evidence', lambda: 'its thread dfs-main has stopped' in t.status(), RECOVERY_S)
        c.ok('writes go on', t.writes())


def a_hanging_disk_is_no_stopped_thread(c):
    with trial() as t, t.machines.flushes(t.victim, 'hanging'):
        t.s.wait('a write', lambda: t.healthy.write(t.fid + '?fsync=true', os.urandom(8)) in (201, 204) and not t.is_in_sync())
        c.ok('no thread is blamed', t.s.holds(lambda: 'has stopped' not in t.victim.log_text(), 10))


def a_pause_blames_no_thread(c):
    with trial() as t:
        t.victim.freeze()
        time.sleep(10)
        t.victim.thaw()
        t.s.wait('a write', t.writes)
        c.ok('no thread is blamed', 'has stopped' not in t.victim.log_text())


def a_node_lacks(c, what):
    def fault(t):
        return simulation.no_memory(t.victim.pid, 1 << 17) if what == 'memory' else simulation.no_descriptors(t.victim.pid)

    with trial(victim_env={'LD_PRELOAD': preload('no_memory')} if what == 'memory' else {}) as t:
        with fault(t):
            t.s.wait('the evidence', lambda: f'it has run out of {what}' in t.status(), RECOVERY_S)
            c.ok('writes go on', t.writes())
        t.s.wait('the end of the exclusion', lambda: not t.is_excluded(), RETURN_S)


with make_network() as network:
    run_cases(checks, [a_wrong_key, a_wrong_key_is_found_without_writes, large_packets_are_lost, a_restart_does_not_hide_lost_packets,
                       *((a_thread_stops, x) for x in ('dfs-writer-0', 'syncer')), the_main_thread_stops,
                       a_hanging_disk_is_no_stopped_thread, a_pause_blames_no_thread,
                       *((a_node_lacks, x) for x in ('memory', 'file descriptors'))])
checks.done()
