"""The programs of releases, built from the history of this repository."""
import fcntl
import functools
import os
import subprocess
import types

from kit import simulation
from kit.system import ROOT, LeftOut

COMMIT = 'b64e86f'
BEFORE_SETS = 'af654dc'  # the last with a group of masters and no replica sets
LAST_RELEASE = '85552a6d8'


def names_in(code: types.CodeType) -> set[str]:
    return set(code.co_names).union(*(names_in(x) for x in code.co_consts if isinstance(x, types.CodeType)))


def referents(x: object) -> list:
    """What a case may call by way of that object.  Of the global names, only those of the script are followed."""
    if isinstance(x, (tuple, list)):
        return list(x)
    if isinstance(x, functools.partial):
        return [x.func, *x.args, *x.keywords.values()]
    if isinstance(x, type) and x.__module__ == '__main__':
        return [*x.__bases__, *vars(x).values()]
    if not isinstance(x, types.FunctionType):
        return []
    names = names_in(x.__code__) if x.__globals__['__name__'] == '__main__' else ()
    return [*(x.__globals__.get(name) for name in names), *(cell.cell_contents for cell in x.__closure__ or ())]


def may_run_release(case: object) -> bool:
    """Whether the code of a case of run_cases() leads to a release.  It is decided before the case runs, so it counts every branch."""
    seen, todo = set(), [case]
    while todo:
        if (x := todo.pop()) is released_program or x is released_program_with_mount:
            return True
        if id(x) not in seen:
            seen.add(id(x))
            todo += referents(x)
    return False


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
