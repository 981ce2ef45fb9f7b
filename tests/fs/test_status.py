#!/usr/bin/env python3
"""File systems in `dfs status`, on the master's page and in its metrics.
sim: yes"""
import json
import os
import pathlib
import struct
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, metric
from kit.cluster import ReplicaCluster
from kit.fs import peer
from kit.fs.servers import FsServer
from kit.nbd import ROOT_ID, Registers
from kit.system import free_port, run, temp_dir

o = arguments(__doc__)
KIND_FS = 3
LONG_MS = 300000  # a lease that does not end during a case


def findings(s, kind):
    return [f for f in s.ask_leader('/cluster/health').get('Findings', []) if f['Kind'] == kind]


def finding(s, kind, words):
    return s.wait(kind, lambda: [f for f in findings(s, kind) if words in f['What']])[0]


def status(s, *words):
    return run([o.dfs, 'status', '-master=' + s.masters, *words])


def summary(s):
    return s.ask_leader('/cluster/health').get('FileSystems', {})


class Holder:
    """The test in the role of a gateway."""

    def __init__(self, s):
        self.registers = Registers(s)
        s.wait('journals', lambda: self.registers.result('enable', kind=KIND_FS) == 'ok')

    def create(self, index):
        self.registers.must('create', id=f'a{index:x}', name=f'fs/{index}', kind=KIND_FS, root=ROOT_ID)

    def take(self, index):
        self.registers.must('take', id=f'a{index:x}', holder='a', address='gateway:1', leaseMs=LONG_MS)

    def report(self, index, **fields):
        self.registers.must('renew', id=f'a{index:x}', holder='a', epoch=1, **{'report_' + k: v for k, v in fields.items()})

    def serve(self, index, **fields):
        self.create(index)
        self.take(index)
        self.report(index, fsCounted='true', **fields)


def a_gateway_reports_its_file_systems(c):
    def listed():
        report = json.loads(status(server, '-json')[1]).get('FileSystems', {})
        return [(x['Name'], x['QuotaBytes'], x['QuotaFiles'], x['Mounts']) for x in report.get('List', [])]

    with FsServer(o.dfs).up() as server:
        server.create('work')
        server.create('home', '-quota=1m', '-files=100')
        server.wait('both', lambda: listed() == [('home', 1 << 20, 100, 0), ('work', 0, 0, 0)])
        code, text = server.wait('the overview', lambda: 'stores 2 file systems' in (result := status(server))[1] and result)
        c.ok('the status is fine, and does not speak of S3', code == 0 and 'S3' not in text and 'not reported' not in text, text)
        server.must('rm', 'work', '-force')
        server.wait('a removed one to be left out', lambda: [x[0] for x in listed()] == ['home'])


def usage_is_shown(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        c.equal('a cluster without file systems shows none', (summary(s), b'File systems' in ask(s[0].master, '/')[2]), ({}, False))
        holder, odd = Holder(s), '<b>"\\%s\x1b'
        holder.serve(0, gateways=2)
        holder.serve(1, fsName='home', fsBytes=2048, fsFiles=3, fsQuotaBytes=4096, fsTrashBytes=30, fsTrashFiles=1, fsMounts=2)
        holder.serve(2, fsName=odd, fsFiles=1, fsSubvolumes=10000, **{'subvolume0.name': odd})
        holder.serve(3, fsName='gone', fsRemoved='true', fsBytes=5)
        s.put(b'x', '000', 'collection=fs')
        want = {'Collection': 'fs', 'Gateways': 2, 'Partitions': 4, 'Held': 4, 'Count': 2, 'Files': 4, 'Bytes': 2048, 'TrashBytes': 30,
                'Mounts': 2, 'Full': 0}
        s.wait('the totals', lambda: want.items() <= summary(s).items())
        c.equal('the command repeats the JSON', json.loads(status(s, '-json')[1])['FileSystems'], summary(s))
        text = s.wait('the overview', lambda: 'stores 2 file systems' in (text := status(s)[1]) and text)
        c.ok('the text', '  home at gateway:1: 3 files, 2.0 KiB of 4.0 KiB, 2 mounts\n' in text and odd[:-1] + '?' in text, text)
        page, metrics = ask(s[0].master, '/')[2], ask(s[0].master, '/metrics')[2]
        c.ok('the page shows text as text', b'home' in page and b'&#60;b&#62;' in page and b'<b>"' not in page and b'gone' not in page)
        c.ok('also for subvolumes, of which it admits to list only some', b'/&#60;b&#62;' in page and b'only the fullest' in page)
        c.ok('so do the metrics', rb'dfs_cluster_fs_mounts{fs="<b>\"\\%s?",partition="fs/2"} 0' in metrics, metrics[-2000:])
        c.equal('the metrics', [metric(s[0].master, 'dfs_cluster_fs_bytes', {'fs': 'home', 'kind': x}) for x in ('live', 'trash', 'quota')],
                [2048, 30, 4096])
        rest = (text + page.decode()).replace('S3, file systems and virtual disks stop even for reads', '')
        c.equal('only the loss of the master speaks of S3 or disks', [x for x in ('S3', 'irtual disk') if x in rest], [])
        c.ok('nor do the metrics', b'dfs_cluster_s3_' not in metrics)

        for index in range(4, 14):
            holder.serve(index, fsName=f'more{index}')
        s.wait('a list of ten', lambda: 'lists the other 2.' in status(s)[1])


def problems_are_findings(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        holder = Holder(s)
        holder.create(1)
        c.equal('a missing list', finding(s, 'fs_lost', "'fs/0'")['Severity'], 'unreadable')
        holder.create(0)
        c.equal('a service that is stopped', finding(s, 'fs_unserved', 'No gateway holds')['Severity'], 'fine')
        c.ok('a partial count is no metric', b'dfs_cluster_file_systems ' not in ask(s[0].master, '/metrics')[2])
        holder.take(0)
        holder.report(0, fsCounted='true', fsLostPartition=2)
        c.equal('one without a holder', finding(s, 'fs_unserved', "'fs/1' has no holder")['Severity'], 'at risk')
        c.ok('a lost partition', 'dfs journal rebuild' in finding(s, 'fs_lost', "'fs/2'")['Advice'])

        holder.serve(2, fsName='files', fsFiles=95, fsQuotaFiles=100)
        holder.take(1)
        holder.report(1, fsCounted='true', fsName='home', fsBytes=94, fsQuotaBytes=100, waitingMs=12000, waiting='the cluster is full: no',
                      overdueMs=7200000, unreadableTables=1, indexPercent=80)
        for kind, severity, words in (('fs_waiting', 'at risk', "'home' has been waiting for 12 s at gateway:1: the cluster is full: no."),
                                      ('fs_sweep', 'fine', "'home' is 2 h"), ('corrupt', 'unreadable', "'home' cannot read 1 table"),
                                      ('index_full', 'at risk', "'home' has used 80 % of the capacity of its index"),
                                      ('fs_quota', 'fine', "'files' has used at least 95 % of a quota (95 files of 100,")):
            c.equal(kind, finding(s, kind, words)['Severity'], severity)
        c.equal('94 % is not nearly full', metric(s[0].master, 'dfs_cluster_file_systems_full'), 1)
        c.equal('a register that is back is not lost', findings(s, 'fs_lost'), [])
        holder.report(1, fsCounted='true', fsName='home')
        s.wait('exit status 0', lambda: status(s)[0] == 0)


def open_ports_are_one_finding(c):
    """Only a cluster without a key has them."""
    with ReplicaCluster(o.dfs, servers=1, master_options=['-ip.bind=0.0.0.0', '-generateKey=false']).up() as s:
        holder = Holder(s)
        holder.registers.must('create', id='b0', name='vm1', kind=1, root=ROOT_ID)
        c.equal('with only a disk', finding(s, 'security', 'every disk')['Severity'], 'fine')
        holder.create(0)
        c.ok('with file systems, the advice is not about S3', 'S3' not in str(finding(s, 'security', 'any file system')))
        c.equal('their number', len(findings(s, 'security')), 1)


def the_status_names_old_gateways(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        holder = Holder(s)
        holder.serve(0, gateways=2, release='0.9.0')
        holder.registers.must('announce', gatewayId='1', gateway='previous', report_release='0.9.0')
        c.equal('the previous release is no fault', findings(s, 'old_gateway'), [])
        holder.registers.must('announce', gatewayId='2', gateway='earlier')
        holder.report(0, gateways=2, tooOldGateways='gateway:1,idle:1')
        c.equal('each is named once', finding(s, 'old_gateway', 'idle:1, the NBD')['What'].split(': ')[1],
                'the file system gateway gateway:1, the file system gateway idle:1, the NBD gateway earlier.')
        code, text = status(s)
        c.ok('one that is too old is, and the status says what to do', code == 1 and 'install the new release' in text, text)


def the_holder_reports_gateways_that_hold_nothing(c):
    def send_heartbeats():
        """Each member has no partitions and no site."""
        for number, (address, revision, release) in enumerate([(old, 8, b''), (previous, 8, b'0.9.0'), (current, 8, b'0.10.0')], 1):
            member = struct.pack('>Q32xH', number, len(address)) + address.encode()
            for secret in secrets:
                peer.SecretClient(secret, server).send(peer.HEARTBEAT, member + struct.pack('>B7x', revision) + release)

    def named(kind):
        send_heartbeats()
        return [f['What'].split(': ')[1] for f in json.loads(status(server, '-json')[1])['Findings'] if f['Kind'] == kind]

    old, previous, current = (f'127.0.0.1:{free_port()}' for _ in range(3))
    with FsServer(o.dfs).up() as server:
        server.create('home')
        run([o.dfs, 'backup', backup := temp_dir(), '-master=' + server.masters])
        secrets = sorted({x for path in pathlib.Path(backup).rglob('*.dat') for x in peer.LABEL.findall(path.read_bytes())})
        c.equal('the one that is too old', server.wait('the finding', lambda: named('old_gateway')), [f'the file system gateway {old}.'])
        c.ok('that ends when they stop', server.wait('the status', lambda: status(server)[0] == 0))


checks = Checks()
run_cases(checks, [a_gateway_reports_its_file_systems, usage_is_shown, problems_are_findings, open_ports_are_one_finding,
                   the_status_names_old_gateways, the_holder_reports_gateways_that_hold_nothing], 2)
checks.done()
