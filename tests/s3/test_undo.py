"""`dfs undo` and `dfs purge` for S3 objects and buckets, and `dfs s3 check`.
scale: asan
sim: yes"""
import concurrent.futures
import datetime
import json
import os
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.client import vacuum
from kit.purge import purge_trash
from kit.s3.client import MIB, PART_MIN, tagging
from kit.s3.needles import check, stored_needles, write_orphan
from kit.s3.servers import S3Server
from kit.system import run
from kit.wait import eventually, wait_for

o = arguments(__doc__)


def next_second():
    """Waits for a new second, and returns the option that names it."""
    second = int(time.time()) + 1
    wait_for('the next second', lambda: time.time() >= second)
    return datetime.datetime.fromtimestamp(second, datetime.UTC).strftime('-since=%Y-%m-%dT%H:%M:%SZ')


def contents(bucket):
    return {key: s3.get(bucket, key).body for key in s3.keys(bucket)}


def undo_restores_deleted_and_replaced_objects(c):
    b = s3.create_bucket('mistake')
    before = {'dir/a': b'a', 'dir/b\n': b'b', 'dir/large': bytes(5 * MIB), 'directory': b'd', 'other': b'o'}
    for key, data in before.items():
        s3.put(b, key, data, {'x-amz-meta-of': 'before'}).must()
    modified = s3.head(b, 'dir/a').headers['last-modified']
    since = next_second()
    s3.delete_many(b, ['dir/large', 'directory', 'other']).must()
    for key, data in (('dir/a', b'1'), ('dir/a', b'2'), ('dir/b\n', b'3'), ('dir/new', b'new')):
        s3.put(b, key, data).must()
    after, later = contents(b), next_second()

    output = server.must('undo', f's3://{b}', since, '-dry')
    c.ok('a dry run lists the objects, and escapes their keys', '5 objects' in output and 'dir/b%0a would be' in output.lower(), output)
    c.equal('and changes nothing', contents(b), after)
    status, output = server.command('undo', f's3://{b}/dire', since)
    c.ok('the start of a name needs -prefix, and the error says so', status == 1 and f's3://{b}/dire -prefix -since' in output, output)
    server.must('undo', f's3://{b}/dir', since)
    c.equal('a directory does not', contents(b), {'dir/new': b'new', **{k: v for k, v in before.items() if k.startswith('dir/')}})
    headers = s3.head(b, 'dir/a').headers
    c.equal('the time and the metadata are the old ones', (headers['last-modified'], headers['x-amz-meta-of']), (modified, 'before'))
    output = server.must('undo', f's3://{b}/dir', '-prefix', since)
    c.ok('a further run restores only what is left', '1 object ' in output and s3.get(b, 'directory').body == b'd', output)
    server.must('undo', f's3://{b}/dir/', later)
    c.equal('an undo can be undone', (s3.get(b, 'dir/a').body, s3.get(b, 'dir/b\n').body), (b'2', b'3'))
    server.must('undo', f's3://{b}/other', f's3://{b}/dir/a')
    c.equal('without a time the last change is reverted, unless it was an undo', (s3.get(b, 'other').body, s3.get(b, 'dir/a').body),
            (b'o', b'2'))


def an_emptied_key_gets_its_newest_version(c):
    def versions(key):
        return s3.get(b, versions='', prefix=key).must().texts('Version/VersionId')

    b = s3.create_bucket('emptied')
    s3.put(b, 'few', b'null').must()
    s3.set_versioning(b)
    for key, count in ('few', 3), ('many', 300):
        marker = s3.delete(b, key).must().version
        for number in range(count):
            s3.put(b, key, str(number).encode()).must()
        before = versions(key)
        s3.delete_many(b, [{'Key': key, 'VersionId': x} for x in (*before, marker)]).must()
        for attempt in 'the undo', 'its repetition':
            server.must('undo', f's3://{b}/{key}')
            c.ok(f'{key} versions after {attempt}', (s3.get(b, key).body, versions(key)) == (str(count - 1).encode(), before))
    purge_trash(o.dfs, server.masters, f's3://{b}')
    c.equal('a purge leaves them, with the right counters', (contents(b), check(server)['Clean']), ({'few': b'2', 'many': b'299'}, True))


def a_key_gets_the_versions_of_its_whole_removal(c):
    b = s3.create_bucket('paused')
    s3.set_versioning(b)
    s3.delete(b, 'key', versionId=s3.put(b, 'key', b'earlier').must().version).must()
    versions = [s3.put(b, 'key', content).must().version for content in (b'old', b'new')]
    for version in reversed(versions):
        time.sleep(3)
        s3.delete(b, 'key', versionId=version).must()
    server.must('undo', f's3://{b}/key')
    c.equal('across a pause, but not across a write', s3.get(b, versions='').must().texts('Version/VersionId'), versions[::-1])


def markers_in_the_trash_are_not_counted(c):
    b = s3.create_bucket('counted')
    s3.set_versioning(b)
    s3.put(b, 'dir/a', b'a').must()
    s3.delete(b, 'dir/a').must()
    server.must('undo', f's3://{b}/dir/')
    c.equal('after an undo', s3.head(b, '', {'x-dfs-usage': 'true'}).must().headers['x-dfs-trash-objects'], '0')
    server.must('purge', f's3://{b}')


def a_version_returns_above_a_later_one(c):
    b = s3.create_bucket('later')
    s3.put(b, 'null', b'lost').must()
    s3.set_versioning(b, 'Suspended')
    s3.delete(b, 'null').must()
    s3.set_versioning(b)
    s3.delete(b, 'numbered', versionId=s3.put(b, 'numbered', b'lost').must().version).must()
    for key in 'null', 'numbered':
        s3.put(b, key, b'later').must()
        c.equal(f'{key}, also after a repetition', [(server.command('undo', f's3://{b}/{key}')[0], s3.get(b, key).body) for _ in 'ab'],
                [(0, b'lost')] * 2)


def a_hidden_null_version_replaces_no_new_object(c):
    b = s3.create_bucket('hidden')
    s3.put(b, 'key', b'hidden').must()
    s3.set_versioning(b)
    s3.delete(b, 'key').must()
    s3.set_versioning(b, 'Suspended')
    since = next_second()
    for content in b'first', b'second':
        s3.put(b, 'key', content).must()
        server.must('undo', f's3://{b}', since)
        c.equal(f'after the {content.decode()} upload', contents(b), {'key': b'first'})


def wrong_commands_are_rejected(c):
    b = s3.create_bucket('plain')
    for want, *words in ((2, 'undo', 's3://'), (2, 'undo', 's3://Bad_Name/a'), (2, 'undo', f's3://{b}/' + 'k' * 1025),
                         (1, 'undo', f's3://{b}/a', '-prefix'), (2, 'undo', f's3://{b}', '-since=tomorrow'),
                         (2, 'undo', f's3://{b}/a', '3,01637037d6'), (2, 'undo', '3,01637037d6', '-prefix'),
                         (2, 'purge', f's3://{b}', '-all'), (2, 'purge', '-all', '-prefix'), (1, 'undo', f's3://{b}'),
                         (1, 'undo', f's3://{b}/never'), (1, 'undo', 's3://unknown', '-since=1h'), (1, 'purge', 's3://unknown')):
        status, output = server.command(*words)
        c.ok(' '.join(words)[:60], status == want and output.strip() != '', f'{status}: {output}')


def undo_respects_the_quota(c):
    b = s3.create_bucket('limited')
    for key in ('a', 'b'):
        s3.put(b, key, bytes(700_000)).must()
        s3.delete(b, key).must()
    server.must('s3', 'bucket', b, '-quota=1m')
    status, output = server.command('undo', f's3://{b}', '-since=1h')
    c.ok('what fits is restored, and the rest is named', (status, s3.keys(b)) == (1, ['a']) and 'quota' in output, output)


def a_deleted_bucket_returns(c):
    b = s3.create_bucket('deleted')
    reader = s3.with_key(server.new_key('reader', deleted='read'))
    s3.put(b, '', tagging({'a': '1'}), tagging='').must()
    s3.put(b, 'key', b'old').must()
    since = next_second()
    s3.delete(b, 'key').must()
    s3.delete(b).must()
    output = server.must('undo', f's3://{b}', since, '-dry')
    c.ok('a dry run names the bucket and its object', output.count('would be restored') == 3 and s3.head(b).status == 404, output)
    s3.create_bucket(b)
    status, output = server.command('undo', f's3://{b}', since)
    c.ok('not while another bucket has its name', status == 1 and 'a new bucket has its name' in output and not s3.keys(b), output)
    s3.delete(b).must()
    server.must('undo', f's3://{b}', since)
    c.ok('with its objects and the rights to it', eventually(lambda: reader.get(b, 'key').body == b'old'))
    c.equal('and with its settings', s3.get(b, tagging='').texts('TagSet/Tag/Key'), ['a'])
    reader.close()
    s3.delete(b, 'key').must()
    s3.delete(b).must()
    output = server.must('undo', f's3://{b}', '-dry')
    c.ok('without a time, a dry run names its object too', f's3://{b}/key would be' in output and s3.head(b).status == 404, output)
    c.equal('and that returns', [(server.command('undo', f's3://{b}')[0], s3.keys(b)) for _ in 'ab'], [(0, ['key'])] * 2)
    s3.delete(b, 'key').must()
    s3.delete(b).must()
    purge_trash(o.dfs, server.masters, f's3://{b}')
    c.equal('but not after a purge', server.command('undo', f's3://{b}', since)[0], 1)


def purge_frees_the_needles(c):
    b = s3.create_bucket('purged')
    others = stored_needles(server)
    s3.put(b, 'kept', b'kept').must()
    s3.copy(b, 'dir/copy', b, 'kept').must()
    kept = stored_needles(server) - others
    s3.put(b, 'dir/small', b'small').must()
    s3.put_multipart(b, 'dir/parts', [bytes(PART_MIN), b'end'])
    doomed = stored_needles(server) - others - kept
    s3.delete_many(b, ['dir/copy', 'dir/small', 'dir/parts']).must()
    output = purge_trash(o.dfs, server.masters, f's3://{b}/dir/') + server.must('purge', f's3://{b}', '-dry')
    c.ok('neither a key that is only a prefix nor a dry run removes anything', 'add -prefix' in output and '3 past versions' in output,
         output)
    purge_trash(o.dfs, server.masters, f's3://{b}/dir/', '-prefix')
    c.ok('the needles go', len(doomed) >= 4 and eventually(lambda: not stored_needles(server) & doomed), doomed)
    c.equal('the source of a purged copy stays', s3.get(b, 'kept').body, b'kept')
    c.equal('nothing can be restored', server.command('undo', f's3://{b}/dir/small')[0], 1)


def the_check_is_right_while_clients_write(c):
    b, stop = s3.create_bucket('busy'), threading.Event()

    def change(name):
        with server.client() as own:
            while not stop.is_set():
                own.put(b, name, b'data').must()
                own.copy(b, 'a' + name, b, name).must()
                own.delete(b, name).must()
                upload = own.create_upload(b, name)
                own.put_part(b, name, upload, 1, b'part').must()
                own.delete(b, name, uploadId=upload).must()

    def purge():
        while not stop.is_set():
            purge_trash(o.dfs, server.masters, f's3://{b}')

    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = [pool.submit(change, 'x'), pool.submit(change, 'y'), pool.submit(purge)]
        try:
            c.equal('it finds nothing', [check(server)['Findings'] for _ in range(3)], [[]] * 3)
        finally:
            stop.set()
        for future in running:
            future.result()


def the_check_finds_lost_and_stray_needles(c):
    b = s3.create_bucket('damaged')
    others = stored_needles(server)
    s3.put(b, 'large', bytes(5 * MIB)).must()
    lost = min(stored_needles(server) - others)
    stray, users = write_orphan(server, server.assign('collection=s3')['fid']), server.assign('collection=s3')['fid']
    server.write(users, b'a file')
    server.delete(lost)
    status, output = server.command('s3', 'check', '-json')
    found = [(x['Kind'], x.get('Bucket'), x.get('Key'), x['Fid']) for x in json.loads(output)['Findings']]
    c.equal('both are named', (status, found), (1, [('Missing', b, 'large', lost), ('Orphans', None, None, stray)]))
    c.equal("a user's file is listed apart", json.loads(output)['OtherFids'], [users])
    c.equal('a dry run reports them too', server.command('s3', 'check', '-repair', '-dryRun')[0], 1)
    c.ok('the orphan is not deleted unasked', stray in stored_needles(server))
    status, output = server.command('s3', 'check', '-repair')
    c.ok('-repair deletes it, and still reports the loss', status == 1 and stray not in stored_needles(server) and
         f's3://{b}/large has lost' in output, output)
    vacuum(server.master)
    status, text = run([o.dfs, *output.partition('run: dfs ')[2].splitlines()[0].split()])
    c.ok('the command that it prints brings the orphan back', status == 0 and server.read(stray) == b'orphan', text)
    s3.delete(b, 'large').must()
    purge_trash(o.dfs, server.masters, f's3://{b}')
    server.must('s3', 'check', '-repair', '-force')
    c.equal('after the object is purged, the check passes', server.command('s3', 'check')[0], 0)
    c.equal("not even -force deletes the user's file", server.read(users), b'a file')


checks = Checks()
with S3Server(o.dfs, ['-s3.partitions=2']).up() as server, server.client() as s3:
    checks.equal('partitions that were never used count as empty', check(server)['Clean'], True)
    run_cases(checks, [undo_restores_deleted_and_replaced_objects, wrong_commands_are_rejected, undo_respects_the_quota,
                       a_deleted_bucket_returns, purge_frees_the_needles, the_check_is_right_while_clients_write,
                       an_emptied_key_gets_its_newest_version, a_key_gets_the_versions_of_its_whole_removal,
                       markers_in_the_trash_are_not_counted, a_version_returns_above_a_later_one,
                       a_hidden_null_version_replaces_no_new_object, the_check_finds_lost_and_stray_needles])
    checks.equal('the server exits with 0', server.end(), 0)
checks.done()
