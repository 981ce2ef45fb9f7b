#!/usr/bin/env python3
"""systemd orders the manual's fstab line after the relay, the gateway and the server, so a shutdown unmounts it while they still run.
It only computes the order, and starts nothing.  systemd cannot be simulated."""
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
(units / 'fstab').write_text(re.search(r"'(/dev/disk/.*)'", commands('docs/disks.md', 'At boot'))[1] + '\n')
(units / 'test.target').write_text(f"[Unit]\nWants=srv.mount {' '.join(UNITS)}\n")
run(['env', f'SYSTEMD_FSTAB={units}/fstab', f'{SYSTEMD}/system-generators/systemd-fstab-generator', units, units, units])
as_nobody = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'] * (os.geteuid() == 0)
dump = run([*as_nobody, 'env', f'SYSTEMD_UNIT_PATH={units}:{SYSTEMD}/system', f'{SYSTEMD}/systemd', '--test', '--system', '--no-pager',
            '--unit=test.target'])[1]
after = {x.partition(':\n')[0]: set(re.findall(r'\tAfter: (\S+)', x)) for x in dump.split('-> Unit ')[1:]}
checks.ok('the mount follows remote-fs-pre.target', 'remote-fs-pre.target' in after.get('srv.mount', ()), dump[-2000:])
checks.ok('which follows the relay and the gateway', after['remote-fs-pre.target'] >= set(UNITS[:2]), after['remote-fs-pre.target'])
checks.ok('the relay follows the gateway and the server', after[UNITS[0]] >= set(UNITS[1:]), after[UNITS[0]])
checks.equal('there is no cycle, and no unknown setting', re.findall(r'.*(?:ordering cycle|dfs-attach.*Unknown).*', dump), [])
checks.done()
