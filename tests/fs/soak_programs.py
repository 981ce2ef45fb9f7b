#!/usr/bin/env python3
"""Real programs on two mounts: rsync, tar, SQLite, git and a build of dfs.  SUITES names a directory with builds of pjdfstest, and of
fsx and fsstress from xfstests, which then run too.  Each case runs with and without `-o writeback`.  Needs root and FUSE."""
import concurrent.futures
import contextlib
import os
import pathlib
import random
import re
import sqlite3
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs import trees
from kit.fs.mounts import MODES, isolate, mounted
from kit.fs.servers import FsServer
from kit.system import ROOT, run, temp_dir

o = arguments(__doc__)
script = Checks()
isolate(script)
SEED = seed_of('programs') % 1000000 + 1
SUITES = os.environ.get('SUITES')
WRITER = '''import sqlite3, sys
db = sqlite3.connect(sys.argv[1], timeout=600, isolation_level=None)
for i in range(200):
    db.executescript(f"begin immediate; insert into t values ('{sys.argv[2]}', {i}, randomblob(3000)); update total set n = n + 1; commit")'''


def shell(checks, what, command, directory):
    """Checks that the command succeeds, and returns its output."""
    p = subprocess.run(['bash', '-eo', 'pipefail', '-c', command], cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                       text=True, errors='replace', timeout=7200, check=False)
    checks.ok(what, p.returncode == 0, p.stdout[-3000:])
    return p.stdout


@contextlib.contextmanager
def two_mounts(checks, mode):
    with FsServer(o.dfs).up() as server:
        with mounted(server, server.create('home'), 2, ['-o', 'suid,dev', *MODES[mode]]) as mounts:
            yield [m.path for m in mounts]
        status, output = server.fs('check')
        checks.ok('the check finds no damage and no orphan', status == 0, output)


def copies_of_a_tree(checks, mode):
    local = pathlib.Path(temp_dir())
    trees.build(local / 'tree', random.Random(SEED))
    with two_mounts(checks, mode) as (a, b):
        rsync = 'rsync -aHX --modify-window=-1'  # otherwise it does not set a time that is right to the second
        shell(checks, 'rsync copies in and out', f'{rsync} tree/ {a}/tree/; {rsync} {b}/tree/ rsync/', local)
        checks.equal('the tree is the same', trees.differences(local / 'rsync', local / 'tree'), [])
        checks.equal('a second run has nothing to do', shell(checks, 'rsync compares', f'{rsync} -ci tree/ {b}/tree/', local), '')
        (local / 'tree/socket').unlink()  # tar skips sockets
        copy = 'mkdir {1}; tar --xattrs --format=pax -C {0} -c . | tar --xattrs -C {1} -xp'.format
        shell(checks, 'tar copies in and out', f"{copy('tree', a / 'tar')}; {copy(b / 'tar', 'tar')}", local)
        checks.equal('the tree is the same', trees.differences(local / 'tar', local / 'tree'), [])


def sqlite_from_both(checks, mode):
    with two_mounts(checks, mode) as mounts, concurrent.futures.ThreadPoolExecutor(2) as threads:
        with contextlib.closing(sqlite3.connect(mounts[0] / 'db')) as db:
            db.executescript('create table t (who, i, data, primary key (who, i)); create table total (n); insert into total values (0)')
        results = threads.map(lambda i: run([sys.executable, '-c', WRITER, mounts[i] / 'db', str(i)], 600), range(2))
        checks.equal('both writers succeed', list(results), [(0, '')] * 2)
        with contextlib.closing(sqlite3.connect(mounts[1] / 'db')) as db:
            checks.equal('the database is intact, and has every commit', [db.execute(q).fetchall() for q in (
                'pragma integrity_check', 'select count(*) from t', 'select n from total')], [[('ok',)], [(400,)], [(400,)]])


def build_of_dfs(checks, mode):
    with two_mounts(checks, mode) as (a, b):
        shell(checks, 'dfs is cloned and built on one mount',
              f'git clone -q --no-local {ROOT} dfs; make -s -C dfs -j{os.cpu_count()} OPT=-O0 dfs', a)
        shell(checks, 'git finds the clone unchanged on the other', 'git fsck --no-dangling; git diff --exit-code', b / 'dfs')
        with FsServer(str(b / 'dfs/dfs')).up() as server:
            checks.equal('the program runs from there', server.fs('create', 'inner')[0], 0)


def pjdfstest(checks, mode):
    with two_mounts(checks, mode) as (a, _):
        print('#', *re.findall('Files=.*', shell(checks, 'pjdfstest passes', f'prove -r {SUITES}/pjdfstest/tests', a)))


def fsx(checks, mode):
    with two_mounts(checks, mode) as (a, _):
        for options in ('-N 1000000', '-N 2000 -l 20000000 -o 2000000 -c 50', '-N 10000 -Z -A -R -W -r 4096 -w 4096 -t 4096'):
            shell(checks, f'fsx {options}', f'{SUITES}/fsx -S {SEED} {options} -P {temp_dir()} file', a)


def fsstress(checks, mode):
    with two_mounts(checks, mode) as (a, b):
        shell(checks, 'fsstress runs for ten minutes',
              f'{SUITES}/fsstress -d stress -p 4 -n 2000 -s {SEED} -f sync=0 --duration=600', a)
        shell(checks, 'the other mount reads and removes what is left', 'find stress -ls >/dev/null; rm -r stress', b)


cases = [copies_of_a_tree, sqlite_from_both, build_of_dfs, *([pjdfstest, fsx, fsstress] if SUITES else [])]
run_cases(script, [(case, mode) for case in cases for mode in MODES])
script.done()
