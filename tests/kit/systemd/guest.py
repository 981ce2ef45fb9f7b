"""A GuestHost that boots Debian's systemd and udev from its disk, and has the units and the udev rule of conf/package.  It has no Python.
Call system_files() before guest_network(), whose namespace cannot fetch them."""
import fcntl
import os
import pathlib
import time

from kit.guest_host import GUEST_PATIENCE_S, SHELL_PORT, GuestHost, host_files
from kit.s3.programs import built_directory
from kit.system import ROOT
from kit.systemd.container import output

PACKAGES = 'systemd udev kmod mount util-linux dash coreutils procps e2fsprogs sqlite3'
UNPACK = f'''
mkdir -p partial root/usr/bin root/usr/sbin root/usr/lib root/usr/lib64
apt-get install -qq --download-only --no-install-recommends -o Dir::State::status=/dev/null -o Dir::Cache="$PWD" \\
    -o Dir::Cache::archives="$PWD" -o APT::Sandbox::User=root -o Debug::NoLocking=1 {PACKAGES} >/dev/null
ln -s usr/bin usr/sbin usr/lib usr/lib64 root
for package in *.deb; do dpkg-deb --fsys-tarfile $package | tar -C root -x --keep-directory-symlink; done
rm -rf ./*.deb ./*.bin partial root/usr/share/doc root/usr/share/locale root/usr/share/man
'''
INSTALL = '''
mkdir ramdisk
(cd ramdisk; cp "$2/busybox" ../init .; chmod +x init; ./busybox cpio -id 'lib/modules/*' <"$2/base.cpio" 2>/dev/null
 find . | ./busybox cpio -o -H newc >../initrd 2>/dev/null)
cp -a "$3/root/." root
cp -a ramdisk/lib/modules root/usr/lib
cd root
mkdir -p proc sys dev run srv mnt tmp var/tmp var/log/journal usr/local/bin opt/bin etc/dfs data/dfs
cp "$2/busybox" opt
for name in $(opt/busybox --list); do ln -s ../busybox "opt/bin/$name"; done
strip -o usr/local/bin/dfs "$1"
ldd "$1" | awk '$2 == "=>" {print $3}' | xargs cp -n -t usr/lib/x86_64-linux-gnu
cp "$(gcc -print-file-name=libfuse3.so.3)" usr/lib/x86_64-linux-gnu
cp "$4"/*.service etc/systemd/system
cp "$4"/*.rules etc/udev/rules.d
chown 100:100 data/dfs
ln -s /dev/null etc/udev/rules.d/80-net-setup-link.rules
ln -s /dev/null etc/systemd/system/getty.target
ln -s multi-user.target etc/systemd/system/default.target
mkdir etc/systemd/system/multi-user.target.wants
ln -s ../shell.service ../network.service /lib/systemd/system/remote-fs.target etc/systemd/system/multi-user.target.wants
mkfs.ext4 -q -N 20000 -E lazy_itable_init=0 -d . ../disk 4G
'''
FILES = {
    '../init': '''#!/busybox sh
/busybox mkdir -p bin proc dev root
/busybox --install -s bin
mount -t proc none proc; mount -t devtmpfs none dev
modprobe -a mq-deadline virtio_pci virtio_net virtio_blk ext4 tcp_diag
mount -t ext4 /dev/vda root
echo "address=$address" >root/etc/address
exec switch_root root /lib/systemd/systemd --show-status=error
''',
    'etc/passwd': 'root:x:0:0::/:\ndfs:x:100:100::/:\n',
    'etc/group': 'root:x:0:\ndfs:x:100:\n',
    'etc/machine-id': '',
    'etc/fstab': '',
    # As on a real host, the network ends during a shutdown.
    'etc/systemd/system/network.service': '''[Unit]
Wants=network.target
Before=network.target network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
EnvironmentFile=/etc/address
ExecStart=/opt/bin/ifconfig eth0 ${address} netmask 255.255.255.0 up
ExecStop=/opt/bin/ifconfig eth0 down
''',
    'etc/systemd/system/shell.service': f'''[Unit]
After=network.target
[Service]
Environment=PATH=/usr/local/bin:/usr/sbin:/usr/bin:/opt/bin
OOMPolicy=continue
IgnoreSIGPIPE=no
ExecStart=/opt/bin/nc -ll -p {SHELL_PORT} -e /bin/sh
ExecStartPost=/bin/sh -c 'until netstat -ltn | grep -q ":{SHELL_PORT} "; do sleep 0.1; done; echo the host is ready >/dev/console'
''',
}


def system_files():
    """The directory below build/ with the unpacked packages.  They are fetched if they are missing."""
    with open(os.path.join(ROOT, 'build', 'guest-system.lock'), 'w') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        return built_directory('guest-system', {}, UNPACK)


class SystemdHost(GuestHost):
    """All its files survive a power cut, as far as they were flushed."""
    memory_mb = 320

    def install(self, dfs, root):
        for name, text in FILES.items():
            path = pathlib.Path(os.path.normpath(root / name))
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
        output('sh', '-ec', INSTALL, 'sh', dfs, host_files(), system_files(), ROOT + '/conf/package', cwd=self.directory)

    def finish_boot(self):
        """Returns the units that have failed."""
        return self.must('systemctl is-system-running --wait >/dev/null || systemctl --failed --no-legend')

    def power_off(self, before=':'):
        """Runs the script `before`, and shuts down.  Returns the seconds that the shutdown has taken."""
        self.must(f'{before}; systemd-run -q --on-active=1 --timer-property=AccuracySec=1ms systemctl start --no-block poweroff.target')
        began, self.running = time.monotonic(), False
        self.p.wait(GUEST_PATIENCE_S)
        return time.monotonic() - began
