#!/usr/bin/env python3
"""Tests `dfs config check` on files as people save them, reloading, notifications to systemd, and shell completion.
scale: every
tier: quick"""
import ctypes
import os
import pathlib
import re
import select
import signal
import socket
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import get, get_json
from kit.node import Server
from kit.storage.small_server import SmallServer
from kit.strace import thread_names
from kit.system import ROOT, free_port, run, temp_dir
from kit.wait import PATIENCE_S, eventually, wait_for

o = arguments(__doc__)
c = Checks()
directory = temp_dir()
ini = pathlib.Path(directory, 'dfs.ini')
ini.touch(0o600)
PTRACE_SEIZE, PTRACE_INTERRUPT, PTRACE_DETACH, ANY_THREAD = 0x4206, 0x4207, 17, 0x40000000
KEY = 'a-key-that-nobody-may-see'
CLEAN = f'; B\xfcro\n[common]\ndir = disk\n[master]\ngarbageThreshold = 0.5\nkey = {KEY}\n[volume]\ndirtyMB = 1024\nminFreeSpace = 2.5\n'
os.mkdir(f'{directory}/disk')


def check(text, *words):
    ini.write_bytes(text if isinstance(text, bytes) else text.encode())
    return run([o.dfs, 'config', 'check', *words], cwd=directory)


def values_and_sources(c):
    run([o.dfs, 'key', 'new'], cwd=directory)
    status, text = check(CLEAN + f'[security]\njwt.signing.key = {KEY}\n', '-dirtyMB=8', '-fs', '-volume.undoDays=3')
    c.ok('no key is shown', status == 0 and KEY not in text, text)
    for row in ('master.garbageThreshold 0.5 reload dfs.ini:5', 'volume.dirtyMB 8 restart command line, which overrides dfs.ini:8',
                'volume.port 8080 restart default', 'master.dir disk restart derived from other options',
                'fs.undoDays 3 restart derived from other options', 'master.clientRoom 10 reload default',
                'jwt.signing.key (hidden) reload dfs.ini:11'):
        c.ok(row, row in re.sub(' +', ' ', text).splitlines(), text)
    pathlib.Path(directory, 'security.toml').unlink(missing_ok=True)
    c.equal('the daemon may be named last', check(CLEAN, '-port', '81', 'volume'), check(CLEAN, 'volume', '-port=81'))
    c.ok('a second line is no second disk', "dfs.ini:10: note: 'dir' is also set at dfs.ini:3" in check(CLEAN + 'dir = disk2')[1])
    c.ok('a directory that would be made is named', "directory 'disk;disk2' does not exist" in check('dir = disk;disk2')[1])
    for line, doubt in (('minFreeSpace = 1,5GiB', True), ('max = 1,000', True), ('minFreeSpace = 2, 5', False), ('max = 100,200', False)):
        status, text = check('[volume]\ndir = disk,.\n' + line)
        c.equal(f'two directories, and {line}', (status, 'is read as two values' in text), (0, doubt))
    status, text = check('dir = disk,./disk\nlogFile = no/log\naccessLog = none/log\n[volume]\nport = 9333')
    c.equal('what would end a start', (status, re.findall(r'dfs.ini:(\d)', text)), (2, ['1', '2', '3', '5']))


def values_that_are_easy_to_misread(c):
    for line, meaning in (('defaultReplication = 3', '003: 4 replicas'), ('defaultReplication = 10', '1 in one rack, 1 in other racks'),
                          ('defaultReplication = 0', 'no redundancy'), ('repairDelay = 5', '5 seconds'), ('repairDelay = 90m', '1.5 hours'),
                          ('volumeSizeLimitMB = 30', '30 MiB'), ('garbageThreshold = 1', '100 % of a volume'),
                          ('minFreeSpace = 10', '10 % of the disk'), ('minFreeSpace = 10GiB', '10 GiB kept free'),
                          ('max = 0', 'as many volumes as fit'), ('backgroundMBps = 2048', '2 GiB per second')):
        status, text = check(f'dir = disk\n{line}\n')
        c.ok(line, status == 0 and re.search(f'{line} means .*{meaning}', text), text)


def only_what_seaweedfs_accepts_is_tolerated(c):
    for words in ('volume -writeCache=of', 'volume -writeCache', 'master -electionTimeout=banana', 'volume -inflightUploadDataTimeout=x',
                  'volume -dir=disk,.,.. -disk=ssd,hdd', 'volume -pidFile=-', 'master -ip=10.0.0.1/24'):
        c.equal(words, check('', *words.split())[0], 2)
    c.equal('in the section of another daemon', check('[volume]\nwriteCache = of\n', 'master')[0], 2)
    for words in ('master -electionTimeout=-1s', 'volume -inflightUploadDataTimeout=9999h', 'volume -inflightDownloadDataTimeout=9999h',
                  'volume -disk=', 'volume -accessLog=- -logFile=-', 'volume -dir=disk,. -disk=ssd,'):
        c.equal(words, check('', *words.split())[0], 0)


def all_mistakes_at_once(c):
    lines = [('logLevle = info', 'logLevel'), ('rack r1', 'name = value'), ('rack =\xa0r1', 'no-break'), ('dir = dfs.ini', 'not a directory'),
             ('[mastr]', '[master]'), ('port = 99999', '65535'), ('peers = 127.0.0.1:x', 'peers'), ('[volume', "']'"),
             ('peers = a:1', '[master]'), ('max = 1,2', 'each directory'), ('minFreeSpace = much', '5GiB'), ('nonsense', 'name = value'),
             ('[security]', None), ('jwt.singing.key = ' + KEY, 'jwt.signing.key'), ('access.ui = perhaps', 'true or false')]
    status, text = check('\n'.join(line for line, _ in lines))
    c.ok('each is told once', status == 2 and len(text.splitlines()) == len(lines) - 1 and KEY not in text, text)
    for number, (line, meant) in enumerate(lines, 1):
        if meant:
            c.ok(line, re.search(f'dfs.ini:{number}: .*{re.escape(meant)}', text), text)
    c.equal('another kind of file fills no screen for ever', len(check('x\n' * 5000)[1].splitlines()), 100)


def as_people_save_it(c):
    clean = check(CLEAN)
    c.equal('the clean file', clean[0], 0)
    for text in (CLEAN.encode('utf-8-sig'), CLEAN.encode('cp1252'), CLEAN.rstrip(), *(CLEAN.replace(*x) for x in (
            ('\n', '\r\n'), ('\n', ' \n\t'), (' = ', ': '), ('disk', '"disk"'), ('0.5', "'0.5' # half"), ('[master]', '[ Master ]'),
            ('[volume]', '\ufeff[volume]')))):
        c.ok('as the clean file', check(text) == clean, repr(text))
    for text, cause in ((CLEAN.encode('utf-16'), 'UTF-16'), (CLEAN.encode('utf-16-be'), 'UTF-16'), *((CLEAN.replace(a, b), x) for a, b, x in (
            ('\n', '\r', 'line endings'), ('0.5', '0,5', 'decimal point'), ('2.5', '2,5', 'decimal point'), ('1024', '1.024', 'separators'),
            ('1024', '1 GB', 'unit'), ('disk', '\u201cdisk\u201d', 'typographic'), ('disk', '"disk", "disk2"', 'quote'),
            ('disk', '"disk', 'quote'),
            ('dirtyMB', 'DIRTY_MB', 'did you mean -dirtyMB'), ('disk', 'disk\u200b', 'invisible'), ('[volume]\n', '[volume] ', 'own line')))):
        said = check(text)[1]
        c.ok(cause, re.search(rf"dfs.ini(:\d+|'): .*{cause}", said), said)


class Service(Server):
    """With the test in systemd's place."""

    def __init__(self, address, **env):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(address.replace('@', '\0'))
        self.socket.settimeout(PATIENCE_S)
        ini.write_text('')
        super().__init__(o.dfs, None, [f'-conf={ini}', '-master.key=' + KEY, '-asideHours=1'], {'NOTIFY_SOCKET': address, **env}, wait=False)
        c.equal('it is ready', self.hear(), 'READY=1')

    def hear(self):
        return self.socket.recv(2000).decode()

    def reload(self, text):
        ini.unlink() if text is None else ini.write_text(text)
        self.p.send_signal(signal.SIGHUP)
        status = self.hear()
        self.log_at_status = self.log_text()
        return status

    def scrub_days(self):
        return get_json(f'http://{self.volume}/status')['Scrub']['Days']


def every_text_file_is_read_alike(c):
    key, path = 'ab' * 32, pathlib.Path(directory, 'file')
    path.touch(0o600)
    for words, text in (('volume -options=file', 'port=81\n'), ('s3 -provision=file', '[bucket abc]\n'),
                        ('volume -security=file', f'[cluster]\nkey = "{key}"\n')):
        results = []
        for content in text.encode(), ('\ufeff#\r\n\ufeff' + text.replace('\n', '\r\n')).encode(), text.encode('utf-16'):
            path.write_bytes(content)
            status, said = check('', *words.split())
            results.append((status, 'UTF-16' in said))
        c.equal(f'{words}: clean, from Windows, and as UTF-16', results, [(0, False), (0, False), (2, True)])
    pathlib.Path(directory, 'file.yaml').write_bytes('access:\n  ui: true\n'.encode('utf-16'))
    c.equal('YAML may be UTF-16', check('', 'volume', '-security=file.yaml')[0], 0)


def reloading(c):
    s = Service(f'{directory}/notify')
    s.wait_ready()
    changed = 'scrubDays = 2\nbackgroundMBps = 3\ndefaultReplication = 002\nasideHours = 2\ndirtyMB = 8\nrack = r9\n'
    for _ in range(2):
        c.equal('what waits is named', s.reload(changed), 'STATUS=options reloaded; a restart is needed for rack, volume.dirtyMB')
    c.equal('the status is sent after the whole reload', s.log_at_status.count('security settings reloaded'), 2)
    c.equal('the rest is taken, once', (s.scrub_days(), s.log_text().count("scrubDays is now '2'")), (2, 1))
    wait_for('a master that wants three replicas', lambda: 'fid' not in s.assign())
    for wrong in ('scrubDays = 5\nscrubDais = 1\n', None):
        c.ok(f'{wrong!r} changes nothing', 'not reloaded' in s.reload(wrong) and s.scrub_days() == 2)
    c.ok('the log has the line', s.says('dfs.ini:2: unknown option'))
    s.reload(f'slowMs = 1\naccessLog = {directory}/access')
    c.ok('a slow request is logged', eventually(lambda: s.put(bytes(4 << 20)) and 'slow' in s.log_text().split("slowMs is now '1'")[1]))
    wait_for('the access log', lambda: s.assign() and '/dir/assign' in pathlib.Path(directory, 'access').read_text())
    c.equal('a line that is gone is the default again', (s.reload('logLevel = error'), s.scrub_days()), ('STATUS=options reloaded', 14))
    logged = pathlib.Path(directory, 'access').stat().st_size
    s.assign()
    c.equal('a quiet end', (s.end(), s.hear(), 'stopped cleanly' in s.log_text()), (0, 'STOPPING=1', False))
    c.ok('the access log was switched off', pathlib.Path(directory, 'access').stat().st_size == logged)


def sighup_reopens_the_log(c):
    folder = temp_dir()
    log = os.path.join(folder, 'dfs.log')
    s = SmallServer(o.dfs, ['-logFile', log], directory=folder)
    os.rename(log, log + '.1')
    s.p.send_signal(signal.SIGHUP)
    wait_for('the log to be opened anew', lambda: os.path.exists(log))
    c.ok('SIGHUP opens the log anew and harms nothing', s.put(b'x') is not None)
    c.equal('SIGTERM', s.end(), 0)
    c.ok('later lines are in the new one', 'stopped cleanly' in open(log).read())


def one_loop_stands_still(c):
    s = Service('@' + directory, WATCHDOG_USEC='200000')
    ptrace = ctypes.CDLL(None).ptrace
    for name in ('dfs-master', 'vs-control'):
        c.equal('signs of life', [s.hear(), s.hear()], ['WATCHDOG=1'] * 2)
        wait_for('the thread', lambda name=name: name in thread_names(s.pid).values())
        thread = min(int(t) for t, x in thread_names(s.pid).items() if x == name)
        c.equal(f'{name} is held', [ptrace(x, thread, None, None) for x in (PTRACE_SEIZE, PTRACE_INTERRUPT)], [0, 0])
        os.waitpid(thread, ANY_THREAD)
        for _ in range(2):  # the first round takes the signs from before
            count = s.log_text().count(f"'{name}' is not responding")
            c.ok(f'the log names {name}', eventually(lambda: s.log_text().count(f"'{name}' is not responding") > count + 1))
            signs = []
            while select.select([s.socket], [], [], 0)[0]:
                signs.append(s.hear())
        c.equal('none while it is', signs, [])
        ptrace(PTRACE_DETACH, thread, None, None)
    s.socket.close()
    c.equal('a systemd that is gone does no harm', s.end(), 0)


def which_store_a_tool_asks(c):
    s, here = Server(o.dfs, temp_dir()), temp_dir()
    fid, nobody = s.put(b'kept')[1:], free_port()
    host, port = s.master.split(':')
    pathlib.Path(here, 'dfs.ini').write_text(f'[common]\nip = {host}\n[master]\nport = {port}\n')
    c.ok('status finds the masters of its node', f'Reported by {s.master} at' in run([o.dfs, 'status'], cwd=here)[1])
    c.ok('unless others are named', f'{host}:{nobody}' in run([o.dfs, 'status', f'-master={host}:{nobody}'], cwd=here)[1])
    pathlib.Path(here, '-ttl').write_text('a file')
    for tool, word in (('delete', fid), ('download', fid), ('upload', 'dfs.ini')):
        status, text = run([o.dfs, tool, '-master', s.master, word, '-master', f'{host}:{nobody}'], cwd=here)
        c.equal(f'{tool} with an option too late', (status, text),
                (2, f"dfs {tool}: option '-master' must come before '{word}'; nothing was done\n"))
    c.equal('nor with one that is unknown', [run([o.dfs, 'delete', '-master', s.master, fid, x])[0] for x in ('--help', '-mastr')], [2, 2])
    c.equal('the file is still there', get(f'http://{s.volume}/{fid}')[0], 200)
    c.equal('a file may be named like an option', run([o.dfs, 'upload', '-master', s.master, 'dfs.ini', '-ttl'], cwd=here)[0], 0)
    c.equal('the server ends', s.end(), 0)


def completion(c):
    """Keys are typed into the shells, and a stand-in for the program's other commands shows the line that they made."""
    lines = {'conf\tch\tvol\t': 'config check volume', 'server -volume.durab\tpa\t': 'server -volume.durability paced',
             'volume -durability=pa\t-conf dfs.i\t': 'volume -durability=paced -conf dfs.ini', 'cluster tr\t': 'cluster transfer'}
    stand_in = f'dfs() {{ if [ $1 = help ]; then {o.dfs} "$@"; else echo "$*" >>typed; fi; }}'
    os.symlink(f'{ROOT}/conf/package/completion.zsh', f'{directory}/_dfs')
    for shell, load in (('bash --norc', f'. {ROOT}/conf/package/completion.bash'),
                        ('zsh -f', 'fpath+=($PWD); autoload compinit; compinit -u -D; zstyle "*" insert-tab false')):
        keys = '\n'.join([load, stand_in, 'echo -n >typed', *('dfs ' + x for x in lines), 'exit\n'])
        keyboard, terminal = os.openpty()
        os.write(keyboard, keys.encode())
        subprocess.run(['setsid', '--ctty', '--wait', *shell.split()], stdin=terminal, stdout=terminal, stderr=terminal, cwd=directory,
                       env={**os.environ, 'HOME': directory, 'TERM': 'dumb'}, timeout=PATIENCE_S, check=True)
        c.equal(shell, pathlib.Path(directory, 'typed').read_text().splitlines(), list(lines.values()))


run_cases(c, [values_and_sources, values_that_are_easy_to_misread, only_what_seaweedfs_accepts_is_tolerated, all_mistakes_at_once,
              as_people_save_it, every_text_file_is_read_alike, reloading, sighup_reopens_the_log, one_loop_stands_still,
              which_store_a_tool_asks, completion])
c.done()
