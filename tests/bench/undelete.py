#!/usr/bin/env python3
"""Measures the cost of undelete: a volume with half of its files deleted is vacuumed without it and with it."""
import argparse
import os
import pathlib
import re
import shutil
import statistics
import struct
import time

import report
from servers import ROOT

from kit.client import vacuum, volumes_of
from kit.cluster import ReplicaCluster
from kit.system import temp_dir

a = argparse.ArgumentParser(description=__doc__)
a.add_argument('--build', default=os.path.join(ROOT, 'build/release'), type=os.path.abspath)
a.add_argument('--results', default='')
o = a.parse_args()
RUNS = 3
MB = 1 << 20


def megabytes(server, pattern):
    return sum(p.stat().st_size for p in pathlib.Path(server.data).glob(pattern)) / MB


def memory(server, name):
    return int(re.search(rf'{name}:\s*(\d+)', pathlib.Path(f'/proc/{server.pid}/status').read_text())[1]) / 1024


def cpu_ms(server):
    ticks = pathlib.Path(f'/proc/{server.pid}/stat').read_text().rsplit(')')[-1].split()[11:13]
    return sum(map(int, ticks)) * 1000 / os.sysconf('SC_CLK_TCK')


def multiply(server, count):
    """Of a volume with one file and its tombstone; that is far quicker than to upload them.  The index is made by the next start."""
    path, now_ns = server.dats()[1], time.time_ns() - 2 * count
    raw = path.read_bytes()
    with path.open('wb') as f:
        f.write(raw[:8])
        for record, step in (bytearray(raw[8:-32]), 1), (bytearray(raw[-32:]), 2):
            time_at = 20 + int.from_bytes(record[12:16], 'big')
            for key in range(1, count + 1, step):
                struct.pack_into('>Q', record, 4, key)
                struct.pack_into('>Q', record, time_at, now_ns := now_ns + 1)
                f.write(record)
    for suffix in '.idx', '.ckp':
        path.with_suffix(suffix).unlink()


def measure(s, saved, days):
    v, = s.volume_nodes
    shutil.copytree(saved, v.wipe().data, dirs_exist_ok=True)
    os.sync()
    v.start(f'-undoDays={days}')
    s.wait('the volume', lambda: v.read('1,7fffffff00000001') == 404 and s.listed(1))
    revision = volumes_of(v.volume)[1]['CompactRevision']
    before = cpu_ms(v)
    s.wait('the vacuum', lambda: [vacuum(s[0].master)] and volumes_of(v.volume)[1]['CompactRevision'] > revision)
    used_ms, peak = cpu_ms(v) - before, memory(v, 'VmHWM')
    v.end()
    v.start(f'-undoDays={days}')
    s.wait('the volume', lambda: v.read('1,7fffffff00000001') == 404)
    return megabytes(v, '*.dat'), megabytes(v, 'dfs.attic/*'), used_ms, peak, memory(v, 'VmRSS')


def table_rows(count, size):
    with ReplicaCluster(os.path.join(o.build, 'dfs'), servers=1, master_options=['-volumeSizeLimitMB=1000'],
               server_options=['-durability=none', '-backgroundMBps=10000', '-scrubDays=0']).up(0) as s:
        v, = s.volume_nodes
        assert v.delete(s.put(bytes(size), '000')) == 202
        v.end()
        multiply(v, count)
        v.start()
        s.wait('a checkpoint', lambda: v.read('1,7fffffff00000001') == 404 and pathlib.Path(v.data, '1.ckp').exists())
        v.end()
        saved = shutil.copytree(v.data, temp_dir() + '/saved')
        for days in 0, 7:
            medians = map(statistics.median, zip(*(measure(s, saved, days) for _ in range(RUNS))))
            yield ' '.join([f'| {count:,} of {size:,} bytes | {days} |', *(f'{x:,.0f} |' for x in medians)])


report.publish(o.results, 'Undelete', 'Half of the files in a volume are deleted, and the volume is vacuumed without undelete and with it. '
               f'With undelete, the vacuum reads and writes the deleted data as well as the live data. Figures are medians of {RUNS} runs.',
               ['| files | `-undoDays` | `.dat`, MiB | trash, MiB | CPU, ms | peak memory, MiB | memory after a restart, MiB |',
                '| --- ' * 7 + '|', *(row for files in ((200, MB), (20_000, 1024), (1_000_000, 100)) for row in table_rows(*files))])
