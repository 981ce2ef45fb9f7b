#!/usr/bin/env python3
"""What comparing, mending and filling cost, each figure beside its target.  It takes a minute and 2 GB of disk; ONLY in the
environment chooses."""
import re
import time

import beside  # noqa: F401
from kit import Client, metric
from rig import Checks, arguments

from cluster.nodes import side_by_side
from copies.planted import COOKIE, plant
from copies.store import Store

o = arguments(__doc__)
checks = Checks()
MB = 1 << 20


def store(*options, servers=2, delay='1h'):
    return Store(o.dfs, servers=servers, master_options=[f'-repairDelay={delay}', '-volumeSizeLimitMB=1000'],
                 server_options=['-scrubDays=0', '-max=2000', *options])


def agreed(s, volumes):
    s.wait('agreed cuts', lambda: all(sum(x['AgreedNs'] != '0' for x in v.sets().values()) == volumes for v in s.volume_nodes[:2]), 120)


def counted(s, what):
    return sum(metric(v.volume, f'dfs_volume_mend_{what}_total') for v in s.servers())


def members(s, count):
    s.wait(f'{count} members', lambda: time.sleep(0.1) or all(len(x['Full']) == count for x in s.sets().values()))


def seconds_to_return(s, server):
    server.start()
    members(s, 2)
    return time.monotonic() - server.started


def logged_s(s, pattern):
    return int(s.wait(pattern, lambda: re.search(pattern + r'.* in (\d+) ms', ''.join(v.log_text() for v in s.servers())), 120)[1]) / 1000


def figure(c, what, value, least=0, most=float('inf')):
    print(f'{c.name}: {what} {value:.2f} (target {f">= {least}" if least else f"<= {most}"})', flush=True)
    c.ok(what, least <= value <= most)


def a_thousand_unchanged_volumes(c):
    with store() as s:
        for volume_id in range(1, 1001):
            plant(s.volume_nodes, volume_id, 10, 100)
        agreed(s.up(), 1000)
        s.volume_nodes[1].end()
        members(s, 1)
        figure(c, 'seconds from its start', seconds_to_return(s, s.volume_nodes[1]), most=5)
        figure(c, 'versions copied', counted(s, 'versions'), most=0)


def ten_thousand_missed_deletes(c):
    with store('-durability=none') as s:
        plant(s.volume_nodes, 1, 200000, 100)
        agreed(s.up(), 1)
        s.volume_nodes[1].end()
        members(s, 1)
        client = Client(s.volume_nodes[0].volume)
        c.equal('deleted', {client('DELETE', f'/1,{key:06x}{COOKIE:08x}')[0] for key in range(1, 200001, 20)}, {202})
        before = counted(s, 'read_bytes')
        figure(c, 'seconds from its start', seconds_to_return(s, s.volume_nodes[1]), most=10)
        figure(c, 'bytes read for each byte of tombstones', (counted(s, 'read_bytes') - before) / (10000 * 32), most=3)


def one_among_ten_million(c):
    with store() as s:
        record_bytes = plant(s.volume_nodes, 1, 10**7, 6)
        with open(s.volume_nodes[0].dats()[1], 'r+b') as dat:
            dat.seek(8 + 5 * 10**6 * record_bytes - 2)  # the last byte of a time
            dat.write(b'\xff')
        figure(c, 'seconds', logged_s(s.up(), 'differed from the copy'), most=1)
        figure(c, 'MB sent', counted(s, 'sent_bytes') / MB, most=4)
        c.equal('versions copied', counted(s, 'versions'), 1)


def a_copy_made_again(c, size):
    with store('-backgroundMBps=50', servers=3, delay='1s') as s:
        count = 200 * MB // size
        total = count * plant(s.volume_nodes, 1, count, size)
        agreed(s.up(), 1)
        s.volume_nodes[1].end()
        figure(c, 'part of the allowed rate', total / logged_s(s, 'is filled from') / (50 * MB), least=0.8)


side_by_side(checks, [a_thousand_unchanged_volumes, ten_thousand_missed_deletes, one_among_ten_million, (a_copy_made_again, 1024),
                      (a_copy_made_again, 200000)], at_once=1)
checks.done()
