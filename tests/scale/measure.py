#!/usr/bin/env python3
"""What masters need for a fleet of volume servers, against the targets; prints a Markdown table.  Run nothing else meanwhile."""
import argparse
import glob
import os
import subprocess
import sys
import threading
import time

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path += [TESTS, os.path.join(TESTS, 'bench')]

from kit.client import ask  # noqa: E402
from kit.cluster import Cluster  # noqa: E402
from report import Row  # noqa: E402
from scale.remote import Fleet  # noqa: E402

MEMORY_MB = {(1000, 1000): 300, (5000, 200): 400}  # the target, by servers and volumes of each
ASSIGNS_PER_S = 5000
PULSE_S = 5


def cpu_s(node):
    total = 0
    for path in glob.glob(f'/proc/{node.pid}/task/*/schedstat'):
        with open(path) as f:
            total += int(f.read().split()[0])
    return total / 1e9


def peak_mb(group, choose=max):
    return choose(n.rss_mb() for n in group.awake()) * 2**20 / 1e6


def until_served(group, fleet):
    fleet.wait_known()
    group.wait('an id', lambda: 'fid' in group.awake()[0].assign())


def until_quiet(group):
    """A leader creates sets, or looks at all of them, for a while after it serves."""
    group.wait('the sets', lambda: group.leader().status().get('Copies', {}).get('Settled'))


def cold_start(group, fleet):
    for n in group.nodes:
        n.kill()
    time.sleep(1)  # until the servers dial at their slowest
    late, began = fleet()['late_answers'], time.monotonic()
    until_served(group.start(), fleet)
    return Row('cold start of all masters, until each knows every volume and assigns succeed', 10, time.monotonic() - began, unit=' s',
               detail=f'{max(map(cpu_s, group.nodes)):.1f} s of CPU per master; '
                      f"{fleet()['late_answers'] - late} heartbeat streams timed out")


def at_rest(group, fleet, seconds):
    until_quiet(group)
    before, lists = {n: cpu_s(n) for n in group.nodes}, fleet()['full_lists']
    time.sleep(seconds)
    return Row('idle CPU of the busiest master', 0.1, max(cpu_s(n) - s for n, s in before.items()) / seconds, unit=' core', digits=3,
               detail=f"{fleet()['full_lists'] - lists:,} full volume lists in {seconds} s")


def assigns(group, fleet, seconds, what='', query=''):
    leader, count = group.leader(), ASSIGNS_PER_S * seconds
    before, made = cpu_s(leader), fleet()['made']
    s = fleet.load(leader, ASSIGNS_PER_S, count, query)
    if s['refused'] or s['misled']:
        raise RuntimeError(f'assigns have failed: {s}')
    return Row(f'p99 latency of assigns at {ASSIGNS_PER_S:,}/s{what}', 5, s['p99_ms'], unit=' ms',
               detail=f"p50 {s['p50_ms']:.2f}, max {s['max_ms']:.0f} ms; {(cpu_s(leader) - before) / seconds:.2f} core; "
                      f"{s['made'] - made} volumes created")


def listed(group, *words):
    """Runs a `dfs ... ls`.  Returns the seconds until its first output and until its end, its lines, and its peak memory in MB."""
    began, lines, peak_kb = time.monotonic(), 0, 0
    with subprocess.Popen([group.dfs, *words, '-master=' + group.masters], stdout=subprocess.PIPE, bufsize=0) as p:
        first = None
        while data := p.stdout.read(1 << 20):
            first, lines = first or time.monotonic(), lines + data.count(b'\n')
            with open(f'/proc/{p.pid}/status') as f:  # getrusage() would include this process, from before the exec
                peak_kb = max([peak_kb, *(int(x.split()[1]) for x in f if x.startswith('VmHWM'))])
    if p.returncode != 0:
        raise RuntimeError(f'dfs {words} has ended with {p.returncode}')
    return (first or time.monotonic()) - began, time.monotonic() - began, lines, peak_kb * 1024 / 1e6


def lists(group, fleet):
    leader = group.leader()
    for command in 'volume ls', 'volume ls -json', 'volume ls -state unavailable', 'node ls', 'collection ls':
        before = cpu_s(leader)
        first, total, lines, mb = listed(group, *command.split())
        yield Row(f'`dfs {command}`', 10, total, unit=' s',
                  detail=f'{lines:,} lines, the first after {first * 1000:.0f} ms; {cpu_s(leader) - before:.2f} s of CPU on the leader'
                  + f'; {mb:.0f} MB' * (mb > 0))
    done = threading.Event()

    def keep_listing():
        while not done.is_set():
            listed(group, 'volume', 'ls', '-json')
    thread = threading.Thread(target=keep_listing)
    thread.start()
    try:
        yield assigns(group, fleet, PULSE_S, ', during `dfs volume ls`')
    finally:
        done.set()
        thread.join()


def long_responses(group, fleet):
    """What grows with the number of volumes, by the leader's CPU time."""
    leader = group.leader()
    for path in ('/metrics', '/', '/dir/status', '/vol/status?rack=rack1', '/vol/status', '/vol/grow?collection=many&count=100'):
        before = cpu_s(leader)
        status, _, body = ask(leader.master, path)
        yield Row(f'CPU for `{path}`', None, (cpu_s(leader) - before) * 1000, unit=' ms', digits=1,
                  detail=f'status {status}, {len(body):,} bytes')
    before, replicas = cpu_s(leader), fleet.subscribe(leader)['copies']
    group.wait('the whole map', lambda: fleet.heard() >= replicas)
    yield Row('CPU for a new subscriber', None, (cpu_s(leader) - before) * 1000, unit=' ms', digits=1)
    before, size = cpu_s(leader), fleet('list', group.nodes.index(leader))['list_bytes']
    yield Row('CPU for `VolumeList`', None, (cpu_s(leader) - before) * 1000, unit=' ms', digits=1,
              detail=f'{size:,} bytes; memory rose to {peak_mb(group):.0f} MB')
    if len(group.nodes) > 1:
        began = time.monotonic()
        leader.kill()
        group.wait('an id', lambda: 'fid' in group.awake()[0].assign())
        yield Row('failover after the leader is killed', None, time.monotonic() - began, unit=' s')


def fleet_rows(build, servers, volumes, masters=3, seconds=2 * PULSE_S, more=False, **fleet_options):
    build = os.path.abspath(build)
    # The simulated servers have no key, and would count as SeaweedFS's.
    with Cluster(os.path.join(build, 'dfs'), masters, env={'DFS_MASTER_GENERATEKEY': 'false'}).start() as group:
        group.leader()
        with Fleet(build, group, servers, volumes, **fleet_options) as fleet:
            until_served(group, fleet)
            group.wait('servers that belong to the cluster', lambda: fleet()['members'] == servers)
            until_quiet(group)
            first_mb, first_follower_mb = peak_mb(group), peak_mb(group, min)
            out = [cold_start(group, fleet), at_rest(group, fleet, seconds), assigns(group, fleet, seconds)]
            if more:
                out.append(assigns(group, fleet, PULSE_S, ', one data center', 'dataCenter=dc1'))
                group.wait('a first volume', lambda: 'fid' in group.leader().assign('collection=new'))
                out.append(assigns(group, fleet, PULSE_S, ', a collection that grows', 'collection=new'))
            floor = f'floor {max(first_follower_mb, peak_mb(group, min)):.0f} MB: a follower, which has no probes and plans no repairs'
            out.append(Row('peak memory of a master', MEMORY_MB.get((servers, volumes)), max(first_mb, peak_mb(group)), unit=' MB',
                           digits=0, detail=f'{masters} masters; {floor}' if masters > 1 else 'one master'))
            if more:
                out += [*lists(group, fleet), *long_responses(group, fleet)]
    for row in out:
        row.what = f'{servers:,} x {volumes:,}: {row.what}'
    return out


def rows(build, quick=False):
    """Those that have targets, for tests/bench."""
    if quick:
        return fleet_rows(build, 1000, 1000, seconds=PULSE_S)
    return [row for i, size in enumerate(MEMORY_MB) for row in fleet_rows(build, *size, seconds=PULSE_S, more=i == 0)]


def main():
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('--build', default='build/release')
    a.add_argument('--fleet', nargs=2, type=int, action='append', metavar=('SERVERS', 'VOLUMES'))
    a.add_argument('--masters', type=int, default=3)
    a.add_argument('--copies', type=int, default=1, help='of each volume, in one rack')
    a.add_argument('--full-lists', action='store_true', help='each pulse, as servers of SeaweedFS send them')
    o = a.parse_args()
    print('| measurement | target | result | | details |\n| --- | --- | --- | --- | --- |')
    for size in o.fleet or MEMORY_MB:
        for row in fleet_rows(o.build, *size, o.masters, more=True, replicas=o.copies, full_lists=o.full_lists):
            print(row.cells(), flush=True)


if __name__ == '__main__':
    main()
