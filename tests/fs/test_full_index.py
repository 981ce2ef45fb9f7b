#!/usr/bin/env python3
"""A file system whose index has reached a lowered capacity warns, rejects only new names, restarts, and recovers after deletes.
sim: yes"""
import contextlib
import errno
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.fs.faults import DrivenMount, KernelMount
from kit.fs.mounts import error_of, isolate
from kit.fs.servers import FsServer
from kit.system import run
from kit.wait import eventually

o = arguments(__doc__)
NAMES_MAX, PAUSE_S = 3000, 0.05


def name_of(number):
    return f'{number * 3571 % 10007:05}' + 'n' * 250


def findings(server):
    return [f for f in server.get('/cluster/health').get('Findings', []) if f['Kind'] == 'index_full']


@contextlib.contextmanager
def mounted(server, name):
    mount = (DrivenMount if simulation.ACTIVE else KernelMount)(server, name, env={})
    try:
        mount.up()
        with contextlib.closing(mount.connect()) as calls:
            yield calls
    finally:
        mount.abort()


def fill(calls, server):
    """Returns the stored names, the error, and the findings that came before it.  Compactions make the size waver, so a single
    rejection does not end this."""
    names, earlier = [], []
    for number in range(NAMES_MAX):
        error = error_of(calls.mkdir, name_of(number))
        if not error:
            names.append(name_of(number))
            earlier = earlier or (findings(server) if number % 20 == 0 else [])
            time.sleep(PAUSE_S)
        elif eventually(lambda number=number: not error_of(calls.mkdir, name_of(number)), 30):
            names.append(name_of(number))
        else:
            return names, error, earlier
    raise RuntimeError('the index never became full')


def only_new_names_are_rejected(c):
    with FsServer(o.dfs, env={'DFS_TEST_MANIFEST_KB': '12'}).up() as server:
        with mounted(server, server.create('large')) as large, mounted(server, server.create('small')) as small:
            large.write_file('old', b'first')
            names, error, earlier = fill(large, server)
            c.ok('the status has warned', earlier and 'At 100 %' in earlier[0]['Doing'], earlier)
            c.equal('the rejection', error, errno.ENOSPC)
            c.ok('the status has the cause', eventually(lambda: any('It rejects new names' in f['Doing'] for f in findings(server))))
            c.equal('another file system notices nothing', error_of(small.mkdir, 'new'), 0)

            server.kill()
            server.up()
            c.equal('a restart changes nothing', error_of(large.mkdir, 'new'), errno.ENOSPC)
            large.write_file('old', b'later')
            c.equal('files are written and read', large.read_file('old'), b'later')
            for name in names[10:]:
                large.rmdir(name)
                time.sleep(PAUSE_S)
            c.equal('the trash is purged', run([o.dfs, 'purge', 'fs://large', '-master=' + server.masters])[0], 0)
            c.ok('then there is room again', eventually(lambda: not findings(server)), findings(server))
            c.equal('for a new name', error_of(large.mkdir, 'new'), 0)
            c.equal('and the rest is intact', (error_of(large.mkdir, names[0]), server.fs('check')[0]), (errno.EEXIST, 0))


checks = Checks()
if not simulation.ACTIVE:
    isolate(checks)
run_cases(checks, [only_new_names_are_rejected])
checks.done()
