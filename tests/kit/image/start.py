"""PID 1 of a container of engine.py, until it executes the image's command.  Its argument is the plan, in JSON."""
import ctypes
import json
import os
import pathlib
import signal
import subprocess
import sys

CLONE_NEWCGROUP = 0x2000000
PR_SET_PDEATHSIG, PR_SET_NO_NEW_PRIVS = 1, 38


def mount(source, target, *options):
    os.makedirs(os.path.dirname(root + target), exist_ok=True)
    if not os.path.exists(root + target):
        (os.mknod if os.path.exists(source) and not os.path.isdir(source) else os.mkdir)(root + target)
    subprocess.run(['mount', *(options or ['--bind']), source, root + target], check=True)


def must(result):
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


plan, libc = json.loads(sys.argv[1]), ctypes.CDLL(None, use_errno=True)
root = plan['root']
os.umask(0o022)
mount(root, '', '--bind', '-o', 'ro')
mount('proc', '/proc', '-t', 'proc')
for place in '/dev', '/sys/fs/cgroup':
    mount('tmpfs', place, '-t', 'tmpfs', '-o', 'mode=755')
mount('tmpfs', '/dev/shm', '-t', 'tmpfs', '-o', 'size=64m')
for device in '/dev/null', '/dev/zero', '/dev/urandom':
    mount(device, device)
for place, source in plan['mounts'].items():
    mount(source, place)
for place, group in plan['cgroups'].items():
    mount(group, place, '--bind', '-o', 'ro')
    pathlib.Path(group, 'cgroup.procs').write_text('0')
must(libc.unshare(CLONE_NEWCGROUP))
program = os.path.join(plan['environment']['PATH'], plan['argv'][0])
os.chroot(root)
os.chdir(plan['directory'])
os.setgroups([])
os.setgid(int(plan['user'][1]))
os.setuid(int(plan['user'][0]))
must(libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0))  # setuid() has cleared it
must(libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
signal.signal(signal.SIGPIPE, signal.SIG_DFL)
os.execve(program, plan['argv'], plan['environment'])
