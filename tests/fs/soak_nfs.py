#!/usr/bin/env python3
"""pjdfstest through the kernel's NFS server and client in guests.  A check may fail only if it fails on an export of ext4 too.
SUITES names a directory with a build of pjdfstest, as for soak_programs.py.  A static build is faster."""
import os
import pathlib
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.nfs_site import VERSIONS, nfs_site

# Starting a program is slow in the emulator.  These replace the suite's random names, and its uses of tail and grep, by shell code.
SHORTCUTS = r'''
namegen() { read -r uuid </proc/sys/kernel/random/uuid; echo "pjdfstest_${uuid//-/}"; }
namegen_len() {
    name=
    while [ ${#name} -lt $1 ]; do read -r uuid </proc/sys/kernel/random/uuid; name=$name${uuid//-/}; done
    printf %s "${name:0:$1}"
}
expect() {
    local pattern="^$1\$" line last= verdict='not ok'
    shift
    $fstest $* >/tmp/result.$$ 2>/dev/null
    while read -r line; do last=$line; done </tmp/result.$$
    [[ "$last" =~ "$pattern" ]] && verdict=ok
    echo "$verdict $((ntest++)) - $*: $last, wanted $pattern"
}
'''
FILE_TIMEOUT_S = 3600
BASIC_FILE = 'tests/mkdir/00.t'

o = arguments(__doc__)
checks = Checks()
if 'SUITES' not in os.environ:
    checks.skip_all('SUITES is not set')
SUITE = pathlib.Path(os.environ['SUITES'], 'pjdfstest')


def run_file(top, file):
    """(the number of checks, {number: line} of those that fail)"""
    text = site.client.run(f'cd $(mktemp -d -p {top}); chmod 755 .; sh /pjdfstest/{file}', FILE_TIMEOUT_S)[1]
    results = list(re.finditer(r'^(not )?ok (\d+).*', text, re.M))
    if f'1..{len(results)}' not in text.splitlines():
        raise RuntimeError(f'{file} has not run its checks in {top}: {text[-2000:]}')
    return len(results), {int(m[2]): m[0] for m in results if m[1]}


def require_passes(top):
    """A suite that cannot execute fails alike on both exports."""
    count, failures = run_file(top, BASIC_FILE)
    if len(failures) >= count / 2:
        raise RuntimeError(f'{len(failures)} of the {count} checks of {BASIC_FILE} fail in {top}: {failures}')


def pjdfstest(c, version, file):
    count, failures = run_file(f'/nfs/{version}', file)
    reference = run_file(f'/reference/{version}', file)[1] if failures else {}
    own = [line for number, line in failures.items() if number not in reference]
    c.ok(f'{len(failures)} of {count} checks fail, and do so on ext4', not own, '\n#   '.join(['', *own]))


with nfs_site(o.dfs, checks, {'pjdfstest': SUITE}) as site:
    site.server.export_ext4()
    site.client.mount('/ext4', '/reference')
    site.client.must(f"cat >>/pjdfstest/tests/misc.sh <<'END'{SHORTCUTS}END")
    for version in VERSIONS:
        require_passes(f'/reference/{version}')
    files = sorted(x.relative_to(SUITE) for x in SUITE.glob('tests/*/*.t'))
    run_cases(checks, [(pjdfstest, version, file) for version in reversed(VERSIONS) for file in files], at_once=8)
checks.done()
