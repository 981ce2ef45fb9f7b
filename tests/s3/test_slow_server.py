#!/usr/bin/env python3
"""One link of four is slow.  Uploads avoid it once the status names it, unless the fourth server lacks the key, which the status then says.
sim: yes"""
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.network import Simulated
from kit.s3.servers import S3Cluster
from kit.security.machines import NO_LOCAL_KEY
from kit.system import json_in

o = arguments(__doc__)
OBJECT = os.urandom(1 << 19)
SLOW_MBIT, SLOW_S = 5, 0.7  # an upload takes that long through the slow link
IN_A_ROW = 15


class Site(S3Cluster):
    def __init__(self, network):
        self.network = network
        super().__init__(o.dfs, ['-master.defaultReplication=auto', '-master.volumeSizeLimitMB=1024', f'-whiteList={Simulated.NET}0/24'])

    def add(self, host=None, kind=None):
        node = super().add(self.network.new_host())
        self.network.connect(node)
        return node


def uploads_avoid_a_slow_link(c):
    def upload():
        began = time.monotonic()
        s3.put('photos', 'one', OBJECT).must()
        return time.monotonic() - began

    def slow_note():
        upload()
        return next((x for x in json_in(s[0].command('status', '-json')[1])['Findings'] if 'much slower' in x['What']), None)

    with Simulated() as network, Site(network).up() as s:
        fourth = s.add_server('DefaultDataCenter/DefaultRack', network.new_host())
        fourth.env, fourth.options = NO_LOCAL_KEY, ['-pulseSeconds=1']
        network.connect(fourth)
        fourth.start()
        s.wait('its registration', lambda: fourth.volume in s.leader().nodes())
        c.ok('its log and that of the leader name the step', fourth.says('dfs token new storage') and s.leader().says('lacks the cluster key'))
        with s[0].client() as s3:
            s3.create_bucket('photos')
            for other in s[0], s[1], fourth:
                network.limit([s[2], other], SLOW_MBIT)
            note = s.wait('the note', slow_note)
            c.ok('the note says why it is no way out', fourth.volume in note['Doing'] and '-join TOKEN' in note['Advice'], note)
            c.ok('until then uploads are slow', min(upload() for _ in range(IN_A_ROW)) > SLOW_S)
            token = json_in(s[0].must('token', 'new', 'storage', '-json'))['Token']
            fourth.end()
            fourth.start('-join=' + token)
            s.wait('a note without it', lambda: fourth.volume in s.leader().nodes() and (x := slow_note()) and fourth.volume not in x['Doing'])
            slow = ''.join('s' if upload() > SLOW_S else time.sleep(0.5) or '.' for _ in range(3 * IN_A_ROW))
            c.ok('after that step most uploads are fast', 's' * IN_A_ROW not in slow and slow.count('s') < len(slow) / 2, slow)


checks = Checks()
run_cases(checks, [uploads_avoid_a_slow_link])
checks.done()
