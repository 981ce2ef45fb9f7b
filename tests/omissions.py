"""The steps of the last two tiers that can find nothing new, and that a run therefore omits.  In doubt, a step runs."""
import pathlib
import re
import subprocess

from kit.release import LAST_RELEASE
from steps import GATE_TIERS, Step

SINGLE_THREAD = b'# no thread was started\n'  # from support/thread_use.c


def model_sources(root: str, name: str) -> set[str]:
    """The directory of a model in Python.  Of one in C, its file, the headers that it reaches, and the C files that are named after them."""
    if pathlib.Path(root, 'tests', name).is_dir():
        return {f'tests/{name}'}
    found, todo = set(), [f'tests/{name}.c']
    while todo:
        if (path := todo.pop()) not in found:
            found.add(path)
            for stem in re.findall(r'^#include "(.*)\.h"', pathlib.Path(root, path).read_text(), re.M):
                todo += [str(x.relative_to(root)) for x in pathlib.Path(root).glob(stem + '.[ch]')]
    return found


def is_as_in(root: str, commit: str, paths: set[str]) -> bool:
    """False also if git or that commit is missing."""
    def git(*words: str) -> subprocess.CompletedProcess:
        return subprocess.run(['git', *words, '--', *paths], cwd=root, capture_output=True)
    try:
        return git('diff', '--quiet', commit).returncode == 0 and not git('ls-files', '--others', '--exclude-standard').stdout
    except FileNotFoundError:
        return False


def has_run_single_threaded(root: str, logs: str, name: str) -> bool:
    """Whether the last ordinary run of that C test has started no thread, and is newer than the test's source."""
    log, source = pathlib.Path(logs, Step(name, []).file_name() + '.log'), pathlib.Path(root, 'tests', name + '.c')
    return log.exists() and log.stat().st_mtime >= source.stat().st_mtime and log.read_bytes().endswith(SINGLE_THREAD)


def reason_to_omit(step: Step, root: str, logs: str, release: str = LAST_RELEASE) -> str | None:
    """The reason completes "steps are omitted because".  `logs` is the directory with the logs of the earlier tiers."""
    if step.tier in GATE_TIERS:
        return None
    if step.name.startswith('model/') and is_as_in(root, release, model_sources(root, step.name)):
        return 'their models have not changed since the last release'
    if step.name.startswith('tsan/') and step.is_c_program() and has_run_single_threaded(root, logs, step.name.removeprefix('tsan/')):
        return 'their C tests start no thread'
    return None
