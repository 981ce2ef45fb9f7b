"""Clusters on one machine whose daemons listen on all addresses and have no -ip.  Release 0.1.0 announced 127.0.0.1 in all of them."""
LAYOUTS = 'two volume servers', 'peers list all', 'peers list the others', 'gRPC on loopback'
MASTER_PORTS = 9333, 9334, 9335


def command_lines(layout: str, host: str) -> list[list[str]]:
    """The words after `dfs` for each daemon.  Each needs a working directory of its own."""
    bind = '-ip.bind=0.0.0.0'
    if layout == 'gRPC on loopback':
        return [['master', f'-ip.bind={host}', '-ip.bind.cluster=127.0.0.1'], ['volume', '-master=127.0.0.1:9333']]
    if layout.startswith('peers'):
        return [['server', bind, f'-master.port={port}', f'-volume.port={port - 1253}', '-master.peers=' + ','.join(
            f'127.0.0.1:{x}' for x in MASTER_PORTS if x != port or layout == 'peers list all')] for port in MASTER_PORTS]
    return [['server', bind], ['volume', bind, '-port=8081']]


def replicas_in(layout: str) -> int:
    return sum(words[0] != 'master' for words in command_lines(layout, ''))
