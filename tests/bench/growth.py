#!/usr/bin/env python3
"""Measures rebuilds, drains and balancing in the simulation, whose modelled disks are the limit.  It needs root."""
import argparse
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.repair.growth import KIB, MIB, GrowingCluster
from kit.system import ROOT

DISK_BYTES_PER_S = 2 * MIB
VOLUME_BYTES = MIB
VOLUMES_PER_NODE = 100
REPLICAS = 3
LONGEST_S = 3600
# A rebuild begins only when it is measured.
ON_REQUEST = ['-repairDelay=1h']


def limit_disks(s):
    for node in s.servers():
        for drive in node.drives:
            drive.set_capacity(0, DISK_BYTES_PER_S)


def fullest(s):
    stored = s.stored()
    return max(stored, key=stored.get)


def rebuild_rate(s, lost):
    """Bytes per second, from `dfs cluster repair -now` until no volume is under-replicated."""
    size, volumes = s.stored()[lost], len(lost.dats())
    lost.kill()
    s.wait('the loss to be counted', lambda: s.replica_status().get('Lacking') == volumes)
    limit_disks(s)
    began = time.monotonic()
    s.command('repair', '-now')
    s.wait('the rebuild', lambda: time.sleep(0.1) or s.replica_status().get('Lacking') == 0, LONGEST_S)
    return size / (time.monotonic() - began)


def drain_rates(s, leaving):
    """Bytes per second until the last replica is copied, and until the last one is verified and retired."""
    size = s.stored()[leaving]
    limit_disks(s)
    began = copied = time.monotonic()
    s.wait('the start', lambda: s.tool('volume', 'drain', leaving.volume, '-wait=false')[0] == 0)

    def is_empty():
        nonlocal copied
        was_copying = s.replica_status().get('Filling')
        time.sleep(0.1)
        if was_copying:
            copied = time.monotonic()
        return not leaving.dats()
    s.wait('the drain', is_empty, LONGEST_S)
    return size / (copied - began), size / (time.monotonic() - began)


def twelve_nodes(dfs):
    """Each byte is read from one disk and written to another.  A rebuild has 11 disks for that, and a drain 12."""
    with GrowingCluster(dfs, master_options=ON_REQUEST) as s:
        s.grow(12)
        s.tool('balance', '-auto=off')
        s.fill([VOLUME_BYTES] * (12 * VOLUMES_PER_NODE // REPLICAS))
        rebuilt = rebuild_rate(s, fullest(s)) / (11 * DISK_BYTES_PER_S / 2)
        s.grow(1)
        s.converge()
        return [rebuilt, *(rate / (12 * DISK_BYTES_PER_S / 2) for rate in drain_rates(s, fullest(s)))]


def twelve_disks(dfs):
    """The 12 disks of the new node only write, and the 24 others only read."""
    with GrowingCluster(dfs, master_options=ON_REQUEST) as s:
        lost = s.grow(3, disks=12)[0]
        s.tool('balance', '-auto=off')
        s.fill([VOLUME_BYTES] * 2 * VOLUMES_PER_NODE)
        s.grow(1, disks=12)
        return [rebuild_rate(s, lost) / (12 * DISK_BYTES_PER_S)]


def growth(dfs):
    """The least that must move is what the old nodes have above the mean."""
    with GrowingCluster(dfs) as s:
        s.grow(3)
        rng = random.Random(1)
        s.fill([rng.randint(128 * KIB, 640 * KIB) for _ in range(9 * VOLUMES_PER_NODE // REPLICAS)])
        least, before = sum(s.stored().values()) * 6 / 9, s.received_bytes()
        s.grow(6)
        limit_disks(s)
        if 'Automatic balancing is on' not in s.tool('balance')[1]:  # release 0.5.0
            time.sleep(5)
            s.tool('balance', '-apply', '-wait')
        s.wait('the first move', lambda: time.sleep(1) or s.backfills() > 0, LONGEST_S)
        s.wait('the end', lambda: time.sleep(1) or s.replica_status().get('Settled'), LONGEST_S)
        time.sleep(60)  # whatever else would move counts too
        return [s.fullest_over_mean(), (s.received_bytes() - before) / least]


# Each row has its name and its target, which is a minimum if it is below 1.
MEASUREMENTS = {
    twelve_nodes: [('rebuild on 12 nodes, share of the bound', 0.7),
                   ('drain on 12 nodes until all is copied, share of the bound', 0.7),
                   ('the same with the final check and retirement, which take some seconds at any size', None)],
    twelve_disks: [('rebuild onto a node with 12 disks, share of the bound', 0.7)],
    growth: [('fullest node over the mean after growing from 3 to 9', 1.1), ('bytes moved over the minimum', 1.1)],
}
HEAD = f"""## Rebuilds, drains and balancing

These figures come from the simulation, so they do not depend on the machine. Each modelled disk reads and writes
{DISK_BYTES_PER_S // MIB} MiB/s in all, without seeks, and the links are not limited. The bound is reached if no disk that can take part is ever
idle. Each node has at least {VOLUMES_PER_NODE} volumes of up to {VOLUME_BYTES // MIB} MiB on average, with replication 002, and no client runs.

| | measured | target |
| --- | --- | --- |"""


def row(name, target, figure):
    if target is None:
        return f'| {name} | {figure:.2f} | |'
    is_met = figure >= target if target < 1 else figure <= target
    shown = f'{figure:.2f}' if is_met else f'**{figure:.2f}** (missed)'
    return f'| {name} | {shown} | {"at least" if target < 1 else "at most"} {target} |'


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--build', default=os.path.join(ROOT, 'build/release'), help='the directory that has dfs')
    parser.add_argument('--dfs', help='another program to measure')
    parser.add_argument('--page', help='a Markdown file to which the section is appended')
    parser.add_argument('--only', choices=[measure.__name__ for measure in MEASUREMENTS])
    o = parser.parse_args()
    os.environ.setdefault('DFS_TEST_VERIFY', '0')
    os.environ.setdefault('DFS_TEST_ROTATIONAL', '0')
    simulation.enter()
    if not simulation.may_mount():
        sys.exit('growth.py needs root, to mount the disks')
    dfs, lines = os.path.abspath(o.dfs or os.path.join(o.build, 'dfs')), [HEAD]
    print(HEAD)
    for measure, rows in MEASUREMENTS.items():
        if o.only not in (None, measure.__name__):
            continue
        for (name, target), figure in zip(rows, measure(dfs)):
            lines.append(row(name, target, figure))
            print(lines[-1])
    if o.page:
        with open(o.page, 'a', encoding='utf-8') as page:
            page.write('\n' + '\n'.join(lines) + '\n')
    simulation.control.sim_end_schedule()


if __name__ == '__main__':
    main()
