#!/usr/bin/env python3
"""All commands share their verbs and values, take or reject `-` for a file, and check their arguments before they change anything.

sim: yes
tier: quick"""
import json
import os
import pathlib
import re
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.servers import FsServer
from kit.system import free_port, run, temp_dir

o = arguments(__doc__)
POLICY = {'Version': '2012-10-17', 'Statement': [{'Effect': 'Allow', 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::box/*'}]}
directory = pathlib.Path(temp_dir())


def dfs(line, stdin=''):
    argv = [o.dfs, *line.split(), '-master=' + server.masters]
    return subprocess.run(argv, cwd=directory, input=stdin, capture_output=True, text=True, check=False)


def must(line, stdin=''):
    result = dfs(line, stdin)
    if result.returncode != 0:
        raise RuntimeError(f'{line}: {result.stderr}')
    return result.stdout


def verbs_are_interchangeable(c):
    must('s3 key new trusted')
    subjects = {'fs': '', 'nbd': '-size=1.5Gi', 's3 key': '', 's3 role': '-trust=trusted', 's3 bucket': ''}
    for subject, option in subjects.items():
        for create, show, remove in ('new', 'ls', 'rm'), ('create', 'list', 'remove'), ('new', 'list', 'delete'):
            name = f'for-{remove}'
            must(f'{subject} {create} {name} {option}')
            listed = must(f'{subject} {show}')
            c.ok(f'{subject} {create} and {show}', name in listed, listed)
            must(f'{subject} {remove} {name}')
            c.ok(f'{subject} {remove}', must(f'{subject} {show}') != listed)


def help_begins_with_what_people_use(c):
    everyday, every = (re.findall(r'^  (\S+(?: \S+)?)  ', run([o.dfs, 'help', *words])[1], re.M) for words in ([], ['-all']))
    c.ok('the overview is short, and -all has the rest', 20 <= len(everyday) <= 30 and set(everyday) < set(every), everyday)
    c.equal('completion offers all', set(run([o.dfs, 'help', '-complete', ''])[1].split()), {name.split()[0] for name in every})
    for command, usual, further in (('server', {'dir', 'master.peers', 's3'}, {'volume.loops'}), ('benchmark', {'server', 'n'}, {'seed'}),
                                    ('nbd create', {'size'}, {'security', 'timeout'})):
        text = run([o.dfs, 'help', *command.split()])[1]
        first, rest = (set(re.findall(r'^  -(\S+)', part, re.M)) for part in text.split('\nfurther options:\n'))
        c.ok(f'{command} shows its usual options first, and each once', usual <= first and further <= rest and not first & rest, first)


def help_lists_every_subcommand(c):
    for group, verb in re.findall(r'^  (\S+) (\S+)  ', run([o.dfs, 'help', '-all'])[1], re.M):
        c.ok(f'{group} {verb}', f'\n  {group} {verb} ' in run([o.dfs, group, '-h'])[1])


def a_dry_run_keeps_the_bucket(c):
    must('s3 bucket kept')
    c.ok('it says what it would do', 'would remove' in must('s3 bucket rm kept -dryRun'))
    c.ok('the bucket stays', 'kept' in must('s3 bucket ls'))
    c.equal('a creation has no dry run', dfs('s3 bucket other -dryRun').returncode, 2)


def files_may_be_pipes(c):
    must('s3 key new app')
    for name in '-', '/dev/stdin', '/dev/fd/0':
        must('s3 policy app none')
        must(f's3 policy app {name}', json.dumps(POLICY))
        c.equal(name, json.loads(must('s3 policy app')), POLICY)
    c.ok('endless input is rejected', 'is larger than' in dfs('s3 policy app /dev/zero').stderr)
    target = 's3 target new hook -webhook=https://127.0.0.1:1/ -buckets=* -token -'
    c.ok('an empty pipe is no token', 'is empty' in dfs(target).stderr)
    c.ok('a pipe is read only once', 'is empty' in dfs(target + ' -ca -', 'secret').stderr)
    ids = must('put -', 'hello')
    c.equal('a list of ids', must('get -list - -o -', ids), 'hello')


def a_dash_never_becomes_a_file(c):
    must('fs create home')
    must('nbd create vm -size=1g')
    c.ok('a key goes to standard output', 'secret = ' in str(dfs('fs key new home -keyFile -').stdout))
    for line in 'nbd export vm -', 'nbd import - other', 'benchmark -n 1 -json -':
        c.equal(line, dfs(line).returncode, 2)
    c.ok('there is no such file', not (directory / '-').exists())


def put_checks_all_words_first(c):
    (directory / 'h.txt').write_text('hello')
    for word in 's3://photos/', 'missing', '.':
        result = dfs(f'put h.txt {word}')
        c.equal(word, result.returncode, 1)
        c.ok('each file has the error', all(word in x['error'] for x in json.loads(result.stdout)), result.stdout)
    c.ok('nothing is stored', 'h.txt' not in must('ls'))


def a_command_says_what_it_waits_for(c):
    address = f'127.0.0.1:{free_port()}'
    text = run([o.dfs, 'fs', 'create', 'home', '-timeout=15s', '-master=' + address])[1]
    c.ok('the master', re.match(f'dfs fs create: waiting: .*{address}', text), text)


checks = Checks()
with FsServer(o.dfs, options=['-s3', f'-s3.port={free_port()}', f'-s3.port.peer={free_port()}']).up() as server:
    run_cases(checks, [verbs_are_interchangeable, help_begins_with_what_people_use, help_lists_every_subcommand,
                       a_dry_run_keeps_the_bucket, files_may_be_pipes, a_dash_never_becomes_a_file, put_checks_all_words_first,
                       a_command_says_what_it_waits_for])
checks.done()
