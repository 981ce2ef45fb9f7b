#!/usr/bin/env python3
"""No command lowers a redundancy without saying so, the manual's procedures leave the policies of tenants alone, and content
does not spill onto the disks that another tenant's policy names.
sim: yes"""
import os
import pathlib
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace
from kit.backup.site import advice_in
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.fs.servers import FsGateway
from kit.manual import blocks
from kit.nbd import Disks
from kit.placement import MixedDisks, marked, types_with
from kit.room.layout import Shape, ShapedCluster
from kit.s3.servers import S3Gateway
from kit.system import json_in, run, temp_dir

KIB = 1 << 10


def replications(s):
    return {x['Collection']: x['Policy'].get('Replication') for x in s.ask_leader('/col/policy')['Policies']}


def warnings(said):
    return [line for line in said.splitlines() if 'warning' in line.lower()]


def follow_advice(s, text):
    """Runs the commands of the finding that has this text, and returns their exit statuses."""
    finding = s.wait(repr(text), lambda: next((x for x in s.tool('status')[1].split('\n\n')[1:] if text in x), None),
                     explain=s.status_text)
    return {run([o.dfs, *words])[0] for words in advice_in(finding)}


def a_derived_collection_takes_the_replication_of_its_base(c):
    with MixedDisks.of(o.dfs, 'hdd+ssd hdd+ssd hdd+tape').up() as s:
        s.set_policy('s3@early', '-disk=hdd')
        c.ok('a raised base names those that stay weaker', "'s3@early'" in str(warnings(s.set_policy('s3', '-replication=002'))))
        c.ok('a dry run shows it', 'replication 002' in s.must('collection', 'set', 's3@wide', '-disk=hdd', '-dryRun'))
        c.equal('warnings if it fits', warnings(s.set_policy('s3@wide', '-disk=hdd')), [])
        for name, *options in (['s3@fast', '-disk=ssd'], ['s3@cold', '-disk=hdd', '-coldDisk=ssd'], ['s3@scratch', '-replication=000'],
                               ['s3@default', '-disk=hdd', '-replication=none']):
            c.ok(f'a warning for {options}', 'weaker than the 002' in str(warnings(s.set_policy(name, *options))))
        s.set_policy('s3@early', '-code=none', '-disk=hdd')
        s.set_policy('fs', '-replication=000')
        s.set_policy('fs@fast', '-disk=ssd')
        c.equal('the policies', {name: x for name, x in replications(s).items() if x and '@' in name},
                {'s3@wide': '002', 's3@scratch': '000'})
        s.wait_told("Collection 's3@scratch' has replication 000 by its policy")
        s.wait_told('by default, which is weaker than the 002 of its base. The same applies to 3 other')
        s.wait('notes that leave the exit status at 0', lambda: s.tool('status')[0] == 0, explain=s.status_text)
        c.equal('the advice', follow_advice(s, 's3@scratch'), {0})
        c.ok('ends the note', 's3@scratch' not in s.status_text())


def the_status_advises_only_a_replication_that_fits_and_lowers_nothing(c):
    with MixedDisks.of(o.dfs, 'hdd+ssd hdd+ssd hdd hdd', places='aaab').up() as s:
        s.set_policy('s3', '-replication=002')
        s.set_policy('s3@fast', '-disk=ssd', '-replication=001')
        c.equal('the commands for two SSDs', follow_advice(s, "'s3@fast'"), set())
        c.ok('the reason', 'cannot store replication 002 on ssd' in ' '.join(s.status_text().split()), s.status_text())
        s.set_policy('s3@fast', '-disk=hdd', '-replication=010')
        c.equal('the commands for two racks', follow_advice(s, "'s3@fast' has replication 010"), {0})
        c.equal('keep both racks', replications(s)['s3@fast'], '011')


def a_weaker_policy_gets_a_warning(c):
    with MixedDisks.of(o.dfs, 'hdd hdd hdd hdd hdd', places='aaabc').up() as s:
        s.put(b'x', '020', 'collection=spread')
        s.set_policy('strong', '-replication=002')
        for name, option, is_weaker in [('spread', '-replication=002', True), ('spread', '-replication=020', False),
                                        ('strong', '-replication=none', True), ('strong', '-replication=011', False),
                                        ('strong', '-code=2+1', True), ('strong', '-code=2+2', False), ('strong', '-quota=1g', False),
                                        ('new', '-replication=000', False)]:
            said = s.must('collection', 'set', name, option, '-dryRun')
            c.equal(f'a warning for {name} {option}', 'lowers the redundancy' in said, is_weaker)
        s.set_policy('coded', '-code=2+2')
        c.ok('a warning for decoding', 'lowers the redundancy' in s.must('collection', 'set', 'coded', '-code=none', '-dryRun'))


def a_move_to_a_weaker_collection_gets_a_warning(c):
    with MixedDisks.of(o.dfs, 'hdd hdd hdd').up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']).up(), \
            FsGateway(o.dfs, s.masters).up() as fs:
        s.must('s3', 'bucket', 'photos')
        fs.create('team')
        fs.create('team/db')
        Disks(o.dfs, s.masters).create('vm')
        for base, *words in (['s3', 's3', 'bucket', 'photos'], ['s3', 's3', 'bucket', 'photos', '-storageClass=STANDARD_IA'],
                             ['fs', 'fs', 'set', 'team/db'], ['fs', 'fs', 'set', 'team'], ['dfs-data', 'nbd', 'set', 'vm']):
            s.set_policy(f'{base}@safe', '-replication=002')
            s.set_policy(f'{base}@scratch', '-replication=000')
            moves = [f'{base}@safe', 'none', f'{base}@scratch', f'{base}@scratch', 'none']
            c.equal(f'which moves of {words} warn', ['is weaker' in s.must(*words, f'-collection={x}') for x in moves],
                    [False, True, True, False, False])
        s.set_policy('dfs-data@usual', '-replication=001')
        for own, expected in (('002', [True, False]), ('000', [False, True])):
            Disks(o.dfs, s.masters).create(f'vm{own}', replication=own)
            c.equal(f'which moves of a disk with {own} warn',
                    ['is weaker' in s.must('nbd', 'set', f'vm{own}', f'-collection={x}') for x in ('dfs-data@usual', 'none')], expected)


def journals_are_compared_with_codes(c):
    with MixedDisks.of(o.dfs, 'hdd hdd hdd hdd').up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway:
        s.must('s3', 'bucket', 'photos')
        gateway.client().put('photos', 'a', bytes(400 * KIB)).must()
        s.set_policy('s3', '-code=2+1')
        c.ok('a code that survives as much', s.holds(lambda: 'survives more' not in s.status_text(), 4))
        c.ok('the command warns', 'journals' in str(warnings(s.set_policy('s3', '-code=2+2'))))
        s.wait_told("The code of collection 's3' survives more")
        s.wait('only a note', lambda: s.tool('status')[0] == 0, explain=s.status_text)
        c.equal('its advice', follow_advice(s, 'survives more'), {0})
        s.wait('the end of the note', lambda: 'survives more' not in s.status_text(), explain=s.status_text)


def the_manual_leaves_tenants_alone(c):
    with MixedDisks.of(o.dfs, 'hdd hdd+ssd hdd+ssd', '-defaultReplication=002').up() as s:
        s.set_policy('s3@fast', '-disk=ssd', '-replication=001')
        s.set_policy('s3@scratch', '-replication=000')
        s.put(b'x', '000', 'collection=old')
        for page in ('second-site', 'growing', 'deployment'):
            text = '\n'.join(block.text for block in blocks(f'docs/{page}.md'))
            words = re.findall(r'dfs (collection set -all[^;&\n]*)', text)[-1].replace('020', '002').split()
            status, said = s.tool(*words)
            c.ok(f'the command of {page}.md ends, and names them', status == 0 and "'s3@fast' keeps" in said, said)
        c.equal('the policies', replications(s), {'s3@fast': '001', 's3@scratch': '000', 'old': '002'})


def content_does_not_spill_onto_a_named_type(c):
    with MixedDisks.of(o.dfs, 'hdd+ssd hdd+ssd', '-volumeSizeLimitMB=1', server_options=['-max=8']).up() as s, \
            S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway, FsGateway(o.dfs, s.masters).up() as fs:
        def grows(collection):
            return ask(s[0].master, f'/vol/grow?count=1&collection={collection}')[0] == 200

        def upload(tag):
            return gateway.client().put('photos', tag, marked(tag, 1100 * KIB)).status == 200
        s.must('s3', 'bucket', 'photos')
        fs.create('team')
        s.set_policy('fs@fast', '-disk=ssd')
        upload('plain')
        s.wait('full HDDs', lambda: not grows('filler&disk=hdd'))
        gateway.end()  # it forgets its ids
        gateway.up().wait('an upload that fails', lambda: not upload('plain'))
        c.equal('the types of the bucket', types_with(s, 'plain'), {'hdd'})
        c.equal('which collections get a volume', [x for x in ('s3', 'fs', 'dfs-data', 'dfs-log', 'blobs', 'fs@fast') if grows(x)],
                ['dfs-log', 'blobs', 'fs@fast'])
        s.wait_told('It keeps off the disk types')
        rooms = {x['Collection']: x['RoomBytes'] for x in json_in(s.must('collection', 'ls', '-json'))['Collections']}
        c.ok('the SSDs do not count as its room', 2 * rooms['s3'] < rooms['dfs-log'], rooms)
        s.set_policy('fs@fast', '-disk=none')
        s.wait('an upload once no policy names the SSDs', lambda: upload('later'))
        c.ok('which goes there', 'ssd' in types_with(s, 'later'))


def a_tenant_on_ssds_outlasts_full_hdds(c):
    s = ShapedCluster(o.dfs, Shape([('r1', 48)], '000', 'hdd'))
    s.volume_nodes[0].use_disks({s.volume_nodes[0].data: 'hdd', temp_dir(): 'ssd'})
    with s.up(), S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway:
        def upload(bucket, name, size):
            with gateway.client() as s3:
                return s3.put(bucket, str(name), bytes(size)).status == 200
        s.must('collection', 'set', 's3@fast', '-disk=ssd')
        s.must('s3', 'bucket', 'fast', '-collection=s3@fast')
        s.must('s3', 'bucket', 'plain')
        c.ok('the plain bucket fills up', not all(upload('plain', i, 1024 * KIB) for i in range(200)))
        s.wait('HDDs without any room', lambda: ask(s[0].master, '/dir/assign?collection=dfs-data')[0] != 200)
        time.sleep(5)  # an idle partition probes a store that has no room
        c.ok('the other takes enough names for new tables', all(upload('fast', i, 4 * KIB) for i in range(300)))
        c.ok('and content', upload('fast', 'large', 1024 * KIB))
        wishes = 'dfs-data&tables=false', 's3', 'dfs-data&tables=true'
        c.equal('which assigns of gateways get ids', [x for x in wishes if 'fid' in s[0].assign(f'primaries=true&collection={x}')],
                ['dfs-data&tables=true'])
        image = pathlib.Path(temp_dir(), 'image')
        image.write_bytes(os.urandom(4096 * KIB))
        status, said = s.tool('nbd', 'import', str(image), 'vm', '-timeout=5s')
        c.ok('the blocks of a disk stay off the SSDs', status == 1 and 'space' in said, said)


def content_falls_back_during_an_outage(c):
    with MixedDisks.of(o.dfs, 'hdd hdd ssd ssd').up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway:
        s.must('s3', 'bucket', 'photos')
        s.set_policy('fs@fast', '-disk=ssd')
        s.volume_nodes[0].end()
        s.wait('an upload', lambda: gateway.client().put('photos', 'a', marked('outage', 400 * KIB)).status == 200)
        c.equal('its types', types_with(s, 'outage'), {'ssd'})


def a_degraded_volume_may_mix_types(c):
    with MixedDisks.of(o.dfs, 'hdd ssd ssd', '-defaultReplication=002', '-minReplicas=majority').up().requires('majority') as s:
        s.converge().volume_nodes[1].end()
        c.ok('a write', s.put(b'x', '002'))


o = arguments(__doc__)
checks = Checks()
pace.economize()
run_cases(checks, [a_derived_collection_takes_the_replication_of_its_base,
                   the_status_advises_only_a_replication_that_fits_and_lowers_nothing, a_weaker_policy_gets_a_warning,
                   a_move_to_a_weaker_collection_gets_a_warning, journals_are_compared_with_codes, the_manual_leaves_tenants_alone,
                   content_does_not_spill_onto_a_named_type, a_tenant_on_ssds_outlasts_full_hdds,
                   content_falls_back_during_an_outage, a_degraded_volume_may_mix_types])
checks.done()
