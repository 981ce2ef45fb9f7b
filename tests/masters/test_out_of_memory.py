#!/usr/bin/env python3
"""A master whose Raft log has run out of memory reloads it, and takes part again without a restart.
sim: yes"""
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.checks import Checks, arguments, run_cases
from kit.cluster import Cluster
from kit.dat import key_of
from kit.system import preload

FAULT_S, RETURN_S = 6, 15


def the_master_returns(c, leads):
    with Cluster(o.dfs, env={'LD_PRELOAD': preload('no_memory')}) as s:
        s.add_server()
        s.add_server()
        s.up()
        victim = s.leader() if leads else s.followers()[0]
        fids = [s.put(b'before', '001')]
        members = sorted(m['Id'] for m in victim.group()['Members'])
        with simulation.no_memory(victim.pid):
            time.sleep(FAULT_S)
            grow = '/vol/grow?count=1&replication=001&collection=meanwhile'
            s.wait('a volume', lambda: s.leader(s.others(victim)).get(grow).get('count'))
            time.sleep(1)
        s.wait('its return', lambda: victim.group().get('Role') == 'follower', RETURN_S)
        s.settled()
        c.ok('it had halted', 'out of memory for the Raft log' in victim.log_text())
        c.equal('it is the same member', sorted(m['Id'] for m in victim.group()['Members']), members)
        volumes = set(s.sets())
        s.wait('it to lead', lambda: s.command('transfer', victim.master) and s.leader_now() is victim)
        c.ok('it has the sets from before and during the fault', len(volumes) > 1 and set(s.sets()) == volumes, volumes)
        fids.append(s.put(b'after', '001'))
        c.ok('ids go on rising', key_of(fids[0]) < key_of(fids[1]), fids)


o = arguments(__doc__)
checks = Checks()
pace.economize()
run_cases(checks, [(the_master_returns, False), (the_master_returns, True)])
checks.done()
