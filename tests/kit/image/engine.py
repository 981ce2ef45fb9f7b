"""Builds the image of a Dockerfile, and runs it as an engine would: as PID 1 in namespaces and cgroups.  Needs root.

Only what the files of conf/container/ use is implemented, and any other instruction is an error."""
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile

from kit.process import Process
from kit.system import ROOT, run, temp_dir
from kit.wait import PATIENCE_S, wait_for

CPU_PERIOD_US = 100000


def stages(dockerfile):
    """[[(instruction, its arguments) ...] for each FROM]."""
    found = []
    for line in re.sub(r'\\\n', ' ', re.sub(r'(?m)^#.*\n', '', pathlib.Path(dockerfile).read_text())).splitlines():
        if line.startswith('FROM '):
            found.append([])
        if line:
            found[-1].append(tuple(line.split(' ', 1)))
    return found


def build_from_program(stage, program):
    """Runs only the last instruction, which assembles /image from the compiled dfs, and runs it on this machine."""
    root = temp_dir()
    variables = dict(arguments.split('=') for instruction, arguments in stage if instruction == 'ARG')
    script = stage[-1][1].replace(' dfs /image', f' {shlex.quote(os.path.abspath(program))} {root}/image')
    subprocess.run(['sh', '-c', script], cwd=ROOT, env={**os.environ, **variables}, check=True)
    return root


class Image:
    """`root` is its file system, and `settings` has the arguments of the last stage's instructions."""

    def __init__(self, dockerfile, program):
        build, final = stages(dockerfile)
        self.settings = dict(final)
        known = {'FROM', 'COPY', 'ENV', 'USER', 'WORKDIR', 'VOLUME', 'EXPOSE', 'HEALTHCHECK', 'ENTRYPOINT', 'CMD'}
        if len(final) != len(known) or set(self.settings) != known or self.settings['FROM'] != 'scratch':
            raise NotImplementedError(final)
        source = re.fullmatch(rf'--from={build[0][1].split()[-1]} (\S+) /', self.settings['COPY'])[1]
        self.root = build_from_program(build, program) + source
        self.environment = dict(pair.split('=', 1) for pair in shlex.split(self.settings['ENV']))
        self.health_check = json.loads(self.settings['HEALTHCHECK'].split(' CMD ')[1])
        for directory in 'dev', 'proc', 'sys/fs/cgroup':
            os.makedirs(os.path.join(self.root, directory))
        pathlib.Path(self.root, 'etc/hosts').touch()

    def size_bytes(self):
        return int(run(['du', '-sb', self.root])[1].split()[0])


class Cgroups(contextlib.ExitStack):
    """The limits of one container, in new groups below this process's own.  `mounts` maps the places in the container to them.

    It sets no limits without a writable cgroup v1.  In version 2, a group that has processes cannot have children with limits, and the
    test must not leave its own group."""

    def __init__(self, memory_bytes, cpus):
        super().__init__()
        self.mounts = {}
        if self.possible():
            self.memory = self.add('memory', {'memory.limit_in_bytes': memory_bytes})
            self.add('cpu', {'cpu.cfs_period_us': CPU_PERIOD_US, 'cpu.cfs_quota_us': int(cpus * CPU_PERIOD_US) if cpus else -1})

    @staticmethod
    def own(controller):
        found = re.search(rf'(?m)[:,]{controller}(?:,[^:]*)?:(.*)', pathlib.Path('/proc/self/cgroup').read_text())
        return found and f'/sys/fs/cgroup/{controller}{found[1]}'

    @classmethod
    def possible(cls):
        return all(cls.own(controller) and os.access(os.path.join(cls.own(controller), name), os.W_OK)
                   for controller, name in (('memory', 'memory.limit_in_bytes'), ('cpu', 'cpu.cfs_quota_us')))

    def add(self, controller, values):
        group = pathlib.Path(tempfile.mkdtemp(prefix='dfs-test-', dir=self.own(controller)))
        self.callback(wait_for, 'the removal of a cgroup', lambda: run(['rmdir', group])[0] == 0)
        group.chmod(0o755)
        for name, value in values.items():
            (group / name).write_text(str(value))
        self.mounts[f'/sys/fs/cgroup/{controller}'] = str(group)
        return group

    def oom_kills(self):
        return int(re.search(r'oom_kill (\d+)', (self.memory / 'memory.oom_control').read_text())[1])


@dataclasses.dataclass
class Spec:
    """What a compose file or a manifest says about one container."""
    name: str
    environment: dict
    memory_bytes: int
    cpus: float = None
    user: str = None
    command: list = None


class Instance(contextlib.ExitStack):
    """A container with a read-only root and an address in `network`, a Namespaces object.  Its volume outlives its restarts.
    `hosts` is the file that becomes its /etc/hosts."""

    def __init__(self, image, spec, network, hosts):
        super().__init__()
        self.image, self.spec, self.network, self.hosts = image, spec, network, hosts
        self.user = (spec.user or image.settings['USER']).split(':')
        self.environment = {**image.environment, **spec.environment}
        self.volume = os.path.join(temp_dir(), 'volume')
        shutil.copytree(image.root + image.settings['VOLUME'], self.volume)
        self.cgroups = self.enter_context(Cgroups(spec.memory_bytes, spec.cpus))
        self.process = Process(None, temp_dir(), spec.name)
        self.callback(lambda: self.process.running and self.process.abort())
        self.move()

    def move(self):
        """Gives it a new address for its next start."""
        self.host = self.network.new_host()
        self.network.connect(self)

    def start(self):
        settings = self.image.settings
        plan = {'root': self.image.root, 'user': self.user, 'directory': settings['WORKDIR'], 'environment': self.environment,
                'cgroups': self.cgroups.mounts, 'mounts': {settings['VOLUME']: self.volume, '/etc/hosts': str(self.hosts)},
                'argv': json.loads(settings['ENTRYPOINT']) + (self.spec.command or json.loads(settings['CMD']))}
        self.process.spawn([*self.wrap, 'setpriv', '--pdeathsig=KILL', 'unshare', '--mount', '--pid', '--uts', '--ipc', '--kill-child',
                            sys.executable, '-I', os.path.join(ROOT, 'tests/kit/image/start.py'), json.dumps(plan)])
        self.pid = self.process.wait(f'the start of {self.spec.name}',
                                     lambda: run(['pgrep', '-x', '-P', str(self.process.pid), 'dfs'])[1].strip())
        return self

    def execute(self, *argv, timeout=PATIENCE_S):
        """Like `docker exec`, but outside the limits.  Returns (exit status, output)."""
        return run(['env', '-i', *(f'{name}={value}' for name, value in self.environment.items()), shutil.which('nsenter'), '-t', self.pid,
                    '-m', '-u', '-i', '-n', '-p', '-C', '-r', '-w', '-S', self.user[0], '-G', self.user[1], *argv], timeout)

    def is_healthy(self):
        self.process.must_live()
        return self.execute(*self.image.health_check)[0] == 0

    def send(self, number):
        os.kill(int(self.pid), number)

    def stop(self, number=signal.SIGTERM):
        """Returns the exit status."""
        self.process.running = False
        self.send(number)
        return self.process.p.wait(PATIENCE_S)
