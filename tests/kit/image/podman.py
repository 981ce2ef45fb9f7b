"""Builds the image with Podman and runs compose files, without a registry.  All but download_base() must run after isolate()."""
import contextlib
import functools
import os
import pathlib
import re
import resource
import shutil
import threading

from kit.image.engine import build_from_program, stages
from kit.image.isolation import CACHE, is_isolated, must, write
from kit.process import Process
from kit.system import ROOT, run, temp_dir

FILES = pathlib.Path(ROOT, 'conf/container')
IMAGE = re.search(r'image: (\S+)', (FILES / 'compose.yaml').read_text())[1]
SUITES = {'debian:13-slim': 'trixie'}
BASE = CACHE / 'base'
PACKAGES = CACHE / 'packages'
BUILD_S = 3600
HEALTH_CHECK_S = 5
# Podman's defaults may exceed the hard limits.
HARD_LIMITS = {'nofile': resource.getrlimit(resource.RLIMIT_NOFILE)[1], 'nproc': resource.getrlimit(resource.RLIMIT_NPROC)[1]}
ULIMITS = [f'{name}={limit}:{limit}' for name, limit in HARD_LIMITS.items()]
CONFIGURATION = f'''[containers]
default_ulimits = {ULIMITS}
log_driver = "k8s-file"
apparmor_profile = "unconfined"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
[network]
network_backend = "netavark"
'''


def base_name():
    return stages(FILES / 'Dockerfile')[0][0][1].split()[0]


def download_base():
    """Caches a minimal Debian in place of the base image, and the packages that the Dockerfile installs."""
    if not BASE.exists():
        mirror = must('apt-get', 'indextargets', '--format', '$(REPO_URI)', 'Label: Debian').split()[0]
        root = temp_dir() + '/root'
        must('unshare', '--mount', 'debootstrap', '--variant=minbase', SUITES[base_name()], root, mirror, timeout=BUILD_S)
        must('mv', root, BASE)
    names = re.search(r'--no-install-recommends ([^&]+)', (FILES / 'Dockerfile').read_text())[1].split()
    names += must('make', '-s', '--eval', 'names: ; @echo $(DEPS_BUILD) python3 libraft-dev', 'names', 'CC=clang-22', cwd=ROOT).split()
    stamp = PACKAGES / 'names'
    if stamp.exists() and stamp.read_text().split() == names:
        return
    must('chroot', BASE, 'apt-get', 'clean')
    must('chroot', BASE, 'apt-get', 'update')
    must('chroot', BASE, 'apt-get', 'install', '-y', '--download-only', '--no-install-recommends', *names)
    shutil.rmtree(PACKAGES, ignore_errors=True)
    PACKAGES.mkdir()
    for package in BASE.glob('var/cache/apt/archives/*.deb'):
        package.rename(PACKAGES / package.name.replace('%', '_'))
    must('chroot', BASE, 'apt-get', 'distclean')
    write(PACKAGES / 'Packages', must('dpkg-scanpackages', '.', cwd=PACKAGES))
    write(stamp, ' '.join(names))


@functools.cache
def configure():
    assert is_isolated()
    write('/etc/containers/containers.conf', CONFIGURATION)
    write('/etc/containers/storage.conf', '[storage]\ndriver = "overlay"\nrunroot = "/run/storage"\ngraphroot = "/var/lib/storage"\n')
    write('/etc/containers/registries.conf', '')
    shutil.rmtree('/etc/containers/registries.conf.d', ignore_errors=True)


def podman(*arguments, **options):
    configure()
    return must('podman', *arguments, **options)


def build(name, dockerfile, context, *options):
    """The image has Podman's default format, which drops the health check."""
    podman('build', '--pull-never', '--layers=false', '--network=host', *(f'--ulimit={limit}' for limit in ULIMITS), *options,
           '-t', name, '-f', write(temp_dir() + '/Dockerfile', dockerfile), context, timeout=BUILD_S)


def image_from_source(*options):
    """Builds IMAGE with the whole Dockerfile."""
    build(base_name(), 'FROM scratch\nCOPY . /\n', BASE.resolve())
    sources = write('/run/sources.list', 'deb [trusted=yes] file:/packages ./\n')
    build(IMAGE, (FILES / 'Dockerfile').read_text(), ROOT, '-v', f'{PACKAGES}:/packages:ro', '-v', f'{sources}:/etc/apt/sources.list:ro',
          *options)


def image_from_program(program, name=IMAGE):
    """Builds an image in seconds, from a dfs of this machine and the Dockerfile's last stage."""
    first, last = stages(FILES / 'Dockerfile')
    dockerfile = '\n'.join(' '.join(instruction) for instruction in last)
    build(name, re.sub(r'--from=\w+ ', '', dockerfile), build_from_program(first, program))


def archive_of(name):
    """The path of a new file with that image."""
    path = temp_dir() + '/image.tar'
    podman('push', name, f'docker-archive:{path}:{name}')
    return path


def run_health_checks(stopped):
    """Podman leaves this to systemd.  Only the start of a container is of interest here."""
    while not stopped.wait(HEALTH_CHECK_S):
        for container in run(['podman', 'ps', '-q', '--filter', 'health=starting', '--filter', 'health=unhealthy'])[1].split():
            run(['podman', 'healthcheck', 'run', container])


@contextlib.contextmanager
def docker_command():
    """Provides a command `docker`, which is Docker's own compose and otherwise Podman."""
    configure()
    write('/run/bin/docker', '#!/bin/sh\n[ "$1" = compose ] || exec podman "$@"\nshift\nexec docker-compose "$@"\n').chmod(0o755)
    os.environ['PATH'] = '/run/bin:' + os.environ['PATH']
    socket = temp_dir() + '/podman.sock'
    os.environ['DOCKER_HOST'] = f'unix://{socket}'
    service = Process(['podman', 'system', 'service', '--time=0', f'unix://{socket}'], temp_dir(), 'podman')
    service.wait("Podman's socket", lambda: os.path.exists(socket))
    stopped = threading.Event()
    checker = threading.Thread(target=run_health_checks, args=(stopped,))
    checker.start()
    try:
        yield
    finally:
        stopped.set()
        checker.join()
        run(['podman', 'rm', '--all', '--force', '--time=0'])
        service.end()
