#!/usr/bin/env python3
"""Runs the blocks of docs/media.md against three nodes and a real nginx: uploads, thumbnails, ranges, revalidation, a killed node, a delete,
and tokens.  Only the addresses, the cache's directory and the minute between revalidations are replaced.
tier: slow"""
import os
import pathlib
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask, form, json_of
from kit.cluster import Cluster
from kit.images import png, size_of
from kit.manual import commands
from kit.process import Process
from kit.s3.programs import nginx_program
from kit.system import free_port, run, temp_dir
from kit.tokens import READ_KEY, bearer, token, write_private

o = arguments(__doc__)
c = Checks()
home = pathlib.Path(temp_dir())
PHOTO, VIDEO = png(800, 600), random.Random(1).randbytes(9_000_000)
site_port = free_port()
site = f'127.0.0.1:{site_port}'


def replaced(text, words):
    for old, new in words.items():
        assert old in text, f'the guide no longer has "{old}"'
        text = text.replace(old, new)
    return text


def start_nginx(public_ports):
    words = {f'10.0.0.1{i}:8081': f'127.0.0.1:{port}' for i, port in enumerate(public_ports, 1)}
    words |= {'/var/cache/nginx-media': f'{home}/cache', 'listen 80;': f'listen {site};', 'valid 200 1m;': 'valid 200 1s;'}
    paths = ''.join(f'{x}_temp_path {home}/{x}; ' for x in ('client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'))
    (home / 'nginx.conf').write_text(f'daemon off; master_process off; pid {home}/pid; error_log stderr; events {{}}\n'
                                     f'http {{ access_log off; {paths}\n' +
                                     replaced(commands('docs/media.md', 'Put nginx in front'), words) + '}\n')
    nginx = Process([nginx_program(), '-e', 'stderr', '-c', f'{home}/nginx.conf'], str(home), 'nginx')
    nginx.wait('its port', lambda: nginx.listens(site_port))
    return nginx


def follow(name, script, **variables):
    """Runs a block of the guide, and returns its output."""
    script = script.replace('10.0.0.11:9333', s.awake()[0].master).replace('media.example.com', site)
    status, output = run(['bash', '-ec', script], cwd=home, env={'PATH': f'{home}:{os.environ["PATH"]}', **variables})
    c.ok(f'{name}: the block succeeds', status == 0, output)
    return output


def upload(data, query='', headers=None):
    body, head = form(data)
    return s.wait('an upload', lambda: json_of(ask(s.awake()[0].master, '/submit?collection=photos' + query, 'POST', body,
                                                   head | (headers or {}))[2]).get('fid'))


def visit(target, headers=None):
    return ask(site, '/' + target, headers=headers)


def visit_until(state, target, headers=None):
    """The first response that nginx gives in that state of its cache."""
    return s.wait(f'{state} for {target}', lambda: (got := visit(target, headers))[1].get('x-cache') == state and got)


def caching():
    follow('reads', commands('docs/media.md', 'Put nginx in front', 1), photo=photo, video=video)
    c.equal('the thumbnail', size_of((home / 'thumbnail.jpg').read_bytes()), ('jpeg', 300, 225))
    c.ok('a range across two chunks', (home / 'part.mp4').read_bytes() == VIDEO[4_000_000:5_000_000])
    status, head, body = visit(video, {'Range': 'bytes=-10'})
    c.equal('a range comes from dfs alone', (status, body, head['cache-control']), (206, VIDEO[-10:], 'max-age=3600'))
    status, head, body = visit_until('HIT', photo)
    c.equal('a cached photo', (status, body == PHOTO, head['cache-control']), (200, True, 'max-age=3600'))
    c.equal('a range of it', visit(photo, {'Range': 'bytes=10-19'})[::2], (206, PHOTO[10:20]))
    c.equal('the browser revalidates', visit(photo, {'If-None-Match': head['etag']})[0], 304)
    c.ok('nginx revalidates', visit_until('REVALIDATED', photo)[2] == PHOTO)
    c.equal('a thumbnail has its own entry', size_of(visit_until('HIT', photo + '?width=300')[2]), ('jpeg', 300, 225))
    c.equal('a visitor sets no header', visit(photo + '?response-cache-control=max-age=9999999')[1]['cache-control'], 'max-age=3600')
    for name, fid in (('private', upload(b'x', headers={'Cache-Control': 'private, max-age=3600'})), ('with a TTL', upload(b'x', '&ttl=1d'))):
        c.equal(f'nginx stores no blob that is {name}', [visit(fid)[1].get('x-cache') for _ in range(3)], ['MISS'] * 3)
    for target in ('status', 'metrics', 'ui/index.html', photo + '/../status'):
        c.equal(f'/{target} is not served', visit(target)[0], 404)
    c.equal('nor are writes', [ask(site, '/' + photo, method, b'x')[0] for method in ('PUT', 'DELETE')], [405, 405])


def deleting():
    """The uploader of one blob has tried to keep it in the cache."""
    stubborn = upload(b'x', headers={'Cache-Control': 'max-age=31536000', 'Seaweed-X-Accel-Expires': '31536000'})
    targets = [stubborn, photo, photo + '?width=300', photo + '?readDeleted=true', video]
    for target in targets[:-1]:
        visit_until('HIT', target)
    follow('the delete', commands('docs/media.md', 'Delete'), photo=photo, video=video)
    follow('the delete', commands('docs/media.md', 'Delete').replace(' "$video"', ''), photo=stubborn)
    for target in targets:
        s.wait(f'404 for {target}', lambda target=target: visit(target)[0] == 404)
    c.equal('they stay deleted', {visit(target)[0] for target in targets * 3}, {404})


def tokens(fid):
    """The blob is in the cache when the key is set, and requests with a token must not keep it there."""
    visit_until('HIT', fid)
    for node in s.awake():
        write_private(f'{node.directory}/security.toml', replaced(commands('docs/media.md', 'Private blobs'), {'SECRET': READ_KEY}))
        node.hang_up()
    follow('a private read', commands('docs/media.md', 'Private blobs', 1), photo=fid)
    c.ok('the private photo', (home / 'private.jpg').read_bytes() == PHOTO)
    s.wait('the cached blob to need a token', lambda: visit(fid)[0] == 401)
    valid = token(READ_KEY, fid)
    for query, headers in ((f'?jwt={valid}', {}), ('', bearer(valid)), ('', {'Cookie': f'AT={valid}'})) * 2:
        status, head, _ = visit(fid + query, headers)
        c.equal(f'with a token in {[*headers] or "the query"}', (status, head.get('cache-control'), head.get('x-cache') in ('MISS', 'BYPASS')),
                (200, 'private, max-age=3600', True))
        c.equal('the next visitor has none', visit(fid)[0], 401)


(home / 'dfs').symlink_to(o.dfs)
(home / 'photo.jpg').write_bytes(PHOTO)
(home / 'video.mp4').write_bytes(VIDEO)
with Cluster(o.dfs, 3, 'server') as s:
    ports = [free_port() for _ in s.nodes]
    for n, port in zip(s.nodes, ports):
        n.options = [f'-volume.port.public={port}']
    s.up().with_majority()
    s.extras.append(start_nginx(ports))
    photo, video = follow('uploads', commands('docs/media.md', 'Upload') + 'echo $photo $video').split()
    unread, kept = upload(PHOTO), upload(PHOTO, headers={'Cache-Control': 'public, max-age=3600'})
    caching()
    deleting()
    s.converge().leader().kill()
    c.equal('each node in turn is asked, and one is dead', [visit(f'{unread}?width={1000 + i}')[::2] == (200, PHOTO) for i in range(6)],
            [True] * 6)
    s.leader()
    tokens(kept)
c.done()
