#!/usr/bin/env python3
"""No -journalDir is lost in silence: directories that are rolled back, forgotten or in memory, and the steps after a loss.
sim: yes"""
import contextlib
import os
import pathlib
import signal
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import advice_in
from kit.checks import Checks, arguments, run_cases
from kit.gateways.ssd_operator import Snapshot, follow_status, has_accepted_loss
from kit.gateways.ssd_site import DISK, Clients, SsdSite
from kit.nbd import BLOCK
from kit.node import empty_directory
from kit.system import small_disk, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()


@contextlib.contextmanager
def running(count):
    """The creation of the bucket and of the file system is in the data directories."""
    with SsdSite(o.dfs, count).begin() as site:
        site.end()
        with Clients(site.up(0)) as clients:
            site.wait_on_ssd()
            clients.write(1)
            yield site, clients


def crash(site, clients):
    site.stop()
    clients.close()


def check_status(c, site, words):
    c.ok(f'the status says "{words}"', eventually(lambda: words in site.status_text()), site.status_text())


def check_nothing_is_missing(c, site, clients):
    with Clients(site) as successors:
        c.equal('nothing is missing', successors.missing(clients.written), [])
    c.ok('no server found a rollback', 'was rolled back' not in site.status_text())


def check_steps_after_loss(c, site, clients):
    transcript = follow_status(site)
    if not c.ok('the advice leads to a healthy status', site.is_healthy(), [*transcript, site.status_text()]):
        return
    c.ok('the loss is accepted by name', has_accepted_loss(transcript), transcript)
    with Clients(site) as successors:
        successors.write(clients.written)
        c.equal('new clients can repeat the writes', successors.missing(clients.written), [])


# ---- rollbacks ----

def all_are_rolled_back(c, with_masters):
    """test_journal_dir.py does this with three nodes."""
    with running(1) as (site, clients):
        snapshot = Snapshot(site, [node.ssd for node in site.nodes] + [node.mdir for node in site.nodes] * with_masters)
        clients.write(1)
        if with_masters:
            time.sleep(65)  # for checkpoints, which delete the roots that the snapshot knows
            clients.write(1)
        time.sleep(0.2)
        crash(site, clients)
        snapshot.roll_back()
        check_status(c, site.up(0), 'was rolled back to an earlier state')
        check_steps_after_loss(c, site, clients)


def one_is_rolled_back_twice(c):
    with running(3) as (site, clients):
        snapshot = Snapshot(site, [site[0].ssd])
        for _ in range(2):
            clients.write(1)
            time.sleep(0.2)
            site[0].kill()
            snapshot.roll_back()
            check_status(c, site.up(0), 'was rolled back to an earlier state')
            site.wait_healthy()
        c.equal('nothing is missing, without a command', clients.missing(clients.written), [])


def rolled_back_to_a_release_without_serial_numbers(c):
    with running(1) as (site, clients):
        time.sleep(0.2)
        crash(site, clients)
        (site[0].journal_dir / 'dfs.serial').unlink()
        check_status(c, site.up(0), 'was rolled back to an earlier state')


def no_rollback(c):
    """The directories of release 0.4.0 have neither file."""
    with running(1) as (site, clients):
        own, copy = site[0].journal_dir / 'dfs.serial', pathlib.Path(site[0].data, 'dfs.journal-dirs')
        crash(site, clients)
        higher = copy.read_text().replace(' 0000', ' 9000', 1)
        for name, change in (('a damaged copy', lambda: copy.write_text(higher)), ('a damaged number', lambda: own.write_bytes(bytes(80))),
                             ('neither file', lambda: (own.unlink(), copy.unlink()))):
            change()
            site.up(0)
            c.ok(f'{name} is no rollback', not list(site[0].journal_dir.glob('*.aside-*')))
            site.wait('both files', lambda: own.exists() and copy.exists() and own.read_text() == copy.read_text())
            site.stop()
        check_nothing_is_missing(c, site.up(0), clients)


# ---- a forgotten option ----

def forgotten(c, how):
    with running(1) as (site, clients):
        crash(site, clients)
        paths = [node.journal_dir for node in site.nodes]
        for node in site.nodes:
            node.journal_dir = temp_dir()
            site.configure(node, how == 'another path')
        check_status(c, site.up(0), f'started without -journalDir={paths[0]}')
        c.ok('not only as a note', eventually(lambda: 'journal_dir' in site.ask_leader('/cluster/health')['Kinds']), site.status_text())
        c.ok('no advice gives up writes', not any('accept' in words for words in advice_in(site.status_text())), site.status_text())
        status, text = site.run('journal', 'accept', '-all', '-force')
        c.ok('nor does the command', status == 1 and 'no longer set' in text, text)
        for node, path in zip(site.nodes, paths):
            node.journal_dir = path
            site.configure(node, True)
            node.p.send_signal(signal.SIGHUP)
        check_nothing_is_missing(c, site, clients)
        c.ok('a reload ends the finding', eventually(lambda: 'started without' not in site.status_text()), site.status_text())


def in_memory(c):
    with small_disk('100m') as ssd, SsdSite(o.dfs, 1, new_ssd=lambda: ssd).up(0) as site:
        check_status(c, site, f"'{site[0].journal_dir}' of {site[0].volume} is in memory")
        c.ok('as a note', eventually(site.is_healthy), site.status_text())
        site.stop()


# ---- the steps after a loss ----

def only_a_closed_guest_has_lost_writes(c):
    """No gateway tries to open the disk, and the mount stays."""
    with running(1) as (site, clients):
        gateway = clients.gateway.kill()
        site.end()
        empty_directory(site[0].ssd)
        site.up(0)
        gateway.start()
        transcript = follow_status(site)
        accepted = [entry for entry in transcript if entry.startswith('dfs journal accept')]
        c.ok('the status names the loss', accepted and f"'{DISK}'" in accepted[0], transcript)
        c.ok('the command names the step for the fence', any(words[:2] == ['nbd', 'migrate'] for words in advice_in(''.join(accepted))))
        c.ok('so does the status', any(entry.startswith('dfs nbd migrate') for entry in transcript), transcript)
        c.ok('which is then healthy', site.is_healthy(), site.status_text())
        clients.disk = clients.enter_context(gateway.attach(DISK))
        c.equal('only the block is lost', clients.missing(1), [('block', 0)])
        c.equal('and reads as before', clients.disk.read(0, BLOCK), bytes(BLOCK))
        clients.write(1)


run_cases(checks, [
    (all_are_rolled_back, False), (all_are_rolled_back, True),
    one_is_rolled_back_twice, rolled_back_to_a_release_without_serial_numbers, no_rollback,
    (forgotten, 'no option'), (forgotten, 'another path'), in_memory, only_a_closed_guest_has_lost_writes])
checks.done()
