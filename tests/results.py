"""The outcomes of the steps that have ended, from which a run can be resumed.  They count only for the sources that they were run on."""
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


def fingerprint(root):
    """A hash of the sources, and of the variables that change what a step does."""
    digest = hashlib.sha256(repr([os.environ.get(name) for name in ('SIM', *simulation.REPEATED_VARIABLES)]).encode())
    for top in (pathlib.Path(root, name) for name in SOURCES):
        for path in [top, *sorted(top.rglob('*'))]:
            name = path.relative_to(root)
            if path.is_file() and NOT_SOURCES.isdisjoint(name.parts):
                digest.update(bytes(name) + hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()


class Results:
    """A log and a file with the outcome for each step."""

    def __init__(self, logs, sources):
        self.logs, self.sources = logs, sources

    def log_of(self, step):
        return pathlib.Path(self.logs, step.file_name() + '.log')

    def path_of(self, step):
        return pathlib.Path(self.logs, step.file_name() + '.json')

    def save(self, step, outcome):
        self.path_of(step).write_text(json.dumps({'sources': self.sources, 'outcome': outcome}))

    def find(self, step):
        """Returns None if the step has not ended on these sources.  A run that was killed may have left half a file."""
        with contextlib.suppress(FileNotFoundError, json.JSONDecodeError):
            saved = json.loads(self.path_of(step).read_text())
            if saved['sources'] == self.sources:
                return Outcome(*saved['outcome'])
        return None
