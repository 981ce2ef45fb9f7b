#!/usr/bin/env python3
"""`make figures` resumes, keeps programs apart, and chooses the README's worst row from all pages.  A script that copies prepared records
stands in for the measurements."""
import contextlib
import importlib
import io
import json
import os
import pathlib
import re
import signal
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
sys.path.insert(0, os.path.join(sys.path[1], 'bench'))  # its results.py must hide that of tests/
import defaults_page
import figures
import figures_pages
import headlines
import production
import report
import results
from headlines import Comparison
from kit.checks import Checks, arguments
from kit.system import temp_dir

arguments(__doc__)
c = Checks()
home = pathlib.Path(temp_dir())
MACHINE = dict.fromkeys(('model', 'cores', 'memory_gib', 'kernel', 'filesystem', 'nginx', 'date', 'commit'), 'x')
# A file `action` in the prepared directory is run first, and only once.
(home / 'stand_in.py').write_text('''import os, sys
source, target = sys.argv[3:]
with open(source + '/../log', 'a') as log:
    print(os.path.basename(source), file=log)
os.system(f'cp {source}/*.* {target}')
if os.path.exists(action := source + '/action'):
    code = open(action).read()
    os.remove(action)
    exec(code)
''')
(home / 'build').mkdir()
(home / 'build/main.o').write_text('one')
(home / 'build/dfs').write_text('#!/bin/sh\necho version 1.2.3 linux amd64 commit abc\n')
(home / 'build/dfs').chmod(0o755)
sections = []


def prepare(name, page, files):
    (home / name).mkdir(exist_ok=True)
    for file, content in files.items():
        (home / name / file).write_text(content if isinstance(content, str) else json.dumps(content))
    if name not in (x.name for x in sections):
        sections.append(figures.Section(name, page, 10, f'{home}/stand_in.py {home}/{name} {{dir}}'))


def prepare_written(name, page, *comparisons):
    prepare(name, page, {'page.md': f'# The page of {name}\n'})
    headlines.save(home / name / 'page.md', comparisons)


def prepare_production(ours):
    rates = {('mount-tar', 'dfs-journal'): ours, ('mount-tar', 'moosefs'): 200,
             ('mount-write', 'dfs-journal'): 300, ('mount-write', 'moosefs'): 200}
    used = dict.fromkeys(('seconds', 'nodes_cpu_s', 'clients_cpu_s', 'arrays_cpu_s', 'flushes', 'seeks', 'connections', 'peak_mib',
                          'synced'), 1)
    rows = [{'setup': 'controller', 'row': row, 'system': system, 'round': 1, 'rate': rate, **used} for (row, system), rate in rates.items()]
    prepare('production', 'PRODUCTION.md', {'results.json': {'machine': MACHINE, 'versions': {}, 'seconds': 5, 'slowdown': 1, 'floors': [],
                                                             'openssl': {'controller': '3'}, 'measurements': rows, 'failures': []}})


def scale_run(cluster, shares):
    records = [{'limit': 'links', 'cluster': cluster, 'system': system, 'load': load, 'share': share, 'rate': 1e6, 'idle': 1}
               for (system, load), share in shares.items()]
    return {f'links-{cluster}.json': {'machine': MACHINE, 'settings': {'rounds': 1}, 'nodes_at_once': 14, 'probes': {}, 'records': records}}


def prepare_others(minio_share=1, goodput=0.9):
    prepare('peers', 'SCALE.md', scale_run('5', {('dfs', 'S3 PUT'): 0.8, ('minio', 'S3 PUT'): minio_share}))
    prepare('fairness', 'FAIRNESS.md', {'results.json': {'machine': MACHINE, 'seconds': 8, 'failures': [],
                                                         'figures': {'slow-links': {'dfs': {'goodput': goodput}, 'MinIO': {'goodput': 1}}}}})


def make_figures(*options):
    """Returns what it exits with, and the sections that it has measured."""
    (home / 'log').write_text('')
    sys.argv = ['figures.py', f'--build={home}/build', f'--dir={home}/saved', f'--top={home}/top', *options]
    try:
        with contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()):
            outcome = figures.main(sections)
    except SystemExit as error:
        outcome = error.code
    return outcome, (home / 'log').read_text().split()


def published():
    return {path.name: path.read_text() for path in (home / 'top').rglob('*.*')}


def readme_rows():
    return published()['README.md'].partition(headlines.HEADER)[2].partition('\n\n')[0].splitlines()


def worst_row():
    """Its page, whether it is of one run, the figure of dfs, and the ratio."""
    _, load, ours, _, ratio, _ = map(str.strip, readme_rows()[-1].split('|'))
    return re.match(r'\[Worst result\]\(bench/(\S+)\)', load)[1], load.endswith('(one run)'), ours, ratio


def options_of(section):
    sys.argv = figures.argv_of(section, 'build', home)
    return importlib.import_module(pathlib.Path(sys.argv[0]).stem).parse_options()


# ---- the real sections ----

c.ok('the plan leaves a reserve within 90 minutes', sum(x.minutes for x in figures.SECTIONS) <= 85)
real = {x.name: x for x in figures.SECTIONS}
c.equal('the names differ', len(real), len(figures.SECTIONS))
c.equal('the guide has a subject for each page', set(figures_pages.SUBJECTS), {x.page for x in figures.SECTIONS})
parsed = {name: options_of(x) for name, x in real.items() if name not in (*results.SECTIONS, 'growth', 'sizes')}  # a wrong option exits
plan = [(system, row.name) for setup in parsed['production'].setups for system in production.SYSTEMS
        for row in production.rows_of(system, setup, parsed['production'])]
c.ok('three nodes have at most 40 measurements a round, with the worst one', len(plan) <= 40 and ('dfs-plain', 'mount-read-tree') in plan, plan)

# ---- resuming ----

head = {'machine': MACHINE, 'peers': {}, 'program': 'x', 'scale': 1, 'began': 0, 'seconds': 1}
prepare('s3', 'RESULTS.md', {'s3.json': [head, *({'test': test, 'kind': kind, 'round': 0, 'figures': {'rate': rate}} for test, kind, rate in (
    ('put-4k', 'dfs', 900), ('put-4k', 'MinIO', 100), ('get-4k', 'dfs', 70), ('get-4k', 'MinIO', 100)))]})
prepare_production(120)
prepare_written('small_files', 'SMALL-FILES.md', Comparison('three nodes', 'rm', 655, {'MooseFS': 2591}))
prepare_written('disk_speed', 'DISK-SPEED.md', Comparison(headlines.ONE_NODE, 'commits', 80, {'nbdkit': 100}))
prepare('scale', 'SCALE.md', scale_run('12', {('dfs', 'S3 PUT'): 0.9, ('dfs', '4 keyed mounts: random write'): 0.5}))
prepare('growth', 'SCALE.md', {'page.md': '\n## Rebuilds\n'})
blobs = [{'test': f'{nodes} write {load}', 'kind': kind, 'round': number, 'figures': {'rate': rate}}
         for nodes in (1, 3) for load, rounds in (('1k-16', 2), ('1k-100', 2), ('1m-16', 1)) for number in range(rounds)
         for kind, rate in (('dfs', 600), (defaults_page.OUR_CLIENT, 400), (defaults_page.OWN_CLIENT, 100))]
prepare_written('defaults', 'DEFAULTS.md', *defaults_page.comparisons(report.Records([{'nodes': [1, 3]}, *blobs])))
prepare_others()
names = [x.name for x in sections]

prepare('small_files', '', {'action': f'import time; os.kill(os.getppid(), {signal.SIGTERM.value}); time.sleep(600)'})
c.equal('a signal ends the run', make_figures(), (143, names[:3]))
prepare('scale', '', {'action': 'sys.exit(1)'})
outcome, measured = make_figures()
c.equal('the next run begins with the interrupted section, and passes a failed one', measured, names[2:])
c.ok('it fails, and no page has been written', outcome and not published(), outcome)
c.equal('a failure is published on request', make_figures('--allow-failures'), (None, []))
c.equal('its page says so', [name for name, text in published().items() if 'failed.**' in text], ['SCALE.md'])
c.equal('otherwise only that section is repeated', make_figures(), (None, ['scale']))
c.equal('then nothing is left to measure', make_figures(), (None, []))
sections[0] = sections[0]._replace(command=sections[0].command + ' ')
c.equal('a section with another command is repeated', make_figures(), (None, ['s3']))

# ---- the pages ----

pages = published()
c.equal('the files', sorted(pages), sorted({'README.md', 'benchmarks.md', 'scale.svg', *(x.page for x in sections)}))
c.ok('one page has the runs of three sections', all(x in pages['SCALE.md'] for x in ('| 0.80 | 0.90 |', '| 0.50 |', '## Rebuilds')),
     pages['SCALE.md'])
c.equal('the guide lists the pages that were written', set(re.findall(r'(?m)^\| \[bench/(\S+)\]', pages['benchmarks.md'])),
        {x.page for x in sections})
c.ok('a remark follows its rows to the controller', '## Writes on mounts' in pages['PRODUCTION.md'], pages['PRODUCTION.md'])
c.equal('the README has the blobs, the other interfaces and the worst result', readme_rows(), [
    '| [Small blobs](bench/DEFAULTS.md): `dfs benchmark`, write 1 KB, 16 connections; requests/s | 600 | 400 (SeaweedFS, does not flush) '
    '| 1.50 |',
    '| [Large blobs](bench/DEFAULTS.md): `dfs benchmark`, write 1 MB, 16 connections; requests/s (one run) | 600 '
    '| 400 (SeaweedFS, does not flush) | 1.50 |',
    '| [S3](bench/RESULTS.md): PUT 4 KiB, 64 clients; requests/s (one run) | 900 | 100 (MinIO, flushes) | 9.00 |',
    '| [Worst result](bench/SMALL-FILES.md), on three nodes: rm | 655 | 2,591 (MooseFS, does not flush) | 0.25 |'])
c.equal('it names the measured version', re.findall(f'{headlines.ORIGIN}(.*)', pages['README.md']), ['version 1.2.3, commit abc.'])
c.equal('no figure is rounded to its target', [report.Row('', 1.3, *x).cells().split(' | ')[2:4] for x in (
    (1.298, False), (1.3, False), (1.302, True))], [['1.29', 'missed'], ['1.30', 'met'], ['1.31', 'missed']])
prepare_written('disk_speed', '', Comparison(headlines.ONE_NODE, 'wait', 50, {'nbdkit': 10, 'Ceph': 40}, less=True),
                Comparison(headlines.ONE_NODE, '', 1, {}))
c.equal('sections are repeated on request', make_figures('--only=disk_speed,peers'), (None, ['disk_speed', 'peers']))
c.equal('a longer wait can be the worst result', worst_row(), ('DISK-SPEED.md', False, '50', '0.20'))
prepare_production(30)
make_figures('--only=production')
c.equal('so can a load on three nodes', worst_row(), ('PRODUCTION.md', True, '30', '0.15'))
prepare_others(minio_share=8)
make_figures('--only=peers')
c.equal('or on more', worst_row(), ('SCALE.md', True, '0.8', '0.10'))
prepare_others(goodput=0.05)
make_figures('--only=fairness')
c.equal('or overload', worst_row(), ('FAIRNESS.md', True, '0.05', '0.05'))

# ---- programs ----

pages, [saved] = published(), (home / 'saved').iterdir()
record = json.loads((saved / 'growth.json').read_text())
(saved / 'growth.json').write_text(json.dumps({**record, 'program': 'another'}))
c.ok('mixed hashes are rejected', 'growth another' in make_figures('--render')[0] and published() == pages)
(saved / 'growth.json').write_text('{')
c.equal('a damaged record is measured again', make_figures(), (None, ['growth']))
prepare('s3', '', {'action': f'open("{home}/build/main.o", "w").write("two")'})
before = (saved / 's3.json').read_text()
c.ok('a section during which the program changes is dropped',
     'rebuilt' in make_figures('--only=s3')[0] and (saved / 's3.json').read_text() == before)
c.ok('the new program has no figures', make_figures('--render')[0] and published() == pages)
c.equal('one page can be measured alone', make_figures('--pages=DEFAULTS.md'), (None, ['defaults']))
c.equal('the others and their list stay', {name for name, text in published().items() if text != pages[name]}, {'DEFAULTS.md', 'README.md'})
c.equal('an unknown page', make_figures('--pages=OTHER.md'), (2, []))
c.equal('all others are measured next', make_figures(), (None, [x for x in names if x != 'defaults']))
c.done()
