"""What the scripts for writes with a replica offline share."""
from kit import dat
from kit.client import BINARY, ask
from kit.cluster import Cluster

OPTIONS = ['-master.volumeSizeLimitMB=1', '-master.growth.copy2=1', '-master.growth.copy3=1', '-volume.max=500', '-volume.zeroAheadMB=0',
           '-volume.minFreeSpace=0', '-volume.loops=1']


def three_nodes(dfs, *options):
    """Three `dfs server` nodes with small volumes.  Heartbeats, leases and -repairDelay have their defaults."""
    return Cluster(dfs, 3, 'server', [*OPTIONS, *options])


def put(server, fid, data):
    """(status, X-Dfs-Replicas of a success or X-Dfs-Reason of an error)."""
    status, headers, _ = ask(server.volume, '/' + fid, 'PUT', data, BINARY)
    return status, int(headers.get('x-dfs-replicas', 0)) if status in (201, 204) else headers.get('x-dfs-reason')


def put_until_acknowledged(s, server, fid, data):
    """Returns X-Dfs-Replicas."""
    return s.wait(f'a write at {server}', lambda: (response := put(server, fid, data))[0] in (201, 204) and response)[1]


def stored(server, fid):
    """The file's bytes on the server's disk, or None."""
    record = server.content(dat.volume_of(fid)).get(dat.key_of(fid))
    return record and record.data
