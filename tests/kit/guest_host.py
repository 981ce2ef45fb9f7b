"""A Linux host in QEMU's emulator, for the drivers that the kernel of this machine may lack: NFS, NBD and dm-crypt.

    with guest_network(checks) as network, GuestHost(o.dfs, network, 'client') as host:
        host.must('modprobe nbd')

Unlike vdisk.guest.Guest it stays up, and takes commands on the bridge of the script's own network namespace.  It has BusyBox, dfs, Python,
this kit and PROGRAMS.  GUEST_KERNEL in the environment names another of Debian's metapackages for its kernel."""
import fcntl
import os
import pathlib
import re
import shlex
import shutil
import socket

from kit.network import Namespaces, sh
from kit.process import Process
from kit.s3.programs import built_directory
from kit.system import HERE, ROOT, temp_dir
from kit.systemd.container import output
from kit.vdisk.guest import IS_POSSIBLE, KERNEL
from kit.wait import PATIENCE_S

PACKAGES = ('busybox-static kmod netbase nfs-kernel-server nfs-common rpcbind libtirpc-common libwrap0 libnsl2 nbd-client libnl-3-200 '
            'libnl-genl-3-200 cryptsetup-bin libcryptsetup12 libdevmapper1.02.1 libargon2-1 libjson-c5 libpopt0 udev libkmod2')
PROGRAMS = 'exportfs rpc.nfsd rpc.mountd rpcbind mount.nfs nbd-client cryptsetup mkfs.ext4 e2fsck resize2fs udevadm'
MODULES = 'virtio_pci virtio_net virtio_blk crc32c_generic ext4 fuse tcp_diag nfsd nfsv3 nfsv4 nbd dm-crypt xts ecb xfs loop mq-deadline'
SHELL_PORT = 23
GUEST_PATIENCE_S = 5 * PATIENCE_S
COPY_LIBRARIES = '''
copy_libraries() {
    mkdir -p root/lib
    ldd "$@" | awk '$2 == "=>" {print $3}' | sort -u | while read -r path; do cp "$path" root/lib; done
}
'''
BUILD = COPY_LIBRARIES + f'''
apt-get download -qq {PACKAGES} $(LC_ALL=C apt-cache depends $kernel | awk '$1 == "Depends:" {{print $2}}')
for package in *.deb; do dpkg-deb -x $package all; done
mkdir -p all/lib root/bin root/sbin root/etc root/lib64 root/usr/bin
test -d all/lib/modules || ln -s ../usr/lib/modules all/lib
export PATH=all/bin:all/sbin:all/usr/bin:all/usr/sbin:$PATH LD_LIBRARY_PATH=all/lib/x86_64-linux-gnu:all/usr/lib/x86_64-linux-gnu
version=$(ls all/lib/modules)
for name in depmod modprobe; do ln -s $(command -v kmod) $name; done
./depmod -b all $version
mkdir -p root/lib/modules/$version
./modprobe -d all -S $version -a --show-depends {MODULES} | sed -n 's|^insmod .*/\\(all/lib/[^ ]*\\).*|\\1|p' | sort -u |
    xargs cp -t root/lib/modules/$version all/lib/modules/$version/modules.builtin* all/lib/modules/$version/modules.order
find root -name '*.xz' -exec unxz {{}} +
./depmod -b root $version
for name in {PROGRAMS}; do cp $(command -v $name) root/sbin; done
cp $(command -v busybox) .
cp busybox root
ln -s /busybox root/sbin/modprobe
cp /usr/bin/python3 root/usr/bin
library=$(/usr/bin/python3 -c 'import os; print(os.path.dirname(os.__file__))')
tar -C / -c --exclude test --exclude 'config-*' .$library | tar -C root -x
cp $(gcc -print-file-name=libfuse3.so.3) $(gcc -print-file-name=libgcc_s.so.1) root/lib
copy_libraries $(find root/sbin -type f) /usr/bin/python3 $library/lib-dynload/_ctypes.*
cp /lib64/ld-linux-x86-64.so.2 root/lib64
cp all/etc/netconfig all/etc/protocols all/etc/services all/etc/rpc root/etc
cp all/boot/vmlinuz-* kernel
(cd root; find . | ../busybox cpio -o -H newc >../base.cpio 2>/dev/null)
rm -r all root ./*.deb depmod modprobe
'''
# The kernel unpacks one archive after the other.
EXTEND = COPY_LIBRARIES + '''
mkdir -p root/sbin
strip -o root/sbin/dfs "$1"
copy_libraries "$1"
cd root
find . | "$2/busybox" cpio -o -H newc 2>/dev/null | cat "$2/base.cpio" - >../initrd
'''
INIT = f'''#!/busybox sh
/busybox mkdir -p proc sys mnt tmp run var
/busybox --install -s bin
export PATH=/sbin:/usr/bin:/bin PATIENCE={GUEST_PATIENCE_S}
mount -t proc none proc; mount -t sysfs none sys; mount -t devtmpfs none dev
ln -s /run var/run; ln -s /proc/mounts etc/mtab
printf 'root:x:0:0::/:\\n_rpc:x:100:100::/:\\n' >etc/passwd
modprobe -a mq-deadline virtio_pci virtio_net virtio_blk fuse tcp_diag
ip link set lo up; ip link set eth0 up; ip address add $address/24 dev eth0
nc -ll -p {SHELL_PORT} -e sh &
until netstat -ltn | grep -q ':{SHELL_PORT} '; do sleep 0.1; done
echo 'the host is ready'
wait
'''


def guest_network(checks):
    """Moves the script into namespaces of its own, or skips it."""
    if not (IS_POSSIBLE and os.access('/dev/net/tun', os.W_OK) and Namespaces.possible()):
        checks.skip_all('guests need an x86-64 machine, /dev/net/tun and network namespaces')
    host_files()  # the new namespace cannot fetch them
    return Namespaces()


def host_files(kernel=KERNEL):
    """The directory below build/ with the kernel and the common part of the initial RAM disk.  They are fetched if they are missing."""
    with open(os.path.join(ROOT, 'build', kernel + '.lock'), 'w') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        return built_directory(kernel, {}, f'kernel={kernel}' + BUILD)


def cpu_khz():
    """On a busy machine, a guest that measures this itself may get a clock that runs fifty times too fast."""
    return int(float(re.search(r'cpu MHz\s*: (\S+)', pathlib.Path('/proc/cpuinfo').read_text())[1]) * 1000)


class GuestHost(Process):
    """It is created stopped, and a `with` block boots it.  kill() is a power cut, which only `disk`, its /dev/vda, survives.
    `directories` are copied into it, as {name in its root: path}."""
    memory_mb = 768

    def __init__(self, dfs, network, name, directories=None):
        super().__init__(None, temp_dir(), name)
        self.host = network.new_host()
        self.number = network.hosts
        self.disk = pathlib.Path(self.directory, 'disk')
        root = pathlib.Path(self.directory, 'root')
        for target, source in {'kit': HERE, **(directories or {})}.items():
            shutil.copytree(source, root / target)
        self.install(dfs, root)
        sh('ip', '-batch', '-', script=f'tuntap add tap{self.number} mode tap\nlink set tap{self.number} master hub up\n')

    def install(self, dfs, root):
        """Creates the files `initrd` and `disk`."""
        (root / 'init').write_text(INIT)
        (root / 'init').chmod(0o755)
        output('sh', '-ec', EXTEND, 'sh', dfs, host_files(), cwd=self.directory)
        sh('truncate', '-s', '512M', self.disk)

    def __enter__(self):
        return self.up()

    def __exit__(self, *_):
        self.abort()

    def up(self):
        self.spawn(['qemu-system-x86_64', '-accel', 'tcg', '-cpu', 'Nehalem', '-m', str(self.memory_mb), '-nographic', '-no-reboot',
                    '-kernel', host_files() + '/kernel', '-initrd', 'initrd', '-drive', 'file=disk,format=raw,if=virtio,cache=unsafe',
                    '-netdev', f'tap,id=net,ifname=tap{self.number},script=no,downscript=no',
                    '-device', f'virtio-net-pci,netdev=net,romfile=,mac=52:54:00:00:00:{self.number:02x}',
                    '-append', 'console=ttyS0 quiet panic=-1 no_timer_check mitigations=off norandmaps init_on_alloc=0 '
                               f'tsc_early_khz={cpu_khz()} cryptomgr.notests hostname={self.name} address={self.host}'])
        self.log_origin = self.log_start
        self.wait(f'the boot of {self}', lambda: 'the host is ready' in self.output(), GUEST_PATIENCE_S)
        return self

    def run(self, script, timeout=GUEST_PATIENCE_S):
        """(exit status, output) of a script for `sh -e`.  What it leaves in the background must write to a file."""
        with socket.create_connection((self.host, SHELL_PORT), timeout) as s, s.makefile(errors='replace') as lines:
            s.sendall(f'(set -e; eval {shlex.quote(script)}) </dev/null 2>&1; printf "\\nexit status $?\\n"; exit\n'.encode())
            text = ''
            for line in lines:
                if status := re.fullmatch(r'exit status (\d+)\n', line):
                    return int(status[1]), text.strip()
                text += line
        raise RuntimeError(f'{self} has closed the connection: {text}\n{self.output()[-3000:]}')

    def must(self, script):
        """The output of a script that must succeed."""
        status, text = self.run(script)
        if status != 0:
            raise RuntimeError(f'on {self}, this exited with {status}: {script}\n{text}')
        return text

    def start_daemon(self, name, command):
        """Its output replaces /tmp/NAME.log."""
        self.must(f'rm -f /tmp/{name}.*; '
                  f'(set +e; {command} & echo $! >/tmp/{name}.pid; wait $!; echo $? >/tmp/{name}.status) >/tmp/{name}.log 2>&1 &')

    def wait_daemon(self, name, condition='false'):
        """Waits until the shell command `condition` succeeds, and returns None, or until the daemon exits, and returns its status."""
        text = self.must(f'until {condition} >/dev/null 2>&1 || grep -s . /tmp/{name}.status; do sleep 0.5; done')
        return int(text) if text else None

    def stop_daemon(self, name, signal='TERM'):
        """Returns its exit status."""
        self.must(f'kill -{signal} $(cat /tmp/{name}.pid)')
        return self.wait_daemon(name)
