"""What the arrays and the cores allow, from programs that do only one part of the work: fio on all three arrays at once, nginx and wrk for
one transfer over TLS, and `openssl speed`."""
import argparse
import os
import pathlib
import re

from production_loads import FILE_MIB
from production_site import MIB, NODES, Testbed, at_once, command, fio
from production_systems import System
from s3_servers import program

DEPTHS = 6, 5, 5  # 16 clients on three arrays
TLS_PORT = 8443
TLS_FILE_MIB = 32
NGINX_CONF = """daemon off; master_process off; user root; pid nginx.pid; events {{}}
http {{ access_log off; server {{ listen {address} ssl; root .; output_buffers 1 128k; ssl_protocols TLSv1.3;
    ssl_conf_command Ciphersuites TLS_AES_128_GCM_SHA256; ssl_certificate tls/node.crt; ssl_certificate_key tls/node.key; }} }}"""


def bytes_per_cpu_s(algorithm):
    output = command('openssl', 'speed', '-mr', '-seconds', 1, '-bytes', 16384, '-evp', algorithm)
    (result,) = (line for line in output.splitlines() if line.startswith('+F:'))
    return float(result.rpartition(':')[2])


def busy_s() -> float:
    """The CPU time of the whole machine, which includes the kernel's threads and the model of the arrays."""
    user, nice, system, _idle, _iowait, irq, softirq = map(int, pathlib.Path('/proc/stat').read_text().split()[1:8])
    return (user + nice + system + irq + softirq) / os.sysconf('SC_CLK_TCK')


def hop_cpu_s(site: Testbed, options: argparse.Namespace) -> float:
    """The CPU time of both ends for one cached byte that crosses the network over TLS."""
    machine = site.machines[0]
    address = f'{machine.host}:{TLS_PORT}'
    with System(site, options) as system:
        system.create_certificates()
        (system.home / 'body').write_bytes(bytes(TLS_FILE_MIB * MIB))
        (system.home / 'nginx.conf').write_text(NGINX_CONF.format(address=address))
        system.serve(machine, program('/usr/sbin/nginx'), '-p', system.home, '-c', 'nginx.conf', '-e', 'stderr')
        system.wait('nginx', lambda: system.servers[machine][0].listens(TLS_PORT))
        before = busy_s()
        output = command('wrk', '-t1', '-c8', '-d1s', f'https://{address}/body')
        used_s = busy_s() - before
    received = re.search(r'([\d.]+)([MG])B read', output)
    if not received or 'Non-2xx' in output:
        raise RuntimeError(f'nginx did not serve the file: {output}')
    return used_s / (float(received[1]) * {'M': MIB, 'G': 1024 * MIB}[received[2]])


def measure(site, options):
    """Rates are in bytes or requests a second, and costs in CPU seconds for each byte.  A write needs all arrays, so the slowest counts.
    A read needs one, so their sum does."""
    def on_all(*fio_options):
        def on_one(i):
            return fio(f'--filename={site.machines[i].data}/floor', f'--size={file_mib}m', '--direct=1', '--ioengine=libaio',
                       f'--iodepth={DEPTHS[i]}', *fio_options)
        site.settle()
        return at_once(on_one, range(NODES))

    def with_cost(*fio_options: str) -> tuple[list[float], float]:
        before = busy_s()
        rates = on_all(*fio_options)
        return rates, (busy_s() - before) / (NODES * file_mib * MIB)

    file_mib = FILE_MIB * options.seconds
    site.erase()
    _, start_cost = with_cost('--ioengine=null', '--bs=1m')
    writes, write_cost = with_cost('--rw=write', '--bs=1m', '--fallocate=native', '--ioengine=psync', '--iodepth=1', '--fdatasync=16')
    reads, read_cost = with_cost('--rw=read', '--bs=1m')
    return {'write': MIB * min(writes),
            'read': MIB * sum(reads),
            'random': sum(on_all('--rw=randread', '--bs=4k', '--runtime=1')),
            'flush': min(on_all('--rw=write', '--bs=4k', '--ioengine=psync', '--iodepth=1', '--fdatasync=1', '--runtime=1')),
            'write_cost': write_cost - start_cost,
            'read_cost': read_cost - start_cost,
            'hop_cost': hop_cpu_s(site, options),
            'md5_cost': 1 / bytes_per_cpu_s('md5'),
            'cores': len(os.sched_getaffinity(0))}


def of_arrays(row, floors):
    """The rate that the arrays allow for a row, or None."""
    if row.limit in ('write', 'read'):
        return floors[row.limit] / row.size
    if row.limit == 'flush':
        return min(floors['flush'] * row.clients, floors['write'] / row.size)
    return floors.get(row.limit)


def of_cores(row, floors):
    """The rate at which all cores can move a row's bytes over each hop and to or from the arrays, and compute the ETag of a PUT, or None."""
    cost = row.hops * floors['hop_cost']
    if row.limit in ('write', 'flush'):
        cost += NODES * floors['write_cost']
    elif row.limit:
        cost += floors['read_cost']
    if row.has_md5:
        cost += floors['md5_cost'] / row.clients  # vector instructions hash several uploads at once
    return floors['cores'] / (cost * row.size) if cost else None
