#!/usr/bin/env python3
"""Lint fails when a dependency rule is broken, and make rejects an unsuitable C-Raft.  The last line is: N passed, N failed.

Each probe adds a few lines to a small tree that lint passes, and lint then has to fail with the message of that rule."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

import links
import lint

ROOT = pathlib.Path(lint.ROOT)
CHECKS = 'include_direction,walls,seams,knots,sizes,initializers,test_hooks,wording'
SERVER, ENGINE, MASTER = 'volume/probe.c', 'volume/engine/append/probe.c', 'master/probe.c'


def function(name, calls=None):
    return f'void {calls}(void);\nvoid {name}(void) {{ {calls}(); }}\n' if calls else f'void {name}(void) {{}}\n'


def include(name):
    return f'#include "{name}"\n'


def initializer(values):
    return 'struct { double a, b; struct { int c, d; } inner; } value = {' + values + '};\n'


def ring(directories):
    return {f'{directory}/ring{i}.c': function(f'ring{i}', f'ring{(i + 1) % len(directories)}') for i, directory in enumerate(directories)}


def probes():
    """(what is broken, {file: lines to add}, what lint has to say)"""
    yield 'the engine includes the server', {'volume/engine/extra.h': include('volume/http/handlers.h')}, 'includes "volume/http/handlers.h"'
    yield 'the same by a detour', {'volume/engine/extra.h': include('net/../volume/http/handlers.h')}, 'not written from the root'
    yield 'the engine calls the server', {ENGINE: function('probe', 'of_server')}, f'uses of_server of {SERVER}'
    yield 'the server calls into the engine', {SERVER: function('probe', 'of_engine')}, 'of_engine is inside the engine'
    for path in ('volume/extra.h', 'volume/read/extra.h', 'conf/extra.h', *sorted(lint.ENGINE_FACE), 'volume/engine/volume_info.h'):
        yield f'{path} shows a fourth header', {path: include('volume/engine/core/volume.h')}, 'volume.h" is inside the engine'
    yield 'the root of the engine gets a source', {'volume/engine/extra.c': function('probe')}, 'the root of the engine is for public'
    upwards = {'volume/engine/read/extra.h': include('volume/engine/append/direct.h')}
    yield "the engine's reads include its writer", upwards, 'volume/engine/read includes "volume/engine/append/'
    upwards = {'volume/engine/read/probe.c': function('probe', 'of_engine')}
    yield "the engine's reads call its writer", upwards, f'uses of_engine of {ENGINE}, which is above it'
    yield 'the sets include repair', {'volume/sets/extra.h': include('volume/repair/state.h')}, 'volume/sets includes "volume/repair/'
    yield 'a read includes the server', {'volume/read/extra.h': include('volume/volume_server.h')}, 'volume/read includes "volume/vol'
    yield 'the sets call upwards', {'volume/sets/probe.c': function('probe', 'of_server')}, 'which is above it'
    yield 'a part takes the whole server', {'volume/repair/extra.h': 'struct volume_server;\n'}, 'may see struct volume_server'
    yield 'the options include a command', {'conf/extra.h': include('cli/admin/tool.h')}, 'conf includes "cli/'
    yield 'the master includes volume', {'master/extra.h': include('volume/engine/store.h')}, 'master includes "volume/'
    yield 'the master calls volume', {MASTER: function('probe', 'of_server')}, f'uses of_server of {SERVER}'
    yield 'the Raft code includes the master', {'master/raft/extra.h': include('master/master.h')}, 'master/raft includes "master/'
    yield 'a policy includes health', {'master/policy/extra.h': include('master/health/health.h')}, 'master/policy includes "master/health/'
    yield 'the API includes the whole master', {'master/api/extra.h': include('master/master.h')}, 'master/api includes "master/master.h"'
    upwards = {'master/sets/probe.c': function('probe', 'of_repair'), 'master/repair/probe.c': function('of_repair')}
    yield 'the controller calls the planner', upwards, 'uses of_repair of master/repair/probe.c, which is above it'
    yield 'a part takes the whole master', {'master/repair/extra.h': 'struct master_server;\n'}, 'may see struct master_server'
    for path, call, what in ((ENGINE, 'fsync', 'a file call'), (MASTER, 'rename', 'a file call'), (SERVER, 'connect', 'a socket call'),
                             (MASTER, 'clock_gettime', 'the clock'), (SERVER, 'getrandom', 'randomness'),
                             ('net/sys/clock.c', 'send', 'a socket call')):
        yield f'{call}() in {path}', {path: function('probe', call)}, f'{call}(): {what} outside its door'
        hidden = f'#define HIDDEN {call}\n' + function('probe', 'HIDDEN')
        yield f'{call}() behind a macro', {path: hidden}, f'{call}: {what} outside its door'
    yield 'a variable of the tests', {MASTER: 'const char *name = "DFS_TEST_YEAR_S";\n'}, 'with INJECTED_SETTING()'
    yield 'a message is searched', {'master/extra.h': '#define IS_FULL(a) strstr(a->error, "is full")\n'}, 'not from the wording'
    yield 'a switch for a bug', {MASTER: 'int skips_flush_for_tests;\n'}, 'by INJECTED()'
    yield 'a bug in the release', {MASTER: function('probe', 'bug_is_injected')}, 'has its deliberate bugs'
    n = lint.KNOT_FILES_MAX + 1
    yield 'a ring through several folders', ring(sorted(lint.ENGINE)[:n]), f'{n} files in a ring'
    yield 'a folder without a rule', {'volume/other/extra.h': '\n'}, 'volume/other: a new folder'
    for values in ('1, .b = 2', '.a = 1, 2', '.inner = {1, .d = 2}', '.b = 1, {.c = 2}'):
        yield f'the initializer {{{values}}}', {MASTER: initializer(values)}, f'{MASTER}:1: an initializer mixes positions and names'


def add(tree, files):
    for name, lines in files.items():
        source, obj = tree / name, (tree / 'build' / name).with_suffix('.o')
        source.parent.mkdir(parents=True, exist_ok=True)
        with source.open('a') as f:
            f.write(lines)
        if source.suffix == '.c':
            obj.parent.mkdir(parents=True, exist_ok=True)
            subprocess.run(['cc', '-fno-builtin', '-c', '-o', obj, source], check=True)


def make_intact_tree(tree):
    """Lint itself, the engine's outer headers, and calls and initializers that are allowed."""
    shutil.copytree(ROOT / 'tests/lint', tree / 'tests/lint')
    for name in 'tests/kit', 'tests/steps.py', 'tests/durations.py':
        (tree / name).symlink_to(ROOT / name)
    add(tree, {name: (ROOT / name).read_text() for name in lint.ENGINE_FACE | lint.ENGINE_VALUES})
    add(tree, {SERVER: function('of_server', 'store_maintain'), ENGINE: function('of_engine') + function('store_maintain'),
               'volume/extra.h': include('volume/engine/store.h'), 'net/sys/clock.c': function('now', 'clock_gettime')})
    add(tree, {'master/named.c': initializer('.a = sizeof "x, y", /* b, */ .inner = {1, 2},'),
               'master/positional.c': initializer('1, .5, {.c = 1, .d = 2}')})


def make_judges_raft(directory, version, fits):
    pathlib.Path(directory, 'raft.pc').write_text(f'Name: raft\nDescription: a probe\nVersion: {version}\n')
    p = subprocess.run(['make', '-s', '-C', ROOT, 'raft-check', f'B={directory}/build'], capture_output=True, text=True,
                       env={'PATH': os.environ['PATH'], 'PKG_CONFIG_PATH': directory})
    good = p.returncode == 0 if fits else p.returncode != 0 and f'found {version}' in p.stderr
    print(f'ok   C-Raft {version}' if good else f'FAIL C-Raft {version}: exit {p.returncode}\n{p.stderr}')
    return good


def finds_dead_links(directory):
    pathlib.Path(directory, 'a.md').write_text('# A `title`, here\n[1](#a-title-here) [2](a.md) [3](b.md) [4](a.md#code) `[5](c.md)`\n'
                                            '```\n# code\n```\n')
    found = list(links.dead(directory, ['a.md']))
    good = found == ['a.md:2: b.md: no such file', 'a.md:2: a.md#code: no such heading']
    print('ok   dead links' if good else f'FAIL dead links: {found}')
    return good


def finds_wrong_captions(directory):
    pathlib.Path(directory, 'tests').mkdir()
    pathlib.Path(directory, 'tests', 't.py').write_text("commands('b.md', 'A')\n# commands('b.md', 'A', 1)\n")
    captions = ['<!-- Tested by tests/t.py -->', '<!-- Tested by tests/t.py -->', '<!-- Tested by tests/missing.py -->', '',
                '<!-- Example. -->']
    pathlib.Path(directory, 'b.md').write_text('# A\n' + ''.join(f'```\n# code\n```\n{caption}\n' for caption in captions))
    found = list(lint.examples.wrong_captions(directory, ['b.md']))
    good = [line.split(':')[1] for line in found] == ['6', '10', '14']
    print('ok   captions' if good else f'FAIL captions: {found}')
    return good


def finds_unknown_words(directory):
    dfs = pathlib.Path(directory, 'dfs')
    dfs.write_text('#!/bin/sh\nprintf "usage: dfs key [OPTION ...] new | add\\ncommands:\\n  key  text\\n\\n  -file file\\n"\n')
    dfs.chmod(0o755)
    pathlib.Path(directory, 'c.md').write_text('`dfs key add -file=k`, `dfs lock`\n```\ncd /; ./dfs key old\n```\n')
    pathlib.Path(directory, 'c.1').write_text('.Bd -literal\ndfs key new \\e\n -path k\n.Ed\n')
    found = [line.rpartition(': ')[2] for line in lint.examples.unknown_words(directory, ['c.md', 'c.1'], dfs)]
    good = found == ['no such subcommand', 'no such command', 'no option -path']
    print('ok   unknown words' if good else f'FAIL unknown words: {found}')
    return good


def finds_long_steps():
    tiers = {'at_limit': 'gate', 'long': 'gate', 'later': 'slow', 'longer': 'slow', 'unlimited': 'repeats'}
    recorded = {name: lint.durations.Duration(999, cpu_s) for name, cpu_s in zip(tiers, (30, 30.1, 120, 120.1, 999))}
    found = list(lint.durations.budget_faults(recorded, [lint.steps.Step(name, [], tier=tier) for name, tier in tiers.items()]))
    good = [line.split()[0] for line in found] == ['long', 'longer']
    print('ok   long steps' if good else f'FAIL long steps: {found}')
    return good


def main():
    results = []
    with tempfile.TemporaryDirectory() as tmp:
        intact = pathlib.Path(tmp, 'sound')
        make_intact_tree(intact)
        for i, (what, files, message) in enumerate([('nothing is broken', {}, ' 0 failed'), *probes()]):
            tree = shutil.copytree(intact, intact.with_name(str(i)), symlinks=True)
            add(tree, files)
            p = subprocess.run([sys.executable, tree / 'tests/lint/lint.py', '--build', 'build', '--only', CHECKS],
                               capture_output=True, text=True)
            results.append(p.returncode == (1 if files else 0) and message in p.stdout and not p.stderr)
            print(f'ok   {what}' if results[-1] else f'FAIL {what}: exit {p.returncode}, wanted {message!r}\n{p.stdout}{p.stderr}')
        results += [finds_dead_links(tmp), finds_wrong_captions(tmp), finds_unknown_words(tmp), finds_long_steps()]
        results += [make_judges_raft(tmp, version, version == '0.22.1') for version in ('0.15.0', '0.22.0', '0.22.1', '0.23.0')]
    print(f'{results.count(True)} passed, {results.count(False)} failed')
    return 0 if all(results) else 1


if __name__ == '__main__':
    sys.exit(main())
