"""Namespaces and cgroups in which Podman and Kubernetes can run without changing this machine, or reaching any other."""
import contextlib
import os
import pathlib
import shutil
import socket
import subprocess
import sys

from kit.release import cache_directory
from kit.system import ROOT, Unsupported, require_namespaces, run, temp_dir
from kit.wait import PATIENCE_S, wait_for

CACHE = pathlib.Path(ROOT, 'build/containers')
TOOLS = CACHE / 'tools/bin'
CONDA_PACKAGES = ['docker-compose', 'kubernetes-server=1.34', 'kubernetes-node=1.34', 'kubernetes-client=1.34', 'etcd', 'coredns']
HOST_NAME = 'node'
BRIDGE = 'pods'
ADDRESS = '10.87.0.1'
LONG_S = 5 * PATIENCE_S
HIERARCHIES_VARIABLE = 'DFS_TEST_CGROUP_MOUNTS'
# These belong to no namespace.  kubelet writes each one that has another value.
KUBELET_SYSCTLS = {'vm/overcommit_memory': 1, 'vm/panic_on_oom': 0, 'kernel/panic': 10, 'kernel/panic_on_oops': 1,
                   'kernel/keys/root_maxkeys': 1000000, 'kernel/keys/root_maxbytes': 25000000}


def must(*argv, text='', timeout=LONG_S, cwd=None):
    """Runs a command with `text` as its input, and returns its standard output.  A failure raises an error."""
    p = subprocess.run(argv, input=text, capture_output=True, text=True, errors='replace', timeout=timeout, cwd=cwd)
    if p.returncode != 0:
        raise RuntimeError(f'{" ".join(map(str, argv))} exited with {p.returncode}:\n{p.stdout[-3000:]}{p.stderr[-3000:]}')
    return p.stdout


def write(path, text):
    """Replaces a file or a link, creates its directory if necessary, and returns the path."""
    path = pathlib.Path(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    path.write_text(text)
    return path


# ---- outside ----

def host_settings():
    return {name: pathlib.Path('/proc/sys', name).read_text() for name in [*KUBELET_SYSCTLS, 'net/ipv4/ip_forward', 'kernel/hostname']}


def cgroup_mounts():
    """The lines of /proc/mounts for the hierarchies."""
    return [line for line in pathlib.Path('/proc/mounts').read_text().splitlines() if line.split()[2] in ('cgroup', 'cgroup2')]


def own_cgroup(mount):
    _, place, kind, options, *_ = mount.split()
    names = options.split(',') if kind == 'cgroup' else ['']
    for line in pathlib.Path('/proc/self/cgroup').read_text().splitlines():
        _, controllers, path = line.split(':', 2)
        if controllers.split(',')[0] in names:
            return pathlib.Path(place + path)
    raise Unsupported(f'this process has no cgroup in {place}')


@contextlib.contextmanager
def new_cgroup(parent):
    group = parent / f'dfs-test-{os.getpid()}'
    group.mkdir()
    try:
        for name in 'cpuset.cpus', 'cpuset.mems':
            if (group / name).exists():
                (group / name).write_text((parent / name).read_text())
        if (group / 'cpu.shares').exists():
            (group / 'cpu.shares').write_text('4096')  # by default, a whole cluster would have the weight of one thread
        yield group
    finally:
        wait_for(f'the removal of {group}', lambda: run(['find', group, '-type', 'd', '-delete'])[0] == 0)


def require_tools():
    require_namespaces()
    if not os.access('/sys/fs/cgroup/memory/memory.limit_in_bytes', os.W_OK):
        raise Unsupported('it needs a writable cgroup v1')
    for program in 'podman', 'containerd', 'catatonit':
        if not shutil.which(program):
            raise Unsupported(f'it needs {program}, which `make deps-container` installs')
    if not (TOOLS / 'kubelet').exists():
        if not shutil.which('micromamba'):
            raise Unsupported('it needs micromamba, to install Kubernetes')
        must('micromamba', 'create', '-y', '-q', '-p', TOOLS.parent, '-c', 'conda-forge', *CONDA_PACKAGES)


def run_script_inside():
    """Returns the exit status.  Variables that name a proxy, an engine or a cluster of the user are not passed on."""
    mounts = cgroup_mounts()
    prefixes = 'DFS_TEST_', 'DFS_RELEASE', 'ONLY', 'KEEP', 'PATIENCE', 'PYTHON'
    environment = {name: value for name, value in os.environ.items() if name.startswith(prefixes)}
    environment |= {HIERARCHIES_VARIABLE: '\n'.join(mounts), 'TMPDIR': temp_dir(), 'HOME': '/run/home', 'PATH': f'{TOOLS}:{os.environ["PATH"]}'}
    environment['DFS_TEST_RELEASE_CACHE'] = cache_directory()
    with contextlib.ExitStack() as stack:
        groups = [stack.enter_context(new_cgroup(own_cgroup(mount))) for mount in mounts]

        def join_groups():
            for group in groups:
                (group / 'cgroup.procs').write_text('0')

        return subprocess.call(['setpriv', '--pdeathsig=KILL', 'unshare', '--net', '--mount', '--pid', '--ipc', '--uts', '--cgroup',
                                '--kill-child', '--mount-proc', 'catatonit', '--', sys.executable, *sys.argv],
                               env=environment, preexec_fn=join_groups)


# ---- inside ----

def mount_private_directories():
    must('mount', '-t', 'tmpfs', '-o', 'mode=755', 'tmpfs', '/run')
    for name in 'home', 'dpkg', 'etc/upper', 'etc/work':
        os.makedirs(f'/run/{name}')
    must('mount', '--bind', '-o', 'ro', '/var/lib/dpkg', '/run/dpkg')
    for place in '/var/lib', '/var/log', '/var/cache', '/dev/shm':
        must('mount', '-t', 'tmpfs', '-o', 'mode=755', 'tmpfs', place)
    os.symlink('/run/dpkg', '/var/lib/dpkg')  # for make-root.sh
    must('mount', '-t', 'overlay', '-o', 'lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work', 'overlay', '/etc')


def protect_sysctls():
    for name in 'vm', 'kernel', 'fs':
        must('mount', '--bind', '-o', 'ro', f'/proc/sys/{name}', f'/proc/sys/{name}')
    for name, value in KUBELET_SYSCTLS.items():
        must('mount', '--bind', write(f'/run/sysctl/{name}', f'{value}\n'), f'/proc/sys/{name}')


def remount_sys(mounts):
    """The new mounts show only this namespace's network devices and cgroups."""
    must('umount', '--lazy', '/sys')
    must('mount', '-t', 'sysfs', '-o', 'ro', 'sysfs', '/sys')
    must('mount', '-t', 'tmpfs', '-o', 'mode=755', 'tmpfs', '/sys/fs/cgroup')
    for mount in mounts:
        source, place, kind, options, *_ = mount.split()
        os.makedirs(place)
        must('mount', '-t', kind, '-o', options, source, place)


def create_network():
    socket.sethostname(HOST_NAME)
    must('ip', 'link', 'set', 'lo', 'up')
    must('ip', 'link', 'add', BRIDGE, 'address', '02:00:00:00:00:01', 'type', 'bridge')
    must('ip', 'address', 'add', f'{ADDRESS}/24', 'dev', BRIDGE)
    must('ip', 'link', 'set', BRIDGE, 'up')
    write('/etc/hosts', f'127.0.0.1 localhost\n{ADDRESS} {HOST_NAME}\n')
    write('/etc/resolv.conf', f'nameserver {ADDRESS}\n')  # Podman would replace a loopback address with public name servers


def is_isolated():
    return HIERARCHIES_VARIABLE in os.environ and os.getppid() == 1


def isolate(checks, download=None):
    """Starts this script again in new namespaces, and returns only there.  Their processes, mounts and cgroups end with the script.
    download() is called before that, while there still is a network."""
    if is_isolated():
        os.umask(0o022)
        mount_private_directories()
        protect_sysctls()
        remount_sys(os.environ[HIERARCHIES_VARIABLE].splitlines())
        create_network()
        must('mount', '--make-rshared', '/')
        return
    try:
        require_tools()
    except Unsupported as why:
        checks.skip_all(why)
    if download:
        download()
    before = host_settings()
    status = run_script_inside()
    if host_settings() != before:
        sys.exit(f'FAIL the settings of the host have changed from {before} to {host_settings()}')
    sys.exit(status)
