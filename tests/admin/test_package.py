#!/usr/bin/env python3
"""The Debian package passes lintian, names its release, has no dead link, and replaces that of release 0.1.0 on a running node."""
import gzip
import os
import pathlib
import re
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.network import Namespaces
from kit.release import released_program
from kit.system import ROOT, run, temp_dir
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
    c.ok('the helper of mount(8)', './sbin/mount.dfs -> /usr/bin/dfs' in output('dpkg-deb', '--contents', PACKAGE))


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


def it_upgrades_0_1_0(c):
    old = released_package('184e384', '0.1.0+99991231.235959')
    with Namespaces() as network:
        node = Container(network)
        shutil.copy(old, node.path('/srv/old.deb'))
        shutil.copy(PACKAGE, node.path('/srv/new.deb'))
        node.type('dpkg -i old.deb; echo "; a change" >>/etc/dfs/dfs.ini; systemctl start dfs-server; echo hello >a.txt')
        fid = wait_for('an upload', lambda: re.search(r'"fid": ?"([^"]+)', node.attempt('dfs upload a.txt')[1]))[1]
        options = node.path('/etc/dfs/dfs.ini').read_text()
        c.equal('before', node.type('dfs version').split()[1], '0.1.0')
        node.type('rm a.txt; dpkg --refuse-downgrade -i new.deb')
        c.equal('the service runs the new program', node.type(f'/proc/{node.show("MainPID")}/exe version'), output(o.dfs, 'version'))
        wait_for('dfs status', lambda: node.attempt('dfs status')[0] == 0)
        c.equal('the file', node.type(f'dfs download {fid} >/dev/null; cat a.txt'), 'hello')
        c.equal('dfs.ini, and the files of the package',
                (node.path('/etc/dfs/dfs.ini').read_text(), node.type('dpkg --verify dfs')), (options, ''))


if os.geteuid() != 0:
    checks.skip_all('containers with systemd need root')
try:
    released_program('184e384')
except LookupError as why:
    checks.skip_all(why)
run_cases(checks, [lintian_finds_nothing, it_names_its_release, no_link_is_dead, backtraces_have_names, it_upgrades_0_1_0])
checks.done()
