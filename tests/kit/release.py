"""The programs of releases, built from the history of this repository.  All checkouts of a user share them in cache_directory()."""
import contextlib
import fcntl
import functools
import os
import pathlib
import re
import shutil
import subprocess
import types
from collections.abc import Iterator
from typing import IO

from kit import simulation
from kit.system import ROOT, LeftOut, compiler, run

LAST_RELEASE = '5be93346e'
RELEASE_0_8_0 = 'b7796552c'  # it is rejected, and the last to write logs without replica sets and file systems of the first formats
# make exports the variables of its command line.  These describe the build of one checkout, and must not reach a shared one.
CHECKOUT_VARIABLES = ('MAKEFLAGS', 'DEVELOPER', 'B', 'OPT', 'SAN')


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


def cache_directory() -> str:
    """It has the tree of each release, under the name of its commit.  A tree gets that name only when its program is complete.
    A user who cannot write to a cache directory keeps them in the checkout."""
    if chosen := os.environ.get('DFS_TEST_RELEASE_CACHE'):
        return os.path.abspath(chosen)
    shared = os.path.join(os.environ.get('XDG_CACHE_HOME') or os.path.join(simulation.USER_HOME, '.cache'), 'dfs', 'released')
    with contextlib.suppress(OSError):
        os.makedirs(os.path.realpath(shared), exist_ok=True)
    return shared if os.access(shared, os.W_OK) else os.path.join(ROOT, 'build', 'released')


@contextlib.contextmanager
def locked(path: os.PathLike, mode: str) -> Iterator[IO]:
    """Cases, scripts and checkouts that run side by side want the same release."""
    with open(path, mode) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            yield lock
        finally:
            fcntl.flock(lock, fcntl.LOCK_UN)  # a compiler's cache may have left a daemon that has the descriptor


def make(tree: pathlib.Path, lock: IO, *words: str) -> None:
    """The build inherits the lock, because it may outlive a script that is killed.  Releases up to 0.8.0 need the compiler's option
    for unions too, but their Makefiles lack it."""
    env = {name: value for name, value in os.environ.items() if name not in CHECKOUT_VARIABLES}
    subprocess.run(['make', '-s', f'-j{os.cpu_count()}', 'CC=' + ' '.join(compiler()), *words], cwd=tree, env=env,
                   stdout=subprocess.DEVNULL, pass_fds=[lock.fileno()], check=True)


@simulation.paused()
def released_program(commit=LAST_RELEASE, measured=False):
    """Its path; a variable of the environment names one that is there already.  Few cases choose another commit.  A release that is
    to be measured is optimised as this program is; any other is built quickly.  The gate builds no releases, so there this call ends the
    case."""
    if os.environ.get('DFS_TEST_RELEASES') == '0':
        raise LeftOut(f'it needs the release {commit}, so `make test-slow` runs it')
    if os.environ.get('DFS_TEST_RELEASES') == 'fail':
        raise LookupError(f'the gate builds no release, so SLOW_CASES in tests/steps.py must name this case, which needs {commit}')
    variable = 'DFS_RELEASE' if commit == LAST_RELEASE else f'DFS_RELEASE_{commit}'
    if program := os.environ.get(variable) or os.environ.get(f'DFS_RELEASE_{commit}'):
        return os.path.abspath(program)
    if not re.fullmatch('[0-9a-f]{7,}', commit):  # a branch means another commit tomorrow, and in another checkout
        commit = subprocess.check_output(['git', 'rev-parse', '--verify', commit + '^{commit}'], cwd=ROOT, text=True).strip()
    tree = pathlib.Path(cache_directory(), commit + ('-measured' if measured else '')).resolve()
    tree.parent.mkdir(parents=True, exist_ok=True)
    with locked(f'{tree}.lock', 'w') as lock:
        if not (tree / 'dfs').exists():
            sources = subprocess.run(['git', 'archive', commit], cwd=ROOT, stdout=subprocess.PIPE)
            if sources.returncode != 0:
                raise LookupError(f'that release is commit {commit}: fetch the whole history, or name its program in {variable}')
            partial = pathlib.Path(f'{tree}.partial')
            for leftover in partial, tree:
                shutil.rmtree(leftover, ignore_errors=True)
            partial.mkdir()
            subprocess.run(['tar', '-x', '-C', partial], input=sources.stdout, check=True)
            make(partial, lock, *([] if measured else ['OPT=-Og']), 'dfs')
            partial.rename(tree)
    return str(tree / 'dfs')


@simulation.paused()
def released_program_with_mount():
    """The program in the release's build directory, from which DrivenMount then takes that release's own mount."""
    tree, target = pathlib.Path(released_program()).parent, 'build/release/tests/nemesis/mount_driver'
    if not (tree / 'Makefile').exists():
        raise LookupError('the program of the last release must be at the top of the tree in which it was built')
    with locked(tree / 'Makefile', 'r') as lock:
        unfinished = tree / 'build/mount_driver.unfinished'
        if unfinished.exists():  # a compiler that was killed may have left half a file
            for leftover in 'tests', 'injected':
                shutil.rmtree(tree / 'build/release' / leftover, ignore_errors=True)
        if not (tree / target).exists():
            unfinished.touch()
            make(tree, lock, 'OPT=-Og', target)
            unfinished.unlink()
    return str(tree / 'build/release/dfs')


def version_of(program: str) -> str:
    """Such as 0.1.0."""
    return run([program, 'version'])[1].split()[1]


def commit_of(program: str) -> str:
    """Such as 1a2b3c4d5e.  It also tells two builds of one release apart."""
    return run([program, 'version'])[1].split()[-1]
