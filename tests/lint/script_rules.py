"""Rules for the test scripts that ruff does not have."""
import ast

LOG_READERS = {'log_text', 'last_log_text', 'says'}


def callee(node):
    return isinstance(node, ast.Call) and (getattr(node.func, 'attr', None) or getattr(node.func, 'id', None))


def log_waits(text):
    """The lines that wait for a log.  A check or an assertion that a message is logged is not such a wait."""
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Expr) and callee(node.value) == 'says' and isinstance(node.value.func, ast.Attribute):
            yield node.lineno
        elif callee(node) in ('wait', 'wait_for') or isinstance(node, ast.While) or (
                isinstance(node, ast.Expr) and callee(node.value) == 'eventually'):
            if any(callee(x) in LOG_READERS for x in ast.walk(getattr(node, 'test', node))):
                yield node.lineno


def unused_functions(text):
    """The top-level functions that the script never names, such as a case that is missing from its list."""
    tree = ast.parse(text)
    named = {node.id for node in ast.walk(tree) if isinstance(node, ast.Name)}
    return [f for f in tree.body if isinstance(f, ast.FunctionDef) and f.name not in named and not f.decorator_list]
