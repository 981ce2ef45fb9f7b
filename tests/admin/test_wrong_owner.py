#!/usr/bin/env python3
"""Root has run a server in another user's directory.  That user's next start names the owner and the command that cures it, and
advises no removal.  It needs root, and real time, because the simulation has only one user.
tier: gate"""
import os
import pathlib
import re
import shlex
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.node import Node
from kit.system import free_port, run, temp_dir
from kit.wait import wait_for

o = arguments(__doc__)
NOBODY = 65534
AS_NOBODY = ['setpriv', f'--reuid={NOBODY}', f'--regid={NOBODY}', '--clear-groups']
REMEDY = 'change the owner as root: '
FILES = ['state', 'state.lock', 'raft', 'raft/log', 'dfs.lock', 'vol_dir.uuid', 'dfs.cluster', '1.dat', '1.idx', '1.vif',
         '**/fs.lock', '.']


def store_blob(node):
    fid = wait_for('a file id', lambda: node.assign().get('fid'))
    assert ask(node.volume, '/' + fid, 'PUT', b'content')[0] == 201
    return '/' + fid


def used_directory():
    """Returns a stopped server of the user nobody, and the path of its blob."""
    directory = temp_dir("dfs-test owner's-")
    os.chown(directory, NOBODY, NOBODY)
    options = ['-master.growth=1', '-master.volumeSizeLimitMB=64', '-fs', f'-fs.port.peer={free_port()}']
    node = Node(shutil.copy(o.dfs, directory), 'server', 'server', options, directory=directory)
    node.mdir = None
    node.wrap = AS_NOBODY
    blob = store_blob(node.start())
    node.end()
    return node, blob


def follow_the_advice(c, node, what):
    node.start()
    c.ok(f'{what}: the owner is named', node.says('belongs to root, and dfs runs as nobody'), node.last_log_text())
    node.end()
    text = node.last_log_text()
    c.equal(f'{what}: advice to remove something', re.findall(r'\b(?:re)?move (?:it|that|the)\b.*', text), [])
    command = re.search(REMEDY + '(.*)', text)[1]
    c.equal(f'{what}: the suggested command', run(shlex.split(command)), (0, ''))


def check_service(c, node, blob):
    store_blob(node.start())
    c.equal('the earlier blob', ask(node.volume, blob)[2], b'content')
    node.end()


def after_a_start_by_root(c):
    node, blob = used_directory()
    node.wrap = []
    store_blob(node.start())
    c.ok('root is warned', node.says('belongs to nobody'), node.last_log_text())
    node.end()
    node.wrap = AS_NOBODY
    follow_the_advice(c, node, 'the next start')
    check_service(c, node, blob)


def each_file_in_turn(c):
    node, blob = used_directory()
    data = pathlib.Path(node.data)
    for name in FILES:
        os.chown(data if name == '.' else next(data.glob(name)), 0, 0)
        follow_the_advice(c, node, name)
    check_service(c, node, blob)


checks = Checks()
if os.geteuid() != 0:
    checks.skip_all('it needs root')
run_cases(checks, [after_a_start_by_root, each_file_in_turn])
checks.done()
