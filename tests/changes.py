"""Which steps an edit can affect, for `make test-changed`.  It is a guess for the scripts, so CI still runs the whole gate."""
import os
import subprocess

# The subjects of the scripts that test a directory.  The longest prefix of a path counts.
SUBJECTS_OF = {
    'bench/': ('benchmark',),
    'cli/': ('admin',),
    'cli/backup/': ('mirror',),
    'cli/csi/': ('disks', 'fs'),
    'cli/fs/': ('fs',),
    'cli/journal/': ('disks',),
    'cli/mount/': ('fs',),
    'cli/nbd/': ('disks',),
    'cli/restore/': ('mirror',),
    'cli/s3/': ('s3',),
    'conf/': ('admin',),
    'conf/security/': ('security',),
    'gateway/': ('disks', 's3'),
    'gateway/fs/': ('fs',),
    'gateway/fs/objects/': ('fs', 's3'),
    'gateway/nbd/': ('disks',),
    'gateway/s3/': ('s3',),
    'gateway/tools/fs/': ('fs',),
    'master/': ('masters',),
    'master/admin/': ('monitoring',),
    'master/coding/': ('erasure',),
    'master/health/': ('monitoring',),
    'master/repair/': ('repair',),
    'master/sets/': ('replication',),
    'needle/': ('http', 'storage'),
    'net/': ('http',),
    'net/auth/': ('security',),
    'net/health/': ('monitoring',),
    'net/page/': ('monitoring',),
    'net/tls/': ('security',),
    'volume/': ('http', 'storage'),
    'volume/backup/': ('mirror',),
    'volume/encoding/': ('erasure',),
    **dict.fromkeys((f'volume/engine/{prefix}' for prefix in (
        'coded/', 'records/content.', 'records/stub_table.', 'shard_source.', 'store_coded.', 'vacuum/convert_')), ('erasure',)),
    'volume/health/': ('monitoring',),
    'volume/repair/': ('repair',),
    'volume/replica/': ('replication',),
    'volume/sets/': ('replication',),
    'volume/shards/': ('erasure',),
    'tests/kit/': ('http',),
    'tests/kit/backup/': ('mirror',),
    'tests/kit/erasure/': ('erasure',),
    'tests/kit/fs/': ('fs',),
    'tests/kit/repair/': ('repair',),
    'tests/kit/s3/': ('s3',),
    'tests/kit/security/': ('security',),
    'tests/kit/vdisk/': ('disks',),
    'tests/sim/': ('sim',),
    **dict.fromkeys((f'tests/{name}.py' for name in ('changes', 'durations', 'omissions', 'results', 'run', 'steps')), ('runner',)),
}


def changed_paths(root: str, since: str) -> list[str]:
    """The files that differ from that commit, untracked ones included."""
    commands = ['diff', '--name-only', '-z', since, '--'], ['ls-files', '--others', '--exclude-standard', '-z']
    outputs = [subprocess.run(['git', *words], cwd=root, stdout=subprocess.PIPE, text=True, check=True).stdout for words in commands]
    return [path for output in outputs for path in output.split('\0') if path]


def subjects_of(path: str) -> tuple[str, ...]:
    prefixes = [prefix for prefix in SUBJECTS_OF if path.startswith(prefix)]
    return SUBJECTS_OF[max(prefixes, key=len)] if prefixes and not path.endswith('.md') else ()


def affected(all_steps: list, paths: list[str]) -> list:
    """Lint, the quick C tests, the gate's scripts of the changed subjects, and every test whose own source has changed.  A C test then
    runs only if its program has changed (results.py)."""
    subjects = {subject for path in paths for subject in subjects_of(path)}
    edited = {os.path.splitext(path)[0].removeprefix('tests/') for path in paths if path.startswith('tests/')}

    def is_affected(step):
        if step.name in edited or step.name in ('lint', 'lint/clang-format'):
            return True
        if step.is_c_program():
            return step.tier == 'quick'
        return step.tier in ('quick', 'gate') and step.name.partition('/')[0] in subjects
    return [step for step in all_steps if not step.is_sanitized() and is_affected(step)]
