"""What the arrays and the cores allow at best: fio on all three arrays at once, and `openssl speed`."""
import os

from production_site import MIB, at_once, command, fio

FILE_MIB = 384
DEPTHS = 6, 5, 5  # 16 clients on three arrays


def bytes_per_cpu_s(algorithm):
    output = command('openssl', 'speed', '-mr', '-seconds', 1, '-bytes', 16384, '-evp', algorithm)
    (result,) = (line for line in output.splitlines() if line.startswith('+F:'))
    return float(result.rpartition(':')[2])


def measure(site):
    """Rates are in bytes or requests a second.  A write needs all arrays, so the slowest counts.  A read needs one, so their sum does."""
    def on_all(*options):
        def on_one(i):
            return fio(f'--filename={site.machines[i].data}/floor', f'--size={FILE_MIB}m', '--direct=1', '--ioengine=libaio',
                       f'--iodepth={DEPTHS[i]}', *options)
        return at_once(on_one, range(len(DEPTHS)))

    site.erase()
    return {'write': MIB * min(on_all('--rw=write', '--bs=1m', '--fallocate=native', '--end_fsync=1')),
            'read': MIB * sum(on_all('--rw=read', '--bs=1m', '--runtime=1')),
            'random': sum(on_all('--rw=randread', '--bs=4k', '--runtime=1')),
            'flush': min(on_all('--rw=write', '--bs=4k', '--ioengine=psync', '--iodepth=1', '--fdatasync=1', '--runtime=1')),
            'aes': bytes_per_cpu_s('aes-128-gcm'),
            'md5': bytes_per_cpu_s('md5'),
            'cores': len(os.sched_getaffinity(0))}


def of_arrays(row, floors):
    """The rate that the arrays allow for a row, or None."""
    if row.limit in ('write', 'read'):
        return floors[row.limit] / row.size
    if row.limit == 'flush':
        return min(floors['flush'] * row.clients, floors['write'] / row.size)
    return floors.get(row.limit)


def of_cores(row, floors):
    """The rate at which all cores can encrypt and decrypt a row's bytes for each hop, and compute the ETag of a PUT, or None."""
    cpu_s = 2 * row.hops * row.size / floors['aes']
    if row.has_md5:
        cpu_s += row.size / floors['md5']
    return floors['cores'] / cpu_s if cpu_s else None
