"""Finds dead relative links in Markdown files."""
import collections
import pathlib
import re

FENCED = re.compile(r'^ *```.*?^ *```', re.M | re.S)
CODE = re.compile(r'`[^`\n]*`')
LINK = re.compile(r'\]\(([^)\s]+)[^)]*\)|^\[[^]]+\]: +(\S+)', re.M)


def prose(path):
    """The text of a page with its code blocks blanked, so that line numbers stay."""
    return FENCED.sub(lambda m: '\n' * m[0].count('\n'), path.read_text())


def anchors(path):
    """The anchors that GitHub gives to the headings of a page."""
    names = collections.Counter(re.sub(r'[^\w -]', '', title.lower()).replace(' ', '-')
                                for title in re.findall(r'^#+ +(.*?) *$', prose(path), re.M))
    return {f'{name}-{i}' if i else name for name, count in names.items() for i in range(count)}


def dead(top, pages):
    """Yields a line for each link in the pages, given relative to top, whose file or heading does not exist below top."""
    top = pathlib.Path(top).resolve()
    for page in pages:
        text = CODE.sub('', prose(top / page))
        for m in LINK.finditer(text):
            link = m[1] or m[2]
            if re.match(r'[a-z]+:', link):
                continue
            name, _, anchor = link.partition('#')
            target = ((top / page).parent / name).resolve() if name else top / page
            where = f'{page}:{text.count(chr(10), 0, m.start()) + 1}: {link}'
            if not target.exists() or not target.is_relative_to(top):
                yield f'{where}: no such file'
            elif anchor and target.suffix == '.md' and anchor not in anchors(target):
                yield f'{where}: no such heading'
