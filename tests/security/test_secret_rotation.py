#!/usr/bin/env python3
"""The secrets of the peer ports are rotated under load, with gateways that are down, frozen, killed or not upgraded.
scale: asan
tier: slow
sim: yes"""
import contextlib
import itertools
import json
import os
import pathlib
import re
import shutil
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import exemptions
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.fs import peer
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.nbd import Registers
from kit.process import Process
from kit.s3.servers import S3Gateway
from kit.s3.sts import assume
from kit.system import preload, run, temp_dir
from kit.wait import PATIENCE_S, eventually

exemptions.DECLARED.discard('proofs')  # so that only a wrong secret can get a request rejected
o = arguments(__doc__)
BUCKETS = ['one', 'two', 'three']


class RotatingCluster(ReplicaCluster):
    def dfs_run(self, *words):
        return run([o.dfs, *words, '-master=' + self.masters], PATIENCE_S)

    def must(self, *words):
        status, text = self.dfs_run(*words)
        assert status == 0, (words, text)
        return text

    def launch(self, process):
        self.extras.append(process)
        process.up()
        return process

    def s3_gateway(self, program=o.dfs):
        return self.launch(S3Gateway(program, self.masters, ['-partitions=3'], name=f'g{len(self.extras)}'))

    def back_up(self):
        """The directory of a new backup, and all the secrets in it."""
        directory = temp_dir()
        self.must('backup', directory)
        return directory, {x for path in pathlib.Path(directory).rglob('*.dat') for x in peer.LABEL.findall(path.read_bytes())}


def accepts(gateway, secrets):
    return any(peer.SecretClient(x, gateway).send(peer.PING) != 403 for x in sorted(secrets))


@contextlib.contextmanager
def load(c, steps):
    """Repeats each step, with a new name, in a thread of its own.  Every one also runs after the block."""
    ended, failures = threading.Event(), []

    def repeat(index, step):
        for n in itertools.count():
            is_last = ended.wait(0.2)
            try:
                step(f'k{index}-{n}')
            except Exception as e:
                failures.append(repr(e))
            if is_last:
                return
    threads = [threading.Thread(target=repeat, args=x, daemon=True) for x in enumerate(steps)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        ended.set()
    for thread in threads:
        thread.join(PATIENCE_S)
    c.equal('no request fails or hangs', (failures[:3], [x for x in threads if x.is_alive()]), ([], []))


def writer_of_objects(s3):
    def step(name):
        for bucket in BUCKETS:
            s3.put(bucket, name, name.encode()).must()
            assert s3.get(bucket, name).body == name.encode()
    return step


def writer_of_files(mount):
    calls = mount.connect()

    def step(name):
        data = name.encode() * 20000
        with calls.opened(name, os.O_WRONLY | os.O_CREAT):
            calls.write(data[:100000])
        with calls.opened(name, os.O_RDONLY):
            assert calls.read() == data[:100000]
        calls.unlink(name)
    return step


def create_buckets(gateway):
    for bucket in BUCKETS:
        gateway.client().create_bucket(bucket)


def s3_under_load(c):
    with RotatingCluster(o.dfs, 3, 3, master_options=['-defaultReplication=002']).up() as s:
        gateways = first, second, down, frozen = [s.s3_gateway() for _ in range(4)]
        create_buckets(first)
        _, old_secrets = s.back_up()
        c.ok('a backup has the secret', all(accepts(x, old_secrets) for x in gateways))
        old_session = assume(first.client())
        c.equal('drop needs an add', s.dfs_run('secret', 'drop', 's3', '-force')[0], 1)
        down.kill()
        frozen.freeze()
        with load(c, [writer_of_objects(x.client()) for x in (first, second)]):
            with load(c, [lambda _: second.client(assume(first.client()).key).get('').must(), lambda _: old_session.get('').must()]):
                s.must('secret', 'add', 's3')
            new_session = assume(second.client())
            status, text = s.dfs_run('secret', 'drop', 's3')
            c.ok('drop waits for the sessions', status == 1 and 'more minutes' in text, text)
            s.must('secret', 'drop', 's3', '-force')
            c.ok('the old secret is rejected at once', not any(accepts(x, old_secrets) for x in (first, second)))
            c.equal('and so are its sessions', old_session.get('').code, 'InvalidToken')
            frozen.thaw()
            down.up()
            for gateway in (frozen.wait_serving(), down):
                c.equal('a gateway that was away serves a new session', gateway.client(new_session.key).put('two', 'k').status, 200)
                c.ok('and rejects the old secret', not accepts(gateway, old_secrets))
        directory, _ = s.back_up()
    with RotatingCluster(o.dfs, servers=3) as s:
        status, text = run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', f'-mdir={s[0].mdir}', directory], PATIENCE_S)
        c.ok('a later backup is restored', status == 0, text)
        restored = s.up().s3_gateway()
        c.ok('with only the new secret', restored.client(new_session.key).get('two', 'k').status == 200 and not accepts(restored, old_secrets))


def kills_at_every_step(c):
    with RotatingCluster(o.dfs, servers=1).up() as s:
        gateways = [s.s3_gateway() for _ in range(2)]
        create_buckets(gateways[0])
        states = set()
        for turn, delay_s in enumerate((0.002, 0.01, 0.05, 0.3, 0.8, 1.5, 2.5)):
            _, old_secrets = s.back_up()
            for words in (['add', 's3'], ['drop', 's3', '-force']):
                c.ok('the secret is accepted until its drop', accepts(gateways[0], old_secrets))
                session = assume(gateways[0].client())
                command = Process(None, temp_dir(), 'secret')
                command.spawn([o.dfs, 'secret', *words, '-master=' + s.masters])
                time.sleep(delay_s)
                command.abort()
                victims = (gateways, gateways[:1], gateways[1:])[turn % 3]
                for gateway in victims:
                    gateway.kill()
                states.add(re.sub(r'\d', '', s.must('secret', 'status', 's3')))
                for gateway in victims:
                    gateway.up()
                c.equal(f'a kill {delay_s} s into {words[0]}', [x.client(session.key).put('two', 'k').status for x in gateways], [200, 200])
                s.must('secret', *words)
            c.ok('the repeated commands end the rotation', not any(accepts(x, old_secrets) for x in gateways))
        c.ok('some kills came between the two steps of add', any('not in use yet' in x for x in states), states)


def drop_needs_no_force_after_the_longest_session(c):
    with RotatingCluster(o.dfs, servers=1).up() as s:
        s.s3_gateway()
        s.must('secret', 'add', 's3')
        clock = pathlib.Path(temp_dir(), 'clock')
        later = {'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': str(clock)}
        for hours, expected in ((11, 'more minutes'), (13, 'was dropped')):
            clock.write_bytes((hours * 3600).to_bytes(8, sys.byteorder))
            _, text = run([o.dfs, 'secret', 'drop', 's3', '-master=' + s.masters], PATIENCE_S, env=later)
            c.ok(f'after {hours} hours', expected in text, text)


def a_lost_label_brings_back_no_secret(c):
    with RotatingCluster(o.dfs, servers=1).up() as s:
        gateway, registers = s.s3_gateway(), Registers(s)
        create_buckets(gateway)
        _, old_secrets = s.back_up()
        s.must('secret', 'add', 's3')
        s.must('secret', 'drop', 's3', '-force')
        gateway.end()
        s.wait('the release', lambda: not registers.must('get', name='s3/0').get('leaseLeftMs'))
        registers.forget(registers.must('get', name='s3/0')['register']['id'])
        s.must('journal', 'accept', 's3/0')
        c.ok('the old secret stays rejected', old_secrets and not accepts(gateway.up(), old_secrets))


def mounts_under_load(c):
    with RotatingCluster(o.dfs, 3, 3, master_options=['-defaultReplication=002']).up() as s:
        gateways = [s.launch(FsGateway(o.dfs, s.masters, name=f'g{i}')) for i in range(2)]
        s.must('fs', 'create', 'home')
        files = [os.path.join(temp_dir(), 'key') for _ in range(2)]
        ids = [json.loads(s.must('fs', 'key', 'new', 'home', '-json', '-keyFile=' + x))['Id'] for x in files]
        stolen = shutil.copy(files[0], temp_dir())
        busy, idle = (s.launch(DrivenMount(s, 'home', {'MOUNT_KEY_FILE': x})) for x in files)
        trusted = s.launch(DrivenMount(s, 'home', {}))
        _, old_secrets = s.back_up()
        c.ok('a backup has the secret', accepts(gateways[0], old_secrets))

        def renew(i):
            s.must('fs', 'key', 'renew', 'home', ids[i], '-keyFile=' + files[i])
        with load(c, [writer_of_files(x) for x in (busy, trusted)]):
            s.must('secret', 'add', 'fs')
            renew(0)
            status, text = s.dfs_run('secret', 'drop', 'fs', '-timeout=40s')
            c.ok('drop waits even for an idle mount', status == 1 and 'in use' in text, text)
            c.ok('and says so once', text.count('waiting: the old secret') == 1, text)
            c.ok('whose key is logged', eventually(lambda: any(ids[1] in x.last_log_text() for x in gateways)))
            os.chmod(files[1], 0o644)
            c.ok('the mount says why it cannot use its file', idle.says('chmod 600'))
            os.chmod(files[1], 0o600)
            renew(1)
            s.must('secret', 'drop', 'fs')
            c.ok('the old secret is rejected', not any(accepts(x, old_secrets) for x in gateways))
            c.equal('and so is an old key file', peer.KeyClient(stolen, gateways[0]).send(peer.LOCATE), 403)
        with load(c, [writer_of_files(x) for x in (idle, trusted)]):
            trusted.freeze()
            s.must('secret', 'add', 'fs')
            s.must('secret', 'drop', 'fs', '-force')
            trusted.thaw()
            time.sleep(5)
            renew(1)
        another = os.path.join(temp_dir(), 'key')
        s.must('fs', 'key', 'renew', 'home', ids[0], '-keyFile=' + another)
        c.equal('renew also creates a file', peer.KeyClient(another, gateways[0]).send(peer.LOCATE)[:2], (peer.RESULT, 0))
        link, inode = pathlib.Path(temp_dir(), 'link'), os.stat(another).st_ino
        link.symlink_to(another)
        s.must('fs', 'key', 'renew', 'home', ids[0], f'-keyFile={link}')
        c.ok('and replaces the target of a symbolic link', link.is_symlink() and os.stat(another).st_ino != inode)
        os.chmod(another, 0o644)
        c.ok('and says why it rejects one', 'chmod' in s.dfs_run('fs', 'key', 'renew', 'home', ids[0], '-keyFile=' + another)[1])
        pathlib.Path(another).write_text('notes')
        c.equal('but overwrites nothing else', s.dfs_run('fs', 'key', 'renew', 'home', ids[0], '-keyFile=' + another)[0], 1)
        for wrong in (ids[0], '0' * 15 + '1'):
            c.equal('renew overwrites no other key', s.dfs_run('fs', 'key', 'renew', 'home', wrong, '-keyFile=' + files[1])[0], 1)


checks = Checks()
run_cases(checks, [s3_under_load, kills_at_every_step, a_lost_label_brings_back_no_secret, mounts_under_load,
                   drop_needs_no_force_after_the_longest_session])
checks.done()
