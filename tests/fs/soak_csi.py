#!/usr/bin/env python3
"""docs/kubernetes.md on a real Kubernetes with the standard sidecars.  Each case goes on where the one before has ended,
except that ONLY=postgresql works alone."""
import collections
import json
import os
import pathlib
import re
import shutil
import signal
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.csi_programs import program, snapshot_definitions
from kit.image.isolation import HOST_NAME, isolate, must
from kit.image.kubernetes import KUBECONFIG, Kubernetes
from kit.image.podman import FILES, IMAGE, build, image_from_program
from kit.manual import commands
from kit.system import ROOT, run, temp_dir

SIDECARS = {name: image for image, name in re.findall(r'image: (\w+/(csi-\w+):\S+)', (FILES / 'csi.yaml').read_text())}
API = '/api/v1/namespaces/default'
GB = 1 << 30
FILE_LINES = 20000
# It ends at the first call that fails.  Descriptor 3 stays open throughout.
WRITER = f'''exec 3>>/shared/appended
i=0
until [ -e /shared/stop ]; do
    i=$((i + 1))
    seq $i $((i + {FILE_LINES} - 1)) | dd of=/shared/new.$0 bs=64k conv=fsync status=none
    mv /shared/new.$0 /shared/$0.$i
    echo $0 $i >&3
    echo $i >/own/last
    [ "$(head -1 /shared/$0.$((i / 2 + 1)))" = $((i / 2 + 1)) ]
    echo $i $(date +%s)
    sleep 0.3
done'''
POSTGRES_IMAGE = 'postgres:1'
POSTGRES = '''[ -e $PGDATA ] || initdb --data-checksums --no-locale
chmod 700 $PGDATA
rm -f $PGDATA/postmaster.pid
exec postgres -k /tmp -c listen_addresses= -c jit=off'''
# Each transaction of pgbench adds the same amount to all four.
SUMS = '''select (select sum(abalance) from pgbench_accounts), (select sum(tbalance) from pgbench_tellers),
    (select sum(bbalance) from pgbench_branches), (select sum(delta) from pgbench_history)'''

o = arguments(__doc__)
checks = Checks()
isolate(checks, download=lambda: [*map(program, [*SIDECARS, 'snapshot-controller']), snapshot_definitions()])


def load_sidecars():
    for name, image in SIDECARS.items():
        context = temp_dir()
        shutil.copy(program(name), f'{context}/{name}')
        build(image, f'FROM scratch\nCOPY {name} /\nENTRYPOINT ["/{name}"]\n', context)
        k.load_image(image)


def shell(script):
    return must('bash', '-eo', 'pipefail', '-c', script, cwd=ROOT)


def start_pod(name, script, is_read_only=False):
    container = {'name': 'main', 'image': IMAGE, 'command': ['sh', '-ec', script, name],
                 'volumeMounts': [{'name': 'v', 'mountPath': '/shared'}]}
    if not is_read_only:
        container['volumeMounts'].append({'name': 'v', 'mountPath': '/own', 'subPath': name})
    k.apply({'apiVersion': 'v1', 'kind': 'Pod', 'metadata': {'name': name, 'labels': {'test': 'yes'}},
             'spec': {'restartPolicy': 'Never', 'securityContext': {'runAsUser': 1000, 'fsGroup': 2000}, 'containers': [container],
                      'volumes': [{'name': 'v', 'persistentVolumeClaim': {'claimName': 'shared', 'readOnly': is_read_only}}]}})


def phase_of(pod):
    return k.get(f'{API}/pods/{pod}')['status']['phase']


def outcome_of(pod):
    k.wait(f'the end of {pod}', lambda: phase_of(pod) in ('Succeeded', 'Failed'))
    return phase_of(pod), k.kubectl('logs', pod)


def mounts():
    return [pathlib.Path(line.split()[1]) for line in pathlib.Path('/proc/mounts').read_text().splitlines() if ' fuse.dfs ' in line]


def subvolumes():
    listed = json.loads(k.kubectl('exec', 'dfs-0', '--', 'dfs', 'fs', 'ls', 'kubernetes', '-json'))['Subvolumes']
    return {x['Name']: x['State'] for x in listed}


def await_rollout(workload):
    status, output = run(['kubectl', 'rollout', 'status', workload], timeout=400)
    if status != 0:
        raise RuntimeError(output + k.describe())


def set_driver_image(image):
    k.kubectl('set', 'image', 'daemonset/dfs-csi-node', f'dfs={image}')
    await_rollout('daemonset/dfs-csi-node')


def the_guide_gives_two_pods_one_volume(c):
    log = mounts()[0] / 'log'
    k.wait('lines of both pods', lambda: log.exists() and len(set(log.read_text().split())) == 2)
    c.equal('fsGroup', (log.stat().st_uid, log.stat().st_gid), (1000, 2000))
    c.ok('the node has no cluster key', keys['DFS_CLUSTER_KEY'] not in k.kubectl('exec', 'daemonset/dfs-csi-node', '--', 'env'))
    start_pod('reader', 'head -1 /shared/log; touch /shared/x', is_read_only=True)
    _, output = outcome_of('reader')
    c.ok('a read-only pod', 'writers-' in output and 'Read-only file system' in output, output)


def the_claim_is_expanded(c):
    def capacities():
        summary = k.get(f'/api/v1/nodes/{HOST_NAME}/proxy/stats/summary') or {'pods': []}
        return [x['capacityBytes'] for pod in summary['pods'] for x in pod.get('volume', []) if x['name'] == 'shared']
    k.kubectl('patch', 'pvc', 'shared', '-p', json.dumps({'spec': {'resources': {'requests': {'storage': '2Gi'}}}}))
    k.wait('the new size', lambda: k.get(f'{API}/persistentvolumeclaims/shared')['status']['capacity']['storage'] == '2Gi')
    k.wait("kubelet's statistics", lambda: 2 * GB in capacities())
    check_permissions(c, 'provisioner', 'resizer')


def check_permissions(c, *sidecars):
    for sidecar in sidecars:
        log = k.kubectl('logs', 'deployment/dfs-csi-controller', '-c', sidecar)
        c.ok(f'the {sidecar} lacks no permission', 'forbidden' not in log, log[-2000:])


def rotate_the_secret():
    dfs = 'kubectl exec dfs-0 -- dfs'
    key = json.loads(shell(f'{dfs} fs key ls kubernetes -json'))['Keys'][0]['Id']
    shell(f'''{dfs} secret add fs
              {dfs} fs key renew kubernetes {key} -keyFile - |
                  kubectl create secret generic dfs-csi --from-file key=/dev/stdin --dry-run=client -o yaml | kubectl replace -f -''')
    k.wait('the mounts to take the renewed key', lambda: run(['sh', '-c', f'sleep 10; {dfs} secret drop fs'])[0] == 0)


def writers_notice_no_update(c):
    # This image shares no layer with another, so its removal deletes the files from which the mounts were started.
    build('old:1', f'FROM scratch\nCOPY --from={IMAGE} / /\nCOPY --from={IMAGE} /etc/passwd /old\nENTRYPOINT ["/usr/bin/dfs"]\n', temp_dir())
    k.load_image('old:1')
    set_driver_image('old:1')
    for name in 'a', 'b':
        start_pod(name, WRITER)
    k.wait_for_pods('a', 'b')
    k.kubectl('delete', 'pod', '-l', 'app.kubernetes.io/name in (dfs-csi-node, dfs-csi-controller)', '--grace-period=1')
    set_driver_image(IMAGE)
    images = [line.split() for line in must('ctr', '-n', 'k8s.io', 'images', 'ls').splitlines()]
    digest = next(x[2] for x in images if x[0].endswith('/old:1'))
    must('ctr', '-n', 'k8s.io', 'images', 'rm', '--sync', *(x[0] for x in images if x[2] == digest))
    kubelet = next(x for x in k.daemons if x.name == 'kubelet')
    kubelet.abort().spawn(kubelet.argv)
    k.wait('kubelet', lambda: run(['kubectl', 'exec', 'dfs-0', '--', 'true'])[0] == 0)
    rotate_the_secret()
    k.kubectl('rollout', 'restart', 'statefulset/dfs', 'daemonset/dfs-csi-node')
    await_rollout('statefulset/dfs')
    await_rollout('daemonset/dfs-csi-node')
    k.kubectl('exec', 'deployment/writers', '--', 'touch', '/shared/stop')

    outcomes = {name: outcome_of(name) for name in ('a', 'b')}
    k.wait('their mounts to end', lambda: len(mounts()) == 2)
    root, appended = mounts()[0], collections.defaultdict(list)
    for name, number in map(str.split, (root / 'appended').read_text().splitlines()):
        appended[name].append(int(number))
    for name, (phase, output) in outcomes.items():
        c.ok(f'no call of {name} has failed', phase == 'Succeeded', output[-500:])
        numbers, times = zip(*(map(int, line.split()) for line in output.splitlines()), strict=True)
        c.equal('its appended lines', appended[name], list(numbers))
        wrong = [i for i in numbers if (root / f'{name}.{i}').read_text() != ''.join(f'{n}\n' for n in range(i, i + FILE_LINES))]
        c.equal('its files', wrong, [])
        print(f'# {len(numbers)} files in {times[-1] - times[0]} s; the longest pause was {max(map(int.__sub__, times[1:], times))} s')


def a_crashed_mount_is_reported(c):
    start_pod('victim', 'trap exit TERM; while sleep 1; do :; done')
    k.wait_for_pods('victim')
    uid = k.get(f'{API}/pods/victim')['metadata']['uid']
    os.kill(int(must('pgrep', '--oldest', '-f', f'^dfs mount .*{uid}')), signal.SIGKILL)
    k.wait('an event', lambda: any('so delete the pod' in x.get('message', '') for x in k.get(f'{API}/events')['items']))
    k.kubectl('delete', 'pod', 'victim')
    k.wait('the removal of its mount', lambda: len(mounts()) == 2)
    c.ok('the other pods keep theirs', all((root / 'log').read_text() for root in mounts()))


def a_deleted_claim_is_undone(c):
    first_line = (mounts()[0] / 'log').read_text().splitlines(keepends=True)[0]
    k.kubectl('delete', 'pod', '-l', 'test=yes')
    volume = k.get(f'{API}/persistentvolumeclaims/shared')['spec']['volumeName']
    name = f'default.shared.{volume}'
    k.kubectl('delete', '-f', FILES / 'csi-example.yaml')
    k.wait('the deletion of the volume', lambda: not k.get(f'/api/v1/persistentvolumes/{volume}'))
    c.equal('the subvolume', subvolumes(), {name: 'removed'})
    shell(f'NAME={name}\n' + commands('docs/kubernetes.md', 'Undo the deletion of a claim'))
    start_pod('restored', 'head -1 /shared/log; echo more >>/shared/log')
    c.equal('a pod uses it again', outcome_of('restored'), ('Succeeded', first_line))
    k.wait('the last mount to end', lambda: not mounts() and not os.listdir('/run/dfs-csi'))
    c.equal('no process is left', run(['pgrep', '-af', '^dfs mount']), (1, ''))


def load_postgres():
    """The image has the PostgreSQL of this machine."""
    home, context = max(pathlib.Path('/usr/lib/postgresql').iterdir()), temp_dir()
    programs = [home / 'bin' / name for name in ('initdb', 'postgres', 'psql', 'pgbench', 'pg_amcheck')]
    modules = [home / 'lib' / f'{name}.so' for name in ('plpgsql', 'dict_snowball', 'amcheck')]
    libraries = set(re.findall(r'=> (/\S+)', must('ldd', *programs)))
    must('cp', '-rL', '--parents', *programs, *modules, *libraries, f'/usr/share/postgresql/{home.name}', context)
    build(POSTGRES_IMAGE, f'FROM {IMAGE}\nCOPY . /\nENV PATH={home}/bin:/usr/bin PGDATA=/volume/db PGHOST=/tmp PGDATABASE=postgres\n', context)
    k.load_image(POSTGRES_IMAGE)


def start_with_claim(name, script, mode='ReadWriteOnce', source=None):
    """Creates a claim and a pod of that name."""
    k.apply({'apiVersion': 'v1', 'kind': 'PersistentVolumeClaim', 'metadata': {'name': name},
             'spec': {'storageClassName': 'dfs', 'accessModes': [mode], 'resources': {'requests': {'storage': '1Gi'}}, 'dataSource': source}})
    container = {'name': 'main', 'image': POSTGRES_IMAGE, 'command': ['sh', '-ec', script],
                 'volumeMounts': [{'name': 'v', 'mountPath': '/volume'}]}
    k.apply({'apiVersion': 'v1', 'kind': 'Pod', 'metadata': {'name': name},
             'spec': {'restartPolicy': 'Never', 'terminationGracePeriodSeconds': 1, 'securityContext': {'fsGroup': 10001},
                      'containers': [container], 'volumes': [{'name': 'v', 'persistentVolumeClaim': {'claimName': name}}]}})


def await_postgres(pod):
    k.wait(f'the start of {pod}', lambda: phase_of(pod) != 'Pending')
    k.wait(f'PostgreSQL in {pod}', lambda: phase_of(pod) != 'Running' or run(['kubectl', 'exec', pod, '--', 'psql', '-c', ''])[0] == 0)
    assert phase_of(pod) == 'Running', k.kubectl('logs', pod)


def sql(pod, query):
    return [int(x) for x in k.kubectl('exec', pod, '--', 'psql', '-Atc', query).split('|')]


def transactions(pod):
    return sql(pod, 'select count(*) from pgbench_history')[0]


def delete_with_claim(name):
    volume = k.get(f'{API}/persistentvolumeclaims/{name}')['spec']['volumeName']
    k.kubectl('delete', f'pod/{name}', f'pvc/{name}')
    k.wait(f'the deletion of {name}', lambda: not k.get(f'/api/v1/persistentvolumes/{volume}'))


def take_snapshot(name, claim):
    """Returns it as a data source."""
    group = 'snapshot.storage.k8s.io'
    path = f'/apis/{group}/v1/namespaces/default/volumesnapshots/{name}'
    k.apply({'apiVersion': f'{group}/v1', 'kind': 'VolumeSnapshot', 'metadata': {'name': name},
             'spec': {'source': {'persistentVolumeClaimName': claim}}})
    k.wait('the snapshot', lambda: k.get(path).get('status', {}).get('readyToUse'))
    return {'apiGroup': group, 'kind': 'VolumeSnapshot', 'name': name}


def postgresql_starts_from_a_snapshot(c):
    k.kubectl('apply', '-f', snapshot_definitions())
    k.kubectl('wait', '--for=condition=Established', '--timeout=-1s', '-f', snapshot_definitions())
    k.kubectl('apply', '-f', FILES / 'snapshot-class.yaml')
    k.start(program('snapshot-controller'), f'--kubeconfig={KUBECONFIG}')
    load_postgres()
    start_with_claim('db', POSTGRES)
    await_postgres('db')
    k.kubectl('exec', 'db', '--', 'sh', '-ec', 'pgbench -i; pgbench -n -c 4 -R 100 -T 3600 >/tmp/load 2>&1 &')
    least = k.wait('the load', lambda: (count := transactions('db')) >= 500 and count)
    snapshot = take_snapshot('busy', 'db')
    most = transactions('db') + 4  # each client may have a commit that is not yet visible
    k.wait('further transactions', lambda: transactions('db') > most)
    delete_with_claim('db')
    k.kubectl('exec', 'dfs-0', '--', 'dfs', 'purge', 'fs://kubernetes')
    k.wait('the end of its subvolume', lambda: not any(x.startswith('default.db.') for x in subvolumes()))

    start_with_claim('db2', POSTGRES, source=snapshot)
    start_with_claim('view', 'ls $PGDATA; touch /volume/x', 'ReadOnlyMany', snapshot)
    await_postgres('db2')
    c.ok('it recovers as after a crash', 'automatic recovery in progress' in k.kubectl('logs', 'db2'))
    count = transactions('db2')
    c.ok(f'its {count} transactions are between {least} and {most}', least <= count <= most)
    k.kubectl('exec', 'db2', '--', 'sh', '-ec', 'pg_amcheck --install-missing --heapallindexed; pgbench -n -t 100')
    c.ok('the balances agree, after further transactions', len(set(sums := sql('db2', SUMS))) == 1, sums)
    _, output = outcome_of('view')
    c.ok('a read-only claim', 'PG_VERSION' in output and 'Read-only file system' in output, output)
    c.equal('it has no subvolume', [x for x in subvolumes() if x.startswith('default.view.')], [])
    for name in 'db2', 'view':
        delete_with_claim(name)
    k.kubectl('delete', 'volumesnapshot', 'busy')
    k.wait('the last pin to go', lambda: '@' not in k.kubectl('exec', 'dfs-0', '--', 'dfs', 'fs', 'info', 'kubernetes'))
    check_permissions(c, 'provisioner', 'snapshotter')


image_from_program(o.dfs)
k = Kubernetes()
load_sidecars()
keys = k.deploy_dfs()
shell(commands('docs/kubernetes.md', 'Install the driver'))
await_rollout('deployment/writers')
run_cases(checks, [the_guide_gives_two_pods_one_volume, the_claim_is_expanded, writers_notice_no_update, a_crashed_mount_is_reported,
                   a_deleted_claim_is_undone, postgresql_starts_from_a_snapshot])
checks.done()
