#!/usr/bin/env python3
"""The trial of docs/erasure-coding.md, as a reader types it, shows the sizes that its comments claim.  Needs root."""
import os
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.manual import commands, shell
from kit.system import temp_dir

o = arguments(__doc__)
c = Checks()
if os.geteuid() != 0:
    c.skip_all('a network of its own needs root')
directory = temp_dir()
os.symlink(o.dfs, directory + '/dfs')
script = commands('docs/erasure-coding.md', 'Try it on one machine')
text = shell(f'set -e\n{script}echo "the script has ended"', directory)
c.ok('every command succeeds, including the comparison without two servers', 'the script has ended' in text, text)
claimed = [int(size) for size in re.findall(r'STORED is (\d+) MiB', script)]
shown = re.findall(r'^photos +\w+ +user +(\d+) .*?MiB +([\d.]+)MiB', text, re.M)
c.ok('two sizes are claimed and shown', len(shown) == len(claimed) == 2, text)
# A faster upload gets more volumes, and each pads its last stripe.
for claimed_mib, (volumes, shown_mib) in zip(claimed, shown):
    c.ok(f'{claimed_mib} MiB are stored', 0 <= float(shown_mib) - claimed_mib <= int(volumes), text)
c.done()
