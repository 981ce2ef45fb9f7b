#!/usr/bin/env python3
"""An orderly stop moves the writes in -journalDir to the data directories, or says that it could not.
tier: slow
sim: yes"""
import os
import sys
import time
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.gateways.ssd_site import DISK, Clients, SsdSite, content_of, ssd_journals
from kit.nbd import BLOCK, Gateway
from kit.node import empty_directory
from kit.security.deployment import secured
from kit.system import run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
WARNING = 'may be only in -journalDir'
RETURN_MAX_S = 4
LOOPBACK = types.SimpleNamespace(NET='127.0.0.', hosts=0)


def warned(nodes):
    return [node.name for node in nodes if WARNING in node.last_log_text()]


def at_once(site):
    site.end()


def leader_first(site):
    leader = site.leader()
    for node in leader, *site.others(leader):
        node.end()


def overlapping_with_the_leader_last(site):
    leader = site.leader()
    for node in *site.others(leader), leader:
        node.p.terminate()
        time.sleep(0.5)
    for node in site.nodes:
        node.p.wait()
        node.end()


def a_follower_and_then_a_power_failure(site):
    site.others(site.leader())[0].end()
    site.stop()


def the_leader_and_then_a_power_failure(site):
    """Its partitions have time to be taken over."""
    site.leader().end()
    time.sleep(1)
    site.stop()


STOPS = {stop.__name__: stop for stop in (at_once, leader_first, overlapping_with_the_leader_last, a_follower_and_then_a_power_failure,
                                          the_leader_and_then_a_power_failure)}


def the_ssds_are_replaced_after_a_stop(c, how):
    """The NBD gateway and the mount are still running when the nodes stop."""
    with SsdSite(o.dfs).begin() as site:
        with Clients(site) as clients:
            site.wait_on_ssd()
            clients.write(2)
            STOPS[how](site)
        c.equal('no node warns', warned(site.nodes), [])
        for node in site.nodes:
            empty_directory(node.ssd)
        with Clients(site.up()) as successors:
            c.equal('nothing is missing', successors.missing(clients.written), [])
        c.ok('the status becomes healthy without a step', eventually(site.is_healthy), site.status_text())


def check_block_without_ssds(c, site):
    c.equal('no node warns', warned(site.nodes), [])
    for node in site.nodes:
        empty_directory(node.ssd)
    with Gateway(o.dfs, site.up().masters).start() as gateway, gateway.attach(DISK) as disk:
        c.ok('the block is there', disk.read(0, BLOCK) == content_of(0))


def a_journal_is_opened_under_the_next_leader(c):
    """Its holder has not heard the request of the leader that has stopped.  The times are those of the simulation."""
    with SsdSite(o.dfs).begin() as site:
        site.wait('the SSDs', lambda: ssd_journals(site).get('active') == 3)
        site.leader().end()
        with Gateway(o.dfs, site.masters).start() as gateway, gateway.attach(DISK) as disk:
            time.sleep(1)
            disk.write(0, content_of(0))
            site.stop()
        check_block_without_ssds(c, site)


def with_keys_and_tls(c):
    """A follower forwards the request, and the leader reads the roots."""
    with secured(o.dfs, LOOPBACK), SsdSite(o.dfs).begin() as site:
        with Gateway(o.dfs, site.masters).start() as gateway, gateway.attach(DISK) as disk:
            site.wait_on_ssd()
            disk.write(0, content_of(0))
            site.others(site.leader())[0].end()
            site.stop()
        check_block_without_ssds(c, site)


def journals_return_after_a_restart(c, role):
    """The node has a new array.  The times are those of the simulation."""
    with SsdSite(o.dfs).begin() as site, Clients(site) as clients:
        site.wait_on_ssd()
        leader = site.leader()
        node = leader if role == 'leader' else site.others(leader)[0]
        node.end()
        empty_directory(node.data)
        began = time.monotonic()
        site.up().wait_on_ssd()
        took_s = time.monotonic() - began
        c.ok(f'the start ends the pause, after {took_s:.1f} s', took_s < RETURN_MAX_S)
        clients.write(1)
        c.equal('the writes of all interfaces go on', clients.missing(1), [])


def a_reconnection_does_not_end_the_pause(c):
    """The stop of the master begins the pause.  The volume server keeps running, and registers again."""
    with ReplicaCluster(o.dfs, servers=1, server_options=[f'-journalDir={temp_dir()}']).up() as s:
        run([o.dfs, 'nbd', 'create', f'-master={s.masters}', '-size=1m', DISK])
        with Gateway(o.dfs, s.masters).start() as gateway, gateway.attach(DISK):
            s.wait('the SSD', lambda: ssd_journals(s)['active'] == 1)
            s[0].end()
            began = time.monotonic()
            s.up().wait('the return to the SSD', lambda: ssd_journals(s).get('active') == 1)
            took_s = time.monotonic() - began
            c.ok(f'the pause lasts for its full time, {took_s:.1f} s', took_s > RETURN_MAX_S)


def separate_daemons_with_the_master_first(c):
    ssd = temp_dir()
    with ReplicaCluster(o.dfs, servers=1, server_options=[f'-journalDir={ssd}']).up() as s:
        run([o.dfs, 'nbd', 'create', f'-master={s.masters}', '-size=1m', DISK])
        with Gateway(o.dfs, s.masters).start() as gateway, gateway.attach(DISK) as disk:
            s.wait('the SSD', lambda: ssd_journals(s)['active'] == 1)
            disk.write(0, content_of(0))
            s[0].end()
            s.volume_nodes[0].end()
        c.equal('no daemon warns', warned(s.everybody()), [])
        empty_directory(ssd)
        with Gateway(o.dfs, s.up().masters).start() as gateway, gateway.attach(DISK) as disk:
            c.ok('the block is there', disk.read(0, BLOCK) == content_of(0))


def without_a_majority(c):
    with SsdSite(o.dfs).begin() as site, Clients(site) as clients:
        site.wait_on_ssd()
        clients.gateway.end()
        clients.gateway.start('-stopTimeout=1')
        clients.disk = clients.enter_context(clients.gateway.attach(DISK))
        site.wait_on_ssd()
        clients.write(1)
        site[1].kill()
        site[2].kill()
        c.equal('the last node exits with 0', site[0].end(), 0)
        c.equal('but warns', warned(site.nodes), [site[0].name])
        c.ok('and does not say that it has stopped cleanly', 'stopped cleanly' not in site[0].last_log_text())
        clients.gateway.end()
        c.ok('so does a gateway', "'vm' is stopped without a checkpoint" in clients.gateway.last_log_text())


def after_the_crash_of_a_gateway(c):
    with SsdSite(o.dfs, 1).begin() as site:
        with Clients(site) as clients:
            site.wait_on_ssd()
            clients.write(1)
        site[0].end()
        log = site[0].last_log_text()
        c.ok('the node names the disk', WARNING in log and "'vm'" in log.partition(WARNING)[2], log[-500:])


run_cases(checks, [
    *((the_ssds_are_replaced_after_a_stop, how) for how in STOPS), a_journal_is_opened_under_the_next_leader,
    with_keys_and_tls, (journals_return_after_a_restart, 'follower'), (journals_return_after_a_restart, 'leader'),
    a_reconnection_does_not_end_the_pause, separate_daemons_with_the_master_first, without_a_majority, after_the_crash_of_a_gateway])
checks.done()
