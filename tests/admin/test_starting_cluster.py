#!/usr/bin/env python3
"""Commands that are typed together with `dfs server` wait for it, say what they wait for, and fail within seconds at a wrong address.
sim: yes"""
import concurrent.futures
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.node import Master, Node, VolumeServer
from kit.system import free_port, run, temp_dir

o = arguments(__doc__)
COMMANDS = (['benchmark', '-n=10', '-c=1', '-list=ids'], ['upload', 'file'], ['put', 'file'], ['node', 'ls'], ['cluster', 'status'], ['ls'],
            ['backup', 'saved'], ['nbd', 'ls'], ['purge', '-all', '-dryRun'])


def command(masters, words):
    """(exit status, output, seconds)"""
    directory, began = temp_dir(), time.monotonic()
    pathlib.Path(directory, 'file').write_text('content')
    return *run([o.dfs, *words], cwd=directory, env={'DFS_MASTER': masters}), time.monotonic() - began


def commands_wait_for_the_server(c):
    node = Node(o.dfs, 'server', 'server')
    with concurrent.futures.ThreadPoolExecutor(len(COMMANDS)) as pool:
        results = [pool.submit(command, node.full, words) for words in COMMANDS]
        time.sleep(2)
        node.start()
        for words, result in zip(COMMANDS, results, strict=True):
            c.ok(' '.join(words), result.result()[0] == 0, result.result())
    node.end()


def founders(*options):
    nodes = [Node(o.dfs, f'node{i}', 'server', list(options)) for i in range(3)]
    for node in nodes:
        node.peers = [peer.full for peer in nodes]
    return nodes


def commands_outlast_the_first_contact(c):
    """A founder closes its port before its master opens it.  A restart makes that gap long enough for every command to meet it."""
    nodes = founders()
    nodes[0].start().wait('the founder', nodes[0].status)
    with concurrent.futures.ThreadPoolExecutor(len(COMMANDS)) as pool:
        results = [pool.submit(command, nodes[0].full, words) for words in COMMANDS]
        time.sleep(0.5)
        nodes[0].end()
        time.sleep(1)
        for node in nodes:
            node.start()
        for words, result in zip(COMMANDS, results, strict=True):
            c.ok(' '.join(words), result.result()[0] == 0, result.result())
    for node in nodes:
        node.end()


def a_purge_waits_for_a_volume_server(c):
    master = Master(o.dfs)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(command, master.full, ['purge', '-all', '-dryRun'])
        time.sleep(3)
        server = VolumeServer(o.dfs, master.full)
        c.ok('it succeeds', result.result()[0] == 0, result.result())
    server.end()
    master.end()


def the_status_waits_for_all_masters(c):
    nodes = founders('-master.defaultReplication=002')
    masters = ','.join(nodes[0].peers)
    nodes[0].start().wait('the master', nodes[0].status)
    status, text, _ = command(masters, ['cluster', 'status', '-timeout=1s'])
    c.ok('after -timeout it names the missing masters', status == 1 and nodes[1].master in text, text)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        results = [pool.submit(command, masters, [*words, '-timeout=1m']) for words in (['status'], ['cluster', 'status'])]
        for node in nodes[1:]:
            time.sleep(1)
            node.start()
        for status, text, _ in (result.result() for result in results):
            c.ok('the first report is that of the complete cluster', status == 0 and '-master.found' not in text, text)
    nodes[0].wait('the end of the start', lambda: not nodes[0].status()['Group']['Starting'])
    for node in nodes[1:]:
        node.end()
    nodes[0].wait('the loss of the leader', lambda: not nodes[0].status()['Leader'])
    status, text, seconds = command(masters, ['cluster', 'status', '-timeout=1m'])
    c.ok('a later failure is reported at once', status == 1 and seconds < 15, (text, seconds))
    nodes[0].end()


def masters_die_while_the_status_waits(c):
    node = Node(o.dfs, 'server', 'server')
    node.peers = [node.full, *(f'127.0.0.1:{free_port()}' for _ in range(2))]
    node.start().wait('the master', node.status)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(command, node.full, ['cluster', 'status', '-timeout=1m'])
        time.sleep(2)
        c.ok('the command waits for the start', not result.done())
        node.kill()
        status, text, _ = result.result()
    c.ok('it reports that no master responds', status == 1 and 'no master responds' in text, (status, text))


def a_wrong_address_fails_soon(c):
    nobody = f'127.0.0.1:{free_port()}'
    for words in (*COMMANDS, ['status'], ['secret', 'status', 's3']):
        status, text, seconds = command(nobody, words)
        c.ok(' '.join(words), status in (1, 2) and nobody in text and seconds < 15, (status, text, seconds))
    for words in ['status'], ['upload', 'file']:
        c.ok(f'{words[0]} keeps its -timeout', command(nobody, [*words, '-timeout=1s'])[2] + 2 < command(nobody, words)[2])


def a_missing_leader_is_named(c):
    node, absent = Node(o.dfs, 'server', 'server'), [f'127.0.0.1:{free_port()}' for _ in range(2)]
    node.peers = [node.full, *absent]
    node.start().wait('the master', node.status)
    status, text, _ = command(node.full, [*COMMANDS[0], '-timeout=1s'])
    c.ok('by the benchmark, before its first request', status == 1 and absent[0] in text.partition('Completed')[0], text)
    status, text, _ = command(node.full, ['mount', 'home', temp_dir()])
    c.ok('by a mount, while it waits', status != 0 and 'waiting: ' in text and absent[0] in text, text)
    node.end()


def a_missing_gateway_is_named(c):
    node = Node(o.dfs, 'server', 'server')
    node.start().wait('the master', node.status)
    for words in ['fs', 'create', 'home'], ['s3', 'key', 'new', 'app']:
        status, text, _ = command(node.full, [*words, '-timeout=6s'])
        c.ok(f'by {words[0]}, while it waits', status == 1 and 'waiting: no ' in text and f'server -{words[0]}`' in text, text)
    node.end()


def a_missing_volume_server_is_named(c):
    master = Master(o.dfs)
    text = command(master.full, COMMANDS[0])[1]
    c.ok('before the first request', 'No volume server is online' in text.partition('Completed')[0], text)
    master.end()


checks = Checks()
run_cases(checks, [commands_wait_for_the_server, the_status_waits_for_all_masters, a_wrong_address_fails_soon, a_missing_leader_is_named,
                   a_missing_gateway_is_named, a_missing_volume_server_is_named, a_purge_waits_for_a_volume_server,
                   masters_die_while_the_status_waits, commands_outlast_the_first_contact])
checks.done()
