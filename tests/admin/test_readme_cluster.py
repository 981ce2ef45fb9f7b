#!/usr/bin/env python3
"""The three nodes of Getting started, command by command, at an address of the loopback network that nobody else uses.
scale: full
tier: quick"""
import contextlib
import os
import signal
import socket
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.manual import commands
from kit.system import temp_dir
from kit.wait import PATIENCE_S

o = arguments(__doc__)
c = Checks()
COMMANDS = commands('docs/getting-started.md', 'Three nodes, and one of them dies')


def follow_readme(victim, host):
    """victim: the state that the status shows for the node that is killed."""
    directory = temp_dir()
    for port in (9331, 9332, 9333):
        socket.create_server((host, port)).close()  # an error when a master of this machine listens at every address
    os.symlink(o.dfs, directory + '/dfs')
    with open(directory + '/dfs.ini', 'w') as f:
        f.write(f'[common]\nip = {host}\n')
    number = f"$(until ./dfs cluster status | grep -m1 -oP ':933\\K.(?=  +{victim})'; do sleep 0.1; done)"
    script = COMMANDS.replace('127.0.0.1', host).replace('node1.pid', f'node{number}.pid')
    shell = subprocess.Popen(['bash', '-c', script + 'kill $(jobs -p); wait'], cwd=directory, stdout=subprocess.PIPE,
                             stderr=subprocess.STDOUT, text=True, start_new_session=True)
    try:
        text = shell.communicate(timeout=PATIENCE_S)[0]
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
    c.ok(f'one that {victim} is killed: writing goes on', '"fid"' in text and '"error"' not in text, text)
    c.ok('and reading', os.path.exists(directory + '/h.txt') and open(directory + '/h.txt').read() == 'hello\n', text)
    c.ok('the status misses it', 'does not respond' in text.rpartition('"fid"')[2], text)


for i, state in enumerate(('leads', 'follows')):
    follow_readme(state, f'127.51.{os.getpid() % 256}.{i + 1}')
c.done()
