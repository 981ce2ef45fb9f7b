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
FILES = ['state', 'state.lock', 'raft', 'raft/log', 'dfs.lock', 'vol_dir.uuid', 'dfs.cluster', 'dfs.key', '{vid}.dat',
         '{vid}.idx', '{vid}.vif', '**/fs.lock', '.']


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
    vid = blob[1:].split(',')[0]  # the file system's gateway may have asked for a volume first
    for name in (pattern.format(vid=vid) for pattern in FILES):
        os.chown(data if name == '.' else next(data.glob(name)), 0, 0)
        follow_the_advice(c, node, name)
    check_service(c, node, blob)


def after_a_backup_by_root(c):
    """Its recovery point is not corrupt, so a restore must not fall back on an earlier one."""
    node, _ = used_directory()
    program, backup = f'{node.directory}/{os.path.basename(o.dfs)}', f'{node.directory}/backup'
    back_up = [program, 'backup', backup, '-keep=24h', f'-master={node.master}']
    restore = [program, 'restore', backup, f'-dir={node.directory}/restored']
    store_blob(node.start())
    wait_for('a backup', lambda: run(AS_NOBODY + back_up)[0] == 0)
    store_blob(node)
    wait_for('a backup by root', lambda: run(back_up, env={'DFS_KEY_PATH': f'{node.directory}/data/dfs.key'})[0] == 0)
    os.chown(f'{backup}/dfs.backup', NOBODY, NOBODY)  # not every run replaces it
    for command in back_up, restore:
        status, said = run(AS_NOBODY + command)
        c.equal(f'the status of the {command[1]}', status, 1)
        c.ok('it suggests a chown', REMEDY in said, said)
        c.equal('its talk of damage', re.findall('acceptLoss|skipped', said), [])
    run(shlex.split(re.search(REMEDY + '(.*)', said)[1]))
    c.equal('the restore after that', run(AS_NOBODY + restore)[0], 0)
    node.end()


def a_shared_directory_gets_no_chown(c):
    node, _ = used_directory()
    shared = pathlib.Path(temp_dir())
    shared.chmod(0o755)
    program = shutil.copy(o.dfs, shared)
    store_blob(node.start())
    for target in shared, shared / 'new':
        said = run([*AS_NOBODY, program, 'backup', str(target), f'-master={node.master}'])[1]
        c.ok('the owner is named', f"'{shared}' belongs to root" in said, said)
        c.ok('no chown is suggested', 'chown' not in said, said)
    node.end()


checks = Checks()
if os.geteuid() != 0:
    checks.skip_all('it needs root')
run_cases(checks, [after_a_start_by_root, each_file_in_turn, after_a_backup_by_root, a_shared_directory_gets_no_chown])
checks.done()
