#!/usr/bin/env python3
"""A collection of 100,000 blobs, or of BLOBS, is removed, purged, and restored beside a load.  It runs in real time, because it
prints how long the restore takes.
tier: repeats, after test_restore_collection.py"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.collection import remove_purge_and_restore
from kit.checks import Checks, arguments

o = arguments(__doc__)
checks = Checks()
remove_purge_and_restore(checks, o.dfs, int(os.environ.get('BLOBS', '100000')))
checks.done()
