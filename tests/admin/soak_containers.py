#!/usr/bin/env python3
"""Runs the commands of docs/containers.md with Podman, Docker Compose and a real Kubernetes, in namespaces (kit/image/isolation.py).

With DFS_TEST_WHOLE=1 the Dockerfile compiles the image, with DFS_TEST_OPT as its OPT.  Otherwise the image is assembled from --dfs."""
import json
import os
import pathlib
import re
import shutil
import socket
import ssl
import sys
import textwrap

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.image.isolation import ADDRESS, LONG_S, isolate, must, write
from kit.image.kubernetes import ISSUER, Kubernetes, for_one_node
from kit.image.podman import FILES, IMAGE, docker_command, download_base, image_from_program, image_from_source, podman
from kit.manual import commands
from kit.s3.client import Client, Key
from kit.s3.events import Webhook, put_rules, rule
from kit.system import ROOT, run, temp_dir
from kit.wait import wait_for

IS_WHOLE = bool(os.environ.get('DFS_TEST_WHOLE'))
SINGLE = 'docker compose -f conf/container/compose.yaml'
CLUSTER = 'docker compose -f conf/container/compose-cluster.yaml'
PODS = 'dfs-0', 'dfs-1', 'dfs-2'
POLICY = {'Version': '2012-10-17', 'Statement': [{'Effect': 'Allow', 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::photos/*'}]}

o = arguments(__doc__)
checks = Checks()
isolate(checks, download_base if IS_WHOLE else None)
top = pathlib.Path(temp_dir())


def shell(script, text=''):
    return must('sh', '-ec', script, text=text, cwd=top)


def key_in(text):
    return Key(*(re.search(rf"{name}='?([^'\s]+)", text)[1] for name in ('AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY')))


def upload(address, key, name):
    """Stores an object whose content is its name."""
    with Client(address, key) as s3:
        wait_for('the bucket', lambda: s3.put('photos').status in (200, 409))
        wait_for('an upload', lambda: s3.put('photos', name, name.encode()).status == 200)


def missing(address, key, names):
    with Client(address, key) as s3:
        wait_for('S3', lambda: s3.get('photos').status == 200)
        return [name for name in names if s3.get('photos', name).body != name.encode()]


def accepts(host, port):
    with socket.socket() as s:
        return s.connect_ex((host, port)) == 0


def check_mount(c, command):
    """`command` starts the container `team`."""
    directory = top / 'mnt/team'
    shell(command)
    wait_for('the mount', directory.is_mount, explain=lambda: run(['podman', 'logs', 'team'])[1])
    content = os.urandom(3 << 20)
    (directory / 'a').write_bytes(content)
    shell('docker stop team')
    c.equal('stopping the container unmounts', os.listdir(directory), [])
    wait_for('the removal of the container', lambda: run(['podman', 'container', 'exists', 'team'])[0] != 0)
    shell(command)
    wait_for('the second mount', directory.is_mount)
    c.ok('another mount reads the file', (directory / 'a').read_bytes() == content)
    shell('docker stop team')


def one_node_of_compose(c):
    with docker_command():
        shell(commands('docs/containers.md', 'One node with S3'))
        c.equal('its health', podman('inspect', '--format={{.State.Health.Status}}', 'dfs-dfs-1'), 'healthy\n')
        key = key_in(shell(commands('docs/containers.md', 'One node with S3', 1)))
        upload('127.0.0.1:8333', key, 'a')
        shell(f'{SINGLE} exec dfs dfs s3 key new app')
        shell(f'{SINGLE} exec -T dfs dfs s3 policy app -', json.dumps(POLICY))
        c.ok('a policy is piped in', 'photos/*' in shell(f'{SINGLE} exec dfs dfs s3 policy app'))
        c.equal('TZ', shell(f'{SINGLE} exec -e TZ=Europe/Berlin dfs date -d @0 +%H:%M'), '01:00\n')
        create, mount = commands('docs/containers.md', 'File systems and disks').split('\n', 1)
        shell(create)
        check_mount(c, mount)

        shell(f'{SINGLE} down')
        write(top / 'disks.yaml', 'services:\n  dfs:\n' + textwrap.indent(commands('docs/containers.md', 'File systems and disks', 1), '    '))
        shell(f'{SINGLE} -f disks.yaml up --wait')
        c.equal('a new container has the object', missing('127.0.0.1:8333', key, ['a']), [])
        shell(f'{SINGLE} exec dfs dfs nbd create vm1 -size 1g')
        shell(f'mkdir -p psk; {SINGLE} exec -T dfs dfs nbd key new vm1 -psk >psk/keys.psk')
        user, io = (top / 'psk/keys.psk').read_text().partition(':')[0], ['qemu-io', '-c', 'write -P 7 0 1m', '-c', 'read -P 7 0 1m']
        status, text = run([*io, '--object', f'tls-creds-psk,id=key,endpoint=client,dir={top}/psk,username={user}', '--image-opts',
                            'driver=nbd,server.type=inet,server.host=127.0.0.1,server.port=10809,export=vm1,tls-creds=key'])
        c.ok('the host uses a disk with its key', status == 0, text)
        c.ok('and not without', run([*io, '-f', 'raw', 'nbd://127.0.0.1/vm1'])[0] != 0)


def webhooks_use_the_ca_bundle(c):
    """No public CA is within reach, so the webhook's certificate takes the place of the image's bundle."""
    shell(f'openssl req -x509 -newkey rsa:2048 -nodes -keyout hook.key -out hook.crt -subj /CN=hook -addext subjectAltName=IP:{ADDRESS}')
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(top / 'hook.crt', top / 'hook.key')
    webhook = Webhook(tls=context, host=ADDRESS)
    with docker_command():
        shell('docker run -d --name node --network host --env-file conf/container/dfs.env '
              f'-v "$PWD/hook.crt:/etc/ssl/certs/ca-certificates.crt:ro" {IMAGE} server -s3')
        wait_for('S3', lambda: accepts(ADDRESS, 8333))
        upload(f'{ADDRESS}:8333', admin, 'a')
        shell(f'docker exec node dfs s3 target new hook -webhook "{webhook.url}" -buckets photos')
        with Client(f'{ADDRESS}:8333', admin) as s3:
            put_rules(s3, 'photos', rule('hook')).must()
            s3.put('photos', 'b').must()
        c.equal('the event arrives without -ca', webhook.wait('photos', 1)[0]['s3']['object']['key'], 'b')


def three_nodes_of_compose(c):
    with docker_command():
        key = key_in(shell(commands('docs/containers.md', 'Three nodes')))
        upload('127.0.0.1:8333', key, 'a')
        shell(f'{CLUSTER} exec dfs1 dfs fs create team')
        shell(f'{CLUSTER} exec dfs1 dfs fs key new team')
        write(top / 'mnt/team.key', shell(f'{CLUSTER} exec dfs1 cat team.key')).chmod(0o600)
        mount = commands('docs/containers.md', 'File systems and disks').split('\n', 1)[1]
        mount = mount.replace('container:dfs-dfs-1 --volumes-from dfs-dfs-1:ro', 'dfs-cluster_default')
        mount = mount.replace('dfs-dfs-1', 'dfs-cluster-dfs1-1')
        check_mount(c, mount.replace('-foreground', '-foreground -keyFile /mnt/team.key'))
        shell(f'{CLUSTER} stop dfs1')
        upload('127.0.0.1:8334', key, 'b')
        shell(f'{CLUSTER} up --wait')
        for port in 8333, 8334, 8335:
            c.equal(f'after the return of a node, port {port} has the objects', missing(f'127.0.0.1:{port}', key, ['a', 'b']), [])


def check_growth(c, k, host):
    shell('kubectl apply -f conf/container/kubernetes-volumes.yaml')
    k.wait_for_pods('dfs-volume-0')
    c.ok('the new server has joined', 'dfs-volume-0.dfs' in shell('kubectl exec dfs-0 -- wget -qO- http://127.0.0.1:9333/dir/status'))
    k.wait('the budget', lambda: k.get('/apis/policy/v1/namespaces/default/poddisruptionbudgets/dfs')['status']['currentHealthy'] == 4)
    c.equal('S3 still takes every connection', sum(accepts(host, 8333) for _ in range(100)), 100)


def check_rolling_update(c, k, address):
    """Returns the names of the objects that it has stored."""
    names, statuses = [], set()

    def upload_and_poll():
        names.append(f'update-{len(names)}')
        with Client(address, admin) as s3:
            statuses.add(s3.put('photos', names[-1], names[-1].encode()).status)
        status = k.get('/apis/apps/v1/namespaces/default/statefulsets/dfs')['status']
        return status['observedGeneration'] == 2 and status['currentRevision'] == status['updateRevision']

    shell('kubectl rollout restart statefulset dfs')
    k.wait('the update', upload_and_poll)
    c.equal(f'the statuses of {len(names)} uploads during a rolling update', statuses, {200})
    return names


def the_manifests(c):
    k = Kubernetes()
    for name in 'kubernetes.yaml', 'kubernetes-volumes.yaml':
        write(top / 'conf/container' / name, for_one_node(name))
    status, text = run(['sh', '-ec', commands('docs/containers.md', 'Kubernetes', 1)], LONG_S, top)
    if not c.ok('the commands of the manual', status == 0, text + k.describe()):
        return
    host = k.get('/api/v1/namespaces/default/services/dfs-s3')['spec']['clusterIP']
    address = f'{host}:8333'
    k.wait('the service', lambda: accepts(host, 8333))
    upload(address, admin, 'a')
    shell('kubectl exec dfs-1 -- dfs fs create team')
    shell('kubectl get --raw /openid/v1/jwks | kubectl exec -i dfs-0 -- '
          f'dfs s3 role new pods -issuer {ISSUER} -audience dfs -subject system:serviceaccount:default:default -jwks -')
    token = shell('kubectl create token default --audience dfs').strip()
    response = must('curl', '-s', address, '-d', 'Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleSessionName=pod',
                    '-d', f'RoleArn=arn:aws:iam::000000000000:role/pods&WebIdentityToken={token}')
    c.ok('a service account assumes a role whose keys were piped in', '<SessionToken>' in response, response)
    check_growth(c, k, host)
    names = check_rolling_update(c, k, address)
    k.kubectl('delete', 'pods', '--all')
    k.wait_for_pods(*PODS, 'dfs-volume-0')
    k.wait('the service', lambda: accepts(host, 8333))
    c.equal('after the deletion of all pods, no object is missing', missing(address, admin, ['a', *names]), [])
    c.ok('nor is the file system', 'team' in shell('kubectl exec dfs-2 -- dfs fs ls'))


if IS_WHOLE:
    commit = must('sh', 'conf/package/commit.sh', cwd=ROOT).strip()
    can_tell_commit = os.path.isdir(os.path.join(ROOT, '.git'))
    image_from_source(f'--build-arg=OPT={os.environ.get("DFS_TEST_OPT", "")}', f'--build-arg=COMMIT={"" if can_tell_commit else commit}')
    checks.equal('the commit of the image', podman('run', '--rm', IMAGE, 'version').split()[-1], commit)
else:
    image_from_program(o.dfs)
print('# the image has', podman('images', '--format={{.Size}}', IMAGE).strip(), flush=True)
shutil.copytree(FILES, top / 'conf/container', ignore=shutil.ignore_patterns('dfs.env'))
shell(commands('docs/containers.md', 'Kubernetes'))
admin = key_in((top / 'conf/container/dfs.env').read_text())
run_cases(checks, [one_node_of_compose, webhooks_use_the_ca_bundle, three_nodes_of_compose, the_manifests])
checks.done()
