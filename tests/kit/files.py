"""Readers of index files, and checksums of files and directories."""
import glob
import hashlib
import os
import struct


def idx_rows(path, width=17):
    """The rows of an index with offsets of 5 bytes, as bytes."""
    with open(path, 'rb') as f:
        b = f.read()
    return [b[i:i + width] for i in range(0, len(b), width)]


def row_offset(row):
    """Where its record begins, in bytes."""
    return (row[12] << 32 | int.from_bytes(row[8:12], 'big')) * 8 if len(row) == 17 else int.from_bytes(row[8:12], 'big') * 8


def records_of(data):
    """The path of every record that the indexes of a directory were ever told of, deleted ones too, with the cookie that it has."""
    out = set()
    for idx in glob.glob(os.path.join(data, '*.idx')):
        vid = os.path.basename(idx)[:-4].rsplit('_', 1)[-1]
        with open(idx[:-4] + '.dat', 'rb') as f:
            for row in idx_rows(idx):
                f.seek(row_offset(row))
                cookie, key = struct.unpack('>IQ', f.read(12))
                if key == int.from_bytes(row[:8], 'big') != 0:
                    out.add(f'/{vid},{key:x}{cookie:08x}' if len(f'{key:x}') % 2 == 0 else f'/{vid},0{key:x}{cookie:08x}')
    return sorted(out)


def sha256_of(path):
    h = hashlib.sha256()
    with open(path, 'rb') as f:
        for part in iter(lambda: f.read(1 << 20), b''):
            h.update(part)
    return h.hexdigest()


def directory_digest(d):
    return {f: sha256_of(os.path.join(d, f)) for f in sorted(os.listdir(d)) if os.path.isfile(os.path.join(d, f))}
