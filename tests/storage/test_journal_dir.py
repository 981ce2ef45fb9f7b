#!/usr/bin/env python3
"""-journalDir under a virtual disk, a bucket and a file system: SSDs that are full, slow, failed or replaced, full arrays, adding and
removing the option, policies, and an operator's mistakes.  test_journal_dir_all_ssds.py has the loss of all SSDs.
tier: slow
sim: yes"""
import json
import os
import pathlib
import shutil
import signal
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import advice_in
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.gateways.ssd_cases import check_all_after_crash, running, small_disks
from kit.gateways.ssd_operator import check_status
from kit.gateways.ssd_site import Clients, SsdSite, disk_fault, ssd_journals
from kit.nbd import BLOCK
from kit.node import empty_directory
from kit.system import run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
MIB = 1 << 20
PAUSE_MAX_S = 20


def fill(disk, free_bytes):
    filler = pathlib.Path(disk, 'filler')
    with filler.open('wb') as f:
        os.posix_fallocate(f.fileno(), 0, shutil.disk_usage(disk).free - free_bytes)
    return filler


def check_writes_go_on(c, clients, count=10):
    longest_s = 0
    for _ in range(count):
        began = time.monotonic()
        clients.write(1)
        longest_s = max(longest_s, time.monotonic() - began)
        time.sleep(1)
    c.ok(f'writes go on; a block, an object and a file took up to {longest_s:.1f} s', longest_s < PAUSE_MAX_S)


def restart(site, node):
    node.end()
    site.up()
    node.wait_serving()


# ---- faults ----

def full_ssds(c):
    with small_disks('40m') as new_ssd, running(o.dfs, new_ssd=new_ssd) as (site, clients):
        fillers = [fill(node.ssd, 11 * MIB) for node in site.nodes]
        least_bytes = 40 * MIB
        for i in range(60):
            clients.disk.write(MIB + i * 32 * BLOCK, os.urandom(32 * BLOCK))
            least_bytes = min(least_bytes, *(shutil.disk_usage(node.ssd).free for node in site.nodes))
        c.ok('a fifth of each SSD stays free', 7.9 * MIB < least_bytes < 9 * MIB, least_bytes)
        check_writes_go_on(c, clients)
        check_status(c, site, 'Small writes are slower')
        c.equal('the cluster does not count as full', set(site.ask_leader('/cluster/health')['Kinds']), {'journal_dir'})
        for filler in fillers:
            filler.unlink()
        site.wait_on_ssd()
        site.wait_healthy()
        check_all_after_crash(c, site, clients)


def faulty_ssds(c, fault, count, words):
    with running(o.dfs) as (site, clients):
        with disk_fault([node.ssd for node in site.nodes[:count]], fault):
            check_writes_go_on(c, clients, 20)
            check_status(c, site, words)
        check_all_after_crash(c, site, clients)


def a_slow_ssd_is_vacuumed_later(c):
    def vacuums(node):
        return node.log_text().count(f"vacuum of '{node.journal_dir}/dfs-log")

    def is_vacuuming(node):
        return json.loads(ask(node.volume, '/status')[2])['Vacuum']['Running']

    def write_until_vacuumed(node, times):
        wanted = vacuums(node) + times
        return eventually(lambda: clients.write(1) or time.sleep(1) or vacuums(node) >= wanted, 600)

    with running(o.dfs) as (site, clients):
        with disk_fault([site[0].ssd], 'slow'):
            site.wait('the finding', lambda: clients.write(1) or 'is slow' in site.status_text())
            site.wait('the end of an earlier vacuum', lambda: not is_vacuuming(site[0]))
            before = vacuums(site[0])
            c.ok('the other SSDs are vacuumed', write_until_vacuumed(site[1], 4))
            c.equal('the slow one is not', vacuums(site[0]), before)
        c.ok('until it is fast again', write_until_vacuumed(site[0], 1))


def a_slow_array_is_left_out(c):
    def journal_replicas():
        """The numbers of in-sync replicas of the volumes on the SSDs."""
        return {len(site.full(int(path.stem.rpartition('_')[2]))) for path in site[0].journal_dir.glob('*.dat')}

    with running(o.dfs) as (site, clients), disk_fault([site[2].data], 'slow'):
        def is_left_out():
            clients.write(1)
            return 'much slower than those of its peers' in site.status_text()
        c.ok('although its SSD is fast', eventually(is_left_out, 120), site.status_text())
        check_writes_go_on(c, clients)
        c.ok('it stays so', is_left_out())
        c.equal('the SSD stays in use', (journal_replicas(), ssd_journals(site)['fallback']), ({3}, 0))
        with disk_fault([site[2].ssd], 'slow'):
            c.ok('until that is slow too', eventually(lambda: is_left_out() and journal_replicas() == {2}, 120), site.status_text())


def full_arrays(c):
    with small_disks('100m') as new_array, running(o.dfs, new_array=new_array) as (site, _):
        c.equal('the SSDs add no capacity', site.ask_leader('/cluster/health')['Capacity']['TotalBytes'], 300 * MIB)
        c.ok('a client cannot ask for them', 'reserved' in site[0].assign('disk=dfs-journal').get('error', ''))
        c.ok('nor can a policy', site.run('collection', 'set', 'dfs-log', '-disk=dfs-journal')[0] != 0)
        for node in site.nodes:
            fill(node.data, 0)
        names = (f'c{i}' for i in range(1000))
        c.ok('new volumes are rejected', eventually(lambda: 'error' in site[0].assign(f'collection={next(names)}')))
        site.run('balance', '-apply')
        c.equal('nothing spills onto the SSDs', site.collections_on_ssds(), {'dfs-log'})


def one_ssd_is_lost(c):
    with running(o.dfs) as (site, clients):
        empty_directory(site[1].kill().ssd)
        site.up()
        check_writes_go_on(c, clients)
        site.wait_healthy()
        c.ok('the replica is rebuilt on the new SSD', list(site[1].journal_dir.glob('*.dat')))
        site.wait_on_ssd()
        check_all_after_crash(c, site, clients)


def faulty_at_the_start(c, fault):
    with running(o.dfs) as (site, clients):
        site[1].end()
        with disk_fault([site[1].ssd], fault):
            site.up()
            check_writes_go_on(c, clients)
            check_status(c, site, 'runs without its -journalDir')
            c.ok('the replica is rebuilt on the array', eventually(lambda: not site.not_converged()), site.not_converged())
        restart(site, site[1])
        site.wait_healthy()
        check_writes_go_on(c, clients)
        site.wait_on_ssd()
        check_all_after_crash(c, site, clients)


# ---- administration ----

def added_and_removed(c, count):
    with running(o.dfs, count=count, with_option=False) as (site, clients):
        for node in site.nodes:
            node.journal_dir.mkdir()
            site.configure(node, True)
            node.p.send_signal(signal.SIGHUP)
            check_writes_go_on(c, clients, 3)
            site.wait_healthy()
        site.wait_on_ssd()
        for node in site.nodes:
            clients.write()
            site.must('disk', 'drain', node.volume, node.journal_dir)
            site.configure(node, False)
            node.p.send_signal(signal.SIGHUP)
            site.wait('the release', lambda node=node: len(node.low_directories()) == 1)
            check_writes_go_on(c, clients, 3)
            empty_directory(node.ssd)
            site.wait_healthy()
        c.equal('no journal asks for the SSDs', ssd_journals(site), {'active': 0, 'fallback': 0})
        check_all_after_crash(c, site, clients)


def removed_without_a_drain(c):
    with running(o.dfs) as (site, clients):
        for node in site.nodes:
            site.configure(node, False)
            restart(site, node)
            clients.write()
            site.wait_healthy()
        check_all_after_crash(c, site, clients)


def a_policy_wins(c):
    with running(o.dfs) as (site, clients):
        site.must('collection', 'set', 'dfs-log', '-disk=hdd')
        c.ok('the SSDs are emptied', eventually(lambda: not site.collections_on_ssds() and ssd_journals(site)['active'] == 0))
        clients.write()
        site.must('collection', 'set', 'dfs-log', '-disk=none')
        site.wait_on_ssd()
        check_all_after_crash(c, site, clients)


def roots_on_ssds_by_policy(c):
    with SsdSite(o.dfs, 1, with_option=False).begin() as site:
        site.move_roots_to_ssd()
        check_status(c, site, 'has their roots')
        for words in advice_in(site.status_text()):
            site.must(*words)
        c.ok('the advice ends the finding', eventually(lambda: 'has their roots' not in site.status_text()))


# ---- mistakes of an operator ----

def swap_two(site):
    site[0].journal_dir, site[1].journal_dir = site[1].journal_dir, site[0].journal_dir


def move_into_data(site):
    for node in site.nodes:
        node.journal_dir = pathlib.Path(shutil.move(node.journal_dir, node.data))


def link_to_data(site):
    shutil.rmtree(site[0].journal_dir)
    site[0].journal_dir.symlink_to(site[0].data)


def make_read_only(site):
    site[0].journal_dir.chmod(0o555)


# {name: (the change, what the status says afterwards)}
CHANGES = {'swapped': (swap_two, 'All data has 3'), 'inside -dir': (move_into_data, 'All data has 3'),
           'equal to -dir': (link_to_data, 'are the same directory'), 'read-only': (make_read_only, 'write permission')}


def changed_after_a_crash(c, name):
    change, words = CHANGES[name]
    with running(o.dfs) as (site, clients):
        clients.close()
        site.stop()
        change(site)
        for node in site.nodes:
            site.configure(node, True)
        with Clients(site.up()) as successors:
            successors.written = clients.written
            check_writes_go_on(c, successors, 3)
            check_status(c, site, words)
            check_all_after_crash(c, site, successors)


def put_back_with_old_contents(c):
    with running(o.dfs) as (site, clients):
        site.configure(site[0], False)
        restart(site, site[0])
        clients.write()
        site.wait_healthy()
        site.configure(site[0], True)
        check_all_after_crash(c, site, clients)
        site.wait_healthy()


def replaced_with_an_old_copy(c, index):
    with running(o.dfs) as (site, clients):
        copy = shutil.copytree(site[index].journal_dir, pathlib.Path(temp_dir(), 'copy'))
        clients.write()
        site[index].journal_dir = copy
        site.configure(site[index], True)
        check_all_after_crash(c, site, clients)
        site.wait_healthy()


def reload_without_the_ssd(c):
    unusable = pathlib.Path(temp_dir(), 'loop')
    unusable.symlink_to(unusable)
    with ReplicaCluster(o.dfs, servers=1, server_options=[f'-journalDir={unusable}']) as s:
        node = s.volume_nodes[0]
        node.use_disks({node.data: 'hdd'})
        s.up()
        status, text = run([o.dfs, 'config', 'check', 'volume', f'-dir={node.data}', f'-journalDir={unusable}'])
        c.ok('the check before a reload passes', status == 0 and 'would start without' in text, text)
        node.use_disks({node.data: 'hdd', temp_dir(): 'hdd'})
        node.p.send_signal(signal.SIGHUP)
        c.ok('a data directory is added', eventually(lambda: len(node.low_directories()) == 2), node.last_log_text())
        time.sleep(PAUSE_MAX_S)
        c.ok('the finding stays', 'journal_dir' in s.ask_leader('/cluster/health')['Kinds'])


def invalid_options(c):
    for option, words in ('-journalDir=a', 'both'), ('-journalDir=b,c', 'one directory'), ('-disk=dfs-journal', 'reserved'):
        status, text = run([o.dfs, 'config', 'check', 'volume', '-dir=a', option])
        c.ok(option, status != 0 and words in text, text)


run_cases(checks, [
    invalid_options, full_ssds, full_arrays, one_ssd_is_lost, (faulty_at_the_start, 'dead'), (faulty_at_the_start, 'hanging'),
    (faulty_ssds, 'slow', 1, 'is slow'), (faulty_ssds, 'hanging', 1, 'Check the disk'), (faulty_ssds, 'hanging', 3, 'Check the disk'),
    (faulty_ssds, 'dead', 1, 'Check the disk'), (faulty_ssds, 'dead', 3, 'Check the disk'),
    (added_and_removed, 3), (added_and_removed, 1), removed_without_a_drain, a_policy_wins, roots_on_ssds_by_policy,
    a_slow_ssd_is_vacuumed_later, a_slow_array_is_left_out, reload_without_the_ssd, put_back_with_old_contents,
    *((replaced_with_an_old_copy, index) for index in range(3)),
    *((changed_after_a_crash, name) for name in CHANGES)])
checks.done()
