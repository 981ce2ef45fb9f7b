#!/usr/bin/env python3
"""The NBD gateway over raw sockets: the handshake, every command, and what bad input gets.

tier: quick
scale: asan
sim: yes"""
import contextlib
import os
import select
import struct
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.nbd import BLOCK, Disks, Gateway, Rejected, with_length
from kit.node import Server
from kit.system import free_port
from kit.wait import PATIENCE_S, eventually

MIB = 1 << 20
SIZE, LARGE = 64 * MIB, 1 << 40
PATTERN = bytes(range(1, 256)) * 64
REP_TOO_BIG = nbd.REP_ERROR | 9
ALLOCATION = with_length('base:allocation')


def option_header(option, length):
    return nbd.OPTION_MAGIC + struct.pack('>II', option, length)


def request_header(command, offset=0, length=0, magic=nbd.REQUEST_MAGIC):
    return struct.pack('>IHHQQI', magic, 0, command, 1, offset, length)


def rejection(client, option, data=b''):
    """The error code of the reply, or None."""
    try:
        client.option(option, data)
    except Rejected as e:
        return e.code
    return None


def queries(export, *texts):
    return with_length(export) + struct.pack('>I', len(texts)) + b''.join(map(with_length, texts))


def exports_are_listed_and_described(c):
    with gateway.connect().greet() as client:
        c.equal('the list has disks and snapshots', sorted(client.exports()), ['idle', 'large', 'vm', 'vm@first'])
        for name, read_only in ('idle', False), ('vm@first', True):
            info = {body[:2]: body[2:] for _, body in client.option(nbd.OPT_INFO, with_length(name) + struct.pack('>HH', 1, 999))}
            size, flags = struct.unpack('>QH', info[b'\0\0'])
            c.equal(f'size and mode of {name}', (size, bool(flags & nbd.EXPORT_READ_ONLY)), (SIZE, read_only))
            c.equal('the block sizes', struct.unpack('>III', info[b'\0\3']), (1, BLOCK, 32 * MIB))
        c.equal('neither takes the disk', disks.info('idle')['Epoch'], 0)
        for texts, count in ((), 1), (('base:',), 1), (('qemu:dirty-bitmap:x', 'base:other'), 0):
            c.equal(f'contexts for {texts}', len(client.option(nbd.OPT_LIST_META_CONTEXT, queries('vm', *texts))), count)
        c.equal('an abort is acknowledged and closes', (client.option(nbd.OPT_ABORT, b'ignored'), client.read_until_closed()), ([], b''))


def old_clients_choose_by_export_name(c):
    for flags, padding in (0, 124), (nbd.FIXED_NEWSTYLE | nbd.NO_ZEROES, 0):
        with gateway.connect().greet(flags) as client:
            client.send(option_header(nbd.OPT_EXPORT_NAME, 2) + b'vm')
            client.submit(nbd.READ, 0, 100)  # before the handshake has ended
            c.equal(f'flags {flags}: size and padding', (client.unpack('>QH')[0], client.receive(padding)), (SIZE, bytes(padding)))
            c.equal('the read', client.reply().data, PATTERN[:100])


def bad_options_are_rejected(c):
    with gateway.connect().greet() as client:
        for what, option, data, code in [
                ('an unknown option', 12345, b'', nbd.REP_UNSUPPORTED),
                ('an unknown option with much data', 12345, option_header(nbd.OPT_ABORT, 0) * 65536, nbd.REP_UNSUPPORTED),
                ('a list with data', nbd.OPT_LIST, b'x', nbd.REP_INVALID),
                ('structured replies with data', nbd.OPT_STRUCTURED_REPLY, b'x', nbd.REP_INVALID),
                ('TLS that is not configured', nbd.OPT_STARTTLS, b'', nbd.REP_POLICY),
                ('no data', nbd.OPT_GO, b'', nbd.REP_INVALID),
                ('a name longer than the option', nbd.OPT_GO, b'\xff\xff\xff\xffvm\0\0', nbd.REP_INVALID),
                ('missing information requests', nbd.OPT_GO, with_length('vm') + b'\0\2\0\3', nbd.REP_INVALID),
                ('bytes after the end', nbd.OPT_INFO, with_length('vm') + bytes(3), nbd.REP_INVALID),
                ('too much data', nbd.OPT_GO, with_length('v' * 100000) + bytes(2), REP_TOO_BIG),
                ('a context before structured replies', nbd.OPT_SET_META_CONTEXT, queries('vm', 'base:allocation'), nbd.REP_INVALID),
                ('missing queries', nbd.OPT_LIST_META_CONTEXT, with_length('vm') + b'\xff' * 4 + ALLOCATION, nbd.REP_INVALID)]:
            c.equal(what, rejection(client, option, data), code)
        for name in '', 'none', 'none@first', 'vm@none', 'vm@', 'vm\0', 'vm\n', '../vm', 'vm@clone:0', 'v' * 4096:
            codes = [rejection(client, option, with_length(name) + bytes(2)) for option in (nbd.OPT_INFO, nbd.OPT_GO)]
            c.equal(f'the export {name[:12]!r}', codes, [nbd.REP_UNKNOWN] * 2)
        client.go('vm')
        c.equal('the connection is still usable', client.read(0, 100), PATTERN[:100])


def malformed_input_closes_the_connection(c):
    flags = struct.pack('>I', nbd.FIXED_NEWSTYLE)
    for what, data in [('unknown flags', struct.pack('>I', 5)), ('HTTP', b'GET / HTTP/1.1\r\n\r\n'), ('a wrong magic', flags + bytes(16)),
                       ('an option of 4 GiB', flags + option_header(nbd.OPT_GO, 2 ** 32 - 1)),
                       ('an unknown export by name', flags + option_header(nbd.OPT_EXPORT_NAME, 4) + b'none')]:
        with gateway.connect() as client:
            client.receive(18)
            client.send(data)
            c.equal(what, client.read_until_closed(), b'')
    for what, data in [('a request with a wrong magic', request_header(nbd.TRIM, 0, BLOCK, magic=1)),
                       ('a write of more than 32 MiB', request_header(nbd.WRITE, 0, 32 * MIB + 1))]:
        with gateway.connect('vm') as client:
            client.send(data)
            c.equal(what, client.read_until_closed(), b'')
    with gateway.connect('vm') as client:
        client.send(request_header(nbd.WRITE, 0, 2 * BLOCK) + bytes(BLOCK))
    c.ok('no connection is left', eventually(lambda: metric(metrics, 'dfs_nbd_connections') == 0))
    c.equal('they are counted', metric(metrics, 'dfs_nbd_dropped_connections_total', {'reason': 'protocol'}), 7)
    with gateway.connect('vm') as client:
        c.equal('the disk is untouched, also by half a write', client.read(0, len(PATTERN)), PATTERN)


def bad_requests_get_errors(c, structured):
    disguised = request_header(nbd.TRIM, 0, BLOCK) * 4000  # a payload that would do damage if it were taken for requests
    with gateway.connect('vm', structured=structured) as client:
        for what, error, request in [
                ('a read past the end', nbd.EINVAL, (nbd.READ, SIZE - 1, 2)),
                ('a read whose end overflows', nbd.EINVAL, (nbd.READ, 2 ** 64 - 1, 2)),
                ('a read of more than 32 MiB', nbd.EOVERFLOW if structured else nbd.EINVAL, (nbd.READ, 0, 32 * MIB + 1)),
                ('an empty read', nbd.EINVAL, (nbd.READ, 0, 0)),
                ('an empty write', nbd.EINVAL, (nbd.WRITE, 0, 0)),
                ('a write past the end', nbd.ENOSPC, (nbd.WRITE, SIZE - 1, None, disguised)),
                ('a write with an unknown flag', nbd.EINVAL, (nbd.WRITE, 0, None, disguised, 1 << 15)),
                ('zeroes past the end', nbd.ENOSPC, (nbd.WRITE_ZEROES, 0, SIZE + 1)),
                ('a trim past the end', nbd.EINVAL, (nbd.TRIM, 0, SIZE + 1)),
                ("a trim with another command's flag", nbd.EINVAL, (nbd.TRIM, 0, BLOCK, b'', nbd.NO_HOLE)),
                ('a flush with a range', nbd.EINVAL, (nbd.FLUSH, 0, 1)),
                ('a block status past the end', nbd.EINVAL, (nbd.BLOCK_STATUS, SIZE, 1)),
                ('a command that is not offered', nbd.EINVAL, (nbd.CACHE, 0, BLOCK)),
                ('an unknown command', nbd.EINVAL, (0xffff, 0, BLOCK))]:
            c.equal(what, client.request(*request).error, error)
        c.equal('the disk is untouched', (client.read(0, len(PATTERN)), client.read(SIZE - 1, 1)), (PATTERN, b'\0'))


def a_snapshot_is_read_only(c):
    with gateway.connect('vm@first') as client:
        errors = [client.request(*x).error for x in [(nbd.WRITE, 0, None, b'x'), (nbd.TRIM, 0, BLOCK), (nbd.WRITE_ZEROES, 0, BLOCK)]]
        c.equal('changes are rejected', errors, [nbd.EPERM] * 3)
        c.equal('its bytes', client.read(0, len(PATTERN)), PATTERN)


def block_status_needs_the_context_of_its_export(c):
    for what, selections in [('no selection', []), ('that of another export', [queries('large', 'base:allocation')]),
                             ('a wildcard', [queries('vm', 'base:')]), ('one that failed', [queries('vm', 'base:allocation'), b'x'])]:
        with gateway.connect().greet() as client:
            client.option(nbd.OPT_STRUCTURED_REPLY)
            for data in selections:
                rejection(client, nbd.OPT_SET_META_CONTEXT, data)
            client.go('vm')
            c.equal(what, client.request(nbd.BLOCK_STATUS, 0, BLOCK).error, nbd.EINVAL)


def every_command_works(c):
    with gateway.connect('large', structured=True) as client, gateway.connect('large') as other:
        client.must(nbd.WRITE, LARGE - 5000, data=PATTERN[:5000], flags=nbd.FUA)
        c.equal('another connection reads an unaligned write', other.read(LARGE - 5001, 5001), b'\0' + PATTERN[:5000])
        client.must(nbd.WRITE, BLOCK, data=PATTERN[:3 * BLOCK])
        client.must(nbd.WRITE_ZEROES, 2 * BLOCK, BLOCK + 1, flags=nbd.FUA | nbd.NO_HOLE | nbd.FAST_ZERO)
        client.must(nbd.FLUSH, flags=nbd.FUA)
        c.equal('zeroes', client.must(nbd.READ, 3 * BLOCK - 1, 3, flags=nbd.FUA | nbd.DONT_FRAGMENT), b'\0\0' + PATTERN[2 * BLOCK + 1:][:1])
        hole = nbd.STATE_HOLE | nbd.STATE_ZERO
        c.equal('the block status', client.must(nbd.BLOCK_STATUS, 0, 4 * BLOCK, flags=nbd.FUA), [(BLOCK, hole), (BLOCK, 0)] * 2)
        c.equal('REQ_ONE', client.must(nbd.BLOCK_STATUS, BLOCK + 1, MIB, flags=nbd.REQ_ONE), [(BLOCK - 1, 0)])
        cookies = {client.submit(nbd.TRIM, offset, 1 << 31, flags=nbd.FUA) for offset in range(0, LARGE, 1 << 31)}
        c.equal('the whole disk is trimmed, as by mkfs', {client.reply()[:2] for _ in cookies}, {(x, 0) for x in cookies})
        c.equal('and nothing is left', client.extents(), [])
        cookie = client.submit(nbd.WRITE, 0, data=b'last')
        client.send(request_header(nbd.DISC))
        c.equal('a disconnect completes the requests before it', (client.reply()[:2], client.read_until_closed()), ((cookie, 0), b''))
        c.equal('their effect', other.read(0, 4), b'last')


def a_client_that_takes_no_replies_is_bounded(c):
    with gateway.connect('large') as client, gateway.connect('vm') as other:
        client.send(request_header(nbd.READ, MIB, 32 * MIB) * 200)
        c.ok('it gets 64 MiB', eventually(lambda: metric(metrics, 'dfs_nbd_buffer_bytes') == 64 * MIB))
        c.equal('others are served', other.read(0, 100), PATTERN[:100])
        c.ok('and it gets no more', eventually(lambda: metric(metrics, 'dfs_nbd_buffer_bytes') == 64 * MIB))
    c.ok('the memory is freed', eventually(lambda: metric(metrics, 'dfs_nbd_buffer_bytes') == 0))


def stalled_clients_hold_up_only_themselves(c, request):
    """They ask for many times the gateway's memory, so a client that queued behind them would wait until most were dropped."""
    with contextlib.ExitStack() as stack:
        stalled = [stack.enter_context(gateway.connect('large')) for _ in range(200)]
        early = stack.enter_context(gateway.connect('large'))
        for client in stalled:
            client.send(request_header(request, MIB, 32 * MIB) + b'part' * (request == nbd.WRITE))
            if client is stalled[50]:
                c.ok('they take the memory', eventually(lambda: metric(metrics, 'dfs_nbd_buffer_bytes') >= 128 * MIB))
                early.submit(nbd.WRITE, 0, data=bytes(MIB // 2))
        c.equal('a client that came in between writes', early.reply().error, 0)
        other, began = stack.enter_context(gateway.connect('large')), time.monotonic()
        for i in range(8):
            other.write(0, bytes([i + 1]) * MIB)
        c.equal('another client writes and reads', other.read(0, MIB), bytes([8]) * MIB)
        print(f'# that took {time.monotonic() - began:.1f} s')
        if request == nbd.WRITE:  # a client that reads nothing does not notice that it was dropped
            c.ok('the client that has waited longest gets a turn', stalled[7].poll(select.POLLRDHUP, PATIENCE_S))
            c.ok('before the newer stalled clients had theirs', not all(client.poll(select.POLLRDHUP, 0) for client in stalled[100:]))
        other.trim(0, MIB)
    c.ok('the memory is freed', eventually(lambda: metric(metrics, 'dfs_nbd_buffer_bytes') == 0))


o = arguments(__doc__)
checks = Checks()
server = Server(o.dfs)
disks = Disks(o.dfs, server.master)
for disk, disk_size in ('vm', SIZE), ('idle', SIZE), ('large', LARGE):
    disks.create(disk, disk_size)
metrics_port = free_port()
metrics = f'127.0.0.1:{metrics_port}'
with Gateway(o.dfs, server.master, [f'-metricsPort={metrics_port}', '-sharedDisks=large']).start() as gateway:
    with gateway.connect('vm') as first:
        first.write(0, PATTERN)
        disks.snapshot('vm@first')
    run_cases(checks, [exports_are_listed_and_described, old_clients_choose_by_export_name, bad_options_are_rejected,
                       malformed_input_closes_the_connection, (bad_requests_get_errors, False), (bad_requests_get_errors, True),
                       a_snapshot_is_read_only, block_status_needs_the_context_of_its_export, every_command_works,
                       a_client_that_takes_no_replies_is_bounded, (stalled_clients_hold_up_only_themselves, nbd.WRITE),
                       (stalled_clients_hold_up_only_themselves, nbd.READ)])
    checks.equal('the gateway stops cleanly', gateway.end(), 0)
checks.equal('the server stops cleanly', server.end(), 0)
checks.done()
