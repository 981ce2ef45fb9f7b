"""What the simulated operators share: they run `dfs status`, and follow its advice until it is healthy."""
import abc
import time
from typing import NoReturn

from kit.backup.site import GatewayCluster, advice_in

ADVICE_ROUNDS, ADVICE_PAUSE_S = 30, 5


class Violation(Exception):
    """Its arguments are the situation and the evidence."""


class AdvisedOperator(abc.ABC):
    site: GatewayCluster
    situation = 'a new cluster'
    has_restarted_gateways = True  # all of them, since the masters have lost their state

    @abc.abstractmethod
    def note_losses(self, words: list[str], status: int, output: str) -> None:
        """Takes note of what a command has given up."""

    @abc.abstractmethod
    def verify(self) -> None:
        """The status is healthy."""

    def note(self, situation: str) -> None:
        self.situation = situation
        print(f'# {situation}', flush=True)

    def fail(self, evidence: str) -> NoReturn:
        raise Violation(self.situation, evidence)

    def follow(self, words: list[str]) -> str:
        """Runs a suggested command, and returns its output."""
        words = words[2:] if words[0] == '-config_dir' else words  # the environment has that directory
        print('#   dfs', *words, flush=True)
        if words[:2] == ['journal', 'rebuild'] and self.has_restarted_gateways:
            words = [*words, '-now']
        status, output = self.site.run(*words)
        self.note_losses(words, status, output)
        if status != 0 and 'root' in output and 'add -force' in output and '-force' not in words:
            return self.follow([*words, '-force'])
        return output

    def respond_to(self, status_text: str) -> None:
        for words in advice_in(status_text):
            self.follow(words)

    def make_healthy(self) -> None:
        for _ in range(ADVICE_ROUNDS):
            time.sleep(ADVICE_PAUSE_S)
            status, output = self.site.run('status')
            if status == 0 or self.site.lacks_only_replicas():
                break
            self.respond_to(output)
        else:
            self.fail(f'the advice does not lead to a healthy status: {output}')
        self.verify()
