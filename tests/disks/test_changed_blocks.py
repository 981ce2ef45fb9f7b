#!/usr/bin/env python3
"""The dirty bitmap: for random histories with trims, clones, rollbacks, growth and changes of the collection, a full export plus the
changed blocks equals the later snapshot.  SEEDS=N runs more histories.
sim: yes"""
import os
import pathlib
import random
import struct
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.nbd import (BLOCK, BLOCK_STATUS, OPT_LIST_META_CONTEXT, OPT_SET_META_CONTEXT, OPT_STRUCTURED_REPLY, REQ_ONE, Disks, Gateway,
                     Rejected, with_length)
from kit.placement import CollectionDraws
from kit.system import temp_dir

o = arguments(__doc__)
SEED = seed_of('changed blocks')
SIZE = 2 << 20
PREFIX = 'qemu:dirty-bitmap:'


def ask_contexts(client, option, export, *queries):
    data = with_length(export) + struct.pack('>I', len(queries)) + b''.join(map(with_length, queries))
    return [body[4:].decode() for _, body in client.option(option, data)]


def connect(export, *contexts):
    client = gateway.connect().greet()
    client.option(OPT_STRUCTURED_REPLY)
    assert ask_contexts(client, OPT_SET_META_CONTEXT, export, *contexts) == list(contexts)
    client.go(export)
    return client


def dirty_ranges(client):
    offset = 0
    while offset < client.size:
        for length, is_dirty in client.must(BLOCK_STATUS, offset, client.size - offset):
            if is_dirty:
                yield offset, length
            offset += length


def change(name, content, rng):
    """Enough overwrites make the cleaner move blocks."""
    with gateway.attach(name) as disk:
        for length in rng.choices([100, BLOCK, 3 * BLOCK, 70 * BLOCK], k=rng.choice([1, 4, 30])):
            start = rng.randrange(len(content) - length)
            start -= rng.choice([0, start % BLOCK])
            data = rng.choice([rng.randbytes(length)] * 3 + [bytes(length), None])
            content[start:start + length] = data or bytes(length)
            disk.zero(start, length) if data is None else disk.write(start, data)
        if rng.random() < 0.5:
            start, length = rng.randrange(400) * BLOCK, rng.randrange(1, 100) * BLOCK
            content[start:start + length] = bytes(length)
            disk.trim(start, length)


def an_export_and_the_changed_blocks_give_the_later_snapshot(c, seed):
    rng, directory, name = random.Random(seed), pathlib.Path(temp_dir()), f'h{seed}'
    heads, snapshots, clean_bytes = {name: bytearray(SIZE)}, {}, 0
    draws = CollectionDraws(o.dfs, seed)
    disks.create(name, SIZE)
    for step in range(10):
        action = rng.choice(['write', 'write', 'clone', 'rollback', 'grow']) if snapshots else 'write'
        source = rng.choice(list(snapshots)) if snapshots else None
        name = rng.choice(list(heads))
        if action == 'clone':
            disks.clone(source, name := f'h{seed}-{step}')
        elif action == 'rollback':
            disks.must('rollback', source)
            name = source.split('@')[0]
        elif action == 'grow':
            heads[name] += bytes(SIZE // 8)
            disks.must('resize', name, str(len(heads[name])))
        if action in ('clone', 'rollback'):
            heads[name] = bytearray(snapshots[source])
        draws.redraw_disk(s, disks, name)
        change(name, heads[name], rng)
        disks.snapshot(f'{name}@s{step}')
        snapshots[f'{name}@s{step}'] = bytes(heads[name])
    wrong = []
    for base in snapshots:
        disks.must('export', base, f'{directory}/full')
        full = (directory / 'full').read_bytes()
        (directory / 'full').unlink()
        for later in rng.sample([*snapshots, *heads], 4):
            is_same_disk = later.split('@')[0] == base.split('@')[0]
            with connect(later, PREFIX + (base.split('@')[1] if is_same_disk else base)) as client:
                image = bytearray(full.ljust(client.size, b'\0')[:client.size])
                clean_bytes += client.size
                for offset, length in list(dirty_ranges(client)):
                    image[offset:offset + length] = client.read(offset, length)
                    clean_bytes -= length
            if image != {**snapshots, **heads}[later]:
                wrong.append((base, later))
    c.equal('no pair differs', wrong, [])
    c.ok('not everything is dirty', clean_bytes > 8 * SIZE, clean_bytes)


def the_contexts_are_listed_and_combined(c):
    disks.create('vm', 8 * BLOCK)
    with gateway.attach('vm') as disk:
        disk.write(0, b'x' * 4 * BLOCK)
        disks.snapshot('vm@a')
        disk.write(BLOCK, b'y')
        disk.trim(3 * BLOCK, 2 * BLOCK)
        disks.snapshot('vm@b')
    with connect('vm@b', 'base:allocation', PREFIX + 'a') as client:
        c.equal('a reply has both contexts', client.must(BLOCK_STATUS, 0, 8 * BLOCK),
                [(3 * BLOCK, 0), (5 * BLOCK, 3), (BLOCK, 0), (BLOCK, 1), (BLOCK, 0), (BLOCK, 1), (4 * BLOCK, 0)])
        c.equal('or one extent of each', client.must(BLOCK_STATUS, BLOCK + 1, 5 * BLOCK, flags=REQ_ONE), [(2 * BLOCK - 1, 0), (BLOCK - 1, 1)])
    with connect('vm@b', PREFIX + 'b') as client:
        c.equal('a snapshot equals itself', list(dirty_ranges(client)), [])
    with gateway.connect() as client:
        client.greet().option(OPT_STRUCTURED_REPLY)
        c.equal('a snapshot lists the others', ask_contexts(client, OPT_LIST_META_CONTEXT, 'vm@b'), ['base:allocation', PREFIX + 'a'])
        c.equal('a disk lists them on request', ask_contexts(client, OPT_LIST_META_CONTEXT, 'vm', 'qemu:'), [PREFIX + 'a', PREFIX + 'b'])
        c.equal('a bitmap is listed by its name', ask_contexts(client, OPT_LIST_META_CONTEXT, 'vm', PREFIX + 'a'), [PREFIX + 'a'])
        c.equal('an unknown disk has none', ask_contexts(client, OPT_LIST_META_CONTEXT, 'no', PREFIX), [])
        c.equal('an invalid name selects nothing', ask_contexts(client, OPT_SET_META_CONTEXT, 'vm@b', PREFIX + 'clone:1'), [])
        for export, base, missing in ('vm@b', 'no', 'vm@no'), ('vm@none', 'a', 'vm@none'):
            ask_contexts(client, OPT_SET_META_CONTEXT, export, PREFIX + base)
            try:
                client.go(export)
                message = 'accepted'
            except Rejected as e:
                message = e.message
            c.ok(f'the missing {missing} is named', f"'{missing}'" in message, message)
        ask_contexts(client, OPT_SET_META_CONTEXT, 'vm@b', PREFIX + 'a')
        client.go('vm@b')
        c.equal('the handshake can go on', list(dirty_ranges(client)), [(BLOCK, BLOCK), (3 * BLOCK, BLOCK)])


checks = Checks()
with ReplicaCluster(o.dfs, servers=1).up() as s, Gateway(o.dfs, s.masters, ['-loops=4']).start() as gateway:
    disks = Disks(o.dfs, s.masters)
    seeds = range(SEED, SEED + int(os.getenv('SEEDS', '4')))
    run_cases(checks, [the_contexts_are_listed_and_combined,
                       *((an_export_and_the_changed_blocks_give_the_later_snapshot, seed) for seed in seeds)], at_once=5)
checks.done()
