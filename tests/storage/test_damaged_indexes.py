#!/usr/bin/env python3
"""A server starts with an index that is missing, cut, reordered or wrong, and serves every file that the .dat has.
sim: yes"""
import glob
import os
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, vacuum
from kit.expected import ExpectedFiles, put_many
from kit.files import idx_rows
from kit.storage.small_server import filled
from kit.wait import wait_for

o = arguments(__doc__)
SEED = seed_of('storage/test_damaged_indexes')


def rewrite_index(path, new_rows):
    with open(path, 'wb') as f:
        f.write(b''.join(new_rows))


def a_missing_index_is_rebuilt(c):
    s, ledger, paths = filled(o.dfs, SEED, 60)
    for p in paths[:5]:
        ask(s.volume, p, 'DELETE')
        ledger.deleted(p)
    data = b'second content'
    ask(s.volume, paths[10], 'PUT', data)
    ledger.wrote(paths[10], data)
    before = s.volume_entry(paths[0])
    s.end()
    for f in glob.glob(os.path.join(s.data, '*.idx')):
        os.unlink(f)
    s = s.again()
    c.equal('without an .idx everything is found again', ledger.wrong(s.volume), [])
    c.equal('deleted files stay deleted after a rebuild', {s.status_of(p) for p in paths[:5]}, {404})
    now = s.volume_entry(paths[0])
    same = ('FileCount', 'DeleteCount', 'DeletedByteCount', 'Size')
    c.equal('counters are those from before', [now[x] for x in same], [before[x] for x in same])
    s.end()
    s = s.again(name='third')
    now = s.volume_entry(paths[0])
    c.equal('and after a plain restart', [now[x] for x in same], [before[x] for x in same])
    s.end()


def an_index_in_key_order_loads(c):
    s, ledger, paths = filled(o.dfs, SEED, 50)
    data = b'newest' * 10
    ask(s.volume, paths[0], 'PUT', data)
    ledger.wrote(paths[0], data)
    s.end()
    idx = s.first_dat()[:-4] + '.idx'
    last = {}
    for r in idx_rows(idx):
        last[r[:8]] = r
    rewrite_index(idx, [last[k] for k in sorted(last)])
    s.remove_checkpoints()
    s = s.again()
    c.equal('an index in key order loads', ledger.wrong(s.volume), [])
    c.ok('and the volume is writable', not s.volume_entry(paths[0])['ReadOnly'])
    s.end()


def a_row_past_the_end_is_harmless(c):
    s, ledger, paths = filled(o.dfs, SEED, 50)
    s.end()
    idx = s.first_dat()[:-4] + '.idx'
    r = idx_rows(idx)
    bad = (0xdeadbeef).to_bytes(8, 'big') + (1 << 28).to_bytes(4, 'big') + b'\0' + (100).to_bytes(4, 'big')
    rewrite_index(idx, r[:10] + [bad] + r[10:])
    s.remove_checkpoints()
    s = s.again()
    c.equal('a row past the end of the data harms nothing', ledger.wrong(s.volume), [])
    for p in paths[:25]:
        ask(s.volume, p, 'DELETE')
        ledger.deleted(p)
    results = vacuum(s.master)
    c.equal('and does not stop a vacuum', [x['Outcome'] for x in results][:1], ['vacuumed'])
    c.equal('which loses nothing', ledger.wrong(s.volume), [])
    s.end()


def odd_lengths_cost_only_a_torn_record(c):
    s, ledger, paths = filled(o.dfs, SEED, 40)
    s.end()
    base = s.first_dat()[:-4]
    dat, idx = (open(base + x, 'rb').read() for x in ('.dat', '.idx'))
    for title, new_idx in (('8 extra bytes', idx + b'\0\0\0\1\0\0\0\2'), ('5 bytes short', idx[:-5]),
                           ('half a row of zeros', idx + b'\0' * 9), ('one row of zeros', idx + b'\0' * 17),
                           ('rows twice', idx + idx)):
        for x, b in (('.dat', dat), ('.idx', new_idx)):
            with open(base + x, 'wb') as f:
                f.write(b)
        s.remove_checkpoints()
        s = s.again()
        c.equal(f'{title}: all is served', ledger.wrong(s.volume), [])
        c.ok(f'{title}: it is writable', not s.volume_entry(paths[0])['ReadOnly'], s.volume_entry(paths[0]))
        s.end()
        c.equal(f'{title}: the .dat is as it was', open(base + '.dat', 'rb').read() == dat, True)
    with open(base + '.dat', 'wb') as f:
        f.write(dat[:-100])
    s.remove_checkpoints()
    s = s.again()
    torn = ledger.wrong(s.volume)
    c.ok('a torn tail costs the torn record alone', len(torn) == 1 and paths[-1] in torn[0], torn)
    put_many(s, ExpectedFiles(), 1, SEED)
    s.end()
    kept = glob.glob(os.path.join(s.data, '*.cut-*'))
    c.ok('and the cut bytes are kept', len(kept) == 1 and open(kept[0], 'rb').read() in dat, kept)


def a_damaged_leveldb_is_rebuilt(c):
    s, ledger, _ = filled(o.dfs, SEED, 200, ['-volume.index=leveldb'])
    s.end()
    base = sorted(glob.glob(os.path.join(s.data, '*.ldb')))[0]

    def cut(pattern, n):
        def f():
            for p in glob.glob(os.path.join(base, pattern)):
                os.truncate(p, max(0, os.path.getsize(p) + n) if n < 0 else n)
        return f

    def flip():
        for p in glob.glob(os.path.join(base, '*.ldb')) + glob.glob(os.path.join(base, '*.log')):
            if os.path.getsize(p) > 20:
                with open(p, 'r+b') as f:
                    f.seek(os.path.getsize(p) // 2)
                    b = f.read(1)
                    f.seek(-1, 1)
                    f.write(bytes([b[0] ^ 0x40]))
    for name, damage in (('CURRENT empty', cut('CURRENT', 0)), ('tables empty', cut('*.ldb', 0)), ('log empty', cut('*.log', 0)),
                         ('MANIFEST cut', cut('MANIFEST-*', -3)), ('a byte flipped', flip),
                         ('all removed', lambda: shutil.rmtree(base))):
        damage()
        s = s.again()
        # What only shows when it is read is answered with "loading" for as long as the index is built anew, and with nothing else.
        c.equal(f'leveldb with {name}: nothing but "loading"', [x for x in ledger.wrong(s.volume) if ': 503,' not in x][:2], [])
        wait_for('the index', lambda: ledger.wrong(s.volume) == [])
        c.equal(f'leveldb with {name}: all is served', ledger.wrong(s.volume)[:2], [])
        c.equal(f'{name}: SIGTERM', s.end(), 0)


def flip(path, offset):
    with open(path, 'r+b') as f:
        byte = os.pread(f.fileno(), 1, offset)[0]
        os.pwrite(f.fileno(), bytes([byte ^ 1]), offset)


def a_damaged_key_of_a_corrupt_record_invents_no_file(c, damaged):
    s, _, paths = filled(o.dfs, SEED, 20)
    s.end()
    idx = s.first_dat()[:-4] + '.idx'
    rows = idx_rows(idx)
    record = 8 * int.from_bytes(rows[-1][8:12], 'big')
    flip(s.first_dat(), record + 20)
    if damaged == 'entry':
        flip(idx, os.path.getsize(idx) - len(rows[-1]) + 2)
    else:
        flip(s.first_dat(), record + 6)
    s = s.again()
    c.equal('its own id gives an error, and no 404', sorted(map(s.status_of, paths)), [200] * 19 + [500])
    s.end()
    c.equal('the index has the keys from before', idx_rows(idx), rows)


checks = Checks()
run_cases(checks, [a_missing_index_is_rebuilt, an_index_in_key_order_loads, a_row_past_the_end_is_harmless,
                   odd_lengths_cost_only_a_torn_record, a_damaged_leveldb_is_rebuilt,
                   *((a_damaged_key_of_a_corrupt_record_invents_no_file, x) for x in ('entry', 'header'))])
checks.done()
