"""Containers with a systemd of their own, for the commands of the manual.  Needs root."""
import contextlib
import os
import pathlib
import re
import subprocess
import tempfile

from kit.process import Process
from kit.system import ROOT, run, temp_dir
from kit.wait import wait_for

ENVIRONMENT = ['PATH=/usr/local/bin:/usr/sbin:/usr/bin', 'HOME=/srv', 'LANG=C.UTF-8', 'DEBIAN_FRONTEND=noninteractive',
               'AWS_EC2_METADATA_DISABLED=true']
SCRIPT_S = 300


def output(*argv, **how):
    return subprocess.run(argv, check=True, stdout=subprocess.PIPE, text=True, **how).stdout.strip()


def remove_cgroup(top):
    wait_for('the end of a container', lambda: 'populated 0' in pathlib.Path(top, 'cgroup.events').read_text())
    for directory, _, _ in os.walk(top, topdown=False):
        os.rmdir(directory)


class Container(contextlib.ExitStack):
    """A host in `network`, which is a Namespaces object and stops the container when it closes."""

    def __init__(self, network):
        super().__init__()
        network.enter_context(self)
        self.host, self.directory = network.new_host(), temp_dir()
        network.connect(self)
        own = re.search(r'^0::(.*)', pathlib.Path('/proc/self/cgroup').read_text(), re.M)[1]
        cgroup = tempfile.mkdtemp(prefix='dfs-test-', dir=output('findmnt', '-fnt', 'cgroup2', '-o', 'TARGET') + own)
        os.chmod(cgroup, 0o755)
        self.callback(remove_cgroup, cgroup)
        self.process = Process(['sh', '-c', f'echo $$ >{cgroup}/cgroup.procs && exec "$@"', 'sh', *self.wrap, 'setpriv', '--pdeathsig=KILL',
                                'unshare', '--mount', '--pid', '--uts', '--ipc', '--cgroup', '--kill-child',
                                'sh', os.path.join(ROOT, 'tests/kit/systemd/container_boot.sh'), temp_dir()], self.directory, 'boot')
        self.callback(self.process.kill)
        self.init = pathlib.Path(cgroup, 'init.scope/cgroup.procs')
        wait_for('systemd', self.has_booted)

    def has_booted(self):
        if self.process.p.poll() is not None:
            raise RuntimeError('the container has ended: ' + self.process.log_text())
        self.pid = self.init.exists() and run(['pgrep', '-P', str(self.process.pid)])[1].strip()
        return self.pid and self.attempt('systemctl is-active multi-user.target')[0] == 0

    def path(self, inside):
        return pathlib.Path(f'/proc/{self.pid}/root{inside}')

    def attempt(self, script):
        """(exit status, output); the first command that fails ends it."""
        return run(['nsenter', '-t', self.pid, '-m', '-u', '-i', '-n', '-p', 'env', '-i', '-C', '/srv', *ENVIRONMENT,
                    'timeout', str(SCRIPT_S), 'bash', '-e', '-o', 'pipefail', '-c', script], 2 * SCRIPT_S)

    def type(self, script):
        status, text = self.attempt(script)
        if status != 0:
            raise RuntimeError(f'{self.host}: status {status} of\n{script}\n{text[-3000:]}\n{self.attempt("journalctl -n 25")[1]}')
        return text.strip()

    def show(self, what, unit='dfs-server'):
        return self.type(f'systemctl show --value -p {what} {unit}')

    def add_disk(self, name, size):
        image = os.path.join(self.directory, 'disk')
        output('truncate', '-s', size, image)
        device = self.enter_context(open(output('losetup', '--find', '--show', image), 'rb'))
        output('losetup', '--detach', device.name)  # takes effect when its last user is gone, however the test ends
        output('cp', '-a', device.name, self.path(name))
