#!/usr/bin/env python3
"""A -journalDir that is rolled back, forgotten or in memory is reported, and an intact one is not.  test_journal_dir_recovery.py has the
longer cases.
sim: yes"""
import os
import pathlib
import signal
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import advice_in
from kit.checks import Checks, arguments, run_cases
from kit.cluster import Cluster
from kit.gateways.ssd_operator import Snapshot, check_status, check_steps_after_loss, crash, written_site
from kit.gateways.ssd_site import Clients, SsdSite
from kit.system import run, small_disk, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
ROLLBACK = 'was rolled back to an earlier state'


def quarantined(node):
    return sorted(node.journal_dir.glob('*.aside-*'))


def rolled_back(c):
    with written_site(o.dfs, 1) as (site, clients):
        snapshot = Snapshot(site, [site[0].ssd])
        clients.write(1)
        time.sleep(0.2)
        crash(site, clients)
        snapshot.roll_back()
        check_status(c, site.up(), ROLLBACK)
        check_steps_after_loss(c, site, clients)


def added_by_a_reload_after_a_rollback(c):
    """The snapshot is from a release without serial numbers."""
    with written_site(o.dfs, 1) as (site, clients):
        time.sleep(0.2)
        crash(site, clients)
        node = site[0]
        (node.journal_dir / 'dfs.serial').unlink()
        site.configure(node, False)
        site.up().configure(node, True)
        status, text = run([o.dfs, 'config', 'check', 'server', f'-dir={node.data}', '-conf=ssd.ini'], cwd=node.directory)
        c.ok('the check before the reload passes', status == 0 and 'reload' in text, text)
        c.equal('and changes nothing', quarantined(node), [])
        node.p.send_signal(signal.SIGHUP)
        check_status(c, site, ROLLBACK)
        c.ok('the reload quarantines the replicas', quarantined(node))


def no_rollback(c):
    """The directories of release 0.4.0 have neither file."""
    with written_site(o.dfs, 1) as (site, clients):
        own, copy = site[0].journal_dir / 'dfs.serial', pathlib.Path(site[0].data, 'dfs.journal-dirs')
        time.sleep(0.2)
        crash(site, clients)
        original = copy.read_text()
        changes = {'a damaged copy': lambda: copy.write_text(original.replace(' 0000', ' 9000', 1)),
                   'a damaged number without a copy': lambda: (own.write_bytes(bytes(80)), copy.unlink()),
                   'the return of that copy': lambda: copy.write_text(original),
                   'neither file': lambda: (own.unlink(), copy.unlink())}
        for name, change in changes.items():
            change()
            site.up()
            c.equal(f'{name} is no rollback', quarantined(site[0]), [])
            site.wait('both files', lambda: own.exists() and copy.exists() and own.read_text() == copy.read_text())
            site.stop()
        with Clients(site.up()) as successors:
            c.equal('nothing is missing', successors.missing(clients.written), [])


def forgotten(c):
    with written_site(o.dfs, 1) as (site, clients):
        crash(site, clients)
        node, path = site[0], site[0].journal_dir
        node.journal_dir = temp_dir()
        for how, with_option in ('another path', True), ('no option', False):
            site.stop()
            site.configure(node, with_option)
            check_status(c, site.up(), f'started without -journalDir={path}')
            c.ok(f'{how}: not only as a note', eventually(lambda: 'journal_dir' in site.ask_leader('/cluster/health')['Kinds']),
                 site.status_text())
            c.ok('no advice gives up writes', not any('accept' in words for words in advice_in(site.status_text())), site.status_text())
            status, text = site.run('journal', 'accept', '-all', '-force')
            c.ok('nor does the command', status == 1 and 'no longer set' in text, text)
        node.journal_dir = path
        site.configure(node, True)
        node.p.send_signal(signal.SIGHUP)
        with Clients(site) as successors:
            c.equal('nothing is missing', successors.missing(clients.written), [])
        c.ok('a reload ends the finding', eventually(lambda: 'started without' not in site.status_text()), site.status_text())


def in_memory(c):
    with small_disk('100m', source='memory') as ssd, SsdSite(o.dfs, 1, new_ssd=lambda: ssd).up() as site:
        check_status(c, site, f"'{site[0].journal_dir}' of {site[0].volume} is in memory")
        c.equal('which is a risk', site.run('status')[0], 1)
        site.stop()


def all_in_memory(c):
    with small_disk('100m', source='memory') as ssd, small_disk('200m', source='memory') as data:
        with Cluster(o.dfs, 1, 'server', [f'-volume.journalDir={ssd}', '-master.volumeSizeLimitMB=16']) as s:
            s[0].data = data
            s.up()
            status, _ = s.wait('the note', lambda: (x := run([o.dfs, 'status', '-master=' + s.masters])) and 'is in memory' in x[1] and x)
            c.equal('the journal directory adds no risk', status, 0)


run_cases(checks, [rolled_back, added_by_a_reload_after_a_rollback, no_rollback, forgotten, in_memory, all_in_memory])
checks.done()
