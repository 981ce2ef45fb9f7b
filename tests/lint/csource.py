"""Just enough reading of C for the lint: text without comments and strings, functions with their length, prototypes."""
import functools
import re

IDENT = re.compile(r'[A-Za-z_]\w*')
COMMENT_OR_LITERAL = re.compile(r'''//[^\n]*|/\*.*?\*/|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*[']''', re.S)
CALL = re.compile(r'(?<![\w.>])(\w+)\s*\(')
# Words before a parenthesis that name no function.
NOT_A_NAME = {'if', 'for', 'while', 'switch', 'return', 'sizeof', '__attribute__', '_Atomic', 'static_assert', 'alignas',
              'alignof', 'defined', 'typeof', '__typeof__'}


@functools.cache
def strip(text, strings=True):
    """The same text with comments (and the insides of strings) blanked; lines and columns stay where they are."""
    def blanked(match):
        token = match[0]
        if token[0] == '/':
            return '\n'.join(' ' * len(line) for line in token.split('\n'))
        return token[0] + ' ' * (len(token) - 2) + token[0] if strings else token
    return COMMENT_OR_LITERAL.sub(blanked, text)


def without_preprocessor(code):
    """Blanks directives and their continued lines."""
    lines, inside = code.split('\n'), False
    for i, line in enumerate(lines):
        inside = inside or line.lstrip().startswith('#')
        goes_on = line.endswith('\\')
        if inside:
            lines[i] = ''
        inside = inside and goes_on
    return '\n'.join(lines)


def _name(statement):
    """The declared name: the identifier in front of the first parenthesis that can be a parameter list."""
    statement = re.sub(r'__attribute__\s*\(\(.*?\)\)', ' ', statement, flags=re.S)
    for m in re.finditer(r'([A-Za-z_]\w*)\s*\(', statement):
        if m.group(1) not in NOT_A_NAME:
            return m.group(1)
    return None


class Item:
    """A function definition or a prototype."""

    def __init__(self, name, statement, line, end_line, body):
        self.name, self.statement, self.line, self.end_line, self.body = name, statement, line, end_line, body

    @property
    def lines(self):
        return self.end_line - self.line + 1

    @property
    def static(self):
        return re.match(r'(?:\w+\s+)*?static\b', self.statement) is not None


def items(text):
    """Functions and prototypes at file scope, in order."""
    code = without_preprocessor(strip(text))
    out, depth, start, opened = [], 0, 0, None
    for match in re.finditer('[{};]', code):
        i, c = match.start(), match[0]
        if c == '{':
            if depth == 0:
                head = code[start:i].strip()
                opened = head if '(' in head and '=' not in head and head.rstrip().endswith(')') else None
            depth += 1
        elif c == '}':
            depth -= 1
            if depth == 0 and opened is not None:
                out.append(_item(code, start, i, opened, True))
                start, opened = i + 1, None
        elif c == ';' and depth == 0:
            head = code[start:i].strip()
            if '(' in head and '{' not in head and '=' not in head and not head.startswith('typedef') and \
                    not head.startswith('static_assert'):
                out.append(_item(code, start, i, head, False))
            start = i + 1
    return [x for x in out if x.name and not x.name.isupper()]


def _item(code, start, end, statement, body):
    while code[start].isspace():
        start += 1
    return Item(_name(statement), statement, code.count('\n', 0, start) + 1, code.count('\n', 0, end) + 1, body)


@functools.cache
def _all_calls(text):
    return [(m.start(), m[1]) for m in CALL.finditer(strip(text))]


def calls(text, names):
    """(line, name) of each call, by name, of a function in `names`; members (x->open(), x.open()) are other functions."""
    is_wanted = re.compile('|'.join(names)).fullmatch
    return [(text.count('\n', 0, offset) + 1, name) for offset, name in _all_calls(text) if is_wanted(name)]


def mixed_initializers(text):
    """The line of each list in braces that has both `.field = value` and a value without a name.  Macros are not expanded."""
    code = without_preprocessor(strip(text))
    lines = []
    brackets = []  # for each open one: its offset, and the first characters of its elements
    for m in re.finditer(r'([({\[,])(?=\s*(\.\d|\S))|[)}\]]', code):
        if m[1] == ',':
            if brackets:
                brackets[-1][1].add(m[2])
        elif m[1]:
            brackets.append((m.start(), {m[2]}))
        elif brackets:
            start, firsts = brackets.pop()
            if m[0] == '}' and '.' in firsts and firsts - {'.', '}'}:
                lines.append(code.count('\n', 0, start) + 1)
    return lines
