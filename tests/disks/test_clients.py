#!/usr/bin/env python3
"""Real NBD clients on virtual disks: fio, qemu-io, qemu-img, nbdinfo and nbdcopy.  What they wrote is also read after a kill of the gateway.
scale: full"""
import json
import os
import pathlib
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.nbd import STATE_HOLE, STATE_ZERO, Disks, Gateway
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S

o = arguments(__doc__)
checks = Checks()
seed = seed_of('clients')
directory = pathlib.Path(temp_dir())
K, M = 1 << 10, 1 << 20


def passes(c, what, *argv):
    """Returns the output."""
    status, text = run(argv, 3 * PATIENCE_S, directory)
    c.ok(what, status == 0, f'exit status {status}: {text[-3000:]}')
    return text


def new_disk(name, size):
    disks.create(name, size, '001')
    return gateway.uri(name)


def qemu_io(c, what, uri, *commands):
    passes(c, what, 'qemu-io', '-f', 'raw', '-d', 'unmap', *(word for command in commands for word in ('-c', command)), uri)


def sparse_image(name):
    """24 MiB with runs of data of odd sizes, runs of zeros, and holes."""
    rng, path = random.Random(f'{seed} {name}'), directory / name
    with open(path, 'wb') as f:
        f.truncate(24 * M)
        for size in (3 * M + 1, M, 300 * K, 4097, 4096, 512, 1) * 2:
            f.seek(rng.randrange(24 * M - 2 * size))
            f.write(rng.randbytes(size) + bytes(size))
    return path


def fio_verifies(c):
    loads = {'small blocks': ['--rw=randwrite', '--bs=4k', '--iodepth=32', '--size=4m'],
             'sizes from 512 bytes up': ['--rw=randwrite', '--bsrange=512-128k', '--iodepth=8', '--offset=4m', '--size=8m', '--fsync=16'],
             'large blocks': ['--rw=write', '--bs=2m', '--iodepth=4', '--offset=12m', '--size=12m'],
             'four connections': ['--rw=randwrite', '--bs=6k', '--iodepth=4', '--numjobs=4', '--offset=24m', '--size=1536k',
                                  '--offset_increment=1536k']}
    fio = ['fio', '--name=verify', '--ioengine=nbd', f'--uri={new_disk("fio", "32m")}', '--verify=crc32c', '--verify_fatal=1',
           '--verify_state_save=0', f'--randseed={seed}']
    for name, load in loads.items():
        passes(c, name, *fio, *load)
    gateway.restart()
    for name, load in loads.items():
        passes(c, f'{name}, after a kill', *fio, *load, '--verify_only')
    with gateway.connect('fio') as disk:
        disk.write(M + 100, b'damage')
    status, text = run([*fio, *loads['small blocks'], '--verify_only'], cwd=directory)
    c.ok('fio does notice a change', status != 0 and 'verify failed' in text, text)


def backup_tools_see_the_changed_blocks(c):
    uri = new_disk('incremental', '8m')
    qemu_io(c, 'the first writes', uri, 'write -P 1 0 4m')
    disks.snapshot('incremental@monday')
    qemu_io(c, 'the changes', uri, 'write -P 2 1m 64k', 'discard 2m 8k', 'write -P 3 6m 4k')
    disks.snapshot('incremental@tuesday')
    changed, context, uri = [(M, 64 * K), (2 * M, 8 * K), (6 * M, 4 * K)], 'qemu:dirty-bitmap:monday', uri + '@tuesday'
    c.equal('nbdinfo lists the bitmap', json.loads(passes(c, 'nbdinfo', 'nbdinfo', '--json', uri))['exports'][0]['contexts'],
            ['base:allocation', context])
    extents = json.loads(passes(c, 'nbdinfo --map', 'nbdinfo', '--json', f'--map={context}', uri))
    c.equal('it shows what is dirty', [(x['offset'], x['length']) for x in extents if x['description'] == 'dirty'], changed)
    server = 'server.type=unix,server.path=' + gateway.address if gateway.unix else 'server.type=inet,server.host={},server.port={}'.format(
        *gateway.address)
    extents = json.loads(passes(c, 'qemu-img map', 'qemu-img', 'map', '--output=json', '--image-opts',
                                f'driver=nbd,{server},export=incremental@tuesday,x-dirty-bitmap={context}'))
    c.equal('QEMU shows that as absent data', [(x['start'], x['length']) for x in extents if not x['data']], changed)


def qemu_io_reads_its_patterns(c):
    uri = new_disk('io', '64m')
    qemu_io(c, 'a new disk has zeros', uri, 'read -P 0 0 1M', 'read -P 0 63M 1M')
    reads = ['read -P 1 0 4000', 'read -P 2 4000 200', 'read -P 1 4200 3992', 'read -P 0 8k 8k', 'read -P 1 16k 3616', 'read -P 0 20000 10000',
             'read -P 1 30000 35536', 'read -P 0 64k 64k', 'read -P 1 128k 896k', 'read -P 3 2M 32M', 'read -P 4 40M 512',
             'read -P 5 41943552 512', f'read -P 6 {64 * M - 1} 1']
    qemu_io(c, 'writes of every kind', uri, 'write -P 1 0 1M', 'write -f -P 2 4000 200', 'write -z -u 8k 8k', 'write -z 20000 10000',
            'discard 64k 64k', 'write -P 3 2M 32M', 'aio_write -P 4 40M 512', 'aio_write -P 5 41943552 512', 'aio_flush',
            f'write -P 6 {64 * M - 1} 1', 'flush', *reads)
    gateway.restart()
    qemu_io(c, 'after a kill', uri, *reads)
    c.equal('qemu-io does notice a wrong pattern', run(['qemu-io', '-f', 'raw', '-c', 'read -P 9 0 512', uri])[0], 1)


def qemu_img_converts_and_compares(c):
    uri, image = new_disk('img', '24m'), sparse_image('source.raw')
    qemu_io(c, 'old data', uri, 'write -P 7 0 4M', 'write -P 7 20M 4M')
    passes(c, 'convert to the disk', 'qemu-img', 'convert', '-n', '-W', '-f', 'raw', '-O', 'raw', image, uri)
    passes(c, 'compare', 'qemu-img', 'compare', '-f', 'raw', '-F', 'raw', image, uri)
    disks.snapshot('img@first')
    disks.clone('img@first', 'clone')
    qemu_io(c, 'a later write', uri, 'write -P 8 5M 1')
    gateway.restart()
    c.equal('compare notices it', run(['qemu-img', 'compare', '-f', 'raw', '-F', 'raw', image, uri])[0], 1)
    passes(c, 'compare with the clone', 'qemu-img', 'compare', '-f', 'raw', '-F', 'raw', image, gateway.uri('clone'))
    passes(c, 'convert from the snapshot', 'qemu-img', 'convert', '-f', 'raw', '-O', 'qcow2', gateway.uri('img@first'), 'back.qcow2')
    passes(c, 'compare the result', 'qemu-img', 'compare', '-f', 'raw', '-F', 'qcow2', image, 'back.qcow2')


def nbdinfo_describes_the_disk(c):
    uri = new_disk('info', '1t')
    disks.snapshot('info@empty')
    info = json.loads(passes(c, 'nbdinfo', 'nbdinfo', '--json', uri))
    wanted = {'export-size': 1 << 40, 'is_read_only': False, 'contexts': ['base:allocation'], 'block_size_minimum': 1,
              'block_size_preferred': 4096, 'block_size_maximum': 32 * M,
              **{f'can_{x}': True for x in ('flush', 'fua', 'trim', 'zero', 'fast_zero', 'multi_conn')}}
    c.equal('the protocol', info['protocol'], 'newstyle-fixed')
    c.equal('the export', {key: info['exports'][0].get(key) for key in wanted}, wanted)
    listed = json.loads(passes(c, 'nbdinfo --list', 'nbdinfo', '--list', '--json', gateway.uri()))['exports']
    c.equal('the list has the disk', [x['export-size'] for x in listed if x['export-name'] == 'info'], [1 << 40])
    passes(c, 'a snapshot is read-only', 'nbdinfo', '--is', 'read-only', gateway.uri('info@empty'))
    c.equal('an unknown export is an error', run(['nbdinfo', gateway.uri('unknown')])[0], 1)


def nbdcopy_copies_in_and_out(c):
    first, second, image = new_disk('copy1', '24m'), new_disk('copy2', '24m'), sparse_image('copied.raw')
    qemu_io(c, 'old data', second, 'write -P 7 10M 4M')
    passes(c, 'to a disk', 'nbdcopy', '--connections=4', '--threads=4', '--flush', image, first)
    passes(c, 'from disk to disk', 'nbdcopy', first, second)
    gateway.restart()
    passes(c, 'to a file', 'nbdcopy', second, 'back.raw')
    c.ok('the file is equal', (directory / 'back.raw').read_bytes() == image.read_bytes())


def block_status_follows_trims(c):
    def allocated():
        extents = json.loads(passes(c, 'nbdinfo --map', 'nbdinfo', '--map', '--json', uri))
        c.equal('the map covers the disk', sum(x['length'] for x in extents), 8 << 30)
        return [(x['offset'], x['length']) for x in extents if x['type'] != STATE_HOLE | STATE_ZERO]
    uri = new_disk('map', '8g')
    c.equal('a new disk is one hole', allocated(), [])
    qemu_io(c, 'writes and trims', uri, 'write -P 1 0 4M', 'discard 1M 1M', 'write -z -u 3M 4k', 'write -P 0 0 8k', 'write -P 1 6G 1')
    wanted = [(8 * K, M - 8 * K), (2 * M, M), (3 * M + 4 * K, M - 4 * K), (6 << 30, 4 * K)]
    c.equal('trimmed and zeroed blocks are holes', allocated(), wanted)
    gateway.restart()
    c.equal('also after a kill', allocated(), wanted)
    extents = json.loads(passes(c, 'qemu-img map', 'qemu-img', 'map', '--output=json', '-f', 'raw', uri))
    c.equal('QEMU agrees', [(x['start'], x['length']) for x in extents if x['data']], wanted)
    qemu_io(c, 'a trim of the whole disk', uri, *(f'discard {n}G 1G' for n in range(8)))
    c.equal('nothing is left', allocated(), [])


with ReplicaCluster(o.dfs).up() as s, Gateway(o.dfs, s.masters, ['-cacheMB=16', '-sharedDisks=fio']) as gateway:
    disks = Disks(o.dfs, s.masters)
    gateway.start()
    run_cases(checks, [fio_verifies, qemu_io_reads_its_patterns, qemu_img_converts_and_compares, nbdinfo_describes_the_disk,
                       nbdcopy_copies_in_and_out, block_status_follows_trims, backup_tools_see_the_changed_blocks])
    checks.ok('the gateway stops cleanly', gateway.end() == 0, gateway.last_log_text()[-3000:])
checks.done()
