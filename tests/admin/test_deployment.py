#!/usr/bin/env python3
"""docs/deployment.md, typed into four containers with systemd.  All interfaces are served, the package is reloaded and upgraded under load,
a node is replaced, the second site of docs/second-site.md takes over and hands back,
the backup is restored, and the package is purged.
With DFS_TEST_WHOLE=1 also the filer of docs/seaweedfs.md, the watchdog, and the way from units that were installed by hand.
scale: full"""
import concurrent.futures
import os
import random
import re
import shutil
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, json_of
from kit.manual import commands
from kit.s3 import programs
from kit.system import ROOT, run, temp_dir, weed_binary
from kit.systemd.container import Container, output
from kit.systemd.deployment import INI, Hosts, bring, call, read, token_of, write
from kit.wait import PATIENCE_S, eventually, wait_for

o = arguments(__doc__)
c = Checks()
if os.geteuid() != 0 or not os.path.exists('/dev/fuse'):
    c.skip_all('containers with systemd need root, and the mount needs FUSE')
seed = seed_of('deploy')
WHOLE = bool(os.environ.get('DFS_TEST_WHOLE'))
WEED = weed_binary() if WHOLE else None
EARLY_UNITS = 'af654dc'  # its units override dfs.ini
INSTALL = 'apt-get install -y ./dfs_*.deb\n'
AWS, home = programs.boto3_directory(), temp_dir()
INIT, JOIN, _ = (line.partition('#')[0] for line in commands('docs/deployment.md', 'Set up three nodes').splitlines())
MIRROR = commands('docs/deployment.md', 'Back up to a mirror')


class Load:
    """Writes and reads.  What fails is tried once more, a second later, by way of a master that was not being upgraded."""

    def __init__(self):
        self.files, self.failed, self.retries, self.victim, self.over = [], [], 0, None, threading.Event()
        self.unfinished = set()
        self.clients = [pool.submit(self.client, random.Random(seed + i)) for i in range(4)]

    def twice(self, rng, request, *what):
        if done := request(rng.choice(nodes), *what):
            return done
        self.retries += 1
        self.unfinished.add(rng)
        time.sleep(1)
        if not (done := request(rng.choice([n for n in nodes if n is not self.victim]), *what)):
            self.failed.append((request.__name__, time.strftime('%T')))
        self.unfinished.remove(rng)
        return done

    def client(self, rng):
        while not self.over.wait(0.02):
            data = rng.randbytes(rng.randint(1, 20000))
            if fid := self.twice(rng, write, data):
                self.files.append((fid, data))
                self.twice(rng, read, *rng.choice(self.files))

    def goes_on(self):
        before = len(self.files)
        wait_for('more writes', lambda: len(self.files) > before + 20 and not self.unfinished)

    def stop(self):
        self.over.set()
        for client in self.clients:
            client.result()


def join(node, printed):
    """printed: the output that has the token."""
    node.type(JOIN.replace('TOKEN', token_of(printed)))
    c.equal('started means listening', [call(f'{node.host}:{port}', '/healthz')[0] for port in (8080, 9333)], [200, 200])


def admit_this_script(node):
    node.type(f'sed -i "s/^whiteList = .*/&,10.0.0.1/" {INI}; systemctl reload dfs-server')


def on_disk(node, command):
    """Runs a program of libnbd, for which DISK stands for the disk vm1.  A container has no block devices."""
    return node.type('rm -f own.key; dfs nbd key new vm1 -keyFile own.key; dfs nbd attach vm1 -keyFile own.key -socket vm1.sock -wait 90s; ' +
                     command.replace('DISK', "'nbd+unix:///vm1?socket=vm1.sock'") + '; dfs nbd detach vm1 -socket vm1.sock')


def install(node):
    node.add_disk('/dev/md0', '200G')
    bring(node, packages[0].result())
    node.type(commands('docs/deployment.md', '3. Create the file system', 1) + INSTALL)
    c.equal('nothing runs before it has its options', node.show('ActiveState'), 'inactive')


def three_nodes():
    list(pool.map(install, nodes))
    printed = first.type(INIT + '-journalDir /var/lib/dfs/journal')
    for node in nodes[1:]:
        join(node, printed)
    use = commands('docs/deployment.md', 'Create a bucket, a file system and a disk')
    c.ok('the way from the package has at most twelve commands', 3 + len(re.findall('[;\n]', use)) <= 12)
    first.type(use.replace('modprobe nbd', '').rstrip() + ' -socket vm1.sock; dfs umount /mnt; dfs nbd detach vm1 -socket vm1.sock')
    wait_for('three replicas', lambda: '3 verified replicas' in first.attempt('dfs status')[1], explain=lambda: first.attempt('dfs status')[1])
    c.equal('nothing was restarted', [node.type('journalctl -u dfs-server | grep -c "master at"') for node in nodes], ['1'] * 3)
    c.equal('another host gets no file id', [call(f'{node.host}:9333', '/dir/assign')[0] for node in nodes], [401] * 3)
    list(pool.map(admit_this_script, nodes))
    c.equal('the options are not for everybody', first.type(f'stat -c "%a %U %G" {INI}'), '640 root dfs')
    c.equal('nor is the key', {node.type('stat -c "%a %U" /var/lib/dfs/dfs.key') for node in nodes}, {'600 dfs'})
    status = first.path(f'/proc/{first.show("MainPID")}/status').read_text()
    c.ok('the daemon is confined', all(x in status for x in ('Seccomp:\t2', 'CapBnd:\t' + '0' * 16)) and 'Uid:\t0' not in status, status)
    pages = [f'man/man{name[-1]}/{name}.gz' for name in os.listdir(f'{ROOT}/docs/man')]
    for path in (*pages, 'bash-completion/completions/dfs', 'zsh/vendor-completions/_dfs', 'doc/dfs/docs/upgrading.md'):
        c.ok(path, first.path('/usr/share/' + path).exists())


def an_s3_client(c):
    for path in '/srv/app.env', '/srv/ca.crt':
        shutil.copy(first.path(path), home)
    script = commands('docs/deployment.md', 'Connect an S3 client')
    c.equal('another node returns the object', run([*programs.isolated(AWS, home), 'bash', '-ec', script], PATIENCE_S, home), (0, 'hello\n'))


def a_mount(c):
    """The fourth host is a client here, and gets the cluster's keys only later."""
    first.type('dfs fs key new team')
    bring(fourth, packages[0].result())
    fourth.type(INSTALL)
    shutil.copy(first.path('/srv/team.key'), fourth.path('/etc/dfs'))
    fourth.type(commands('docs/deployment.md', 'Mount a file system'))
    c.equal('a second mount has the file', fourth.type('umount /mnt/team; mount /mnt/team; cat /mnt/team/h.txt'), 'hello')


def a_virtual_disk(c):
    shutil.copy(first.path('/srv/vm1.key'), fourth.path('/srv'))
    text = fourth.type("dfs nbd attach vm1 -keyFile vm1.key -socket vm1.sock; nbdinfo 'nbd+unix:///vm1?socket=vm1.sock'; "
                       'dfs nbd detach vm1 -socket vm1.sock')
    c.ok('a host with the key gets it', f'export-size: {10 << 30}' in text, text)
    c.ok('a host without it does not', fourth.attempt(f'nbdinfo nbd://{first.host}/vm1')[0] != 0)


def the_metrics(c):
    for node in nodes:
        node.type(commands('docs/deployment.md', 'Monitor').replace('IP=10.0.0.11', f'IP={node.host}'))
    targets = re.findall(r"'([\d.]+:\d+)'", commands('docs/deployment.md', 'Monitor', 1))
    c.equal('every node has two targets', [target.partition(':')[0] for target in targets], [node.host for node in nodes] * 2)
    for i, target in enumerate(targets):
        text = fourth.type(f'curl -sS {target}/metrics')
        c.ok(f'the daemons of {target}', all(f'\ndfs_{x}_' in text for x in (('master', 'volume', 's3', 'fs'), ('nbd',))[i // 3]), text[:300])
    c.ok('the rules are installed', first.path('/usr/share/doc/dfs/dfs-alerts.yml').exists())


def points():
    return fourth.type('dfs backup /backup/dfs -list').splitlines()


def set_up_the_mirror():
    fourth.type(MIRROR.replace('TOKEN', token_of(first.type('dfs token new backup'))))


def a_mirror(c):
    set_up_the_mirror()
    c.equal('the backup host is no node', fourth.show('ActiveState'), 'inactive')
    c.equal('the service runs', fourth.show('ActiveState', 'dfs-mirror'), 'active')


def aws(host, arguments):
    """(exit status, output) of `aws s3` with the application's key."""
    script = f'. ./app.env; AWS_CA_BUNDLE=ca.crt aws --region us-east-1 --endpoint-url https://{host.host}:8333 s3 {arguments}'
    return run([*programs.isolated(AWS, home), 'bash', '-ec', script], PATIENCE_S, home)


def wait_for_a_new_point():
    before = len(points())
    wait_for('a point that began after the writes', lambda: len(points()) >= before + 2, explain=points)


def the_second_site_takes_over(c):
    """The policies are those that an earlier failback leaves."""
    first.type('for x in s3 fs dfs-log dfs-data; do dfs collection set $x -replication 002; done')
    wait_for_a_new_point()
    for node in nodes:
        node.type('systemctl kill -s KILL dfs-server; systemctl stop dfs-server')
    fourth.type(commands('docs/second-site.md', 'When the site is lost'))
    fourth.type(commands('docs/second-site.md', 'When the site is lost', 1))
    fourth.type(commands('docs/second-site.md', 'When the site is lost', 2))
    c.equal('an object is copied from another host', aws(fourth, 'cp --quiet s3://photos/h.txt s3://photos/b.txt'), (0, ''))
    fourth.type('cp /mnt/team/h.txt /mnt/team/b.txt')
    on_disk(fourth, 'echo "site B" >block; nbdcopy block DISK')
    admit_this_script(fourth)
    c.equal('the status', fourth.attempt('dfs status')[0], 1)


def the_first_site_returns(c):
    for node in nodes:
        node.type(commands('docs/second-site.md', 'Return to the first site'))
    first.type('dfs join ' + token_of(fourth.type('dfs token new backup')))
    fetch = commands('docs/second-site.md', 'Return to the first site', 1)
    c.ok('the old files are used', 'from the old data directories' in first.type(fetch))
    fid = wait_for('a write', lambda: write(fourth, b'site B'))
    fourth.type('umount /mnt/team')
    first.type(fetch + commands('docs/second-site.md', 'Return to the first site', 2))
    fourth.type(commands('docs/second-site.md', 'Return to the first site', 3))
    for node in nodes:
        node.type(f'printf "[master]\\nminReplicas = majority\\n" >>{INI}')
    printed = first.type('dfs init -force')
    for node in nodes[1:]:
        join(node, printed)
    first.type(commands('docs/second-site.md', 'Return to the first site', 4))
    c.ok('the file', eventually(lambda: read(nodes[1], fid, b'site B')))
    c.equal('the object', aws(nodes[2], 'cp s3://photos/b.txt -'), (0, 'hello\n'))
    c.equal('the file system', fourth.type('mv /etc/dfs/team.key{.site-a,}; mount /mnt/team; cat /mnt/team/b.txt'), 'hello')
    c.ok('the disk', '|site B.' in on_disk(first, 'nbddump -n 16 DISK'))
    set_up_the_mirror()


def reload(c):
    pid = first.show('MainPID')
    first.type(f'printf "[volume]\\nscrubDays = 3,5\\n" >>{INI}')
    c.ok('a mistake fails the reload', first.attempt('systemctl reload dfs-server')[0] != 0)
    c.ok('the journal has the cause', eventually(lambda: 'decimal point' in first.type('journalctl')))
    c.ok('and holds an upgrade back', 'old version' in first.type('/var/lib/dpkg/info/dfs.postinst configure 1'))
    first.type(f'install -d -o dfs /disk2; sed -i "s/3,5/3.5/; s#= /data/dfs#&,/disk2#" {INI}; systemctl reload dfs-server')
    wait_for('the status', lambda: first.show('StatusText').endswith('options reloaded'))
    c.equal('the same process has the new value', (first.show('MainPID'), json_of(call(f'{first.host}:8080', '/status')[2])['Scrub']['Days']),
            (pid, 3.5))


def upgrade(c):
    script, load = commands('docs/upgrading.md', 'Upgrade a cluster'), Load()
    try:
        for node in nodes if WHOLE else [first]:
            pid, options = node.show('MainPID'), node.path(INI).read_text()
            bring(node, packages[1].result())
            load.goes_on()
            load.victim = node
            node.type(script)
            c.ok('a new process with the old options', node.show('MainPID') not in (pid, '0') and node.path(INI).read_text() == options)
        load.goes_on()
    finally:
        load.stop()
    print(f'{len(load.files)} writes and as many reads, {load.retries} tried again')
    if WHOLE:  # beside other tests a second node may stand still meanwhile
        c.equal('no request failed twice', load.failed, [])
    missed = [x for x in load.files if not read(first, *x)]  # a server whose lease has just lapsed says to try again
    c.ok('every file is there', eventually(lambda: all(read(first, *x) for x in missed)), [fid for fid, _ in missed])
    c.ok('a second disk needs only dfs.ini', first.path('/disk2/dfs.cluster').exists())


def the_s3_unit(c):
    """It runs beside the server's own gateway, and generates an admin key because the cluster has none."""
    masters = ','.join(f'{node.host}:9333' for node in nodes)
    options = first.path(INI).read_text()
    first.path('/etc/dfs/s3.keys').write_text('DFS_S3_PORT=8334\n')
    first.path(INI).write_text(f'{options}[s3]\nmaster = {masters}\n')
    first.type('dfs s3 key remove admin; systemctl start dfs-s3')
    wait_for('readiness', lambda: call(f'{first.host}:8334', '/-/ready')[0] == 200)
    c.equal('the admin key is private', first.type('stat -c "%a %U" /var/lib/dfs-s3/admin.env'), '600 dfs')
    first.type('dfs s3 bucket first; systemctl reload dfs-s3; systemctl stop dfs-s3; rm /etc/dfs/s3.keys')
    first.path(INI).write_text(options)
    c.equal('a clean stop', first.show('Result', 'dfs-s3'), 'success')


def a_node_is_replaced(c):
    node, data = nodes[2], b'written before the replacement'
    wait_for('a write', lambda: write(first, data))
    node.type('systemctl kill -s KILL dfs-server; systemctl stop dfs-server; rm -r /data/dfs/* /var/lib/dfs/* /etc/dfs/*')
    c.equal('the mount works meanwhile', fourth.type('echo again >>/mnt/team/h.txt; cat /mnt/team/h.txt'), 'hello\nagain')
    join(node, first.type(commands('docs/deployment.md', 'Replace a lost node')))
    admit_this_script(node)
    first.type('until dfs status; do sleep 1; done')
    c.ok('it has the data again', any(data in path.read_bytes() for path in node.path('/data/dfs').glob('*.dat')))


def the_backup_is_restored(c):
    """Only the mirror can have what is written here."""
    data = b'written before the restore'
    fid = wait_for('a write', lambda: write(first, data))
    on_disk(first, 'echo "a disk" >block; nbdcopy block DISK')
    fourth.type('echo last >/mnt/team/last.txt; umount /mnt/team')
    wait_for_a_new_point()
    fourth.type('systemctl stop dfs-mirror')
    for node in nodes:
        node.type('systemctl stop dfs-server; rm -rf /data/dfs/* /var/lib/dfs/* /disk2/*')
    first.type('mkdir /backup')
    shutil.copy(fourth.path('/var/lib/dfs/dfs.key'), first.path('/var/lib/dfs'))
    output('cp', '-a', fourth.path('/backup/dfs'), first.path('/backup'))
    printed = first.type(commands('docs/deployment.md', 'Restore the backup'))
    for node in nodes[1:]:
        join(node, printed.rpartition('dfs join')[2])
    first.type(commands('docs/deployment.md', 'Restore the backup', 1))
    c.ok('the file', eventually(lambda: read(nodes[1], fid, data)))
    c.ok('every node has it', all(any(data in path.read_bytes() for directory in ('/data/dfs', '/disk2')
                                      for path in node.path(directory).glob('*.dat')) for node in nodes))
    c.equal('the object, with the old key', aws(nodes[2], 'cp s3://photos/h.txt -'), (0, 'hello\n'))
    c.equal('the file system, with the old key', fourth.type('mount /mnt/team; cat /mnt/team/last.txt'), 'last')
    c.ok('the disk', '|a disk.' in on_disk(first, 'nbddump -n 16 DISK'))
    fourth.type('mv /backup/dfs /backup/old; rm /var/lib/dfs/dfs.key')
    set_up_the_mirror()
    fourth.type('systemctl stop dfs-mirror')
    nodes[1].type('systemctl stop dfs-server')
    c.equal('writes continue without a node', fourth.type('echo new >/mnt/team/new.txt; cat /mnt/team/new.txt; umount /mnt/team'), 'new')
    nodes[1].type('systemctl start dfs-server')


def s3(c):
    rclone = 'export $(grep ^AWS /etc/dfs/s3.keys); rclone --retries 1 --low-level-retries 1 '

    def has_objects():
        return first.attempt(rclone + 'cat dfs:first/by-s3cmd | cmp - sample')[0] == 0
    for node in nodes:
        node.type(f'sed -i "s/^whiteList = .*/&,{first.host}/" {INI}; systemctl reload dfs-server')
    first.type(f'sed -i "/^s3 = true/d" {INI}; systemctl restart dfs-server')
    wait_for('a write', lambda: write(first, b'plain'))
    shutil.copy(WEED, first.path('/usr/local/bin/weed'))
    first.type(commands('docs/seaweedfs.md', 'Set up the filer and its gateway'))
    first.type(commands('docs/seaweedfs.md', 'Use S3 clients with the filer'))
    c.equal('the list', first.type(rclone + 'lsf dfs:first').split(), ['by-rclone', 'by-s3cmd'])
    c.equal('nothing without a key', ask(f'{first.host}:8333', '/first/by-s3cmd')[0], 403)
    c.equal('the filer is not reached from outside', ask(f'{first.host}:8888', '/', timeout=2)[0], 0)
    replicas = [p.name for n in nodes for directory in ('/data/dfs', '/disk2') for p in n.path(directory).glob('first_*.dat')]
    c.equal('the bucket has three replicas', {replicas.count(name) for name in replicas}, {3})
    first.type('systemctl kill -s KILL dfs-filer; systemctl restart dfs-filer dfs-weed-s3')
    wait_for('the names after a kill', has_objects, 180)
    first.type(commands('docs/seaweedfs.md', 'Back up the names'))
    first.type('systemctl stop dfs-weed-s3 dfs-filer; rm -r /var/lib/dfs-filer; systemctl start dfs-weed-s3')
    wait_for('an empty gateway', lambda: first.attempt(rclone + 'lsf dfs:') == (0, ''), 180)
    first.type(commands('docs/seaweedfs.md', 'Restore the names'))
    wait_for('the names from their backup', has_objects, 180)


def watchdog(c):
    node, directory = nodes[1], '/etc/systemd/system/dfs-server.service.d'
    node.type(f'mkdir {directory}; printf "[Service]\\nWatchdogSec=8\\nLimitCORE=0\\n" >{directory}/short.conf; systemctl daemon-reload; '
              'systemctl restart dfs-server; sleep 12')
    c.equal('a healthy daemon is left alone', node.show('NRestarts'), '0')
    node.type('systemctl kill -s STOP dfs-server')
    wait_for('a new start', lambda: node.show('NRestarts') == '1' and node.show('ActiveState') == 'active')


def purge(c):
    first.type(commands('docs/deployment.md', 'Uninstall'))
    c.equal('nothing listens', first.type('ss -Hltn'), '')
    c.equal('nothing is left', first.type(f'find /etc/systemd /lib/systemd /usr/bin -name "dfs*"; test ! -e {INI}'), '')
    c.ok('but the store', first.path('/data/dfs/dfs.cluster').exists() and first.path('/var/lib/dfs/state').exists())


def from_released_units(units, ignored):
    """ignored: lines of dfs.ini that these units overrode."""
    node = Container(network)

    def released(name):
        return output('git', 'show', f'{EARLY_UNITS}:conf/{name}', cwd=ROOT) + '\n'

    def places():
        return node.type('ss -Hltn | awk "{print \\$4}" | sort; find / -xdev -name state -o -name dfs.cluster | sort')
    shutil.copy(o.dfs, node.path('/usr/local/bin/dfs'))
    node.type('id dfs || useradd --system dfs; install -d -o dfs -g dfs /data/dfs /other; mkdir /etc/dfs')
    options = released('dfs.ini') + f'ip = {node.host}\nmaster = {node.host}:9333\nport = 8099\nmax = 5\n'
    node.path(INI).write_text(options + ignored)
    for unit in units.split():
        node.path(f'/etc/systemd/system/{unit}.service').write_text(released(unit + '.service'))
    node.type(f'systemctl daemon-reload; systemctl enable --now {units}')
    wait_for('a write', lambda: write(node, b'first'))
    fid, before = write(node, b'old'), places()
    bring(node, packages[0].result())
    c.ok('the package names what overrides it', 'overrides the unit' in node.type(INSTALL))
    node.type(f'cp --remove-destination /usr/bin/dfs /usr/local/bin; systemctl restart {units}')
    wait_for('the file under the old units', lambda: read(node, fid, b'old'))
    c.equal('old units, the packaged program: the same directories and ports', places(), before)
    switch = commands('docs/upgrading.md', 'From units that were installed by hand').replace('dfs-server', units)
    c.ok('a line that had no effect is rejected', "holds this node's data" in node.attempt(switch.replace(units, units.split()[0]))[1])
    node.path(INI).write_text(options)
    node.type(switch)
    wait_for('the file under the new units', lambda: read(node, fid, b'old'))
    c.equal('new units: the same directories and ports', (places(), set(node.show('Type', units).split())), (before, {'notify'}))


def from_the_last_release(c):
    from_released_units('dfs-server', 'dir = /other\n')
    from_released_units('dfs-master dfs-volume', '[master]\ndir = /other\n')


with Hosts() as network:
    pool = concurrent.futures.ThreadPoolExecutor(4)
    packages = [pool.submit(output, 'conf/package/build-deb.sh', o.dfs, temp_dir(), version, cwd=ROOT) for version in '12']
    first, *_ = nodes = [Container(network) for _ in range(3)]
    fourth = Container(network)
    three_nodes()
    run_cases(c, [an_s3_client, a_mount, a_virtual_disk, the_metrics, a_mirror, the_second_site_takes_over, the_first_site_returns,
                  the_s3_unit, reload, upgrade, a_node_is_replaced,
                  the_backup_is_restored, *([s3, watchdog, from_the_last_release] if WHOLE else []), purge])
c.done()
