"""The end of a run: collects each server's replicas for the checker, and reports violations with the evidence for their cause."""
import collections
import contextlib
import os
import pathlib
import re
import time

from kit import checker, dat
from kit.checker import DONE, GONE, Replica, Volume
from kit.wait import PATIENCE_S
from kit.workload import version_in

DIRECTORY_FILES = {'dfs.lock', 'dfs.cluster', 'dfs.ballast', 'dfs.sets', 'dfs.sets.2', 'dfs.scrub', 'dfs.attic', 'dfs.collections',
                   'dfs.shard-scrub', 'dfs.issued-key', 'dfs.journal-mount', 'dfs.shards', 'dfs.directories', 'dfs.written', 'dfs.masters',
                   'dfs.allowlist', 'dfs.key', 'dfs.protection', 'vol_dir.uuid'}
VOLUME_FILE = re.compile(r'(?:\w+_)?(\d+)\.(dat|idx|vif|ckp|ver|ver-\d+|cut-\d+)')  # what an opening has cut off is kept on purpose
OLDER_SOURCE_REMAINS = 2  # volume/engine/move/move_mark.h
FINDINGS_TOLD, LINES_TOLD = 3, 20


def stays_on_purpose(path, homes):
    """A quarantine that began by a clock that was ahead lasts longer.  A mark of a move stays while an earlier source may return."""
    if aside := re.search(r'\.aside-(\d+)-', path.name):
        return int(aside[1]) > time.time()
    if (mark := re.fullmatch(r'(?:\w+_)?(\d+)\.move', path.name)) and homes.get(int(mark[1])) == str(path.parent):
        return bool(int.from_bytes(path.read_bytes()[84:88], 'big') & OLDER_SOURCE_REMAINS)
    return False


def leftovers(server):
    homes = {volume_id: str(path.parent) for volume_id, path in server.dats().items()}
    return [f'{server}: {directory}/{name}' for directory in server.directories() for name in os.listdir(directory)
            if name.removesuffix('.crc32c') not in DIRECTORY_FILES
            and not ((m := VOLUME_FILE.fullmatch(name)) and homes.get(int(m[1])) == directory)
            and not stays_on_purpose(pathlib.Path(directory, name), homes)]


def replicas_of(s, server):
    """A replica is a .dat, whatever the masters say.  SeaweedFS has no quarantine: a replaced replica is unmounted, and its files stay."""
    if server.dfs == s.dfs:
        return server.made_dats()
    mounted = {x['Id'] for x in server.status(PATIENCE_S)['Volumes'] or []}
    return {volume_id: path for volume_id, path in server.dats().items() if volume_id in mounted}


def look_at_disks(s, h, content=dat.content):
    """Reads every replica into the history.  A lookup must name exactly the servers that hold one."""
    h.unrest, h.volumes = s.not_converged(), []
    h.leftovers = [x for v in s.servers() if v.dfs == s.dfs for x in leftovers(v)]
    dats, said, sets = {v: replicas_of(s, v) for v in s.servers()}, {v: v.sets() for v in s.servers()}, s.sets()
    for volume_id in sorted(set(sets).union(*dats.values())):
        holders, replicas = [v for v in dats if volume_id in dats[v]], []
        for v in holders:
            digest = said[v].get(volume_id, {}).get('Digest')
            replicas.append(Replica(v.name, v.center, v.rack, content(dats[v][volume_id]), int(digest, 16) if digest else None))
        replication = dat.replication(dats[holders[0]][volume_id]) if holders else sets[volume_id]['Replication']
        h.volumes.append(Volume(volume_id, replication, replicas, any(v.dfs != s.dfs for v in holders)))
        if set(listed := s.listed(volume_id)) != set(holders):
            h.unrest += f' volume {volume_id} lies on {holders}, and a look-up names {listed};'


def read_everything(caller):
    h, servers, fids = caller.history, {v.name: v for v in caller.s.volume_servers()}, collections.defaultdict(set)
    for r in h.requests:
        if r.kind == 'write' and r.fid:
            fids[dat.volume_of(r.fid)].add(r.fid)
    h.last_reads = []
    for volume in h.volumes:
        for replica in volume.replicas:
            for fid in fids[volume.id]:
                served, record = caller.peek(servers[replica.server], fid), replica.content.get(dat.key_of(fid))
                stored = served._replace(outcome=DONE, version=version_in(fid, record.data) if record else GONE, said='on its disk')
                h.last_reads += [served, stored]


def audit(caller, seconds=checker.SETTLE_S, look=look_at_disks, more_rules=()):
    """Call it with the clients stopped.  Gives the cluster that long to converge, then reads every file.  Returns the violations.
    `more_rules` are about the end, and `look` collects what they need."""
    h, began = caller.history, time.monotonic()
    rules = [rule for rule in (*checker.END_RULES, *more_rules) if rule is not checker.wrong_at_the_end]
    while True:
        late = time.monotonic() > began + seconds * h.stretch
        with contextlib.suppress(FileNotFoundError):  # a replica was quarantined just now
            look(caller.s, h)
            if late or not checker.violations(h, rules):
                break
        time.sleep(1)
    read_everything(caller)
    return checker.violations(h, (*checker.REPLICA_RULES, *more_rules))


def explain(s, h, finding):
    """The requests for its file, the records of that on each disk, and what the logs say of its volume."""
    lines, volume_id = [finding.text], dat.volume_of(finding.fid) if finding.fid else finding.volume
    until = (finding.at or time.monotonic()) + 0.5
    if finding.fid:
        lines += sorted(str(r) for r in h.requests if r.fid == finding.fid and r.kind != 'lookup' and r.began < until)[-LINES_TOLD:]
        for v in s.volume_servers():
            with contextlib.suppress(KeyError, FileNotFoundError):
                lines += [f'{v} has {r}' for r in dat.records(v.dats()[volume_id]) if r.key == dat.key_of(finding.fid)]
    if volume_id:
        about = re.compile(rf'[Vv]olume {volume_id}\b|(\b|_){volume_id}(\.dat|,[0-9a-f]{{9}})')
        said = sorted(f'{x.partition(" ")[2]} ({n})' for n in s.everybody() for x in n.log_text().splitlines() if about.search(x))
        lines += [x for x in said if x < checker.clock(until)][-LINES_TOLD:]
    return '\n      '.join(lines)


def judge(c, caller, found, more_rules=()):
    """A check for each rule."""
    for rule in (*checker.REPLICA_RULES, *more_rules):
        findings = found.get(rule, [])
        told = [explain(caller.s, caller.history, x) for x in findings[:1]] + [x.text for x in findings[1:][-FINDINGS_TOLD:]]
        c.ok(rule.__doc__, not findings, '\n    '.join([f'({len(findings)} times)', *told]))
