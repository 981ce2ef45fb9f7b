"""The operator reads `dfs status`, runs its commands as they are printed, and takes a physical step only when the advice names it.

The rules:
- The status shows exactly one cause, which names the fault.  Its first line begins with that cause.
- A problem says what it means for clients.
- No advised command is rejected, whether or not the operator needs it.
- The advice ends the finding.  Then all data reads back, and every node accepts writes."""
import contextlib
import os
import random
import re
import time

from kit.advice import Violation
from kit.backup.site import advice_in
from kit.checks import Checks
from kit.hosts.clients import Clients, Unavailable
from kit.network import make_network
from kit.process import Process
from kit.security.deployment import keyed, secured
from kit.symptoms.faults import FAULTS, Fault
from kit.symptoms.site import Layout, Site
from kit.system import run, temp_dir

NOTICE_S = 30  # from a fault until the operator first looks at the status
LOOKS, ROUNDS, PAUSE_S = 2, 12, 10
CLIENT_PATIENCE_S = 60
HAVE_DRY_RUNS = ['disk', 'replace'], ['disk', 'drain'], ['volume', 'drain'], ['volume', 'accept']


def show(text: str) -> None:
    if os.environ.get('SHOW'):
        print(f'#   at {time.monotonic():.0f} s:', *text.splitlines(), sep='\n#     ', flush=True)


def without_config_dir(words: list[str]) -> list[str]:
    return words[2:] if words[0] == '-config_dir' else words


class Operator:
    def __init__(self, site: Site, clients: Clients, fault: Fault):
        self.site, self.clients, self.fault = site, clients, fault

    def look(self) -> tuple[int, str, list[str]]:
        """Returns the exit status, the text, and the causes in it.  A note counts only if it names the fault."""
        status, text = self.site.run('status')
        text = re.sub(r'(?m)^W\d{4} .*\n', '', text)  # its log, on standard error
        show(text)
        heads = [re.split(r'\n  Consequences', x)[0] for x in text.split('\n\n')]
        return status, text, [x for x in heads if x.startswith(('AT RISK', 'UNREADABLE')) or
                              (x.startswith('Note') and self.fault.exit_statuses == (0,) and any(name in x for name in self.fault.names))]

    def diagnose(self) -> None:
        status, text, causes = self.look()
        if len(causes) != 1 or not all(name in causes[0] for name in self.fault.names) or status not in self.fault.exit_statuses:
            raise Violation(f'the status, which exits with {status}, must show one cause with {self.fault.names}', text)
        if not text.startswith(causes[0].splitlines()[1].strip().partition('. ')[0]):
            raise Violation('the first line does not begin with the cause', text)
        if status != 0 and 'For clients: ' not in causes[0]:
            raise Violation('the cause does not say what it means for clients', text)
        for words in advice_in(text):
            if without_config_dir(words)[:2] in HAVE_DRY_RUNS and (result := run([self.site.dfs, *words, '-dryRun']))[0] != 0:
                raise Violation(f'dfs {" ".join(words)} is advised and rejected: {result[1]}', text)

    def take_steps(self, advice: str) -> None:
        for pattern in [pattern for pattern in self.fault.steps if re.search(pattern, advice)][:1]:
            show(f'STEP {pattern}')
            self.fault.steps.pop(pattern)()

    def follow(self, words: list[str]) -> None:
        """A command may ask for a step, and wait for it."""
        command = Process([self.site.dfs, *words], temp_dir(), 'command')
        self.site.wait(f'dfs {words}', lambda: self.take_steps(command.log_text()) or command.p.poll() is not None, explain=command.log_text)
        show(f'dfs {" ".join(words)}\n{command.log_text()}')
        if command.p.returncode != 0:
            raise Violation(f'dfs {" ".join(words)} is advised and fails', command.log_text())

    def repair(self) -> None:
        for _ in range(ROUNDS):
            status, text, causes = self.look()
            if status == 0 and not causes:
                return
            for advice in [cause.partition('To do: ')[2] for cause in causes[:1]]:
                self.take_steps(advice)
                for words in advice_in(advice):
                    if re.search(self.fault.commands, ' '.join(words)):
                        self.follow(words)
            time.sleep(PAUSE_S)
        raise Violation('the advice does not end the finding', text)

    def verify(self) -> None:
        if wrong := self.clients.wrong_names(CLIENT_PATIENCE_S):
            raise Violation('the status is healthy, but data is lost', str(wrong))
        self.clients.create(self.clients.stores, self.site.nodes, CLIENT_PATIENCE_S)

    def keep_writing(self) -> None:
        """With a single replica, the restore of the backup would lose these writes."""
        for store in [] if self.site.backup else [self.clients.blobs[0], self.clients.objects[0]]:
            with contextlib.suppress(Unavailable):
                self.clients.create([store], self.site.nodes, 0)

    def meet_fault(self) -> None:
        self.fault.strike()
        time.sleep(NOTICE_S - PAUSE_S)
        for _ in range(LOOKS):
            self.keep_writing()
            time.sleep(PAUSE_S)
            self.diagnose()
        self.repair()
        self.verify()


def run_operator(c: Checks, dfs: str, seed: int, fault_name: str, layout: Layout) -> None:
    rng, kind, evidence = random.Random(f'{seed} {fault_name} {tuple(layout)}'), FAULTS[fault_name], ''
    secure = secured if kind.needs_tls else keyed
    with make_network() as network, secure(dfs, network), Site(dfs, network, layout, kind.disk_mb) as site:
        clients = Clients(site, rng)
        site.cleanup.callback(clients.power_off)
        site.up()
        clients.begin()
        clients.create(clients.stores, site.nodes, CLIENT_PATIENCE_S)
        if layout.replicas == 1:
            site.back_up()
        site.wait('a healthy status', site.is_healthy, explain=lambda: site.run('status')[1])
        try:
            Operator(site, clients, kind(site, clients, rng)).meet_fault()
        except (Violation, Unavailable) as e:
            evidence = ':\n'.join(e.args)
    c.ok('the rules hold', not evidence, evidence)
