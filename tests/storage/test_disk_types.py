#!/usr/bin/env python3
"""Disk types (-disk, disk=) in assigns, growth, repair, drain and balance: alone, after an upgrade, and beside SeaweedFS.  Also the
other names that an operator chooses freely, those of racks and data centers.
scale: every"""
import json
import os
import random
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form, get_json, metric, volumes_of
from kit.grpc_client import MASTER, VOLUME, Code, Peer, message
from kit.node import Master, VolumeServer
from kit.system import run, temp_dir, weed_binary
from kit.wait import PATIENCE_S, wait_for

o = arguments(__doc__)
WEED = weed_binary()
WEED_PULSE = '-pulseSeconds=5'


def master(*options, program=o.dfs, **more):
    return Master(program, options=['-pulseSeconds=1', '-volumeSizeLimitMB=64', *options], **more)


def server(m, disk, *options, program=o.dfs, **more):
    """A volume server with one directory for each entry of `disk`; .dirs lists them."""
    directory = more.pop('directory', None) or temp_dir()
    dirs = [os.path.join(directory, f'd{i}') for i in range(disk.count(',') + 1)]
    for d in dirs:
        os.makedirs(d, exist_ok=True)
    pulse = [] if program == WEED else ['-pulseSeconds=1']
    v = VolumeServer(program, m.full, directory, [f'-disk={disk}', '-max=8', '-preStopSeconds=0', *pulse, *options],
                     data=','.join(dirs), **more)
    v.dirs = dirs
    return v


def vid(fid):
    return int(fid.split(',')[0])


def put(m, query='', data=b'hello'):
    """The volume of a new file."""
    def once():
        a = m.assign(query)
        return 'fid' in a and ask(a['url'], '/' + a['fid'], 'POST', *form(data))[0] == 201 and a['fid']
    return vid(wait_for('a write with ' + query, once))


def holders(volume, *servers):
    """The directories that have a replica of it."""
    return {d for v in servers for d in v.dirs if any(n.split('_')[-1] == f'{volume}.dat' for n in os.listdir(d))}


def locations(m, volume):
    return {x['url'] for x in (get_json(f'http://{m.master}/dir/lookup?volumeId={volume}') or {}).get('locations', [])}


def dfs(m, command, *words):
    return run([o.dfs, *command.split(), '-master=' + m.master, *words])


def every_way_to_ask_for_a_type(c):
    m = master()
    v = server(m, 'SSD,,cold "tier"')
    ssd, hdd, cold = ({d} for d in v.dirs)
    for query, want in (('disk=ssd', ssd), ('disk=Ssd', ssd), ('', hdd), ('disk=hdd', hdd), ('disk=cold+%22tier%22', cold)):
        c.equal(f'assign {query}', holders(put(m, query), v), want)
    with Peer(f'127.0.0.1:{m.grpc}') as peer:
        fid = peer.unary(MASTER + 'Assign', message({3: 'rpc', 10: 'ssd'}))[1][0].decode()
        c.equal('Assign', holders(vid(fid), v), ssd)
        c.equal('Assign of an unknown type', peer.code(MASTER + 'Assign', message({10: 'tape'})), Code.INVALID_ARGUMENT)
    fid = json.loads(ask(m.master, '/submit?disk=ssd&collection=s', 'POST', *form(b'x'))[2])['fid']
    c.equal('/submit', holders(vid(fid), v), ssd)
    status, said = dfs(m, 'upload', '-disk=ssd', '-collection=u', __file__)
    c.equal('dfs upload', (status, holders(vid(json.loads(said)[0]['fid']), v)), (0, ssd))
    c.equal('/vol/grow counts the slots of the type', ask(m.master, '/vol/grow?disk=ssd&count=5')[0], 406)
    c.equal('/vol/grow', ask(m.master, '/vol/grow?disk=ssd&count=4')[0], 200)
    c.equal('the server reports each type', sorted(x['DiskType'] for x in volumes_of(v.volume).values()),
            ['', 'cold "tier"'] + 8 * ['ssd'])
    c.ok('a full type does not overflow', 'no free slot' in m.assign('disk=ssd&collection=more').get('error', ''))
    layouts = get_json(f'http://{m.master}/dir/status')['Topology']['Layouts']
    c.equal('layouts', {x['diskType'] for x in layouts}, {'hdd', 'ssd', 'cold "tier"'})
    c.equal('metrics', metric(m.master, 'SeaweedFS_master_volume_layout_writable', {'disk': r'cold \"tier\"'}), 1)


def repair_keeps_the_type(c):
    m = master('-repairDelay=1s')
    a, b, plain = server(m, 'ssd'), server(m, 'ssd'), server(m, '')
    volume = put(m, 'disk=ssd&replication=001')
    c.equal('growth', holders(volume, a, b, plain), {*a.dirs, *b.dirs})
    status, said = wait_for('a verdict on the drain', lambda: 'disk' in (r := dfs(m, 'volume drain', a.volume))[1] and r)
    c.ok('no drain onto another type', status != 0 and "without a disk of type 'ssd'" in said, said)
    b.kill()
    wait_for('the status to name the type', lambda: "without a disk of type 'ssd'" in dfs(m, 'cluster', 'status')[1])
    both = server(m, 'hdd,ssd')
    wait_for('the repair', lambda: locations(m, volume) == {a.volume, both.volume})
    c.equal('repair', holders(volume, plain, both), {both.dirs[1]})
    last = server(m, 'ssd,hdd')
    wait_for('the drain', lambda: dfs(m, 'volume drain', a.volume)[0] == 0)
    c.equal('drain', holders(volume, plain, last), {last.dirs[0]})


def repair_leaves_a_type_that_nobody_asked_for(c, disk, other):
    m = master('-repairDelay=1s', '-defaultReplication=001')
    a, b = server(m, disk), server(m, disk)
    volume = put(m)
    spare, same = server(m, other), server(m, disk)
    b.kill()
    wait_for('the first repair', lambda: locations(m, volume) == {a.volume, same.volume})
    c.equal('its own type comes first', holders(volume, spare), set())
    same.kill()
    wait_for('the repair on another type', lambda: locations(m, volume) == {a.volume, spare.volume})
    wait_for('writes to the repaired volume', lambda: put(m) == volume)
    last = server(m, other)
    wait_for('the drain', lambda: dfs(m, 'volume drain', a.volume)[0] == 0)
    wait_for('the move', lambda: locations(m, volume) == {spare.volume, last.volume})


def the_status_follows_the_fallback(c):
    m = master()
    v = server(m, 'hdd,ssd', '-max=1,8')
    volume = put(m)
    with Peer(f'127.0.0.1:{v.grpc}') as peer:
        peer.unary(VOLUME + 'VolumeMarkReadonly', message({1: volume}))
    wait_for('a write to the other type', lambda: holders(put(m), v) == {v.dirs[1]})
    wait_for('a green status', lambda: dfs(m, 'status')[0] == 0)
    c.ok('disk=hdd is rejected', 'fid' not in m.assign('disk=hdd'))
    wait_for('the status to name the type', lambda: "on disk type 'hdd' are rejected" in dfs(m, 'status')[1])


def balance_keeps_the_type(c):
    m = master()
    server(m, 'hdd,ssd')
    volumes = {disk: [put(m, f'disk={disk}&collection=c{i}', random.Random(i).randbytes(200000)) for i in range(4)]
               for disk in ('hdd', 'ssd')}
    empty, other = server(m, 'ssd,hdd'), server(m, 'nvme')

    def moved(disk):
        return [x for x in volumes[disk] if locations(m, x) == {empty.volume}]
    wait_for('moves of both types', lambda: (moved('ssd') and moved('hdd')) or dfs(m, 'balance', '-apply') is None)
    for disk, d in zip(('ssd', 'hdd'), empty.dirs):
        c.equal(disk, set().union(*(holders(x, empty, other) for x in volumes[disk])), {d})


def plain_assigns_survive_the_naming_of_types(c, disks):
    """A volume from before -disk was set may span types."""
    m = master('-defaultReplication=001')
    servers = [server(m, ',' * disk.count(',')) for disk in disks.split()]
    old = put(m)
    for i, disk in enumerate(disks.split()):
        servers[i].end()
        servers[i] = server(m, disk, directory=servers[i].directory, ports=servers[i].ports)
    m.end()
    m = master('-defaultReplication=001', directory=m.directory, ports=m.ports)
    wait_for('the old volume', lambda: len(locations(m, old)) == 2)
    wait_for('writes to the old volume', lambda: put(m) == old)
    c.equal('growth', len(holders(put(m, 'collection=new'), *servers)), 2)
    c.equal('/vol/grow', ask(m.master, '/vol/grow?count=1')[0], 200)
    wait_for('a green status', lambda: dfs(m, 'status')[0] == 0)


def the_status_with_only_ssd(c):
    m = master()
    v = server(m, 'ssd', '-max=1')
    wait_for('a green status without volumes', lambda: dfs(m, 'status')[0] == 0)
    c.equal('a write', holders(put(m), v), set(v.dirs))
    c.equal('green with the last slot in use', dfs(m, 'status')[0], 0)
    m = master('-defaultReplication=001')
    server(m, 'ssd')
    status, said = wait_for('a verdict', lambda: "'ssd'" in (r := dfs(m, 'status'))[1] and r)
    c.ok('not green while assigns fail', status != 0 and 'fid' not in m.assign(), said)


def shell(m, commands):
    r = subprocess.run([WEED, 'shell', '-master=' + m.full], input=commands, capture_output=True, text=True, timeout=PATIENCE_S)
    return r.stdout + r.stderr


def the_shell_moves_a_volume_to_another_type(c):
    m = master()
    source = server(m, 'ssd')
    volume = put(m, 'disk=ssd')
    target = server(m, 'ssd,hdd')
    source_at, target_at = (f'{v.volume}.{v.grpc}' for v in (source, target))
    said = shell(m, f'lock\nvolume.move -source {source_at} -target {target_at} -volumeId {volume} -disk hdd\nunlock\n')
    c.ok('volume.move -disk', holders(volume, source, target) == {target.dirs[1]}, said)
    wait_for('the volume to change its layout', lambda: [x['diskType'] for x in
                                                      get_json(f'http://{m.master}/dir/status')['Topology']['Layouts']] == ['hdd'])


def beside_seaweedfs(c, leader):
    if leader == 'dfs':
        m = master(WEED_PULSE)
    else:
        m = Master(WEED, options=['-peers=none', '-telemetry=false', '-volumeSizeLimitMB=64'],
                   env={'WEED_MASTER_VOLUME_GROWTH_COPY_2': '1'})
    ours, theirs = server(m, 'hdd,ssd'), server(m, 'ssd,hdd', program=WEED)
    volume = put(m, 'disk=ssd&replication=001')
    c.equal('ssd', holders(volume, ours, theirs), {ours.dirs[1], theirs.dirs[0]})
    c.equal('no type', holders(put(m, 'replication=001'), ours, theirs), {ours.dirs[0], theirs.dirs[1]})
    listing = shell(m, 'volume.list\n')
    c.ok('volume.list', listing.count('Disk ssd(') == 2 and listing.count('Disk hdd(') == 2, listing)


def rack_names_stay_distinct(c, program):
    m = master(WEED_PULSE)
    racks = ['Rack 1', 'Rack 2', 'Zürich <b>"1"</b>', 'Zärich <b>"1"</b>', 'x' * 300 + 'a', 'x' * 300 + 'b', 'a\nb']
    racks = racks[:4] if program == 'weed' else racks + [os.fsdecode(b'Z\xfcrich'), os.fsdecode(b'Z\xe4rich')]
    for rack in racks:
        server(m, '', '-rack=' + rack, '-dataCenter=São Paulo', program=WEED if program == 'weed' else o.dfs)
    (center,) = get_json(f'http://{m.master}/dir/status')['Topology']['DataCenters']
    names = {r['Id'] for r in center['Racks']}
    c.ok('names', center['Id'] == 'São Paulo' and len(names) == len(racks) and names >= set(racks[:4]), names)
    c.equal('replication 030', len(locations(m, put(m, 'replication=030&dataCenter=S%C3%A3o+Paulo&rack=Rack+2'))), 4)
    c.ok('the page shows text', b'<b>"1"' not in ask(m.master, '/')[2])
    c.ok('the log keeps its lines', '\nb\n' not in m.log_text())


checks = Checks()
run_cases(checks, [every_way_to_ask_for_a_type, repair_keeps_the_type, balance_keeps_the_type, the_status_with_only_ssd,
                   (repair_leaves_a_type_that_nobody_asked_for, 'ssd', 'hdd'),
                   (repair_leaves_a_type_that_nobody_asked_for, 'hdd', 'ssd'), the_status_follows_the_fallback,
                   (plain_assigns_survive_the_naming_of_types, 'ssd ssd'), (plain_assigns_survive_the_naming_of_types, 'ssd hdd'),
                   (beside_seaweedfs, 'dfs'), (beside_seaweedfs, 'weed'), the_shell_moves_a_volume_to_another_type,
                   (rack_names_stay_distinct, 'dfs'), (rack_names_stay_distinct, 'weed')], 4)
checks.done()
