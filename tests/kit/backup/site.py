"""A cluster with every kind of named data, and what an operator does to it, for the tests of restores."""
import collections
import contextlib
import os
import pathlib
import random
import re
import shlex

from kit.client import NoResponse
from kit.cluster import Cluster
from kit.nbd import BLOCK, Gateway, Rejected
from kit.node import empty_directory
from kit.s3.servers import S3Server
from kit.system import free_port, run, temp_dir
from kit.wait import eventually

KINDS = ('blob', 'object', 'disk', 'file system')
BUCKET = 'pail'
ATTEMPT_S = 20  # of virtual time

Name = collections.namedtuple('Name', 'kind text content')


def advice_in(output):
    """The commands that dfs suggests, as lists of words without the program."""
    return [shlex.split(x) for x in re.findall(r': +dfs (.*)$', output, re.M)]


def loss_option(output):
    """The option that a failed restore suggests, or None."""
    found = re.search(r'-acceptLoss (\S+)$', output, re.M)
    return found and f'-acceptLoss={found[1]}'


class GatewayCluster(Cluster):
    """One or three `dfs server -s3 -fs`, each with a replica of everything.  It is created stopped."""

    def __init__(self, dfs, count=1):
        options = ['-s3.partitions=1', f'-master.defaultReplication=00{count - 1}',
                   '-master.minReplicas=' + ('1' if count == 1 else 'majority')]
        super().__init__(dfs, count, 'server', options)
        self.ssd = None

    def add(self, host='127.0.0.1', kind=None):
        self.made += 1
        return self.enlist(self.nodes, S3Server(self.dfs, [*self.options, '-fs', f'-fs.port.peer={free_port()}'], name=f'n{self.made}'))

    def run(self, *words, timeout_s=400):
        """(exit status, output) of a command for this cluster."""
        return run([self.dfs, *map(str, words)], timeout_s, env={'DFS_MASTER': self.masters})

    def must(self, *words):
        status, output = self.run(*words)
        if status != 0:
            raise RuntimeError(f'dfs {words} exited with {status}: {output}')
        return output

    def begin(self):
        """Starts a new cluster."""
        self.up()[0].wait_serving().client().create_bucket(BUCKET)
        return self

    def stop(self):
        for node in self.nodes:
            node.abort()

    def try_start(self):
        """Starts the nodes, and returns None.  If the first one refuses to start, it returns the reason."""
        first = self[0].start()
        eventually(lambda: first.p.poll() is not None or first.status())
        if first.p.poll() is None:
            self.start()
            return None
        first.running = False
        return first.last_log_text()

    def restore(self, backup, *options):
        return self.run('restore', backup, f'-dir={self[0].data}', f'-mdir={self[0].mdir}', *options)

    def promote(self, backup, *options):
        self[0].data = str(backup)
        return self.run('restore', backup, '-inPlace', f'-mdir={self[0].mdir}', *options)

    @contextlib.contextmanager
    def failing_backup(self, backup):
        """Meanwhile a run cannot store the content of S3, because directories have the names of its temporary files."""
        obstacles = [backup / (x.stem + '.backup.tmp') for x in sorted(pathlib.Path(self[0].data).glob('s3[_@]*.dat'))]
        for path in obstacles:
            path.mkdir(parents=True)
        yield
        for path in obstacles:
            path.rmdir()

    def move_roots_to_ssd(self):
        """Restarts a single node with a second disk, which gets the log collection."""
        self.end()
        self.ssd = temp_dir()
        self[0].options += [f'-dir={self[0].data},{self.ssd}', '-volume.disk=hdd,ssd']
        self.up()
        self.wait('the policy', lambda: self.run('collection', 'set', 'dfs-log', '-disk=ssd', '-replication=000')[0] == 0)
        self.wait('the move', lambda: not list(pathlib.Path(self[0].data).glob('dfs-log_*.dat')))

    def lose_ssd(self, with_master):
        self.stop()
        empty_directory(self.ssd)
        if with_master:
            empty_directory(self[0].mdir)

    # ---- data ----

    @staticmethod
    def text_and_content(number):
        return f'n{number}', random.Random(number).randbytes(25 * BLOCK)

    def create(self, kind, number):
        """Returns a Name.  A file system stays empty."""
        text, content = self.text_and_content(number)
        if kind == 'blob':
            text = self.put(content, '', f'collection=c{number % 2}')
        elif kind == 'object':
            self[0].wait_serving().client().put(BUCKET, text, content).must()
        elif kind == 'disk':
            self.must('nbd', 'create', '-size=1m', text)
            self.write_disk(text, content)
        else:
            self.must('fs', 'create', text)
        return Name(kind, text, content)

    def create_all(self, first_number=0):
        return [self.create(kind, number) for number, kind in enumerate(KINDS, first_number)]

    def write_disk(self, text, content):
        with Gateway(self.dfs, self.masters).start() as gateway:
            with gateway.attach(text) as disk:
                disk.write(0, content)
                disk.disconnect()
            gateway.end()

    def read_disk(self, name):
        with Gateway(self.dfs, self.masters).start() as gateway:
            with gateway.connect(name.text, timeout=ATTEMPT_S) as disk:
                content = disk.read(0, len(name.content))
                disk.disconnect()
            gateway.end()
        return content

    def reads(self, name):
        try:
            if name.kind == 'blob':
                return self[0].read(name.text, ATTEMPT_S) == name.content
            if name.kind == 'object':
                return self[0].client(timeout=ATTEMPT_S).get(BUCKET, name.text).body == name.content
            if name.kind == 'disk':
                return self.read_disk(name) == name.content
            return self.run('fs', 'check', name.text)[0] == 0
        except (OSError, NoResponse, Rejected):
            return False

    def unreadable(self, names):
        """[(kind, text)]"""
        return [name[:2] for name in names if not self.reads(name)]

    # ---- the status ----

    def is_healthy(self):
        return self.run('status')[0] == 0

    def lacks_only_replicas(self):
        """Whether a single node is as healthy as it can be with the volumes of three."""
        findings = self[0].get('/cluster/health').get('Findings') or []
        kinds = {x['Kind'] for x in findings if x['Severity'] in ('at risk', 'unreadable')}
        return len(self.nodes) == 1 and 'few_copies' in kinds and kinds <= {'few_copies', 'degraded', 'weak_replication'}


def new_backup_path():
    return pathlib.Path(temp_dir(), 'backup')


def remove_volumes(backup, pattern):
    paths = list(backup.glob(pattern))
    assert paths, os.listdir(backup)
    for path in paths:
        path.unlink()
