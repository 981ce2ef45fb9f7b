"""Events that must exclude nobody and leave the leader in place.  Each is a function that is given the Trial, and returns when it is over."""
import concurrent.futures
import contextlib
import os
import re
import signal
import time
import unittest.mock
from typing import TYPE_CHECKING

from kit import client, simulation
from kit.hosts.clients import FAILURES
from kit.keys import keys_in
from kit.partial.clients import BUCKETS, S3_TIMEOUT_S, STALL_S
from kit.partial.site import PartialNode
from kit.system import run

if TYPE_CHECKING:
    from kit.partial.trial import Trial

EVENT_S = 25
SEEK_MS, DISK_BYTES_PER_S = 10, 1 << 20
BUSY_CLIENTS, BUSY_BYTES = 15, 128 << 10
BURST_S, BURST_CLIENTS, BURST_BYTES = 30, 48, 256 << 10
MEASURED_S = 10
STEP_S = 3  # between the steps of a rotation
LEAST_MILLICPUS = 50  # the limit of docs/limits.md; with less, the handshakes of the clients alone can sustain a stall
NEIGHBOR_MS = {'quota': 100, 'slices': 10}  # the period of a quota that a node shares with them, or that of the scheduler's turns
RESTARTED_S, SETTLED_S = 40, 15  # after a restart beside them, until the rules apply, and for how long those are checked
RESTART_S = 15  # for each node, until the next may stop


def keep_busy(t: Trial, bucket: str) -> None:
    """Many clients put and get through all gateways without a pause."""
    end = time.monotonic() + EVENT_S

    def work(number: int) -> None:
        with t.site[number % len(t.site.nodes)].client(timeout=S3_TIMEOUT_S) as s3:
            while time.monotonic() < end:
                with contextlib.suppress(*FAILURES):
                    if s3.put(bucket, f'busy{number}', bytes(BUSY_BYTES)).status == 200 and s3.get(bucket, f'busy{number}').status == 200:
                        continue
                time.sleep(1)
    with concurrent.futures.ThreadPoolExecutor(BUSY_CLIENTS) as pool:
        list(pool.map(work, range(BUSY_CLIENTS)))


def overload(t: Trial) -> None:
    """Flushes take seconds.  The masters' state has a disk of its own, as the manual advises."""
    disks = [simulation.disk_at(directory) for node in t.site.nodes for directory in node.directories()]
    for disk in disks:
        disk.set_capacity(SEEK_MS, DISK_BYTES_PER_S)
    keep_busy(t, BUCKETS[0])
    for disk in disks:
        disk.set_capacity(SEEK_MS, 0)


def limit_cpu(t: Trial, factor: int) -> None:
    """To a multiple of what the busiest node needs, when its handshakes are charged for too."""
    def used_s() -> list[float]:
        return [client.metric(node.master, 'process_cpu_seconds_total') for node in t.site.nodes]
    for node in t.site.nodes:
        simulation.limit_cpu(node.pid, 1000)
    before = used_s()
    time.sleep(MEASURED_S)
    millicpus = max(LEAST_MILLICPUS, round(factor * 1000 / MEASURED_S * max(b - a for a, b in zip(before, used_s()))))
    print(f'# the limit is {millicpus / 10} % of a CPU', flush=True)
    for node in t.site.nodes:
        simulation.limit_cpu(node.pid, millicpus)
    time.sleep(6)


def add_neighbors(t: Trial, period_ms: int) -> None:
    """Real nodes under a light load need about 3 % of a core, so each gets 5 %.  Its handshakes use P-384, as some systems demand."""
    print(f'# busy neighbors take turns with the nodes every {period_ms} ms', flush=True)
    for node in t.site.nodes:
        simulation.limit_cpu(node.pid, LEAST_MILLICPUS, period_ms, simulation.P384_HANDSHAKE_US)


def check_cause(t: Trial, text: str, is_short: bool = True) -> None:
    t.c.ok('the status names the CPU, and not the network',
           ('short of CPU time' in text or not is_short) and not re.search('MTU|packets|firewall', text), text)


def upload_at_once(t: Trial) -> None:
    """Many clients upload to nodes whose CPU time is limited."""
    def upload(number: int) -> None:
        with t.site[number % len(t.site.nodes)].client(timeout=BURST_S) as s3:
            while time.time() < end:
                try:
                    s3.put(BUCKETS[number % len(BUCKETS)], f'burst{number}', content)
                except FAILURES:
                    time.sleep(0.2)
    end, content = time.time() + BURST_S, os.urandom(BURST_BYTES)
    with concurrent.futures.ThreadPoolExecutor(BURST_CLIENTS) as pool:
        uploads = pool.map(upload, range(BURST_CLIENTS))
        time.sleep(BURST_S * 2 / 3)
        text = str(t.site.health(t.leader))
        list(uploads)
    check_cause(t, text)
    t.check_recovery()


def burst(t: Trial) -> None:
    """The limit stays afterwards."""
    limit_cpu(t, int(t.variant([f'{n} times the need' for n in (2, 2, 3)]).split()[0]))
    upload_at_once(t)


def neighbors(t: Trial) -> None:
    """Other processes leave each node little more CPU time than it needs.  Then a burst comes, or all nodes crash and start again."""
    period_ms = t.neighbor_ms or t.draw('neighbors').choice(list(NEIGHBOR_MS.values()))
    if t.variant(['burst', 'restart']) == 'burst':
        add_neighbors(t, period_ms)
        time.sleep(STALL_S)
        upload_at_once(t)
        return
    t.site.enter('all nodes restart')
    for node in t.site.nodes:
        node.abort()
    for node in t.site.nodes:
        node.start()
    add_neighbors(t, period_ms)
    time.sleep(RESTARTED_S)
    lines = [line for node in t.site.nodes for line in node.log_text().splitlines()]
    t.c.equal('no log blames large packets', [x for x in lines if re.search('MTU|large (ones|packets)', x)][:3], [])
    t.leader = t.site.wait('a leader', t.site.leader_now)
    t.term = t.term_now()
    t.judge_from_now()
    time.sleep(SETTLED_S)
    check_cause(t, str(t.site.health(t.leader)), is_short=False)
    t.c.equal(f'all clients work from {RESTARTED_S} s after the restart',
              [str(x) for x in t.all_clients() if x.stalls(t.began, time.time()) or not x.has_worked_since(t.began)], [])


def tenant(t: Trial) -> None:
    with t.victim.client() as s3:
        s3.create_bucket('busy')
    t.site.must('s3', 'bucket', 'busy', t.variant(['-rate=256k', '-quota=1']))
    keep_busy(t, 'busy')


def slow_link(t: Trial) -> None:
    """The victim is at another site."""
    delay_ms, mbit = (int(x) for x in t.variant(['20 ms, 4 Mbit/s', '80 ms, 20 Mbit/s']).split()[::2])
    for peer in t.healthy:
        t.site.network.delay(t.victim, peer, delay_ms)
        t.site.network.delay(peer, t.victim, delay_ms)
        t.site.network.limit([t.victim, peer], mbit)
    time.sleep(EVENT_S)


def light_loss(t: Trial) -> None:
    simulation.drop_around(t.victim.host, 5)
    time.sleep(EVENT_S)


def pause(t: Trial) -> None:
    seconds = int(t.variant(['3 s', '8 s', '20 s']).split()[0])
    for node in t.site.nodes:
        node.freeze()
    time.sleep(seconds)
    for node in t.site.nodes:
        node.thaw()


def key_rotation(t: Trial) -> None:
    """As in docs/security.md."""
    directory = os.environ['WEED_CONFIG_DIR']
    for verb in 'add', 'drop':
        status, output = run([t.site.dfs, 'key', verb], cwd=directory)
        assert status == 0, output
        for process in *t.site.nodes, t.guest.gateway, *t.site.nbd_gateways.values():
            process.p.send_signal(signal.SIGHUP)
            time.sleep(STEP_S)
    t.cleanup.enter_context(unittest.mock.patch.object(client, 'cluster_key', keys_in(os.path.join(directory, 'cluster.key'))[0]))


def certificate_rotation(t: Trial) -> None:
    """The servers notice the new files by themselves."""
    with open(path := os.path.join(os.environ['WEED_CONFIG_DIR'], 'tls/node.crt')) as f:
        old = f.read()
    status, output = run([t.site.dfs, 'cert', ','.join(x.host for x in t.site.nodes + t.site.extras)], cwd=os.environ['WEED_CONFIG_DIR'])
    with open(path) as f:
        assert status == 0 and f.read() != old, output
    time.sleep(EVENT_S)


def rolling_restart(t: Trial) -> None:
    """The leader is the last, and only its own restart may end its term."""
    def may_stop(node: PartialNode) -> bool:
        return t.site.run('ok-to-stop', node.host)[0] == 0 or bool(time.sleep(2))
    began = time.monotonic()
    for node in sorted(t.site.nodes, key=lambda x: x is t.leader):
        t.site.wait(f'the turn of {node}', lambda node=node: may_stop(node))
        if node is t.leader:
            t.check_leader()
            t.leader = None
        t.site.note(f'{node} restarts')
        t.c.equal(f'{node} stops cleanly', node.end(), 0)
        node.start().wait_loaded()
    t.site.await_health()
    took_s = (time.monotonic() - began) / len(t.site.nodes)
    t.c.ok(f'a node takes at most {RESTART_S} s ({took_s:.1f} s)', took_s <= RESTART_S)


HARMLESS = {x.__name__: x for x in (overload, burst, neighbors, tenant, slow_link, light_loss, pause, key_rotation,
                                    certificate_rotation, rolling_restart)}
