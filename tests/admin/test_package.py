#!/usr/bin/env python3
"""The Debian package passes lintian, names its release, has no dead link, and replaces that of the last release on a running node.
It serves all four interfaces, and so does an installation under a prefix."""
import gzip
import os
import pathlib
import re
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.network import Namespaces
from kit.page_cache import can_use_ring, drop_pages
from kit.release import released_program, version_of
from kit.system import ROOT, Unsupported, run, temp_dir
from kit.systemd.container import Container, output
from kit.systemd.deployment import released_package
from kit.wait import PATIENCE_S, wait_for
from lint import links

o = arguments(__doc__)
checks = Checks()
PACKAGE = output('conf/package/build-deb.sh', os.path.abspath(o.dfs), temp_dir(), cwd=ROOT)
TOP = pathlib.Path(temp_dir())
output('dpkg-deb', '--extract', PACKAGE, TOP)
DOC = TOP / 'usr/share/doc/dfs'


def lintian_finds_nothing(c):
    status, text = run(['lintian', '--allow-root', '--no-cfg', '--no-override', '--fail-on', 'error', PACKAGE], 5 * PATIENCE_S)
    c.ok('no error', status == 0, text)
    print(text, end='')
    c.ok('the README', './usr/share/doc/dfs/README.md\n' in output('dpkg-deb', '--contents', PACKAGE))
    c.ok('the helper of mount(8)', './usr/sbin/mount.dfs -> ../bin/dfs' in output('dpkg-deb', '--contents', PACKAGE))
    c.equal('everything is below /usr, as Debian 13 requires', os.listdir(TOP), ['usr'])


def it_names_its_release(c):
    release = output(o.dfs, 'version').split()[1]
    c.equal('the version of the package', output('dpkg-deb', '--field', PACKAGE, 'Version').partition('+')[0], release)
    c.ok('the changelog', gzip.decompress((DOC / 'changelog.gz').read_bytes()).startswith(f'dfs ({release}+'.encode()))


def no_link_is_dead(c):
    pages = [path.relative_to(DOC) for path in DOC.rglob('*.md')]
    c.ok('it has the guides', pathlib.Path('docs/deployment.md') in pages, pages)
    c.equal('dead links', list(links.dead(DOC, pages)), [])
    named = {name for page in pages for name in re.findall(r'`man (dfs[\w.-]*)`', (DOC / page).read_text())}
    c.equal('missing man pages', [name for name in named if not any(TOP.glob(f'usr/share/man/man?/{name}.?.gz'))], [])


def backtraces_have_names(c):
    output('objcopy', '--dump-section', '.gnu_debugdata=symbols.xz', 'usr/bin/dfs', cwd=TOP)
    output('xz', '--decompress', TOP / 'symbols.xz')
    c.ok('the symbol table', ' daemon_started\n' in output('nm', TOP / 'symbols'))


def use_all_interfaces(c, node, prefix):
    """Each stores the file `a`, and a restart comes between that and the reads."""
    def type(script):
        return node.type(f'PATH={prefix}/bin:$PATH; {script}')

    def s3(options):
        return type('. /data/dfs/dfs.s3/admin.env; curl -sSf --aws-sigv4 aws:amz:us-east-1:s3 -u $AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY '
                    f'-H x-amz-content-sha256:UNSIGNED-PAYLOAD http://127.0.0.1:8333/photos/a {options}')

    def wait_serving():
        wait_for('S3', lambda: node.attempt('curl -sf http://127.0.0.1:8333/-/ready')[0] == 0)

    type(r"sed -i 's/^\[common\]/&\ns3 = true\nfs = true\nnbd = true/' /etc/dfs/dfs.ini; systemctl enable --now dfs-server")
    c.equal('the program of the service', node.type(f'readlink /proc/{node.show("MainPID")}/exe'), f'{prefix}/bin/dfs')
    wait_serving()
    type('head -c 1M /dev/urandom >a; dfs s3 bucket photos; dfs fs create home; dfs nbd create vm -size 1m; nbdcopy a nbd://127.0.0.1/vm')
    s3('-T a')
    fid = re.search(r'"fid": ?"([^"]+)', type('dfs put a'))[1]
    type('mkdir home; dfs mount home home; cp a home; dfs umount home; systemctl restart dfs-server')
    wait_serving()
    s3('-o object')
    type(f'dfs get {fid} -o blob; nbdcopy nbd://127.0.0.1/vm disk; dfs mount home home; cp home/a file; dfs umount home')
    c.equal('the copies that differ', [name for name in ('object', 'file', 'disk', 'blob') if node.attempt(f'cmp a {name}')[0] != 0], [])


def it_serves_all_interfaces(c):
    with Namespaces() as network:
        node = Container(network)
        shutil.copy(PACKAGE, node.path('/srv/new.deb'))
        node.type('dpkg -i new.deb')
        use_all_interfaces(c, node, '/usr')


def its_service_reads_on_the_ring_and_without_a_socket(c):
    """Of the container's directories, only /var/lib is on a disk.  -diskReads keeps the result apart from that disk's speed."""
    def counter(name):
        text = node.type('curl -sSf http://127.0.0.1:8080/metrics')
        return float(re.search(rf'^dfs_volume_{name}_total\S* (\S+)', text, re.M)[1])

    def read_cold():
        for path in node.path('/var/lib/dfs').glob('*.dat'):
            if path.stat().st_size:  # a new volume is empty for a moment
                drop_pages(path)
        node.type('nbdcopy --request-size=4096 nbd://127.0.0.1/vm - | cmp a')
        return counter('ring_reads') > 0

    if not can_use_ring():
        raise Unsupported('it needs io_uring, and temporary files on ext4')
    with Namespaces() as network:
        node = Container(network)
        shutil.copy(PACKAGE, node.path('/srv/new.deb'))
        node.type(r"""dpkg -i new.deb; printf '[common]\ndir = /var/lib/dfs\nnbd = true\n[volume]\ndiskReads = fast\n' >/etc/dfs/dfs.ini
                      systemctl start dfs-server; head -c 1M /dev/urandom >a; dfs nbd create vm -size 1m; nbdcopy a nbd://127.0.0.1/vm""")
        before = counter('local_requests')
        wait_for('reads on the ring', read_cold)
        c.ok('requests without a socket', counter('local_requests') > before)
        c.ok('the log does not miss the ring', 'io_uring is not available' not in node.type('journalctl -u dfs-server'))


def an_installation_under_a_prefix_does_so_too(c):
    """The steps are those of docs/operating.md."""
    with Namespaces() as network:
        node, prefix = Container(network), '/opt/dfs'
        output('make', '-s', 'install', f'PROGRAM={os.path.abspath(o.dfs)}', f'DESTDIR={node.path("")}', f'prefix={prefix}', cwd=ROOT,
               env={**os.environ, 'MAKEFLAGS': ''})
        node.type(f'''useradd --system --home-dir /data/dfs --shell /usr/sbin/nologin dfs
                      install -d -o dfs -g dfs -m 0750 /data/dfs
                      install -D -g dfs -m 0640 {prefix}/share/doc/dfs/dfs.ini /etc/dfs/dfs.ini
                      install -m 0644 {prefix}/share/doc/dfs/dfs-server.service /etc/systemd/system/
                      systemctl daemon-reload''')
        use_all_interfaces(c, node, prefix)


def it_upgrades_the_last_release(c):
    old = released_package()
    with Namespaces() as network:
        node = Container(network)
        shutil.copy(old, node.path('/srv/old.deb'))
        shutil.copy(PACKAGE, node.path('/srv/new.deb'))
        node.type('dpkg -i old.deb; echo "; a change" >>/etc/dfs/dfs.ini; systemctl start dfs-server; echo hello >a.txt')
        fid = wait_for('an upload', lambda: re.search(r'"fid": ?"([^"]+)', node.attempt('dfs upload a.txt')[1]))[1]
        options = node.path('/etc/dfs/dfs.ini').read_text()
        c.equal('before', node.type('dfs version').split()[1], version_of(released_program()))
        node.type('rm a.txt; dpkg --refuse-downgrade -i new.deb')
        c.equal('the service runs the new program', node.type(f'/proc/{node.show("MainPID")}/exe version'), output(o.dfs, 'version'))
        wait_for('dfs status', lambda: node.attempt('dfs status')[0] == 0)
        c.equal('the file', node.type(f'dfs download {fid} >/dev/null; cat a.txt'), 'hello')
        c.equal('dfs.ini, and the files of the package',
                (node.path('/etc/dfs/dfs.ini').read_text(), node.type('dpkg --verify dfs')), (options, ''))
        c.equal('the helpers of mount(8)', node.type('realpath -e /sbin/mount.dfs /sbin/mount.fuse.dfs /sbin/umount.fuse.dfs').split(),
                ['/usr/bin/dfs'] * 3)


if os.geteuid() != 0 or not os.path.exists('/dev/fuse'):
    checks.skip_all('containers with systemd need root, and the mount needs FUSE')
try:
    released_program()
except LookupError as why:
    checks.skip_all(why)
run_cases(checks, [lintian_finds_nothing, it_names_its_release, no_link_is_dead, backtraces_have_names, it_serves_all_interfaces,
                   its_service_reads_on_the_ring_and_without_a_socket, an_installation_under_a_prefix_does_so_too,
                   it_upgrades_the_last_release])
checks.done()
