#!/usr/bin/env python3
"""tests/run.py: its tiers, parts, repetitions and time limits, and the resumption of a run.  It cannot be simulated, because the runner
kills process groups.
tier: quick"""
import collections
import concurrent.futures
import contextlib
import io
import os
import pathlib
import re
import shlex
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
import changes
import durations
import omissions
import run as runner
import steps
from kit.checks import Checks, arguments, draws_four_loops, run_cases
from kit.system import ROOT, compiler, run, temp_dir
from results import Results, fingerprint
from steps import Step

arguments(__doc__)
STEPS = {step.name: step for step in steps.default_steps(ROOT)}


def listed(*options):
    output = run([sys.executable, runner.__file__, '--list', *options])[1]
    return [line.split()[0] for line in output.splitlines()]


def shell_step(name, command):
    return Step(name, ['sh', '-c', command], only_computes=True)


def report_of(todo, logs, sources='sources', recorded=None):
    """Resumes a run.  Returns its Report, and what it has printed."""
    report = runner.Report(runner.DEFAULT_BUILD)
    with contextlib.redirect_stdout(io.StringIO()) as output:
        one_run = runner.Runner(Results(logs, sources), recorded or durations.Durations({}), report)
        one_run.run_all(one_run.resume(todo))
        report.print_failures()
    return report, output.getvalue()


def commit_all(tree):
    for words in ['init'], ['add', '.'], ['-c', 'user.name=a', '-c', 'user.email=a@localhost', 'commit', '-m', 'release']:
        run(['git', *words], cwd=tree, env={'GIT_CONFIG_GLOBAL': os.devnull})


def the_parts_have_every_step_once(c):
    whole = listed('--tier', 'slow')
    parts = [listed('--tier', 'slow', '--part', f'{number}/3') for number in (1, 2, 3)]
    c.equal('their steps', sorted(sum(parts, [])), whole)
    seconds = [[durations.Durations(durations.read()).of(STEPS[name]) for name in part] for part in parts]
    totals = list(map(sum, seconds))
    c.ok('they differ by at most one step', max(totals) - min(totals) <= max(map(max, seconds)), totals)
    c.equal('a part that does not exist', run([sys.executable, runner.__file__, '--list', '--part', '4/3'])[0], 2)
    c.equal('a part must not change the durations', run([sys.executable, runner.__file__, '--list', '--part', '1/3', '--record'])[0], 2)
    c.ok('the list has the sanitized steps', any(name.startswith('asan/') for name in whole))


def a_case_that_the_gate_leaves_out_runs_elsewhere(c):
    shortened = [name for name, step in STEPS.items() if step.env.get('DFS_TEST_RELEASES') == '0']
    rest = [STEPS['releases/' + name] for name in shortened]
    c.equal('one with a release', {(step.tier, step.env['DFS_TEST_RELEASES']) for step in rest}, {('slow', 'only')})
    c.equal('a long one', [(STEPS['long/' + name].tier, STEPS['long/' + name].env) for name in steps.SLOW_CASES],
            [('repeats' if STEPS[name].tier == 'slow' else 'slow', {'ONLY': STEPS[name].env['EXCEPT']}) for name in steps.SLOW_CASES])
    c.equal('a fault', {(STEPS['long/' + name].tier, STEPS['long/' + name].env.get('FAULT_PERCENT')) for name in steps.FAULT_PERCENTS},
            {('slow', None)})


def only_the_cases_with_a_release_are_repeated(c):
    script = pathlib.Path(temp_dir(), 'script.py')
    script.write_text("""
import contextlib
from kit import release
from kit.checks import Checks, run_cases
from kit.release import released_program
@contextlib.contextmanager
def old_server(): yield released_program()
def plain(c): c.ok('ran', True)
def direct(c): c.ok('ran', [released_program() for _ in range(1)])
def indirect(c): c.ok('ran', old_server().__enter__())
def hidden(c): c.ok('ran', vars(release)['released_program']())
run_cases(checks := Checks(), [plain, direct, indirect, hidden])
checks.done()""")

    def cases(mode, verdict):
        env = {'PYTHONPATH': os.path.join(ROOT, 'tests'), 'DFS_TEST_RELEASES': mode, 'DFS_RELEASE': sys.executable, 'ONLY': '', 'EXCEPT': ''}
        return re.findall(rf'^{verdict} (\w+)', run([sys.executable, script], env=env)[1], re.M)
    c.equal('the gate', cases('0', 'PASS'), ['plain'])
    c.equal('the slow tier', cases('only', 'PASS'), ['direct', 'indirect'])
    c.equal('a case that neither would run fails the gate', cases('0', 'FAIL'), ['hidden'])


def checkouts_share_the_build_of_a_release(c):
    repository, cache = pathlib.Path(temp_dir()), pathlib.Path(temp_dir())
    (repository / 'Makefile').write_text('dfs:\n\techo >>../builds; echo half >dfs; $(END); echo whole $(B) >>dfs\n')
    commit_all(repository)
    script = f'from kit import release; release.ROOT = {str(repository)!r}; print(release.released_program("HEAD"))'

    def program(end, home=cache):
        env = {'PYTHONPATH': os.path.join(ROOT, 'tests'), 'XDG_CACHE_HOME': str(home), 'DFS_TEST_RELEASE_CACHE': '', 'END': end, 'B': 'other'}
        return run([sys.executable, '-c', script], env=env)
    c.ok('a build is killed', program('kill -9 $$PPID $$$$')[0] != 0)
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        outputs = {output.strip() for _, output in pool.map(program, ['sleep 1'] * 2)}
    commit = run(['git', 'rev-parse', 'HEAD'], cwd=repository)[1].strip()
    path = cache.resolve() / 'dfs/released' / commit / 'dfs'
    c.equal('two callers get the program of that commit', outputs, {str(path)})
    c.equal('it is whole, and has no setting of the checkout', path.read_text().split(), ['half', 'whole'])
    c.equal('only one of them has built it', (path.parent.parent / 'builds').read_text().count('\n'), 2)
    c.equal('without a writable cache it is in the checkout', program('true', os.devnull)[1].strip(),
            str(repository.resolve() / 'build/released' / commit / 'dfs'))


def the_repeats_differ_from_their_originals(c):
    commands = collections.Counter(repr((step.argv, sorted(step.env.items()))) for step in STEPS.values())
    c.equal('commands that run twice', [command for command, count in commands.items() if count > 1], [])
    parts = [listed('--tier', 'repeats', '--part', f'{number}/2') for number in (1, 2)]
    c.equal('its parts', sorted(sum(parts, [])), sorted(name for name, step in STEPS.items() if step.tier == 'repeats'))
    programs = run([sys.executable, runner.__file__, '--tier', 'repeats', '--asan', 'build/asan', '--programs', '--all'])[1].split()
    c.ok('it builds no C test of an earlier tier', 'build/asan/dfs' in programs and not any('/unit/' in x for x in programs), programs)


def a_release_leaves_out_only_repeats(c):
    def original_of(step):
        first, _, rest = step.name.partition('/')
        if first not in steps.SUBJECTS:
            return rest
        return first + '/' + re.search(r'^tier: repeats, after (\w+)', pathlib.Path(step.argv[1]).read_text(), re.M)[1]
    needed = {name for name, step in STEPS.items() if step.tier != 'repeats'}
    c.equal('repeats without an original', [name for name in STEPS.keys() - needed if original_of(STEPS[name]) not in needed], [])
    wanted = [f'{sanitizer}/{subject}/' for sanitizer in ('asan', 'tsan') for subject in steps.SUBJECTS if subject not in ('runner', 'sim')]
    c.equal('subjects without a sanitized script', [prefix for prefix in wanted if not any(x.startswith(prefix) for x in needed)], [])


def the_seed_chooses_the_loops(c):
    def drawn(script, is_sanitized=False):
        return [draws_four_loops(pathlib.Path(ROOT, 'tests', script), str(seed), is_sanitized) for seed in range(1, 11)]
    c.equal('ten seeds give both numbers', set(drawn('s3/test_copy.py')), {False, True})
    c.equal('a sanitizer gets the other one', drawn('s3/test_copy.py', True), [not x for x in drawn('s3/test_copy.py')])
    c.equal('another subject is left alone', set(drawn('fs/test_posix.py') + drawn('fs/test_posix.py', True)), {False})
    c.equal('a script that runs with both', [STEPS[x + 's3/test_budgets'].env['DFS_S3_LOOPS'] for x in ('', 'loops/')], ['1', '4'])


def an_unchanged_model_is_omitted(c):
    tree = pathlib.Path(temp_dir())
    (tree / 'tests/model/c').mkdir(parents=True)

    def due_after_edit(name, text='\n', release='HEAD'):
        (tree / 'tests/model' / name).write_text(text)
        return [x for x in 'abc' if not omissions.reason_to_omit(Step(f'model/{x}', [], tier='slow'), str(tree), '', release)]
    for name, text in ('a.c', '#include "tests/model/shared.h"\n'), ('b.c', ''), ('c/check.py', ''), ('shared.h', ''), ('shared.c', ''):
        (tree / 'tests/model' / name).write_text(text)
    commit_all(tree)
    c.equal('after an edit elsewhere', due_after_edit('other.c'), [])
    c.equal('without the history', due_after_edit('other.c', release='1234567'), ['a', 'b', 'c'])
    c.equal('after an edit of the code behind a header', due_after_edit('shared.c'), ['a'])
    c.equal('after a new file in its directory', due_after_edit('c/new.py'), ['a', 'c'])


def a_c_test_without_threads_is_omitted_under_tsan(c):
    tree, logs = pathlib.Path(temp_dir()), temp_dir()
    (tree / 'tests').mkdir()
    source, program = tree / 'tests/test_x.c', str(tree / 'test_x')

    def is_omitted():
        return bool(omissions.reason_to_omit(Step('tsan/test_x', [program], tier='repeats'), str(tree), logs))

    def is_omitted_after_run(statements):
        source.write_text('#include <pthread.h>\n#include <unistd.h>\nvoid *f(void *p) { return p; }\nint main(void) { ' + statements + ' }\n')
        run([*compiler(), '-std=gnu23', '-pthread', '-o', program, source, os.path.join(ROOT, 'tests/support/thread_use.c')])
        report_of([Step('test_x', [program], only_computes=True)], logs)
        return is_omitted()
    c.ok('not before it has run', not is_omitted())
    c.ok('not with a thread', not is_omitted_after_run('pthread_t t; pthread_create(&t, NULL, f, NULL); pthread_join(t, NULL);'))
    c.ok('not with a child', not is_omitted_after_run('fork();'))
    c.ok('with neither', is_omitted_after_run(''))
    os.utime(source, (source.stat().st_mtime + 3600,) * 2)
    c.ok('not after an edit', not is_omitted())


def a_resumed_run_repeats_nothing(c):
    logs, trace = temp_dir(), pathlib.Path(temp_dir(), 'trace')
    good, bad, late = (shell_step(name, f'echo {name} >>{shlex.quote(str(trace))}; echo "{counts}"') for name, counts in (
        ('good', '2 passed, 0 failed'), ('bad', '1 passed, 1 failed'), ('late', '4 passed, 0 failed')))
    report_of([good, bad], logs)
    report, output = report_of([good, bad, late], logs)
    c.equal('each step has run once', sorted(trace.read_text().split()), ['bad', 'good', 'late'])
    c.equal('the earlier failure still counts', report.total(), [7, 1, 0])
    c.ok('its command is printed', 'repeat the step with: make test-step STEP=bad' in output and 'STEP=good' not in output, output)
    Results(logs, 'sources').path_of(good).write_text('{"sources": "sou')
    report_of([good], logs)
    c.equal('a step whose outcome was cut short runs again', trace.read_text().split().count('good'), 2)
    report_of([late], logs, 'other sources')
    c.equal('so does a step on other sources', trace.read_text().split().count('late'), 2)


def only_sources_change_the_fingerprint(c):
    tree = pathlib.Path(temp_dir())
    for directory in 'build', 'net':
        (tree / directory).mkdir()
        (tree / directory / 'file').write_text('1')
    first = fingerprint(tree)
    (tree / 'build/file').write_text('2')
    c.equal('what is built', fingerprint(tree), first)
    (tree / 'nohup.out').write_text('ok')
    (tree / 'data').mkdir()
    (tree / 'data/1.dat').write_text('1')
    c.equal('the log of the run, and the data of a server', fingerprint(tree), first)
    (tree / 'net/file').write_text('2')
    c.ok('a source', fingerprint(tree) != first)


def the_edit_of_a_script_repeats_no_other_script(c):
    tree, logs = pathlib.Path(temp_dir()), temp_dir()
    (tree / 'tests/fs').mkdir(parents=True)
    names = ['test_a', 'test_b', 'check']
    todo = [Step(name, ['python3', str(tree / f'tests/fs/{name}.py')], only_computes=True) for name in names]

    def due_after_edit(*edited):
        for name in edited:
            with open(tree / f'tests/fs/{name}.py', 'a') as f:
                f.write('print("1 passed, 0 failed")\n')
        results = Results(logs, fingerprint(tree), scripts=fingerprint(tree, of_scripts=True))
        one_run = runner.Runner(results, durations.Durations({}), runner.Report(runner.DEFAULT_BUILD))
        due = one_run.without_passed(todo)
        with contextlib.redirect_stdout(io.StringIO()):
            one_run.run_all(due)
        return [step.name for step in due]
    c.equal('at first', due_after_edit(*names), names)
    c.equal('without an edit', due_after_edit(), [])
    c.equal('a step that is no script may read it', due_after_edit('test_b'), ['test_b', 'check'])
    c.equal('a module may be used by all', due_after_edit('helpers'), names)


def a_c_test_is_repeated_only_if_its_own_inputs_change(c):
    logs, program = temp_dir(), pathlib.Path(temp_dir(), 'program')
    step = Step('unit/test_x', [str(program)], only_computes=True)

    def is_due(sources, fixtures=''):
        return runner.Runner(Results(logs, sources, fixtures), None, None).without_passed([step]) == [step]
    program.write_text('#!/bin/sh\necho "0 passed, 1 failed"')
    program.chmod(0o755)
    report_of([step], logs)
    c.ok('one that has failed', is_due('sources'))
    program.write_text('#!/bin/sh\necho "1 passed, 0 failed"')
    report_of([step], logs)
    c.ok('not after an edit elsewhere', not is_due('other sources'))
    c.ok('after an edit of a fixture', is_due('sources', 'other fixtures'))
    program.write_text('#!/bin/sh\necho "2 passed, 0 failed"')
    c.ok('after a change of its program', is_due('sources'))


def an_edit_selects_the_scripts_of_its_subject(c):
    def scripts(*paths):
        return {step.name for step in changes.affected(list(STEPS.values()), paths) if '--dfs' in step.argv}
    c.equal('a source', {name.split('/')[0] for name in scripts('gateway/s3/api/put.c')}, {'s3'})
    c.equal('a document', scripts('gateway/s3/DESIGN.md', 'docs/s3.md'), set())
    c.equal('a script of any tier', scripts('tests/fs/test_placement.py'), {'fs/test_placement'})
    c.equal('every directory has subjects', [name for name in steps.MODULES if not changes.subjects_of(name + '/x.c')], [])
    c.equal('which exist', {name for names in changes.SUBJECTS_OF.values() for name in names} - set(steps.SUBJECTS), set())
    c.equal('and so do the paths', [name for name in changes.SUBJECTS_OF if not any(pathlib.Path(ROOT).glob(name + '*'))], [])


def a_step_needs_only_its_own_programs(c):
    def programs(name):
        return steps.programs_of(STEPS[name], ROOT, 'build/release')
    c.equal('a C test', programs('asan/fault/test_crash'), ['build/asan/tests/fault/test_crash'])
    c.equal('a script needs no C test', [name for name in programs('s3/test_objects') if '/test_' in name], [])
    c.ok('under a sanitizer', 'build/tsan/dfs' in programs('tsan/s3/test_loops'))
    c.ok('with a fleet', 'build/release/tests/scale/fleet' in programs('masters/test_fleet'))


def repetitions_get_other_seeds(c):
    step = shell_step('seeded', 'test $SEED != 2')
    report, output = report_of([step.repeated(number) for number in (1, 2, 3)], temp_dir())
    c.equal('one of three fails', report.total(), [2, 1, 0])
    c.ok('the command names its seed', 'SEED=2' in output.splitlines()[-1].split(), output)
    c.equal('the option', listed('--step', 'nemesis/test_s3', '--repeat', '2'), ['nemesis/test_s3#1', 'nemesis/test_s3#2'])


def a_step_that_hangs_is_killed(c):
    class ShortLimits(durations.Durations):
        def limit_s(self, _step):
            return 0.2
    report, output = report_of([shell_step('hangs', 'sleep 100')], temp_dir(), recorded=ShortLimits({}))
    c.ok('it has failed', report.total() == [0, 1, 0] and 'killed at its time limit' in output, output)


def the_exit_of_a_daemon_is_shown(c):
    script = f'echo "# master has exited with -9; the end of its log:"; seq {2 * runner.END_LINES}; echo "FAIL a symptom"; exit 1'
    _, output = report_of([shell_step('fails', script)], temp_dir())
    c.ok('although it is far from the end', '# master has exited with -9' in output, output)


def limits_follow_the_durations_and_the_machine(c):
    short, long = Step('short', []), Step('long', [])
    recorded = durations.Durations({'short': durations.Duration(1), 'long': durations.Duration(100)})
    c.equal('the order', recorded.longest_first([short, long]), [long, short])
    limit_s = recorded.limit_s(short)
    c.ok('a long step has more time', recorded.limit_s(long) > 2 * limit_s)
    recorded.observe(long, 10)
    c.equal('a fast machine keeps the limit', recorded.limit_s(short), limit_s)
    recorded.observe(long, 2000)
    c.ok('a slow one raises it', recorded.limit_s(short) > 2 * limit_s)


def a_tier_keeps_its_budget(c):
    path, todo = pathlib.Path(temp_dir(), 'durations'), [Step('waits', []), Step('computes', []), Step('later', [], tier='repeats')]
    durations.write({'waits': durations.Duration(100, 1), 'computes': durations.Duration(9, 9), 'later': durations.Duration(50)}, path)

    def faults(budget_s, *more):
        return list(durations.budget_faults(durations.read(path), [*todo, *more], {'quick': budget_s}))
    c.equal('waiting costs nothing', faults(10), [])
    c.equal('one second too many', ['10 s of CPU time' in x for x in faults(9)], [True])
    c.equal('a new step must be recorded', ['STEP=new RECORD=1' in x for x in faults(10, Step('new', []))], [True])


def a_lane_has_one_user(c):
    name = f'dfs-test-runner-{os.getpid()}'  # the run around this script may keep all its lanes busy
    with runner.free_lane(name) as one, runner.free_lane(name) as other:
        c.ok('the lanes differ', one != other)


checks = Checks()
run_cases(checks, [the_parts_have_every_step_once, a_case_that_the_gate_leaves_out_runs_elsewhere, a_resumed_run_repeats_nothing,
                   only_sources_change_the_fingerprint, a_c_test_is_repeated_only_if_its_own_inputs_change,
                   the_edit_of_a_script_repeats_no_other_script,
                   an_edit_selects_the_scripts_of_its_subject, a_step_needs_only_its_own_programs, repetitions_get_other_seeds,
                   a_step_that_hangs_is_killed, the_exit_of_a_daemon_is_shown, limits_follow_the_durations_and_the_machine,
                   a_tier_keeps_its_budget, a_lane_has_one_user, the_repeats_differ_from_their_originals,
                   a_release_leaves_out_only_repeats, the_seed_chooses_the_loops,
                   an_unchanged_model_is_omitted, a_c_test_without_threads_is_omitted_under_tsan,
                   only_the_cases_with_a_release_are_repeated, checkouts_share_the_build_of_a_release])
checks.done()
