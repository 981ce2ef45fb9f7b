"""A simulated cluster whose nodes have an array and an SSD each, and one client of each gateway."""
import contextlib
import os
import pathlib
import random
import re

from kit import simulation
from kit.backup.site import BUCKET, GatewayCluster
from kit.client import ask
from kit.fs.faults import DrivenMount
from kit.nbd import BLOCK, Gateway
from kit.system import ROOT, temp_dir

DISK, FILE_SYSTEM = 'vm', 'home'


def ssd_journals(cluster):
    """{'active': how many use the SSDs, 'fallback': how many cannot}"""
    text = ask(cluster.leader().master, '/metrics')[2].decode()
    return {state: int(n) for state, n in re.findall(r'^dfs_cluster_ssd_journals{state="(\w+)"} (\d+)', text, re.M)}


def mistaken_program(dfs):
    """The build of dfs in which MISTAKE enables a bug."""
    build = os.path.dirname(dfs) if os.path.dirname(dfs) != ROOT else os.path.join(ROOT, 'build', 'release')
    return os.path.join(build, 'tests', 'nemesis', 'mistaken')


class SsdSite(GatewayCluster):
    """Each node has `ssd`, the path of that disk, and `journal_dir` on it.  new_ssd() and new_array() return the path of a new disk."""

    def __init__(self, dfs, count=3, with_option=True, new_ssd=temp_dir, new_array=temp_dir):
        super().__init__(dfs, count)
        for node in self.nodes:
            node.data, node.ssd = new_array(), new_ssd()
            node.journal_dir = pathlib.Path(node.ssd, 'journal')
            node.options.append('-conf=ssd.ini')
            simulation.disk_at(node.data)
            simulation.disk_at(node.ssd)
            self.configure(node, with_option)

    @staticmethod
    def configure(node, with_option):
        """For its next start or reload."""
        pathlib.Path(node.directory, 'ssd.ini').write_text(f'[volume]\njournalDir = {node.journal_dir}\n' if with_option else '')

    def begin(self):
        super().begin()
        self.must('nbd', 'create', '-size=64m', DISK)
        self.must('fs', 'create', FILE_SYSTEM)
        return self

    def wait_on_ssd(self):
        """The journals are those of the disk, of S3, of the file system, and of the list of file systems."""
        self.wait('all journals to use the SSDs', lambda: ssd_journals(self) == {'active': 4, 'fallback': 0}, explain=self.status_text)

    def wait_healthy(self):
        self.wait('a healthy status', self.is_healthy, explain=self.status_text)

    def status_text(self):
        return self.run('status')[1]

    def collections_on_ssds(self):
        return {path.name.rpartition('_')[0] for node in self.nodes for path in node.journal_dir.glob('*.dat')}


@contextlib.contextmanager
def disk_fault(paths, name):
    with contextlib.ExitStack() as stack:
        for path in paths:
            stack.enter_context(simulation.disk_at(path).fault(name))
        yield


def content_of(number):
    return random.Random(number).randbytes(BLOCK)


class Clients(contextlib.ExitStack):
    """`disk` is an NBD connection, and `files` the Calls of a mount.  Leaving a `with` block kills the NBD gateway and the mount."""

    def __init__(self, site):
        super().__init__()
        self.site, self.written = site, 0
        self.gateway = self.enter_context(Gateway(site.dfs, site.masters)).start()
        self.disk = self.enter_context(self.gateway.attach(DISK))
        mount = DrivenMount(site, FILE_SYSTEM, None)
        self.callback(mount.abort)
        mount.up()
        self.files = mount.connect()

    def write_file(self, name, content):
        with self.files.opened(name, os.O_CREAT | os.O_WRONLY):
            self.files.write(content)

    def read_file(self, name):
        with contextlib.suppress(FileNotFoundError), self.files.opened(name, os.O_RDONLY):
            return self.files.read()
        return None

    def write(self, count=5):
        """Writes that many further blocks, objects and files.  Any error is raised."""
        with self.site[0].client() as s3:
            for number in range(self.written, self.written + count):
                self.disk.write(number * BLOCK, content_of(number))
                s3.put(BUCKET, f'n{number}', content_of(number)).must()
                self.write_file(f'n{number}', content_of(number))
        self.written += count

    def missing(self, count):
        """[(kind, number)] of the first `count` writes that cannot be read back."""
        found = []
        with self.site[0].wait_serving().client() as s3:
            for number in range(count):
                contents = {'block': self.disk.read(number * BLOCK, BLOCK), 'object': s3.get(BUCKET, f'n{number}').body,
                            'file': self.read_file(f'n{number}')}
                found += [(kind, number) for kind, content in contents.items() if content != content_of(number)]
        return found
