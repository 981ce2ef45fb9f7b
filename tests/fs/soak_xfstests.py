#!/usr/bin/env python3
"""The generic tests of xfstests that xfstests.txt lists, with and without `-o writeback`.  SUITES names a directory with a build of
xfstests, as for soak_programs.py; the list is that of its commit 63a29724.  TESTS='001 002' selects others.  Needs root, FUSE and gawk.

The suite kills processes by name, and needs users and a helper for mount(8).  So it runs in namespaces of its own, which have those."""
import os
import pathlib
import re
import shlex
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.mounts import MODES, isolate, mount_point
from kit.fs.servers import FsServer
from kit.system import run, temp_dir

o = arguments(__doc__)
checks = Checks()
isolate(checks)
if 'SUITES' not in os.environ:
    checks.skip_all('SUITES is not set')
SUITE = pathlib.Path(os.environ['SUITES'], 'xfstests').resolve()
LISTED = re.sub('#.*', '', pathlib.Path(sys.path[0], 'xfstests.txt').read_text())
TESTS = os.environ.get('TESTS', LISTED).split()
TEST_S = 1800
USERS = {'fsgqa': 60001, 'fsgqa2': 60002, '123456-fsgqa': 60003}
SETTINGS = '''export FSTYP=fuse FUSE_SUBTYP=.dfs TEST_DEV=tested SCRATCH_DEV=scratched TEST_DIR={tested} SCRATCH_MNT={scratched}
export MOUNT_OPTIONS=-o{options} TEST_FS_MOUNT_OPTS=-o{options} RESULT_BASE={home}/results DF_PROG={home}/df
'''
DF = '#!/bin/bash\nset -o pipefail\ndf -T -P "$@" | sed "s/ fuse.dfs / fuse /"\n'  # the suite expects no subtype
# The suite expects the defaults of a local disk, and that its own nosuid overrides them.  mount(8) passes on only the latter.
HELPER = '#!/bin/bash\nexec -a mount.fuse.dfs {} "$1" "$2" -o "suid,dev,${{@: -1}}"\n'
# The settings and the log of the kernel belong to the whole machine, so the suite cannot write to them.
ENTER = '''mount -t overlay -o lowerdir=$0/sbin:/usr/sbin overlay /usr/sbin
mount --bind $0/passwd /etc/passwd
mount --bind $0/group /etc/group
mount --bind -o ro /proc/sys /proc/sys
mount --bind -o ro $0/kmsg /dev/kmsg
./check "$@"'''


def prepare(mode):
    """Returns the directory with the files of ENTER."""
    home = pathlib.Path(temp_dir())
    home.chmod(0o755)
    (home / 'sbin').mkdir()
    (home / 'sbin/mount.fuse.dfs').write_text(HELPER.format(shlex.quote(o.dfs)))
    (home / 'sbin/mount.fuse.dfs').chmod(0o755)
    (home / 'tmp').mkdir()
    (home / 'tmp').chmod(0o1777)
    (home / 'kmsg').touch()
    (home / 'df').write_text(DF)
    (home / 'df').chmod(0o755)
    for name, line in ('passwd', '{0}:*:{1}:{1}::/:/bin/bash\n'), ('group', '{0}:*:{1}:\n'):
        (home / name).write_text(pathlib.Path('/etc', name).read_text() + ''.join(line.format(*user) for user in USERS.items()))
    options = ','.join(['rw', *MODES[mode][1:]])
    (home / 'settings').write_text(SETTINGS.format(tested=mount_point(), scratched=mount_point(), options=options, home=home))
    return home


def xfstests(c, mode):
    """Each test has a run of the suite to itself, so that one that hangs or leaves a mount behind spoils no other."""
    home = prepare(mode)
    with FsServer(o.dfs, ['-volume.max=1000']).up() as server:  # the trash keeps all that the tests write, which is over 6 GB
        for name in 'tested', 'scratched':
            server.create(name, '-quota=1500m')
        env = {'DFS_MASTER': server.masters, 'HOST_OPTIONS': str(home / 'settings'), 'TMPDIR': str(home / 'tmp')}
        for test in TESTS:
            argv = ['unshare', '--ipc', '--pid', '--fork', '--kill-child', '--mount-proc', 'sh', '-ec', ENTER, home, f'generic/{test}']
            status, output = run(argv, TEST_S, SUITE, env)
            c.ok(f'generic/{test}', status == 0 and 'Passed all 1 tests' in output and 'Not run' not in output, output[-2500:])
        status, output = server.fs('check')
        c.ok('the check finds no damage', status == 0, output)


run_cases(checks, [(xfstests, mode) for mode in MODES])
checks.done()
