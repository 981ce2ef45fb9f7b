#!/usr/bin/env python3
"""What a virtual disk, a bucket, a file system and its deferred writes keep when the -journalDir of every node is lost, rolled back,
unmounted or read-only, and when a backup is restored without them.
tier: slow
sim: yes"""
import contextlib
import json
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import advice_in, new_backup_path
from kit.checks import Checks, arguments, run_cases
from kit.dat import volume_of
from kit.fs.faults import test_program
from kit.gateways.ssd_cases import check_all_after_crash, running, small_disks
from kit.gateways.ssd_operator import Snapshot, check_status
from kit.gateways.ssd_site import FILE_SYSTEM, Clients, SsdSite, disk_fault
from kit.node import empty_directory
from kit.system import run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
MIB = 1 << 20
LOSS_MAX_S = 65
DEFERRED_BYTES = 40000


# ---- lost ----

def follow_advice(site):
    """Runs the commands that the status suggests until it is healthy."""
    for _ in range(8):
        time.sleep(7)
        status, text = site.run('status')
        if status == 0:
            break
        for words in map(list, dict.fromkeys(map(tuple, advice_in(text)))):  # several findings may give the same command
            words += ['-now'] * ('rebuild' in words)  # all gateways have restarted
            began = time.monotonic()
            status = site.run(*words)[0]
            print(f'# dfs {" ".join(words)}: exit status {status} after {time.monotonic() - began:.0f} s')


def all_ssds_are_lost(c, count, with_masters, how='emptied'):
    with running(o.dfs, count=count) as (site, clients):
        paths = [node.ssd for node in site.nodes] + [node.mdir for node in site.nodes] * with_masters
        snapshot = Snapshot(site, paths) if how == 'rolled back' else None
        times = [time.monotonic()] * clients.written
        for _ in range(16):
            time.sleep(5)
            clients.write(1)
            times.append(time.monotonic())
        clients.close()
        site.stop()
        for node in site.nodes:
            empty_directory(node.ssd)
            if with_masters:
                empty_directory(node.mdir, keep='dfs.key')
        if snapshot:
            snapshot.roll_back()
        follow_advice(site.up())
        if not c.ok('the advice leads to a healthy status', site.is_healthy(), site.status_text()):
            return
        with Clients(site) as successors:
            ages_s = [times[-1] - times[number] for _, number in successors.missing(clients.written)]
            c.ok('only writes of the last minute are lost', 0 < max(ages_s) < LOSS_MAX_S, ages_s)
            site.wait_on_ssd()
            c.ok('-all leaves intact journals alone', 'No disk or partition' in site.must('journal', 'accept', '-all', '-force'))
            successors.write(clients.written)
            c.equal('they can be repeated', successors.missing(clients.written), [])
        for service in 's3', 'fs':
            site.run(service, 'check', '-repair')  # deletes the content of lost writes
        for service in 'journal', 's3', 'fs':
            status, text = site.run(service, 'check')
            c.ok(f'dfs {service} check passes', status == 0, text)


def all_ssds_die_while_serving(c):
    """The holders still have the records in memory."""
    with running(o.dfs) as (site, clients), disk_fault([node.ssd for node in site.nodes], 'dead'):
        clients.write()
        time.sleep(LOSS_MAX_S)
        clients.close()
        site.stop()
        with Clients(site.up()) as successors:
            c.equal('nothing is missing a minute later', successors.missing(clients.written), [])


def accept_while_a_server_is_down(c):
    with running(o.dfs) as (site, _):
        site[2].kill()
        check_status(c, site, f'{site[2].volume} is down')
        status, text = site.run('journal', 'accept', '-all', '-force')
        c.ok('-all is rejected', status == 1 and 'down or starting' in text, text)


# ---- backups ----

def check_whose_protection_counts(c, node):
    """The node has no key yet, and its journal directory has been protected by the original cluster's."""
    def check(data):
        return run([o.dfs, 'config', 'check', 'volume', f'-dir={data}', f'-journalDir={node.journal_dir}'])
    status, text = check(node.data)
    c.ok('an SSD that is left out needs no key', status == 0 and 'another cluster' in text and 'has been protected' not in text, text)
    text = check(temp_dir())[1]
    c.ok('beside an empty array it would be served, and does', 'has been protected' in text, text)


def restored(c, target):
    """The backup has a second recovery point, and each follows its writes at once."""
    backup = new_backup_path()
    with running(o.dfs, count=1 if target == 'beside its old SSD' else 3) as (site, clients):
        site.must('backup', backup, '-keep=1d')
        clients.write()
        site.must('backup', backup, '-keep=1d')
        saved = clients.written
        clients.write(1)
    with SsdSite(o.dfs, 1, with_option=target != 'without an SSD') if target != 'with new SSDs' else SsdSite(o.dfs) as new:
        if target == 'beside its old SSD':
            new[0].ssd, new[0].journal_dir = site[0].ssd, site[0].journal_dir
            new.configure(new[0], True)
        status, text = new.restore(backup)
        c.ok('the restore succeeds', status == 0, text)
        c.equal('its test command starts the gateways', advice_in(text)[-1][-2:], ['-s3', '-fs'])
        if target == 'beside its old SSD':
            check_whose_protection_counts(c, new[0])
        with Clients(new.up()) as successors:
            c.equal('it has exactly the writes before the backup', [number for _, number in successors.missing(saved + 1)], [saved] * 3)
            successors.write()
            if target == 'with new SSDs':
                new.wait_on_ssd()
            if target == 'beside its old SSD':
                check_status(c, new, 'must be emptied')
                c.ok("the status does not ask for the original's array", site[0].data not in new.status_text(), new.status_text())


# ---- deferred writes ----

def deferred_content(number):
    return random.Random(number).randbytes(DEFERRED_BYTES)


def queued_bytes(site):
    return json.loads(site.must('fs', 'info', FILE_SYSTEM, '-json'))['DeferredBytes']


def without_drain(site):
    for node in site.nodes:
        node.dfs = test_program(o.dfs, 'mistaken')
        node.env = {**(node.env or {}), 'MISTAKE': 'no_drain'}
    return site


def check_deferred_files(c, site, count):
    """The first `count` files are in the queue.  They must be whole there, and after a drain."""
    def differing():
        with Clients(site) as clients:
            return [n for n in range(count) if clients.read_file(f'd{n}') != deferred_content(n)]
    c.equal('the files are whole in the queue', differing(), [])
    c.ok('which still has them', queued_bytes(site) >= count * DEFERRED_BYTES)
    site.stop()
    for node in site.nodes:
        node.dfs = o.dfs
    site.up().wait('the drain', lambda: queued_bytes(site) == 0)
    c.equal('and after the drain', differing(), [])
    status, text = site.run('fs', 'check')
    c.ok('dfs fs check passes', status == 0, text)


def undrained_writes_lose_all_ssds(c, nodes):
    count, pause_s = 9, 10
    with without_drain(SsdSite(o.dfs, nodes)).begin() as site:
        with Clients(site) as clients:
            site.wait_on_ssd()
            for number in range(count):
                time.sleep(pause_s)
                clients.write_file(f'd{number}', deferred_content(number))
            c.equal('all are deferred', queued_bytes(site), count * DEFERRED_BYTES)
        site.stop()
        for node in site.nodes:
            empty_directory(node.ssd)
            empty_directory(node.mdir, keep='dfs.key')
        follow_advice(site.up())
        kept = queued_bytes(site) // DEFERRED_BYTES
        c.ok('only writes of the last minute are lost', 0 <= (count - 1 - kept) * pause_s < LOSS_MAX_S, kept)
        check_deferred_files(c, site, kept)


def write_deferred(site, clients, number):
    """A holder notices only once a second that its journal uses the SSDs, also after a handover.  Until then, writes go to needles."""
    def is_deferred():
        clients.write_file(f'd{number}', deferred_content(number))
        return queued_bytes(site) == (number + 1) * DEFERRED_BYTES
    site.wait('a deferred write', is_deferred)


def undrained_writes_are_restored(c):
    backup, count = new_backup_path(), 2
    with without_drain(SsdSite(o.dfs)).begin() as site, Clients(site) as clients:
        site.wait_on_ssd()
        for number in range(count):
            write_deferred(site, clients, number)
            site.must('backup', backup, '-keep=1d')
    with without_drain(SsdSite(o.dfs, 1, with_option=False)) as new:
        status, text = new.restore(backup)
        c.ok('the restore succeeds', status == 0, text)
        check_deferred_files(c, new.up(), count)


# ---- unmounted or read-only ----

def check_rejected(c, site, *words):
    status, text = site.run(*words)
    c.ok(f'{" ".join(words)} is rejected', status == 1 and 'out of service' in text, text)


def check_nothing_is_given_up(c, site):
    text = site.status_text()
    c.ok('no advice gives up writes', 'journal accept' not in text and 'volume accept' not in text, text)
    for words in ('accept', '-all'), ('accept', 's3/0'), ('rebuild', '-now'):
        check_rejected(c, site, 'journal', *words, '-force')


@contextlib.contextmanager
def unmounted(mount_point):
    elsewhere = temp_dir()

    def move(source, target):
        subprocess.run(['mount', '--bind', source, target], check=True)
        subprocess.run(['umount', '-l', source], check=True)
    move(mount_point, elsewhere)
    try:
        yield
    finally:
        move(elsewhere, mount_point)


def all_unmounted_after_a_crash(c, count):
    """/etc/fstab does not list them."""
    with small_disks('100m') as new_ssd, running(o.dfs, count=count, new_ssd=new_ssd) as (site, clients):
        clients.close()
        site.stop()
        volume = min(site[0].journal_dir.glob('*.dat')).stem.rpartition('_')[2]
        with contextlib.ExitStack() as stack:
            for node in site.nodes:
                stack.enter_context(unmounted(node.ssd))
            check_status(c, site.up(), 'its disk is not mounted')
            time.sleep(LOSS_MAX_S)
            check_nothing_is_given_up(c, site)
            if count > 1:  # one server has no replica sets
                check_rejected(c, site, 'volume', 'accept', volume, 'none')
            c.equal('the mount points stay empty', [name for node in site.nodes for name in os.listdir(node.ssd)], [])
            site.stop()
        check_all_after_crash(c, site, clients)


def unmounted_while_another_volume_is_lost(c):
    with small_disks('100m') as new_ssd, running(o.dfs, new_ssd=new_ssd) as (site, clients):
        volume = volume_of(site.put(b'content', query='collection=lost'))
        clients.close()
        site.stop()
        with contextlib.ExitStack() as stack:
            for node in site.nodes:
                stack.enter_context(unmounted(node.ssd))
                for path in pathlib.Path(node.data).glob(f'lost_{volume}.*'):
                    path.unlink()
            check_status(c, site.up(), f'dfs volume accept {volume} none')
            text = site.status_text()
            c.ok('the log volumes share other advice', text.count('volume accept') == text.count('so fix that first') == 1, text)
            site.must('volume', 'accept', str(volume), 'none')
            site.stop()


def unmounted_on_purpose(c):
    with small_disks('100m') as new_ssd, SsdSite(o.dfs, 1, with_option=False, new_ssd=new_ssd).up() as site:
        node = site[0]
        node.journal_dir.mkdir()
        site.configure(node, True)
        node.p.send_signal(signal.SIGHUP)
        record = pathlib.Path(node.data, 'dfs.journal-mount')
        c.ok('a reload records the mount point', eventually(record.exists))
        node.end()
        with unmounted(node.ssd):
            check_status(c, site.up(), f'delete {record.name}')
            record.unlink()
            node.end()
            site.up()
            c.equal('the directory is used after that', len(node.low_directories()), 2)
            site.stop()


@contextlib.contextmanager
def stopped_with_a_mount_record():
    with small_disks('100m') as new_ssd, SsdSite(o.dfs, 1, new_ssd=new_ssd).up() as site:
        site[0].end()
        yield site, site[0], pathlib.Path(site[0].data, 'dfs.journal-mount')


def count_directories_of_a_start(site):
    count = len(site.up()[0].low_directories())
    site[0].end()
    return count


def unmounted_and_respelled(c):
    with stopped_with_a_mount_record() as (site, node, record), unmounted(node.ssd):
        link, dangling = pathlib.Path(temp_dir(), 'link'), pathlib.Path(temp_dir(), 'dangling')
        link.symlink_to(node.ssd)
        dangling.symlink_to(node.journal_dir)
        relative = os.path.relpath(node.journal_dir, node.directory)
        for spelling in f'{node.journal_dir}/', f'./{relative}', link / 'journal', link, dangling:
            node.journal_dir = spelling
            site.configure(node, True)
            c.equal(f'a start does not use {spelling}', count_directories_of_a_start(site), 1)
        site.up()
        node.journal_dir = node.ssd
        site.configure(node, True)
        node.p.send_signal(signal.SIGHUP)
        c.ok('nor does a reload', eventually(lambda: 'cannot use -journalDir' in node.last_log_text()), node.last_log_text())
        node.end()
        c.ok('the record stays, and the mount point is empty', record.exists() and not os.listdir(node.ssd))
        node.journal_dir = temp_dir()
        site.configure(node, True)
        c.equal('a directory elsewhere is used', count_directories_of_a_start(site), 2)


def unmounted_with_a_damaged_record(c):
    with stopped_with_a_mount_record() as (site, node, record):
        intact, inode = record.read_bytes(), record.stat().st_ino
        site.up()
        node.end()
        c.equal('a start does not rewrite an unchanged record', record.stat().st_ino, inode)
        with unmounted(node.ssd):
            for name, content in ('empty', b''), ('truncated', intact[:-1]), ('zeroed', bytes(len(intact))), ('too large', bytes(MIB)):
                record.write_bytes(content)
                c.equal(f'the mount point is not used if the record is {name}', count_directories_of_a_start(site), 1)
        c.equal('the mounted SSD is used', count_directories_of_a_start(site), 2)
        c.equal('and the record is repaired', record.read_bytes(), intact)
        record.write_bytes(intact[:-2] + bytes([intact[-2] ^ 2]) + b'\0')
        c.equal('it is also used after a flipped bit in its mount point', count_directories_of_a_start(site), 2)


def unmounted_and_given_up(c):
    with small_disks('100m') as new_ssd, running(o.dfs, count=1, new_ssd=new_ssd) as (site, clients):
        clients.close()
        site.stop()
        with unmounted(site[0].ssd):
            check_status(c, site.up(), 'remove the option')
            site.configure(site[0], False)
            site[0].end()
            follow_advice(site.up())
            c.ok('without the option, the advice leads to a healthy status', site.is_healthy(), site.status_text())
            site.stop()


def all_read_only_after_a_crash(c, remedy):
    """No replica can confirm where a journal ends, so the takeovers wait for the operator."""
    with running(o.dfs) as (site, clients):
        clients.close()
        site.stop()
        for node in site.nodes:
            node.journal_dir.chmod(0o555)
        check_status(c, site.up(), 'write permission')
        check_status(c, site, 'set -journalDir to the copy')
        check_nothing_is_given_up(c, site)
        site.stop()
        for node in site.nodes:
            if remedy == 'copy':
                node.journal_dir = shutil.copytree(node.journal_dir, pathlib.Path(temp_dir(), 'copy'))
                site.configure(node, True)
            node.journal_dir.chmod(0o755)
        check_all_after_crash(c, site, clients)


run_cases(checks, [
    (all_ssds_are_lost, 3, False), (all_ssds_are_lost, 3, True), (all_ssds_are_lost, 1, False), (all_ssds_are_lost, 1, True),
    (all_ssds_are_lost, 3, False, 'rolled back'), (all_ssds_are_lost, 3, True, 'rolled back'),
    all_ssds_die_while_serving, accept_while_a_server_is_down,
    (restored, 'with new SSDs'), (restored, 'without an SSD'), (restored, 'beside its old SSD'),
    (undrained_writes_lose_all_ssds, 1), (undrained_writes_lose_all_ssds, 3), undrained_writes_are_restored,
    (all_unmounted_after_a_crash, 1), (all_unmounted_after_a_crash, 3), unmounted_on_purpose,
    unmounted_and_respelled, unmounted_with_a_damaged_record, unmounted_and_given_up, unmounted_while_another_volume_is_lost,
    (all_read_only_after_a_crash, 'chmod'), (all_read_only_after_a_crash, 'copy')])
checks.done()
