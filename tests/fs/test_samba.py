#!/usr/bin/env python3
"""Samba on one mount, with the share of docs/file-system.md, serves what another mount has just changed.
tier: slow"""
import fcntl
import os
import pathlib
import random
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.ganesha import debian_files
from kit.fs.mounts import Mount, c_call, isolate
from kit.fs.servers import FsServer
from kit.manual import commands
from kit.network import CLONE_NEWNET, sh
from kit.process import Process
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S

o = arguments(__doc__)
checks = Checks()
isolate(checks)
usr = debian_files('samba', ('samba', 'samba-common-bin', 'samba-libs', 'smbclient')) / 'usr'
private_libraries, = usr.glob('lib/*-linux-*/samba')
WITH_SAMBA = ['env', f'PATH={usr}/bin:{usr}/sbin:{os.environ["PATH"]}', f'LD_LIBRARY_PATH={private_libraries}:{private_libraries.parent}']
rng = random.Random(seed_of('samba'))
ROUNDS = 10
work = pathlib.Path(temp_dir())
CLIENT = [*WITH_SAMBA, 'smbclient', f'--configfile={work}/smb.conf', '--user=root%password', '//127.0.0.1/team']


def start_samba(mount):
    """It has its own state, its own PID namespace, and its own /mnt."""
    settings = ['[global]', 'interfaces = 127.0.0.1', 'bind interfaces only = yes', 'disable netbios = yes', 'load printers = no',
                f'log file = {work}/samba.log']
    for name in ('private dir', 'lock directory', 'state directory', 'cache directory', 'pid directory', 'ncalrpc dir'):
        (work / name.split()[0]).mkdir()
        settings.append(f'{name} = {work / name.split()[0]}')
    (work / 'smb.conf').write_text('\n'.join([*settings, commands('docs/file-system.md', 'Share with Samba')]))
    sh(*WITH_SAMBA, 'smbpasswd', '-c', work / 'smb.conf', '-s', '-a', 'root', script='password\npassword\n')
    script = (f'mount -t tmpfs tmpfs /mnt && mkdir /mnt/team && mount --bind {mount.path} /mnt/team && '
              f'exec smbd --foreground --configfile={work}/smb.conf --log-basename={work}')
    return Process([*WITH_SAMBA, 'unshare', '--pid', '--kill-child', '--mount-proc', 'sh', '-c', script], str(work), 'smbd')


def smb(script):
    """The output of commands in one session.  One that begins with `!` runs in a shell."""
    return subprocess.run(CLIENT, input=script, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, cwd=work,
                          timeout=PATIENCE_S).stdout


def a_replaced_file_is_served(c, how):
    d = other / how
    d.mkdir()
    replace = {'rename': f'cp new {d}/tmp && mv {d}/tmp {d}/report', 'overwrite': f'cp new {d}/report',
               'remove': f'rm -f {d}/report && cp new {d}/report',
               'directory': f'rm -rf {d}.old && mv {d} {d}.old && mkdir {d} && cp new {d}/report'}[how]
    versions = [rng.randbytes(rng.randrange(1, 300000)) for _ in range(ROUNDS)]
    for i, data in enumerate(versions):
        (work / f'version{i}').write_bytes(data)
        (work / f'got{i}').write_bytes(b'')
    output = smb(''.join(f'!mv version{i} new && {replace}\nget {how}/report got{i}\n' for i in range(ROUNDS)))
    wrong = [i for i, data in enumerate(versions) if (work / f'got{i}').read_bytes() != data]
    c.ok('each download has the new content', not wrong, f'{wrong}\n{output}')


def an_upload_reaches_the_other_host(c):
    for size in (200000, 10):
        (work / 'upload').write_bytes(rng.randbytes(size))
        output = smb(f'put upload\n!cmp upload {other.path}/upload && echo identical\n')
        c.ok(f'{size} bytes', 'identical' in output, output)


def a_lock_of_the_other_host_holds(c):
    (other / 'locked').write_text('content')
    with open(other / 'locked', 'r+') as f:
        fcntl.lockf(f, fcntl.LOCK_EX)
        output = smb('get locked\n')
        c.ok('a download fails', 'NT_STATUS_FILE_LOCK_CONFLICT' in output, output)
    output = smb('get locked\n')
    c.ok('until the unlock', (work / 'locked').read_text() == 'content', output)


c_call('unshare', CLONE_NEWNET)
sh('ip', 'link', 'set', 'lo', 'up')
with FsServer(o.dfs).up() as server, Mount(server, server.create('team')) as shared, Mount(server, 'team') as other:
    samba = start_samba(shared)
    samba.wait('Samba', lambda: run([*CLIENT, '--command=ls'])[0] == 0)
    run_cases(checks, [*((a_replaced_file_is_served, how) for how in ('rename', 'overwrite', 'remove', 'directory')),
                       an_upload_reaches_the_other_host, a_lock_of_the_other_host_holds])
    samba.abort()
checks.done()
