"""The loads of small_files.py, with their targets.  Each function prepares a system, and returns the function that is measured.  That
returns the number of its files.  A load that changes files ends with an fsync(), so a mount's backlog is part of its time."""
import dataclasses
import ensurepip
import functools
import io
import os
import pathlib
import random
import sys
import sysconfig
import tarfile
import tempfile
import threading
import time

from production_site import KIB, at_once

DIRECTORY_FILES = 20
SAMPLE_BYTES, SAMPLE_DIRECTORIES = 100000, 10
REST_S = 3  # longer than the kernel's caches last, and than a directory needs to count as quiet
START_REST_S = 5  # a new cluster spreads its partitions over the nodes 3 s after it has created them
ROUND_TRIP_MS = 10
POLL_S = 0.1
MAKEFILE = 'all: $(patsubst %,../objects/%.o,$(wildcard d*/f*))\n../objects/%.o: %\n\tfalse\n'
IMPORT = '''import sys, pip._internal.commands.install
print(sum((getattr(x, "__file__", None) or "").startswith(sys.prefix) for x in sys.modules.values()))'''


def new_directory(system):
    """Its paths on all mounts."""
    name = os.path.basename(tempfile.mkdtemp(dir=system.mounts[0]))
    return [point / name for point in system.mounts]


def local_tree(system, count):
    """Makes tree.tar and tree in the system's home.  The files have from 256 bytes to 64 KiB."""
    if (system.home / 'tree').exists():
        return
    rng = random.Random(1)
    with tarfile.open(system.home / 'tree.tar', 'w') as tar:
        for i in range(count):
            if i % DIRECTORY_FILES == 0:
                directory = tarfile.TarInfo(f'tree/d{i // DIRECTORY_FILES}')
                directory.type, directory.mode = tarfile.DIRTYPE, 0o755
                tar.addfile(directory)
            entry = tarfile.TarInfo(f'{directory.name}/f{i}')
            entry.size = int(2 ** rng.uniform(8, 16))
            tar.addfile(entry, io.BytesIO(rng.randbytes(entry.size)))
    system.command('tar', 'xf', 'tree.tar')


def synced(system, count, directory, *argv):
    def load():
        system.command(*argv)
        system.command('sync', directory)
        return count
    return load


def stored_tree(system, count):
    """The paths on all mounts of a new directory that has the tree."""
    local_tree(system, count)
    paths = new_directory(system)
    synced(system, count, paths[0], 'tar', 'xf', 'tree.tar', '-C', paths[0])()
    time.sleep(REST_S)
    return paths


def repeated(load):
    load()
    time.sleep(REST_S)
    return load


# ---- trees ----

def untar(system, options):
    local_tree(system, options.files)
    top = new_directory(system)[0]
    return synced(system, options.files, top, 'tar', 'xf', 'tree.tar', '-C', top)


def rsync(system, options):
    local_tree(system, options.files)
    top = new_directory(system)[0]
    return synced(system, options.files, top, 'rsync', '-a', 'tree', top)


def remove_listed(system, options):
    top, elsewhere, *_ = stored_tree(system, options.files)
    system.command('ls', '-lR', elsewhere)
    return synced(system, options.files, top, 'rm', '-r', top / 'tree')


def make_nothing(system, options):
    def load():
        system.command('make', '-s', '-C', top / 'tree', '-f', system.home / 'Makefile')
        return options.files
    top = stored_tree(system, options.files)[0]
    (system.home / 'Makefile').write_text(MAKEFILE)
    for directory in (system.home / 'tree').iterdir():
        (top / 'objects' / directory.name).mkdir(parents=True)
        for source in directory.iterdir():
            (top / 'objects' / directory.name / f'{source.name}.o').touch()
    time.sleep(REST_S)
    return repeated(load)


# ---- Python ----

def pip_wheel():
    directory = sysconfig.get_config_var('WHEEL_PKG_DIR') or os.path.join(os.path.dirname(ensurepip.__file__), '_bundled')
    return max(pathlib.Path(directory).glob('pip-*.whl'))


def pip_install(system, _options, paths=None):
    """pip installs itself, from the wheel that comes with Python."""
    top, wheel = (paths or new_directory(system))[0], pip_wheel()
    system.command(sys.executable, '-m', 'venv', '--without-pip', top)
    install = synced(system, 0, top, top / 'bin/python', '-I', wheel / 'pip', 'install', '--quiet', '--isolated', '--no-index',
                     '--no-cache-dir', '--disable-pip-version-check', wheel)

    def load():
        install()
        return len(next(top.glob('lib/*/site-packages/pip-*/RECORD')).read_text().splitlines())
    return load


def import_again(system, options):
    paths = new_directory(system)
    pip_install(system, options, paths)()
    time.sleep(REST_S)
    return repeated(lambda: int(system.command(paths[1] / 'bin/python', '-I', '-c', IMPORT)))


# ---- training ----

@functools.cache
def stored_samples(system, count):
    """Their paths on the mount that has not written them."""
    top, elsewhere, *_ = new_directory(system)
    names = [f'c{i % SAMPLE_DIRECTORIES}/s{i}' for i in range(count)]

    def write_class(number):
        (top / f'c{number}').mkdir()
        for name in names[number::SAMPLE_DIRECTORIES]:
            (top / name).write_bytes(os.urandom(SAMPLE_BYTES))
    at_once(write_class, range(SAMPLE_DIRECTORIES))
    system.command('sync', top)
    return [elsewhere / name for name in names]


def epoch(system, options):
    def load():
        for path in random.sample(paths, len(paths)):
            if len(path.read_bytes()) != SAMPLE_BYTES:
                raise RuntimeError(f'{path} has the wrong size')
        system.prepared.add('epoch')
        return len(paths)
    paths = stored_samples(system, options.files)
    time.sleep(REST_S)
    return load


def second_epoch(system, options):
    if 'epoch' not in system.prepared:
        epoch(system, options)()
    return epoch(system, options)


# ---- contended directories ----

def fill(directory, prefix, seconds):
    """Returns the number of files."""
    until, count, content = time.monotonic() + seconds, 0, os.urandom(4 * KIB)
    while time.monotonic() < until:
        (directory / f'{prefix}{count}').write_bytes(content)
        count += 1
    fd = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)
    return count


def write_together(system, options):
    paths = dict(zip(system.mount_names, new_directory(system)))
    return lambda: sum(at_once(lambda name: fill(paths[name], name, options.seconds), paths))


def fill_polled(system, options):
    def fill_all():
        try:
            return fill(top, 'f', options.seconds)
        finally:
            is_full.set()

    def poll():
        while not is_full.wait(POLL_S):
            os.listdir(elsewhere)
        return 0
    top, elsewhere, *_ = new_directory(system)
    is_full = threading.Event()
    return lambda: sum(at_once(lambda part: part(), [fill_all, poll]))


@dataclasses.dataclass
class Row:
    name: str
    title: str
    load: object
    waits: tuple = ()  # the most for each file: by default, and with `writeback`
    factor: float = 0  # the least ratio of the rate to that of `peer`
    peer: str = 'moosefs'
    is_distant: bool = False
    default_factor: float = 0  # the least ratio without `writeback`, if there is one

    @property
    def is_contended(self):
        return self.peer == 'baseline'


ROWS = [
    Row('tar', '`tar x`', untar, (2.3, 0.1), 4),
    Row('rsync', '`rsync -a`', rsync, (5.3, 0.1)),
    Row('pip', '`pip install`', pip_install, (3.3, 0.2)),
    Row('rm', "`rm -r` of files that another host has listed", remove_listed, (1.2, 0.3), 1.5, default_factor=0.35),
    Row('import', 'second Python import', import_again, (0.1, 0.1)),
    Row('make', '`make` with nothing to do', make_nothing, (0.1, 0.1)),
    Row('epoch-1', 'training, first epoch', epoch, (1.2, 1.2)),
    Row('epoch-2', 'training, second epoch', second_epoch, (0.1, 0.1)),
    Row('contended-writers', 'three hosts write to one directory', write_together, factor=0.9, peer='baseline'),
    Row('contended-polled', f'one fills it, and another lists it every {POLL_S} s', fill_polled, factor=0.9, peer='baseline'),
    Row('distant-tar', f'`tar x`, round trip of {ROUND_TRIP_MS} ms', untar, factor=20, is_distant=True),
]
