#!/usr/bin/env python3
"""Steps 1 to 3 of docs/deployment.md, typed into an emulated machine with Debian's kernel, five empty disks and no network.  It sees this
machine's /usr, read-only.  The kernel, mdadm and udev are only unpacked: installing them would change how this machine boots."""
import os
import pathlib
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks
from kit.manual import commands
from kit.system import run, temp_dir
from kit.systemd.container import output

MODULES = 'virtio_pci virtio_scsi sd_mod 9pnet_virtio 9p overlay crc32c_generic raid10 xfs'
UNPACK = f'''
for package in *.deb; do dpkg-deb -x $package all; done
version=$(ls all/lib/modules)
cp all/boot/vmlinuz-* kernel
mkdir -p initrd/more
cp all/bin/busybox init steps initrd
ln -s all/bin/kmod depmod && ./depmod -b all $version
ln -s all/bin/kmod modprobe && ./modprobe -d all -S $version -a --show-depends {MODULES} |
    awk '$1 == "insmod" && !seen[$2]++ {{print $2}}' | while read -r path; do cp $path initrd; basename $path; done >initrd/modules
for package in mdadm_* udev_*; do dpkg-deb -x $package initrd/more; done
cd initrd && chmod +x init && find . | ./busybox cpio -o -H newc >../initrd.cpio
'''
INIT = '''#!/busybox sh
for module in $(/busybox cat modules); do /busybox insmod $module; done
/busybox mkdir -p host usr proc sys run tmp etc/mdadm etc/udev/rules.d
/busybox mount -t 9p -o ro,trans=virtio,cache=loose,msize=262144 usr host
/busybox mount -t overlay -o lowerdir=more:host none usr
/busybox ln -s usr/bin usr/sbin usr/lib usr/lib64 .
/busybox mount -t proc none proc; /busybox mount -t sysfs none sys; /busybox mount -t devtmpfs none dev
export PATH=/usr/sbin:/usr/bin
/lib/systemd/systemd-udevd --daemon --resolve-names=never
for disk in b c d e; do echo none >/sys/block/sd$disk/queue/scheduler; done
/bin/bash -e steps && cat /proc/mdstat /proc/mounts /etc/mdadm/mdadm.conf
/busybox poweroff -f
'''

c = Checks()
directory = pathlib.Path(temp_dir())
kernel = re.search(r'Depends: (\S+)', output('apt-cache', 'depends', 'linux-image-amd64'))[1]
output('apt-get', 'download', '-qq', kernel, 'busybox-static', 'kmod', 'mdadm', 'udev', cwd=directory)
(directory / 'init').write_text(INIT)
(directory / 'steps').write_text(commands('docs/deployment.md', '1. Create the RAID array') +
                              commands('docs/deployment.md', '2. Set read-ahead and the I/O scheduler') +
                              commands('docs/deployment.md', '3. Create the file system', 1))
output('sh', '-ec', UNPACK, cwd=directory)
disks = []
for name in 'abcde':
    output('truncate', '-s', '300M', directory / name)
    disks += ['-drive', f'file={name},id={name},if=none,format=raw,cache=unsafe', '-device', f'scsi-hd,drive={name}']
_, text = run(['qemu-system-x86_64', '-accel', 'tcg', '-m', '768', '-nographic', '-nic', 'none', '-no-reboot', '-kernel', 'kernel',
               '-initrd', 'initrd.cpio', '-append', 'console=ttyS0 quiet panic=-1', '-device', 'virtio-scsi-pci', *disks,
               '-virtfs', 'local,path=/usr,mount_tag=usr,security_model=none,readonly=on'], 900, directory)
print(text)
for wanted in ('md0 : active raid10', '512K chunks 2 near-copies [4/4]', '1048576KB chunk', 'ARRAY /dev/md0',
               'read_ahead_kb:1024', '/dev/md0 /data/dfs xfs rw,noatime', 'sunit=1024,swidth=2048'):
    c.ok(wanted, wanted in text)
c.equal('the scheduler of each disk', text.count('[mq-deadline]'), 4)
c.done()
