"""NFS-Ganesha with the export of docs/nfs.md, and the programs of libnfs as its clients, which run as root and are not squashed.
Debian's packages are only unpacked, because installing them would start services."""
import fcntl
import functools
import os
import pathlib
import re
import shutil
import subprocess

from kit.fs.mounts import NOBODY, c_call, isolate
from kit.manual import commands
from kit.network import CLONE_NEWNET, sh
from kit.process import Process
from kit.system import ROOT, free_port, temp_dir
from kit.systemd.container import output
from kit.wait import PATIENCE_S

PACKAGES = 'nfs-ganesha', 'nfs-ganesha-vfs', 'libnfs-utils', 'rpcbind'
SETTINGS = '''
NFS_CORE_PARAM {{
    Protocols = 3, 4; NFS_Port = {port}; MNT_Port = {mount_port}; {newer}
    Enable_NLM = false; Enable_RQUOTA = false; Enable_UDP = false; Plugins_Dir = "{plugins}";
}}
NFSV4 {{ Graceless = true; RecoveryRoot = "{directory}"; Only_Numeric_Owners = true; UseGetpwnam = true; DomainName = localdomain; }}
NFS_KRB5 {{ Active_krb5 = false; }}
'''


def ganesha_files():
    """The directory below build/ with the packages, and the libraries that this machine lacks.  They are fetched if they are missing."""
    return debian_files('ganesha', PACKAGES)


def debian_files(name, packages):
    """The same for any packages, in build/NAME."""
    directory = pathlib.Path(ROOT, 'build', name)
    directory.parent.mkdir(exist_ok=True)
    with open(f'{directory}.lock', 'w') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / 'root').exists():
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            plan = output('apt-get', 'install', '--simulate', '--no-install-recommends', *packages)
            output('apt-get', 'download', '-qq', *{*packages, *re.findall(r'^Inst (lib\S+)', plan, re.M)}, cwd=directory)
            output('sh', '-ec', 'for package in *.deb; do dpkg-deb -x $package new; rm $package; done; mv new root', cwd=directory)
    return directory / 'root'


@functools.cache
def _libraries():
    return {'LD_LIBRARY_PATH': ':'.join(sorted({str(x.parent) for x in ganesha_files().rglob('lib*.so*')}))}


@functools.cache
def _newer_settings():
    """Ganesha 6 needs this setting to run without CAP_SYS_RESOURCE, and 4 does not know it."""
    name = 'allow_set_io_flusher_fail'
    return f'{name} = true;' if name.encode() in (ganesha_files() / 'usr/bin/ganesha.nfsd').read_bytes() else ''


def _cover_etc():
    """Adds what an installation would, in a layer that only this script sees."""
    os.mkdir('/run/upper')
    os.mkdir('/run/work')
    os.symlink('/proc/self/mounts', '/run/upper/mtab')
    users = pathlib.Path('/etc/passwd').read_text()
    pathlib.Path('/run/upper/passwd').write_text(f'{users}_rpc:x:{NOBODY}:{NOBODY}::/run/rpcbind:/bin/false\n')
    sh('mount', '-t', 'overlay', '-o', 'lowerdir=/etc,upperdir=/run/upper,workdir=/run/work', 'none', '/etc')


def _start_rpcbind():
    """Ganesha needs it for NFS 3."""
    os.mkdir('/run/rpcbind')
    rpcbind = Process([next(ganesha_files().rglob('sbin/rpcbind')), '-f'], temp_dir(), 'rpcbind', _libraries())
    rpcbind.wait('rpcbind', rpcbind.listens)


def isolate_exports(checks):
    """isolate(), with a network and a /run of the script's own.  fs.leases-enable belongs to the whole machine, so the script and its programs
    see a file in its place, which is returned."""
    isolate(checks)
    ganesha_files()
    c_call('unshare', CLONE_NEWNET)
    sh('ip', 'link', 'set', 'lo', 'up')
    sh('ip', 'address', 'add', '192.0.2.1/32', 'dev', 'lo')  # without one, getaddrinfo() finds no address for libnfs
    sh('mount', '--no-mtab', '-t', 'tmpfs', 'none', '/run')
    leases = pathlib.Path('/run/leases-enable')
    leases.write_text('0\n')
    sh('mount', '--bind', str(leases), '/proc/sys/fs/leases-enable')
    _cover_etc()
    _start_rpcbind()
    return leases


class Ganesha(Process):
    """Exports a directory during a `with` block.  `version` is that of the clients.  With 4, libnfs 4.0 cannot write 4 KB at once."""

    def __init__(self, exported, version=4):
        super().__init__(None, temp_dir(), 'ganesha', _libraries())
        self.exported, self.version, self.files = os.fspath(exported), version, ganesha_files()
        self.port, self.mount_port = free_port(), free_port()
        plugins = next(self.files.rglob('libfsalvfs.so')).parent
        settings = SETTINGS.format(port=self.port, mount_port=self.mount_port, newer=_newer_settings(), plugins=plugins,
                                   directory=self.directory)
        export = commands('docs/nfs.md', 'NFS-Ganesha').replace('/srv/dfs/team', f'"{self.exported}"')
        self.configuration = pathlib.Path(self.directory, 'ganesha.conf')
        self.configuration.write_text(settings + export.replace('10.0.0.0/24', '127.0.0.1').replace('Squash = Root', 'Squash = None'))

    def __enter__(self):
        self.spawn([self.files / 'usr/bin/ganesha.nfsd', '-F', '-f', self.configuration, '-L', 'STDERR', '-p', f'{self.directory}/pid'])
        self.wait('NFS-Ganesha', lambda: self.listens(self.port) and self.listens(self.mount_port))
        return self

    def __exit__(self, failure, *_):
        if failure:
            print('\n#   '.join([f'# the end of the log of {self}:', *self.log_text().splitlines()[-10:]]), flush=True)
        self.abort()

    def url(self, path):
        return f'nfs://127.0.0.1{self.exported}/{path}?version={self.version}&nfsport={self.port}&mountport={self.mount_port}'

    def client(self, program, *arguments, stdout=subprocess.PIPE):
        """The output of a program of libnfs.  Raises OSError if it fails."""
        done = subprocess.run([self.files / 'usr/bin' / program, *arguments], stdout=stdout, stderr=subprocess.PIPE, timeout=PATIENCE_S,
                              env={**os.environ, **_libraries()})
        if done.returncode != 0:
            raise OSError(f'{program} exited with {done.returncode}: {done.stderr} {(done.stdout or b"")[-300:]}')
        return done.stdout

    def names(self, path):
        return sorted(line.split()[-1] for line in self.client('nfs-ls', self.url(path)).decode().splitlines())

    def read(self, path):
        return self.client('nfs-cat', self.url(path))

    def upload(self, source, path):
        self.client('nfs-cp', source, self.url(path))
