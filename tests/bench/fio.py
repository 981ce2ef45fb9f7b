"""The raw disk as a yardstick: fio on files, in the patterns of the file systems that are compared."""
import collections
import json
import os
import pathlib
import shutil
import subprocess

import commands
from slowdisk import Unavailable


def job_of(folder, *options, env=None):
    """What fio reports of one job."""
    if shutil.which('fio') is None:
        raise Unavailable('no fio')
    argv = ['fio', '--name=job', f'--directory={folder}', '--output-format=json', *options]
    commands.note(argv, folder)
    text = subprocess.run(argv, capture_output=True, text=True, timeout=300, check=True, env={**os.environ, **(env or {})}).stdout
    return json.loads(text[text.index('{'):])['jobs'][0]


def large_writes(folder, total_bytes, depth, options, huge_pages=False):
    """Bytes a second of writes of 1 MiB into a new file.  fio preallocates it unless told otherwise: ext4 takes direct writes that make
    a file longer one by one, whatever the depth."""
    job = job_of(folder, '--rw=write', '--bs=1m', f'--size={total_bytes}', '--ioengine=libaio', f'--iodepth={depth}', *options,
                 env={'GLIBC_TUNABLES': 'glibc.malloc.hugetlb=1'} if huge_pages else None)
    return job['write']['bw_bytes']


def flushed_writes_per_second(directory, jobs, seconds):
    """Returns how many flushed direct writes of about 1 MB complete in each second, without the first and the last."""
    log = os.path.join(directory, 'writes')
    job_of(directory, '--rw=write', '--bs=1000k', '--size=400m', f'--numjobs={jobs}', '--direct=1', '--sync=dsync', f'--runtime={seconds}',
           '--time_based', f'--write_lat_log={log}', '--log_unix_epoch=1')
    times_ms = [int(line.split(',')[0]) for i in range(jobs) for line in pathlib.Path(f'{log}_lat.{i + 1}.log').read_text().splitlines()]
    start_ms = min(times_ms)
    counts = collections.Counter((ms - start_ms) // 1000 for ms in times_ms)
    return [counts[second] for second in range(1, seconds - 1)]


def flush_ms(folder):
    """The cheapest write that is durable: one block over an old one, and fdatasync."""
    job = job_of(folder, '--rw=write', '--bs=4k', '--size=8m', '--overwrite=1', '--fdatasync=1', '--runtime=2')
    return 1000 / job['write']['iops']


def run(folder, rw, block, jobs, job_bytes, seconds=0, mix_read=50):
    """{'read': ..., 'write': ...} of one fio run with synchronous direct I/O, each with iops, bytes_per_s, avg_us; seconds 0: each
    block once.  The files stay for the next run."""
    job = job_of(folder, f'--rw={rw}', f'--bs={block}', f'--numjobs={jobs}', f'--size={job_bytes}', '--ioengine=psync', '--direct=1',
                 '--fallocate=none', '--nrfiles=1', '--group_reporting', f'--rwmixread={mix_read}', '--invalidate=1',
                 *([f'--runtime={seconds}', '--time_based'] if seconds else []))
    out = {}
    for kind in ('read', 'write'):
        k = job[kind]
        if k['total_ios']:
            out[kind] = {'iops': k['iops'], 'bytes_per_s': k['bw_bytes'], 'avg_us': k['clat_ns']['mean'] / 1000}
    return out


def grid(folder, rw, block, procs, job_bytes, seconds):
    """One cell for each number of processes: {procs: {'iops': ...}}."""
    out = {}
    for n in procs:
        place = os.path.join(folder, f'fio-{rw}-{n}')
        os.makedirs(place, exist_ok=True)
        out[n] = run(place, rw, block, n, job_bytes, seconds)['write' if 'write' in rw else 'read']
        shutil.rmtree(place)
    return out


def operations(folder, block, jobs, job_bytes):
    """The rows of a file system's own benchmark: {'write': iops, ...}."""
    place = os.path.join(folder, 'fio-ops')
    os.makedirs(place, exist_ok=True)
    out = {}
    for name, rw in (('write', 'write'), ('rewrite', 'write'), ('read', 'read'), ('reread', 'read'), ('random read', 'randread'),
                     ('random write', 'randwrite'), ('mixed', 'randrw')):
        r = run(place, rw, block, jobs, job_bytes)
        out[name] = sum(k['iops'] for k in r.values())
    shutil.rmtree(place)
    return out
