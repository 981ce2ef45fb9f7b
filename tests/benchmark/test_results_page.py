#!/usr/bin/env python3
"""The pages that `make bench-results` makes from saved figures."""
import json
import os
import pathlib
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
sys.path.insert(1, os.path.join(sys.path[1], 'bench'))
import headlines
import report
from kit.checks import Checks, arguments
from kit.system import ROOT, run, temp_dir
from results_page import TABLES, comparisons

arguments(__doc__)
c = Checks()
directory = pathlib.Path(temp_dir())
MACHINE = dict.fromkeys(('model', 'cores', 'memory_gib', 'kernel', 'filesystem', 'nginx', 'date', 'commit'), 'x')
VERSION = 'version 1.2.3 linux amd64 commit abc'


def save(table, rounds_of, *more, program='one'):
    """rounds_of(kind, line) returns the figure of each round."""
    rows = [{'test': line.test or line.what, 'kind': kind, 'round': i, 'figures': {line.field or table.field: x, 'series': [x], 'busy': 0.85}}
            for line in table.lines for kind in ('dfs', *table.peers, *table.floors) for i, x in enumerate(rounds_of(kind, line))]
    head = {'machine': MACHINE, 'peers': {}, 'program': program, 'scale': 1, 'began': 0, 'seconds': 1}
    (directory / f'{table.section}.json').write_text(json.dumps([head, *rows, *more]))


def render():
    """Returns the exit status, the results, and the README with their comparisons."""
    status, _ = run([sys.executable, f'{ROOT}/tests/bench/results.py', '--render', '--dir', directory])
    saved = {path.stem: report.Records(json.loads(path.read_text())) for path in directory.glob('*.json')}
    readme = headlines.with_table(pathlib.Path(ROOT, 'README.md').read_text(), {'RESULTS.md': comparisons(saved)}, VERSION)
    return status, (directory / 'RESULTS.md').read_text(), re.sub(r'\[([\w ]+)\]\(bench/RESULTS.md\)', r'\1', readme)


def without_table(readme):
    return [line for line in readme.splitlines() if not line.startswith(('|', headlines.ORIGIN))]


for table in TABLES:
    save(table, lambda kind, line: [100, 900, 400] if (kind == 'dfs') != line.less else [50, 300, 200])
status, page, readme = render()
c.equal('a complete run succeeds', status, 0)
c.ok('medians, their ratio and the range', '| PUT 4 KiB, 64 clients | 400 | 200 | 200 | 200 | 2.00 (2.00-3.00) |' in page, page)
c.ok('no loss is listed or bold', '| ratio |\n| --- | --- | --- | --- | --- |\n\n## S3' in page and '| **' not in page, page)
c.ok('a floor that dfs exceeds says so', 'nginx 200, which dfs exceeds' in page, page)
c.ok('the busy share of the disk is shown', 'dfs keeps the disk 85 % busy |' in page, page)
c.equal('only the figures of the README change', without_table(readme), without_table(pathlib.Path(ROOT, 'README.md').read_text()))

s3 = TABLES[0]
save(s3, lambda kind, _: {'dfs': [400, 1], 'MinIO': [800]}.get(kind, [200]), {'test': '', 'kind': '', 'error': 'the section was stopped'})
status, page, readme = render()
c.ok('a stopped section is reported', status == 1 and '**Caution:** the section was stopped.' in page, page)
c.ok('its complete rounds stay, and the winner is bold', '| GET 4 MiB, 8 clients | 400 | 200 | **800** | 200 | 0.50 |' in page, page)
c.ok('a lower rate is a loss', '| S3 | PUT 4 KiB, 64 clients | 400 | MinIO 800 | 0.50 |' in page, page)
c.ok('so is more CPU time', '|  | PUT 4 KiB, CPU ms | 400 | SeaweedFS 200 | 2.00 |' in page, page)
c.ok('the README shows the loss', '| S3: PUT 4 KiB, 64 clients; requests/s (one run) | 400 | 800 (MinIO, flushes) | 0.50 |' in readme, readme)
c.ok('and a peer that does not flush', 'close; operations/s | 400 | 200 (`weed mount`, does not flush) | 2.00 |' in readme, readme)

mounts = next(table for table in TABLES if table.section == 'mounts')
save(mounts, lambda kind, line: [200] if kind != 'dfs' else [0.5] if 'writeback' in line.what else
     [1] if line.what == 'create, 1 process' else [200])
status, page, readme = render()
c.ok('peers that do other work are not compared', '| create, 1 process | 1 | (200) | (200) | **200** | 0.01 |' in page, page)
c.equal('the worst result without `writeback` is the last row', readme.partition(headlines.HEADER)[2].partition('\n\n')[0].splitlines()[-1],
        '| Worst result: Shared file systems, create, 1 process; operations/s (one run) | 1 | 200 (CephFS, flushes on request) | 0.01 |')
save(mounts, lambda *_: [200])

for worst, figure, remark in ('list of 1,000, 4 clients', 20, '; requests/s'), ('list of 1,000, CPU ms', 2000, ', less is better'):
    ours = {'PUT 4 KiB, 64 clients': 100, worst: figure}
    save(s3, lambda kind, line, ours=ours: [ours.get(line.what, 200) if kind == 'dfs' else 200] * 2)
    status, page, readme = render()
    c.equal(f'the README adds only the worst line: {worst}', re.findall(r'(?m)^\| (.*S3[:,] [^|]*) \| (\S+) \|.*\| (\S+) \|$', readme),
            [('S3: PUT 4 KiB, 64 clients; requests/s', '100', '0.50'), (f'Worst result: S3, {worst}{remark}', f'{figure:,}', '0.10')])

save(s3, lambda kind, _: [] if kind == 'dfs' else [200])
c.equal('a section without figures of dfs fails', render()[0], 1)
save(s3, lambda *_: [200])

disks = next(table for table in TABLES if table.section == 'disks')
idle = dict.fromkeys(('iops', 'nbd_us', 'server_us', 'fio_us'), 0)
save(disks, lambda *_: [200], *({'test': 'read-1m-overwritten', 'kind': kind, 'round': 0, 'figures': idle} for kind in ('dfs', 'nbdkit')))
status, page, readme = render()
c.equal('rates of 0 are rendered', status, 0)

save(s3, lambda *_: [1], program='another')
c.equal('figures of two programs are refused', render()[:2], (1, page))
c.done()
