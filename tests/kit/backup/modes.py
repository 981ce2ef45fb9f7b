"""A plain backup, which keeps only its newest state, and one that keeps earlier points.  A case that takes a Mode runs once for each."""
import pathlib
import struct

from kit.legacy_volumes import crc32c
from kit.system import run
from kit.wait import PATIENCE_S

POINT_HEAD_BYTES, POINT_VOLUME_BYTES, POINT_COUNT_AT, POINT_JOURNALS_LENGTH_AT = 72, 32, 12, 64  # volume/backup/point_file.h


class Mode:
    def __init__(self, name, options):
        self.name, self.options = name, options

    def __str__(self):
        return self.name

    def command_line(self, dfs, masters, directory):
        return [dfs, 'backup', f'-master={masters}', *self.options, directory]

    def back_up(self, dfs, masters, directory):
        """(exit status, output) of one run."""
        return run(self.command_line(dfs, masters, directory), 2 * PATIENCE_S)


PLAIN, POINTS = Mode('plain', ['-keep=0']), Mode('points', ['-keep=1h'])


def in_both_modes(*cases):
    """The cases for run_cases(), each with a Mode as its first argument."""
    tuples = [case if isinstance(case, tuple) else (case,) for case in cases]
    return [(function, mode, *more) for function, *more in tuples for mode in (PLAIN, POINTS)]


def journals_file(directory):
    """The file with the journals of the last run: its recovery point."""
    return max(pathlib.Path(directory).glob('dfs.points/*[0-9]-*[0-9]'))


def _journals_in(point):
    start = POINT_HEAD_BYTES + struct.unpack_from('>I', point, POINT_COUNT_AT)[0] * POINT_VOLUME_BYTES
    return slice(start, start + struct.unpack_from('>I', point, POINT_JOURNALS_LENGTH_AT)[0])


def read_journals(directory):
    """The saved journals of the last run; see cli/backup/saved.h."""
    data = journals_file(directory).read_bytes()
    return data[_journals_in(data)]


def write_journals(directory, journals):
    path = journals_file(directory)
    point = bytearray(path.read_bytes()[:-4])
    point[_journals_in(point)] = journals
    struct.pack_into('>I', point, POINT_JOURNALS_LENGTH_AT, len(journals))
    path.write_bytes(point + struct.pack('>I', crc32c(bytes(point))))
