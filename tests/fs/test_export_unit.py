#!/usr/bin/env python3
"""The commands of docs/nfs.md on a host with the package and a real systemd.  A unit that records its starts and stops takes the place of
the NFS server.
tier: slow"""
import os
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.manual import commands
from kit.network import Namespaces
from kit.system import ROOT, temp_dir
from kit.systemd.container import Container, output
from kit.wait import wait_for

SERVER = '''[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh /srv/record start 8
ExecStop=/bin/sh /srv/record stop 0
'''
RECORD = '''echo $2 >/proc/fs/nfsd/threads
if stat -f -c %T /srv/dfs/team | grep -q fuse; then echo "$1 with"; else echo "$1 without"; fi >>/srv/events
'''
PREPARE = '''
mount -t tmpfs none /proc/fs; mkdir /proc/fs/nfsd
echo 0 >leases; mount --bind leases /proc/sys/fs/leases-enable
dpkg -i dfs.deb
printf '[common]\\nfs = true\\n' >/etc/dfs/dfs.ini
systemctl start dfs-server
'''

o = arguments(__doc__)
checks = Checks()
if os.geteuid() != 0 or not os.path.exists('/dev/fuse'):
    checks.skip_all('mounts in a container need root and /dev/fuse')


def check_events(what, script, expected):
    """An event says whether the server has found a working mount."""
    events = node.path('/srv/events')
    events.write_text('')
    node.type(script)
    wait_for(what, lambda: events.read_text().count('\n') >= len(expected) and not node.type('systemctl list-jobs --no-legend'),
             explain=lambda: node.type('journalctl -n 30'))
    checks.equal(what, events.read_text().splitlines(), expected)


with Namespaces() as network:
    node = Container(network)
    shutil.copy(output('conf/package/build-deb.sh', o.dfs, temp_dir(), cwd=ROOT), node.path('/srv/dfs.deb'))
    node.path('/etc/systemd/system/nfs-server.service').write_text(SERVER)
    node.path('/srv/record').write_text(RECORD)
    node.type(PREPARE)
    wait_for('the gateway', lambda: node.attempt('dfs fs ls')[0] == 0)
    check_events('the guide', commands('docs/nfs.md', 'Export a file system'), ['start with'])
    node.type('echo hello >/srv/dfs/team/h.txt')
    check_events('a restart', 'systemctl restart dfs-export@team', ['stop with', 'start with'])
    check_events('a kill', f'kill -KILL {node.show("MainPID", "dfs-export@team")}', ['stop without', 'start with'])
    check_events('a stop', 'systemctl stop dfs-export@team', ['stop with'])
    check_events('a start of the server', 'systemctl start nfs-server', ['start with'])
    checks.equal('the file', node.type('cat /srv/dfs/team/h.txt'), 'hello')
    node.type('dfs fs create team/web; dfs fs key new team/web -keyFile /etc/dfs/web.key; echo SOURCE=team/web >/etc/dfs/web.export')
    node.type('systemctl enable --now dfs-export@web; echo inside >/srv/dfs/web/f')
    checks.equal('a subvolume', node.type('cat /srv/dfs/team/web/f'), 'inside')
    check_events('the removal of the package', 'dpkg -r dfs; systemctl start nfs-server', ['stop with', 'start without'])
checks.done()
