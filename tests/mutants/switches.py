"""Compiles many bugs into one build. Each function with a bug gets a second body, which an environment variable selects.

This relies on rustfmt's layout to find a function's body.
"""

import re
from collections import defaultdict

# Not CAUDAL_…: the tests of the CLI remove all such variables.
VARIABLE = "PLANTED_BUG"
FUNCTION = re.compile(r"^(?P<indent> *)(?:pub(?:\([^)]*\))? )?(?:async )?fn [^;{]*\{\n(?P<body>(?:.*\n)*?)(?P=indent)\}$", re.MULTILINE)


def changes(bug):
    return [change for change in (bug, bug.get("also")) if change]


def planted(text, bug):
    for change in changes(bug):
        text = text.replace(change["from"], change["to"])
    return text


def body_of(text, bug):
    """The span of the body that contains all of the bug, or None. Two bodies would give two types to an `impl Trait` result."""
    for function in FUNCTION.finditer(text):
        if all(change["from"] in function["body"] for change in changes(bug)):
            result = text[function.start() : function.start("body")].partition("->")[2]
            return None if "impl " in result else function.span("body")
    return None


def branch(key, body):
    is_on = f'std::sync::LazyLock::new(|| std::env::var("{VARIABLE}").is_ok_and(|key| key == "{key}"))'
    return f"#[allow(warnings)]\nif ({{ static IS_ON: std::sync::LazyLock<bool> = {is_on}; *IS_ON }}) {{\nreturn {{\n{body}}};\n}}\n"


def with_switches(text, bugs):
    """`bugs` maps values of the variable to bugs that have a `body_of` in the text."""
    branches = defaultdict(str)
    for key, bug in bugs.items():
        start, end = body_of(text, bug)
        branches[start] += branch(key, planted(text[start:end], bug))
    for start in sorted(branches, reverse=True):
        text = text[:start] + branches[start] + text[start:]
    return text
