#!/usr/bin/env python3
"""The lists of a provisioning file work as people type them, or get a warning with their line.  No lifecycle rule changes its meaning.
sim: yes"""
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.s3.servers import S3Server
from kit.system import run, temp_dir

o = arguments(__doc__)
# Each line, and what its warning must have; None if it must have none.
FILTERS = {'prefix = logs/*': '`prefix = logs/`', 'prefix = /logs/': '`prefix = logs/`', 'prefix = ./logs/': '`prefix = logs/`',
           'prefix = logs/, tmp/': '`prefix = logs/`, and a rule of its own', 'prefix = "logs/", "tmp/"': '`prefix = logs/`, and',
           'prefix = s3://photos/logs/': '`prefix = logs/`', 'prefix = *.log': 'use `tags`', 'prefix = *': 'omit `prefix`',
           'tags = kind = log': '`tags = kind=log`', 'tags = "a=1", "b=2"': '`tags = a=1, b=2`',
           'prefix = logs/': None, 'prefix = a,b/[1] c': None, "tags = team=data science, name=o'brien, empty=": None}
ORIGINS = {'"https://a.example", "https://b.example"': None, 'https://a.example/': None, "['https://a.example', 'http://[::1]']": None,
           'https://a.example, *, null, *.example, http*': None, 'a.example': 'write https://a.example',
           'https://a.example/app': 'write https://a.example'}


def provisioning(text):
    path = pathlib.Path(temp_dir(), 'rules.ini')
    path.write_text(text)
    return f'-s3.provision={path}'


def odd_lines_start_the_gateway(c):
    sections = [*(f'[bucket life{i}]\n[lifecycle life{i} old]\n{x}\nexpireDays = 1\n' for i, x in enumerate(FILTERS)),
                *(f'[bucket cors{i}]\n[cors cors{i} web]\norigins = {x}\nmethods = "GET", "PUT"\n' for i, x in enumerate(ORIGINS))]
    with S3Server(o.dfs, ['-s3.partitions=1', provisioning(''.join(sections))]).up() as server, server.client() as s3:
        server.wait('the last rule', lambda: s3.get(f'cors{len(ORIGINS) - 1}', cors='').status == 200)
        for i, (line, advice) in enumerate([*FILTERS.items(), *ORIGINS.items()]):
            warnings = [x for x in server.log_text().splitlines() if f'rules.ini:{4 * i + 3}: warning' in x]
            c.ok(line, len(warnings) == 1 and advice in warnings[0] if advice else not warnings, warnings)
        rules = [server.wait('the rule', lambda: (x := s3.get(f'life{i}', lifecycle='')).status == 200 and x) for i in (0, 8)]
        c.ok('the filters are as release 0.7.0 has stored them',
             b'<Prefix>logs/*</Prefix>' in rules[0].body and b'<Key>kind </Key><Value> log</Value>' in rules[1].body, rules[1].body)
        for bucket, origin in (('cors0', 'https://b.example'), ('cors1', 'https://a.example'), ('cors2', 'http://[::1]')):
            server.wait('the rule', lambda: s3.get(bucket, cors='').status == 200)
            statuses = [s3.follow('OPTIONS', f'/{bucket}/k', headers={'origin': x, 'access-control-request-method': 'PUT'}).status
                        for x in (origin, 'https://stranger.example')]
            c.equal(f'{bucket} admits only its origins', statuses, [200, 403])


def too_many_declarations_get_one_line(c):
    text = ''.join(f'[bucket b{i:05}]\n' for i in range(10002)) + '[lifecycle b10001 old]\nexpireDays = 1\n'
    status, output = run([o.dfs, 'config', 'check', '-s3', provisioning(text), 'server'])
    c.ok('which names the first that does not fit', status != 0 and 'rules.ini:10001: more than' in output and 'not declared' not in output,
         output[:500])


checks = Checks()
run_cases(checks, [odd_lines_start_the_gateway, too_many_declarations_get_one_line])
checks.done()
