#!/usr/bin/env python3
"""Small writes that are still in the metadata: who can read them, and how they leave it.  Needs root and FUSE."""
import json
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.parts import MODES, PartSource
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.deferred import BATCH_MAX, KIB, MIB, QUEUE_MAX, append_in_batches, differing, site, write_samples
from kit.fs.mounts import Mount, isolate, opened
from kit.fs.servers import FsServer
from kit.purge import has_emptied
from kit.system import run
from kit.wait import PATIENCE_S

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('deferred'))


def every_reader_sees_them(c):
    with site(c, o.dfs) as (gateway, mount):
        files, deferred = write_samples(gateway, mount, rng)
        gateway.check_rows(c)
        c.equal('another mount', differing(gateway, 'home', files), [])
        gateway.must('snapshot', 'home@before')
        backups = [PartSource(o.dfs, gateway.masters, mode).take() for mode in MODES]
        gateway.allow_drain()
        gateway.wait_drained(deferred)
        c.equal('the next holder drains each byte once', gateway.metric('drained_bytes_total'), deferred)
        c.equal('after the drain', differing(gateway, 'home', files), [])
        c.ok('through the relay', (mount / 'log').read_bytes() == files['log'])
        c.equal('a snapshot', differing(gateway, 'home@before', files), [])
        for backup in backups:
            backup.must_restore('fs://home', f'-to=fs://{backup.mode}')
            c.equal(f'a restore from {backup.mode}', differing(gateway, backup.mode, files), [])


def a_restored_cluster_drains_them(c):
    with site(c, o.dfs) as (gateway, mount):
        files, _ = write_samples(gateway, mount, rng)
        backup = PartSource(o.dfs, gateway.masters, 'plain').take()
    with FsServer(o.dfs) as server:
        status, text = run([o.dfs, 'restore', f'-dir={server.data}', f'-mdir={server.mdir}', str(backup.path)], PATIENCE_S)
        c.ok('the restore', status == 0, text)
        server.up()
        server.wait('the drain', lambda: json.loads(server.must('info', 'home', '-json'))['DeferredBytes'] == 0)
        c.equal('the files are as before', differing(server, 'home', files), [])


def the_trash_is_drained_too(c):
    def command(verb, name):
        status, text = run([o.dfs, verb, f'-master={gateway.masters}', f'fs://home/{name}'])
        c.ok(f'{verb} of {name}', has_emptied(status, text), text)
    with site(c, o.dfs) as (gateway, mount):
        files, deferred = write_samples(gateway, mount, rng)
        for name in 'smallest', 'largest', 'log':
            os.truncate(mount / name, 0)
        (mount / 'patched').unlink()
        command('undo', 'smallest')
        command('purge', 'largest')
        deferred -= len(files.pop('largest'))
        gateway.wait_deferred(deferred)
        gateway.check_rows(c)
        gateway.allow_drain()
        gateway.wait_drained(deferred)
        command('undo', 'log')
        command('undo', 'patched')
        c.equal('the files are as before', differing(gateway, 'home', files), [])


def writes_go_on_beyond_the_budget(c):
    files = {'large': rng.randbytes(QUEUE_MAX + MIB), 'late': rng.randbytes(20 * KIB)}
    with site(c, o.dfs) as (gateway, mount), Mount(gateway, 'home') as other:
        append_in_batches(mount / 'large', files['large'][:-MIB - 2 * BATCH_MAX], BATCH_MAX)
        with opened(other / 'late') as fd:  # this mount has just heard that it may defer
            append_in_batches(mount / 'large', files['large'][-MIB - 2 * BATCH_MAX:-MIB], BATCH_MAX)
            os.write(fd, files['late'])
        append_in_batches(mount / 'large', files['large'][-MIB:], BATCH_MAX)
        gateway.wait_deferred(QUEUE_MAX - BATCH_MAX)
        gateway.allow_drain()
        gateway.wait_drained(QUEUE_MAX - BATCH_MAX)
        c.equal('all have arrived', differing(gateway, 'home', files), [])


run_cases(checks, [every_reader_sees_them, a_restored_cluster_drains_them, the_trash_is_drained_too, writes_go_on_beyond_the_budget])
checks.done()
