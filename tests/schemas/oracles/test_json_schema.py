"""JSON Schema validation agrees with `jsonschema`. That has no compatibility check, so it searches for counterexamples."""

import itertools
import json
from collections.abc import Callable
from random import Random
from typing import Any

import jsonschema
import pytest

from tests.schemas.oracles.subject import SEEDS, Subject

FORMAT = "JSON"
DRAFTS = {
    4: jsonschema.Draft4Validator,
    6: jsonschema.Draft6Validator,
    7: jsonschema.Draft7Validator,
    2019: jsonschema.Draft201909Validator,
    2020: jsonschema.Draft202012Validator,
}
SCALARS = [None, True, False, -1, 0, 2, 2.0, 2.5, 3, 2**63, "", "a", "ab", "b7", "😀😀"]
TYPES = ["null", "boolean", "integer", "number", "string", "array", "object"]
PATTERNS = ["^a", "b$", r"^\w\d?$", "^(?!a).+", "(?<=a)b", "^.{2}$"]


def value(random: Random, depth: int = 2) -> Any:
    kind = random.randrange(3) if depth else 0
    if kind == 0:
        return random.choice(SCALARS)
    members = {key: value(random, depth - 1) for key in random.sample(["a", "b", "ab", "c"], random.randrange(4))}
    return members if kind == 1 else list(members.values())


def generate(random: Random, draft: int, depth: int) -> dict[str, Any]:
    def inner() -> Any:
        return random.choice([True, False]) if draft > 4 and random.random() < 0.2 else generate(random, draft, depth - 1)

    def part() -> Any:
        return {"$ref": "#"} if random.random() < 0.1 else inner()

    pick, count = random.choice, random.randrange(3)
    # Each with the first draft that has it.
    assertions: list[tuple[int, Callable[[], dict[str, Any]]]] = [
        (4, lambda: {"type": pick([pick(TYPES), random.sample(TYPES, 4)])}),
        (4, lambda: {"enum": [value(random, 1), "ab", 2]}),
        (4, lambda: {pick(["minimum", "maximum", "multipleOf"]): pick([0.5, 2])}),
        (4, lambda: {"minimum": 0, "exclusiveMinimum": True if draft == 4 else 2}),
        (4, lambda: {pick(["min", "max"]) + pick(["Length", "Items", "Properties"]): count}),
        (4, lambda: {"pattern": pick(PATTERNS), "uniqueItems": pick([True, False])}),
        (4, lambda: {"required": [pick("abc")]}),
        (4, lambda: {"dependencies" if draft < 2019 else "dependentRequired": {"a": ["b"]}}),
        (6, lambda: {"const": value(random, 1)}),
    ]
    applicators: list[tuple[int, Callable[[], dict[str, Any]]]] = [
        (4, lambda: {"properties": {"a": part(), pick("bc"): part()}}),
        (4, lambda: {"patternProperties": {pick(PATTERNS): part()}}),
        (4, lambda: {"additionalProperties": pick([False, part()])}),
        (4, lambda: {"items": generate(random, draft, depth - 1)}),
        (4, lambda: dict(zip(["items", "additionalItems"] if draft < 2020 else ["prefixItems", "items"], [[part()], part()]))),
        (4, lambda: {pick(["allOf", "anyOf", "oneOf"]): [inner(), inner()]}),
        (4, lambda: {"not": inner()}),
        (4, lambda: {"$ref": "#/definitions/shared"}),
        (4, lambda: {"dependencies" if draft < 2019 else "dependentSchemas": {"a": inner()}}),
        (6, lambda: {pick(["contains", "propertyNames"]): part()}),
        (7, lambda: {"if": inner(), pick(["then", "else"]): inner()}),
        (2019, lambda: {"contains": part(), pick(["minContains", "maxContains"]): count}),
        (2020, lambda: {pick(["unevaluatedItems", "unevaluatedProperties"]): pick([False, part()]), "anyOf": [inner(), inner()]}),
    ]
    options = [keywords for since, keywords in assertions + applicators * depth if since <= draft]
    return {key: item for _ in range(random.randint(1, 1 + depth)) for key, item in pick(options)().items()}


@pytest.mark.parametrize("draft", DRAFTS)
def test_validation(subject: Subject, draft: int) -> None:
    for seed in SEEDS:
        random = Random(f"{draft} {seed}")
        schema = generate(random, draft, 2)
        schema |= {"$schema": DRAFTS[draft].META_SCHEMA["$schema"], "definitions": {"shared": generate(random, draft, 0)}}
        oracle, values = DRAFTS[draft](schema), [value(random) for _ in range(20)]
        subject.expect_validity(json.dumps(schema), {json.dumps(it).encode(): oracle.is_valid(it) for it in values})
    subject.assert_agreement()


def test_a_change_is_compatible_unless_a_value_tells_the_versions_apart(subject: Subject) -> None:
    """The values include a counterexample for every pair of these schemas that has one."""
    fields = [
        {},
        {"type": "integer"},
        {"type": "number"},
        {"type": "number", "minimum": 0},
        {"enum": [2, "a"]},
        {"type": ["string", "null"]},
        {"anyOf": [{"type": "integer"}, {"type": "string", "maxLength": 1}]},
    ]
    members = [[[]] + [[(key, it)] for it in (None, True, -1, 2, 3, 2.5, "a", "b", "ab")] for key in "ab"] + [[[], [("c", 2)], [("c", "a")]]]
    values = [dict(itertools.chain(*parts)) for parts in itertools.product(*members)]

    def version(random: Random) -> dict[str, Any]:
        properties = {key: random.choice(fields) for key in random.choice(["a", "ab"])}
        return {"properties": properties, "required": random.choice([[], ["a"]]), "additionalProperties": random.choice([True, False, fields[1]])}

    for seed in SEEDS:
        random = Random(seed)
        old = version(random)
        new = old | dict(random.sample(list(version(random).items()), 2))
        accepted = [(json.dumps(it), {at for at, valid in enumerate(map(DRAFTS[2020](it).is_valid, values)) if valid}) for it in (old, new)]
        for (reader, readable), (writer, written) in itertools.permutations(accepted):
            subject.expect_compatibility(reader, writer, written <= readable)
    subject.assert_agreement()
