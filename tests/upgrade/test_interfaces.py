#!/usr/bin/env python3
"""Programs that were written against the last release go on working.  Both programs get the same commands and requests, and all that the
release says (kit/interfaces.py) must still be said, unless CORRECTIONS has it.  SHOW=1 prints the outputs.
sim: yes
tier: slow"""
import contextlib
import json
import os
import pathlib
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.interfaces import RandomRequests, Record, json_facts, usage_facts
from kit.release import released_program_with_mount
from kit.s3.client import ADMIN, checksum_of, document, tagging
from kit.s3.differential import ATTRIBUTES, comparable
from kit.s3.file_buckets import FileBucketServer
from kit.s3.servers import ADMIN_ENVIRONMENT, S3Gateway
from kit.s3.trash import discard, page
from kit.system import free_port, run, temp_dir

SETTLE_S = 45  # in which the periodic reports arrive, and the findings of the start end
S3_STEPS = 300

# What the release said and this program does not, as regular expressions.  An entry that matches nothing fails.
CORRECTIONS = {
    'usage': [],
    'cluster': [
        # dfs-changes(7) has the steps for these.
        r'fs clients team -json: \.Clients\[\]\.(EnforcesAcls|KnowsCollections) ',
        r'_findings kind=no_release$',
        r'^rack down, dfs du -json: \.IsComplete = True$',
        # It was never meant for clients without the key.
        r'follower \S+: header x-dfs-plain-servers$',
    ],
    's3': [],
}
# Whether a report has these depends on its moment.
TRANSIENT = re.compile(r'\.Tasks\[\w|Rows\[\]\.Name = maintenance|\.Machines\[\]\.Running = False')

# A command that ends in * is run with and without -json, and one that ends in + only with it.
CHANGES = """
collection set photos -quota 1g +
collection set coded -code 2+1 +
s3 key new reader +
s3 bucket media -quota 1g -public +
s3 allow reader media read +
s3 role new tables -trust reader +
fs create team -quota 1g +
fs create team/web -rate 10m +
fs create shared -acl +
fs create older -format 1 +
fs set older -format 2 +
fs set older -format 3 +
fs set team -format 2 +
fs set team -acl +
fs key new team -keyFile team.key +
s3 bucket site -fs team/web +
nbd create vm -size 64m +
nbd key new vm -gateway 127.0.0.1:10809 -keyFile vm.key +
s3 key set reader -expires 2100-01-01T00:00:00Z +
s3 bucket tie site +
token new admin +
"""
LATER_CHANGES = """
fs snapshot team@monday +
fs clone team@monday/web team/copy +
nbd snapshot vm@monday +
nbd clone vm@monday copy +
nbd set vm -snapshotPlan daily=7 +
fs set team -snapshotPlan daily=7 +
backup saved -keep 7d +
backup saved -keep 7d -verify +
"""
# The second undo of each kind finds nothing.
REMOVALS = """
s3 key set reader -iops 1000 +
s3 key new gone +
s3 key remove gone +
s3 key remove gone +
s3 bucket gone +
s3 bucket remove gone +
undo s3://gone +
undo s3://media/missing +
undo s3://media/missing/ -since 1h +
s3 bucket abort site +
fs create team/gone +
s3 bucket bound -fs team/gone +
fs rm team/gone
undo fs://team/gone +
s3 bucket bound -fs none +
undo fs://team/web/restored +
undo fs://team/web/restored +
undo fs://team/missing -since 1h +
nbd create gone -size 1m +
nbd rm gone
undo nbd://gone +
undo nbd://missing +
undo {blob} +
undo -since 1m +
"""
REPORTS = """
status *
top *
top -by key *
top -by client *
node ls *
disk ls *
volume ls *
collection ls *
cluster status *
key status *
token ls *
du *
du fs://team *
ok-to-stop -rack b *
balance *
collection set -all -dryRun *
collection rm photos -dryRun *
ec status *
ec status {coded} *
ec policy -collection coded *
ls *
ls s3:// *
ls s3://media *
ls s3://site *
ls fs://team *
ls -snapshots fs://team *
get {blob} -o -
undo -since 1h -dryRun *
undo s3://media/deleted -dryRun *
undo fs://team/web/deleted -dryRun *
undo fs://team -since 1h -dryRun *
purge -all -dryRun
purge fs://team -dryRun
s3 key list *
s3 role list *
s3 target list *
s3 policy reader *
s3 bucket *
s3 bucket media *
s3 bucket site *
s3 check *
nbd ls *
nbd info vm *
nbd info missing *
nbd key ls *
fs ls *
fs ls team *
fs info team *
fs info team/web *
fs info missing *
fs clients team *
fs key ls team *
fs check *
journal unpin *
backup saved -list *
restore saved -list *
restore saved -list s3://media *
restore saved -list fs://team *
restore saved -dryRun -newest s3://media
restore saved -dryRun fs://team/web
restore saved -dryRun s3://site/file
"""
# These are run for every server, because the two programs may place the volumes differently.
SERVER_REPORTS = """
ok-to-stop {server} *
volume drain {server} -dryRun *
"""
OFFLINE_REPORTS = """
show {data} *
check {data}
"""
COMMON_ROUTES = '/healthz /readyz /metrics /stats/counter /stats/memory /stats/health /ui/index.html'
MASTER_ROUTES = ('/ /cluster/status /cluster/health /cluster/healthz /cluster/top /dir/status /dir/lookup?volumeId=1 /vol/status /vol/sets '
                 '/node/ls /disk/ls /vol/ls /col/ls /ec/status /collection/info?collection=photos')
SERVER_ROUTES = '/status /health /servingz /stats/disk'
S3_ROUTES = '/-/healthy /-/ready /minio/health/live /minio/health/ready /minio/health/cluster'


def require_only_additions(c, subject, record_of):
    old, new = record_of(OLD), record_of(o.dfs)
    lost = [x for x in old.lost_in(new) if not TRANSIENT.search(x)]
    print(f'# {sum(map(len, old.facts.values()))} facts of {len(old.facts)} outputs', flush=True)
    c.equal('what is no longer said', [x for x in lost if not any(re.search(p, x) for p in CORRECTIONS[subject])], [])
    c.equal('corrections of nothing', [p for p in CORRECTIONS[subject] if not any(re.search(p, x) for x in lost)], [])

# ---- commands and options ----


def record_usage(dfs):
    """The release's dfs.ini has every key, with its default in a comment."""
    record, directory = Record(), temp_dir()
    for command in re.findall(r'^  ([a-z]\S*(?: \S+)?)  +\S', run([OLD, 'help', '-all'])[1], re.M):
        record.command(f'dfs help {command}', [dfs, 'help', *command.split()], usage_facts)
    keys = pathlib.Path(OLD).parents[2].joinpath('conf/dfs.ini').read_text()
    pathlib.Path(directory, 'dfs.ini').write_text(re.sub(r'^;(?=\w)', '', keys, flags=re.M))
    for daemon in 'server', 'master', 'volume', 'nbd', 's3', 'fs':
        record.command(f'dfs config check {daemon}', [dfs, 'config', 'check', '-json', daemon], lambda x: set(x.splitlines()), cwd=directory)
    return record


def commands_and_options_remain(c):
    require_only_additions(c, 'usage', record_usage)

# ---- a cluster ----


class Site(ReplicaCluster):
    """Three masters, two volume servers in each of three racks, and a gateway of each kind."""

    def __init__(self, dfs):
        super().__init__(dfs, 3, list('aabbcc'), ['-defaultReplication=020'])
        self.record, self.directory, self.names = Record(), temp_dir(), {}
        self.metrics_ports = {kind: free_port() for kind in (S3Gateway, FsGateway, nbd.Gateway)}
        self.extras = [kind(dfs, self.masters, [f'-metricsPort={port}']) for kind, port in self.metrics_ports.items()]
        self.s3_gateway, self.fs_gateway, self.nbd_gateway = self.extras

    def run(self, source, words):
        self.record.command(source, [self.dfs, *words], cwd=self.directory, env={'DFS_MASTER': self.masters, **ADMIN_ENVIRONMENT})

    def type(self, lines, **names):
        for line in lines.strip().splitlines():
            for option in {'*': ['', ' -json'], '+': [' -json']}.get(line[-1], ['']):
                command = line.rstrip(' *+') + option
                self.run(f'dfs {command}', command.format(**self.names, **names).split())

    def fill(self):
        self.s3_gateway.up()
        self.fs_gateway.up()
        self.nbd_gateway.start()
        self.type(CHANGES)
        self.names['blob'] = self.put(b'a photo', '020', 'collection=photos')
        self.names['coded'] = volume_of(self.put(os.urandom(100000), '020', 'collection=coded'))
        pathlib.Path(self.directory, 'note').write_text('a note')
        self.type('put note +\nec encode {coded} -wait +')
        self.s3 = self.s3_gateway.client()
        for bucket, key in ('media', 'deleted'), ('site', 'deleted'), ('site', 'restored'):
            self.s3.put(bucket, key, b'an object').must()
            self.s3.delete(bucket, key).must()
        self.disk, mount = self.nbd_gateway.attach('vm'), DrivenMount(self, 'team', {})
        self.extras.append(mount)
        mount.up()
        self.files = mount.connect()
        self.work()
        self.type(LATER_CHANGES)
        self.type(REMOVALS)

    def work(self):
        """Gives `dfs top` its rows."""
        self.s3.put('media', 'object', bytes(100000)).must()
        self.s3.get('media', 'object').must()
        self.disk.write(0, os.urandom(4096))
        self.files.write_file('web/file', bytes(100000))

    def look(self, phase):
        self.record.phase = phase
        time.sleep(SETTLE_S)
        self.work()
        time.sleep(5)
        self.type(REPORTS)
        for name, node in ('leader', self.leader()), ('follower', self.followers()[0]):
            for path in f'{COMMON_ROUTES} {MASTER_ROUTES}'.split():
                self.record.route(name, node.master, path)
        for server in self.servers():
            self.type(SERVER_REPORTS, server=server.volume)
            for path in f'{COMMON_ROUTES} {SERVER_ROUTES}'.split():
                self.record.route('volume server', server.volume, path)
        for path in S3_ROUTES.split():
            self.record.route('S3', self.s3_gateway.s3, path)
        for name, port in zip(('S3', 'FS', 'NBD'), self.metrics_ports.values()):
            self.record.route(name, f'127.0.0.1:{port}', '/metrics')

    def benchmark(self):
        report = pathlib.Path(self.directory, 'report.json')
        for mode in '-n 200 -c 4 -list ids', f's3 -endpoint http://{self.s3_gateway.s3} -size 4k -n 20 -t 2 -runtime 1':
            name = 'dfs benchmark' + ' s3' * mode.startswith('s3')
            self.run(name, ['benchmark', *mode.split(), f'-json={report}'])
            self.record.add(name + ' -json', json_facts(json.loads(report.read_text())), report.read_text())


def record_cluster(dfs):
    with Site(dfs).up() as s:
        s.fill()
        s.benchmark()
        s.converge().look('healthy, ')
        for node in [*s.volume_nodes[:2], s.followers()[0]]:
            node.kill()
        s.look('rack down, ')
        s.record.phase = 'no gateways, '
        for gateway in s.s3_gateway, s.fs_gateway:
            gateway.end()
        time.sleep(SETTLE_S)
        s.type('status *')
        s.record.phase = 'stopped, '
        for server in s.servers():
            server.end()
            s.type(OFFLINE_REPORTS, data=server.data)
        return s.record


def reports_routes_and_metrics_remain(c):
    require_only_additions(c, 'cluster', record_cluster)

# ---- S3 ----


SETTINGS = {
    'versioning': document('VersioningConfiguration', {'Status': 'Enabled'}),
    'object-lock': document('ObjectLockConfiguration', {'ObjectLockEnabled': 'Enabled'}),
    'lifecycle': document('LifecycleConfiguration', {'Rule': {'ID': 'a', 'Filter': {'Prefix': 'a/'}, 'Status': 'Enabled',
                                                              'Expiration': {'Days': 3}}}),
    'cors': document('CORSConfiguration', {'CORSRule': {'AllowedOrigin': '*', 'AllowedMethod': 'GET'}}),
    'policy': json.dumps({'Version': '2012-10-17', 'Statement': [
        {'Effect': 'Allow', 'Principal': '*', 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::settings/*'}]}).encode(),
    'tagging': tagging({'team': 'web'}),
    **dict.fromkeys(('acl', 'encryption', 'location', 'notification', 'publicAccessBlock', 'website'), b'<Malformed'),
}


def record_settings(s3, record):
    s3.create_bucket('settings')
    for name, body in SETTINGS.items():
        for number, method in enumerate(('GET', 'PUT', 'GET', 'DELETE')[:3 if name in ('versioning', 'object-lock') else 4]):
            response = s3.request(method, 'settings', '', body if method == 'PUT' else b'', None, {name: ''})
            record.s3_response(f'step {number} of {name}', response, 'settings')
    for name, response in {'PUT': s3.put('settings', 'k', b'old'), 'DELETE': s3.delete('settings', 'k'), 'GET': s3.get('settings', 'k'),
                           'versions': s3.get('settings', versions=''), 'usage': s3.head('settings', '', {'x-dfs-usage': 'true'}),
                           'DeleteBucket': s3.delete('settings'), 'wrong key': s3.with_key(ADMIN._replace(secret='x')).get('')}.items():
        record.s3_response(f'{name} with versions', response, 'settings')


def record_copies(s3, record):
    """The random requests copy only between buckets."""
    s3.create_bucket('copies')
    s3.put('copies', 'plain', b'content').must()
    s3.put_multipart('copies', 'parts', [b'content'])
    upload, checksum = s3.create_upload('copies', 'composite', {'x-amz-checksum-algorithm': 'CRC32'}), checksum_of('crc32', b'content')
    etag = s3.put_part('copies', 'composite', upload, 1, b'content', {'x-amz-checksum-crc32': checksum}).must().headers['etag']
    parts = document('CompleteMultipartUpload', {'Part': {'PartNumber': 1, 'ETag': etag, 'ChecksumCRC32': checksum}})
    s3.post('copies', 'composite', parts, uploadId=upload).must()
    for key in 'plain', 'parts', 'composite':
        record.s3_response(f'copy of {key}', s3.copy('copies', 'copy', 'copies', key), 'copies')
        record.s3_response(f'copy of {key}', s3.get('copies', 'copy', ATTRIBUTES, attributes=''), 'copies')


def record_trash(s3, record):
    entry = discard(s3, s3.create_bucket('trash'), 'k')
    record.add('the trash', {name for name, _ in comparable(page(s3, 'trash').must(), 'trash')}, '')
    record.s3_response('a restore', s3.post('trash', 'k', headers={'x-amz-dfs-value': entry}, **{'dfs-trash': ''}), 'trash')


def record_links(server, s3, record):
    bucket, mount = server.bind_new('links', '-implicitDirs=false'), DrivenMount(server, 'team', {})
    s3.put(bucket, 'a', b'content').must()
    with contextlib.ExitStack() as stack:
        stack.callback(mount.abort)
        mount.up()
        stack.enter_context(contextlib.closing(mount.connect())).link('links/a', 'links/b')
    for name, response in {'PUT of tags': s3.put(bucket, 'b', tagging({'team': 'web'}), tagging=''),
                           'GET of tags': s3.get(bucket, 'b', tagging=''), 'DELETE of tags': s3.delete(bucket, 'b', tagging=''),
                           'PUT of an ACL': s3.put(bucket, 'b', headers={'x-amz-acl': 'public-read'}, acl=''),
                           'anonymous GET': s3.with_key(None).get(bucket, 'b'),
                           'copy': s3.copy(bucket, 'b', bucket, 'b', {'x-amz-metadata-directive': 'REPLACE'})}.items():
        record.s3_response(f'{name} for a hard link', response, bucket)


def record_s3(dfs):
    record = Record()
    with FileBucketServer(dfs).up() as server, server.client() as s3:
        server.must('fs', 'create', 'team')
        RandomRequests(s3, s3.create_bucket('plain'), server.bind_new('files', '-implicitDirs=false'), record, seed).run(S3_STEPS)
        record_trash(s3, record)
        record_links(server, s3, record)
        record_settings(s3, record)
        record_copies(s3, record)
    return record


def s3_responses_remain(c):
    require_only_additions(c, 's3', record_s3)


o = arguments(__doc__)
checks, seed = Checks(), seed_of('requests')
if not simulation.ACTIVE:
    checks.skip_all('its mounts exist only in the simulation')
try:
    OLD = released_program_with_mount()
except LookupError as why:
    checks.skip_all(why)
run_cases(checks, [commands_and_options_remain, reports_routes_and_metrics_remain, s3_responses_remain])
checks.done()
