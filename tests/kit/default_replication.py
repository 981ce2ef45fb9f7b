"""What the tests of `-defaultReplication auto` share."""
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.system import run

AUTO = '-master.defaultReplication=auto'
SETTLE_S = 8  # several sweeps of the leader, and a pause of the raise


def dfs(s, *words):
    return run([s.dfs, *words, '-master=' + s.masters])


def policies(s):
    return {p['Collection']: p['Policy'].get('Replication') for p in s.ask_leader('/col/policy')['Policies']}


def store(s, query=''):
    """Returns the id of a new blob."""
    def attempt():
        node = s.awake()[0]
        assigned = node.assign(query)
        return 'fid' in assigned and s.at(assigned['url']).write(assigned['fid'], b'blob') == 201 and assigned['fid']
    return s.wait('an upload', attempt)


def replication_of(s, fid):
    return s.wait('its replica set', lambda: s.sets().get(volume_of(fid)))['Replication']


def of_a_new_collection(s, name):
    return replication_of(s, store(s, f'collection={name}'))


def separate_servers(program, places, options=()):
    """A master, and a volume server for each (rack, last byte of the host)."""
    s = ReplicaCluster(program, 1, 0, ['-defaultReplication=auto', *options])
    for rack, host in places:
        s.add_server(rack, f'127.0.0.{host}')
    return s
