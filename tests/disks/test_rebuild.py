"""`dfs journal rebuild`, `accept` and `check`: the masters lose their state, a volume of the tail is lost, and needles are missing or left
over.
sim: yes"""
import contextlib
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.vdisk.history import Busy, History, journal_command, journal_needles, stamps_of, until_killed, wait_readable
from kit.grpc_client import VOLUME, Peer, message
from kit.master_proxy import master_proxy
from kit.nbd import Disks, Gateway, Registers, live_needles
from kit.process import Process
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S

o = arguments(__doc__)
BLOCKS, SIZE = 1024, '4m'


def journal(s, command, *words):
    return journal_command(o.dfs, s.masters, command, *words)


def names(disks):
    return sorted(d['Name'] for d in disks.ls()['Disks'])


def read(gateway, export):
    with gateway.attach(export) as disk:
        return stamps_of(disk)


@contextlib.contextmanager
def cluster(masters=1, servers=1):
    with ReplicaCluster(o.dfs, masters, servers).up() as s, Gateway(o.dfs, s.masters).start() as gateway:
        yield s, Disks(o.dfs, s.masters), gateway


def leave_behind(s, needle):
    """Stores a root again under a new id, as a holder leaves it that crashes before its commit or its delete."""
    return s.put(needle.data, '000', 'collection=dfs-log')


def every_disk_is_found(c, loss):
    vm, old = History(BLOCKS), History(BLOCKS, 2)
    with cluster(3 if loss == 'recover' else 1, 2) as (s, disks, gateway):
        for name in ('vm', 'gone'):
            disks.create(name, SIZE, '001')
        if loss == 'recover':
            s[0].kill()  # it misses all that follows
        disks.create('old', SIZE, '001')
        disks.remove('vm')
        disks.create('vm', SIZE, '001')  # the outdated register of its namesake must not get in the way
        with gateway.attach('old') as disk:
            old.write(disk, 20)
            disks.snapshot('old@base')
            disks.clone('old@base', 'child')
        disks.remove('old', '-snapshots')
        with gateway.attach('gone') as disk:
            History(BLOCKS).write(disk, 5)
            disks.snapshot('gone@base')
            root = [x for x in journal_needles(s.volume_nodes, 'root') if x.journal == disks.info('gone')['Id']][-1]
        disks.remove('gone', '-snapshots')
        leave_behind(s, root)
        with gateway.attach('vm') as disk:
            vm.write(disk, 30)
            disks.snapshot('vm@base')
        with until_killed(gateway, 'vm', 'child') as (disk, clone):
            base, child = vm.fork(3), old.fork(4).write(clone, 10)
            vm.write(disk, 30)

        for n in s.nodes[loss == 'recover':]:
            n.lose_log()
        s[0].start(*['-recover'] * (loss == 'recover'))
        s.start().settled()
        wait_readable(s.converge())
        status, text = disks.run('ls')
        c.ok('the commands advise the rebuild', status == 1 and 'dfs journal rebuild' in text, text)
        status, text = journal(s, 'rebuild', '-now')
        c.ok('it succeeds', status == 0, text)
        c.equal('it finds every disk, and revives no removed one', names(disks), ['child', 'vm'])
        gateway.start()
        for export, history in (('vm', vm), ('vm@base', base), ('child', child)):
            c.ok(f'{export} has every acknowledged write', read(gateway, export) == history.state())
        status, text = journal(s, 'check')
        c.ok('the check finds every needle', status == 0, text)
        disks.remove('child')
        disks.remove('vm', '-snapshots')
        c.equal('removing the disks leaves no needle', (disks.ls()['Removed'], live_needles(s.volume_nodes)), ([], {}))


def a_rebuild_needs_all_volumes(c):
    vm = History(BLOCKS)
    with cluster(1, 2) as (s, disks, gateway):
        disks.create('vm', SIZE, '000')
        with gateway.attach('vm') as disk:
            vm.write(disk, 20)
            s.wait('the report of the gateway', lambda: disks.info('vm')['Clients'])
            status, text = journal(s, 'rebuild')
            c.ok('a disk in use is not taken from its gateway', status == 1 and 'would disconnect' in text, text)
        with until_killed(gateway, 'vm') as (disk,):
            vm.write(disk, 5)
        s.converge()
        offline = journal_needles(s.volume_nodes, 'root')[-1].server.kill()
        s.wait('the unavailable volume', lambda: s.replica_status().get('Unavailable'))
        status, text = journal(s, 'rebuild', '-now')
        c.ok('an unavailable volume stops it', status == 1 and '-force' in text and names(disks) == ['vm'], text)
        status, text = journal(s, 'rebuild', '-now', '-force')
        c.ok('-force goes on, and says what is unavailable', status == 0 and 'unavailable' in text, text)
        offline.start()
        wait_readable(s.converge())
        status, text = journal(s, 'rebuild', '-now')
        c.ok('when the volume is back, so is the disk', status == 0 and read(gateway.start(), 'vm') == vm.state(), text)


def a_corrupt_root_hides_no_other_disk(c):
    with cluster() as (s, disks, _):
        for name in ('first', 'second'):
            disks.create(name, SIZE)
        for root in journal_needles(s.volume_nodes, 'root'):
            if b'first' in root.data:
                dat.flip_bit(root.path, root.record)
        status, text = journal(s, 'rebuild', '-now')
        c.ok('it stops the rebuild', status == 1 and 'corrupt' in text, text)
        status, text = journal(s, 'rebuild', '-now', '-force')
        c.ok('-force finds the disk whose root follows it', status == 0 and names(disks) == ['second'], text)


def accept_goes_on_without_a_lost_volume(c):
    vm = History(BLOCKS)
    with cluster() as (s, disks, gateway):
        disks.create('vm', SIZE)
        manifest = journal_needles(s.volume_nodes, 'manifest')[-1]
        doomed = s.add_server().start()
        s.up()
        s.wait('a volume on the new server', lambda: s.ask_leader(
            f'/vol/grow?collection=dfs-data&count=1&dataCenter=dc1&rack=r1&dataNode={doomed.volume}').get('count'))
        volume_id, = doomed.dats()
        with Peer(f'{manifest.server.host}:{manifest.server.grpc}') as peer:  # so that the large records go to the new volume
            peer.begin(VOLUME + 'VolumeMarkReadonly', message({1: dat.volume_of(manifest.fid)})).result()
        with until_killed(gateway, 'vm') as (disk,):
            vm.write(disk, 10, count=1).write(disk, count=200).write(disk, 5, count=1)
        c.ok('the volume has the large record', journal_needles([doomed], 'record'))
        doomed.wipe()
        s.wait('the unavailable volume', lambda: s.replica_status().get('Unavailable'))
        status, text = disks.run('snapshot', '-timeout=3s', 'vm@now')
        c.ok('the disk waits for its tail', status == 1, text)
        status, text = run([o.dfs, 'volume', 'accept', f'-master={s.masters}', str(volume_id), 'none'])
        c.ok('writing the volume off advises the command', status == 0 and 'dfs journal accept' in text, text)
        status, text = journal(s, 'accept', '-dryRun', 'vm')
        c.ok('a dry run says what it would do', status == 0 and 'Would take' in text, text)
        status, text = journal(s, 'accept', 'vm')
        c.ok('it names the gateway whose guest may return', status == 1 and gateway.label in text and '-force' in text, text)
        status, text = journal(s, 'accept', '-force', 'vm')
        c.ok('it succeeds', status == 0, text)
        disks.admit('vm', gateway.start())
        c.equal('the disk has the writes before the lost one', vm.prefix_of(read(gateway, 'vm')), 10)


def accept_goes_on_before_a_corrupt_record(c):
    vm = History(BLOCKS)
    with cluster() as (s, disks, gateway):
        disks.create('vm', SIZE)
        with until_killed(gateway, 'vm') as (disk,):
            vm.write(disk, 10, count=1)
        for record in journal_needles(s.volume_nodes, 'record'):
            if record.number == 7:
                dat.flip_bit(record.path, record.record)
        status, text = disks.run('snapshot', 'vm@now')
        c.ok('opening the disk advises the command', status == 1 and 'dfs journal accept' in text, text)
        c.equal('a snapshot is no disk', journal(s, 'accept', 'vm@now')[0], 2)
        c.equal('it succeeds', journal(s, 'accept', '-force', 'vm')[0], 0)
        c.ok('the old guest is fenced', 'has taken the disk' in gateway.start().rejection('vm'))
        disks.admit('vm', gateway)
        c.equal('the disk has the writes before the corrupt one', vm.prefix_of(read(gateway, 'vm')), 6)


def without_findings(path, forward):
    return (503, b'{"error": "busy"}') if path == '/cluster/health' else forward()


def no_write_is_given_up_without_the_findings(c):
    with cluster() as (s, disks, _), master_proxy(s.leader(), without_findings) as proxy:
        disks.create('vm', SIZE)
        for words in ('accept', 'vm'), ('rebuild', '-now'):
            status, text = journal_command(o.dfs, proxy, *words, '-force')
            c.ok(f'{words[0]} is rejected', status == 1 and 'cannot ask the leader' in text, text)
        c.equal('with the findings, accept succeeds', journal(s, 'accept', 'vm', '-force')[0], 0)


def check_finds_missing_needles(c):
    vm = History(BLOCKS)
    with cluster() as (s, disks, gateway):
        server = s.volume_nodes[0]
        disks.create('vm', SIZE)
        with gateway.attach('vm') as disk:
            vm.write(disk, count=200)
            disks.snapshot('vm@base')
            pinned = [x for x in journal_needles([server]) if len(x.data) > 800_000][-1]
            vm.write(disk, count=BLOCKS)
        disks.must('release', 'vm')
        used = [x for x in journal_needles([server]) if len(x.data) > 800_000][-1]
        c.equal('an intact disk passes', journal(s, 'check')[0], 0)
        for what, needle in (('only a snapshot uses', pinned), ('the disk uses', used)):
            server.delete(needle.fid)
            status, text = journal(s, 'check', 'vm')
            c.ok(f'a missing needle that {what} is named', status == 1 and needle.fid in text, text)
        c.equal('an unknown disk is an error', journal(s, 'check', 'other')[0], 1)


def check_cleans_up_beside_a_holder(c):
    vm = History(BLOCKS)
    with cluster() as (s, disks, gateway):
        server = s.volume_nodes[0]
        disks.create('vm', SIZE)
        first_root = journal_needles([server], 'root')[-1]
        with gateway.attach('vm') as disk, Busy(vm, disk):
            stray = leave_behind(s, first_root)
            for i in range(3):
                snapshot = Process([o.dfs, 'nbd', 'snapshot', f'-master={s.masters}', f'vm@s{i}'], s[0].directory, f'snapshot{i}')
                results = []
                while snapshot.p.poll() is None or not results:
                    results.append(journal(s, 'check'))
                c.ok('checks pass during a checkpoint', all(status == 0 for status, _ in results) and snapshot.end() == 0, results)
            c.equal('a superseded root is deleted', server.read(stray), 404)
        c.ok('the disk is intact', read(gateway.restart(), 'vm') == vm.state())


def check_finishes_interrupted_commands(c):
    with cluster() as (s, disks, gateway):
        disks.create('vm', SIZE)
        with gateway.attach('vm') as disk:
            History(BLOCKS).write(disk, 20)
            disks.snapshot('vm@base')
        s.wait('the end of the attachment', lambda: disks.attachment('vm')[0] == '')
        gateway.end()
        disks.clone('vm@base', 'clone')
        disks.create('new', SIZE)
        for name in ('clone', 'new'):
            Registers(s).forget(disks.info(name)['Id'])
        before = live_needles(s.volume_nodes)
        status, text = journal(s, 'check')
        c.ok('what a running command may need is kept', status == 0 and '-force' in text and disks.info('vm')['Pins'] == 2 and
             before.keys() <= live_needles(s.volume_nodes).keys(), text)
        disks.create('new', SIZE)
        disks.snapshot('new@used')
        journal(s, 'rebuild', '-force')
        c.equal('a rebuild gives a contested name to the disk that was used', [len(disks.info(x)['Snapshots']) for x in names(disks)],
                [0, 1, 0, 1])
        for name in names(disks)[0:3:2]:
            Registers(s).forget(disks.info(name)['Id'])
        disks.remove('new', '-snapshots')
        disks.remove('vm', '-snapshots')
        c.equal('the pin of a clone that does not exist holds its parent', len(disks.ls()['Removed']), 1)
        status, text = journal(s, 'check', '-force')
        c.equal('with -force nothing is left', (status, disks.ls()['Removed'], live_needles(s.volume_nodes)), (0, [], {}))

        leave_behind(s, [x for x in journal_needles(s.volume_nodes, 'root', deleted=True) if b'vm' in x.data][-1])
        status, text = journal(s, 'rebuild', '-force')
        c.ok('an interrupted removal is finished', status == 0 and 'Finished the removal' in text, text)
        c.equal('and leaves nothing', (disks.ls(), live_needles(s.volume_nodes)), ({'Disks': [], 'Removed': []}, {}))


def nothing_is_lost_to_outdated_registers(c):
    with cluster() as (s, disks, _):
        disks.create('vm', SIZE)
        disks.snapshot('vm@used')
        Registers(s).forget(disks.info('vm')['Id'])
        before = live_needles(s.volume_nodes)
        status, text = journal(s, 'check', '-force')
        c.ok('the check keeps a used disk that has no register', status == 1 and 'dfs journal rebuild' in text and
             live_needles(s.volume_nodes) == before, text)
        Registers(s).call('rebuildBegin', force='true')
        for what, (status, text) in (('check', journal(s, 'check')), ('lookup', disks.run('info', 'vm')),
                                     ('backup', run([o.dfs, 'backup', f'-master={s.masters}', temp_dir()]))):
            c.ok(f'a {what} fails during a rebuild', status == 1 and 'dfs journal rebuild' in text, text)
        c.ok('the rebuild can be repeated', journal(s, 'rebuild', '-now')[0] == 0 and names(disks) == ['vm'])


def snapshots_outlive_a_lost_manifest(c):
    vm = History(BLOCKS)
    with cluster() as (s, disks, gateway):
        disks.create('vm', SIZE)
        with gateway.attach('vm') as disk:
            base = vm.write(disk, 10).fork(2)
            disks.snapshot('vm@base')
            vm.write(disk, 10)
        disks.must('release', 'vm')
        s.volume_nodes[0].delete(journal_needles(s.volume_nodes, 'manifest')[-1].fid)
        journal(s, 'rebuild', '-now')
        c.equal('the rebuild keeps the disk', names(disks), ['vm'])
        disks.clone('vm@base', 'rescued')
        c.ok('its snapshot can be cloned', read(gateway, 'rescued') == base.state())


def a_clone_outlives_the_lost_root_of_its_parent(c):
    base = History(BLOCKS)
    with cluster() as (s, disks, gateway):
        disks.create('base', SIZE)
        with gateway.attach('base') as disk:
            base.write(disk, 20)
            disks.snapshot('base@s')
        disks.clone('base@s', 'parent')
        disks.snapshot('parent@s')
        disks.clone('parent@s', 'child')
        disks.remove('base', '-snapshots')
        parent = disks.info('parent')['Id']
        for root in (x for x in journal_needles(s.volume_nodes, 'root') if x.journal == parent):
            root.server.delete(root.fid)
        for options, advice in ((['-snapshots'], '-damaged'), (['-damaged'], '-permanently'), (['-damaged', '-permanently'], '-snapshots')):
            status, text = disks.run('rm', *options, 'parent')
            c.ok(f'removing the parent needs {advice}', status == 1 and advice in text, text)
        disks.must('rm', '-snapshots', '-damaged', '-permanently', 'parent')
        c.equal('the parent is removed', names(disks), ['child'])
        journal(s, 'check', '-force')
        c.ok('the check keeps what the clone inherits', journal(s, 'check')[0] == 0 and read(gateway, 'child') == base.state())
        backup = [o.dfs, 'backup', f'-master={s.masters}', temp_dir()]
        status, text = run(backup, PATIENCE_S)
        c.ok('a backup says that it cannot restore the clone', status == 1 and "'child' cannot be restored" in text, text)
        disks.remove('child')
        c.equal('without the clone it is complete', run(backup, PATIENCE_S)[0], 0)
        journal(s, 'check', '-force')
        c.equal('the oldest ancestor goes after the clone', disks.ls(), {'Disks': [], 'Removed': []})


checks = Checks()
run_cases(checks, [(every_disk_is_found, 'recover'), (every_disk_is_found, 'lost state'), a_rebuild_needs_all_volumes,
                   a_corrupt_root_hides_no_other_disk, accept_goes_on_without_a_lost_volume, accept_goes_on_before_a_corrupt_record,
                   check_finds_missing_needles, check_cleans_up_beside_a_holder, check_finishes_interrupted_commands,
                   nothing_is_lost_to_outdated_registers, snapshots_outlive_a_lost_manifest,
                   a_clone_outlives_the_lost_root_of_its_parent, no_write_is_given_up_without_the_findings], 4)
checks.done()
