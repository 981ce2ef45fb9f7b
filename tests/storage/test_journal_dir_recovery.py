#!/usr/bin/env python3
"""The steps that dfs names after a -journalDir is lost or rolled back end with guests and mounts that work.
sim: yes
tier: slow"""
import os
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import advice_in
from kit.checks import Checks, arguments, run_cases
from kit.gateways.ssd_operator import Snapshot, check_status, check_steps_after_loss, crash, follow_status, written_site
from kit.gateways.ssd_site import DISK
from kit.nbd import BLOCK
from kit.node import empty_directory

o = arguments(__doc__)
checks = Checks()


def check_missing_roots(c, site):
    """The leader has read them all, and the gateways for S3 and file systems report theirs too."""
    time.sleep(20)
    text = site.status_text()
    findings = [x for x in text.split('\n\n')[1:] if 'dfs journal rebuild' in x]
    c.equal('one finding for each kind of journal', sorted(re.findall(r"'(\w+)[/\d]*' cannot be opened", ''.join(findings))),
            sorted([DISK, 'fs', 's3']))
    c.equal('each has the same command', [[words[:3] for words in advice_in(x)] for x in findings], [[['journal', 'rebuild', '-force']]] * 3)


def rolled_back_with_the_master(c):
    """test_journal_dir_all_ssds.py does this with three nodes."""
    with written_site(o.dfs, 1) as (site, clients):
        snapshot = Snapshot(site, [site[0].ssd, site[0].mdir])
        clients.write(1)
        time.sleep(65)  # for checkpoints, which delete the roots that the snapshot knows
        clients.write(1)
        time.sleep(0.2)
        crash(site, clients)
        snapshot.roll_back()
        check_status(c, site.up(), 'was rolled back to an earlier state')
        check_missing_roots(c, site)
        check_steps_after_loss(c, site, clients)


def one_is_rolled_back_twice(c):
    with written_site(o.dfs, 3) as (site, clients):
        snapshot = Snapshot(site, [site[0].ssd])
        for _ in range(2):
            clients.write(1)
            time.sleep(0.2)
            site[0].kill()
            snapshot.roll_back()
            check_status(c, site.up(), 'was rolled back to an earlier state')
            site.wait_healthy()
        c.equal('nothing is missing, without a command', clients.missing(clients.written), [])


def only_a_closed_guest_has_lost_writes(c):
    """No gateway tries to open the disk, and the mount stays."""
    with written_site(o.dfs, 1) as (site, clients):
        gateway = clients.gateway.kill()
        site.end()
        empty_directory(site[0].ssd)
        site.up()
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


def a_mount_outlives_its_writes(c):
    with written_site(o.dfs, 1) as (site, clients):
        clients.gateway.end()
        site.stop()
        empty_directory(site[0].ssd)
        transcript = follow_status(site.up())
        c.ok('the advice leads to a healthy status', site.is_healthy(), [*transcript, site.status_text()])
        c.ok('the command says to mount again', 'mount it again' in ''.join(transcript), transcript)
        clients.write_file('new', b'later')
        c.equal('the mount writes', clients.read_file('new'), b'later')
        c.equal('and lacks the lost file', clients.read_file('n0'), None)


run_cases(checks, [rolled_back_with_the_master, one_is_rolled_back_twice, only_a_closed_guest_has_lost_writes, a_mount_outlives_its_writes])
checks.done()
