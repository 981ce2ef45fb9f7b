#!/usr/bin/env python3
"""The commands for disks in docs/getting-started.md and docs/disks.md, as a reader types them.
Needs root, FUSE and a loop device."""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.manual import commands, shell
from kit.system import temp_dir

o = arguments(__doc__)


def follow(script):
    """The output of a script that starts in an empty directory, and stops at its first error."""
    directory = temp_dir()
    os.symlink(o.dfs, directory + '/dfs')
    return shell(f'set -e\n{script}\necho "the script has ended"', directory)


def the_manual_mounts_a_file_system_without_the_driver(c):
    if not (os.path.exists('/dev/fuse') and os.path.exists('/dev/loop-control')):
        c.skip('the example with a socket', 'this machine lacks FUSE or loop devices')
        return
    start = ''.join(commands('docs/disks.md', 'Quick start').splitlines(keepends=True)[:2])
    text = follow(start + commands('docs/disks.md', 'On a socket') + '''echo "hello from ext4" > mnt/h.txt
umount mnt; umount -l disk; wait $!
dfs nbd detach vm1 -socket vm1.sock
nbdfuse disk/vm1 nbd://127.0.0.1/vm1 &
until [ -e disk/vm1 ]; do sleep 0.1; done
e2fsck -fn disk/vm1; debugfs -R 'cat h.txt' disk/vm1; umount disk''')
    c.ok('a file is on the disk, and the file system is clean', 'hello from ext4' in text and 'the script has ended' in text, text)


def a_new_user_writes_to_a_disk(c):
    text = follow('echo hello >h.txt\n' + commands('docs/getting-started.md', 'Start a server') +
                  commands('docs/getting-started.md', 'Write to a virtual disk'))
    c.ok('the dump shows what was written', '|hello.' in text and 'the script has ended' in text, text)


def the_manual_gives_a_host_a_key(c):
    text = follow(commands('docs/disks.md', 'Keys') + commands('docs/disks.md', 'A key without a relay'))
    c.ok('every command succeeds', 'the script has ended' in text and 'virtual size: 10 GiB' in text, text)


def the_manual_copies_boots_and_clones_an_image(c):
    qemu = commands('docs/disks.md', 'QEMU and libvirt').rstrip()
    text = follow('qemu-img create -f qcow2 debian.qcow2 64m; qemu-io -c "write -P 7 1m 2m" debian.qcow2\n' +
                  commands('docs/disks.md', 'Quick start') +
                  f"printf 'info block\\nquit\\n' | {qemu} -S -display none -monitor stdio\n" +
                  commands('docs/disks.md', 'Snapshots and clones') +
                  'qemu-img compare debian.qcow2 monday.qcow2; qemu-img compare debian.qcow2 nbd://127.0.0.1/vm2\n' +
                  commands('docs/disks.md', 'Roll back and undo') + commands('docs/disks.md', 'Import, export and restore') +
                  commands('docs/disks.md', 'Changed blocks') +
                  'qemu-img compare debian.qcow2 nbd://127.0.0.1/web1; qemu-img compare debian.qcow2 nbd://127.0.0.1/web2')
    c.ok('every command succeeds', 'the script has ended' in text, text)
    c.ok('QEMU has the disk', 'nbd://127.0.0.1:10809/vm1 (nbd)' in text, text)
    c.equal('the snapshot and all copies equal the image', text.count('Images are identical'), 4)


checks = Checks()
run_cases(checks, [the_manual_mounts_a_file_system_without_the_driver, a_new_user_writes_to_a_disk,
                   the_manual_gives_a_host_a_key, the_manual_copies_boots_and_clones_an_image])
checks.done()
