#!/usr/bin/env python3
"""The file system of docs/deployment.md with its log on the SSD, and the loss of that SSD.
It needs the kernel's XFS, so it cannot be simulated.
tier: slow"""
import contextlib
import os
import pathlib
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.manual import commands
from kit.system import has_namespaces, run, temp_dir
from kit.systemd.container import output

arguments(__doc__)
c = Checks()
if not (has_namespaces() and os.path.exists('/dev/loop-control')):
    c.skip_all('it needs root and loop devices')
home = pathlib.Path(temp_dir())
point = home / 'data'


def new_device(stack, name, size, sector_bytes=512):
    output('truncate', '-s', size, home / name)
    device = output('losetup', '--find', '--show', f'--sector-size={sector_bytes}', home / name).strip()
    stack.callback(run, ['losetup', '--detach', device])
    return device


def typed(script, log):
    """Returns the status and the output.  The mounts end with the script, and the machine's /etc/fstab is not touched."""
    script = re.sub(r'(?m)^LOG=.*', f'LOG={log}', script).replace('/dev/md0', array).replace('/data/dfs', str(point))
    environment = {'LIBMOUNT_FSTAB': str(home / 'fstab'), 'BLKID_FILE': str(home / 'blkid')}
    return run(['unshare', '--mount', 'bash', '-ec', script.replace('/etc/fstab', str(home / 'fstab'))], cwd=home, env=environment)


with contextlib.ExitStack() as stack:
    array, old_log = new_device(stack, 'array', '200G'), new_device(stack, 'old', '64M')
    new_log = new_device(stack, 'new', '64M', sector_bytes=4096)
    (home / 'blob').write_bytes(os.urandom(3000000))
    create = commands('docs/deployment.md', '3. Create the file system')
    status, text = typed(create + 'cp blob /data/dfs; findmnt /data/dfs; umount /data/dfs', old_log)
    c.ok('the array is mounted with its log outside', status == 0 and f'logdev={old_log}' in text, text)

    (home / 'fstab').unlink()
    mount = re.sub(r'(?m)^mkfs.*', '', create)
    status, text = typed(mount, new_log)
    c.ok('it is not mounted with the empty partition of a new SSD', status != 0, text)

    (home / 'fstab').unlink()
    status, text = typed(commands('docs/deployment.md', 'Replace a lost SSD') + mount + 'cmp blob /data/dfs/blob; umount /data/dfs', new_log)
    c.ok('after a clean unmount, a new log loses nothing', status == 0, text)
c.done()
