#!/usr/bin/env python3
"""Tests the web UI of master and volume server in Chromium: healthy, with a server down, a full disk and a thousand volumes; by keyboard,
without scripts, on a phone, dark and light; and its history.  PICTURES=DIRECTORY keeps a screenshot of each state.
scale: full
tier: gate"""
import concurrent.futures
import contextlib
import os
import pathlib
import random
import re
import struct
import sys
import urllib.parse

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.browser import Browser
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.system import ROOT, preload, small_disk, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
MARKUP = '''<i x='"&amp;>'''
IDS, SEARCH = '#volumes td:first-child', '#volumes [type=search]'


def visit(addr, scripts=True, **choices):
    return b.open(f'http://{addr}/ui/index.html?{urllib.parse.urlencode(choices)}', scripts)


def source(addr, query=''):
    return ask(addr, '/ui/index.html?' + query)[2].decode(errors='replace')


def expect(c, selector, *words):
    c.ok(f'{selector} shows {words}', b.shows(selector, *words), b.text(selector))


def healthy_then_a_server_down(c):
    with ReplicaCluster(o.dfs, 1, 2, ['-repairDelay=1h']).up() as s:
        victim = s.servers()[0]
        s.put_many(5, random.Random(81))
        sole = dat.volume_of(s.put(b'x', '000', f'dataNode={victim.volume}'))
        s.converge().wait('its verdict', lambda: 'All is well' in (page := source(s[0].master)) and '6 blobs, 5 have 2 verified' in page)
        visit(s[0].master)
        expect(c, 'main > :first-child', 'All is well', '5 have 2 verified replicas')
        expect(c, '#capacity', 'are free')
        b.look(c, 'healthy')
        b.tab_to(link := f'#servers a[href*="{victim.volume}"]')
        victim.kill()
        expect(c, '#health', 'Some data cannot be read', f'{victim.volume} is down', 'since 20', 'Start it again')
        expect(c, '#servers tbody tr:first-child', victim.volume, 'down')
        expect(c, '#volumes tbody tr:first-child', f'{sole}\tno replica online', victim.volume)
        expect(c, '#volumes .risk', 'under-replicated')
        expect(c, '#health', 'for clients', 'consequences')
        c.ok('the focus has stayed on its link', b.has_focus(link))
        c.ok('the consequences are folded',
             eventually(lambda: 'consequences' in (x := b.text('#health article')) and 'under-replicated' not in x),
             b.text('#health article'))
        b.look(c, 'server-down')
        b.value("document.querySelector('summary').click()")
        shown_at = b.text('time')
        s.wait('a refresh', lambda: b.text('time') != shown_at)
        expect(c, 'details[open] code', 'dfs cluster repair -now')
        b.look(c, 'consequences')
        victim.start()
        s.wait('its return', lambda: 'All is well' in source(victim.volume))
        b.enter()
        expect(c, '#health', 'All is well', 'This server has 6 blobs')
        b.look(c, 'healthy-volume')
        victim.kill()
        expect(c, '#lost', 'does not respond')
        b.look(c, 'no-answer')


def a_disk_is_full(c):
    with small_disk('32m') as disk, ReplicaCluster(o.dfs, 1, 1, server_options=['-minFreeSpace=4MiB']) as s:
        server, = s.volume_nodes
        server.data, server.rack = os.path.join(disk, MARKUP), MARKUP
        os.mkdir(server.data)
        pathlib.Path(server.data, f'{MARKUP}_9.dat').write_bytes(bytes([3, 0, 0, 0, 0, 0, 0, 0]))
        s.up().put(b'x', '000')
        with contextlib.suppress(OSError):
            pathlib.Path(disk, 'other').write_bytes(bytes(32 << 20))
        for addr, name, table in ((s[0].master, 'disk-full', '#servers'), (server.volume, 'disk-full-volume', '#folders')):
            s.wait('the finding', lambda addr=addr: f'{server.volume} is full' in source(addr))
            visit(addr, False, **dict.fromkeys(('find', 'sort', 'rows', 'span', 'collectionFind'), MARKUP))
            expect(c, '#health', 'At risk', f"'{server.data}' on {server.volume} is full", 'Free some space')
            expect(c, table + ' .risk', 'full')
            c.equal('paths and choices are text', (b.each('i, [x]'), b.each(SEARCH, 'value')), ([], [MARKUP]))
            if addr == s[0].master:
                c.equal('and so is a collection', b.each('#collections td:first-child'), [MARKUP])
                expect(c, '#servers', MARKUP, 'dfs 0.')
            b.look(c, name)
            for query in ('rows=0', 'rows=-1', 'rows=' + '9' * 30, 'sort=-', 'find=%', 'find=%ff,+,', 'find=' + 'a+' * 1000):
                c.ok(f'?{query:.20}', source(addr, query).endswith('</html>\n'))


def the_page_of_symptoms(c):
    rows = [line for line in pathlib.Path(ROOT, 'docs/symptoms.md').read_text().splitlines() if line.startswith('|') and '](' in line]
    with ReplicaCluster(o.dfs, 1, 1).up() as s:
        for addr in s[0].master, s.volume_nodes[0].volume:
            visit(addr, False)
            b.tab_to('nav a[href="?symptoms"]').enter()
            c.equal('each row of the manual names its procedures', len(b.each('td strong')), sum(row.count('](') for row in rows))
            expect(c, 'main', 'A disk has failed.', 'Replace the disk (docs/replication.md#replace-a-disk)')
            c.ok('no Markdown is left', not re.search(r'[`|\[\]]', b.text('main')), b.text('main'))
        b.look(c, 'symptoms')


def a_thousand_volumes(c):
    """A few more than the master looks at in one step."""
    with small_disk('8g') as disk, ReplicaCluster(o.dfs, 1, 1, ['-volumeSizeLimitMB=1'], ['-max=1200']) as s:
        server, = s.volume_nodes
        server.data = disk
        s.up()
        for name, count in (('photos', 1070), ('mail', 30)):
            s.wait('volumes', lambda name=name, count=count: ask(s[0].master, f'/vol/grow?collection={name}&count={count}')[0] == 200)
        fid = s.put(bytes(5000), '000', 'collection=mail')
        ids, used = [str(x) for x in sorted(server.dats())], str(dat.volume_of(fid))
        mail = [str(x) for x, path in sorted(server.dats().items()) if path.name.startswith('mail')]
        s.wait('the heartbeat', lambda: 'The one blob' in source(s[0].master))
        for addr, name in ((server.volume, 'thousand-volume'), (s[0].master, 'thousand')):
            c.ok('the page is small', len(source(addr)) < 50_000)
            c.equal('all, when asked for', re.findall(r"'Volume'>(\d+)", source(addr, 'rows=99999&sort=-volume')), ids[::-1])
            c.equal('the first', visit(addr, False).each(IDS), ids[:20])
            b.look(c, name)
        c.equal('a search without scripts', b.tab_to(SEARCH).type('MAIL writ').enter().each(IDS), mail[:20])
        c.equal('the collections', b.each('#collections [data-title=Volumes]'), ['30', '1,070'])
        by_size = [used, *(x for x in mail if x != used)]
        c.equal('an order keeps the search', b.tab_to('#volumes a[href*=Size]').enter().each(IDS), by_size[:20])
        c.equal('more rows keep both', b.tab_to('#volumes .note a').enter().each(IDS), by_size)
        visit(s[0].master).tab_to(SEARCH).type(fid)
        expect(c, '#volumes .note', f'1 found among {len(ids):,}.')
        c.equal('a search while one types', (b.each(IDS), b.has_focus(SEARCH)), ([used], True))
        with concurrent.futures.ThreadPoolExecutor(40) as pool:
            responses = set(pool.map(lambda _: ask(s[0].master, '/')[0], range(80)))
        c.equal('many at once are served or rejected', responses - {503}, {200})


def history(c):
    def points(title, span):
        """Where the first line of that chart is above zero."""
        path = re.search(title + r".*? d='(.*?)'", source(server.volume, 'span=' + span))[1]
        return [int(x) for x, y in re.findall(r'(\d+) (\d+)', path) if y != '100']

    def days_later(days):
        with ahead.open('r+b') as f:
            f.write(struct.pack('q', days * 86400))
    ahead, writes = pathlib.Path(temp_dir(), 'ahead'), 'Write and delete latency'
    ahead.write_bytes(bytes(8))
    with ReplicaCluster(o.dfs, 1, 1, env={'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': str(ahead)}).up() as s:
        server, = s.volume_nodes
        c.equal('nothing before the first write', points(writes, 'hour'), [])
        s.put(bytes(300_000), '000')
        c.ok('then a point at the end', s.wait('a point', lambda: points(writes, 'hour'))[0] > 110)
        rate = s.wait('a rate', lambda: re.search(r'received .*?peak (.*?)<', source(server.volume)))[1]
        c.ok('its bytes, over some seconds', rate.endswith(' KiB/s') and 2 < float(rate.split()[0]) < 300, rate)
        s.wait('the assign', lambda: re.search(r'assigns [^p]*peak .*mean [^p]*peak', source(s[0].master), re.S))
        days_later(2)
        c.equal('two days later the hour has lost it', points(writes, 'hour'), [])
        c.ok('the week has it 48 hours back', points(writes, 'week')[0] in (167 - 48, 167 - 49))
        days_later(7)
        c.equal('and loses it in the end', points(writes, 'week'), [])


checks = Checks()
with concurrent.futures.ThreadPoolExecutor() as beside_it, Browser() as b:
    beside_it.submit(run_cases, checks, [history])
    run_cases(checks, [healthy_then_a_server_down, a_disk_is_full, the_page_of_symptoms, a_thousand_volumes])
    asked = {x['request']['url'] for x in b.reported('Network.requestWillBeSent')}
    checks.equal('only pages were asked for', [x for x in asked if not re.match(r'http://127.0.0.1:\d+/ui/index.html|data:', x)], [])
    complaints = [x for x in b.reported('Log.entryAdded') if x['entry']['source'] != 'network' and x['entry']['level'] == 'error']
    checks.equal('the browser has no complaint', complaints + b.reported('Runtime.exceptionThrown'), [])
checks.done()
