#!/usr/bin/env python3
"""`dfs version` names the commit of any kind of source tree, and `dfs status` notes mixed versions without failing.
tier: slow"""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.mixed import MixedCluster
from kit.release import released_program
from kit.system import ROOT, run, temp_dir

o = arguments(__doc__)
checks = Checks()
try:
    OLD = released_program()
except LookupError as why:
    checks.skip_all(why)
WORDS = run([o.dfs, 'version'])[1].split()
OLD_WORDS = run([OLD, 'version'])[1].split()
OWN, RELEASED = (f'dfs {x[1]} ({x[-1]})' for x in (WORDS, OLD_WORDS))


def the_words_keep_their_positions(c):
    c.equal('the words of the last release', [WORDS[0], *WORDS[2:-1]], [OLD_WORDS[0], *OLD_WORDS[2:-1]])
    c.ok('the release and the commit', re.fullmatch(r'\d+\.\d+\.\d+ commit \S+', ' '.join([WORDS[1], *WORDS[-2:]])), WORDS)


def the_commit_is_true(c):
    top = pathlib.Path(temp_dir())

    def git(*words):
        return subprocess.run(['git', '-c', 'user.name=t', '-c', 'user.email=t@example.com', '-c', 'commit.gpgSign=false', *words],
                              cwd=top, check=True, capture_output=True).stdout

    def commit_of(tree):
        return run(['sh', 'conf/package/commit.sh'], cwd=tree)[1].strip()

    (top / 'conf/package').mkdir(parents=True)
    for name in 'commit.sh', '.gitattributes':
        shutil.copy(os.path.join(ROOT, 'conf/package', name), top / 'conf/package')
    script = top / 'conf/package/commit.sh'
    script.write_text(re.sub(r"(?m)^archived='[0-9a-f]+'$", "archived='$" + "Format:%H$'", script.read_text()))  # ROOT may be an archive
    (top / 'a.c').write_text('a')
    c.equal('a plain copy', commit_of(top), 'unknown')
    git('init')
    git('add', '.')
    git('commit', '-m', 'first')
    commit = git('rev-parse', 'HEAD').decode()[:10]
    shutil.copytree(top / 'conf', top / 'copy/conf')
    subprocess.run(['tar', '-x'], input=git('archive', '--prefix=archive/', 'HEAD'), cwd=top, check=True)
    c.equal('an archive', commit_of(top / 'archive'), commit)
    c.equal('a copy inside another repository', commit_of(top / 'copy'), 'unknown')
    c.equal('an untracked source', commit_of(top), commit + '-dirty')
    shutil.rmtree(top / 'archive')
    c.equal('other untracked files', commit_of(top), commit)
    (top / 'a.c').write_text('b')
    c.equal('a changed file', commit_of(top), commit + '-dirty')


def notes(s):
    """The notes about versions, or None unless `dfs status` exits with 0."""
    status, text = run([o.dfs, 'status', '-json', '-master=' + s.masters])
    return [f['What'] for f in json.loads(text)['Findings'] if f['Kind'] == 'versions'] if status == 0 else None


def is_noted(c, s, *sentences):
    def test():
        found = notes(s)
        return found is not None and len(found) == bool(sentences) and all(x in found[0] for x in sentences)
    c.ok(' '.join(sentences) or 'no note', s.wait('the note', test, explain=lambda: str(notes(s))))


def upgrade(s, *nodes):
    for node in nodes:
        node.end()
        node.dfs = o.dfs
        node.start()
        s.settled()


def lead(s, node):
    s.wait('the transfer', lambda: s.leader() is node or not s.command('transfer', node.master))


def a_rolling_upgrade_is_a_note(c):
    with ReplicaCluster(OLD, masters=3, servers=2).up() as s:
        upgrade(s, s[0], s.volume_nodes[0])
        for leader in s[1], s[0]:
            lead(s, leader)
            is_noted(c, s, f'1 master and 1 volume server run {OWN}.', f'2 masters and 1 volume server run {RELEASED}.')
            status, text = run([o.dfs, 'node', 'ls', '-master=' + s.masters])
            c.equal('`dfs node ls`, which the note suggests, lists the masters in order',
                    (status, re.findall(r'^(\S+) +master ', text, re.M)),
                    (0, sorted((n.master for n in s.nodes), key=lambda a: list(map(int, re.findall(r'\d+', a))))))
        c.equal('the members', {m['Address']: (m['Release'], m['Commit']) for m in s[0].group()['Members']},
                {n.full: (WORDS[1], WORDS[-1]) if n is s[0] else (OLD_WORDS[1], OLD_WORDS[-1]) for n in s.nodes})
        upgrade(s, s[1], s[2], s.volume_nodes[1])
        is_noted(c, s)


def seaweedfs_is_a_note(c):
    with MixedCluster(o.dfs, 'dfs', ['dfs', 'weed']).up() as s:
        is_noted(c, s, f'1 master and 1 volume server run {OWN}.', '1 volume server runs SeaweedFS.')


run_cases(checks, [the_words_keep_their_positions, the_commit_is_true, a_rolling_upgrade_is_a_note, seaweedfs_is_a_note], 2)
checks.done()
