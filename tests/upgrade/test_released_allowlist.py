#!/usr/bin/env python3
"""The first dfs.allowlist, and the first Raft log with an allowlist (fixtures/released/make_allowlist.py), keep their meaning.
tier: slow
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.fixed_site import open_fixture
from kit.checks import Checks, arguments, run_cases
from kit.security.allowlists import PRIVATE, PUBLIC, admitted, all_admit
from kit.security.founding import FixedMachines, exit_status
from kit.wait import eventually

o = arguments(__doc__)
LISTED, UNLISTED = [PUBLIC, PRIVATE, '198.51.100.255', '2001:db8::7'], ['198.51.101.0', '2001:db9::7']


def the_log_has_the_list(c):
    root, facts = open_fixture('allowlist')
    for path in root.glob('n*/data/dfs.allowlist'):
        path.unlink()
    with FixedMachines(o.dfs, root) as s:
        for n in s[1], s[2]:  # these have no list of their own
            n.start()
        c.ok('the daemons inherit it', eventually(lambda: all_admit(s.awake(), PUBLIC, PRIVATE)))
        c.equal('its text', s.leader().status()['Security']['Allowlist'], facts['List'])
        c.ok('the blob is there', s.holds_blob(facts['Blob'], b'blob'))


def the_file_has_the_list(c):
    with FixedMachines(o.dfs, open_fixture('allowlist')[0]) as s:
        s[1].start().wait('the start', lambda: admitted(s[1], 'volume') is not None)
        c.equal('without a leader, the volume server admits', admitted(s[1], 'volume', LISTED + UNLISTED), set(LISTED))
        c.equal('without its own list, the first node exits with', exit_status(s[0].start()), 2)


checks = Checks()
run_cases(checks, [the_log_has_the_list, the_file_has_the_list])
checks.done()
