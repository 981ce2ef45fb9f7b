#!/usr/bin/env python3
"""What undo costs: one volume with half of its files deleted is vacuumed without it and with it.  Prints the table of conf/UNDO.md."""
import pathlib
import re
import statistics

import beside  # noqa: F401
from kit import benchmark, vacuum
from rig import arguments

from copies.store import Store

o = arguments(__doc__)
RUNS = 3
MB = 1 << 20


def megabytes(server, pattern):
    return sum(p.stat().st_size for p in pathlib.Path(server.data).glob(pattern)) / MB


def memory(server, name):
    return int(re.search(rf'{name}:\s*(\d+)', pathlib.Path(f'/proc/{server.process.pid}/status').read_text())[1]) / 1024


def measure(count, size, days):
    with Store(o.dfs, servers=1, master_options=['-volumeSizeLimitMB=1000'],
               server_options=[f'-undoDays={days}', '-durability=none', '-backgroundMBps=10000']).up(0) as s:
        v, = s.volume_nodes
        status, text = benchmark(o.dfs, s[0].master, f'-n={count}', f'-size={size}', '-deletePercent=50', '-read=false', cwd=v.folder)
        assert status == 0, text
        v.end()
        v.start()
        s.wait('the vacuum', lambda: [vacuum(s[0].master)] and 'committed' in v.log_text())
        copy_ms, peak = sum(map(int, re.findall(r'copied in (\d+) ms', v.log_text()))), memory(v, 'VmHWM')
        v.restart()
        s.wait('the volume', lambda: s.listed(1))
        return megabytes(v, '*.dat'), megabytes(v, 'dfs.attic/*'), copy_ms, peak, memory(v, 'VmRSS')


print('| files | `-undoDays` | `.dat`, MB | attic, MB | copying, ms | most memory, MB | after a restart, MB |\n' + '| --- ' * 7 + '|')
for files in (20_000, 1024), (100, MB):
    for undo_days in 0, 7:
        medians = map(statistics.median, zip(*(measure(*files, undo_days) for _ in range(RUNS))))
        print(f'| {files[0]:,} of {files[1] >> 10:,} KB | {undo_days} |', *(f'{x:.0f} |' for x in medians), flush=True)
