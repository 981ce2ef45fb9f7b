#!/usr/bin/env python3
"""SeaweedFS's security file in each format and directory, and the settings that are warnings unless -strictSecurity is given.
scale: every
tier: gate"""
import base64
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.keys import write_private
from kit.node import Master, Server, VolumeServer
from kit.system import run, temp_dir, weed_binary
from kit.tokens import bearer, token
from kit.wait import eventually

o = arguments(__doc__)
c = Checks()
KEY = 'a key that is long enough'
TOML = f'[jwt.signing]\nkey = "{KEY}"\n'
FORMATS = {  # in the order of the search
    'json': json.dumps({'JWT': {'signing': {'key': KEY, 'expires_after_seconds': 600}}, 'grpc': None}, indent='\t'),
    'toml': TOML,
    'yaml': f'jwt:\n  filer_signing: &base {{key: other, expires_after_seconds: 600}}\n  signing:\n    <<: *base\n    key: {KEY}\n',
    'yml': f'---\njwt.signing.key: !!binary |\n  {base64.b64encode(KEY.encode()).decode()}\ngrpc:\n',
    'env': f"# comment\r\nexport jwt.signing.key = '{KEY}'\r\n",
}


def site(files):
    directory = temp_dir()
    for name, text in files.items():
        os.makedirs(os.path.dirname(f'{directory}/{name}'), exist_ok=True)
        write_private(f'{directory}/{name}', text)
    return directory


def check(directory, *options, before=()):
    return run([o.dfs, *before, 'config', 'check', *options], cwd=directory, env={'HOME': directory + '/home'})


def writes(s, key):
    """The statuses of a write without a token and with one."""
    a = {}
    eventually(lambda: a.update(s.assign() or {}) or 'fid' in a)
    return [ask(a['url'], '/' + a['fid'], 'PUT', os.urandom(9), h)[0] for h in ({}, bearer(token(key, a['fid'], 600)))]


def notes(address, path):
    findings = json.loads(ask(address, path)[2] or '{}').get('Findings') or []
    return {f['Server']: f for f in findings if f['Kind'] == 'security'}


def formats(c):
    for suffix, text in FORMATS.items():
        s = Server(o.dfs, site({'security.' + suffix: text}))
        c.equal(f'security.{suffix} is enforced', writes(s, KEY), [401, 201])
        c.ok('the log names it, and knows all', f'/security.{suffix}\'' in s.log_text() and 'unknown' not in s.log_text(), s.log_text())
        c.equal('it ends', s.end(), 0)
    for suffix, text in (('json', '{"jwt": SECRET'), ('yaml', 'jwt: [SECRET}'), ('yaml', 'SECRET'), ('yaml', 'a: !!binary SECRET?'),
                         ('env', 'jwt.signing.key=$SECRET')):
        status, said = check(site({'security.' + suffix: text}))
        c.ok(f'a broken security.{suffix} is an error', status == 2 and f'security.{suffix}:1: ' in said and 'SECRET' not in said, said)


def order(c):
    names = [*(f'first/security.{x}' for x in FORMATS), 'security.toml', 'home/.seaweedfs/security.json']
    directory = site({name: FORMATS[name.rsplit('.', 1)[1]] for name in names})
    for i, name in enumerate(names):
        said = check(directory, before=['-config_dir=first'])[1]
        c.ok(f'{name} is used, and the later ones are named', f"is '{directory}/{name}'" in said and
             said.count('is ignored') == len(names) - i - 1, said)
        if o.scale == 'full':
            said = run([weed_binary(), '-v=1', '-config_dir=first', 'backup'], cwd=directory, env={'HOME': directory + '/home'})[1]
            c.ok('as in SeaweedFS', f'from {directory}/{name}' in said, said)
        os.unlink(f'{directory}/{name}')
    c.ok('the absence of a file is reported', 'no security file' in check(directory)[1])


def hidden_files(c):
    template = '[jwt.signing]\nkey = ""\n'
    for what, files, options in (
            ('an empty template', {'security.toml': template, 'etc/security.toml': TOML, 'etc/dfs.ini': ''}, ['-conf=etc/dfs.ini']),
            ("another program's file", {'security.json': '{"realm": "x"}', 'security.toml': TOML}, []),
            ('a format that nobody reads', {'security.hcl': '', 'security.env': FORMATS['env']}, [])):
        s = Server(o.dfs, site(files), options)
        c.equal(f'{what} does not open the store', writes(s, KEY), [401, 201])
        c.ok('the log names the ignored file', f"'./{next(iter(files))}' is ignored" in s.log_text(), s.log_text())
        c.equal('it ends', s.end(), 0)


def generated_settings(c):
    for command, words in ((['key', 'new'], 'key_file = '), (['cert', '127.0.0.1'], '[grpc.master]')):
        directory = site({'security.yaml': FORMATS['yaml']})
        status, said = run([o.dfs, *command], cwd=directory)
        c.ok(f'dfs {command[0]} prints its settings, and writes no file that would hide security.yaml',
             status == 0 and 'security.yaml' in said and words in said and 'security.toml' not in os.listdir(directory), said)


def warnings(c):
    for files, words in (
            ({'security.toml': '', 'home/.seaweedfs/security.toml': TOML}, "sets jwt.signing.key, but './security.toml' takes precedence"),
            ({'security.ini': TOML}, 'cannot read this format'),
            ({'security.toml': TOML}, 'the gRPC port does not check tokens'),
            ({'security.toml': '[jwt.signing.read]\nkey = "short"'}, 'is too short'),
            ({'security.toml': '[[new.section]]\nratio = 0.5\nat = 2020-01-01 10:00:00Z\nlist = [[1], [{a = 0x1f}]]'}, 'unknown section'),
            ({'security.yaml': 'jwt:\n  signing:\n    kye: x'}, 'security.yaml:3: unknown setting; did you mean jwt.signing.key'),
            ({'security.yaml': 'access: {ui: maybe}'}, 'must be true or false'),
            ({'security.json': '{"jwt.signing.expires_after_seconds": -1}'}, 'security.json: jwt.signing.expires_after_seconds must be'),
            ({'security.toml': 'guard.white_list = "localhost"'}, 'match no client'),
            ({'security.toml': 'grpc.ca = "ca.crt"'}, 'is not enough'),
            ({'security.toml': 'grpc.volume = {cert = "a", key = "b"}'}, 'add ca = '),
            ({'security.toml': 'https.master.cert = "a"'}, 'add key = '),
            ({'security.toml': 'https.client.enabled = true'}, 'to [https.volume]')):
        directory = site(files)
        (status, said), (strict_status, strict_said) = check(directory), check(directory, '-strictSecurity')
        c.ok(words, (status, strict_status) == (0, 2) and words in strict_said and
             any(x.startswith('dfs: warning: ') and words in x for x in said.splitlines()), said + strict_said)
    for text in ('https.volume.ca = "a"', 'https.master.key = "a"', 'https.client = {enabled = true, cert = "a"}'):
        c.equal(f'SeaweedFS does not serve with {text}', check(site({'security.toml': text}))[0], 2)
    if o.scale == 'full':
        status, said = check(site({'security.toml': run([weed_binary(), 'scaffold', '-config=security'])[1]}), '-strictSecurity')
        c.ok("SeaweedFS's template has no warning", status == 0, said)


def allowlist_with_names(c):
    for entries, want in (('localhost', 401), ('localhost,127.0.0.1', 200)):
        for files, options in (({'security.toml': f'guard.white_list = "{entries}"'}, []), ({}, ['-whiteList=' + entries])):
            m = Master(o.dfs, site(files), options, wait=False)
            c.ok(f'{files or options}: {want}', eventually(lambda m=m, want=want: ask(m.master, '/dir/status')[0] == want))
            c.ok('with a warning', 'match no client' in ''.join(m.warnings()), m.log_text())
            c.equal('it ends', m.end(), 0)
    for entries in (',', '10.0.0.x'):
        directory = site({'etc/dfs.ini': f'[common]\nwhiteList = {entries}\n'})
        results = [check(directory, *x) for x in (['-whiteList=' + entries], ['-whiteList=' + entries, '-strictSecurity'],
                                                  ['-conf=etc/dfs.ini'])]
        c.equal(f'{entries!r} is an error with -strictSecurity and in dfs.ini', [(r[0], 'not a list of' in r[1]) for r in results],
                [(0, True), (2, True), (2, True)])


def reloads(c):
    directory = site({'security.toml': ''})
    s = Server(o.dfs, directory)

    def reload(text):
        before = s.log_text().count('security settings ')
        write_private(directory + '/security.toml', text, 0o644)
        s.hang_up()
        assert eventually(lambda: s.log_text().count('security settings ') > before), s.log_text()

    for entries, want in (('127.0.0.2', [401, 401]), ('', [401, 401]), ('name,127.0.0.1', [200, 404])):
        reload(f'guard.white_list = "{entries}"')
        c.equal(f'the allowlist is now {entries!r}', [ask(s.master, '/dir/status')[0], ask(s.volume, '/9,0100000000', 'DELETE')[0]], want)
    for key in (KEY, 'short'):
        reload(f'[jwt.signing]\nkey = "{key}"\nfuture = 1\n')
        c.equal(f'a file with new warnings brings the key {key!r}', writes(s, key), [401, 201])
    c.equal('and the former key is revoked', writes(s, KEY), [401, 401])
    c.equal('it ends', s.end(), 0)


def notes_in_the_status(c):
    directory = site({'security.toml': '[jwt.signing]\nkey = "short"\n'})
    os.chmod(directory + '/security.toml', 0o644)
    m = Master(o.dfs, directory)
    volumes = [VolumeServer(o.dfs, m.full, directory, name=name) for name in 'ab']
    a = {}
    eventually(lambda: a.update(m.assign('replication=001')) or 'fid' in a)
    c.equal('a replicated write needs its token, without a cluster key', [
        ask(a['url'], '/' + a['fid'], 'PUT', b'x', h)[0] for h in ({}, bearer(token('short', a['fid'], 600)))], [401, 201])
    servers = {m.master, *(v.volume for v in volumes)}
    c.ok('each server has a note', eventually(lambda: set(notes(m.master, '/cluster/health')) == servers))
    words = ('all users have access', 'too short', 'does not check tokens')
    c.ok('which is fine, and has the warnings', all(
        f['Severity'] == 'fine' and all(w in f['What'] for w in words) for f in notes(m.master, '/cluster/health').values()),
         notes(m.master, '/cluster/health'))
    c.ok('the logs have them too', all(w in ''.join(p.warnings()) for p in (m, *volumes) for w in words))
    c.ok('dfs status shows them, and exits with 0', eventually(
        lambda: (r := run([o.dfs, 'status', '-master=' + m.master], cwd=directory))[0] == 0 and 'too short' in r[1]))
    os.chmod(directory + '/security.toml', 0o600)
    m.hang_up()
    c.ok('a warning ends with its cause', eventually(lambda: words[0] not in notes(m.master, '/cluster/health')[m.master]['What']))
    c.equal('they end', [p.end() for p in (*volumes, m)], [0, 0, 0])


run_cases(c, [formats, order, hidden_files, generated_settings, warnings, allowlist_with_names, reloads, notes_in_the_status])
c.done()
