"""Reduces what dfs prints or responds to *facts*: short texts on which a program may rely, and to which a later release may only add.

Numbers, times, ids and addresses differ between two runs, so only their places are kept.  Sentences are not facts."""
import collections
import json
import os
import re

from kit.client import ask
from kit.s3.differential import Comparison, comparable
from kit.system import run

TYPES = {dict: 'object', list: 'array', str: 'string', int: 'number', float: 'number', bool: 'boolean', type(None): 'null'}
WORD = re.compile(r'[a-z_-]+')  # a value that programs compare, such as the kind of a finding
HEADING = re.compile(r'[A-Z][A-Z/%_-]*( +[A-Z][A-Z/%_-]*)+')
VARYING_IN_S3 = re.compile(r'http://[^/]*|(?<=dfs S3 )\S+|(?i:(?<=version-id: )|(?<=VersionId: ))[0-9a-f]+')


def masked(text: str) -> str:
    return re.sub(r'\S*[\d/]\S*', 'N', text)


def json_facts(value: object, path: str = '') -> set[str]:
    """The type of every member, which texts are not empty, and the values that are booleans or single words.  The elements of an array are
    merged, unless they differ in their Kind."""
    facts = {f'{path} is {TYPES[type(value)]}'}
    if isinstance(value, dict):
        facts.update(*(json_facts(x, f'{path}.{name if name.isidentifier() else masked(name)}') for name, x in value.items()))
    elif isinstance(value, list):
        facts.update(*(json_facts(x, f'{path}[{x.get("Kind", "") if isinstance(x, dict) else ""}]') for x in value))
    elif isinstance(value, bool) or (isinstance(value, str) and WORD.fullmatch(value)):
        facts.add(f'{path} = {value}')
    if isinstance(value, str) and value:
        facts.add(f'{path} is not empty')
    return facts


def metric_facts(text: str) -> set[str]:
    """The type of every family, and the labels of every series.  A further label would change the result of a query."""
    facts = set(re.findall(r'^# (TYPE .*)', text, re.M))
    for name, labels in re.findall(r'^(\w+)(\{.*\})? \S+$', text, re.M):
        pairs = re.findall(r'(\w+)="((?:[^"\\]|\\.)*)"', labels)
        facts.add(' '.join([name, *sorted(f'{label}={masked(value)}' for label, value in pairs)]))
    return facts


def text_facts(text: str) -> set[str]:
    """The JSON documents that begin a line, the position of each column of a table, and the labels of a report."""
    facts, decoder = set(), json.JSONDecoder()
    for start in re.finditer(r'^(\{|\[(?![a-z]))', text, re.M):
        facts |= json_facts(decoder.raw_decode(text, start.start())[0])
    for line in text.splitlines():
        if HEADING.fullmatch(line.strip()):
            facts.update(f'column {number} is {name}' for number, name in enumerate(line.split(), 1))
        elif label := re.match(r'([A-Z][A-Za-z ]+): +\d', line):
            facts.add(f'label {label[1]}')
    return facts


def usage_facts(text: str) -> set[str]:
    """The options of one command, with their defaults, choices and ranges."""
    facts = set()
    for name, operand, description in re.findall(r'^  (-\S+) ?(.*)\n +(.*)', text, re.M):
        facts.add(f'{name} takes {"a" if operand else "no"} value')
        facts.update(f'{name} may be {choice}' for choice in operand.split('|') if '|' in operand)
        facts.update(f'{name} {x}' for x in re.findall(r'(?<=\()default [^)]*|\[\S+\.\.\S+\]$', description))
    return facts


class Record:
    """`facts` has a set for each command or request.  SHOW=1 prints what they were taken from."""

    def __init__(self) -> None:
        self.facts, self.phase = collections.defaultdict(set), ''

    def add(self, source: str, facts: set[str], text: str) -> None:
        source = self.phase + source
        self.facts[source] |= facts
        if os.environ.get('SHOW'):
            print(f'==== {source}\n{text}', flush=True)

    def command(self, source: str, argv: list[str], read=text_facts, **how) -> None:
        status, output = run(argv, **how)
        self.add(source, {f'exits with {status}', *read(output)}, output)

    def route(self, daemon: str, address: str, path: str) -> None:
        status, headers, body = ask(address, path)
        kind, text = headers.get('content-type', '').partition(';')[0], body.decode()
        facts = {f'status {status}', f'type {kind}', *(f'header {name}' for name in headers if name.startswith('x-'))}
        if path == '/metrics':
            facts |= metric_facts(text)
        elif kind == 'application/json':
            facts |= json_facts(json.loads(text))
        self.add(f'{daemon} {path}', facts, text)

    def s3_response(self, source: str, response, bucket: str) -> None:
        """Keeps the values too, apart from dates, ids, the server's address and version, and the sentence of an error."""
        pairs = comparable(response, bucket)
        facts = {VARYING_IN_S3.sub('', f'{name}: {value}') for name, value in pairs if name != 'Error/Message'}
        self.add(source, facts, '\n'.join(f'{name}: {value}' for name, value in pairs))

    def lost_in(self, later: Record) -> list[str]:
        return sorted(f'{source}: {fact}' for source, facts in self.facts.items() for fact in facts - later.facts[source])


class RandomRequests(Comparison):
    """Records the responses to the random requests of a comparison, for an ordinary bucket and one that serves files.  The seed and the
    responses decide the requests, so two programs that respond alike get the same ones."""
    WEIGHTS = {step: weight for step, weight in Comparison.WEIGHTS.items() if step is not Comparison.put_conflicting}

    def __init__(self, s3, ordinary: str, of_files: str, record: Record, seed: int) -> None:
        super().__init__(s3, ordinary, of_files, seed)
        self.record = record

    def compare(self, what, send):
        responses = [send(bucket) for bucket in self.buckets]
        self.history.append(what)
        for bucket, response in zip(self.buckets, responses):
            self.record.s3_response(f'request {len(self.history)} to {bucket}, {what}', response, bucket)
        return responses
