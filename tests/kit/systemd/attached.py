"""A SystemdHost that has the disk vm1 mounted at /srv, and runs SQLite there.  The methods that take `c` make checks."""
from kit.systemd.guest import SystemdHost
from kit.vdisk.databases import SQLITE

DEVICE, UNIT = '/dev/disk/by-id/dfs-vm1', 'dfs-attach@vm1'
# It prints the number of each commit after it, and ends at the first error.
LOAD = f'''cd /srv; i=$(sqlite3 db 'create table if not exists t (n int primary key, data); select count(*) from t')
until [ -e /tmp/stop ]; do i=$((i + 1)); {SQLITE} "insert into t values ($i, randomblob(5000)); select $i" || exit 1; sleep 1; done'''
DIRTY_PAGES = 'seq 1000000 >/srv/dirty'


class AttachedHost(SystemdHost):
    def format_and_mount(self):
        self.must(f'udevadm wait {DEVICE}; mkfs.ext4 -q -b 4096 -N 2000 {DEVICE}; systemctl daemon-reload; systemctl start srv.mount')

    def commits(self):
        return int(self.must("grep -x '[0-9][0-9]*' /tmp/load.log | tail -n 1") or 0)

    def start_load(self, c):
        self.must('rm -f /tmp/stop')
        self.start_daemon('load', f'({LOAD})')
        self.check_commits_go_on(c, 'the database commits')

    def check_commits_go_on(self, c, what):
        status = self.wait_daemon('load', f'[ "$(tail -n 1 /tmp/load.log)" -gt {self.commits() + 1} ]')
        c.ok(what, status is None, status is not None and self.must('tail /tmp/load.log; journalctl -n 30'))

    def stop_load(self, c):
        """Returns the number of commits."""
        self.must('touch /tmp/stop')
        c.equal('no commit has failed', self.wait_daemon('load'), 0)
        c.equal('the kernel saw no I/O error', self.run('dmesg | grep -E "I/O error|EXT4-fs error"'), (1, ''))
        return self.commits()

    def check_intact(self, c, count):
        status, text = self.run(f'systemctl stop srv.mount; e2fsck -fn {DEVICE}; systemctl start srv.mount')
        c.ok('the file system is clean', status == 0, text)
        text = self.must(f'sqlite3 /srv/db "pragma integrity_check; select count(*) from t where n <= {count}"')
        c.equal('the database has all commits', text, f'ok\n{count}')

    def boot(self, c):
        self.up()
        self.check_boot(c)

    def check_boot(self, c):
        c.equal('no unit fails at boot', self.finish_boot(), '')
        status, text = self.run('findmnt /srv || { journalctl -b -n 40; false; }')
        c.ok('the disk is mounted', status == 0, text)

    def check_unmounted_cleanly(self, c):
        c.equal('the dirty pages were written', self.run('seq 1000000 | cmp - /srv/dirty; rm /srv/dirty'), (0, ''))
        c.equal('the journal needed no recovery', self.run('dmesg | grep "nbd.*recovery"'), (1, ''))
