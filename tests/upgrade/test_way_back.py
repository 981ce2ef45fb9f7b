#!/usr/bin/env python3
"""Three nodes of release 0.7.0, with keys and TLS, are upgraded and used, and then go back one at a time.  Mounts of this version, with and
without `-o writeback`, write throughout.  The release then serves every file, also of a file system that this version has created.
FROM=0.6.0 begins at that release.
tier: slow
sim: yes"""
import json
import os
import random
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.faults import DrivenMount
from kit.life import clients
from kit.life.cluster import LifeCluster
from kit.network import make_network
from kit.release import released_program_with_mount
from kit.security.deployment import secured
from kit.system import temp_dir

COMMIT, FORMAT_OF_OLD = {'0.6.0': ('9bbc4100', 2), '0.7.0': ('85552a6d8', 3)}[os.environ.get('FROM', '0.7.0')]
THINK_S, STEPS_PER_RESTART = 0.5, 5


class Writer(clients.Mount):
    """A keyed mount of `source`, which writes each file under a temporary name in a directory of its own."""

    def __init__(self, s, rng, source, directory, env=()):
        clients.Load.__init__(self, s, rng, THINK_S)
        self.source, self.directory, self.key_file = source, directory, os.path.join(temp_dir(), 'mount.key')
        s.must('fs', 'key', 'new', source, f'-keyFile={self.key_file}')
        self.mount_with(s.dfs, dict(env))
        self.calls.mkdir(self.directory)

    def __str__(self):
        return f'{self.source} {self.directory}'

    def mount_with(self, program, env):
        cluster = types.SimpleNamespace(dfs=program, masters=self.s.masters)
        self.mount, self.calls = self.s.on_new_host(DrivenMount(cluster, self.source, {'MOUNT_KEY_FILE': self.key_file, **env})), None
        self.restart()

    def write(self, number, content):
        name = f'{self.directory}/n{number}'
        self.calls.write_file(name + '.new', content)
        self.calls.rename(name + '.new', name)
        return name


def await_progress(s, writers):
    goals = [len(x.written) + STEPS_PER_RESTART for x in writers]
    s.wait('the mounts', lambda: all(x.failures or len(x.written) >= goal for x, goal in zip(writers, goals)))


def install(s, program, writers, rng):
    for node in rng.sample(s.nodes, 3):
        if (status := node.end()) != 0:
            raise RuntimeError(f'{node} has exited with {status}')
        s.dfs = node.dfs = program
        node.start()
        s.until('status')
        await_progress(s, writers)


def start_writers(s, rng, source):
    writers = [Writer(s, rng, source, 'default'), Writer(s, rng, source, 'writeback', {'MOUNT_WRITEBACK': '1'})]
    for writer in writers:
        writer.start()
    return writers


def failures_of(writers):
    return [f'{x}: {text}' for x in writers for text in x.failures]


def there_and_back(c, has_file_systems):
    rng = random.Random(seed)
    pace.economize()
    with make_network() as network, secured(OLD, network), LifeCluster(OLD, network) as s:
        for node in [] if has_file_systems else s.nodes:
            node.options.remove('-fs')
        s.up(0)
        writers = []
        if has_file_systems:
            s.until('fs', 'create', 'team')
            s.must('fs', 'create', 'team/limited', '-rate=5m')
            writers.append(Writer(s, rng, 'team', 'old'))
            writers[0].start()
        else:
            for node in s.nodes:
                node.options.append('-fs')
        s.stage = 'the upgrade'
        install(s, o.dfs, writers, rng)
        s.until('fs', 'create', 'fresh')
        c.equal('the format of a new file system', json.loads(s.must('fs', 'info', 'fresh', '-json'))['Format'], FORMAT_OF_OLD)
        for source in ['fresh', *['team', 'team/limited'] * has_file_systems]:
            writers += start_writers(s, rng, source)
        await_progress(s, writers)
        s.stage = 'the way back'
        install(s, OLD, writers, rng)
        for writer in writers:
            writer.is_stopping = True
        s.wait('the last calls', lambda: all(x.has_stopped for x in writers))
        c.equal('failed calls', failures_of(writers), [])
        for writer in writers:
            print(f'# {writer}: {len(writer.written)} files, longest call {writer.longest_s:.1f} s')
            writer.mount.abort()
            writer.mount_with(OLD, {})
            writer.attempt(writer.check_all)
        c.equal("the release's mounts read every file", failures_of(writers), [])
        status, output = s.command('fs', 'check')
        c.ok("the release's check is clean", status == 0, output)


def with_file_systems(c):
    there_and_back(c, True)


def without_a_gateway_before_the_upgrade(c):
    there_and_back(c, False)


o = arguments(__doc__)
checks, seed = Checks(), seed_of('way back')
if not simulation.ACTIVE:
    checks.skip_all('its hosts and its mounts exist only in the simulation')
try:
    OLD = released_program_with_mount(COMMIT)
except LookupError as why:
    checks.skip_all(why)
run_cases(checks, [with_file_systems, without_a_gateway_before_the_upgrade])
checks.done()
