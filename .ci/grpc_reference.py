"""Generates docs/reference/grpc.md from the .proto files. The text above the page's marker is written by hand, and is kept.

usage: grpc_reference.py [--check]
"""

import re
import sys
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PAGE = ROOT / "docs/reference/grpc.md"
MARKER = "<!-- The rest is generated: change the .proto files, and run python3 .ci/grpc_reference.py -->\n"
# What applications use comes first. The other files follow in alphabetical order.
FIRST = ["stream", "read", "record", "queue", "topic", "produce", "fetch", "group"]

# The parser knows only the syntax that the files use, and rejects any other line.
IGNORED = re.compile(r'(syntax =|package|import|option \w+ =|reserved) .*;')
DEFINITION = re.compile(r"(service|message|enum) (\w+) \{(\})?")
METHOD = re.compile(r"rpc (\w+)\((stream )?(\w+)\) returns \((stream )?(\w+)\)(;| \{)")
IDEMPOTENCY = re.compile(r"option idempotency_level = (NO_SIDE_EFFECTS|IDEMPOTENT);")
ONEOF = re.compile(r"oneof (\w+) \{")
FIELD = re.compile(r"((?:optional |repeated )?(?:\w+|map<\w+, \w+>)) (\w+) = (\d+);")
VALUE = re.compile(r"(\w+) = (\d+);")


@dataclass
class Member:
    """A method, a field or an enum value."""

    name: str
    comment: list[str]
    signature: str = ""
    number: str = ""
    note: str = ""


@dataclass
class Definition:
    """A service, a message or an enum."""

    kind: str
    name: str
    comment: list[str]
    members: list[Member] = field(default_factory=list)


def parse(path: Path) -> list[Definition]:
    definitions: list[Definition] = []
    comment: list[str] = []
    oneof = ""
    oneof_comment: list[str] = []
    depth = 0
    for number, text in enumerate(path.read_text().splitlines(), 1):
        line = text.strip()
        if line.startswith("//"):
            comment.append(line.removeprefix("//").removeprefix(" "))
            continue

        kind = definitions[-1].kind if depth else ""
        if not depth and (found := DEFINITION.fullmatch(line)):
            definitions.append(Definition(found[1], found[2], comment))
        elif kind == "service" and (found := METHOD.fullmatch(line)):
            signature = f"Request: {found[2] or ''}{found[3]}. Response: {found[4] or ''}{found[5]}."
            definitions[-1].members.append(Member(found[1], comment, signature))
        elif kind == "message" and (found := ONEOF.fullmatch(line)):
            oneof = f"One of `{found[1]}`."
            oneof_comment = comment
        elif kind == "message" and (found := FIELD.fullmatch(line)):
            definitions[-1].members.append(Member(found[2], oneof_comment + comment, found[1], found[3], oneof))
        elif kind == "enum" and (found := VALUE.fullmatch(line)):
            definitions[-1].members.append(Member(found[1], comment, number=found[2]))
        elif comment:
            sys.exit(f"{path}:{number}: the reference would omit the comment above this line; put it directly above a definition")
        elif kind == "service" and IDEMPOTENCY.fullmatch(line):
            definitions[-1].members[-1].note = "Safe to repeat."
        elif line == "}":
            oneof = ""
            oneof_comment = []
        elif line and not IGNORED.fullmatch(line):
            sys.exit(f"{path}:{number}: {Path(__file__).name} does not know this syntax; extend it: {line}")

        depth += line.count("{") - line.count("}")
        comment = []
    return definitions


def prose(comment: list[str]) -> str:
    """A comment as Markdown, with links to the pages that it names."""
    parts = "\n".join(comment).split("`")
    for at in range(0, len(parts), 2):
        escaped = re.sub(r"<|__|(?<=\S)\*|\*(?=\S)", lambda found: "".join(f"\\{one}" for one in found[0]), parts[at])
        parts[at] = re.sub(r"docs/([\w/-]+\.md)", r"[\1](../\1)", escaped)
    return "`".join(parts)


def linked(signature: str, types: set[str]) -> str:
    text = re.sub(r"\w+", lambda word: f"[{word[0]}](#{word[0].lower()})" if word[0] in types else word[0], signature)
    return text.replace("<", "\\<")


def table(definition: Definition, types: set[str]) -> str:
    if not definition.members:
        return "No fields."

    is_enum = definition.kind == "enum"
    rows = ["| value | number | description |\n|---|---|---|" if is_enum else "| field | number | type | description |\n|---|---|---|---|"]
    for member in definition.members:
        description = " ".join(f"{member.note} {prose(member.comment)}".split()).replace("|", "\\|")
        type_cell = [] if is_enum else [linked(member.signature, types)]
        rows.append("| " + " | ".join([f"`{member.name}`", member.number, *type_cell, description]) + " |")
    return "\n".join(rows)


def paragraphs(definition: Definition, types: set[str]) -> list[str]:
    found = [f"### {definition.name}", prose(definition.comment)]
    if definition.kind != "service":
        return [*found, table(definition, types)]

    for method in definition.members:
        found += [f"#### {method.name}", f"{linked(method.signature, types)} {method.note}".strip(), prose(method.comment)]
    return found


def generate() -> str:
    paths = sorted(ROOT.glob("proto/caudal/v1/*.proto"))
    paths.sort(key=lambda path: FIRST.index(path.stem) if path.stem in FIRST else len(FIRST))
    files = {path.name: parse(path) for path in paths}
    types = {one.name for definitions in files.values() for one in definitions if one.kind != "service"}

    index = ["| service | methods |", "|---|---|"]
    body = []
    for name, definitions in files.items():
        body += [f"## {name}", f"Source: [{name}](../../proto/caudal/v1/{name})"]
        for definition in definitions:
            body += paragraphs(definition, types)
            if definition.kind == "service":
                methods = ", ".join(f"[{method.name}](#{method.name.lower()})" for method in definition.members)
                index.append(f"| [{definition.name}](#{definition.name.lower()}) | {methods} |")

    return "\n\n".join(["## Services", "\n".join(index), *filter(None, body)]) + "\n"


def main() -> None:
    if sys.argv[1:] not in ([], ["--check"]):
        sys.exit(__doc__)

    current = PAGE.read_text()
    page = current[: current.index(MARKER)] + MARKER + "\n" + generate()
    headings = [heading.lower() for heading in re.findall(r"^#+ (.*)", page, re.MULTILINE)]
    if repeated := {heading for heading in headings if headings.count(heading) > 1}:
        sys.exit(f"links would be ambiguous, because these headings occur twice: {', '.join(sorted(repeated))}")

    if not sys.argv[1:]:
        PAGE.write_text(page)
    elif page != current:
        sys.exit(f"{PAGE.relative_to(ROOT)} differs from the .proto files: run python3 .ci/grpc_reference.py")


if __name__ == "__main__":
    main()
