#!/usr/bin/env python3
"""Runs the pods of the Helm chart without an engine (kit/image/).  It needs real namespaces, so it cannot be simulated."""
import base64
import contextlib
import os
import pathlib
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.fs.csi import Controller
from kit.grpcio import Peer
from kit.image.chart import APP, LEAST, WATCH_TOKEN, container_of, environment_of, rendered
from kit.image.engine import Image, Instance, Spec
from kit.nbd import Client as NbdClient, Rejected
from kit.network import Namespaces
from kit.s3.client import Client, Key
from kit.process import Process
from kit.system import ROOT, Unsupported, temp_dir
from kit.vdisk.csi import EXT4, XFS
from kit.wait import wait_for

SECRET = {'name': 'app', 'key': 'secret'}
VALUES = {**LEAST, 'buckets': [{'name': 'photos', 'lifecycle': [{'name': 'old', 'expireDays': 30}]}, {'name': '010'}],
          'users': [{'name': 'app', 'secretKeyRef': SECRET, 'write': ['photos']}, {'name': 'all', 'secretKeyRef': SECRET, 'read': ['*']}],
          'fileSystems': [{'name': 'home'}], 'watch': {'secretKeyRef': {'name': 'app', 'key': 'watch'}}}

o = arguments(__doc__)


def pod_spec(documents, name):
    """With an arbitrary user, as on OpenShift."""
    memory = container_of(documents, name)['resources']['limits']['memory']
    return Spec(name, environment_of(documents, name), int(memory.removesuffix('Mi')) << 20, user='54321:54321')


def describe(pods):
    return '\n'.join(x.process.log_text()[-2000:] for x in pods if x.process.p)


def wait(what, test, pods):
    return wait_for(what, test, explain=lambda: describe(pods))


def wait_ready(*pods):
    wait('readiness', lambda: all(ask(f'{x.host}:8080', '/servingz')[0] == 200 for x in pods), pods)


def one_pod_serves_its_buckets_and_grows_to_three(c):
    """Kubernetes creates the new pods first, and updates the old one when they are ready."""
    if os.geteuid() != 0 or not Namespaces.possible():
        raise Unsupported('containers need root, and namespaces')
    one, three = (rendered({**VALUES, 'replicas': n})[1] for n in (1, 3))
    image, hosts = Image(pathlib.Path(ROOT, 'conf/container/Dockerfile'), o.dfs), pathlib.Path(temp_dir(), 'hosts')
    with Namespaces() as network, contextlib.ExitStack() as stack:
        pods = [stack.enter_context(Instance(image, pod_spec(three if n else one, f'dfs-{n}'), network, hosts)) for n in range(3)]
        hosts.write_text(''.join(f'{x.host} {x.environment["DFS_IP"]}\n' for x in pods))
        hosts.chmod(0o644)
        first = pods[0].start()
        wait_ready(first)
        with Client(f'{first.host}:8333', APP) as s3:
            c.equal('a ready pod has the bucket and the key', s3.put('photos', 'a', b'hello').status, 200)
            c.equal('which has only its declared rights', s3.put('010', 'a', b'hello').status, 403)
            c.ok('the lifecycle rule applies', 'x-amz-expiration' in s3.head('photos', 'a').headers)
            c.equal('so does the right to all buckets', s3.with_key(Key('all', APP.secret)).get('photos', 'a').status, 200)
        wait('the file system', lambda: first.execute('dfs', 'fs', 'info', 'home')[0] == 0, pods)
        with Client(f'{first.host}:8333', Key('admin', LEAST['rootPassword'])) as s3:
            c.equal('the root user works', s3.get('010').status, 200)
        watcher = {'Authorization': f'Bearer {WATCH_TOKEN}'}
        c.ok('the token reads the metrics', b'dfs_cluster_health' in ask(f'{first.host}:9327', '/metrics', headers=watcher)[2])
        c.equal('and removes no collection', ask(f'{first.host}:9333', '/col/delete?collection=s3', 'POST', headers=watcher)[0], 401)

        wait_ready(*(x.start() for x in pods[1:]))
        c.equal('the first pod stops', first.stop(), 0)
        first.environment |= pod_spec(three, 'dfs-0').environment
        wait_ready(first.start(), *pods[1:])

        # A rollback to one pod, and the way out that the notes give.
        for x in pods:
            x.stop()
        first.environment |= pod_spec(one, 'dfs-0').environment
        first.start()
        wait('an exit or a response', lambda: not first.process.running or ask(f'{first.host}:9333', '/healthz')[0] != 0, pods)
        first.stop()
        first.environment |= pod_spec(three, 'dfs-0').environment
        wait_ready(*(x.start() for x in pods))

        wait('a healthy cluster', lambda: first.execute('dfs', 'status')[0] == 0, pods)
        wait('the permission to stop', lambda: first.execute('dfs', 'ok-to-stop', first.environment['DFS_IP'] + ':8080')[0] == 0, pods)
        first.stop()
        with Client(f'{pods[1].host}:8333', APP) as s3:
            c.ok('the object outlives the first pod', wait('the object', lambda: s3.get('photos', 'a').body == b'hello', pods))
        lines = [line for x in pods for line in x.process.log_text().splitlines()]
        c.equal('no warning about a variable', [line for line in lines if 'DFS_' in line and 'provisioned' not in line], [])


class PodController(Controller):
    """The calls of a Controller, at a socket that exists."""

    def __init__(self, path):
        self.name, self.peer = 'controller', Peer(f'unix://{path}')


def rejection_at(host):
    try:
        NbdClient((host, 10809), 'k8s-xfs').close()
    except Rejected as e:
        return e.message
    return ''


def one_install_has_both_classes(c):
    """The pod's other volumes are directories of /data here.  kubectl and the sidecars do not run."""
    if os.geteuid() != 0 or not Namespaces.possible():
        raise Unsupported('containers need root, and namespaces')
    documents = rendered({**LEAST, 'csi': {'enabled': True}})[1]
    pod = documents['Deployment', 'dfs-csi-controller']['spec']['template']['spec']
    script = re.sub(r' /(scratch|secrets)', r' /data/\1', pod['initContainers'][0]['command'][-1])
    environment = environment_of(documents, '', pod['initContainers'][0]) | {'TMPDIR': '/data', 'XDG_STATE_HOME': '/data'}
    spec = Spec('controller', environment, 256 << 20, command=['csi', 'controller', '/data/csi.sock'])
    image, hosts = Image(pathlib.Path(ROOT, 'conf/container/Dockerfile'), o.dfs), pathlib.Path(temp_dir(), 'hosts')

    def make_keys():
        """Returns {secret: key}, and mounts the secrets as the next pod would."""
        status, text = driver.execute('sh', '-ec', f'rm -rf scratch; mkdir scratch; {script}')
        assert status == 0, text
        found = re.findall(r'name: "(.*?)".*\ndata: {key: "(.*)"}', pathlib.Path(driver.volume, 'scratch/secrets.yaml').read_text())
        driver.execute('sh', '-ec', 'for x in shared block; do mkdir -p secrets/$x; cp scratch/$x secrets/$x/key; done')
        return {name: base64.b64decode(key).decode() for name, key in found}

    def parameters_of(name):
        return {key: x for key, x in documents['StorageClass', name]['parameters'].items() if not key.startswith('csi.')}
    with Namespaces() as network, Instance(image, pod_spec(documents, 'dfs-0'), network, hosts) as store, \
            Instance(image, spec, network, hosts) as driver:
        hosts.write_text(f'{store.host} {store.environment["DFS_IP"]}\n')
        hosts.chmod(0o644)
        wait_ready(store.start())
        driver.start()
        keys = make_keys()
        c.equal('both secrets get a key, which a later pod keeps', (list(keys), make_keys()), (['dfs-csi', 'dfs-csi-block'], keys))
        controller = PodController(f'{driver.volume}/csi.sock')
        c.equal('the shared class', controller.new_volume('a', parameters=parameters_of('dfs')), 'kubernetes/a')
        for name, use in ('ext4', EXT4), ('xfs', XFS):
            c.equal(f'the image makes {name}', controller.new_volume(name, parameters=parameters_of('dfs-block'), use=use), f'nbd://k8s-{name}')
        controller.peer.close()
        c.ok('a client without a key is rejected', 'key' in (why := rejection_at(store.host)), why)
        key, socket = pathlib.Path(driver.volume, 'scratch/block'), f'{driver.volume}/xfs.sock'
        relay = Process(['nsenter', '-t', driver.pid, '-m', '-n', '-r', 'dfs', 'nbd', 'attach', 'k8s-xfs', '-foreground', '-wait=1h',
                         '-keyFile=/data/scratch/block', '-socket=/data/xfs.sock'], temp_dir(), 'relay', {'PATH': '/usr/bin'})
        relay.wait('the relay', lambda: os.path.exists(socket))
        with NbdClient(socket, '') as client:
            c.equal("a relay with the secret's key reads it", (key.read_text(), client.read(0, 4)), (keys['dfs-csi-block'], b'XFSB'))
        relay.abort()


checks = Checks()
run_cases(checks, [one_pod_serves_its_buckets_and_grows_to_three, one_install_has_both_classes])
checks.done()
