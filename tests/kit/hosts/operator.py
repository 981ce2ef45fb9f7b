"""A simulated operator whose hosts have the events of kit/hosts/events.py, one or two at a time.  It follows the advice that dfs prints.  The
only remedy that it knows is to undo a physical cause, and only after the status or the log of a failed start has named it.

The rules:
- The advice leads to a healthy status.  Then every name reads back, unless its loss was accepted, and every node accepts writes.
- No loss is accepted unless the data of two nodes was destroyed.  A command covers only what it names, and only the latest writes.
- While a missing or forgotten directory is named, the status does not suggest giving up journals, unless every node lacks both
  its SSD and -journalDir.
- While one node has a fault, the others accept writes.
- No node writes below an empty mount point."""
import collections
import contextlib
import math
import os
import random
import re
import time

from kit import dat
from kit.advice import AdvisedOperator, Violation
from kit.backup.site import advice_in
from kit.checks import Checks
from kit.hosts.clients import Clients, Store, Unavailable
from kit.hosts.events import EVENTS, ClockJumpsAhead, Event, may_coincide
from kit.hosts.site import Host, HostSite
from kit.network import Network
from kit.pauses import BlobClient, LinkNemesis, check_links
from kit.security.deployment import secured

NOTICE_S = 10  # from an event until the operator looks at the status
BOOT_S = 5  # from a boot until a clock jumps
CLIENT_PATIENCE_S = 45
CHECKPOINT_S = 75  # the manual: writes reach the arrays about a minute later
PAIRED_SHARE = 0.9
SUGGESTIONS_MAX = 3  # of a chain in which each command suggests the next

Layout = collections.namedtuple('Layout', 'security state')  # with keys and TLS or without; where the masters' state is
LAYOUTS = [Layout(security, state) for security in ('keys', 'plain') for state in ('ssd', 'default')]


def incidents_of(names: list[str], rng: random.Random) -> list[list[str]]:
    """Divides the events into pairs and single ones."""
    left, incidents = rng.sample(names, len(names)), []
    while left:
        incidents.append([first := left.pop()])
        partners = [x for x in left if may_coincide(first, x)]
        if partners and rng.random() < PAIRED_SHARE:
            left.remove(partners[0])
            incidents[-1].append(partners[0])
    return incidents


class HostOperator(AdvisedOperator):
    """`causes` are the events that can still be undone.  Writes from `exposed_since` on may be given up.  The first writes are on the
    arrays at `checkpointed_at`."""

    def __init__(self, dfs: str, network: Network, seed: str, has_state_on_ssd: bool):
        self.rng, self.site = random.Random(seed), HostSite(dfs, network, has_state_on_ssd)
        self.clients = Clients(self.site, self.rng)
        self.causes: list[Event] = []
        self.exposed_since, self.may_accept, self.checkpointed_at = math.inf, False, 0.0

    @staticmethod
    def show(text: str) -> None:
        if os.environ.get('SHOW'):
            print(f'#   at {time.monotonic():.0f} s:', *text.splitlines(), sep='\n#     ', flush=True)

    # ---- advice ----

    def give_up(self, store: Store, volume_id: int = 0) -> None:
        store.written = {name: write for name, write in store.written.items()
                         if write.time < self.exposed_since or (volume_id and dat.volume_of(name) != volume_id)}

    def note_losses(self, words: list[str], status: int, output: str) -> None:
        self.show(output)
        is_rebuild = words[:2] == ['journal', 'rebuild']
        if status != 0 or not ('accept' in words[:2] or '-force' in words):
            return
        if not self.may_accept:
            self.fail(f'the advice gives up data that still exists: dfs {" ".join(words)}: {output}')
        for store in self.clients.stores:
            if words[:2] == ['volume', 'accept']:
                self.give_up(store, 0 if store.journal else int(words[2]))
            elif store.journal and (is_rebuild or f"'{store.journal}" in output):
                self.give_up(store)

    def follow_through(self, words: list[str], depth: int = 1) -> None:
        if 'drain' in words or 'node rm' in ' '.join(words):
            self.fail(f'the advice retires a node or a disk that is intact: dfs {" ".join(words)}')
        output = self.follow(words)
        if 'Restart the NBD gateways' in output:
            self.clients.blocks.restart_gateway()
        for suggested in advice_in(output) if depth < SUGGESTIONS_MAX else ():
            if 'check' not in suggested or '-repair' in suggested:  # verify() takes the place of a mere check
                self.follow_through(suggested, depth + 1)

    def undo(self, events: list[Event]) -> None:
        for event in events:
            print(f'#   {type(event).__name__} is undone', flush=True)
            self.causes.remove(event)
            event.undo()
        for node in self.site.nodes:
            if any(node in x.nodes and x.needs_boot and not isinstance(x, ClockJumpsAhead) for x in events):
                self.check_mount_points(node)
                node.reboot()
        time.sleep(NOTICE_S)

    def respond_to(self, status_text: str) -> None:
        failed = [node for node in self.site.nodes if node.has_exited()]
        paragraphs = [x for x in status_text.split('\n\n') if x.startswith(('Note', 'AT RISK', 'UNREADABLE'))]
        findings = [finding for x in paragraphs for finding in x.split('\n  - ')]  # each consequence is a finding of its own
        findings += [f'{node.host}: ' + '\n'.join(x for x in node.warnings() if x.startswith('E')) for node in failed]
        self.show('\n'.join(findings) or status_text)
        if named := [event for event in self.causes if any(map(event.is_named_in, findings))]:
            is_hiding = any(x.hides_volumes for x in named) and not all(node.has_given_up_ssd() for node in self.site.nodes)
            if is_hiding and any('-force' in words and 'node' not in words for words in advice_in(status_text)):
                self.fail(f'the status suggests giving up journals that an absent directory may hold: {status_text}')
            self.undo(named)
            return
        for node in failed:
            node.reboot()  # as systemd would
        for words in advice_in(status_text):
            self.follow_through(words)

    # ---- the rules ----

    def check_mount_points(self, node: Host) -> None:
        if stray := node.stray_files():
            self.fail(f'{node} has written below an empty mount point: {stray[:5]}')

    def write(self) -> None:
        self.clients.create(self.clients.stores, self.site.nodes, CLIENT_PATIENCE_S)
        self.clients.change(CLIENT_PATIENCE_S)

    def verify(self) -> None:
        self.show('healthy')
        for node in self.site.nodes:
            self.check_mount_points(node)
        try:
            self.clients.locked.try_to_delete(self.rng.choice(self.site.nodes))
            if wrong := self.clients.wrong_names(CLIENT_PATIENCE_S):
                self.fail(f'the status is healthy, but {len(wrong)} names do not read back: {wrong[:20]}')
            self.clients.create(self.clients.stores, self.site.nodes, CLIENT_PATIENCE_S)
        except Unavailable as e:
            self.fail(f'the status was healthy, but a request fails: {e}\n{self.site.run("status")[1]}')

    def work_during_fault(self, spared: list[Host]) -> None:
        """Guests and mounts are started only with a healthy status, but the other clients try at any time."""
        if len(spared) == 2:
            try:
                self.clients.create(self.clients.stores, spared, CLIENT_PATIENCE_S)
            except Unavailable as e:
                self.fail(f'one node has a fault, and a write through another fails: {e}')
        for node in [self.rng.choice([x for x in self.site.nodes if x not in spared]), *spared[:1]]:
            self.clients.locked.try_to_delete(node)
            for store in self.clients.blobs[-1], self.clients.objects[1]:
                with contextlib.suppress(Unavailable):
                    self.clients.create([store], [node], 0)

    # ---- incidents ----

    def shut_down(self, nodes: list[Host], is_orderly: bool) -> bool:
        """Returns whether they have stopped in order, and without a word about writes that stay on their SSDs."""
        self.has_restarted_gateways = len(nodes) == len(self.site.nodes)
        if self.has_restarted_gateways:
            if is_orderly:
                self.clients.blocks.disconnect()
                self.clients.blocks.gateway.end()
            self.clients.power_off()
        is_clean, log_sizes = is_orderly, [len(node.last_log_text()) for node in nodes]
        if is_orderly:
            for node in self.rng.sample(nodes, len(nodes)):
                node.p.terminate()
                time.sleep(self.rng.choice([0, 0.5, 5]))
            for node, size in zip(nodes, log_sizes):
                is_clean &= node.p.wait() == 0 and not re.search(r'^[WE].*journalDir', node.last_log_text()[size:], re.M)
        for node in nodes:
            node.power_off()
        return is_clean

    def assess(self, events: list[Event], is_clean: bool) -> None:
        """After a clean stop, an SSD has no writes that the arrays lack."""
        destructive = [x for x in events if x.destroys_since and not (is_clean and x.stop == 'orderly')]
        self.may_accept = len({node for x in destructive for node in x.nodes}) > 1
        self.exposed_since = min((x.destroys_since for x in destructive), default=math.inf) - CHECKPOINT_S

    def meet(self, names: list[str]) -> None:
        events = [kind(self.rng.sample(self.site.nodes, count), self.rng) for kind, count in map(EVENTS.get, names)]
        stop = next((x.stop for x in events if x.stop), None) or self.rng.choice(['crash', 'crash', 'orderly'])
        booting = [node for node in self.site.nodes if any(x.needs_boot and node in x.nodes for x in events)]
        self.note(', and '.join(f'{name} on {x.nodes}' for name, x in zip(names, events)) + f' ({stop} stop)' * bool(booting))
        if len({node for x in events if not x.is_reversible and x.stop != 'orderly' for node in x.nodes}) > 1:  # else nothing is given up
            time.sleep(max(0, self.checkpointed_at - time.monotonic()))
        for event in events:
            event.prepare()
        self.write()
        is_clean = self.shut_down(booting, stop == 'orderly')
        for event in events:
            if event.needs_boot:
                event.strike()
        self.assess(events, is_clean)
        self.causes = [x for x in events if x.is_reversible]
        for node in booting:
            node.boot()
        if not self.clients.blocks.gateway.running:
            self.clients.blocks.gateway.start()
        for event in events:
            if not event.needs_boot:
                time.sleep(BOOT_S * bool(booting))
                event.strike()
        time.sleep(NOTICE_S)
        self.work_during_fault([node for node in self.site.nodes if not any(node in x.nodes for x in events)])
        if corrected := [x for x in self.causes if isinstance(x, ClockJumpsAhead) and len(x.nodes) > 1]:
            self.undo(corrected)  # their common time server has recovered
        self.make_healthy()
        if self.causes:  # dfs works in spite of them, and must also work when they end
            self.undo(list(self.causes))
            self.make_healthy()

    def run(self, incidents: list[list[str]], link_checks: Checks | None) -> None:
        """Raises Violation.  With `link_checks` it ends with short link faults."""
        with self.site, contextlib.ExitStack() as stack:
            stack.callback(self.clients.power_off)
            for node in self.site.nodes:
                node.boot()
            self.site.up()
            self.clients.begin()
            self.write()
            self.checkpointed_at = time.monotonic() + CHECKPOINT_S
            for names in incidents:
                self.meet(names)
            if link_checks:
                check_links(link_checks, LinkNemesis(self.site, self.site.network, self.rng.random(), {'blobs': BlobClient(self.site)}))


def run_host_operator(c: Checks, dfs: str, network: Network, seed: int, layout: Layout, incidents: list[list[str]],
                      breaks_links: bool = False) -> None:
    with secured(dfs, network) if layout.security == 'keys' else contextlib.nullcontext():
        evidence = ''
        try:
            operator = HostOperator(dfs, network, ' '.join([str(seed), *layout, *incidents[0]]), layout.state == 'ssd')
            operator.run(incidents, c if breaks_links else None)
        except Violation as e:
            evidence = ': '.join(e.args)
    c.ok('the rules hold', not evidence, evidence)
