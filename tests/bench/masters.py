#!/usr/bin/env python3
"""Measures leader failover, a single master, and masters with thousands of simulated volume servers."""
import argparse
import os
import random
import re
import signal
import statistics
import subprocess
import time

import report
from report import Row
from servers import ROOT, Running
from kit.benchmark import Benchmark
from kit.checker import WRITTEN
from kit.cluster import Cluster
from kit.observer import Observer
from kit.wait import PATIENCE_S
from scale import measure as fleet

AGAIN_S = 0.002


def until(test):
    """As wait_for(), for a stopwatch."""
    end = time.monotonic() + PATIENCE_S
    while not test():
        if time.monotonic() > end:
            raise RuntimeError('no id came')
        time.sleep(AGAIN_S)


def spread(values, unit, digits=2):
    return f'{statistics.median(values):.{digits}f} {unit} ({min(values):.{digits}f} .. {max(values):.{digits}f})'


def takeover_s(w, sent):
    """From the signal until another node leads, has handed out an id, and that is written to."""
    leader = w.g.start().settled()
    time.sleep(random.uniform(0.3, 0.6))  # anywhere between two heartbeats
    others, began = w.g.others(leader), time.monotonic()
    leader.p.send_signal(sent)
    until(lambda: any(n.status().get('IsLeader') for n in others))
    until(lambda: 'fid' in (a := w.assign(others[0])) and w.put(a) in WRITTEN)
    took = time.monotonic() - began
    leader.p.send_signal(signal.SIGCONT)
    leader.end()
    return took


def takeover_rows(dfs, rounds):
    with Cluster(dfs, 3, 'server').start() as g, Observer(g) as w:
        g.settled()
        w.use()
        killed, stopped = ([takeover_s(w, sent) for _ in range(rounds)] for sent in (signal.SIGKILL, signal.SIGTERM))
    with Cluster(dfs, 3).start() as g, Observer(g) as w:
        g.volume_server()
        w.use()
        silent = [takeover_s(w, signal.SIGSTOP) for _ in range(rounds // 2)]
    return [Row(f'failover after the leader of three `dfs server` nodes is killed, median of {rounds}', 1,
                statistics.median(killed), unit=' s', detail=spread(killed, 's')),
            Row('the same, maximum', 2, max(killed), unit=' s'),
            Row('failover after a clean stop, maximum', 0.3, max(stopped), unit=' s', detail=spread(stopped, 's', 3), digits=3),
            Row('failover after a `dfs master` hangs with its connections open, median', None, statistics.median(silent),
                unit=' s', detail=spread(silent, 's'))]


def benchmark_row(dfs, kind):
    with Cluster(dfs, 3, kind).start() as g:
        if kind == 'master':
            g.volume_server()
        g.settled()
        benchmark = Benchmark(g)
        for _ in range(3):
            g.leader().kill()
            g.leader()
            benchmark.goes_on()
            g.start().settled()
        written, read = benchmark.finish()
    return Row(f'failed requests of `dfs benchmark` while the `dfs {kind}` leader is killed three times', 0, written[1] + read[1],
               digits=0, detail=f'{written[0]:,} written, {read[0]:,} verified')


def assign_us(node):
    """CPU time of that process for each assign that it is asked for during a second."""
    server = Running('dfs', node, node.master)
    before = server.cpu_s()
    text = subprocess.run(['wrk', '-t1', '-c16', '-d1s', f'http://{node.master}/dir/assign?dataSize=1'], capture_output=True, text=True,
                          check=True).stdout
    if 'Non-2xx' in text or 'Socket errors' in text:
        raise RuntimeError('wrk: ' + text)
    return (server.cpu_s() - before) * 1e6 / int(re.search(r'(\d+) requests in', text).group(1))


def single(dfs):
    """(seconds from the start of `dfs server` in an empty directory to the first id, MiB of `dfs master`, its us an assign)."""
    with Cluster(dfs, 1, 'server').start() as g:
        until(lambda: 'fid' in g[0].assign())
        first_s = time.monotonic() - g[0].started
    with Cluster(dfs, 1).start() as g:
        master = g.leader()
        g.volume_server()
        until(lambda: 'fid' in master.assign())
        us = assign_us(master)
        return first_s, master.rss_mb(), us


def single_rows(dfs, rounds):
    first, memory, cpu = zip(*(single(dfs) for _ in range(rounds)))
    return [Row('single master: time from start to the first assign', 0.2, statistics.median(first), unit=' s', digits=3,
                detail=spread(first, 's', 3)),
            Row('single master: memory (RSS)', None, statistics.median(memory), unit=' MiB', digits=1, detail=spread(memory, 'MiB', 1)),
            Row('single master: CPU per assign', None, statistics.median(cpu), unit=' us', detail=spread(cpu, 'us'))]


def ratio_row(what, target, a, b, unit='us'):
    return Row(what, target, statistics.median(x / y for x, y in zip(a, b)), detail=f"{spread(a, unit)} : {spread(b, unit)}")


def follower_row(dfs, rounds):
    with Cluster(dfs, 3).start() as g:
        g.volume_server()
        until(lambda: 'fid' in g.settled().assign())
        pairs = [(assign_us(g.followers()[0]), assign_us(g.leader())) for _ in range(rounds)]
    return ratio_row('CPU per assign, a follower that forwards it : the leader', 2, *zip(*pairs))


def main():
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('--build', default=os.path.join(ROOT, 'build/release'), type=os.path.abspath)
    a.add_argument('--quick', action='store_true')
    a.add_argument('--no-fleet', action='store_true')
    a.add_argument('--results', default='')
    o = a.parse_args()
    dfs, rounds = os.path.join(o.build, 'dfs'), 2 if o.quick else 10
    rows = [*takeover_rows(dfs, rounds), benchmark_row(dfs, 'master'), benchmark_row(dfs, 'server'), *single_rows(dfs, rounds // 2),
            follower_row(dfs, rounds // 2), *([] if o.no_fleet else fleet.rows(o.build, o.quick))]
    report.publish(o.results, 'Masters', 'A failover lasts until the new leader has assigned an id and a file has been written to it. '
                   'The details give the median, minimum and maximum. "1,000 x 1,000" means 1,000 simulated volume servers with 1,000 '
                   'volumes each.', report.table_of(rows))


if __name__ == '__main__':
    main()
