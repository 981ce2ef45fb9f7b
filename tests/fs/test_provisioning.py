#!/usr/bin/env python3
"""File systems that are declared in a file or in the environment, and created when a gateway starts.
sim: yes"""
import json
import os
import pathlib
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.fs.servers import FsGateway
from kit.system import run, temp_dir

o = arguments(__doc__)
TEXT = 'DFS_FS_PROVISION_TEXT'
DECLARED = '[fs home]\nquota = 1g\nfiles = 1000\nowner = 1000:100\n[fs scratch]\n'


def mistakes_name_their_line(c):
    path = pathlib.Path(temp_dir(), 'file')
    for content, line, text in (('[bucket abc]\n', 1, '-s3.provision'), ('[fs a/b]\n', 1, 'name of a file system'),
                                ('[fs a]\n[fs a]\n', 2, 'already declared'), ('[fs a]\nquota = much\n', 2, 'a size'),
                                ('[fs a]\nfiles = 1m\n', 2, 'whole number'), ('[fs a]\nowner = alice\n', 2, 'two numbers')):
        path.write_text(content)
        status, said = run([o.dfs, 'config', 'check', 'fs', f'-provision={path}'], cwd=path.parent)
        c.ok(text, status == 2 and f'{path}:{line}: ' in said and text in said, said)


def declarations_are_applied(c):
    def active():
        return {x['Name']: x for x in json.loads(a.must('ls', '-json'))['FileSystems'] if x['State'] == 'active'}

    def wait_quotas(wanted):
        a.wait(f'the quotas {wanted}', lambda: {name: (x['QuotaBytes'], x['QuotaFiles']) for name, x in active().items()} == wanted)

    with ReplicaCluster(o.dfs, servers=1) as s, FsGateway(o.dfs, s.masters, env={TEXT: DECLARED}) as a:
        with FsGateway(o.dfs, s.masters, env={TEXT: DECLARED}) as b:
            a.start()
            b.start()
            s.up()
            a.wait_serving()
            wait_quotas({'home': (1 << 30, 1000), 'scratch': (0, 0)})
            c.equal('gateways that start together, and before the masters, stop', b.end(), 0)
            c.equal('they report no error', ['cannot provision' in x.log_text() for x in (a, b)], [False] * 2)
        a.create('by-hand')
        c.equal('the format is that of the command', active()['home']['Format'], active()['by-hand']['Format'])
        a.must('set', 'home', '-quota=5g', '-files=7')
        a.must('rm', 'scratch')
        a.end()
        a.env[TEXT] = '[fs by-hand]\n[fs home]\nquota = 2g\n[fs scratch]\n'
        a.up()
        wait_quotas({'home': (2 << 30, 7), 'scratch': (0, 0), 'by-hand': (0, 0)})
        c.ok('only what differs is written', a.says("provisioned the file system 'scratch'") and "'by-hand'" not in a.last_log_text())


checks = Checks()
run_cases(checks, [mistakes_name_their_line, declarations_are_applied], 2)
checks.done()
