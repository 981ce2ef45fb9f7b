#!/usr/bin/env python3
"""A purge that meets an encode or a change of leader: when it succeeds, no file on any disk has the purged bytes.
sim: yes"""
import json
import os
import random
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.erasure.cluster import CodedCluster
from kit.master_proxy import master_proxy
from kit.system import run
from kit.wait import PATIENCE_S

o = arguments(__doc__)
checks = Checks()
seed = seed_of('coded purge')
REJECTED_S = 10  # how long a purge repeats a rejected encode


def with_a_secret(s, sizes):
    """Returns (volume id, files, the id of the first file, its data)."""
    volume_id, files = s.fill(random.Random(seed), sizes)
    s.set_code('2+1')
    return volume_id, files, *next(iter(files.items()))


def an_unfinished_shard_is_purged(c):
    with CodedCluster(o.dfs, server_options=['-backgroundMBps=2']).up() as s:
        volume_id, files, secret, data = with_a_secret(s, [5000] + [1_000_000] * 6)
        s.encode(volume_id)
        s.wait('a shard with the file', lambda: any('dfs.shards' in path for path in s.files_with(data)))
        s.set_code('none')
        s.delete(secret)
        s.must('purge', secret)
        c.equal('files with the purged bytes', s.files_with(data), [])
        c.equal('wrong files', s.wrong_files(files | {secret: 404}), {})


def a_purge_outlasts_its_leader(c):
    with CodedCluster(o.dfs, masters=3).up() as s:
        volume_id, files, secret, data = with_a_secret(s, [5000] + [100_000] * 6)
        s.must('ec', 'encode', volume_id, '-wait')  # which is repeated if an election loses the request
        s.wait_coded(volume_id)
        s.delete(secret)
        leader = s.leader()
        with subprocess.Popen([o.dfs, 'purge', secret, f'-master={leader.full}'], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True) as purge:
            try:
                said = purge.stdout.readline()
                leader.kill()
                said += purge.communicate(timeout=2 * PATIENCE_S)[0]
            finally:
                purge.kill()
        c.ok('it finds the other masters', 'no master responds' not in said, said)
        c.ok('and succeeds', purge.returncode == 0, said)
        c.equal('files with the purged bytes', s.files_with(data), [])
        c.equal('wrong files', s.wrong_files(files | {secret: 404}), {})


class RejectingMaster:
    """Rejects two encodes.  Between them it reports an encode that lasts for REJECTED_S and is then given up."""

    def __init__(self):
        self.rejections, self.encoding_until = [], None

    def respond(self, path, forward):
        if path.startswith('/ec/encode') and len(self.rejections) < 2:
            self.rejections.append(time.monotonic())
            return 409, b'{"error": "no space"}'
        status, body = forward()
        if path.startswith('/ec/status') and len(self.rejections) == 1:
            self.encoding_until = self.encoding_until or time.monotonic() + REJECTED_S
            if time.monotonic() < self.encoding_until and status == 200:
                document = json.loads(body)
                document['Volume']['Stage'] = 'encoding'
                body = json.dumps(document).encode()
        return status, body


def a_rejection_after_an_encode_is_repeated(c):
    with CodedCluster(o.dfs).up() as s:
        volume_id, _, secret, data = with_a_secret(s, [5000] + [100_000] * 6)
        s.must('ec', 'encode', volume_id, '-wait')
        s.wait_coded(volume_id)
        s.delete(secret)
        proxy = RejectingMaster()
        with master_proxy(s.leader(), proxy.respond) as address:
            status, said = run([o.dfs, 'purge', secret, f'-master={address}'])
        c.ok('it succeeds after both rejections', status == 0 and len(proxy.rejections) == 2, (said, proxy.rejections))
        c.equal('files with the purged bytes', s.files_with(data), [])


run_cases(checks, [an_unfinished_shard_is_purged, a_purge_outlasts_its_leader, a_rejection_after_an_encode_is_repeated], 2)
checks.done()
