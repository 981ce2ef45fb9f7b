#!/usr/bin/env python3
"""SQLite on ext4 and PostgreSQL on XFS keep all commits while the gateways of their attached disks fail.  The relays run in the background
and use TLS, and the cluster has keys.  nbdfuse and loop devices need the real kernel, and root."""
import contextlib
import glob
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.nbd import Disks, Gateway
from kit.network import Namespaces, sh
from kit.node import Node
from kit.process import Process
from kit.system import run, temp_dir
from kit.vdisk.relay import Relay
from kit.wait import PATIENCE_S, eventually, wait_for

POSTGRES_BIN = max(glob.glob('/usr/lib/postgresql/*/bin'), default=None)
AS_NOBODY = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups']
# A load prints the number of each commit after it, and ends at the first error.
LOAD = '''i=0; until [ -e "$HOME/stop" ]; do i=$((i + 1))
echo "insert into t values ($i, '$(seq -s ' ' $i $((i + 300)))'); select $i;"; sleep 0.1; done | stdbuf -oL {client}'''
PSQL = 'psql -h "$HOME" -U nobody -d postgres -qAt -v ON_ERROR_STOP=1'
PG_START = 'pg_ctl -s -D db -t 900 -l "$HOME/log" -o "-k $HOME -c listen_addresses= -c shared_buffers=4MB -c jit=off" start'
DATABASES = {
    'sqlite': {'size': '64m', 'mkfs': 'mkfs.ext4', 'fsck': ['e2fsck', '-fn'], 'client': 'sqlite3 -bail db', 'create': ':', 'start': ':',
               'check': 'test "$(sqlite3 db "pragma integrity_check")" = ok', 'stop': ':'},
    'postgres': {'size': '320m', 'mkfs': 'mkfs.xfs', 'fsck': ['xfs_repair', '-n', '-f'], 'client': PSQL, 'start': PG_START,
                 'create': 'initdb -D db -U nobody --data-checksums --no-locale --no-sync --wal-segsize=1 -A trust; sync -f .',
                 'check': 'pg_amcheck -h "$HOME" -U nobody --install-missing -s public postgres', 'stop': 'pg_ctl -s -D db -t 900 stop'},
}


class Database(contextlib.ExitStack):
    """A busy database on a file system on an attached disk."""

    def __init__(self, name):
        super().__init__()
        self.name, self.how, self.home = name, DATABASES[name], pathlib.Path(temp_dir('/tmp/dfs-'))
        self.image, self.mnt = self.home / 'fuse' / 'nbd', self.home / 'mnt'
        self.env = {'HOME': str(self.home), 'PATH': f'{POSTGRES_BIN}:/usr/bin:/bin', 'LC_ALL': 'C'}
        self.relay = Relay(program, name, gateways, [f'-tls={certificates}/certs/client.example'], host=relay_host.host)
        self.relay.wrap = relay_host.wrap

    def shell(self, script):
        status, text = run([*AS_NOBODY, 'sh', '-ec', script], 3 * PATIENCE_S, self.mnt, self.env)
        assert status == 0, f'{script}: {text}'
        return text

    def start(self):
        disks.create(self.name, self.how['size'])
        assert (result := run(self.relay.command(), PATIENCE_S)) == (0, self.relay.address + '\n'), result
        self.callback(self.relay.detach, '-force')
        self.image.parent.mkdir(), self.mnt.mkdir()
        self.fuse = Process(['nbdfuse', self.image.parent, '--unix', self.relay.address], self.home, 'nbdfuse')
        self.callback(self.fuse.abort)
        self.callback(run, ['umount', '-l', self.mnt, self.image.parent])
        self.fuse.wait('nbdfuse', self.image.exists)
        sh(self.how['mkfs'], '-q', self.image)
        sh('mount', '-o', 'loop', self.image, self.mnt)
        sh('chown', '65534', self.home, self.mnt)
        self.callback(run, [*AS_NOBODY, 'sh', '-c', self.how['stop'] + ' -m immediate'], PATIENCE_S, self.mnt, self.env)
        self.shell(f"{self.how['create']}; {self.how['start']}; echo 'create table t (n int primary key, data text);' | {self.how['client']}")
        with open(self.home / 'commits', 'w') as out:
            self.load = subprocess.Popen([*AS_NOBODY, 'sh', '-c', LOAD.format(**self.how)], cwd=self.mnt, env=self.env, stdout=out, stderr=out)
        self.callback((self.home / 'stop').touch)
        return self

    def commits(self):
        return sum(x.isdigit() for x in (self.home / 'commits').read_text().split('\n'))

    def pid(self):
        return int(self.relay.rejection().partition('process ')[2].split()[0])

    def verify(self, c):
        (self.home / 'stop').touch()
        c.equal(f'{self.name} has seen no error', self.load.wait(PATIENCE_S), 0)
        self.shell(self.how['stop'])
        sh('umount', self.mnt)
        status, text = run([*self.how['fsck'], self.image], PATIENCE_S)
        c.ok('its file system is clean', status == 0, text)
        sh('mount', '-o', 'loop', self.image, self.mnt)
        count = self.shell("{start}; {check}; echo 'select count(*) from t;' | {client}; {stop}".format(**self.how))
        c.equal('and it has all commits', int(count), self.commits())
        sh('umount', self.mnt)
        sh('umount', '-l', self.image.parent)
        self.fuse.p.wait(PATIENCE_S)
        c.equal('it is detached', self.relay.detach(), (0, f"detached '{self.name}'\n"))


def check_commits_go_on(c, what):
    before = [x.commits() for x in databases]
    wait_for(what, lambda: all(x.commits() > n + 2 or x.load.poll() is not None for x, n in zip(databases, before)))
    c.equal(what, [x.load.poll() for x in databases], [None] * len(databases))


def holder():
    address = disks.info('sqlite')['Holder']
    return next(g for g in gateways if g.label == address)


def gateways_fail(c):
    check_commits_go_on(c, 'at first')
    holder().restart()
    check_commits_go_on(c, 'the gateway is killed and restarted')
    for gateway in gateways * 2:
        gateway.end()
        check_commits_go_on(c, f'{gateway} stops')
        gateway.start()
    frozen = holder().freeze()
    check_commits_go_on(c, 'the gateway freezes')
    frozen.thaw()
    check_commits_go_on(c, 'and wakes up')
    network.cut(relay_host, holder())
    check_commits_go_on(c, 'it cannot be reached')
    network.heal()
    for gateway in gateways:
        gateway.kill()
    c.ok('without gateways a second host gets nothing', 'Connection refused' in second_host().rejection())
    for gateway in gateways:
        gateway.start()
    c.ok('nor right after their start', 'attached to the host' in second_host().rejection())
    check_commits_go_on(c, 'all gateways were down')
    server.restart().wait('the server', is_healthy)
    check_commits_go_on(c, 'the master and the volume server are killed and restarted')


def second_host(certificate='certs/client.example', directory=None):
    return Relay(o.dfs, 'sqlite', gateways, [f'-tls={directory or certificates}/{certificate}'] * bool(certificate))


def the_relays_are_upgraded(c):
    shutil.copy(o.dfs, program + '.new')
    os.replace(program + '.new', program)
    for pid in [x.pid() for x in databases]:
        os.kill(pid, signal.SIGHUP)
        c.ok('a reload executes the new program', eventually(lambda pid=pid: os.readlink(f'/proc/{pid}/exe') == program))
    check_commits_go_on(c, 'and nbdfuse, which cannot reconnect, goes on')


def a_wrong_certificate_is_named(c):
    c.ok('none', 'requires TLS' in (text := second_host('').rejection()), text)
    c.ok('one of another CA', "a certificate from the gateway's CA" in (text := second_host('tls', cluster).rejection()), text)


def nothing_is_lost(c):
    for x in databases:
        x.verify(c)


def in_new_directory(*commands):
    directory = temp_dir()
    for words in commands:
        status, text = run([o.dfs, *words.split()], cwd=directory)
        assert status == 0, text
    return directory


def is_healthy():
    return run([o.dfs, 'status', security, f'-master={server.master}'])[0] == 0


o = arguments(__doc__)
checks = Checks()
if not (Namespaces.possible() and os.path.exists('/dev/fuse') and os.path.exists('/dev/loop-control')):
    checks.skip_all('it needs root, network namespaces, FUSE and loop devices')
has_postgres = POSTGRES_BIN and 'xfs' in pathlib.Path('/proc/filesystems').read_text()
if not has_postgres:
    checks.skip('PostgreSQL on XFS', 'this machine lacks one of them')
with Namespaces() as network, contextlib.ExitStack() as stack:
    own_host, hosts = network.NET + '1', [network.new_host() for _ in range(2)]
    cluster = in_new_directory('key new', f'cert {own_host} 127.0.0.1')
    certificates = in_new_directory(f"cert {' '.join(hosts)} client.example")
    security, program = f'-security={cluster}/security.toml', shutil.copy(o.dfs, os.path.realpath(temp_dir()) + '/dfs')
    server = Node(o.dfs, 'server', 'server', [security], host=own_host).start()
    stack.callback(server.abort)
    server.wait('the server', is_healthy)
    disks = Disks(o.dfs, server.master, [security])
    gateways = [stack.enter_context(Gateway(o.dfs, server.master, [security, '-lease=5s', f'-tls={certificates}/certs/{x}'], name=name, host=x))
                for name, x in zip('ab', hosts)]
    relay_host = types.SimpleNamespace(host=network.new_host())
    for node in *gateways, relay_host:
        network.connect(node)
    for node in gateways:
        node.start()
    databases = [stack.enter_context(Database(name)).start() for name in DATABASES if name == 'sqlite' or has_postgres]
    run_cases(checks, [gateways_fail, the_relays_are_upgraded, a_wrong_certificate_is_named, nothing_is_lost])
checks.done()
