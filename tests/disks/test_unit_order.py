#!/usr/bin/env python3
"""systemd orders the manual's fstab line after the relay, the gateway and the server, so a shutdown unmounts it while they still run.
A host with its own data on a network device still boots.  The test only computes the order, and starts nothing.
systemd cannot be simulated."""
import glob
import os
import pathlib
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.manual import commands
from kit.system import ROOT, run, temp_dir

SYSTEMD = '/lib/systemd'
UNITS = 'dfs-attach@vm1.service', 'dfs-nbd.service', 'dfs-server.service'

o = arguments(__doc__)
checks = Checks()
if not os.path.exists(f'{SYSTEMD}/systemd'):
    checks.skip_all('systemd is not installed')
units = pathlib.Path(temp_dir('/tmp/dfs-'))
units.chmod(0o755)
for path in map(pathlib.Path, glob.glob(f'{ROOT}/conf/package/*.service')):
    (units / path.name).write_text(path.read_text().replace('/usr/local/bin/dfs', '/bin/true'))
as_nobody = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'] * (os.geteuid() == 0)


def boot(fstab, *wanted):
    """(systemd's dump of that start, the units that each unit follows)."""
    mounts = pathlib.Path(temp_dir('/tmp/dfs-'))
    mounts.chmod(0o755)
    (mounts / 'fstab').write_text(fstab + '\n')
    (mounts / 'test.target').write_text(f"[Unit]\nWants=remote-fs.target {' '.join(wanted)}\n")
    run(['env', f'SYSTEMD_FSTAB={mounts}/fstab', f'{SYSTEMD}/system-generators/systemd-fstab-generator', mounts, mounts, mounts])
    dump = run([*as_nobody, 'env', f'SYSTEMD_UNIT_PATH={mounts}:{units}:{SYSTEMD}/system', f'{SYSTEMD}/systemd', '--test', '--system',
                '--no-pager', '--unit=test.target'])[1]
    return dump, {x.partition(':\n')[0]: set(re.findall(r'\tAfter: (\S+)', x)) for x in dump.split('-> Unit ')[1:]}


dump, after = boot(re.search(r"'(/dev/disk/.*)'", commands('docs/disks.md', 'At boot'))[1], *UNITS)
checks.ok('the mount follows remote-fs-pre.target', 'remote-fs-pre.target' in after.get('srv.mount', ()), dump[-2000:])
checks.ok('which follows the relay', UNITS[0] in after['remote-fs-pre.target'], after['remote-fs-pre.target'])
checks.ok('the relay follows the gateway and the server', after[UNITS[0]] >= set(UNITS[1:]), after[UNITS[0]])
checks.equal('there is no cycle, and no unknown setting', re.findall(r'.*(?:ordering cycle|dfs-attach.*Unknown).*', dump), [])
checks.ok('a restart kills the relay, which leaves its device', 'RestartKillSignal: SIGKILL' in dump)

target = re.search(r'SYSTEMD_WANTS}\+="(.*)"', pathlib.Path(ROOT, 'conf/package/60-dfs-attach.rules').read_text())[1].replace('%k', 'nbd15')
dump, after = boot('/dev/nbd15 /srv ext4 _netdev 0 0', target, *UNITS[1:])
checks.ok("without a relay, the mount follows the udev rule's target, and that the gateway",
          target in after['srv.mount'] and UNITS[1] in after[target] and 'ordering cycle' not in dump, dump[-2000:])

for device, directory in ('/dev/sdb', '/data'), ('/dev/sdb', '/var/lib/dfs-nbd'), ('/dev/nbd0', '/data/dfs'):
    dump = boot(f'{device} {directory} ext4 _netdev 0 0', 'remote-fs-pre.target', *UNITS[1:])[0]
    checks.ok(f'the server and the gateway start with {directory} on the network device {device}',
              'ordering cycle' not in dump and all(f'Action: {x} -> start' in dump for x in UNITS[1:]), dump[:2000])
checks.done()
