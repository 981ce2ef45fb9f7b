#!/usr/bin/env python3
"""On six nodes with SSDs or HDDs, the contents of a subvolume lie only in the collection that it names, whoever has
written them.  A collection that is full or offline stops only its own writers.  test_placement_mounts.py has `df`.
sim: yes
tier: slow"""
import concurrent.futures
import contextlib
import errno
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.parts import PartSource
from kit.checks import Checks, arguments, run_cases
from kit.fs.faults import DrivenMount, test_program
from kit.fs.placement import FAST, IN_SLOW, ON_HDD, ON_SSD, SLOW, TwoTypes, marked
from kit.fs.relays import LARGE_BUFFER, RelayGateway
from kit.fs.servers import FsGateway
from kit.meters import seconds_of
from kit.s3.needles import stored_needles
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
KIB = 1 << 10
FILE_BYTES, RELAYED_BYTES, DEFERRED_BYTES = 20 * KIB, 300 * KIB, 4 * KIB
PROMPT_S = 3


@contextlib.contextmanager
def team(*options, mistake='', **shape):
    s = TwoTypes(o.dfs, **shape)
    if mistake:
        s.gateway.dfs, s.gateway.env = test_program(o.dfs, 'mistaken'), {'MISTAKE': mistake}
    with s.up():
        s.gateway.create('team', *options)
        s.gateway.create('team/db', f'-collection={FAST}')
        s.gateway.create('team/web')
        yield s


def mount(s, source, key=None, **env):
    process = DrivenMount(s, source, {'MOUNT_KEY_FILE': key, **env} if key else env)
    s.extras.append(process)
    process.up()
    return process


def write(calls, path, tag, size=FILE_BYTES):
    calls.write_file(path, marked(tag, size))


def write_deferred(calls, path, tag):
    with calls.opened(path, os.O_CREAT | os.O_WRONLY):
        calls.write(marked(tag, DEFERRED_BYTES), 100 * KIB)


def write_fragments(calls, path, tag):
    """The gateway joins them once the file is quiet."""
    with calls.opened(path, os.O_CREAT | os.O_WRONLY):
        for offset in range(0, 3000 * 64, 64):
            calls.write(marked(tag, 32), offset)


def needles(s, collection):
    return set().union(*(stored_needles(node, collection) for node in s.volume_nodes))


def every_mount_writes_to_the_collection_of_the_subvolume(c):
    with team() as s:
        relay = RelayGateway(o.dfs, s.masters, [], name='relay', host='127.0.0.1')
        s.extras.append(relay.up())
        ways = {'plain': mount(s, 'team'), 'keyed': mount(s, 'team', s.new_key('team'), **LARGE_BUFFER)}
        for way, process in ways.items():
            calls = process.connect()
            for directory, want in ('db', ON_SSD), ('web', ON_HDD):
                for number, size in enumerate([FILE_BYTES, *[RELAYED_BYTES] * 4]):
                    write(calls, f'{directory}/{way}{number}', way + directory, size)
                    time.sleep(0.5)
                c.equal(f'{way}: {directory}', s.places(way + directory), want)
        c.ok('relays took part', relay.relayed('write') > 0)
        confined = mount(s, 'team/db', s.new_key('team/db'), **LARGE_BUFFER).connect()
        for tag, option, want in ('own', FAST, ON_SSD), ('moved', SLOW, IN_SLOW), ('freed', 'none', ON_HDD):
            c.ok('the command says what it affects', 'only new data' in s.gateway.must('set', 'team/db', f'-collection={option}'))
            write(confined, tag, tag, RELAYED_BYTES)
            c.equal(f'a key of the subvolume after -collection {option}', s.places(tag), want)

        s.gateway.must('set', 'team', f'-collection={FAST}')
        s.gateway.must('set', 'team/web', '-collection=fs')
        for way, process in ways.items():
            calls = process.connect()
            for path, want in (f'top{way}', ON_SSD), (f'db/{way}0', ON_SSD), (f'web/{way}0', ON_HDD):
                write(calls, path, path)
                c.equal(f'once the file system has a collection: {path}', s.places(path), want)
        c.equal('old data stays', [s.places('moved'), confined.read_file('moved')], [IN_SLOW, marked('moved', RELAYED_BYTES)])
        c.equal('the check is clean', s.gateway.fs('check')[0], 0)
        c.equal('and reports the old data', [x['FileSystem'] for x in s.report('check')['Misplaced']], ['team'])


def the_gateway_rewrites_into_the_same_collection(c):
    with team() as s:
        calls = mount(s, 'team').connect()
        for directory in 'db', 'web':
            write_deferred(calls, f'{directory}/deferred', f'{directory}-deferred')
        for directory, want in ('db', ON_SSD), ('web', ON_HDD):
            c.equal(f'deferred writes to {directory}', s.wait('the drain', lambda: s.places(f'{directory}-deferred')), want)
        c.equal('the check finds them in place', s.report('check')['MisplacedBytes'], 0)
        for directory, collection, want in ('db', FAST, ON_SSD), ('web', 'fs', ON_HDD):
            before = needles(s, collection)
            write(calls, f'{directory}/pieces', directory, 200 * KIB)
            write_fragments(calls, f'{directory}/pieces', directory)
            written, content = needles(s, collection) - before, calls.read_file(f'{directory}/pieces')
            c.ok(f'{directory} is cleaned', len(written) > 2 and eventually(lambda: not written & needles(s, collection)))
            c.equal('in place', [s.places(directory), calls.read_file(f'{directory}/pieces')], [want, content])


def copies_go_to_the_collection_of_their_target(c):
    """A copy has the marks of its source, so the needles of each collection are counted."""
    def receivers(action):
        before = {name: needles(s, name) for name in ('fs', FAST, SLOW)}
        text = action()
        return [name for name, old in before.items() if needles(s, name) - old], text

    with team() as s:
        calls = mount(s, 'team').connect()
        write(calls, 'db/f', 'db')
        write(calls, 'web/f', 'web')
        backup = PartSource(o.dfs, s.masters, 'plain').take()
        for name, options, want in ('same', [], FAST), ('other', [f'-collection={SLOW}'], SLOW), ('base', ['-collection=none'], ''):
            for target, copy in ((f'clone-{name}', lambda to: s.gateway.must('clone', 'team/db', to, *options)),
                                 (f'restored-{name}', lambda to: backup.must_restore('fs://team/db', f'-to=fs://{to}', *options))):
                got = receivers(lambda: copy(f'team/{target}'))[0]
                c.equal(target, [got, s.report('info', f'team/{target}')['Collection']], [[want or 'fs'], want])
                c.equal('has the file', calls.read_file(f'{target}/f'), marked('db', FILE_BYTES))
        status, text = s.gateway.fs('clone', 'team/db', 'team/clone-same', f'-collection={SLOW}')
        c.ok('a repeated clone names no other collection', status == 1 and 'another collection' in text, text)
        c.equal('a target that exists keeps its own',
                receivers(lambda: backup.must_restore('fs://team/web/f', '-to=fs://team/db/g'))[0], [FAST])
        c.equal('a whole file system', receivers(lambda: backup.must_restore('fs://team', '-to=fs://copy'))[0], ['fs', FAST])
        c.equal('has the settings', [x['Collection'] for x in s.report('ls', 'copy')['Subvolumes']], [FAST, ''])

        with TwoTypes(o.dfs, 0, 2).up() as bare:
            backup.masters = bare.masters
            c.ok('a cluster without the collection warns', FAST in backup.must_restore('fs://team/db'))
            c.equal('and uses the base', bare.places('db'), ON_HDD)
        with backup.restored() as r, FsGateway(o.dfs, r.masters).up() as gateway:
            c.ok('a restored cluster has the setting', FAST in gateway.must('info', 'team/db'))


def a_subvolume_stays_on_its_disks_after_a_repair(c):
    with team() as s:
        calls = mount(s, 'team').connect()
        for number in range(4):
            write(calls, f'db/{number}', 'db')
            write(calls, f'web/{number}', 'web')
        next(node for node in s.ssd_nodes if stored_needles(node, FAST)).kill()
        s.repair_now()
        c.equal('the places', [s.places('db'), s.places('web')], [ON_SSD, ON_HDD])
        c.equal('the replicas', [stored_needles(node, FAST) for node in s.ssd_nodes if node.running], [needles(s, FAST)] * 2)


def seconds_for_others(s, calls, tag):
    """The longest of several writes to `web`, which together exceed the mount's buffer."""
    def timed(number):
        began = time.monotonic()
        write(calls, f'web/{tag}{number}', tag, 200 * KIB)
        return time.monotonic() - began
    return max(map(timed, range(8)))


def drain_one(s, calls, tag):
    write_deferred(calls, f'web/{tag}', tag)
    s.wait('the drain', lambda: s.places(tag))


def an_offline_collection_stops_only_its_own_writers(c):
    with team() as s, concurrent.futures.ThreadPoolExecutor() as pool:
        process = mount(s, 'team')
        calls = process.connect()
        write(calls, 'db/first', 'db')
        for node in s.ssd_nodes:
            node.freeze()
        write_deferred(calls, 'db/deferred', 'waiting')
        stalled = [pool.submit(write, process.connect(), f'db/{number}', 'db', 400 * KIB) for number in range(3)]
        time.sleep(PROMPT_S)
        c.ok('others write at once', seconds_for_others(s, calls, 'web') < PROMPT_S)
        write_deferred(calls, 'web/deferred', 'drained')
        c.equal('their deferred writes are drained', s.wait('the drain', lambda: s.places('drained')), ON_HDD)
        took_s = max(seconds_of(lambda: drain_one(s, calls, f'later{number}')) for number in range(2))
        c.ok('the next drains leave the offline collection out', took_s < 2 * PROMPT_S, took_s)
        c.ok('its own wait', not any(future.done() for future in stalled))
        for node in s.ssd_nodes:
            node.thaw()
        for future in stalled:
            future.result()
        c.equal('nothing has spilled over', [s.places('db'), s.wait('the drain', lambda: s.places('waiting'))], [ON_SSD] * 2)


def stalled_mounts_leave_the_gateway_its_memory(c, mistake=''):
    """Together they send more than the 192 MiB that a gateway has for large requests with keys."""
    def stream(calls, number):
        with calls.opened(f'stream{number}', os.O_CREAT | os.O_WRONLY | os.O_DIRECT):
            for offset in range(0, 28 << 20, len(piece)):
                calls.write(piece, offset)

    def write_other(calls):
        with calls.opened('large', os.O_CREAT | os.O_WRONLY | os.O_DIRECT):
            for offset in range(0, 4 << 20, len(piece)):
                calls.write(marked('web', len(piece)), offset)

    piece = marked('db', 512 * KIB)
    with team(ssds=2, hdds=2, mistake=mistake) as s, concurrent.futures.ThreadPoolExecutor(9) as pool:
        key = s.new_key('team/db')
        writers = [mount(s, 'team/db', key, **LARGE_BUFFER).connect() for _ in range(8)]
        other = mount(s, 'team/web', s.new_key('team/web'), **LARGE_BUFFER).connect()
        write(writers[0], 'first', 'db')
        for node in s.ssd_nodes:
            node.freeze()
        streams = [pool.submit(stream, calls, number) for number, calls in enumerate(writers)]
        time.sleep(7)
        for _ in range(4):  # the stalled writes fail and are sent again, which frees their memory for a moment
            others = pool.submit(write_other, other)
            if concurrent.futures.wait([others], timeout=1).not_done:
                break
            time.sleep(0.5)
        c.equal('whether another tenant always writes at once', others.done(), not mistake)
        c.ok('they wait', not any(future.done() for future in streams))
        for node in s.ssd_nodes:
            node.thaw()
        c.equal('and lose nothing', [future.exception() for future in [*streams, others]], [None] * 9)
        with writers[0].opened('stream7', os.O_RDONLY | os.O_DIRECT):
            c.ok('the content', writers[0].read_direct(27 << 20) == piece[:128 * KIB])


def without_the_stall_watch_they_use_it_up(c):
    stalled_mounts_leave_the_gateway_its_memory(c, 'no_stall_watch')


def a_quota_does_not_wait_for_another_collection(c):
    """A write that may exceed the quota first waits for the buffered writes that count for it."""
    with team(ssds=2, hdds=2) as s, concurrent.futures.ThreadPoolExecutor() as pool:
        s.gateway.must('set', 'team/web', '-quota=300k')
        process = mount(s, 'team', **LARGE_BUFFER)
        calls = process.connect()
        write(calls, 'db/first', 'db')
        for node in s.ssd_nodes:
            node.freeze()
        stalled = pool.submit(write, process.connect(), 'db/stalled', 'db', 400 * KIB)
        time.sleep(1)
        error = None
        try:
            with calls.opened('web/f', os.O_CREAT | os.O_WRONLY):
                calls.write(marked('web', 200 * KIB))
                calls.write(marked('web', 200 * KIB), 200 * KIB)
        except OSError as e:
            error = e.errno
        c.equal('it is judged while the other still waits', (error, stalled.done()), (errno.EDQUOT, False))
        for node in s.ssd_nodes:
            node.thaw()
        stalled.result()


def a_full_collection_stops_only_its_own_writers(c):
    if not simulation.may_mount():
        return c.skip('a full collection', 'it needs small disks')
    with team(ssds=2, hdds=2, ssd_size='16m') as s:
        calls = mount(s, 'team').connect()
        write(calls, 'web/removed', 'web')
        calls.unlink('web/removed')
        count, error = 0, None
        try:
            for count in range(100):
                write(calls, f'db/{count}', 'db', 500 * KIB)
        except OSError as e:
            error = e.errno
        c.ok('its writer gets ENOSPC', error == errno.ENOSPC and count > 10, (error, count))
        c.ok('others write at once', seconds_for_others(s, calls, 'web') < PROMPT_S)
        c.equal('nothing has spilled over', s.places('db'), ON_SSD)
        s.gateway.must('create', 'team/large')
        for number in range(8):
            write(calls, f'large/{number}', 'large', 500 * KIB)
        status, text = s.gateway.fs('clone', 'team/large', 'team/copy', f'-collection={FAST}')
        c.ok('a clone does not fit in it', status == 1 and f'{FAST} has only' in text, text)
        for number in range(count):
            calls.unlink(f'db/{number}')

        def has_room():
            with contextlib.suppress(OSError):
                write(calls, 'db/again', 'db', 500 * KIB)
                return True
            return False
        s.wait('the room of its trash', has_room, 300)
        c.equal('the others keep their trash', s.report('info', 'team/web')['TrashFiles'], 1)


def commands_check_and_show_the_collection(c):
    with team(ssds=2, hdds=2) as s:
        s.must('collection', 'set', 's3@fast', '-disk=ssd')
        for name in 'fs@unknown', 's3@fast', 'fs@', 'fs@fast@x', 'photos', 'x' * 300, 'fs@a&b':
            for words in ['create', 'new'], ['create', 'team/new'], ['set', 'team', '-quota=1m'], ['clone', 'team/web', 'team/new']:
                status, text = s.gateway.fs(*words, f'-collection={name}')
                c.ok(f'{words[0]} with {name[:12]} lists the valid names', status == 1 and FAST in text and SLOW in text, text)
        c.equal('and changes nothing', [(x['Name'], x['QuotaBytes'], x['Subvolumes']) for x in s.report('ls')['FileSystems']],
                [('team', 0, 2)])
        c.ok('a list without collections has no such column', 'COLLECTION' not in s.gateway.must('ls'))
        s.gateway.create('archive', f'-collection={SLOW}')
        s.gateway.create('archive/old')
        c.equal('JSON', [x['Collection'] for x in s.report('ls')['FileSystems']], [SLOW, ''])
        for words, want in (['ls'], SLOW), (['ls', 'team'], FAST), (['info', 'archive/old'], f'{SLOW}, that of the file system'):
            c.ok(' '.join(words), want in s.gateway.must(*words))
        c.ok('the status', eventually(lambda: f'collection {SLOW}' in s.must('status')))


if not simulation.ACTIVE:
    checks.skip_all('its mounts and its waits need the simulation')
run_cases(checks, [every_mount_writes_to_the_collection_of_the_subvolume, the_gateway_rewrites_into_the_same_collection,
                   copies_go_to_the_collection_of_their_target, a_subvolume_stays_on_its_disks_after_a_repair,
                   an_offline_collection_stops_only_its_own_writers, stalled_mounts_leave_the_gateway_its_memory,
                   without_the_stall_watch_they_use_it_up,
                   a_quota_does_not_wait_for_another_collection, a_full_collection_stops_only_its_own_writers,
                   commands_check_and_show_the_collection])
checks.done()
