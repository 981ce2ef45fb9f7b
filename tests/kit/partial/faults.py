"""The faults of one node.  Each is a generator that is given the Trial, begins the fault, yields, and ends it.  The Trial heals the network."""
import dataclasses
import os
import pathlib
import re
import signal
import threading
import time
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from kit import simulation
from kit.keys import write_private
from kit.system import temp_dir
from kit.tls import replace_certificate

if TYPE_CHECKING:
    from kit.partial.trial import Trial

Steps = Iterator[None]
LEAK_S = 3
CERTIFICATE_S = 10


@dataclasses.dataclass
class Fault:
    steps: Callable[[Trial], Steps]
    weight: int
    is_intermittent: bool = False  # clients may stall again and again
    blames_victim: bool = True  # otherwise the victim is healthy, and the status may be too


def port(t: Trial) -> Steps:
    """Packets to a port of the victim are dropped, or the victim's packets to that port of its peers."""
    direction, name = t.variant([f'{way} {name}' for way in ('in', 'out') for name in [*t.victim.cluster_ports(), 'all', 'all']]).split()
    targets = [t.victim] if direction == 'in' else t.healthy
    for node in targets:
        number = node.cluster_ports().get(name, simulation.LISTENING_PORTS)
        simulation.drop_packets(None if direction == 'in' else t.victim.host, node.host, number)
    t.port = name
    t.evidence = r'\bport\b|connect|reach' if name == 'all' else '|'.join(str(node.cluster_ports()[name]) for node in targets)
    yield


def mtu(t: Trial) -> Steps:
    variant = t.variant(['both', 'both', 'in', 'out'])
    if variant != 'out':
        simulation.limit_packet_size(None, t.victim.host)
    if variant != 'in':
        simulation.limit_packet_size(t.victim.host, None)
    t.evidence = 'large (ones|packets)'
    yield


def loss(t: Trial) -> Steps:
    simulation.drop_around(t.victim.host, 30)
    t.evidence = 'loses many packets'
    yield


def flapping(t: Trial) -> Steps:
    variant = t.variant([f'{down} s down, {up} s up' for down, up in ((2, 2), (1, 1), (4, 4), (6, 3), (2, 6), (1, 4))])
    down_s, up_s = map(int, re.findall(r'\d+', variant))
    is_over = threading.Event()

    def toggle() -> None:
        while not is_over.is_set():
            simulation.drop_around(t.victim.host)
            if not is_over.wait(down_s):
                t.site.network.heal()
            is_over.wait(up_s)
    thread = threading.Thread(target=toggle, daemon=True)
    thread.start()
    yield
    is_over.set()
    thread.join()


def forgotten(t: Trial) -> Steps:
    for node in t.site.nodes if t.variant(['of the victim', 'of all nodes']) == 'of all nodes' else [t.victim]:
        simulation.forget_connections(node.host)
    yield


def thread(t: Trial) -> Steps:
    names = list(simulation.threads_of(t.victim.pid).values())
    name = t.variant(sorted(set(names)))
    t.evidence = r'thread|loop|\bport\b|is down'  # a thread that sends the reports cannot report itself
    with simulation.stopped_thread(t.victim.pid, re.escape(name), t.draw('thread').randrange(names.count(name))):
        yield


def key(t: Trial) -> Steps:
    """One bit of the victim's cluster key flips.  It reads the file at a restart or a reload."""
    restarts, shared, own = t.variant(['restart', 'reload']) == 'restart', os.environ['WEED_CONFIG_DIR'], t.victim.env['WEED_CONFIG_DIR']
    text = pathlib.Path(shared, 'cluster.key').read_text()

    def install(new_text: str) -> None:
        write_private(os.path.join(own, 'cluster.key'), new_text)
        if t.victim.is_alive() and restarts:
            t.victim.end()
            t.victim.start()
        elif t.victim.is_alive():
            t.victim.p.send_signal(signal.SIGHUP)
    install(re.sub('[0-9a-f]{64}', lambda found: f'{int(found[0], 16) ^ 1:064x}', text))
    t.evidence = r'\bkey'
    yield
    install(text)


def own_key_directory() -> str:
    """A copy of the script's security.toml and cluster key."""
    shared, own = pathlib.Path(os.environ['WEED_CONFIG_DIR']), temp_dir()
    write_private(f'{own}/cluster.key', (shared / 'cluster.key').read_text())
    write_private(f'{own}/security.toml', (shared / 'security.toml').read_text().replace(f'{shared}/cluster.key', f'{own}/cluster.key'))
    return own


def certificate(t: Trial) -> Steps:
    """That of the victim expires while it runs, so its open connections still work.  The fault begins only then."""
    replace_certificate(t.victim, CERTIFICATE_S)
    time.sleep(CERTIFICATE_S)
    t.evidence, t.began = 'certificate', time.time()
    yield
    replace_certificate(t.victim)


def memory(t: Trial) -> Steps:
    t.evidence = r'memory|\bport\b|is down'
    with simulation.no_memory(t.victim.pid, int(t.variant([f'from {n} bytes' for n in (1, 1024, 16384, 131072)]).split()[1])):
        yield


def descriptors(t: Trial) -> Steps:
    """As with a leak, what the victim closes is soon gone too.  Otherwise its exclusion would free enough to end the fault."""
    t.evidence, is_over, pid = 'descriptors', threading.Event(), t.victim.pid

    def leak() -> None:
        while not is_over.wait(LEAK_S) and simulation.threads_of(pid):
            simulation.take_free_descriptors(pid)
    leaker = threading.Thread(target=leak, daemon=True)
    with simulation.no_descriptors(pid):
        leaker.start()
        yield
        is_over.set()
        leaker.join()


def mount(t: Trial) -> Steps:
    """The mount reaches every node but the victim."""
    host, variant = t.mount.mount.host, t.variant(['port', 'host', 'responses'])
    if variant == 'responses':
        simulation.drop_packets(t.victim.host, host)
    else:
        simulation.drop_packets(host, t.victim.host, t.victim.fs_port if variant == 'port' else 0)
    yield


FAULTS = {x.steps.__name__: x for x in (
    Fault(port, 7), Fault(mtu, 3), Fault(loss, 2, is_intermittent=True), Fault(flapping, 2, is_intermittent=True),
    Fault(forgotten, 2, blames_victim=False), Fault(thread, 8), Fault(key, 2), Fault(certificate, 2), Fault(memory, 2),
    Fault(descriptors, 1), Fault(mount, 1, blames_victim=False))}
