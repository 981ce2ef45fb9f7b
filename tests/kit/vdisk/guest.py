"""A Linux guest for QEMU's emulator, from Debian's kernel and BusyBox.  The packages are only unpacked: installing a kernel would change how
this machine boots."""
import fcntl
import os
import pathlib
import platform
import re
import shutil

from kit.process import Process
from kit.system import ROOT, temp_dir
from kit.systemd.container import output

# Debian's metapackages.  Unlike its standard kernels, these have their I/O scheduler as a module, so the guests load it.
KERNELS = 'linux-image-cloud-amd64', 'linux-image-6.12-cloud-amd64'
KERNEL = os.environ.get('GUEST_KERNEL', KERNELS[0])
MODULES = 'mq-deadline virtio_pci virtio_blk crc32c_generic ext4'
UNPACK = f'''
for package in *.deb; do dpkg-deb -x $package all; done
test -d all/lib/modules || ln -s usr/lib all/lib
version=$(ls all/lib/modules)
mkdir initrd
cp $(find all -name busybox -type f -perm -u+x -path '*bin/*') initrd
for name in depmod modprobe; do ln -s $(find all -name kmod -type f -path '*bin/*') $name; done
./depmod -b all $version
./modprobe -d all -S $version -a --show-depends {MODULES} |
    awk '$1 == "insmod" && !seen[$2]++ {{print $2}}' | while read -r path; do cp $path initrd; basename $path .xz; done >initrd/modules
find initrd -name '*.xz' -exec unxz {{}} +
cp all/boot/vmlinuz-* kernel.new
rm -r all ./*.deb depmod modprobe
mv kernel.new kernel
'''
INIT = '''#!/busybox sh
/busybox mkdir -p bin proc sys mnt tmp
/busybox --install -s bin
export PATH=/bin
mount -t proc none proc; mount -t sysfs none sys; mount -t devtmpfs none dev
for module in $(cat modules); do insmod $module; done
sh -e script
echo "the script exited with $?"
poweroff -f
'''
# The checksums are computed in the guest's memory, before the data is written.  The second disk tells the guest when to stop.
FILE_WRITER = '''
mount -t ext4 -o discard,errors=panic /dev/vda /mnt
head -c 2000000 /dev/urandom >/tmp/pool
i=0
until dd if=/dev/vdb iflag=direct count=1 2>/dev/null | grep -q stop; do
    i=$((i + 1))
    dd if=/tmp/pool of=/tmp/file bs=$((i * 7919 % 300000 + 100)) skip=$((i % 5)) count=2 2>/dev/null
    echo "$(md5sum </tmp/file | cut -c-32)  /mnt/$((i % 4))/$((i % 97))" >/tmp/$((i % 4))-$((i % 97)).sum
    mkdir -p /mnt/$((i % 4))
    dd if=/tmp/file of=/mnt/$((i % 4))/$((i % 97)) bs=64k conv=fsync 2>/dev/null
    if [ $((i % 3)) = 0 ]; then rm -f /mnt/$(((i - 2) % 4))/$(((i - 2) % 97)) /tmp/$(((i - 2) % 4))-$(((i - 2) % 97)).sum; fi
    echo "wrote file $i."
done
umount /mnt
echo 3 >/proc/sys/vm/drop_caches
mount -t ext4 -o errors=panic /dev/vda /mnt
cat /tmp/*.sum | md5sum -c
umount /mnt
dmesg | grep -iE '(I/O|EXT4-fs) error' || echo 'the kernel saw no error'
'''
IS_POSSIBLE = platform.machine() == 'x86_64'


def count_files(console):
    """How many files FILE_WRITER has reported."""
    return len(re.findall(r'wrote file \d+\.', console))


def guest_files(kernel=KERNEL):
    """The directory below build/ with the kernel and the files of the initial RAM disk.  They are fetched if they are missing."""
    directory = pathlib.Path(ROOT, 'build', f'guest-{kernel}')
    directory.parent.mkdir(exist_ok=True)
    with open(f'{directory}.lock', 'w') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / 'kernel').exists():
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            package = re.search(r'Depends: (\S+)', output('apt-cache', 'depends', kernel, env={**os.environ, 'LC_ALL': 'C'}))
            output('apt-get', 'download', '-qq', package[1], 'busybox-static', 'kmod', cwd=directory)
            output('sh', '-ec', UNPACK, cwd=directory)
    return directory


class Guest(Process):
    """Boots without a network, runs a shell script, and powers off.  output() is its console.  `options` are QEMU's."""

    def __init__(self, script, options):
        directory, files = pathlib.Path(temp_dir()), guest_files()
        initrd = shutil.copytree(files / 'initrd', directory / 'initrd')
        (initrd / 'script').write_text(script)
        (initrd / 'init').write_text(INIT)
        (initrd / 'init').chmod(0o755)
        output('sh', '-ec', 'find . | ./busybox cpio -o -H newc >../initrd.cpio 2>/dev/null', cwd=initrd)
        super().__init__(['qemu-system-x86_64', '-accel', 'tcg', '-m', '256', '-nographic', '-nic', 'none', '-no-reboot', '-kernel',
                          files / 'kernel', '-initrd', 'initrd.cpio', '-append', 'console=ttyS0 quiet panic=-1 no_timer_check', *options],
                         directory, 'guest')
