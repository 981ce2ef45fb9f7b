#!/usr/bin/env python3
"""The C files that were added since release 0.2.0 are as clang-format writes them.  With --write, it formats them."""
import os
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks
from kit.system import ROOT, run

SINCE, VERSION = '0961982d', 14

checks = Checks()
if f'version {VERSION}.' not in run(['clang-format', '--version'])[1]:
    checks.skip_all(f'the files are formatted with clang-format {VERSION}, and other versions break lines differently')
added = subprocess.run(['git', 'diff', '--name-only', '--find-renames', '-l0', '--diff-filter=A', SINCE, '--', '*.c', '*.h'],
                       cwd=ROOT, capture_output=True, text=True, check=False)
if added.returncode != 0:
    checks.skip_all(f'this tree lacks the commit {SINCE}')
# The engine's files have moved between its layers, and git does not recognize those that have also changed much.
old_names = {os.path.basename(path) for path in run(['git', '-C', ROOT, 'ls-tree', '-r', '--name-only', SINCE, 'volume/engine'])[1].split()}
paths = [path for path in added.stdout.split() if not (path.startswith('volume/engine/') and os.path.basename(path) in old_names)]
action = ['-i'] if '--write' in sys.argv else ['--dry-run', '--Werror', '--ferror-limit=1']
result = subprocess.run(['clang-format', *action, *paths], cwd=ROOT, capture_output=True, text=True, check=False)
checks.ok('`make format` has nothing left to change', result.returncode == 0, result.stderr)
checks.done()
