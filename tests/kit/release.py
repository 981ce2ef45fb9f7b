"""The programs of releases, built from the history of this repository."""
import fcntl
import os
import subprocess

from kit import simulation
from kit.system import ROOT, LeftOut

COMMIT = 'b64e86f'
BEFORE_SETS = 'af654dc'  # the last with a group of masters and no replica sets
LAST_RELEASE = '85552a6d8'


@simulation.paused()
def released_program(commit=COMMIT, measured=False):
    """Its path; a variable of the environment names one that is there already.  A release that is to be measured is optimised as
    this program is; any other is built quickly.  The gate builds no releases, so there this call ends the case."""
    if os.environ.get('DFS_TEST_RELEASES') == '0':
        raise LeftOut(f'it needs the release {commit}, so `make test-slow` runs it')
    if os.environ.get('DFS_TEST_RELEASES') == 'fail':
        raise LookupError(f'the gate builds no release, so SLOW_CASES in tests/steps.py must name this case, which needs {commit}')
    variable = 'DFS_RELEASE' if commit == COMMIT else f'DFS_RELEASE_{commit}'
    directory = os.path.join(ROOT, 'build', 'released', commit + ('-measured' if measured else ''))
    program = os.environ.get(variable) or os.path.join(directory, 'dfs')
    os.makedirs(directory, exist_ok=True)
    with open(directory + '.lock', 'w') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # scripts and cases that run side by side want the same release
        if not os.path.exists(program):
            sources = subprocess.run(['git', 'archive', commit], cwd=ROOT, stdout=subprocess.PIPE)
            if sources.returncode != 0:
                raise LookupError(f'that release is commit {commit}: fetch the whole history, or name its program in {variable}')
            subprocess.run(['tar', '-x', '-C', directory], input=sources.stdout, check=True)
            env = {**os.environ, 'MAKEFLAGS': '', 'DEVELOPER': ''}
            level = [] if measured else ['OPT=-Og']
            subprocess.run(['make', '-s', f'-j{os.cpu_count()}', *level, 'dfs'], cwd=directory, env=env,
                           stdout=subprocess.DEVNULL, check=True)
    return os.path.abspath(program)


@simulation.paused()
def released_program_with_mount(commit):
    """The program in the release's build directory, from which DrivenMount then takes that release's own mount."""
    tree, target = os.path.dirname(released_program(commit)), 'build/release/tests/nemesis/mount_driver'
    if not os.path.exists(makefile := os.path.join(tree, 'Makefile')):
        raise LookupError(f'the program of {commit} must be at the top of the tree in which it was built')
    with open(makefile) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(os.path.join(tree, target)):
            subprocess.run(['make', '-s', 'OPT=-Og', target], cwd=tree, env={**os.environ, 'MAKEFLAGS': '', 'DEVELOPER': ''},
                           stdout=subprocess.DEVNULL, check=True)
    return os.path.join(tree, 'build/release/dfs')
