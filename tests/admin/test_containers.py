#!/usr/bin/env python3
"""Runs the files of conf/container/ without an engine (kit/image/), and checks them against their schemas.

The image is assembled from --dfs and this machine's libraries.  soak_containers.py uses real engines."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import signal
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, json_of
from kit.image.engine import Cgroups, Image, Instance, Spec
from kit.manual import commands
from kit.network import Namespaces
from kit.s3.client import Client, Key
from kit.system import ROOT, Unsupported, run, schema_tools, temp_dir
from kit.wait import PATIENCE_S, eventually, wait_for

FILES = pathlib.Path(ROOT, 'conf/container')
NAMESPACE = 'storage'
MIB = 1 << 20

o = arguments(__doc__)
checks = Checks()
if os.geteuid() != 0 or not Namespaces.possible():
    checks.skip_all('containers need root, and namespaces')
TOOLS = pathlib.Path(schema_tools(), 'bin')
image = Image(FILES / 'Dockerfile', o.dfs)
network = Namespaces()


# ---- the files ----

def documents(name):
    to_json = 'import json, sys, yaml; print(json.dumps(list(yaml.safe_load_all(open(sys.argv[1])))))'
    return json.loads(run([TOOLS / 'python', '-c', to_json, FILES / name])[1])


def variables(text):
    return dict(line.removeprefix('export ').replace("'", '').split('=', 1) for line in text.splitlines() if re.match(r'[\w ]+=', line))


def new_secrets():
    """{name of the file: its variables}, as the manual creates them."""
    top = pathlib.Path(temp_dir())
    (top / 'conf/container').mkdir(parents=True)
    run(['sh', '-ec', commands('docs/containers.md', 'Kubernetes')], cwd=top)
    return {path.name: variables(path.read_text()) for path in (top / 'conf/container').iterdir()}


def size_of(text):
    return int(text.rstrip('gGi')) << 30


def service_spec(name, service):
    return Spec(name, dict(service['environment']), size_of(service['mem_limit']))


def pod_spec(name, pod):
    container, = pod['containers']
    environment = dict(SECRETS[container['envFrom'][0]['secretRef']['name'] + '.env'])
    for v in container['env']:
        fields = {'metadata.name': name, 'metadata.namespace': NAMESPACE}
        value = v['value'] if 'value' in v else fields[v['valueFrom']['fieldRef']['fieldPath']]
        environment[v['name']] = re.sub(r'\$\((\w+)\)', lambda m: environment[m[1]], value)
    for service in KINDS['Service']:
        prefix, port = service['metadata']['name'].upper().replace('-', '_'), service['spec']['ports'][0]['port']
        if 'clusterIP' not in service['spec']:
            environment |= {f'{prefix}_SERVICE_HOST': '192.0.2.250', f'{prefix}_SERVICE_PORT': str(port),
                            f'{prefix}_PORT': f'tcp://192.0.2.250:{port}', f'{prefix}_PORT_{port}_TCP_PORT': str(port)}
    limits, user = container['resources']['limits'], '{runAsUser}:{runAsGroup}'.format(**pod['securityContext'])
    return Spec(name, environment, size_of(limits['memory']), float(limits['cpu']), user)


SECRETS = new_secrets()
SINGLE, CLUSTER = (documents(name)[0]['services'] for name in ('compose.yaml', 'compose-cluster.yaml'))
KINDS = {}
for document in documents('kubernetes.yaml'):
    KINDS.setdefault(document['kind'], []).append(document)
SET = KINDS['StatefulSet'][0]['spec']
POD = SET['template']['spec']


# ---- running them ----

class Containers(contextlib.ExitStack):
    """Containers that find one another by `names`, once publish() has been called."""

    def __init__(self, specs, names=None):
        super().__init__()
        self.hosts = pathlib.Path(temp_dir(), 'hosts')
        self.hosts.write_text('')
        self.hosts.chmod(0o644)
        self.names = names or [spec.name for spec in specs]
        self.all = [self.enter_context(Instance(image, spec, network, self.hosts)) for spec in specs]

    def publish(self):
        with open(self.hosts, 'r+') as f:  # it is mounted, and must never be seen empty
            f.write(''.join(f'{x.host:15} {name}\n' for x, name in zip(self.all, self.names, strict=True)))

    def wait(self, what, test):
        def poll():
            for x in self.all:
                x.process.must_live()
            return test()
        return wait_for(what, poll, explain=self.describe)

    def describe(self):
        return '\n'.join(x.process.log_text()[-1500:] for x in self.all if x.process.p)

    def wait_until_well(self):
        """Each node must serve S3, and the command of each must find the cluster."""
        for x in self.all:
            self.wait('the health check', x.is_healthy)
            self.wait('S3', lambda x=x: ask(f'{x.host}:8333', '/-/ready')[0] == 200)
            self.wait('dfs status', lambda x=x: x.execute('dfs', 'status')[0] == 0)


def s3_at(x, keys):
    return Client(f'{x.host}:8333', Key(keys['AWS_ACCESS_KEY_ID'], keys['AWS_SECRET_ACCESS_KEY']))


def settings_of(x):
    """{option: (value, source)}."""
    return {m[1]: (m[2], m[3]) for m in re.finditer(r'(?m)^(\S+) +(\S+) +(?:reload|restart) +(.*)', x.execute('dfs', 'config', 'check')[1])}


def the_files_match_their_schemas(c):
    for argv in (['check-jsonschema', '--builtin-schema', 'vendor.compose-spec', *FILES.glob('compose*.yaml')],
                 ['kubernetes-validate', '--strict', *FILES.glob('kubernetes*.yaml'), *FILES.glob('csi*.yaml')]):
        status, text = run([TOOLS / argv[0], *argv[1:]])
        c.ok(argv[0], status == 0 and 'WARN' not in text, text)
    release = run([o.dfs, 'version'])[1].split()[1]
    c.equal('the name of the image', {name for path in [*FILES.iterdir(), pathlib.Path(ROOT, 'docs/containers.md')] if path.suffix != '.env'
                                      for name in re.findall(r'dfs:\d+\.[\d.]+', path.read_text())}, {f'dfs:{release}'})
    c.equal('only S3 is published, and only on loopback',
            {re.sub(r':\d+:', ' ', port) for service in [*SINGLE.values(), *CLUSTER.values()] for port in service['ports']}, {'127.0.0.1 8333'})
    print(f'# the image has {image.size_bytes() / 1e6:.1f} MB')


def one_node_is_pid_1(c):
    spec = service_spec('dfs', SINGLE['dfs'])
    with Containers([spec]) as g:
        x = g.all[0].start()
        g.wait_until_well()
        c.equal('its user, its process id and its root', x.execute('sh', '-c', 'stat -c %u /proc/1; cat /proc/1/comm; touch /tmp/a')[1],
                '10001\ndfs\ntouch: /tmp/a: Read-only file system\n')
        c.equal('it has time zones', x.execute('env', 'TZ=Europe/Berlin', 'date', '-d', '@0', '+%H:%M')[1], '01:00\n')
        c.equal('it has CA certificates', x.execute('grep', '-q', 'BEGIN CERTIFICATE', '/usr/lib/ssl/cert.pem')[0], 0)
        c.ok('it has libfuse', list(pathlib.Path(image.root).rglob('libfuse3.so.*')))
        c.ok('and libzip', list(pathlib.Path(image.root).rglob('libzip.so.*')))
        c.equal('it serves file systems', x.execute('dfs', 'fs', 'create', 'team')[0], 0)
        keys = variables(x.execute('sh', '-c', commands('docs/containers.md', 'One node with S3', 1).split(' exec dfs ')[1])[1])
        with s3_at(x, keys) as s3:
            s3.put('photos').must()
            s3.put('photos', 'a', b'hello').must()
            c.equal('S3 needs a key', s3.with_key(None).get('photos', 'a').status, 403)
        c.equal('no other port is open', [ask(f'{x.host}:{port}', '/healthz')[0] for port in (9333, 8080, 18333, 18332)], [0] * 4)

        x.execute('sh', '-c', '(sleep 0.1 &) >/dev/null 2>&1')
        c.ok('an orphan is reaped', eventually(lambda: run(['pgrep', '-P', x.pid])[1] == ''))
        x.execute('sh', '-c', r"printf '[master]\ngarbageThreshold = 0.5\n' >dfs.ini")
        x.send(signal.SIGHUP)
        c.ok('SIGHUP reloads', x.process.says("master.garbageThreshold is now '0.5'"))
        x.send(signal.SIGSTOP)
        c.equal('a daemon that hangs is not healthy', x.execute(*image.health_check)[0], 1)
        x.send(signal.SIGCONT)
        c.equal('SIGTERM stops it cleanly', x.stop(), 0)
        for end in 'a stop', 'a kill':
            x.start()
            g.wait_until_well()
            with s3_at(x, keys) as s3:
                c.equal(f'the object after {end}', s3.get('photos', 'a').body, b'hello')
            x.stop(signal.SIGKILL)


def other_commands_run(c):
    """A volume server without a master serves as far as it can, so it is healthy."""
    with Containers([Spec('volume', {'DFS_VOLUME_PORT': '8081'}, 128 * MIB, command=['volume']),
                     Spec('watch', {}, 128 * MIB, command=['status', '-watch'])]) as g:
        volume, watch = (x.start() for x in g.all)
        c.ok('the health check of a volume server', g.wait('the health check', volume.is_healthy))
        g.wait('a report', watch.process.output)
        c.equal('SIGINT ends a tool', watch.stop(signal.SIGINT), 128 + signal.SIGINT)


def small_limits_hold_under_load(c):
    if not Cgroups.possible():
        raise Unsupported('it needs a writable cgroup v1')
    spec = service_spec('dfs', SINGLE['dfs'])
    spec.memory_bytes, spec.cpus, spec.user = 192 * MIB, 0.8, '54321:54321'
    spec.environment |= {name: value for name, value in SECRETS['dfs.env'].items() if name.startswith('AWS_')}
    with Containers([spec]) as g:
        x = g.all[0].start()
        g.wait_until_well()
        settings = settings_of(x)
        c.equal('the pool', settings['volume.poolMB'], ('24', "default for the cgroup's memory limit"))
        c.equal('/submit takes the same files as without a limit', settings['master.fileSizeLimitMB'], ('256', 'default'))
        threads = [path.read_text() for path in pathlib.Path(f'/proc/{x.pid}/task').glob('*/comm')]
        c.equal('one HTTP thread', sum(bool(re.fullmatch(r'vs-\d+\n', name)) for name in threads), 1)
        loads = (['s3', '-size', '6m', '-t', '40', '-n', '40', '-runtime', '1s', '-timeout', f'{PATIENCE_S}s', 'put', 'get'],
                 ['-size', '4000000', '-c', '40', '-n', '40'])
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for load, (status, text) in zip(loads, pool.map(lambda load: x.execute('dfs', 'benchmark', *load, timeout=5 * PATIENCE_S), loads),
                                            strict=True):
                c.ok(f'dfs benchmark {" ".join(load)}', status == 0, text[-2000:])
        g.wait('the health check', x.is_healthy)
        c.equal('no process was killed', (x.cgroups.oom_kills(), x.stop()), (0, 0))


def check_cluster(c, g, keys):
    """keys: the variables with an S3 admin key."""
    first, second, third = g.all
    status = json_of(first.execute('dfs', 'status', '-json')[1])
    c.equal('no finding about security', [f['What'] for f in status['Findings'] if f['Kind'] == 'security'], [])
    c.equal('no warning about a variable', [line for x in g.all for line in x.process.log_text().splitlines() if 'DFS_' in line], [])
    with s3_at(first, keys) as s3:
        g.wait('a bucket', lambda: s3.put('photos').status in (200, 409))
        g.wait('an upload', lambda: s3.put('photos', 'a', b'hello').status == 200)
    fid = g.wait('a file', lambda: re.search(r'"fid": ?"([^"]+)', second.execute('dfs', 'upload', '/etc/passwd')[1]))[1]
    c.equal('other hosts get no id, and delete no file', [ask(f'{x.host}:{port}', *request)[0] for x in g.all for port, *request in
                                                          ((9333, '/dir/assign'), (8080, '/' + fid, 'DELETE'))], [401] * 6)
    c.equal('a node stops', third.stop(), 0)
    c.ok('the others stay healthy', g.wait('the health check', lambda: first.is_healthy() and second.is_healthy()))
    run([*third.wrap, 'ip', 'link', 'set', 'eth0', 'down'])
    third.move()
    third.start()
    g.publish()
    g.wait_until_well()
    first.stop(signal.SIGKILL)
    with s3_at(third, keys) as s3:
        g.wait('an upload without the first node', lambda: s3.put('photos', 'b', b'again').status == 200)
        c.ok('the node has rejoined at its new address', g.wait('the object', lambda: s3.get('photos', 'a').body == b'hello'))
    for words in ['download', fid], ['s3', 'bucket', 'photos'], ['cluster', 'transfer']:
        c.ok(f'dfs {words[0]} in a container', g.wait(words[0], lambda words=words: third.execute('dfs', *words)[0] == 0))
    return fid


def three_nodes_of_compose(c):
    with Containers([service_spec(name, service) for name, service in CLUSTER.items()]) as g:
        g.publish()
        for x in g.all:
            x.start()
        g.wait_until_well()
        new_key = commands('docs/containers.md', 'Three nodes').split(' exec dfs1 ')[1]
        check_cluster(c, g, variables(g.all[0].execute('sh', '-c', new_key)[1]))


def the_stateful_set(c):
    headless, = (x['spec'] for x in KINDS['Service'] if x['metadata']['name'] == SET['serviceName'])
    pods = [f'{KINDS["StatefulSet"][0]["metadata"]["name"]}-{i}' for i in range(SET['replicas'])]
    container, = POD['containers']
    readiness = container['readinessProbe']['httpGet']
    port, = (p['containerPort'] for p in container['ports'] if p['name'] == readiness['port'])

    def is_ready(x):
        return ask(f'{x.host}:{port}', readiness['path'])[0] == 200

    with Containers([pod_spec(name, POD) for name in pods], [f'{name}.{SET["serviceName"]}.{NAMESPACE}.svc' for name in pods]) as g:
        first = g.all[0].start()
        for probe in 'startupProbe', 'livenessProbe':
            c.ok(f'{probe} passes without peers and names',
                 g.wait(probe, lambda p=probe: first.execute(*container[p]['exec']['command'])[0] == 0))
        c.ok('a pod is not ready alone, so neither its peers nor its name may wait for that',
             not is_ready(first) and SET['podManagementPolicy'] == 'Parallel' and headless['publishNotReadyAddresses'])
        for x in g.all[1:]:
            x.start()
        g.publish()
        c.ok('all pods become ready', g.wait('readiness', lambda: all(map(is_ready, g.all))))
        g.wait_until_well()
        fid = check_cluster(c, g, SECRETS['dfs.env'])
        c.equal('a read needs a token', [ask(f'{x.host}:8080', '/' + fid)[0] for x in g.all[1:]], [401] * 2)


with network:
    run_cases(checks, [the_files_match_their_schemas, one_node_is_pid_1, other_commands_run, small_limits_hold_under_load,
                       three_nodes_of_compose, the_stateful_set])
checks.done()
