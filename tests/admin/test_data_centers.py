#!/usr/bin/env python3
"""The commands of docs/data-centers.md, as typed.  A shell runs them, so they cannot be simulated."""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.manual import commands, shell
from kit.system import temp_dir


def follow(c, script):
    directory = temp_dir()
    os.symlink(o.dfs, directory + '/dfs')
    text = shell(script, directory)
    c.ok('the status says that a data center may fail', 'Any one of the 3 data centers may fail.' in text, text)
    c.ok('a file is written after that has happened', '"fid"' in text and '"error"' not in text, text)


def three_data_centers(c):
    follow(c, commands('docs/data-centers.md', 'Three data centers'))


def two_and_a_third_master(c):
    follow(c, commands('docs/data-centers.md', 'Two data centers and a third master'))


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [three_data_centers, two_and_a_third_master])
checks.done()
