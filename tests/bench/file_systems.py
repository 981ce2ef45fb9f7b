#!/usr/bin/env python3
"""Runs the reference workloads on `dfs mount`, `weed mount` and MooseFS, and measures dfs at scale.  It needs root and FUSE.  results.py runs
the comparison of small files.

The exit status says only whether everything could be measured."""
import argparse
import contextlib
import os
import pathlib
import statistics
import subprocess
import sys
import time

import block_devices
import fio
import iozone
import published
import report
import servers
import shared_mounts
from block_devices import GIB, MIB
from kit.client import get_json
from kit.fs.mounts import Mount
from kit.fs.servers import FsCluster
from kit.system import temp_dir, weed_binary
from report import Row, table, text_of
from slowdisk import Unavailable

HEADING = 'All reference workloads on a mount, and large file systems'
METHOD = 'The systems and the method are those of [Shared file systems](#shared-file-systems).'
CUBEFS = """CubeFS's fio lines (`psync`, `direct=1`, one file for each process) run once, on {mib} MiB in all. Sequential loads pass over
them once, random ones stop after one pass or a second, and writes end with `fsync`. The processes are threads of one fio. Each cell has
the IOPS of dfs with so many of them on each mount, and the ratio to the better peer."""
IOZONE = """The iozone lines of Quobyte and BeeGFS (32 KiB, `-I`, with `-e` for a final `fsync`) run once, on {mib} MiB in all. iozone writes
data that does not compress, and reads it on the same mount, after the servers' files were loaded into the page cache. The published figures
come from other hardware and other years, so they only describe the workload."""
FLOORS = """On the disk itself, the cheapest durable write takes {flush_ms:.2f} ms. So one process that waits for its flushes cannot exceed
{changes:,.0f} changes of a name a second, or {files:,.0f} new files with content. fio writes a new file there at {rate:,.0f} times 128 KiB
a second, with a final `fsync`."""
RETIRE_S = 15  # replaced needles are deleted after the next checkpoint
KINDS = 'dfs', '`weed mount`', 'MooseFS'
KINDS_WITH_FAIR = *KINDS, '`weed mount`, fair', 'MooseFS, fair'
KINDS_WITH_CEPH = 'dfs', 'CephFS', '`weed mount`', 'MooseFS'
MOUNT_COUNTS = 1, 2, 4, 8
PATTERNS = ('write', '128k'), ('read', '128k'), ('randread', '4k'), ('randwrite', '4k')
MEMORY_MIB = 256 + 128  # the default buffer, and the rest


def output_of(*argv):
    return subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=True).stdout


def small_files(o, operation, files, directories):
    return float(output_of(os.path.join(o.build, 'tests/bench/small_files'), operation, str(files), *directories))


def in_turn(systems, function):
    results = []
    for system in systems:
        block_devices.wait_until_quiet()
        results.append(function(system))
    print(time.strftime('%H:%M:%S'), [{k: round(v) for k, v in x.items()} for x in results], file=sys.stderr, flush=True)
    return results


def ratio_of(figures):
    """The first is that of dfs."""
    return report.quotient(figures[0], max(figures[1:], default=None))


def start_systems(stack, setup, count, kinds=KINDS, baseline=None):
    """Returns the systems by name, each with so many mounts, and the records of those that did not start."""
    def start(kind):
        if kind in ('dfs', 'baseline'):
            own = setup if kind == 'dfs' else servers.Setup(baseline, setup.build, setup.mport + 80)
            shared_mounts.start_dfs(stack, own)
            systems[kind] = shared_mounts.dfs(stack, own, count)
            systems[kind].with_writeback = shared_mounts.dfs(stack, own, 1, 'deferred', '-o', 'writeback')
        elif kind == 'MooseFS':
            systems[kind] = shared_mounts.moosefs(stack, count)
        elif kind == 'MooseFS, fair':
            systems[kind] = systems['MooseFS'].flushed()
        elif kind == '`weed mount`, fair':
            own = servers.Setup(setup.dfs, setup.build, setup.mport + 60)
            systems[kind] = shared_mounts.seaweedfs(stack, own, count, '-cacheCapacityMB=0').flushed()
        elif kind == 'CephFS':
            systems[kind] = shared_mounts.CephFs(stack, setup.mport + 40, count)
        else:
            systems[kind] = shared_mounts.seaweedfs(stack, servers.Setup(setup.dfs, setup.build, setup.mport + 20), count)
        return ()
    systems = {}
    return systems, list(report.in_turn(0, kinds, start))


def compare(o, mounts, rounds, loads, kinds=KINDS):
    """Yields the records of loads that take a system and return rates by test."""
    with contextlib.ExitStack() as stack:
        systems, problems = start_systems(stack, o.setup, mounts, (*kinds, *['baseline'] * bool(o.baseline)), o.baseline)
        yield from problems
        for number in range(rounds):
            for load in loads:
                def turn(kind):
                    block_devices.wait_until_quiet()
                    return ((test, kind, {'rate': rate}) for test, rate in load(systems[kind]).items())
                yield from report.in_turn(number, systems, turn)


# ---- small files ----

def files_for(o, system, count):
    """A slower system gets fewer files, so that its runs take about as long."""
    return max(1, round(o.scale * count / (4 if system.name == '`weed mount`' else 1)))


def names(o, system, processes, mounts):
    files = files_for(o, system, 1000 if processes == 1 else 4000 / processes)
    who = f"{processes} process{'es' * (processes > 1)}" + f' on {mounts} mounts' * (mounts > 1)
    with system.directories(processes, mounts) as paths:
        return {f'{operation}, {who}': small_files(o, operation, files, paths()) for operation in ('create', 'unlink')}


def deferred_names(o, system):
    return {f'{what}, with `writeback`': rate for what, rate in names(o, system.with_writeback or system, 1, 1).items()}


def contents(o, system):
    files = files_for(o, system, 500)
    with system.directories(1) as paths:
        out = {'create, write 4 KiB, `fsync`, close': small_files(o, 'write', files, paths())}
        system.make_cold()
        return out | {'`stat`': small_files(o, 'stat', files, paths(1)), 'open and read 4 KiB': small_files(o, 'read', files, paths(2))}


def untar(system, archive, entries):
    with system.directories(1) as paths:
        start = time.monotonic()
        output_of('tar', '-xf', archive, '-C', *paths())
        return {'untar, entries': entries / (time.monotonic() - start)}


def flushed_overwrites(o, system):
    with system.directories(1) as paths:
        fio.job_of(*paths(), '--rw=write', '--bs=1m', '--size=16m', '--end_fsync=1')
        job = fio.job_of(*paths(), '--rw=randwrite', '--bs=4k', '--size=16m', '--direct=1', '--fsync=1', f'--runtime={round(1000 * o.scale)}ms')
        return {'random write 4 KiB and `fsync`': job['write']['iops']}


def comparison(o):
    """The section of results.py."""
    archive = os.path.join(temp_dir('dfs-bench-'), 'source.tar')
    entries = len(output_of('tar', '-cvf', archive, '-C', servers.ROOT, 'gateway' if o.scale == 1 else 'gateway/map').splitlines())

    def sequential(system):
        servers.pause(o.scale)
        return cubefs_patterns(system, round(256 * o.scale) * MIB, 1, 1, PATTERNS[:2])
    loads = [lambda s: names(o, s, 1, 1), lambda s: deferred_names(o, s), lambda s: names(o, s, 16, 1), sequential,
             lambda s: names(o, s, 16, 8), lambda s: untar(s, archive, entries), lambda s: contents(o, s),
             lambda s: flushed_overwrites(o, s)]
    return compare(o, 8, o.rounds, loads, KINDS_WITH_CEPH)


# ---- the reference workloads ----

def cubefs_patterns(system, total_bytes, mounts, processes, patterns=PATTERNS):
    """One fio serves all mounts.  It gives its jobs the directories in turn."""
    out, jobs = {}, mounts * processes
    with system.directories(mounts, mounts) as paths:
        for step, (rw, block) in enumerate(patterns):
            if 'read' in rw:
                system.make_cold()
            os.sync()
            job = fio.job_of(':'.join(paths(step)), f'--rw={rw}', f'--bs={block}', '--ioengine=psync', '--direct=1', '--fallocate=none',
                             '--nrfiles=1', f'--numjobs={jobs}', f'--size={max(1, total_bytes // jobs >> 17) << 7}k', '--thread',
                             '--group_reporting', '--end_fsync=1', *(['--runtime=1'] if 'rand' in rw else []))
            out[rw] = job['read']['iops'] + job['write']['iops']
            if system.awaits_flush and (count := job['write']['total_ios']):
                out[rw] = block_devices.rate_until_flushed(count, out[rw])
    return out


def cubefs_table(o, systems):
    total_bytes = round(256 * o.scale) * MIB
    cells = {(mounts, processes): in_turn(systems, lambda s, m=mounts, p=processes: cubefs_patterns(s, total_bytes, m, p))
             for mounts in o.mounts for processes in o.processes}

    def text(rw, results):
        return f'{text_of(results[0][rw])} ({report.cell(ratio_of([x[rw] for x in results]))})'
    rows = [(f'{rw} {block}', str(mounts), *(text(rw, cells[mounts, p]) for p in o.processes)) for rw, block in PATTERNS for mounts in o.mounts]
    return [report.paragraph(CUBEFS.format(mib=total_bytes // MIB)), '', *table(('load; target 1', 'mounts', *map(str, o.processes)), rows)]


def iozone_lines(system, total_bytes, mounts, threads, random=True):
    """One iozone serves all mounts.  The phases of several would not coincide, so their rates could not be added."""
    file_bytes, began_s = max(MIB, total_bytes // mounts // threads), time.time()
    with system.directories(mounts, mounts) as paths:
        files = [os.path.join(directory, str(i)) for i in range(threads) for directory in paths()]
        rates = iozone.operations(paths()[0], '32k', len(files), file_bytes, lambda: system.make_warm(began_s), '-e', random=random,
                                  files=files)
        return rates | (iozone.flushed_writes(paths()[0], 32, len(files), file_bytes, random, files) if system.awaits_flush else {})


def iozone_table(o, systems):
    total_bytes, rows = round(192 * o.scale) * MIB, []
    for (mounts, threads), figures in published.IOZONE.items():
        results = in_turn(systems, lambda s, m=mounts, t=threads: iozone_lines(s, total_bytes, m, t))
        rows += [(operation, f'{mounts} x {threads}', figure, *(x[operation] for x in results), ratio_of([x[operation] for x in results]))
                 for operation, figure in figures.items()]
    head = 'ops/s; target 1', 'mounts x threads', 'Quobyte / BeeGFS, published', *(s.name for s in systems), 'ratio'
    return [report.paragraph(IOZONE.format(mib=total_bytes // MIB)), '', *table(head, rows)]


def reference(o):
    """The section of results.py, with a few cells of the two tables."""
    def lines(system, mib, mounts, threads):
        rates = iozone_lines(system, round(mib * o.scale) * MIB, mounts, threads, threads == 1)
        return {f'{operation} {mounts}': rate for operation, rate in rates.items()}
    return compare(o, 3, o.rounds, [lambda s: cubefs_patterns(s, round(128 * o.scale) * MIB, 1, 16), lambda s: lines(s, 32, 1, 1),
                                    lambda s: lines(s, 180, 3, 15)], KINDS_WITH_FAIR)


# ---- parts with their own servers ----

def large_directory(o, setup):
    """The small directories are in a file system of their own.  The kernel admits one create in a directory at a time, so 16 mounts fill
    the large one.  Each operation is measured on a mount that has not seen the files.  The lookups are of the first mount's share of the
    filling, because the newest names are still in the holder's memory."""
    files = max(2000, round(62500 * o.scale)) * 16

    def costs(system, directory, lookups, entries, step):
        paths = [os.path.join(point, directory) for point in system.points[3 * step:]]
        return [1 / small_files(o, operation, count, [path])
                for operation, count, path in zip(('create', 'stat', 'list'), (1000 + step, lookups, entries), paths)]
    with contextlib.ExitStack() as stack:
        shared_mounts.start_dfs(stack, setup)
        small, large = (shared_mounts.dfs(stack, setup, 16, name) for name in ('small', 'large'))
        rate = small_files(o, 'create', files // 16, large.points)
        rounds = []
        for step in range(5):
            os.mkdir(os.path.join(small.points[0], str(step)))
            rounds.append(list(zip(costs(small, str(step), 1000 + step, 1000, step), costs(large, '.', files // 16, files, step))))
        output_of('find', large.points[-1], '-size', '+1000G')
        memory = Row("a mount's most memory while `find` examines those files", MEMORY_MIB, large.mounts[-1].rss_mb(), unit=' MiB', digits=0)
    return [Row('creates a second while 16 mounts fill one directory', None, rate, digits=0),
            *(Row(f'time of a {what} in a directory of {files:,} files : in one of 1,000', 2, statistics.median(b / a for a, b in pairs),
                  detail=' : '.join(f'{statistics.median(x[i] for x in pairs) * 1e6:.1f}' for i in (1, 0)) + ' us')
              for what, pairs in zip(('create', 'lookup', 'listed entry'), zip(*rounds))), memory]


def large_file(o, setup):
    size_bytes = round(20 * GIB * o.scale)
    with contextlib.ExitStack() as stack:
        shared_mounts.start_dfs(stack, setup)
        system = shared_mounts.dfs(stack, setup, 1)
        job = fio.job_of(system.points[0], '--rw=write', '--bs=1m', f'--size={size_bytes}', '--fallocate=none', '--end_fsync=1')
        return [Row(f"a mount's most memory while it writes {size_bytes / GIB:.3g} GiB", MEMORY_MIB, system.mounts[0].rss_mb(), unit=' MiB',
                    digits=0, detail=f"{job['write']['bw_bytes'] / MIB:.0f} MiB/s")]


def overwriting(o, setup):
    """Vacuum is off, so the volumes have every byte that was written."""
    size_bytes, passes = max(16, round(128 * o.scale)) * MIB, 4
    with contextlib.ExitStack() as stack:
        shared_mounts.start_dfs(stack, setup, '-master.garbageThreshold=1')
        system = shared_mounts.dfs(stack, setup, 1)

        def overwrite():
            fio.job_of(system.points[0], '--rw=randwrite', '--bs=4k', f'--size={size_bytes}', '--direct=1', '--norandommap', '--randrepeat=0',
                       '--end_fsync=1')
            time.sleep(RETIRE_S)
            volumes = get_json(f'http://{setup.volume}/status')['Volumes']
            return sum(v['Size'] for v in volumes), sum(v['Size'] - v['DeletedByteCount'] for v in volumes)
        fio.job_of(system.points[0], '--rw=write', '--bs=1m', f'--size={size_bytes}', '--end_fsync=1')
        written, stored = zip(*(overwrite() for _ in range(2 + passes)))
    return [Row('bytes written to the volumes for each byte, under endless random overwrites of 4 KiB', 4,
                (written[-1] - written[1]) / passes / size_bytes, detail=f'a file of {size_bytes // MIB} MiB, {passes} passes after 2'),
            Row(f'the most bytes in undeleted needles {RETIRE_S} s after a pass, for each live byte', 2.5, max(stored) / size_bytes)]


def failover(o, setup):
    """Each of three nodes is killed in turn, so the leader and the holder are among them."""
    pauses = []
    with FsCluster(setup.dfs, ['-pulseSeconds=5']).up() as cluster, Mount(cluster, cluster.create('bench')) as mount:
        def longest_write(seconds):
            longest, end = 0, time.monotonic() + seconds
            while (start := time.monotonic()) < end:
                pathlib.Path(mount / f'{start}').write_bytes(bytes(65536))
                longest = max(longest, time.monotonic() - start)
                time.sleep(0.02)
            return longest
        for node in cluster.nodes:
            longest_write(10 * o.scale)
            node.kill()
            pauses.append(longest_write(8))
            node.up()
    return [Row('the longest create, write and close after one of three nodes is killed', 8, max(pauses), unit=' s',
                detail='each node in turn: ' + ', '.join(f'{x:.2f}' for x in pauses))]


def floors(o, systems):
    directory = temp_dir('dfs-bench-')
    flush_ms = statistics.median(fio.flush_ms(directory) for _ in range(3))
    size = f'--size={round(256 * o.scale)}m'
    jobs = [fio.job_of(directory, f'--filename={i}', '--rw=write', '--bs=128k', size, '--end_fsync=1') for i in range(3)]
    rate = statistics.median(job['write']['iops'] for job in jobs)
    return [report.paragraph(FLOORS.format(flush_ms=flush_ms, changes=1000 / flush_ms, files=500 / flush_ms, rate=rate))]


COMPARISONS = floors, cubefs_table, iozone_table
ALONE = large_directory, large_file, overwriting, failover


def measure(o, setup):
    def chosen(parts):
        return [part for part in parts if any(word in part.__name__ for word in o.only.split(','))]
    lines = []
    if o.peers:
        weed_binary()  # before the network is gone
    shared_mounts.isolate()
    if chosen(COMPARISONS):
        with contextlib.ExitStack() as stack:
            systems, problems = start_systems(stack, setup, max(MOUNT_COUNTS), KINDS if o.peers else KINDS[:1])
            if problems:
                raise Unavailable(str(problems))
            for part in chosen(COMPARISONS):
                lines += [*part(o, list(systems.values())), '']
    rows = [row for part in chosen(ALONE) for row in part(o, setup)]
    return lines + (report.table_of(rows) if rows else [])


def main():
    def numbers(text):
        return [int(x) for x in text.split(',')]
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('--build', default=os.path.join(servers.ROOT, 'build/release'), type=os.path.abspath)
    a.add_argument('--only', default='',
                   help='the parts with one of these words in their names: ' + ', '.join(p.__name__ for p in COMPARISONS + ALONE))
    a.add_argument('--no-peers', dest='peers', action='store_false', help='measure only dfs')
    a.add_argument('--mounts', type=numbers, default=MOUNT_COUNTS, help="of CubeFS's lines")
    a.add_argument('--processes', type=numbers, default=published.CUBEFS_PROCS, help="of CubeFS's lines")
    a.add_argument('--scale', type=float, default=1, help='shrink the files by this factor, to check that the run works')
    a.add_argument('--port', type=int, default=26900)
    a.add_argument('--results', default='')
    o = a.parse_args()
    setup = servers.Setup(os.path.join(o.build, 'dfs'), o.build, o.port)
    block_devices.shorten_waits(o.scale)
    try:
        lines = measure(o, setup)
    except Unavailable as e:
        lines = [f'File systems were not measured: {e}.']
    report.publish(o.results, HEADING, report.shortened(o.scale) + METHOD, lines)


if __name__ == '__main__':
    main()
