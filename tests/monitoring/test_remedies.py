#!/usr/bin/env python3
"""Advice names the harmless remedy before one that gives up data, and a journal that cannot be opened reaches the status with its cause
and a remedy that works.
sim: yes"""
import os
import pathlib
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.backup.site import GatewayCluster, advice_in
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.fs.servers import FsGateway
from kit.nbd import BLOCK, Client, Disks, Gateway, Registers
from kit.node import empty_directory
from kit.s3.servers import S3Gateway
from kit.system import free_port, run, temp_dir
from kit.vdisk.history import journal_needles, until_killed
from kit.wait import eventually

o = arguments(__doc__)
UNREADABLE = 2


def command(s, *words):
    return run([o.dfs, *map(str, words)], 400, env={'DFS_MASTER': s.masters})


def status_with(s, words):
    """(exit status, text), once the text has those words."""
    return s.wait(f'"{words}" in the status', lambda: words in (result := command(s, 'status'))[1] and result,
                  explain=lambda: command(s, 'status')[1])


def advised(text, *beginning):
    return next(words for words in advice_in(text) if tuple(words[:len(beginning)]) == beginning)


def comes_first(harmless, harmful, text):
    return harmless in text.partition(harmful)[0] and harmful in text


def with_sole_replica(s):
    """(the server, a file that only it has)"""
    server = s.volume_nodes[0]
    fid = s.put(b'kept', '000', f'dataNode={server.volume}')
    s.converge()
    return server, fid


# ---- dfs volume accept ----

def an_offline_server_is_asked_for_first(c):
    with ReplicaCluster(o.dfs).up() as s:
        server, fid = with_sole_replica(s)
        server.kill()
        text = status_with(s, 'dfs volume accept')[1]
        c.ok('the status asks for the server first', comes_first('Start that server', 'dfs volume accept', text), text)
        status, text = command(s, 'volume', 'accept', dat.volume_of(fid), 'none', '-dryRun')
        c.ok('so does the command', status == 0 and comes_first('Start that server', 'will be missing', text), text)
        server.start()
        s.wait('the file', lambda: server.read(fid) == b'kept')
        s.converge()
        server.wipe()
        text = status_with(s, 'dfs volume accept')[1]
        c.equal('the advice for a lost server works', command(s, *advised(text, 'volume', 'accept'))[0], 0)


def an_offline_replica_is_named_before_a_stale_one(c):
    with ReplicaCluster(o.dfs).up() as s:
        fid = s.put(b'old')
        volume = dat.volume_of(fid)
        stale, current = s.converge().volume_nodes
        stale.kill()
        s.wait('a delete that it misses', lambda: current.delete(fid) in (202, 404))
        s.wait('one member', lambda: s.full(volume) == [current])
        current.kill()
        stale.start()
        status_with(s, f'dfs volume accept {volume} {stale.volume}')
        status, text = command(s, 'volume', 'accept', volume, stale.volume, '-dryRun')
        c.ok('by the command', status == 0 and comes_first(f'{current.volume} is offline', 'may be back', text), text)
        current.start()
        s.converge()
        c.equal('the delete is kept', [stale.read(fid), current.read(fid)], [404, 404])


def a_faulty_journal_directory_is_not_given_up(c):
    with ReplicaCluster(o.dfs).up() as s:
        Disks(o.dfs, s.masters).create('vm', '1m')
        other, faulty = sorted(s.converge().volume_nodes, key=lambda n: any(pathlib.Path(n.data).glob('dfs-log_*.dat')))
        volume = min(pathlib.Path(faulty.data).glob('dfs-log_*.dat')).stem.rpartition('_')[2]
        write_off = f'/vol/accept?volumeId={volume}&server=none&apply=true'
        other.kill()
        faulty.end()
        for path in list(pathlib.Path(faulty.data).glob(f'dfs-log_{volume}.*')):
            path.unlink()
        faulty.options.append(f'-journalDir={temp_dir()}/unmounted/journal')
        faulty.start()
        status_with(s, 'so fix that first')
        faulty.end()
        status_with(s, f'{faulty.volume} is down')
        status, text = command(s, 'volume', 'accept', volume, 'none')
        c.ok('while its server is down', status == 1 and 'so fix that first' in text, text)
        faulty.start()
        responses, until_s = set(), time.monotonic() + 10
        while time.monotonic() < until_s:
            responses.add(ask(s[0].master, write_off)[0])
            time.sleep(0.05)
        c.equal('while its server starts', responses - {409, 503}, set())
        faulty.end()
        command(s, 'volume', 'drain', faulty.volume, '-wait=false')
        c.ok('a drain declares that server lost', eventually(lambda: command(s, 'volume', 'accept', volume, 'none')[0] == 0))


def a_missing_directory_is_looked_for_first(c):
    with ReplicaCluster(o.dfs).up() as s:
        server, _ = with_sole_replica(s)
        server.wipe().start()
        text = status_with(s, 'which has lost the directory')[1]
        line = next(x for x in text.splitlines() if 'dfs volume accept' in x)
        c.ok('the sentence about the volume asks for its disk', comes_first('restart that server', 'dfs volume accept', line), line)


# ---- journals that cannot be opened ----

def roll_back_master(s, change):
    """The master loses what change() commits.  No volume is created meanwhile, so it cannot notice that."""
    snapshot = os.path.join(temp_dir(), 'snapshot')
    s[0].freeze()
    shutil.copytree(s[0].mdir, snapshot)
    s[0].thaw()
    change()
    s[0].end()
    empty_directory(s[0].mdir)
    shutil.copytree(snapshot, s[0].mdir, dirs_exist_ok=True)
    s.up()


def an_outdated_master_is_rebuilt(c):
    with GatewayCluster(o.dfs).begin() as s:
        names = s.create_all()
        time.sleep(5)
        roll_back_master(s, lambda: s.write_disk(names[2].text, names[2].content))
        c.ok('the disk cannot be opened', not s.reads(names[2]))
        for subject in 'S3 partition', 'file system partition', 'virtual disk':
            status, text = status_with(s, f"The {subject} '")
        status, text = status_with(s, 'dfs journal rebuild')  # once the server has reported its directories
        c.ok('the status names the cause', status == UNREADABLE and "cannot read the journal's root" in text, text)
        c.ok('it asks for no gateway', 'Start a gateway' not in text, text)
        status, text = command(s, *advised(text, 'journal', 'rebuild'))
        c.ok('its command works', status == 0, text)
        s.wait('a healthy status', s.is_healthy, explain=lambda: command(s, 'status')[1])
        c.ok('everything reads back', eventually(lambda: not s.unreadable(names)))  # the disk is reserved for its last gateway at first


def one_outdated_register_is_rebuilt_beside_running_gateways(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s, Gateway(o.dfs, s.masters) as gateway:
        def write(byte):
            with gateway.start().attach('vm') as disk:
                disk.write(0, byte * BLOCK)
                disk.disconnect()
            gateway.end()
        Disks(o.dfs, s.masters).create('vm', '1m')
        write(b'a')
        roll_back_master(s, lambda: write(b'b'))
        with S3Gateway(o.dfs, s.masters, ['-partitions=1']).up():
            c.ok('the guest is rejected', gateway.start().rejection('vm'))
            status_with(s, "The virtual disk 'vm' cannot be opened")
            text = status_with(s, 'dfs journal rebuild')[1]
            status, text = command(s, *advised(text, 'journal', 'rebuild'))
            c.ok('the command works although S3 is served', status == 0, text)
        with gateway.attach('vm') as disk:
            c.equal('the disk has its last write', disk.read(0, BLOCK), b'b' * BLOCK)


def a_lost_register_is_found_again(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s, FsGateway(o.dfs, s.masters).up() as gateway:
        gateway.create('home')
        gateway.end()
        registers = Registers(s)
        s.wait('the release', lambda: not registers.must('get', name='fs/0').get('leaseLeftMs'))
        registers.forget(registers.must('get', name='fs/0')['register']['id'])
        text = status_with(s, "lost the register of the partition 'fs/0'")[1]
        c.ok('the rebuild comes first', comes_first('journal rebuild', 'journal accept', text), text)
        status, text = command(s, *advised(text, 'journal', 'rebuild'))
        c.ok('it works', status == 0, text)
        c.ok('the file system is listed', 'home' in gateway.up().must('ls'))


def a_corrupt_record_is_reported(c):
    with GatewayCluster(o.dfs).begin() as s, Gateway(o.dfs, s.masters).start() as gateway:
        s.must('nbd', 'create', '-size=1m', 'vm')
        with until_killed(gateway, 'vm') as (disk,):
            for n in range(5):
                disk.write(n * BLOCK, bytes([n + 1]) * BLOCK)
        record = next(x for x in journal_needles([s[0]], 'record') if bytes([4]) * BLOCK in x.data)
        dat.flip_bit(record.path, record.record)
        c.ok('the guest is rejected', gateway.start().rejection('vm'))
        status, text = status_with(s, "The virtual disk 'vm' cannot be opened")
        c.ok('other replicas come first', status == UNREADABLE and comes_first('Start all volume servers', 'journal accept', text), text)
        c.equal('the command works', command(s, *advised(text, 'journal', 'accept'))[0], 0)
        s.wait('the end of the finding', lambda: 'cannot be opened' not in command(s, 'status')[1])


def a_gateway_that_waits_is_not_asked_for(c):
    with GatewayCluster(o.dfs).begin() as s:
        names = [s.create('object', 0)]
        s[0].end()
        aside = pathlib.Path(temp_dir())
        for path in list(pathlib.Path(s[0].data).glob('dfs-log_*')):
            shutil.move(path, aside)
        s.up()
        text = status_with(s, "cannot open the S3 partition 's3/0'")[1]
        c.ok('the status asks for no gateway', 'Start a gateway' not in text, text)
        s[0].end()
        for path in list(aside.iterdir()):
            shutil.move(path, s[0].data)
        s.up().wait('a healthy status', s.is_healthy, explain=lambda: command(s, 'status')[1])
        c.equal('the object is back', s.unreadable(names), [])


def a_gateway_that_is_starting_is_not_asked_for(c):
    """After the restart the gateways find no master, so they stay as they are just after a start."""
    with GatewayCluster(o.dfs) as s:
        address = '127.0.0.1', free_port()
        s[0].options += ['-nbd', '-nbd.listen={}:{}'.format(*address)]
        s.begin().create('file system', 0)
        s.must('nbd', 'create', '-size=1m', 'vm')
        with Client(address, 'vm'):
            s[0].kill()
        s[0].options += [f'-{gateway}.master=127.0.0.1:{free_port()}' for gateway in ('s3', 'fs', 'nbd')]
        s[0].start()
        for words in 'No gateway serves S3', 'No gateway holds the file systems', 'The holder of the virtual disk':
            text = ' '.join(status_with(s, words)[1].split())
        c.equal('the status says that each gateway is running', text.count('may still be starting'), 3)
        c.ok('and asks for none', 'Start a gateway' not in text and 'Start that gateway' not in text, text)


checks = Checks()
run_cases(checks, [an_offline_server_is_asked_for_first, an_offline_replica_is_named_before_a_stale_one,
                   a_faulty_journal_directory_is_not_given_up, a_missing_directory_is_looked_for_first, an_outdated_master_is_rebuilt,
                   one_outdated_register_is_rebuilt_beside_running_gateways, a_lost_register_is_found_again,
                   a_corrupt_record_is_reported, a_gateway_that_waits_is_not_asked_for, a_gateway_that_is_starting_is_not_asked_for])
checks.done()
