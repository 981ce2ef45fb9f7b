#!/usr/bin/env python3
"""`dfs config check` says what the reload of a running daemon then does, and changes nothing itself.
sim: yes"""
import os
import pathlib
import re
import shutil
import signal
import socket
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import Cluster
from kit.system import run, temp_dir

o = arguments(__doc__)
TOKEN_KEY = 'jwt.signing.key = ' + 'k' * 40


class Daemon:
    """A `dfs server` with two data directories, each of which has a volume."""

    def __init__(self, cluster):
        self.cluster, self.node = cluster, cluster[0]
        self.ini = pathlib.Path(self.node.directory, 'dfs.ini')
        self.ini.touch(0o600)
        self.dirs = [self.node.data, temp_dir()]
        plain = self.node.command_line
        self.node.mdir = None
        self.node.options.append('-volume.max=20')
        self.node.command_line = lambda *more: [x for x in plain(*more) if not x.startswith('-dir=')] + [f'-conf={self.ini}']
        self.systemd = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self.node.env = {'NOTIFY_SOCKET': os.path.join(self.node.directory, 'notify')}
        self.systemd.bind(self.node.env['NOTIFY_SOCKET'])
        self.write(self.dirs)
        cluster.up()
        for n in range(6):
            cluster.put(b'x', '000', f'collection=c{n}')
        assert all(any(pathlib.Path(x).glob('*.dat')) for x in self.dirs)

    def write(self, dirs, more=''):
        self.ini.write_text(f'[common]\ndir = {",".join(map(str, dirs))}\n{more}\n')

    def check(self, *words):
        return run([o.dfs, 'config', 'check', *words, f'-conf={self.ini}'], cwd=self.node.directory)

    def has_sent_status(self):
        try:
            return self.systemd.recv(2000, socket.MSG_DONTWAIT).startswith(b'STATUS=')
        except BlockingIOError:
            return False

    def reload(self):
        """What it has logged."""
        offset = len(self.node.log_text())
        self.node.p.send_signal(signal.SIGHUP)
        self.cluster.wait('the reload', self.has_sent_status)
        return self.node.log_text()[offset:]


def rejections_are_predicted(c):
    with Cluster(o.dfs, 1, 'server') as s:
        d = Daemon(s)
        first, second = d.dirs
        clone, twice, absent = temp_dir(), temp_dir(), os.path.join(temp_dir(), 'absent')
        shutil.copy(os.path.join(first, 'vol_dir.uuid'), clone)
        shutil.copy(min(pathlib.Path(first).glob('*.dat')), twice)
        for words, dirs, more in (('does not exist', d.dirs, f'[volume]\njournalDir = {absent}'), ('does not exist', [*d.dirs, absent], ''),
                                  ('is a copy', [*d.dirs, clone], ''), ('holds volume', [*d.dirs, twice], ''),
                                  ('drain it first', [first], ''), ('keep it first', [second, first], '')):
            d.write(dirs, more)
            status, said = d.check('server')
            predicted = re.search('a reload .* would reject all changed options: (.*)', said)
            c.ok(f'{words}: the check says so', status == 0 and predicted and words in predicted[1], said[-600:])
            logged = d.reload()
            c.ok(f'{words}: the reload gives the same reason', predicted and f'options not reloaded: {predicted[1]}\n' in logged, logged)
        c.equal('a rejected directory is left as it was', [len(os.listdir(x)) for x in (clone, twice)], [1, 1])
        c.equal('a clean stop', s.end(), {})


def a_success_is_predicted(c):
    with Cluster(o.dfs, 1, 'server') as s:
        d, new = Daemon(s), temp_dir()
        d.write([*d.dirs, new], 'rack = r9\nlogLevel = debug')
        offset = len(d.node.log_text())
        os.utime(new, (1, 1))
        for words in ['server'], []:
            c.ok('the check says so', 'would succeed; a restart is needed for rack.' in d.check(*words)[1], d.check(*words)[1][-600:])
        c.equal('and changes nothing', (os.listdir(new), len(d.node.low_directories()), 'is now' in d.node.log_text()[offset:]),
                ([], 2, False))
        c.equal('not even for a moment', os.stat(new).st_mtime, 1)
        c.ok('the check of another daemon does not ask this one', 'running' not in d.check('volume')[1])
        c.ok('the reload agrees', 'rack has changed' in d.reload() and len(d.node.low_directories()) == 3)
        d.write(d.dirs)
        c.ok('so it does for a removal', 'would succeed.' in d.check()[1] and len(d.node.low_directories()) == 3)
        c.ok('which only the reload makes', 'options reloaded' in d.reload() and len(d.node.low_directories()) == 2)
        s.end()
        c.ok('without a daemon nothing is predicted', 'running' not in d.check()[1])


def security_settings_are_predicted(c):
    """Only a cluster without a key can enable one."""
    with Cluster(o.dfs, 1, 'server', ['-generateKey=false']) as s:
        d = Daemon(s)
        d.write(d.dirs, '[security]\n' + TOKEN_KEY)
        c.ok('tokens can be enabled, but not by the check', 'would succeed' in d.check()[1] and s.put(b'without a token', '000'))
        d.reload()
        key_file = os.path.join(temp_dir(), 'cluster.key')
        run([o.dfs, 'key', 'new', '-file', key_file])
        for words, more in ('disabling tokens', ''), ('enabling the cluster key', f'[security]\n{TOKEN_KEY}\ncluster.key_file = {key_file}'):
            d.write(d.dirs, more)
            said = d.check()[1]
            predicted = re.search('would reject the security settings: (.*)', said)
            c.ok(f'{words}: the check says so', predicted and words in predicted[1], said[-600:])
            c.ok(f'{words}: the reload gives the same reason', predicted and f'settings not reloaded: {predicted[1]}' in d.reload())


checks = Checks()
run_cases(checks, [rejections_are_predicted, a_success_is_predicted, security_settings_are_predicted])
checks.done()
