#!/usr/bin/env python3
"""The cluster key and tokens are switched on node by node under load, by SIGHUP and by restarts, and no request is rejected.
scale: every
sim: yes
tier: gate
key: none, because it begins without one"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import Cluster
from kit.system import run, temp_dir
from kit.tokens import KEYS, cluster_key, write_toml
from kit.security.traffic import Traffic, gate_count

o = arguments(__doc__)


def security(n):
    return n.get('/cluster/status').get('Security', {})


def is_optional(n):
    return any('optional' in x for x in security(n).get('Warnings', []))


def status_notes_optional_key(g):
    return 'is optional, so requests without it' in run([o.dfs, 'status', '-master=' + g.masters])[1]


def switch_on(c, restart, *options):
    sections = {name: KEYS[name] for name in ('jwt.signing', 'jwt.signing.read')} | cluster_key(temp_dir())

    def apply(n, optional):
        write_toml(n.directory, {name: pairs | {'optional': optional} for name, pairs in sections.items()})
        if restart and optional:
            c.equal(f'{n} ends', n.end(), 0)
            n.start()
        else:
            n.hang_up()
        g.wait(f'the settings of {n}', lambda: security(n).get('WriteTokens') and is_optional(n) == optional)
        g.settled()
        load.goes_on()

    with Cluster(o.dfs, 3, 'server', ['-volume.readMode=proxy', '-volume.max=100', '-master.growth=2', '-pulseSeconds=2', *options]) as g:
        for n in g.nodes:
            n.options.append('-security=' + write_toml(n.directory, {}))
        g.start().settled()
        with Traffic(g) as load:
            load.passes_tokens = False
            load.goes_on()
            load.failures.clear()
            for n in g.nodes:
                apply(n, True)
            g.wait('a note in the status', lambda: status_notes_optional_key(g))
            before = gate_count(g, 'tolerated')
            load.goes_on()
            c.ok('clients without tokens are counted', gate_count(g, 'tolerated') > before)
            load.passes_tokens = True
            load.goes_on()
            before = gate_count(g, 'tolerated')
            load.goes_on()
            c.equal('and nobody is once they have them', gate_count(g, 'tolerated'), before)
            for n in g.nodes:
                apply(n, False)
            g.wait('the end of the note', lambda: not status_notes_optional_key(g))
        c.equal('nobody was rejected', (load.denied(), gate_count(g, 'refused')), ([], 0))
        if not restart:
            c.equal('without restarts no request failed', load.failures, [])
        c.equal('the files are there', load.lost(), [])
        fid = next(iter(load.kept))
        c.equal('and now need tokens and the key', {ask(n.volume, f'/{fid}{query}', method)[0] for n in g.nodes for method, query in (
            ('GET', ''), ('DELETE', ''), ('DELETE', '?type=replicate&ts_ns=1'))}, {401})
        c.equal('all end', g.end(), {})


def by_sighup(c):
    switch_on(c, False)


def by_restarts(c):
    switch_on(c, True, '-whiteList=127.0.0.1', '-master.key=the-text-that-the-masters-had')


checks = Checks()
run_cases(checks, [by_sighup, by_restarts], at_once=1)
checks.done()
