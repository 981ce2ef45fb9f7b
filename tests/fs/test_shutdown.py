#!/usr/bin/env python3
"""The orderly shutdown of a host with the package and a real systemd, whose mounts use its own server.  It reaches shutdown.target
and no power-off, so that the server can be started again.
tier: slow"""
import os
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.network import Namespaces
from kit.system import ROOT, temp_dir
from kit.systemd.container import Container, output
from kit.wait import wait_for

PREPARE = '''
dpkg -i dfs.deb
printf '[common]\\nfs = true\\n' >/etc/dfs/dfs.ini
systemctl start dfs-server
mkdir source; for i in $(seq 100); do echo $i >source/$i; done
'''
UNIT = '''[Mount]
What=team
Where=/srv/team
Type=dfs
Options=writeback,_netdev
'''
# Services conflict with it by default.  An umount.target would also take the container's own mounts.
TARGET = '[Unit]\nDefaultDependencies=no\nConflicts=srv-team.mount\n'
# The process is stopped as if its host were slow, so it still has changes when the shutdown begins.
COPY = 'cp -r source team; kill -STOP {pid}; systemctl --no-block start shutdown.target'

o = arguments(__doc__)
checks = Checks()
if os.geteuid() != 0 or not os.path.exists('/dev/fuse'):
    checks.skip_all('mounts in a container need root and /dev/fuse')


def state(unit):
    return node.show('ActiveState', unit)


def wait_for_state(unit, *wanted):
    wait_for(f'{unit} to be {wanted[0]}', lambda: state(unit) in wanted, explain=lambda: node.type('systemctl list-jobs; journalctl -n 30'))


with Namespaces() as network:
    node = Container(network)
    shutil.copy(output('conf/package/build-deb.sh', o.dfs, temp_dir(), cwd=ROOT), node.path('/srv/dfs.deb'))
    node.path('/etc/systemd/system/srv-team.mount').write_text(UNIT)
    node.path('/etc/systemd/system/shutdown.target').write_text(TARGET)
    node.type(PREPARE)
    wait_for_state('dfs-shutdown', 'active')
    checks.ok('the unit also starts at boot', 'dfs-shutdown.service' in node.show('Wants', 'multi-user.target'))
    wait_for('the gateway', lambda: node.attempt('dfs fs ls')[0] == 0)
    node.type('dfs fs create team; systemctl start srv-team.mount')
    pid = node.type("pgrep --oldest --full '^/sbin/mount.dfs'")
    node.type(COPY.format(pid=pid))
    wait_for_state('srv-team.mount', 'inactive', 'failed')
    checks.equal('the mount is gone, and the server waits for its process',
                 (state('dfs-shutdown'), state('dfs-server')), ('deactivating', 'active'))
    node.type(f'kill -CONT {pid}')
    wait_for_state('dfs-server', 'inactive')
    checks.equal('the unit succeeds', node.show('Result', 'dfs-shutdown'), 'success')
    wait_for_state('shutdown.target', 'active')
    node.type('systemctl start dfs-server; mkdir later; dfs mount -timeout 60s team later')
    checks.equal('the files', node.attempt('diff -r source later/source'), (0, ''))
checks.done()
