#!/usr/bin/env python3
"""A dfs volume server under a SeaweedFS master rejects uploads without an id, and the tools make assigns instead.
tier: slow"""
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import BINARY, ask
from kit.mixed import MixedCluster
from kit.system import run, temp_dir

o = arguments(__doc__)
c = Checks()

with MixedCluster(o.dfs, 'weed', ['dfs']).up() as s:
    server, directory = s.volume_nodes[0], temp_dir()
    s.put(b'x', '000')
    status, head, _ = s.wait('a definite response', lambda: (r := ask(server.volume, '/submit', 'PUT', b'x', BINARY))[0] not in (0, 503) and r)
    c.equal('an upload without an id is rejected', (status, head.get('x-dfs-reason')), (501, 'master'))
    pathlib.Path(directory, 'file').write_text('content')
    status, text = run([o.dfs, 'upload', '-master=' + s.masters, *['file'] * 20], cwd=directory)
    c.equal('dfs upload stores every file', (status, text.count('"fid"')), (0, 20))
    status, text = run([o.dfs, 'benchmark', '-master=' + s.masters, '-submit', '-n=100', '-c=2', '-list=list'], cwd=directory)
    c.equal('and so does dfs benchmark -submit', (status, text[-1000:] if status else ''), (0, ''))
    c.equal('the server ends', s.end_ours(), {0})
c.done()
