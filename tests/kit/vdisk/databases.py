"""Busy databases on attached disks: SQLite on ext4 and PostgreSQL on XFS, through a relay's socket, nbdfuse and a loop device."""
import contextlib
import glob
import os
import pathlib
import subprocess

from kit.network import Namespaces, sh
from kit.process import Process
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S, wait_for

POSTGRES_BIN = max(glob.glob('/usr/lib/postgresql/*/bin'), default=None)
AS_NOBODY = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups']
# A load prints the number of each commit after it, and ends at the first error.
LOAD = '''i={count}; until [ -e "$HOME/stop" ]; do i=$((i + 1))
echo "insert into t values ($i, '$(seq -s ' ' $i $((i + 300)))'); select $i;"; sleep 0.1; done | stdbuf -oL {client}'''
SQLITE = 'sqlite3 -bail -cmd "pragma synchronous = extra" db'  # by default, a power cut may undo the last commit
PSQL = 'psql -h "$HOME" -U nobody -d postgres -qAt -v ON_ERROR_STOP=1'
PG_START = 'pg_ctl -s -D db -t 900 -l "$HOME/log" -o "-k $HOME -c listen_addresses= -c shared_buffers=4MB -c jit=off" start'
DATABASES = {
    'sqlite': {'size': '64m', 'mkfs': 'mkfs.ext4', 'fsck': ['e2fsck', '-fn'], 'client': SQLITE, 'create': ':', 'start': ':',
               'check': 'test "$(sqlite3 db "pragma integrity_check")" = ok', 'stop': ':', 'mount': 'loop'},
    'postgres': {'size': '320m', 'mkfs': 'mkfs.xfs', 'fsck': ['xfs_repair', '-n', '-f'], 'client': PSQL, 'start': PG_START,
                 'create': 'initdb -D db -U nobody --data-checksums --no-locale --no-sync --wal-segsize=1 -A trust; sync -f .',
                 'check': 'pg_amcheck -h "$HOME" -U nobody --install-missing -s public postgres', 'stop': 'pg_ctl -s -D db -t 900 stop',
                 'mount': 'loop,nouuid'},  # the kernel may still have the mount of a host that a test has lost
}


def is_possible():
    return Namespaces.possible() and os.path.exists('/dev/fuse') and os.path.exists('/dev/loop-control')


def possible_databases(checks):
    """The keys of DATABASES that this machine can run.  Without any, it ends the script."""
    if not is_possible():
        checks.skip_all('it needs root, network namespaces, FUSE and loop devices')
    if POSTGRES_BIN and 'xfs' in pathlib.Path('/proc/filesystems').read_text():
        return list(DATABASES)
    checks.skip('PostgreSQL on XFS', 'this machine lacks one of them')
    return ['sqlite']


class Database(contextlib.ExitStack):
    """The disk of `relay` is named after a key of DATABASES.  The relay runs in the background."""

    def __init__(self, relay):
        super().__init__()
        self.relay, self.name, self.how, self.home = relay, relay.disk, DATABASES[relay.disk], pathlib.Path(temp_dir('/tmp/dfs-'))
        self.image, self.mnt = self.home / 'fuse' / 'nbd', self.home / 'mnt'
        self.env = {'HOME': str(self.home), 'PATH': f'{POSTGRES_BIN}:/usr/bin:/bin', 'LC_ALL': 'C'}
        self.image.parent.mkdir(), self.mnt.mkdir()

    def shell(self, script):
        status, text = run([*AS_NOBODY, 'sh', '-ec', script.format(**self.how)], 3 * PATIENCE_S, self.mnt, self.env)
        assert status == 0, f'{script}: {text}'
        return text

    def attach(self, *options):
        result = run(self.relay.command(*options), 3 * PATIENCE_S, env=self.relay.env)
        assert result == (0, self.relay.address + '\n'), result
        self.callback(self.relay.detach, '-force')
        self.fuse = Process(['nbdfuse', self.image.parent, '--unix', self.relay.address], self.home, 'nbdfuse')
        self.callback(self.fuse.abort)
        self.callback(run, ['umount', '-l', self.mnt, self.image.parent])
        self.fuse.wait('nbdfuse', self.image.exists)
        return self

    def mount(self):
        sh('mount', '-o', self.how['mount'], self.image, self.mnt)
        sh('chown', '65534', self.home, self.mnt)
        self.callback(self.abort_server)

    def abort_server(self):
        run([*AS_NOBODY, 'sh', '-c', self.how['stop'] + ' -m immediate'], PATIENCE_S, self.mnt, self.env)

    def create(self, disks, replication=None):
        disks.create(self.name, self.how['size'], replication)
        sh(self.how['mkfs'], '-q', self.attach().image)
        self.mount()
        self.shell("{create}; {start}; echo 'create table t (n int primary key, data text);' | {client}")
        return self.start_load(0)

    def count_rows(self):
        """Starts the server, and has it check its files."""
        return int(self.shell("{start}; {check}; echo 'select count(*) from t;' | {client}").split()[-1])

    def start_load(self, count):
        with open(self.home / 'commits', 'w') as out:
            print(count, file=out, flush=True)
            self.load = subprocess.Popen([*AS_NOBODY, 'sh', '-c', LOAD.format(count=count, **self.how)], cwd=self.mnt, env=self.env,
                                         stdout=out, stderr=out)
        self.callback((self.home / 'stop').touch)
        return self

    def commits(self):
        return max(int(x) for x in (self.home / 'commits').read_text().split('\n') if x.isdigit())

    def pid(self):
        return int(self.relay.rejection().partition('process ')[2].split()[0])

    def verify(self, c):
        (self.home / 'stop').touch()
        c.equal(f'{self.name} has seen no error', self.load.wait(PATIENCE_S), 0)
        self.shell('{stop}')
        sh('umount', self.mnt)
        status, text = run([*self.how['fsck'], self.image], PATIENCE_S)
        c.ok('its file system is clean', status == 0, text)
        self.mount()
        c.equal('and it has all commits', self.count_rows(), self.commits())
        self.shell('{stop}')
        sh('umount', self.mnt)
        sh('umount', '-l', self.image.parent)
        self.fuse.p.wait(PATIENCE_S)
        c.equal('it is detached', self.relay.detach(), (0, f"detached '{self.name}'\n"))


def check_commits_go_on(c, databases, what):
    before = [x.commits() for x in databases]
    wait_for(what, lambda: all(x.commits() > n + 2 or x.load.poll() is not None for x, n in zip(databases, before)))
    c.equal(what, [x.load.poll() for x in databases], [None] * len(databases))
