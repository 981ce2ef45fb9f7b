"""The outcomes of the steps that have ended, from which a run can be resumed.  That of a C test counts for the program and the
fixtures that it was run on, that of a script for all sources except the other scripts, and any other for all sources."""
import contextlib
import hashlib
import json
import os
import pathlib
import typing

import durations
import steps
from kit import simulation

# The top of the tree also holds the user's logs, and the data directories and mounts of the README's examples.
SOURCES = ('Makefile', 'README.md', '.clang-format', '.clang-tidy', 'docs', 'tests', *steps.MODULES)
FIXTURES = ('tests/fixtures', 'tests/golden', 'tests/fuzz/corpus')
NOT_SOURCES = {'.ruff_cache', '__pycache__', durations.PATH.name}


class Outcome(typing.NamedTuple):
    status: int
    counts: list  # the checks that passed, failed and were skipped
    skips: list
    failure_lines: list
    seconds: float
    cpu_s: float

    def is_good(self):
        return self.status == 0 and self.counts[1] == 0


def is_script(path):
    """No script reads another, except those that test the runner."""
    return path.match('tests/*/test_*.py') and path.parent.name != 'runner'


def fingerprint(root, tops=SOURCES, of_scripts=False):
    """A hash of the scripts or of the other sources, and of the variables that change what a step does."""
    digest = hashlib.sha256(repr([os.environ.get(name) for name in ('SIM', *simulation.REPEATED_VARIABLES)]).encode())
    for top in (pathlib.Path(root, name) for name in tops):
        for path in [top, *sorted(top.rglob('*'))]:
            name = path.relative_to(root)
            if path.is_file() and NOT_SOURCES.isdisjoint(name.parts) and is_script(name) == of_scripts:
                digest.update(bytes(name) + hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()


class Results:
    """A log and a file with the outcome for each step."""

    def __init__(self, logs, sources, fixtures='', scripts=''):
        self.logs, self.sources, self.fixtures, self.scripts = logs, sources, fixtures, scripts

    def inputs_of(self, step):
        """A hash of all that decides the outcome."""
        if step.is_c_program():
            shared, own = self.fixtures, step.argv[0]
        elif is_script(pathlib.Path(step.argv[1])):
            shared, own = self.sources, step.argv[1]
        else:
            return self.sources + self.scripts
        digest = hashlib.sha256(repr((shared, step.argv, step.env)).encode())
        with contextlib.suppress(FileNotFoundError):
            digest.update(pathlib.Path(own).read_bytes())
        return digest.hexdigest()

    def log_of(self, step):
        return pathlib.Path(self.logs, step.file_name() + '.log')

    def path_of(self, step):
        return pathlib.Path(self.logs, step.file_name() + '.json')

    def save(self, step, inputs, outcome):
        self.path_of(step).write_text(json.dumps({'sources': inputs, 'outcome': outcome}))

    def find(self, step):
        """Returns None if the step has not ended on its present inputs.  A run that was killed may have left half a file."""
        with contextlib.suppress(FileNotFoundError, json.JSONDecodeError):
            saved = json.loads(self.path_of(step).read_text())
            if saved['sources'] == self.inputs_of(step):
                return Outcome(*saved['outcome'])
        return None
