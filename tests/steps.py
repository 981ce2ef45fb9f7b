"""The steps of the suite, and the tier of each.  tests/README.md says what runs where."""
import copy
import glob
import os
import pathlib
import re
import sys

from kit import simulation
from kit.release import LAST_RELEASE
from kit.vdisk.guest import KERNELS

# The modules of the kit that guests and the demo use must also run on Debian's own Python.
if sys.version_info < (3, 14):
    sys.exit('the tests need Python 3.14 or newer')

# `make gate` runs the first three in turn, of which `make test` is the second.  `make test-slow` runs the fourth.  The last,
# `make soak-repeats`, only repeats steps of the others: under a sanitizer, in real time, on another kernel, or in a longer form.
GATE_TIERS = ('lint', 'quick', 'gate')
TIERS = (*GATE_TIERS, 'slow', 'repeats')


class Step:
    """A command.  A step that only computes never waits in real time, so it can run at a low priority beside those that do."""

    def __init__(self, name, argv, env=None, tier='quick', only_computes=False):
        self.name, self.argv, self.env, self.tier, self.only_computes = name, argv, env or {}, tier, only_computes
        self.repetition = 0

    def __str__(self):
        return f'{self.name}#{self.repetition}' if self.repetition else self.name

    def file_name(self):
        return str(self).replace('/', '.')

    def is_sanitized(self):
        return self.name.startswith(('asan/', 'tsan/'))

    def is_c_program(self):
        return os.path.isabs(self.argv[0])

    def variant(self, prefix, env, tier):
        return Step(prefix + self.name, self.argv, {**self.env, **env}, tier, self.only_computes)

    def repeated(self, number):
        """A simulated script would do exactly the same again, so it gets another seed."""
        step = copy.copy(self)
        step.repetition = number
        if self.only_computes:
            step.env = {**self.env, 'SEED': str(number)}
        return step


# cmocka has handlers of its own for these signals, and ends the process without a word when another thread than the test's
# meets one.  The program needs its own handler for SIGBUS (net/sys/bus_guard.h), which passes on what it does not expect.
SIGNALS = ':'.join(f'handle_{x}=2' for x in ('segv', 'sigill', 'sigfpe')) + ':handle_sigbus=1:handle_abort=1'
ASAN_ENV = {
    'ASAN_OPTIONS': 'detect_leaks=1:abort_on_error=0:exitcode=99:detect_stack_use_after_return=0:verify_asan_link_order=0:' + SIGNALS,
    'UBSAN_OPTIONS': 'print_stacktrace=1:halt_on_error=1',
}
SUPPRESSIONS = os.path.join(os.path.dirname(os.path.abspath(__file__)), 'support', 'tsan.supp')
TSAN_ENV = {
    'TSAN_OPTIONS': f'halt_on_error=1:exitcode=98:second_deadlock_stack=1:history_size=4:{SIGNALS}:suppressions={SUPPRESSIONS}',
    # A fresh stack costs hundreds of page faults there, and some tests start thousands of threads.
    'GLIBC_TUNABLES': f'glibc.pthread.stack_cache_size={1 << 30}',
}

# These long C tests work on tables, or open damaged files one after the other.  ThreadSanitizer never runs them, whether or not a library
# starts a thread.  omissions.py finds the other tests that have no races.
ONE_THREAD = ('test_blob_of_records', 'test_torn_index', 'test_damaged_dat', 'test_side_files', 'test_volume_load',
              'test_agreed_sets', 'master/test_placement', 'test_set_rules', 'master/test_topology', 'test_consensus', 'unit/vdisk/',
              's3/test_store_')
# `make test-slow` runs these scripts, at least one of each subject under each sanitizer.  Under AddressSanitizer it also runs the C tests
# that the gate leaves out.
SANITIZED_SCRIPTS = (
    'asan/http/test_golden', 'asan/storage/test_disk_types', 'asan/masters/test_followers', 'asan/replication/test_writes',
    'asan/repair/test_scrub', 'asan/erasure/test_six_nodes', 'asan/disks/test_gateway', 'asan/s3/test_objects', 'asan/security/test_tls',
    'asan/monitoring/test_metrics', 'asan/admin/test_backup', 'asan/benchmark/test_records', 'asan/seaweedfs/test_volume_grpc',
    'asan/nemesis/test_masters', 'asan/fs/test_posix', 'asan/fs/test_keys', 'asan/mirror/test_points',
    'asan/upgrade/test_released_directory', 'asan/disks/test_local_requests', 'tsan/disks/test_local_requests',
    'tsan/http/test_slow_readers', 'tsan/benchmark/test_objects', 'tsan/mirror/test_points', 'tsan/security/test_key_rollout',
    'tsan/monitoring/test_metrics', 'tsan/admin/test_tools', 'tsan/seaweedfs/test_collection_names', 'tsan/upgrade/test_released_directory',
    'tsan/nemesis/test_masters',
    'tsan/storage/test_vacuum_under_load', 'tsan/masters/test_followers', 'tsan/replication/test_early_send', 'tsan/repair/test_scrub',
    'tsan/erasure/test_six_nodes', 'tsan/disks/test_gateway', 'tsan/s3/test_loops', 'tsan/s3/test_local_reads',
    'asan/fs/test_relays', 'tsan/fs/test_relays',
    'asan/fs/test_loops', 'tsan/fs/test_loops', 'asan/disks/test_loops', 'tsan/disks/test_loops',
    *('tsan/loops/s3/test_' + x for x in ('objects', 'multipart', 'content_memory', 'sessions')))
# The seed gives a script for S3 one request loop or four (kit/checks.py).  Those about the memory that the loops share run with both.
ONE_LOOP, FOUR_LOOPS = {'DFS_S3_LOOPS': '1'}, {'DFS_S3_LOOPS': '4'}
SLOW_WITH_LOOPS = ('loops/s3/test_budgets', 'loops/s3/test_bucket_collections', 'loops/s3/test_content_memory')
NEMESES = ('masters', 'replicas', 'operator', 'erasure', 'disks', 's3', 'fs', 'own_node')
# Reads, preallocation and the choice of volumes have code of their own for rotational disks.  These scripts and cases run with it too.
ALSO_ROTATIONAL = {'nemesis/test_replicas': 'nemesis', 'nemesis/test_s3': 'with_keys_and_tls'}
# The drivers of Linux 6.12 treat signals and growth differently, so these guests boot it too.
ALSO_NEWER_KERNEL = tuple('disks/test_' + x for x in ('guest', 'kernel_client', 'attached_host', 'host_events', 'csi_guest'))
# In the gate, these nemeses inject only a share of their kinds of fault.  `make test-slow` runs them with all.
FAULT_PERCENTS = {'rotational/nemesis/test_s3': 40}
# The tier of the script leaves out these long cases, and the next one after the gate runs only them.  In the gate, nemesis/test_ssd has
# disks with three replicas, and nemesis/test_partial_failures has file systems with keys and TLS.
SLOW_CASES = {
    'admin/test_chart': 'a_wrong_value|a_change_keeps',
    'admin/test_default_replication': 'the_racks|is_judged|reach_each_other|waits_for_three|is_left_out',
    'disks/test_backup': 'previous_state plain|their_directory plain',
    'disks/test_images': 'a_killed_copy',
    'disks/test_undo': 'killed_',
    'fs/test_backup': 'are_restored plain|is_restored plain|a_rebuild_keeps',
    'fs/test_commands': 'the_limit_is_255',
    'fs/test_late_changes': 'all_pairs',
    'masters/test_bootstrap': 'killed_at_each_flush',
    'masters/test_faulty_leader': 'also_',
    'masters/test_wrong_clocks': 'a_majority_boots_wrong|restarts_follow|accepts_the_certificates',
    'mirror/test_emptied_volumes': 'server_is_offline|is_lost_stays True|lost_before',
    'mirror/test_revoked_access': 'an_older_holder',
    'mirror/test_offline_restore': 'release_0_7_0|an_upgrade|a_long_outage|an_old_state|a_revoked_key|subvolume|settings|a_bucket_does|'
                                   'a_partition_that_waits|the_rest_of',
    'mirror/test_offline_tenant': 'ten_minutes|each_tenant_keeps',
    'monitoring/test_faulty_node': 'a_node_',
    'nemesis/test_all_host_events': 'incident plain',
    'nemesis/test_backup_operator': 'episode 0|episode 3|episode 5',
    'nemesis/test_damage': 'lost_tail|raft_log',
    'nemesis/test_disks': 'nemesis 002',
    'nemesis/test_fs': 'with_keys_and_tls',
    'nemesis/test_injected_fs_bugs': 'no_drain',
    'nemesis/test_partial_failures': 'cannot_be_saved|is_turned_off|cannot_call|opens_no_connection|attached_disk|neighbors',
    'nemesis/test_pauses': 'broken_link follower|broken_link leader to|closed_port|return_before',
    'nemesis/test_s3_events': 'nemesis',
    'nemesis/test_ssd': 'buckets|file_systems',
    'repair/test_reconcile': 'killed_at_each_step',
    's3/test_backup': 'the_list_of_buckets',
    'storage/test_full_in_outage': 'when_it_stays_away',
}
TIDY_PARTS = 8
FEWER_CRASHES = {'DFS_CRASH_RUNS': '30'}  # under a sanitizer it is the program that is watched, not the crash points

# These take ten seconds of CPU time or more each, which `make test` does not have.  Those in the gate must catch deliberate bugs.
LONG_C_TESTS = {'fault/test_crash': 'gate', 'fault/test_order': 'gate', **dict.fromkeys((
    'fault/test_consensus', 'fault/test_conversion', 'unit/engine/test_damaged_dat', 'unit/engine/test_volume_load',
    'unit/engine/test_blob_of_records', 'unit/engine/test_needle_map', 'unit/engine/test_torn_index'), 'slow')}
# Under AddressSanitizer, the gate runs the corpora, and the tests of the code that first reads the bytes of disks and sockets.
# Building and running the other C tests that way takes too long for it.
ASAN_IN_GATE = ('asan/fuzz/', 'asan/unit/needle/', 'asan/unit/net/', 'asan/unit/sys/')
# `make test` runs the other models.
LONG_MODELS = {'replicas': 'gate', 'clones': 'slow', 'journal': 'slow', 'moves': 'slow', 'expiry': 'slow',
               **{'erasure_' + name: 'slow' for name in ('coding', 'holders', 'replicas', 'log', 'trash', 'purge', 'adoption')}}

# The directories of the program, and of the scripts.
MODULES = ('needle', 'net', 'volume', 'master', 'bench', 'gateway', 'conf', 'cli')
SUBJECTS = ('runner', 'sim', 'http', 'storage', 'benchmark', 'masters', 'replication', 'repair', 'erasure', 'disks', 's3', 'fs',
            'mirror', 'security', 'monitoring', 'admin', 'seaweedfs', 'upgrade', 'nemesis')


def tidy_steps():
    """The parts run side by side.  The gate checks the files that differ from the last release, and `make test-slow` the others."""
    def parts(name, tier, *options):
        make = ['make', '--no-print-directory', '-j1', 'tidy-quick', f'TIDY_PARTS={TIDY_PARTS}', f'TIDY_SINCE={LAST_RELEASE}', *options]
        return [Step(f'lint/{name}-{part}', [*make, f'TIDY_PART={part}'], {'MAKEFLAGS': ''}, tier, True) for part in range(TIDY_PARTS)]
    return parts('clang-tidy', 'lint') + parts('clang-tidy-rest', 'slow', 'TIDY_REST=1')


def binary_steps(root, build, prefix, env, folder):
    """The C tests of tests/unit or tests/fault."""
    out = []
    for src in sorted(glob.glob(os.path.join(root, 'tests', folder, '**', 'test_*.c'), recursive=True)):
        name = os.path.relpath(src, os.path.join(root, 'tests'))[:-2]
        out.append(Step(prefix + name, [os.path.join(root, build, 'tests', name)], env, LONG_C_TESTS.get(name, 'quick')))
    return out


def model_steps(root, build):
    names = [path.stem for path in sorted(pathlib.Path(root, 'tests/model').glob('*.c')) if '\nint main' in path.read_text()]
    return [Step('model/' + name, [os.path.join(root, build, 'tests/model', name)], {}, LONG_MODELS.get(name, 'quick'), True) for name in names]


def fuzz_steps(root, build, prefix, env):
    """One pass over each kept corpus."""
    out = []
    for src in sorted(glob.glob(os.path.join(root, 'tests/fuzz/**/fuzz_*.c'), recursive=True)):
        name = os.path.basename(src)[len('fuzz_'):-2]
        corpus = os.path.join(root, 'tests/fuzz/corpus', name)
        out.append(Step(f'{prefix}fuzz/{name}', [os.path.join(root, build, os.path.relpath(src, root)[:-2]), corpus], env))
    return out


def integration_steps(root, dfs, prefix, env, scale):
    """Scripts that start real processes; each ends with `N passed, N failed`.  tests/README.md explains their `tier:` and `sim:` lines."""
    out = []
    for path in [p for subject in SUBJECTS for p in sorted(glob.glob(os.path.join(root, 'tests', subject, 'test_*.py')))]:
        name = os.path.relpath(path, os.path.join(root, 'tests'))[:-3]
        with open(path) as f:
            head = f.read(2000)
        if scale != 'full' and f'scale: {scale}' not in head and 'scale: every' not in head:
            continue
        is_simulated = simulation.is_wanted(head)  # otherwise it needs a lane's ports
        tier = 'gate' if simulation.is_declared(head) else 'slow'
        if line := re.search(r'^tier: (quick|gate|slow|repeats)\b', head, re.M):
            tier = line[1]
        out.append(Step(f'{prefix}{name}', ['python3', path, '--dfs', dfs, '--scale', scale], env, tier, is_simulated))
    return out


def split_off_releases(script):
    """The gate builds no earlier release, so it leaves out the cases that run one.  `make test-slow` then runs only those.  In a script
    of SLOW_CASES they must be among those."""
    if script.tier != 'gate' or script.name in SLOW_CASES or 'released_program' not in pathlib.Path(script.argv[1]).read_text():
        return [script]
    return [script.variant('', {'DFS_TEST_RELEASES': '0'}, 'gate'), script.variant('releases/', {'DFS_TEST_RELEASES': 'only'}, 'slow')]


def split_off_slow_cases(step):
    if step.name not in SLOW_CASES:
        return [step]
    return [step.variant('', {'EXCEPT': SLOW_CASES[step.name], 'DFS_TEST_RELEASES': 'fail'}, step.tier),
            step.variant('long/', {'ONLY': SLOW_CASES[step.name]}, 'slow' if step.tier in GATE_TIERS else 'repeats')]


def split_off_all_faults(step):
    if step.name not in FAULT_PERCENTS:
        return [step]
    return [step.variant('', {'FAULT_PERCENT': str(FAULT_PERCENTS[step.name])}, step.tier),
            step.variant('long/', {}, 'slow')]


def steps_with_loops(root, dfs, prefix, env, scale):
    steps = integration_steps(root, dfs, prefix + 'loops/', {**env, **FOUR_LOOPS}, 'full')
    for step in steps:
        step.argv[-1], step.tier = scale, 'slow'
    return [x for x in steps if x.name in SLOW_WITH_LOOPS + SANITIZED_SCRIPTS]


def give_one_loop_to_twins(steps):
    """A step that is repeated with four loops must not draw four itself."""
    twins = {step.name.replace('loops/', '') for step in steps if 'loops/' in step.name}
    for step in steps:
        if step.name in twins:
            step.env = {**step.env, **ONE_LOOP}


def sanitizer_steps(root, asan, tsan):
    s = []
    if asan:
        s += binary_steps(root, asan, 'asan/', ASAN_ENV, 'unit')
        s += binary_steps(root, asan, 'asan/', {**ASAN_ENV, **FEWER_CRASHES}, 'fault')
        s += fuzz_steps(root, asan, 'asan/', ASAN_ENV)
    in_gate = {step.name for step in s if step.tier == 'quick' and step.name.startswith(ASAN_IN_GATE)}
    always = {step.name for step in s}.union(SANITIZED_SCRIPTS)
    if asan:
        s += integration_steps(root, os.path.join(root, asan, 'dfs'), 'asan/', ASAN_ENV, 'asan')
    if tsan:
        in_c = binary_steps(root, tsan, 'tsan/', TSAN_ENV, 'unit')
        in_c += binary_steps(root, tsan, 'tsan/', {**TSAN_ENV, **FEWER_CRASHES}, 'fault')
        s += [x for x in in_c if not any(name in x.name for name in ONE_THREAD)]
        s += integration_steps(root, os.path.join(root, tsan, 'dfs'), 'tsan/', TSAN_ENV, 'tsan')
        s += steps_with_loops(root, os.path.join(root, tsan, 'dfs'), 'tsan/', TSAN_ENV, 'tsan')
    if asan and tsan and (missing := always - {step.name for step in s}):
        raise LookupError(f'SANITIZED_SCRIPTS names steps that do not exist: {sorted(missing)}')
    for step in s:
        step.tier = 'slow' if step.name in always else 'repeats'
        if step.name in in_gate:
            step.tier = 'gate'
    return s


def all_steps(root, build, asan, tsan):
    dfs = os.path.join(root, build, 'dfs')
    s = [Step('lint', ['python3', os.path.join(root, 'tests/lint/lint.py'), '--build', build], tier='lint', only_computes=True)]
    s += [Step('lint/probes', ['python3', os.path.join(root, 'tests/lint/probes.py')], tier='lint', only_computes=True)]
    s += [Step('lint/clang-format', ['python3', os.path.join(root, 'tests/lint/formatting.py')], tier='lint', only_computes=True)]
    s += tidy_steps()
    s += [Step('lint/clang', ['make', '--no-print-directory', '-j1', 'clang-check'], {'MAKEFLAGS': ''}, 'slow', True)]
    s += binary_steps(root, build, '', {}, 'unit')
    s += model_steps(root, build)
    s += [Step('model/relay', ['python3', os.path.join(root, 'tests/model/relay/check.py')], {}, 'slow', True)]
    s += fuzz_steps(root, build, '', {})
    s += binary_steps(root, build, '', {}, 'fault')
    s += [step for script in integration_steps(root, dfs, '', {}, 'full') for step in split_off_releases(script)]
    s += [x.variant('rotational/', {'DFS_TEST_ROTATIONAL': '1', 'ONLY': ALSO_ROTATIONAL[x.name]}, 'gate')
          for x in s if x.name in ALSO_ROTATIONAL]
    s += [x.variant('linux-6.12/', {'GUEST_KERNEL': KERNELS[1]}, 'repeats') for x in s if x.name in ALSO_NEWER_KERNEL]
    s = [part for step in s for part in split_off_slow_cases(step)]
    s = [part for step in s for part in split_off_all_faults(step)]
    s += steps_with_loops(root, dfs, '', {}, 'full')
    # Without seeds, the search only checks that it can start, and that it knows every injected bug.
    s += [Step('nemesis/soak_sim', ['python3', os.path.join(root, 'tests/nemesis/soak_sim.py'), '--dfs', dfs, '--seeds', '0'])]
    s += [Step('real/' + x.name, x.argv, {'SIM': '0'}, 'repeats') for x in s if x.name.removeprefix('nemesis/test_') in NEMESES]
    s += [Step('real/' + x.name, x.argv, {'SIM': '0'}, 'repeats') for x in s if x.name == 'upgrade/test_upgrade_under_load']
    s += sanitizer_steps(root, asan, tsan)
    give_one_loop_to_twins(s)
    return s


def programs_of(step, root, build):
    """The targets of make that the step needs."""
    if step.is_c_program():
        return [os.path.relpath(step.argv[0], root)]
    if '--dfs' not in step.argv:
        return [f'{build}/dfs']
    dfs = os.path.relpath(step.argv[step.argv.index('--dfs') + 1], root)
    programs = [dfs, 'simulator', f'{build}/tests/nemesis/mistaken', f'{build}/tests/nemesis/mount_driver']
    script = pathlib.Path(step.argv[1]).read_text()
    if 'scale/fleet' in script:
        programs.append(f'{os.path.dirname(dfs)}/tests/scale/fleet')
    if 'BlockNode' in script:
        programs.append(f'{os.path.dirname(dfs)}/tests/disks/loop_dfs')
    return programs


def default_steps(root):
    """All steps, with the directories in which the Makefile builds."""
    return all_steps(root, 'build/release', 'build/asan', 'build/tsan')
