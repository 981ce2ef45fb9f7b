#!/usr/bin/env python3
"""Git, SQLite and PostgreSQL work on a mount, with and without `-o writeback`, while the holder or their own host is killed.  They must
outlast the holder.  After the death of their host, another mount must find their data consistent, with all that they have confirmed.
KILLS is the number of such deaths for each.  Needs root, FUSE and Debian's PostgreSQL."""
import contextlib
import dataclasses
import glob
import json
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.mounts import MODES, NOBODY, Mount, isolate
from kit.fs.servers import FsServer
from kit.process import Process
from kit.system import Unsupported, run, temp_dir

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('killed_programs'))
KILLS = int(os.environ.get('KILLS', '10'))
STEP_S = 1800
# The processes of a host end together, and leave no shared memory.
HOST = ['unshare', '--pid', '--ipc', '--fork', '--kill-child', 'setpriv', '--pdeathsig=KILL', f'--reuid={NOBODY}', f'--regid={NOBODY}',
        '--clear-groups']
POSTGRES_BIN = max(glob.glob('/usr/lib/postgresql/*/bin'), default=None)


@dataclasses.dataclass
class Program:
    """Scripts for the shell.  `work` makes numbered transactions for ever, and prints the number of each that is durable.  `check` ends
    with the number of the last one that it finds."""
    name: str
    create: str
    work: str
    check: str

    def __str__(self):
        return self.name


# By default Git flushes neither its loose objects nor its references, so it relies on the order of its changes.
GIT = Program('git', 'git init -q; git commit -q --allow-empty -m 1', '''
while n=$(($(git rev-list --count HEAD) + 1)); do
    mkdir -p d$((n % 5))
    for i in 1 2 3; do head -c $((RANDOM + 1)) /dev/urandom >d$((n % 5))/f$((RANDOM % 8)); done
    git add -A
    git commit -q -m $n
    if ((n % 7 == 0)); then git gc -q; fi
    if ((n % 2 == 0)); then sync .git; echo $n; fi
done''', '''
find .git -name '*.lock' -delete -o -name gc.pid -delete
git fsck --strict --no-dangling
git reset -q --hard
git rev-list --count HEAD''')

# The removal of the journal is the commit.  SQLite does not flush that, but it unlocks afterwards.
SQLITE = Program('sqlite', 'sqlite3 db "create table t (n primary key, data); create table total (n); insert into total values (0)"', '''
while :; do
    echo 'begin; update total set n = n + 1; insert into t select n, randomblob(abs(random() % 20000)) from total;
          update t set data = randomblob(3000) where n = (select n / 2 from total); commit; select n from total;'
done | stdbuf -oL sqlite3 -bail db''', '''
test "$(sqlite3 db 'pragma integrity_check')" = ok
test "$(sqlite3 db 'select count(*) from t')" = "$(sqlite3 db 'select n from total')"
sqlite3 db 'select n from total' ''')
SQLITE_WITH_LOG = dataclasses.replace(SQLITE, name='sqlite-wal', create=SQLITE.create + '; sqlite3 db "pragma journal_mode = wal"')

START_POSTGRES = '''rm -f db/postmaster.pid
pg_ctl -s -D db -t 900 -l "$HOME/postgres.log" -o "-k $HOME -c listen_addresses= -c dynamic_shared_memory_type=sysv -c jit=off" start
sql() { psql -h "$HOME" -d postgres -qAt -v ON_ERROR_STOP=1 "$@"; }
'''
POSTGRES = Program('postgresql', 'initdb -D db --data-checksums --no-locale --wal-segsize=1 -A trust\n' + START_POSTGRES + '''
sql -c 'create table t (n int primary key, data text); create table total (n int); insert into total values (0); create extension amcheck'
pg_ctl -s -D db -t 900 stop''', START_POSTGRES + '''
for ((i = 1; ; i++)); do
    echo "begin; update total set n = n + 1; insert into t select n, repeat(md5(random()::text), 50) from total;
          drop table if exists copy; create table copy as select n from t; commit; select n from total;"
    if ((i % 5 == 0)); then echo 'checkpoint;'; fi
done | PGOPTIONS=--client-min-messages=error sql''', START_POSTGRES + '''
pg_amcheck -h "$HOME" --heapallindexed -s public postgres
test "$(sql -c 'select count(*) from t')" = "$(sql -c 'select count(*) from copy')"
n=$(sql -c 'select n from total where n = (select count(*) from t)')
pg_ctl -s -D db -t 900 stop
pg_checksums -D db
echo $n''')


class Host:
    """Runs scripts as NOBODY in one directory of its mount."""

    def __init__(self, mount):
        self.mount, self.home = mount, temp_dir()
        os.chown(self.home, NOBODY, NOBODY)
        self.env = {'HOME': self.home, 'PATH': f'{POSTGRES_BIN}:/usr/bin:/bin', 'LC_ALL': 'C', 'EMAIL': 'nobody@localhost',
                    'GIT_AUTHOR_NAME': 'nobody', 'GIT_COMMITTER_NAME': 'nobody'}

    def command(self, script):
        return [*HOST, 'bash', '-eo', 'pipefail', '-c', f'cd {self.mount / "work"}\n{script}']

    def run(self, script):
        return run(self.command(script), STEP_S, env=self.env)

    def start(self, script):
        return Process(self.command(script), temp_dir(), 'work', self.env)


def confirmed(work):
    return max((int(line) for line in work.output().split('\n')[:-1] if line.isdigit()), default=0)


def await_progress(work):
    before = confirmed(work)
    work.wait('a further transaction', lambda: confirmed(work) > before, STEP_S)


def evict(server, mount):
    """Otherwise its locks would last for a minute."""
    for client in json.loads(server.must('clients', 'home', '-json'))['Clients']:
        if client['MountPoint'] == str(mount.path):
            server.must('evict', 'home', client['Id'])


def survives_kills(c, program, mode):
    if program is POSTGRES and not POSTGRES_BIN:
        raise Unsupported('PostgreSQL is not installed')
    with FsServer(o.dfs).up() as server, contextlib.ExitStack() as stack:
        server.create('home')
        host, spare = (Host(stack.enter_context(Mount(server, 'home', MODES[mode]))) for _ in range(2))
        (host.mount / 'work').mkdir()
        os.chown(host.mount / 'work', NOBODY, NOBODY)
        status, output = host.run(program.create)
        c.ok('it is set up', status == 0, output)
        for kill in range(KILLS):
            work = host.start(program.work)
            stack.callback(work.abort)
            await_progress(work)
            if kill % 2 == 0:
                server.kill().up()
                await_progress(work)
                await_progress(work)
            time.sleep(rng.random())
            work.must_live()
            host.mount.kill()
            work.abort()
            evict(server, host.mount)
            status, output = spare.run(program.check)
            if not c.ok('it is consistent on another mount', status == 0, output[-3000:]):
                return
            c.ok('it has what was confirmed', int(output.split()[-1]) >= confirmed(work), f'{confirmed(work)} were, but: {output}')
            host.mount.up()
            host, spare = spare, host
        status, output = server.fs('check')
        c.ok('the check finds no damage', status == 0, output)


run_cases(checks, [(survives_kills, program, mode) for program in (GIT, SQLITE, SQLITE_WITH_LOG, POSTGRES) for mode in MODES])
checks.done()
