#!/usr/bin/env python3
"""Buckets that serve the files of a file system.  fs/test_file_buckets.py has what needs a kernel.
sim: yes"""
import concurrent.futures
import contextlib
import json
import os
import random
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat, simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.calls import OPEN
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.s3.client import MIB, document, etag_of, tagging
from kit.s3.file_bucket_model import parent_of
from kit.s3.file_buckets import FileBucketServer
from kit.s3.servers import S3Server
from kit.system import temp_dir
from kit.tokens import write_private

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation has mounts without a kernel')
rng = random.Random(seed_of('file buckets'))
WRITE_BYTES = 256 << 10
LARGE_FILE_FLAGS = os.O_CREAT | os.O_WRONLY | os.O_DIRECT
HIDDEN_NAMES = 4200  # more than one call of a list visits
STRIDE_BYTES = 128 << 10
LATE_OFFSET = 140 * STRIDE_BYTES  # more than the sockets hold
DELETION_S = 20  # after which a needle without extents is deleted
FRAGMENTS = 700  # so many small extents make a mount clean their file


@contextlib.contextmanager
def mounted(source, holder=None, **env):
    if '/' in source:  # only a key takes the driver into a subvolume
        env['MOUNT_KEY_FILE'] = write_private(os.path.join(temp_dir(), 'key'), server.must('fs', 'key', 'new', source, '-keyFile', '-'))
    mount = DrivenMount(holder or server, source, env)
    mount.up()
    try:
        with contextlib.closing(mount.connect()) as calls:
            calls.mount = mount
            yield calls
    finally:
        mount.abort()


def bound(name, **env):
    """The mount of a new subvolume that the bucket of that name serves.  Each of its directories is a key."""
    return mounted('team/' + server.bind_new(name, '-implicitDirs=false'), **env)


def write_at(calls, name, offset, data):
    with calls.opened(name, LARGE_FILE_FLAGS):
        for at in range(0, len(data), WRITE_BYTES):
            calls.write(data[at:at + WRITE_BYTES], offset + at)


def truncate(calls, name, size):
    with calls.opened(name, LARGE_FILE_FLAGS):
        calls.truncate(size)


def get_range(bucket, key, first, last):
    return s3.get(bucket, key, {'range': f'bytes={first}-{last}'})


def etag(bucket, key):
    return s3.head(bucket, key).must().headers['etag']


def needles_of(content):
    """The paths and records of the live needles that begin with it."""
    return [(path, record) for path in server.made_dats().values() for record in dat.last_records(path).values()
            if record.data.startswith(content[:100])]


def fails_with(c, what, text, *words):
    status, output = server.command(*words)
    c.ok(what, status != 0 and text in output, output)


# ---- reading ----

def every_layout_is_read(c):
    files = {'empty': b'', 'inline': rng.randbytes(100), 'block': rng.randbytes(16384), 'odd': rng.randbytes(70001),
             'large': rng.randbytes(5 * MIB + 1)}
    with bound('layouts') as m:
        for name, content in files.items():
            write_at(m, name, 0, content)
        patched = bytearray(rng.randbytes(MIB))
        write_at(m, 'patched', 0, patched)
        for _ in range(30):
            offset, data = rng.randrange(2 * MIB), rng.randbytes(rng.choice((1, 4096, 9000, 70000)))
            write_at(m, 'patched', offset, data)
            patched.extend(bytes(max(0, offset - len(patched))))
            patched[offset:offset + len(data)] = data
        truncate(m, 'patched', 3 * MIB)
    files['patched'] = bytes(patched).ljust(3 * MIB, b'\0')
    s3.create_bucket('copies')
    for name, content in files.items():
        c.ok(name, s3.get('layouts', name).must().body == content)
        c.equal(name + ': its size', s3.head('layouts', name).headers['content-length'], str(len(content)))
        firsts = [rng.randrange(len(content)) for _ in range(12 if content else 0)]
        ranges = [(x, x + rng.choice((0, 4095, 4096, 100000, 600000))) for x in firsts]
        c.equal(name + ': wrong ranges', [(a, b) for a, b in ranges if get_range('layouts', name, a, b).body != content[a:b + 1]], [])
        s3.copy('copies', name, 'layouts', name).must()
        c.equal(name + ': its copy in an ordinary bucket', etag('copies', name), etag_of(content))
    c.ok('a file is its own first part', s3.get('layouts', 'odd', partNumber=1).body == files['odd'])
    c.equal('and has no second one', s3.get('layouts', 'odd', partNumber=2).code, 'InvalidPartNumber')


def a_damaged_needle_is_an_error(c):
    content = rng.randbytes(WRITE_BYTES // 2)
    with bound('damaged') as m:
        write_at(m, 'f', 0, content)
    [(path, record)] = needles_of(content)
    dat.flip_bit(path, record)
    c.equal('the whole file', s3.get('damaged', 'f').status, 500)
    c.equal('a range', get_range('damaged', 'f', 1, len(content) - 5000).status, 500)
    dat.flip_bit(path, dat.last_records(path)[record.key])
    c.ok('it is read again once it is intact', s3.get('damaged', 'f').body == content)


def an_etag_follows_the_content(c):
    with bound('etags') as m:
        m.write_file('a.json', b'one')
        m.write_file('b', b'one')
        first = etag('etags', 'a.json')
        c.ok('it cannot be taken for an MD5', first.endswith('-1"'), first)
        c.ok('each file has its own', first != etag('etags', 'b'))
        c.equal('a list has the same', s3.get('etags').texts('Contents/ETag')[0], first)
        c.equal('the type follows the name', s3.head('etags', 'a.json').headers['content-type'], 'application/json')
        with m.opened('a.json', os.O_WRONLY):
            m.set_attributes(0)
        m.rename('a.json', 'c')
        c.equal('it survives touch, chmod and mv', s3.get('etags', 'c', {'if-match': first}).body, b'one')
        with m.opened('c', os.O_WRONLY):
            m.write(b'two')
            m.set_attributes(0)
        c.equal('a write with the same size and mtime changes it', s3.get('etags', 'c', {'if-match': first}).status, 412)


def no_key_leaves_the_subvolume(c):
    server.must('fs', 'create', 'nested')
    server.must('fs', 'create', 'nested/inner')
    server.must('s3', 'bucket', 'inner', '-fs=nested/inner')
    server.must('s3', 'bucket', 'outer', '-fs=nested', '-implicitDirs=false')
    with mounted('nested') as m:
        m.mkdir('d')
        for name in ('top', 'd/f', 'inner/secret'):
            m.write_file(name, b'x')
    c.equal('the root lists no subvolume', s3.keys('outer'), ['d/', 'd/f', 'top'])
    c.equal('not under its prefix', s3.keys('outer', 'inner/'), [])
    c.equal('nor as a common prefix', s3.get('outer', delimiter='/').texts('CommonPrefixes/Prefix'), ['d/'])
    c.equal('the subvolume', s3.keys('inner'), ['secret'])
    c.equal('a directory', (etag('outer', 'd/'), s3.get('outer', 'd/').body), (etag_of(b''), b''))
    absent = [('inner', '../top'), ('inner', './secret'), ('inner', '/secret'), ('inner', 'secret/'), ('inner', 'secret/x'),
              ('outer', 'inner/secret'), ('outer', 'inner/'), ('outer', 'd'), ('outer', 'd//f'), ('outer', 'd//'), ('outer', 'n' * 256)]
    s3.create_bucket('leaks')
    for bucket, key in absent:
        c.equal(f'{bucket}/{key[:20]}', (s3.get(bucket, key).code, s3.copy('leaks', 'k', bucket, key).code), ('NoSuchKey', 'NoSuchKey'))
    with server.client(None) as anonymous:
        c.equal('an anonymous client', anonymous.get('inner', 'secret').status, 403)


# ---- lists ----

def random_text(letters, most):
    return ''.join(rng.choices(letters, k=rng.randint(1, most)))


def fill(m, path, depth):
    """Returns the keys."""
    keys = []
    for name in sorted({random_text('a.-!b0', 3) for _ in range(rng.randint(3, 9) if depth else 25)} - {'.', '..'}):
        if depth < 3 and rng.random() < 0.35:
            m.mkdir(path + name)
            keys += [f'{path}{name}/', *(fill(m, f'{path}{name}/', depth + 1) if rng.random() < 0.8 else [])]
        else:
            m.write_file(path + name, b'')
            keys.append(path + name)
    return keys


def page(bucket, query):
    response = s3.request('GET', bucket, query=query).must()
    return [response.texts(x) for x in ('Contents/Key', 'CommonPrefixes/Prefix', 'IsTruncated', 'NextMarker')]


def differing_pages(bucket, other, keys):
    wrong = []
    for _ in range(400):
        near = rng.choice(keys)
        start = near[:rng.randint(0, len(near))]
        query = {'prefix': rng.choice(('', '', near[:rng.randint(0, len(near))])), 'max-keys': rng.randint(1, 12),
                 'marker': rng.choice(('', near, start + random_text('a.-!b0/', 3), rng.choice(keys))),
                 'delimiter': rng.choice(('', '/', '/', '.', 'a/', '-', '/a'))}
        if page(bucket, query) != page(other, query):
            wrong.append(query)
    return wrong


def make_hidden(m, path):
    m.call(OPEN, os.O_CREAT | os.O_WRONLY, path)
    with m.closing_file():
        pass


def lists_equal_those_of_an_ordinary_bucket(c, has_implicit_dirs):
    """Some directories have only hidden names, and some have lost their keys."""
    name = 'implicit' if has_implicit_dirs else 'tree'
    with bound(name) as m:
        paths = sorted(fill(m, '', 0))
        directories = [x for x in paths if x.endswith('/')]
        hiding = set(rng.sample(directories, len(directories) // 2))
        for path in sorted(hiding):
            make_hidden(m, path.encode() + b'\xff')
    keys = set(paths)
    if has_implicit_dirs:
        server.must('s3', 'bucket', name, '-implicitDirs')
        keys -= hiding | {parent_of(x) for x in paths}
        for key in rng.sample(directories, 3):
            s3.put(name, key).must()
            keys.add(key)
    emptied = tuple(rng.sample(sorted(hiding), len(hiding) // 2))
    deleted = [x for x in sorted(keys) if x.startswith(emptied) or rng.random() < 0.2]
    s3.delete_many(name, rng.sample(deleted, len(deleted))).must()
    keys = sorted(keys - set(deleted))
    flat = s3.create_bucket('flat-' + name)
    for key in keys:
        s3.put(flat, key).must()
    c.equal('all keys', s3.keys(name), keys)
    c.equal('all versions', s3.get(name, versions='').texts('Version/Key'), keys)
    c.equal('the directories that HEAD finds', [x for x in directories if s3.head(name, x).status == 200],
            [x for x in keys if x in directories])
    c.equal('pages that differ', differing_pages(name, flat, paths)[:3], [])


def directories_follow_the_setting(c):
    def setting(bucket):
        return json.loads(server.must('s3', 'bucket', bucket, '-json'))['ImplicitDirs']

    with bound('plain-view') as m:
        server.must('s3', 'bucket', 'table-view', '-fs=team/plain-view')
        server.must('s3', 'bucket', 'plain-view', '-fs=team/plain-view')  # which is no new binding
        server.must('s3', 'bucket', 'declined', '-fs=team/plain-view', '-implicitDirs=false')
        for path in ('empty', 'kept', 'table', 'table/p=0'):
            m.mkdir(path)
        s3.put('table-view', 'kept/').must()
        for path in ('kept/f', 'table/p=0/f'):
            m.write_file(path, b'f')
        c.equal('it belongs to one bucket', [setting(x) for x in ('plain-view', 'declined', 'table-view')], [False, False, True])
        c.equal('without the setting', s3.keys('plain-view'), ['empty/', 'kept/', 'kept/f', 'table/', 'table/p=0/', 'table/p=0/f'])
        c.equal('the default', s3.keys('table-view'), ['empty/', 'kept/', 'kept/f', 'table/p=0/f'])
        s3.delete('table-view', 'table/').must()
        c.equal('the deletion of what is no key changes nothing', s3.head('plain-view', 'table/').status, 200)
        s3.delete_many('table-view', ['kept/f', 'table/p=0/f']).must()
        c.equal('a deletion makes no key appear', s3.keys('table-view'), ['empty/', 'kept/'])
        c.equal('because it removes the emptied directories', s3.keys('plain-view'), ['empty/', 'kept/'])
    server.must('undo', 'fs://team/plain-view/table', '-since=1h')
    c.equal('nor does an undo', s3.keys('table-view', 'table'), ['table/p=0/f'])
    server.must('s3', 'bucket', 'table-view', '-implicitDirs=false')
    c.equal('it can be taken back', s3.keys('table-view'), s3.keys('plain-view'))
    fails_with(c, 'it needs files', 'add -fs', 's3', 'bucket', 'no-files', '-implicitDirs')
    c.equal('and creates no bucket without them', s3.head('no-files').status, 404)


def a_directory_that_s3_has_changed_stays_a_key(c):
    changes = {'copied/': lambda key: s3.copy('marked', key, 'marked', key, {'x-amz-metadata-directive': 'REPLACE'}),
               'public/': lambda key: s3.put('marked', key, headers={'x-amz-acl': 'public-read'}, acl=''),
               'tagged/': lambda key: s3.put('marked', key, tagging({'a': 'b'}), tagging=''),
               'unchanged/': lambda key: s3.head('marked', key)}
    with mounted('team/' + server.bind_new('marked')) as m:
        for key, change in changes.items():
            m.mkdir(key.rstrip('/'))
            change(key).must()
            s3.put('marked', key + 'f', b'f').must()
            s3.delete('marked', key + 'f').must()
    c.equal('after its last entry is deleted', s3.keys('marked'), ['copied/', 'public/', 'tagged/'])


def a_list_passes_hidden_names(c):
    with bound('hidden', MOUNT_WRITEBACK='1') as m:
        m.mkdir('d')
        for name in ('d/a', 'd/z'):
            m.write_file(name, b'')
        for i in range(HIDDEN_NAMES):
            make_hidden(m, b'd/m\xff%d' % i)
        c.equal('one page', page('hidden', {})[:3], [['d/', 'd/a', 'd/z'], [], ['false']])
        c.equal('a full one', page('hidden', {'max-keys': 2})[:3], [['d/', 'd/a'], [], ['true']])
        c.equal('one that begins with them', page('hidden', {'marker': 'd/a'})[:3], [['d/z'], [], ['false']])
        c.equal('`dfs ls`', [json.loads(x)['key'] for x in server.must('ls', 's3://hidden', '-json').splitlines()], ['d/', 'd/a', 'd/z'])
        s3.delete_many('hidden', ['d/', 'd/a']).must()
        c.equal('a common prefix whose only key follows them', page('hidden', {'delimiter': '/'})[:3], [[], ['d/'], ['false']])
        s3.delete('hidden', 'd/z').must()
        c.equal('none without a key', page('hidden', {'delimiter': '/'})[:3], [[], [], ['false']])
        deep = ['e' * 255]
        while len(deep) < 5:
            deep.append(deep[-1] + '/' + deep[0])
        for path in deep:
            m.mkdir(path)
        c.equal('a key has at most 1,024 bytes', [len(x) for x in s3.keys('hidden', 'e')], [256, 512, 768, 1024])


# ---- mounts that change the files ----

def buffered_changes_are_seen(c):
    with bound('buffered', MOUNT_WRITEBACK='1') as m:
        keys, stale = [], []
        for i in range(8):
            m.mkdir(f'd{i}')
            time.sleep(0.6)  # a poll renews the lease
            m.write_file(f'd{i}/f', b'%d' % i)
            keys += [f'd{i}/', f'd{i}/f']
            if not (s3.keys('buffered') == keys if i % 2 else s3.get('buffered', f'd{i}/f').body == b'%d' % i):
                stale.append(i)
        c.equal('rounds that have missed a closed file', stale, [])


def a_change_that_waits_ends_with_its_binding(c):
    def send(request):
        with server.client() as own:
            return request(own)

    with bound('leased', MOUNT_WRITEBACK='1') as m, concurrent.futures.ThreadPoolExecutor() as pool:
        server.must('s3', 'bucket', 'leased-witness', '-fs=team/leased', '-implicitDirs=false')
        for key in ('d/kept', 'd/tagged', 'free/f', 'free/g'):
            s3.put('leased', key).must()
        upload = s3.create_upload('leased', 'd/new')
        part = s3.put_part('leased', 'd/new', upload, 1, b'n').must().headers['etag']
        for n in range(8):  # the mount gets the directory's exclusive lease
            time.sleep(0.6)
            m.write_file(f'd/busy{n}', b'b')
        m.mount.freeze()
        requests = {'the second step of a batch': lambda x: x.delete_many('leased', ['free/f', 'd/kept']),
                    'a completion': lambda x: x.complete('leased', 'd/new', upload, [part]),
                    'a PUT': lambda x: x.put('leased', 'd/put', b'p'),
                    'a change of tags': lambda x: x.put('leased', 'd/tagged', tagging({'a': 'b'}), tagging='')}
        futures = {what: pool.submit(send, request) for what, request in requests.items()}
        time.sleep(3)  # the mount's shared leases end
        c.equal('all wait for the lease', [what for what, x in futures.items() if x.done()], [])
        server.must('s3', 'bucket', 'leased', '-fs=none')
        m.mount.thaw()
        for what, future in futures.items():
            c.ok(what + ' fails', future.result().code in ('ServiceUnavailable', 'NoSuchUpload'), future.result())
        keys = [x for x in s3.keys('leased-witness') if 'busy' not in x]
        c.equal('only the first step has changed the files', keys, ['d/', 'd/kept', 'd/tagged', 'free/g'])
        c.equal('and none has tags', s3.get('leased-witness', 'd/tagged', tagging='').rows('TagSet/Tag'), [])


def scatter(m, name):
    """A file with more chunks than one call returns.  Only its last bytes say `old!`."""
    with m.opened(name, LARGE_FILE_FLAGS):
        for offset in range(0, LATE_OFFSET, STRIDE_BYTES):
            m.write(b'x', offset)
        m.write(b'old!', LATE_OFFSET)


def download_around(bucket, key, change):
    """Calls change() when the response has begun.  Returns how many bytes are missing, and the last ones that have arrived."""
    with s3.connect() as connection, connection.makefile('rb') as reader:
        connection.sendall(s3.prepare('GET', bucket, key).head())
        while reader.readline().strip():
            pass
        change()
        left, tail = LATE_OFFSET + 4, b''
        with contextlib.suppress(ConnectionError):
            while left and (piece := reader.read1(min(left, MIB))):
                left, tail = left - len(piece), (tail + piece[-4:])[-4:]
    return left, tail


def a_download_has_one_version(c):
    with bound('downloads') as m:
        for name in ('appended', 'replaced', 'overwritten'):
            scatter(m, name)
        m.write_file('new', b'new!')
        c.equal('an append does not disturb it',
                download_around('downloads', 'appended', lambda: write_at(m, 'appended', LATE_OFFSET + 4, b'more')), (0, b'old!'))
        c.equal('nor does a rename onto it', download_around('downloads', 'replaced', lambda: m.rename('new', 'replaced')), (0, b'old!'))
        left, tail = download_around('downloads', 'overwritten', lambda: write_at(m, 'overwritten', LATE_OFFSET, b'new!'))
        c.ok('an overwrite ends it early', left > 0, (left, tail))


def a_missing_needle_mixes_no_versions(c):
    """The download learns of the last needle at its start, and reaches it after an overwrite has deleted it."""
    def overwrite():
        write_at(m, 'f', LATE_OFFSET + 4 - len(last), bytes(len(last)))
        time.sleep(DELETION_S)

    last = rng.randbytes(WRITE_BYTES - 4) + b'old!'
    with bound('missing') as m:
        write_at(m, 'f', LATE_OFFSET + 4 - len(last), last)
        left, tail = download_around('missing', 'f', overwrite)
        c.ok('it gets no byte of the new version', left >= len(last), (left, tail))


def a_download_follows_the_cleaner(c):
    def fragment():
        with m.opened('f', LARGE_FILE_FLAGS):
            for i in range(FRAGMENTS):
                m.write(b'x', LATE_OFFSET + 4 + 2 * i)
        time.sleep(DELETION_S)
        c.ok('the needle is deleted', dat.last_records(path)[record.key].deletes)

    last = rng.randbytes(WRITE_BYTES - 4) + b'old!'
    with bound('cleaned') as m:
        write_at(m, 'f', LATE_OFFSET + 4 - len(last), last)
        [(path, record)] = needles_of(last)
        c.equal('the download is complete', download_around('cleaned', 'f', fragment), (0, b'old!'))


def a_download_begins_again(c):
    """The file ends with a hole, so its chunks take a second call, before which a writer often commits."""
    def overwrite(calls):
        with contextlib.closing(calls), calls.opened('f', LARGE_FILE_FLAGS):
            while not is_done.is_set():
                calls.write(bytes([rng.randrange(1, 256)]) * 100)
                calls.fsync()

    is_done = threading.Event()
    with bound('busy') as m:
        m.write_file('f', b'x' * 100)
        truncate(m, 'f', 200)
        writer = threading.Thread(target=overwrite, args=[m.mount.connect()])
        writer.start()
        responses = [s3.get('busy', 'f') for _ in range(40)]
        is_done.set()
        writer.join()
    versions = {(x.headers['etag'], x.body) for x in responses if x.status == 200}
    c.ok('few get 503', sum(x.status == 503 for x in responses) <= 4, [x.status for x in responses])
    c.equal('other errors', [x for x in responses if x.status != 200 and b'keeps overwriting' not in x.body], [])
    c.equal('an ETag has one content', len(dict(versions)), len(versions))


# ---- bindings ----

def other_features_are_rejected(c):
    with bound('fixed') as m:
        m.write_file('f', b'old')
    lifecycle = {'Rule': {'Status': 'Enabled', 'Prefix': '', 'Expiration': {'Days': 1}}}
    for what, response in {
            'versioning': s3.put('fixed', '', document('VersioningConfiguration', {'Status': 'Enabled'}), versioning=''),
            'lifecycle rules': s3.put('fixed', '', document('LifecycleConfiguration', lifecycle), lifecycle='')}.items():
        c.equal(what, response.status, 501)
    c.equal('the file is unchanged', s3.get('fixed', 'f').body, b'old')
    c.equal('the bucket cannot be deleted', s3.delete('fixed').code, 'BucketNotEmpty')
    fails_with(c, 'nor removed', '-fs none', 's3', 'bucket', 'remove', 'fixed')
    fails_with(c, 'it takes no quota', 'a quota of its own', 's3', 'bucket', 'fixed', '-quota=1m')
    fails_with(c, 'undo names the files', 'fs://team/fixed', 'undo', 's3://fixed/f')
    fails_with(c, 'and so does purge', 'fs://team/fixed', 'purge', 's3://fixed')
    server.must('s3', 'bucket', 'fixed', '-fs=none', '-quota=1m')
    s3.put('fixed', 'own', b'x').must()
    c.equal('without its binding it is an ordinary bucket', s3.keys('fixed'), ['own'])


def a_binding_is_checked(c):
    server.bind_new('taken')
    s3.put(s3.create_bucket('used'), 'k').must()
    s3.create_upload(s3.create_bucket('uploading'), 'k')
    s3.set_versioning(s3.create_bucket('versioned'))
    for bucket, name, text in (('used', 'team', 'only an empty one'), ('uploading', 'team', 'only an empty one'),
                               ('versioned', 'team', 'versioning'), ('taken', 'team', 'serves other files'),
                               ('never', 'absent', 'no file system'), ('never', 'team/absent', 'absent'),
                               ('never', 'team@monday', 'snapshot')):
        fails_with(c, f'{bucket} to {name}', text, 's3', 'bucket', bucket, '-fs=' + name, '-public')
    with server.client(None) as anonymous:
        c.equal('a rejected binding publishes nothing', anonymous.get('used', 'k').status, 403)
    c.equal('a wrong name creates no bucket', s3.head('never').status, 404)
    c.ok('a binding can be repeated', '"FileSystem": "team/taken"' in server.must('s3', 'bucket', 'taken', '-fs=team/taken', '-json'))
    c.equal('an empty bucket can be deleted', s3.delete('taken').status, 204)
    with mounted('team/taken') as m:
        m.write_file('f', b'f')
    server.must('undo', 's3://taken')
    c.equal('and returns with its binding', s3.keys('taken'), ['f'])
    server.must('s3', 'bucket', 'open', '-fs=team/taken', '-public')
    with server.client(None) as anonymous:
        c.equal('one command binds and publishes', (anonymous.get('open', 'f').body, anonymous.get('open', 'g').status), (b'f', 403))


def a_removed_subvolume_is_no_empty_bucket(c):
    with bound('removed') as m:
        m.write_file('f', b'f')
    server.must('fs', 'rm', 'team/removed', '-force')
    c.equal('a list and a GET', (s3.get('removed').code, s3.get('removed', 'f').code), ('InvalidBucketState', 'InvalidBucketState'))
    server.must('undo', 'fs://team/removed')
    c.equal('an undo revives it', s3.get('removed', 'f').body, b'f')
    server.must('fs', 'rm', 'team/removed', '-force')
    server.must('fs', 'create', 'team/removed')
    c.equal('a new one of that name is not served', s3.get('removed').code, 'InvalidBucketState')


def an_outage_is_no_absence(c):
    with S3Server(o.dfs, name='apart').up() as apart, FsGateway(o.dfs, apart.masters).up() as holder, apart.client() as client:
        holder.create('home')
        apart.must('s3', 'bucket', 'home', '-fs=home')
        with mounted('home', holder) as m:
            m.write_file('f', b'f')
        client.put(client.create_bucket('plain'), 'k', b'k').must()
        c.equal('before', client.get('home', 'f').body, b'f')
        stranger = apart.new_key('stranger', plain='write')
        client.put('home', '', document('PublicAccessBlockConfiguration', {'IgnorePublicAcls': 'true'}), publicAccessBlock='').must()
        holder.kill()
        with apart.client(None) as anonymous, apart.client(stranger) as other:
            c.equal('a sender who can have no right does not reach the file system',
                    (anonymous.get('home', 'f').status, other.copy('plain', 'c', 'home', 'f').status), (403, 403))
        c.equal('an ordinary bucket works', client.get('plain', 'k').body, b'k')
        with apart.client(timeout=60) as patient:
            c.equal('the files are unavailable', patient.get('home', 'f').status, 503)
            restart = threading.Timer(2, holder.start)
            restart.start()
            c.equal('a request waits for the next holder', patient.get('home', 'f').body, b'f')
            restart.join()


with FileBucketServer(o.dfs, ['-s3.loops=2']).up() as server, server.client() as s3:
    server.must('fs', 'create', 'team')
    run_cases(checks, [every_layout_is_read, a_damaged_needle_is_an_error, an_etag_follows_the_content, no_key_leaves_the_subvolume,
                       *((lists_equal_those_of_an_ordinary_bucket, x) for x in (False, True)), directories_follow_the_setting,
                       a_directory_that_s3_has_changed_stays_a_key,
                       a_list_passes_hidden_names, buffered_changes_are_seen,
                       a_change_that_waits_ends_with_its_binding,
                       a_download_has_one_version, a_missing_needle_mixes_no_versions, a_download_follows_the_cleaner, a_download_begins_again,
                       other_features_are_rejected, a_binding_is_checked, a_removed_subvolume_is_no_empty_bucket,
                       an_outage_is_no_absence])
checks.done()
