#!/usr/bin/env python3
"""Pages in Chromium neither administrate nor get tokens: pages of another site, of the same site, and uploaded ones; at loopback,
where the browser sends Sec-Fetch-Site, and at plain-HTTP names, where it does not.  Programs and browser uploads still work.
scale: full"""
import http.server
import json
import os
import sys
import threading

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.browser import Browser
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form, metric
from kit.cluster import Cluster
from kit.keys import Keys
from kit.node import Server
from kit.system import free_port
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
PAGE = b'<!DOCTYPE html><meta name="referrer" content="no-referrer"><body>a page'
NAMES = '--host-resolver-rules=MAP *.test 127.0.0.1, MAP store 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'
# Each way in which a page can send a request to `url`.
WAYS = {
    'an image': 'new Image().src = url',
    'a script': 'document.body.append(Object.assign(document.createElement("script"), {src: url}))',
    'a frame': 'document.body.append(Object.assign(document.createElement("iframe"), {src: url}))',
    'fetch': 'fetch(url, {mode: "no-cors", headers: {"User-Agent": "curl/8", "Accept-Language": ""}}).catch(() => {})',
    'a beacon': 'navigator.sendBeacon(url)',
    'a navigation': 'location = url',
}


class OtherSite(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header('Content-Type', 'text/html')
        self.end_headers()
        self.wfile.write(PAGE)

    def log_message(self, *_):
        pass


def at(host, addr):
    return f'http://{host}:{addr.rsplit(":", 1)[1]}'


def awaited(script):
    return b.call('Runtime.evaluate', expression=script, awaitPromise=True, returnByValue=True)['result'].get('value')


def uploaded(s, collection):
    a = s.assign('collection=' + collection)
    assert ask(s.volume, f'/{a["fid"]}?jwt={a.get("auth", "")}', 'POST', *form(PAGE, 'a.html', 'text/html'))[0] == 201
    return a['fid']


def rejections(s):
    return sum(metric(addr, f'dfs_{kind}_gate_refused_total', {'reason': 'browser'})
               for kind, addr in (('master', s.master), ('volume', s.volume)))


def is_rejected(s, page, url, script):
    before = rejections(s)
    b.open(page).value(f'{{const url = {json.dumps(url)}; {script}}}')
    return wait_for(f'the rejection of {url} from {page}', lambda: rejections(s) > before)


def pages_of(s, fid):
    """(address of a page, the name by which it calls the store)"""
    return [(at('other.test', site), 'store'), (at('other.test', site), '127.0.0.1'),
            (f'{at("store", s.volume)}/{fid}', 'store'), (f'{at("127.0.0.1", s.volume)}/{fid}', '127.0.0.1')]


def with_keys(c):
    k, admin = Keys(o.dfs), f'127.0.0.1:{free_port()}'
    s = Server(o.dfs, env=k.env | {'WEED_ACCESS_UI': 'true'},
               options=[k.option, '-whiteList=127.0.0.1', '-master.port.admin=' + admin.split(':')[1], '-volume.max=40'])
    fid = uploaded(s, 'photos')
    read = ask(s.master, f'/dir/lookup?read=yes&fileId={fid}')[1]['authorization'].split()[1]
    for page, host in pages_of(s, f'{fid}?jwt={read}'):
        for way, script in WAYS.items():
            c.ok(f'{page[:22]} to {host}: {way} drops no collection',
                 is_rejected(s, page, at(host, admin) + '/col/delete?collection=photos', script))
        for url in (at(host, s.master) + '/delete?fid=' + fid, at(host, s.master) + '/submit', at(host, s.volume) + '/scrub'):
            c.ok(f'nor does it reach {url}', is_rejected(s, page, url, WAYS['a beacon']))
        got = [awaited(f'fetch("{at(host, addr)}{target}")'
                       '.then(async r => [r.status, r.headers.get("Authorization"), "auth" in await r.json()])')
               for addr in (s.master, admin) for target in ('/dir/assign', '/dir/lookup?fileId=' + fid, '/dir/lookup?read=yes&fileId=' + fid)]
        c.equal('it gets locations, and no token', got, 2 * [[401, None, False], [200, None, False], [200, None, False]])
    b.open(at('other.test', site))
    c.equal('another site reads no status', awaited(f'fetch("{at("store", s.volume)}/status").then(r => r.status)'), 401)
    a = s.assign()
    c.equal('but uploads with a token that it was given', awaited(
        f'fetch("{at("store", s.volume)}/{a["fid"]}", {{method: "PUT", body: "x", headers: {{Authorization: "Bearer {a["auth"]}"}}}})'
        '.then(r => r.status)'), 201)
    for url in (at('store', s.master), at('store', s.volume) + '/ui/index.html'):
        c.equal(f'our page at {url} refreshes itself', b.open(url) and awaited('fetch(location.href).then(r => r.status)'), 200)
    c.ok('a typed address, which may be a redirect, does not administrate',
         'curl' in b.open(f'http://{admin}/vol/grow?count=1').text('body'))
    for what, headers, want in (('a prefetch', {'Sec-Fetch-Site': 'none', 'Sec-Purpose': 'prefetch'}, 401),
                                ('curl', {'User-Agent': 'curl/8'}, 200),
                                ('PowerShell', {'User-Agent': 'Mozilla/5.0 (Windows NT 10.0) WindowsPowerShell/5.1'}, 200),
                                ("Node's fetch", {'User-Agent': 'node', 'Sec-Fetch-Mode': 'cors'}, 200)):
        c.equal(what, ask(admin, '/vol/vacuum', headers=headers)[0], want)
    c.equal('the collection is there, and the server ends', (ask(s.master, '/collection/info?collection=photos')[0], s.end()), (200, 0))


def without_keys(c):
    s = Server(o.dfs, options=['-volume.max=40'])
    fid = uploaded(s, 'photos')
    for page, host in pages_of(s, fid):
        for url in (at(host, s.master) + '/col/delete?collection=photos', at(host, s.volume) + '/delete?fid=' + fid):
            c.ok(f'without keys: {page[:22]} does not reach {url}', is_rejected(s, page, url, WAYS['an image']))
        c.equal('but assigns, uploads and submits', awaited(f'''(async () => {{
            const a = await (await fetch("{at(host, s.master)}/dir/assign")).json(), body = new FormData();
            body.append("file", new Blob(["x"]), "x.txt");
            return Promise.all(["{at(host, s.volume)}/" + a.fid, "{at(host, s.master)}/submit"].map(
                async url => (await fetch(url, {{method: "POST", body}})).status))}})()'''), [201, 201])
    c.equal('a page that has rebound its name lists nothing',
            b.open(at('rebound.test', s.master) + '/healthz') and awaited('fetch("/col/ls").then(r => r.status)'), 401)
    for addr, target, method in ((s.master, '/dir/assign', 'GET'), (s.master, '/dir/lookup', 'GET'), (s.volume, '/status', 'GET'),
                                 (s.volume, '/' + fid, 'PUT'), (s.volume, '/' + fid, 'DELETE'), (s.volume, '/nothing', 'DELETE')):
        c.equal(f'nosniff with {method} {target}', ask(addr, target, method, b'x')[1].get('x-content-type-options'), 'nosniff')
    c.equal('it ends', s.end(), 0)


def at_followers(c):
    k = Keys(o.dfs)
    with Cluster(o.dfs, 3, 'server', [k.option, '-whiteList=127.0.0.1']) as g:
        g.start().settled()
        fid = g.wait('an id', lambda: json.loads(ask(g[0].master, '/dir/assign')[2]).get('fid'))
        for n in g.nodes:
            g.wait('a token for a program', lambda n=n: 'authorization' in ask(n.master, '/dir/lookup?fileId=' + fid)[1])
            got = [ask(n.master, x, headers={'Origin': 'http://other.test'})
                   for x in ('/dir/assign', '/vol/vacuum', '/dir/lookup?fileId=' + fid)]
            c.equal(f'{n} gives a page nothing', [(x[0], 'authorization' in x[1]) for x in got], [(401, False), (401, False), (200, False)])
            c.equal('and relays nosniff', ask(n.master, '/dir/status')[1].get('x-content-type-options'), 'nosniff')
        c.equal('all end', g.end(), {})


with http.server.ThreadingHTTPServer(('127.0.0.1', 0), OtherSite) as other, Browser(NAMES) as b:
    threading.Thread(target=other.serve_forever, daemon=True).start()
    site = f'127.0.0.1:{other.server_port}'
    run_cases(c, [with_keys, without_keys, at_followers])
    other.shutdown()
c.done()
