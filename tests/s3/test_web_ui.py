#!/usr/bin/env python3
"""Tests the S3 gateway's web UI in Chromium, over plain HTTP under a host name, where the browser offers no crypto.subtle;
behind nginx with TLS; and what the master's page says about buckets.
PICTURES=DIRECTORY keeps a screenshot of each state.
scale: full"""
import json
import os
import pathlib
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.browser import Browser
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.manual import commands
from kit.s3.client import MIB, Key, multipart_etag_of, quote
from kit.s3.file_buckets import FileBucketServer
from kit.s3.proxies import Nginx
from kit.s3.servers import S3Gateway
from kit.system import run, temp_dir
from kit.tls import TlsDirectory
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
ADMIN = Key('admin-of-the-page', 'longer than a block of SHA-256, so that HMAC hashes it first: é' + '.' * 10)
ADMIN_ENVIRONMENT = {'AWS_ACCESS_KEY_ID': ADMIN.id, 'AWS_SECRET_ACCESS_KEY': ADMIN.secret}
HOST = 's3.test'  # Chromium maps it to 127.0.0.1
MARKUP = '''<img src=x onerror="document.title='&amp;'">'''
NAMES, LOADED = 'tbody td:first-child', '#browser[aria-busy=false]'
PART = 16 * MIB


def expect(c, selector, *words):
    c.ok(f'{selector} shows {words!a:.100}', b.shows(selector, *words), b.text('body'))


def enter(selector, text=''):
    b.tab_to(selector).type(text).press('Enter')


def click(label):
    """Presses the button with that accessible name."""
    b.value(f'[...document.querySelectorAll("button")].find(e => e.ariaLabel === {json.dumps(label)}).focus()')
    b.press('Enter')


def open_page(origin=None):
    origins.add(origin := origin or f'http://{HOST}:{server.s3_port}')
    b.open('about:blank').open(origin + '/')


def submit_key(key):
    b.value('document.forms[0].reset()')
    b.tab_to('#key-id').type(key.id)
    enter('#secret', key.secret)


def wait_for_list(action):
    """Does what leads to another list, and returns the names in that list."""
    b.value('document.querySelector("#browser").ariaBusy = null')
    action()
    server.wait('the list', lambda: b.each(LOADED, 'id'))
    return b.each(NAMES, 'textContent')


def sign_in(key=ADMIN, origin=None):
    open_page(origin)
    return wait_for_list(lambda: submit_key(key))


def go(bucket, prefix=''):
    b.value('history.replaceState(null, "", "#elsewhere")')
    return wait_for_list(lambda: b.value(f'location.hash = "bucket={bucket}&prefix={quote(prefix)}"'))


def delete(label):
    """Returns the command that the confirmation has shown."""
    click('Delete ' + label)
    command = b.each('dialog[open] code', 'textContent')[0]
    enter('#delete')
    return command


def download(key):
    """Returns the name that the browser has proposed, and the content."""
    before = len(b.reported('Page.downloadWillBegin'))
    click('Download ' + key)
    began, = server.wait('a download', lambda: b.value('true') and b.reported('Page.downloadWillBegin')[before:])
    path = pathlib.Path(downloads, began['guid'])
    server.wait('its end', lambda: b.value('true') and any(
        x['guid'] == began['guid'] and x['state'] == 'completed' for x in b.reported('Page.downloadProgress')))
    return began['suggestedFilename'], path.read_bytes()


def local_files(contents):
    directory = pathlib.Path(temp_dir())
    for name, content in contents.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(content)
    return sorted(map(str, directory.iterdir()))


def choose(contents):
    field = b.call('Runtime.evaluate', expression='document.querySelector("#files")')['result']['objectId']
    b.call('DOM.setFileInputFiles', objectId=field, files=local_files(contents))


def drop(contents):
    data = {'items': [], 'files': local_files(contents), 'dragOperationsMask': 1}
    for kind in ('dragEnter', 'dragOver', 'drop'):
        b.call('Input.dispatchDragEvent', type=kind, x=300, y=100, data=data)


def limit_upload(bytes_per_s):
    b.call('Network.emulateNetworkConditions', offline=False, latency=0, downloadThroughput=-1, uploadThroughput=bytes_per_s)


def routes(c):
    html, anonymous = {'accept': 'text/html,*/*'}, s3.with_key(None)
    for path in ('/', '/-/ui'):
        response = s3.follow('GET', path, headers=html)
        c.equal(f'a browser at {path} is redirected', (response.status, response.headers.get('location')), (302, '/-/ui/'))
    c.equal('another client is not', s3.follow('GET', '/').outcome, (403, 'AccessDenied'))
    c.equal('nor a signed request', (s3.get('', '', html).status, s3.follow('GET', s3.link('GET', ''), headers=html).status), (200, 200))
    c.equal("a bucket's host has no page", s3.follow('GET', '/-/ui/', headers={'host': f'absent.{HOST}'}).code, 'NoSuchBucket')
    c.ok('the log names the page', f'http://{server.s3}/-/ui/' in server.log_text())
    s3.create_bucket('open', {'x-amz-acl': 'public-read'})
    asking = {'x-dfs-usage': 'true'}
    heads = [s3.head('open', '', asking), s3.head('open'), anonymous.head('open', '', asking)]
    c.equal('only a key that asks gets the usage', [x.must().headers.get('x-dfs-objects') for x in heads], ['0', None, None])
    s3.delete('open').must()


def signing_in(c):
    open_page()
    c.equal('the browser offers no cryptography', b.value('typeof crypto.subtle'), 'undefined')
    for key, text in ((Key('ABSENT', 'x'), 'No access key has this id'), (Key(ADMIN.id, 'x' * 100), 'The secret is wrong')):
        submit_key(key)
        expect(c, '#error', text)
    b.look(c, 's3-sign-in')
    b.value('{ const now = Date.now; Date.now = () => now() + 86400e3; }')
    submit_key(ADMIN)
    expect(c, 'body', 'Signed in as admin', 'This key has no buckets')
    kept = b.value('[localStorage.length, sessionStorage.length, document.cookie, document.querySelector("#secret")]')
    c.equal('a wrong clock does no harm, and the secret is in no storage or field', kept, [0, 0, '', None])
    b.tab_to('#sign-out').enter()
    expect(c, 'h2', 'Sign in')


def buckets(c):
    sign_in()
    enter('#create input', 'photos/a')
    expect(c, '#error', 'Cannot create the bucket photos/a', '3 to 63')
    for name, rule in (('a..b', 'on both sides of each dot'), ('192.168.1.1', 'not an IP address')):
        b.value('document.querySelector("#create").reset()')
        enter('#create input', name)
        expect(c, '#error', name, rule)
    b.value('document.querySelector("#create").reset()')
    enter('#create input', 'photos')
    expect(c, '#browser', 'This bucket is empty')
    server.must('s3', 'bucket', 'photos', '-quota=10k')
    for key, size in (('a', 2048), ('b', 1024), ('b', 3072)):
        s3.put('photos', key, bytes(size)).must()
    s3.put_part('photos', 'c', s3.create_upload('photos', 'c'), 1, bytes(4096)).must()
    c.equal('a list is refreshed', wait_for_list(lambda: enter('#refresh')), ['a', 'b'])
    s3.create_bucket('spare')
    enter('#path a')
    expect(c, 'tbody tr', 'photos\t2\t5.0 KiB', '+ 4.0 KiB', '90% of 10.0 KiB', '1 (1.0 KiB)', 'spare\t0\t0 B\tnone\tempty')
    b.look(c, 's3-buckets')
    delete('photos')
    expect(c, '#error', 'Cannot delete the bucket photos', 'still has objects')
    click('Delete spare')
    b.look(c, 's3-confirmation')
    b.press('Enter')
    c.equal('the default is to keep it', (b.each('dialog[open]'), s3.head('spare').status), ([], 200))
    c.equal('the confirmation has the command', delete('spare'), 'dfs undo s3://spare')
    expect(c, '#done', 'Deleted the bucket spare')
    c.equal('it is gone', (b.each(NAMES), s3.head('spare').status), (['photos'], 404))
    go('spare')
    expect(c, '#error', 'The specified bucket does not exist')

    go('photos')
    choose({'large': bytes(2048)})
    expect(c, '#uploads', 'quota would be exceeded', '1 not uploaded')
    c.equal('a reader sees its bucket', sign_in(server.new_key('reader', photos='read')), ['photos'])
    go('photos')
    delete('a')
    expect(c, '#error', 'Cannot delete a', 'does not have the right')
    s3.delete('photos', 'b').must()
    click('Download b')
    expect(c, '#error', 'Cannot download b', 'does not exist')


def names(c):
    """`shown` has the text of each key in its directory.  The keys in `kept` are what a normalised path would name."""
    shown = {MARKUP: MARKUP, 'a//b': 'b', '../a': 'a', 'x/../a': 'a', './a': 'a', '/a': 'a', '..': '..', '.': '.', '%2e%2e/a': 'a',
             'x\\..\\a': 'x\\..\\a', '1+1 =?#&%41é😀': '1+1 =?#&%41é😀', 'é' * 512: 'é' * 512, MARKUP + '/\n/a': 'a',
             " it's\x01\r\n\u202e\uffff": "U+0020it'sU+0001U+000DU+000AU+202EU+FFFF", 'x/': "The object that has this directory's name"}
    kept = ['a', 'a/b']
    s3.create_bucket('names')
    for key in [*shown, *kept]:
        s3.put('names', key, key.encode(), {'content-type': 'text/html', 'content-disposition': 'inline'}).must()
    sign_in()
    c.equal('the directories', go('names')[:7], ['%2e%2e/', '../', './', '/', MARKUP + '/', 'a/', 'x/'])
    b.look(c, 's3-names')
    c.equal('a link to a directory', wait_for_list(lambda: enter('tbody a[href*=img]')), ['U+000A/'])
    commands = []
    for key, text in shown.items():
        c.ok(f'{key!a:.40} is listed', text in go('names', key[:key.rfind('/') + 1]), b.text(NAMES))
        c.equal('and downloaded', download(key)[1], key.encode())
        commands.append(delete(key))
        expect(c, '#done', 'Deleted')
        c.equal('and deleted, and none of it has become an element', (key in s3.keys('names'), b.each('img')), (False, []))
    c.equal('no other object was deleted', s3.keys('names'), kept)
    status, output = run(['bash', '-ec', '\n'.join([f'dfs() {{ "$0" "$@" -master={server.masters}; }}', *commands]), o.dfs])
    c.ok('the commands that were shown restore them all', status == 0 and set(s3.keys('names')) == {*shown, *kept}, output)


def pages(c):
    keys = [f'{n:03}' for n in range(205)]
    s3.create_bucket('pages')
    for key in keys:
        s3.put('pages', key).must()
    sign_in()
    seen = [go('pages'), *(wait_for_list(lambda: b.value('document.querySelector("#next").click()')) for _ in range(2))]
    c.equal('three pages', (seen, b.each('#next', 'hidden')), ([keys[:100], keys[100:200], keys[200:]], [True]))
    c.equal('and back', wait_for_list(lambda: enter('#previous')), keys[100:200])
    c.equal('the start of a name', wait_for_list(lambda: enter('#find input', '20')), keys[200:])
    enter('#find input', 'x')
    expect(c, '#empty', 'No name begins with that')


def uploads(c):
    large, directory = random.Random(1).randbytes(PART + 1000), '../\x01/'
    files = {MARKUP + '.html': b'<p>', 'empty': b'', 'large é.bin': large}
    s3.create_bucket('uploads')
    sign_in()
    go('uploads', directory)
    choose(files)
    expect(c, 'tbody', *files)
    for name, content in files.items():
        c.ok(f'{name!a} is stored', s3.get('uploads', directory + name).body == content)
    c.equal('with its type', s3.head('uploads', directory + MARKUP + '.html').headers['content-type'], 'text/html')
    c.equal('in parts', s3.head('uploads', directory + 'large é.bin').headers['etag'], multipart_etag_of([large[:PART], large[PART:]]))
    c.ok('a download has its name and content', download(directory + 'large é.bin') == ('large é.bin', large))

    drop({'empty': b'new', 'tree/a': b'1', 'tree/below/b': b'2'})
    expect(c, 'main', 'an object has this name', '1 not uploaded')
    c.equal('a dropped directory', s3.keys('uploads', directory + 'tree'), [directory + 'tree/a', directory + 'tree/below/b'])
    c.equal('nothing is replaced without consent', s3.get('uploads', directory + 'empty').body, b'')
    limit_upload(50_000)
    choose({'slow': large})
    server.wait('progress', lambda: any(b.each('progress', 'value')))
    expect(c, '#uploads .active', ' of 16.0 MiB')
    b.look(c, 's3-uploads')
    click(f'Cancel {directory}slow')
    expect(c, '#uploads', 'Cancelled')
    limit_upload(-1)
    c.equal('a cancelled upload leaves nothing', (s3.get('uploads', uploads='', **{'encoding-type': 'url'}).texts('Upload/UploadId'),
                                                  s3.head('uploads', directory + 'slow').status), ([], 404))
    click(f'Replace {directory}empty')
    expect(c, 'tbody', 'empty\t3 B')


def show(view):
    return wait_for_list(lambda: enter(f'#views [data-view={view}]'))


def restore(label):
    """`label` is the start of the button's name after its verb."""
    click(next(x for x in b.each('button', 'ariaLabel') if x and x.startswith('Restore ' + label)))
    enter('#delete')


def the_trash(c):
    key = f'../{MARKUP}\x01'
    s3.create_bucket('mistakes')
    for content in (b'of an earlier', b'user'):
        s3.put('mistakes', 'hidden/earlier', content).must()
    visitor, writer = server.new_key('visitor', mistakes='read'), server.new_key('writer', mistakes='write')
    for name, content in ((key, b'first'), (key, b'second'), ('gone', b'x')):
        s3.put('mistakes', name, content).must()
    s3.delete('mistakes', 'gone').must()
    sign_in(visitor)
    go('mistakes')
    c.equal('the trash has a directory and an object', show('trash'), ['../', 'gonedeleted'])
    expect(c, '#hint', 'keeps objects for 7 days')
    restore('gone')
    expect(c, '#error', 'Cannot restore gone', 'does not have the right')
    sign_in(writer)
    go('mistakes')
    show('trash')
    b.look(c, 's3-trash')
    restore('gone')
    expect(c, '#done', 'Restored gone')
    c.equal('it is back, and no longer listed', (s3.get('mistakes', 'gone').body, b.each(NAMES)), (b'x', ['../']))
    c.equal('a directory of the trash', wait_for_list(lambda: enter('tbody a')), [MARKUP + 'U+0001overwritten'])
    restore(key)
    expect(c, '#done', 'Restored')
    c.equal('an overwrite is reverted', (s3.get('mistakes', key).body, b.each('img')), (b'first', []))
    sign_in()
    go('mistakes', '../')
    c.equal('an admin sees who has done it', show('trash'), [MARKUP + 'U+0001overwritten by writer'])
    server.must('s3', 'bucket', 'mistakes', '-trashRequests=false')
    go('mistakes')
    show('trash')
    expect(c, '#error', 'turned off', 'dfs undo')


def versions(c):
    key = '../a ?versionId=+%41\x01'
    s3.set_versioning(s3.create_bucket('versioned'))
    ids = [s3.put('versioned', key, str(n).encode()).must().version for n in range(101)]
    s3.delete('versioned', key).must()
    s3.put('versioned', 'report.pdf', b'old').must()
    s3.put('versioned', 'report.pdf', b'newer').must()
    sign_in()
    go('versioned')
    c.equal('a deleted directory has versions', show('versions'), ['../', 'report.pdfcurrent', 'report.pdfold version'])
    b.look(c, 's3-versions')
    c.equal('a full page', len(wait_for_list(lambda: enter('tbody a'))), 100)
    expect(c, 'tbody tr', 'deleted')
    c.equal('the rest', len(wait_for_list(lambda: b.value('document.querySelector("#next").click()'))), 2)
    c.equal('an old version is downloaded', download(f'{key}, version {ids[1]}')[1], b'1')
    restore(f'{key}, version {ids[0]}')
    expect(c, '#done', 'Restored')
    c.equal('and another is restored', s3.get('versioned', key).body, b'0')


def share_links(c):
    def link(key, lifetime_s):
        click('Share ' + key)
        pick('#share [name=lifetime]', str(lifetime_s))
        enter('#share .primary')
        expect(c, '#done', 'This link downloads')
        return b.each('#done code', 'textContent')[0].removeprefix(f'http://{host}')

    def follow(target):
        return s3.follow('GET', target, headers={'host': host})

    host = f'{HOST}:{server.s3_port}'
    s3.put(s3.create_bucket('sharing'), 'page.html', b'<p>', {'content-type': 'text/html'}).must()
    for number in range(40):
        s3.put('sharing', str(number)).must()
    sign_in(server.new_key('sharer', sharing='read'))
    go('sharing')
    click('Share page.html')
    b.look(c, 's3-share')
    enter('#share [type=button]')
    target = link('page.html', 604800)
    c.ok('the link is in view below a long list', b.value('document.querySelector("#done").getBoundingClientRect().top >= 0'))
    c.equal('an empty object is downloaded', download('0'), ('0', b''))
    target = link('page.html', 604800)
    b.look(c, 's3-link')
    enter('#copy')
    c.ok('a button copies it', b.shows('#copy', 'Copied') and b.value('getSelection().toString()').strip().endswith(target))
    response = follow(target)
    c.equal('anybody downloads it, as an attachment', (response.body, response.headers['content-type']), (b'<p>', 'application/octet-stream'))
    c.equal('its life cannot be changed', follow(target.replace('Expires=604800', 'Expires=604799')).code, 'SignatureDoesNotMatch')
    b.value('{ const iso = Date.prototype.toISOString; Date.prototype.toISOString = function() { return iso.call(new Date(this - 700e3)); }; }')
    c.equal('a link that was created 700 s ago for an hour, and one for ten minutes',
            [follow(link('page.html', x)).status for x in (3600, 600)], [200, 403])


def deleting_a_directory(c):
    odd = ['dir/', 'dir/\x01\r', 'dir/' + MARKUP, 'dir/../x', 'dir/ a&b ']
    keys = sorted([*odd, *(f'dir/many/{n}' for n in range(1001))])
    s3.create_bucket('tree')
    for key in [*keys, 'dir', 'directory/a']:
        s3.put('tree', key).must()
    sign_in()
    go('tree')
    b.call('Fetch.enable', patterns=[{'urlPattern': '*?delete=*'}])
    click('Delete the directory dir/')
    enter('#delete')
    paused, = server.wait('the first batch', lambda: b.value('true') and b.reported('Fetch.requestPaused'))
    expect(c, '#removal', 'Deleted 0 of 1,006 objects')
    b.look(c, 's3-removal')
    enter('#removal button')
    b.call('Fetch.continueRequest', requestId=paused['requestId'])
    b.call('Fetch.disable')
    expect(c, '#done', 'Stopped after deleting 1,000 objects of dir/')
    c.equal('the rest is there', s3.keys('tree', 'dir/'), keys[1000:])
    command = b.each('#done code', 'textContent')[0]
    denial = {'Effect': 'Deny', 'Principal': '*', 'Action': 's3:DeleteObject', 'Resource': 'arn:aws:s3:::tree/' + keys[-1]}
    s3.put('tree', '', json.dumps({'Statement': [denial]}).encode(), policy='').must()
    click('Delete the directory dir/')
    enter('#delete')
    expect(c, 'main', 'Deleted 5 objects of dir/', '1 object could not be deleted', 'does not have the right')
    c.equal('nothing else was deleted', s3.keys('tree'), ['dir', keys[-1], 'directory/a'])
    status, output = run(['bash', '-ec', f'dfs() {{ "$0" "$@" -master={server.masters}; }}; {command}', o.dfs])
    c.ok('the command that was shown restores them', status == 0 and s3.keys('tree', 'dir/') == keys, output[-500:])


def restoring_a_directory(c):
    odd = ['dir/', 'dir/\x01', 'dir/deep/' + MARKUP]
    for bucket in ('plain', 'history'):
        s3.create_bucket(bucket)
        if bucket == 'history':
            s3.set_versioning(bucket)
        writer = server.new_key(bucket + '-writer', **{bucket: 'write'})
        for content in (b'old', b'last'):
            for key in [*odd, 'dir/again', 'other']:
                s3.put(bucket, key, content).must()
        s3.delete(bucket, 'other').must()
        sign_in(writer)
        go(bucket)
        click('Delete the directory dir/')
        enter('#delete')
        expect(c, '#done', 'Deleted 4 objects')
        b.look(c, 's3-deleted-directory')
        enter('#undo')
        expect(c, '#done', 'Restored 4 objects of dir/')
        for key in [*odd, *odd, 'dir/again']:
            s3.delete(bucket, key).must()
        s3.put(bucket, 'dir/again', b'new').must()
        show('versions' if bucket == 'history' else 'trash')
        for outcome in ('Restored 3 objects of dir/', 'is left to restore'):
            click('Restore the directory dir/')
            b.look(c, 's3-restore-directory')
            enter('#restoring .primary')
            expect(c, '#done', outcome)
        c.equal(f'in {bucket}, only what was deleted there is back', {key: s3.get(bucket, key).body for key in s3.keys(bucket)},
                {**dict.fromkeys(odd, b'last'), 'dir/again': b'new'})
    s3.delete('plain', 'dir/again').must()
    sign_in(server.new_key('onlooker', plain='read'))
    s3.delete('plain', 'dir/').must()
    go('plain')
    show('trash')
    enter('#restore-all')
    enter('#restoring .primary')
    expect(c, '#error', '1 version could not be restored', 'does not have the right')


def each_state_of_versioning(c):
    """The directory has objects from before and after each change of the state, and one that was deleted earlier."""
    def delete_directory(bucket, contents):
        go(bucket)
        click('Delete the directory q1/')
        enter('#delete')
        expect(c, '#done', f'Deleted {len(contents)} objects')
        c.equal('the directory is gone', s3.keys(bucket), ['other'])

    def check_restored(how, bucket, contents):
        expect(c, '#done', f'Restored {len(contents)} objects of q1/')
        c.equal(f'{how} restores {bucket}', {key: s3.get(bucket, key).body for key in s3.keys(bucket, 'q1/')}, contents)

    b.call('Security.setIgnoreCertificateErrors', ignore=True)
    with Nginx(server, commands('docs/s3.md', 'Behind a proxy'), TlsDirectory(o.dfs)) as proxy:
        for route, origin in (('direct', None), ('proxied', f'https://{HOST}:{proxy.s3_port}')):
            prepared = {}
            for states in (['Off'], ['Off', 'Enabled'], ['Off', 'Enabled', 'Suspended']):
                bucket = s3.create_bucket(f'{route}-{states[-1].lower()}')
                contents = prepared[bucket] = {}
                for state in states:
                    if state != 'Off':
                        s3.set_versioning(bucket, state)
                    for key in ('q1/always', f'q1/{state}/a//b +é', 'q1/earlier', 'other'):
                        s3.put(bucket, key, state.encode()).must()
                        contents[key] = state.encode()
                s3.delete(bucket, 'q1/earlier').must()
                s3.put(bucket, 'q1/always', contents['q1/always']).must()  # a write and a pause end a run of removals
                del contents['q1/earlier'], contents['other']
            time.sleep(3)
            sign_in(origin=origin)
            for bucket, contents in prepared.items():
                delete_directory(bucket, contents)
                enter('#undo')
                check_restored('the button beside the message', bucket, contents)
            time.sleep(3)
            for bucket, contents in prepared.items():
                delete_directory(bucket, contents)
                show('trash' if bucket.endswith('off') else 'versions')
                click('Restore the directory q1/')
                enter('#restoring .primary')
                check_restored('the list', bucket, contents)
                b.look(c, 's3-restored-' + bucket)
            c.equal('a download works too', (go(bucket), download('other')[1]), (['q1/', 'other'], b'Suspended'))


def restoring_what_is_shown(c):
    for bucket in ('filtered', 'untouched'):
        s3.create_bucket(bucket)
        for key in ('earlier', 'log-1', 'log-2', 'report'):
            s3.put(bucket, key, b'x').must()
    s3.delete_many('filtered', ['log-1', 'log-2', 'report']).must()
    s3.delete('untouched', 'earlier').must()
    for number in range(3):
        s3.put('untouched', f'lock-{number}').must()
        s3.delete('untouched', f'lock-{number}').must()
    for key in ('log-1', 'log-2', 'report'):
        time.sleep(3.1)
        s3.delete('untouched', key).must()
    time.sleep(2.1)
    s3.put('untouched', 'temporary').must()
    s3.delete('untouched', 'temporary').must()
    sign_in()
    go('filtered')
    show('trash')
    c.equal('a prefix filters the trash', len(wait_for_list(lambda: enter('#find input', 'log'))), 2)
    enter('#restore-all')
    pick('#restoring [name=age]', '3600')
    enter('#restoring .primary')
    expect(c, '#done', 'Restored 2 objects of log')
    c.equal('only those that were shown return', s3.keys('filtered'), ['earlier', 'log-1', 'log-2'])
    go('untouched')
    show('trash')
    enter('#restore-all')
    c.equal('the dialog starts from its default', b.each('#restoring [name=age]', 'value'), [''])
    enter('#restoring .primary')
    expect(c, '#done', 'Restored 3 objects of untouched', 'left 5 objects to restore')
    b.look(c, 's3-restored-run')
    c.equal('that takes a removal with pauses, but not the work around it', s3.keys('untouched'), ['log-1', 'log-2', 'report'])


def a_temporary_file_after_one_mistake(c):
    """The numbers that order the changes are too large for a double, which rounds them to multiples of four.  Each directory begins at
    another remainder."""
    bucket = s3.create_bucket('single')
    for number in range(4):
        for key in (f'{number}/mistake', f'other-{number}'):
            s3.put(bucket, key, b'x').must()
    time.sleep(3.1)
    for number in range(4):
        s3.delete_many(bucket, [f'other-{number}']).must()
        s3.delete(bucket, f'{number}/mistake').must()
        time.sleep(2.1)
        s3.put(bucket, f'{number}/temporary').must()
        s3.delete(bucket, f'{number}/temporary').must()
    sign_in()
    for number in range(4):
        go(bucket, f'{number}/')
        show('trash')
        enter('#restore-all')
        enter('#restoring .primary')
        expect(c, '#done', f'of {number}/')
    c.equal('it does not hide the mistake', s3.keys(bucket), [f'{number}/mistake' for number in range(4)])


def the_trash_with_versioning(c):
    bucket = s3.create_bucket('changing')
    for key, content in (('f', b'old'), ('f', b'new'), ('dir/a', b'a'), ('dir/b', b'b')):
        s3.put(bucket, key, content).must()
    s3.set_versioning(bucket)
    s3.delete(bucket, 'f').must()
    sign_in()
    go(bucket)
    show('trash')
    restore('f,')
    expect(c, '#done', 'Only an old version of f is back', 'still deleted')
    c.equal('as it says', (s3.get(bucket, 'f').status, s3.get(bucket, 'f', versionId='null').body), (404, b'old'))
    go(bucket)
    click('Delete the directory dir/')
    enter('#delete')
    expect(c, '#done', 'Deleted 2 objects')
    enter('#undo')
    expect(c, '#done', 'Restored 2 objects')
    sign_in()
    c.ok('the count of the trash has no delete markers', eventually(lambda: any(
        x.startswith(bucket) and '\t1 (3 B)' in x for x in b.each('tbody tr', 'innerText'))), b.text('tbody'))
    s3.set_versioning(bucket, 'Suspended')
    go(bucket)
    click('Delete the directory dir/')
    enter('#delete')
    expect(c, '#done', 'Deleted 2 objects')
    go(bucket, 'dir/')
    c.equal('what a delete marker has replaced was deleted', show('trash'), ['adeleted by admin', 'bdeleted by admin'])


def creating_a_directory(c):
    s3.create_bucket('fresh')
    sign_in()
    go('fresh')
    wait_for_list(lambda: enter('#find input', 'reports'))
    expect(c, '#hint', 'choose New directory')
    choose({'stray': b'x'})
    expect(c, 'tbody', 'stray')
    wait_for_list(lambda: enter('#find input', MARKUP))
    enter('#new-directory')
    b.look(c, 's3-new-directory')
    c.equal('a new directory is empty', wait_for_list(lambda: enter('#directory .primary')), [])
    choose({'a': b'x'})
    expect(c, 'tbody', 'a\t1 B')
    c.equal('the upload is in it', (s3.keys('fresh'), b.each('img')), ([MARKUP + '/', MARKUP + '/a', 'stray'], []))


def emptying_a_bucket(c):
    def empty(bucket, typed=None):
        click('Empty ' + bucket)
        enter('#emptying input', typed or bucket)

    def versions_of(bucket):
        return len(s3.get(bucket, versions='').texts('Version/VersionId'))

    s3.create_bucket('used')
    s3.put('used', 'k', b'null').must()
    s3.create_bucket('vault', {'x-amz-bucket-object-lock-enabled': 'true'})
    s3.put('vault', 'held', b'x', {'x-amz-object-lock-legal-hold': 'ON'}).must()
    s3.delete('vault', 'held').must()
    s3.put('vault', 'free', b'x').must()
    sign_in()
    click('Settings of used')
    server.wait('the dialog', lambda: b.each('#editor[open]', 'id'))
    pick('#settings [name=versioning]', 'Enabled')
    enter('#settings .primary')
    expect(c, '#done', 'Saved')
    for key, content in (('k', b'1'), ('k', b'2'), ('odd\x01', b'x')):
        c.ok('the settings have enabled versioning', s3.put('used', key, content).must().version)
    s3.delete('used', 'odd\x01').must()
    go('used')
    c.equal('a delete marker has no size', (show('versions')[-2:], 'Size' in b.text('tbody')),
            (['oddU+0001deleted by admin', 'oddU+0001old version'], False))
    click('Delete k, version null')
    enter('#delete')
    expect(c, '#done', 'Deleted the version of k')
    sign_in()
    empty('used', 'vault')
    expect(c, '#fault', 'not the name')
    b.look(c, 's3-emptying')
    enter('#emptying [type=button]')
    empty('used')
    expect(c, '#done', 'Deleted 4 versions of used')
    enter('#undo')
    expect(c, '#done', 'Restored 1 object of used')
    c.equal('the versions were in the trash, and what was deleted before stays so', (s3.get('used', 'k').body, s3.keys('used')), (b'2', ['k']))
    history = s3.get('used', versions='', prefix='odd', **{'encoding-type': 'url'})
    c.equal('with its history', [len(history.texts(x + '/VersionId')) for x in ('Version', 'DeleteMarker')], [1, 1])
    empty('used')
    expect(c, '#done', 'versions of used')
    delete('used')
    expect(c, '#done', 'Deleted the bucket used')
    empty('vault')
    expect(c, 'main', 'Deleted 1 version of vault', '1 version could not be deleted', '"held"', 'object lock')
    c.equal('a lock holds, and what was deleted stays hidden', (versions_of('vault'), s3.keys('vault')), (1, []))


def a_file_bucket(c):
    def undo(command):
        return run(['bash', '-ec', f'dfs() {{ "$0" "$@" -master={server.masters}; }}; {command}', o.dfs])

    keys = ['data/', 'data/a', 'data/deep/b', 'empty/', "it's.txt"]
    server.wait('the file system', lambda: server.command('fs', 'create', 'team')[0] == 0)
    bucket = server.bind_new('web')
    server.must('fs', 'set', 'team/web', '-quota=1m')
    for key in keys:
        s3.put(bucket, key, b'' if key.endswith('/') else b'text').must()
    sign_in(server.new_key('editor', web='write'))
    expect(c, 'tbody tr', 'of 1.0 MiB', 'in its file system')
    b.look(c, 's3-file-bucket')
    c.equal('its top', go(bucket), ['data/', 'empty/', "it's.txt"])
    c.equal('a download', download("it's.txt")[1], b'text')
    for directory, label in (('', "it's.txt"), ('', 'the directory empty/'), ('', 'the directory data/')):
        go(bucket, directory)
        click('Delete ' + label)
        enter('#delete')
        expect(c, '#done', 'Deleted')
        c.ok(f'{label} is deleted', s3.keys(bucket) != keys)
        result = undo(b.each('#done code', 'textContent')[0])
        c.ok('the command that was shown restores it', result[0] == 0 and s3.keys(bucket) == keys, result)
    b.look(c, 's3-files')
    choose({'new': b'uploaded', 'data': b'in the way'})
    expect(c, 'main', '1 not uploaded', 'new\t8 B')
    b.look(c, 's3-file-conflict')
    c.equal('an upload is a file', ('new' in server.must('ls', 'fs://team/web').split(), s3.get(bucket, 'new').body), (True, b'uploaded'))
    c.equal('each file has one version', show('versions'), ['data/', 'empty/', "it's.txtcurrent", 'newcurrent'])
    show('trash')
    expect(c, '#error', 'fs://team/web')
    b.look(c, 's3-file-trash')


def pick(selector, value):
    b.value(f'document.querySelector({json.dumps(selector)}).value = {json.dumps(value)}')
    b.value(f'document.querySelector({json.dumps(selector)}).dispatchEvent(new Event("change"))')


def keys(c):
    """A name cannot contain markup, but an id and the claims of a role can."""
    marked_id, secret_file = MARKUP.replace(' ', '/'), pathlib.Path(temp_dir(), 'secret')
    secret_file.write_text('an imported secret')
    s3.create_bucket('shared')
    run(['sh', '-c', '"$0" s3 key import imported "$1" -master="$2" <"$3"', o.dfs, marked_id, server.masters, secret_file])
    server.must('s3', 'role', 'new', 'pods', '-issuer=http://127.0.0.1/<b>x</b>', '-audience=dfs', '-subject=' + MARKUP)
    sign_in()
    wait_for_list(lambda: enter('#to-keys'))
    expect(c, 'tbody', marked_id, f'Role for {MARKUP} of http://127.0.0.1/<b>x</b>')
    enter('#new-key input', MARKUP)
    expect(c, '#error', 'Cannot create the key ' + MARKUP, '1 to 64')
    c.equal('no markup has become an element', b.each('img, b'), [])
    for text in ('Its secret is shown only once', 'The name is taken'):
        b.value('document.querySelector("#new-key").reset()')
        enter('#new-key input', 'app')
        expect(c, 'main', text)
        if shown := b.each('#done code', 'textContent'):
            app = s3.with_key(Key(*(x.partition('=')[2] for x in shown[0].splitlines())))
            expect(c, 'tbody', app.key.id)
            b.look(c, 's3-keys')
    c.equal('the new key signs, and has no rights', (app.get('').status, app.get('shared').status, app.put('new').status), (200, 403, 403))
    for right, statuses in (('write', (200, 200)), ('read', (200, 403)), ('none', (403, 403))):
        click('Rights of app')
        pick('#rights [name=bucket]', 'shared')
        pick('#rights [name=right]', right)
        if right == 'write':
            b.look(c, 's3-rights')
        enter('#rights .primary')
        expect(c, '#done', f'The right of app to shared is now {right}')
        c.equal('and it applies at once', (app.get('shared').status, app.put('shared', 'k').status), statuses)
    click('Remove app')
    enter('#delete')
    expect(c, '#done', 'Removed the key app')
    c.equal('it is gone at once', ('app' in b.each(NAMES), app.get('').code), (False, 'InvalidAccessKeyId'))
    c.ok('the admin cannot remove itself', 'Remove admin' not in b.each('button', 'ariaLabel'))

    sign_in(server.new_key('owner', '-create', shared='own'))
    c.equal('another key is offered none of this', (b.each('#to-keys', 'hidden'), 'Settings' in b.text('tbody')), ([True], False))
    b.value('location.hash = "keys="')
    expect(c, '#error', 'Cannot list the keys', 'does not have the right')


def settings_of_a_bucket(c):
    def save(quota, toggles=False):
        click('Settings of tuned')
        server.wait('the dialog', lambda: b.each('#editor[open]', 'id'))
        before = b.each('#settings [name=quota]', 'value')[0]
        if toggles:
            b.value('document.querySelector("#settings [name=open]").click()')
        pick('#settings [name=quota]', quota)
        enter('#settings [name=quota]')
        return before

    def state():
        return s3.head('tuned', '', {'x-dfs-usage': 'true'}).headers['x-dfs-quota-bytes'], s3.with_key(None).get('tuned', 'k').status

    s3.put(s3.create_bucket('tuned'), 'k').must()
    sign_in()
    save(MARKUP, True)
    expect(c, '#fault', 'The quota is a size')
    b.look(c, 's3-settings')
    c.equal('a wrong quota changes nothing', state(), ('0', 403))
    enter('#settings [type=button]')
    save('1.5 GiB', True)
    expect(c, 'main', 'Saved the settings of tuned', '0% of 1.5 GiB', 'public')
    c.equal('both are set', state(), (str(1536 * MIB), 200))
    c.equal('the form shows the exact quota', save('', True), '1536m')
    expect(c, '#done', 'Saved')
    c.equal('both are removed', state(), ('0', 403))


def a_stored_page(c):
    s3.create_bucket('site')
    s3.put('site', 'page', b'<iframe src="/-/ui/"></iframe>', {'content-type': 'text/html', 'x-amz-acl': 'public-read'}).must()
    s3.put('site', 'script', b'document.title = "ran"', {'content-type': 'text/javascript', 'x-amz-acl': 'public-read'}).must()
    open_page(f'http://{server.s3}')
    b.value('document.body.append(Object.assign(document.createElement("script"), '
            '{src: "/site/script", onerror: () => document.title = "blocked"}))')
    title = server.wait('a title', lambda: b.value('document.title.match(/^(ran|blocked)$/)?.[0]'))
    c.equal('the page runs no stored script', title, 'blocked')
    b.open(f'http://{HOST}:{server.s3_port}/site/page')  # here the browser ignores the opener policy
    c.equal('a stored page has no origin', b.value('origin'), 'null')
    c.equal('a stored page cannot frame it', b.each('iframe', 'contentDocument'), [None])
    b.call('Runtime.evaluate', expression='void (opened = open("/-/ui/"))', userGesture=True)
    state = server.wait('the window', lambda: b.value('try { opened.closed ? "separate" : opened.document.querySelector("#secret")?.id } '
                                                      'catch { "separate" }'))
    c.equal('and loses a window that it opens', state, 'separate')


def the_status_page(c):
    """A cluster of its own has three servers on one disk, and one replica of the content of the bucket `single`."""
    def visit():
        origins.add(f'http://{s[0].master}')
        b.open(f'http://{s[0].master}/')

    def rows():
        return {x.split('\t')[0]: x.split('\t')[1:5] for x in b.each('#buckets tbody tr')}

    def capacity(addr):
        return json.loads(ask(addr, '/cluster/health' if addr == s[0].master else '/health')[2])['Capacity']['TotalBytes']

    with ReplicaCluster(o.dfs, 1, 3, ['-defaultReplication=001', '-repairDelay=1h']).up() as s, \
            S3Gateway(o.dfs, s.masters, ['-partitions=1'], ADMIN_ENVIRONMENT) as gateway, gateway.start().client(ADMIN) as own:
        gateway.must('collection', 'set', 's3@single', '-replication=000')
        gateway.must('s3', 'bucket', 'single', '-collection=s3@single')
        own.put('single', 'large', bytes(MIB)).must()
        own.set_versioning(own.create_bucket('history'))
        own.create_bucket('removed')
        for bucket in 'history', 'history', 'removed':
            own.put(bucket, 'a', bytes(1024)).must()
        own.delete('removed', 'a').must()
        own.delete('removed').must()
        own.put(own.create_bucket('restored'), 'a', bytes(1024)).must()
        own.delete('restored', 'a').must()
        gateway.must('undo', 's3://restored/a')
        visit()
        wanted = {'single': ['ok', '1', '1.0 MiB', '0 bytes'], 'history': ['ok', '1', '2.0 KiB', '0 bytes'],
                  'restored': ['ok', '1', '1.0 KiB', '0 bytes'], 'removed': ['deleted', '0', '0 bytes', '1.0 KiB']}
        c.ok('old versions are no objects, what is restored is no trash, and a deleted bucket has its name',
             eventually(lambda: time.sleep(0.2) or rows() == wanted, 2 * PATIENCE_S), rows())
        expect(c, '#health h2', 'some data has only one replica')
        c.equal('a disk that the servers share counts once', capacity(s[0].master), capacity(s.servers()[0].volume))
        b.look(c, 'status-buckets')

        sign_in(origin=f'http://{gateway.s3}')
        go('single')
        holder = next(x for x in s.servers() if any('single' in p.name and p.stat().st_size > MIB for p in x.dats().values()))
        holder.kill()
        click('Download large')
        expect(c, '#waiting', 'Waiting for large')
        b.look(c, 's3-waiting')
        expect(c, '#error', 'Cannot download large')
        b.look(c, 's3-failed-download')
        visit()
        expect(c, '#buckets .grave', 'single', 'objects may be unreadable')
        c.equal('the other buckets are not affected', [name for name, row in rows().items() if 'unreadable' in row[0]], ['single'])
        b.look(c, 'status-outage')


def the_gateway_is_down(c):
    sign_in()
    b.value('{ const set = setTimeout; setTimeout = (f, ms) => set(f, ms / 45); }')
    server.freeze()
    enter('#refresh')
    expect(c, '#error', 'Cannot list the buckets', 'The gateway does not respond')
    server.kill()
    b.value('location.hash = "bucket=photos"')
    expect(c, '#error', 'Cannot list the objects', 'The gateway does not respond')


checks, downloads, origins = Checks(), temp_dir(), set()
RESOLVER = f'--host-resolver-rules=MAP {HOST} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'
server = FileBucketServer(o.dfs, ['-s3.partitions=2', f'-s3.domain={HOST}'], ADMIN_ENVIRONMENT)
with server.start(), server.client(ADMIN) as s3, Browser(RESOLVER) as b:
    server.wait('readiness', lambda: ask(server.s3, '/-/ready')[0] == 200)
    b.call('Browser.setDownloadBehavior', behavior='allowAndName', downloadPath=downloads)
    run_cases(checks, [routes, signing_in, buckets, names, pages, uploads, keys, settings_of_a_bucket, the_trash, versions,
                       share_links, deleting_a_directory, restoring_a_directory, each_state_of_versioning, restoring_what_is_shown,
                       a_temporary_file_after_one_mistake, the_trash_with_versioning, creating_a_directory, emptying_a_bucket, a_file_bucket,
                       the_status_page])
    complaints = [x['entry']['text'] for x in b.reported('Log.entryAdded') if 'Content Security Policy' in x['entry']['text']]
    checks.equal('the page breaks none of its own rules', complaints, [])
    run_cases(checks, [a_stored_page, the_gateway_is_down])
    requests = [x['request'] for x in b.reported('Network.requestWillBeSent')]
    allowed = (*(x + '/' for x in origins), 'data:', 'about:')
    checks.equal('no other server was asked', [x['url'] for x in requests if not x['url'].startswith(allowed)], [])
    checks.ok('no request has the secret', ADMIN.secret not in str(requests))
    checks.equal('the script has thrown nothing', b.reported('Runtime.exceptionThrown'), [])
checks.done()
