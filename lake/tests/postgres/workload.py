"""Random statements for one PostgreSQL table."""

import json
import uuid

# These are stored out of line, and Debezium sends a placeholder if they are unchanged.
LARGE = ["text", "varchar", "bytea", "jsonb", "hstore", "text[]", "int[]", "bigint[]", "uuid[]", "date[]"]
# For these it sends null instead, so they need REPLICA IDENTITY FULL.
LARGE_WITHOUT_PLACEHOLDER = ["float8[]", "timestamptz[]"]
SMALL = ["smallint", "int", "bigint", "numeric(10,2)", "numeric", "real", "boolean", "date", "timestamp", "uuid"]
# PostgreSQL sends no events for the existing rows, so these changes keep their values.
CHANGES = {
    "smallint": ["int", "real"],
    "int": ["bigint", "numeric(20,4)", "text", "float8"],
    "bigint": ["numeric", "text"],
    "numeric(10,2)": ["numeric(20,4)", "numeric", "float8"],
    "numeric(20,4)": ["numeric"],
    "real": ["float8"],
    "boolean": ["text"],
    "date": ["timestamp", "timestamptz"],
    "timestamp": ["timestamptz"],
    "timestamptz": ["timestamp"],
    "uuid": ["text"],
    "varchar": ["text"],
    "int[]": ["bigint[]", "text[]"],
    "uuid[]": ["text[]"],
    "date[]": ["text[]"],
}
KEY_TYPES = ["smallint", "int", "bigint", "numeric(12,2)"]


def text(rng, kind, is_large):
    """A value in PostgreSQL's input syntax."""
    if kind.endswith("[]"):
        count = (200 if kind in ("uuid[]", "text[]") else 900) if is_large else rng.randrange(3)
        return "{" + ",".join(text(rng, kind[:-2], False) for _ in range(count)) + "}"
    word, day = rng.randbytes(2500 if is_large else 8).hex(), f"{rng.randrange(1900, 2100)}-{rng.randrange(1, 13)}-{rng.randrange(1, 29)}"
    number = rng.randrange(-30_000, 30_000)
    values = {
        "smallint": number,
        "int": number * 70_001,
        "bigint": number * (2**47 + 1),
        "numeric(10,2)": number / 100,
        "numeric(20,4)": number / 10_000,
        "numeric": f"{number}.{rng.randrange(10 ** rng.choice([1, 20]))}",
        "real": number / 4,
        "float8": number / 7,
        "boolean": number > 0,
        "date": day,
        "timestamp": f"{day} 12:34:56.{abs(number)}",
        "timestamptz": f"{day} 12:34:56.{abs(number)}+02",
        "uuid": uuid.UUID(word[:16] * 2),
        "text": f"é{word}",
        "varchar": word,
        "bytea": f"\\x{word}",
        "jsonb": json.dumps({"a": [number, word]}),
        "hstore": f"a=>{word}",
    }
    return str(values[kind])


class Table:
    def __init__(self, rng, name, is_full):
        self.rng, self.name, self.is_full = rng, name, is_full
        self.kinds = SMALL + LARGE + (LARGE_WITHOUT_PLACEHOLDER if is_full else [])
        self.ids, self.counter, self.is_renamed = [], 0, False
        self.columns = {f"c{self.number()}": kind for kind in rng.sample(self.kinds, 12)}

    def number(self):
        self.counter += 1
        return self.counter

    def value(self, column):
        return "NULL" if self.rng.random() < 0.1 else f"'{text(self.rng, self.columns[column], self.rng.random() < 0.4)}'"

    def create(self):
        columns = ", ".join(f"{name} {kind}" for name, kind in self.columns.items())
        key = self.rng.choice(["id", "shop, id"])
        yield f"CREATE TABLE {self.name} (id int, shop text, {columns}, PRIMARY KEY ({key}))"
        if self.is_full:
            yield f"ALTER TABLE {self.name} REPLICA IDENTITY FULL"
        yield from (self.insert() for _ in range(30))

    def insert(self):
        self.ids.append(self.number())
        values = ", ".join(map(self.value, self.columns))
        return f"INSERT INTO {self.name} (id, shop, {', '.join(self.columns)}) VALUES ({self.ids[-1]}, 'north', {values})"

    def change_row(self):
        choice = self.rng.random()
        if choice < 0.25 or not self.ids:
            return self.insert()
        row, column = self.rng.choice(self.ids), self.rng.choice(list(self.columns))
        if choice < 0.8:
            return f"UPDATE {self.name} SET {column} = {self.value(column)} WHERE id = {row}"
        self.ids.remove(row)
        if choice < 0.85 and self.is_full:
            self.ids.append(self.number())
            return f"UPDATE {self.name} SET id = {self.ids[-1]} WHERE id = {row}"
        return f"DELETE FROM {self.name} WHERE id = {row}"

    def alter(self):
        rng, alter, new = self.rng, f"ALTER TABLE {self.name}", f"c{self.number()}"
        choice, column = rng.random(), rng.choice(list(self.columns))
        changeable = [name for name, kind in self.columns.items() if kind in CHANGES]
        if choice < 0.25:
            return f"{alter} ALTER id TYPE {rng.choice(KEY_TYPES)}"
        if choice < 0.7 and changeable:
            column = rng.choice(changeable)
            kind = self.columns[column] = rng.choice(CHANGES[self.columns[column]])
            return f"{alter} ALTER {column} DROP DEFAULT, ALTER {column} TYPE {kind} USING {column}::{kind}"
        if choice < 0.75 and len(self.columns) > 1:
            del self.columns[column]
            return f"{alter} DROP {column}"
        if choice < 0.85 and self.columns[column] in ("smallint", "int", "bigint", "text", "varchar"):
            return f"{alter} ALTER {column} SET DEFAULT '7'"
        if choice < 0.85 and (self.is_full or self.columns[column] in SMALL):
            self.columns[new] = self.columns.pop(column)
            self.is_renamed = True
            return f"{alter} RENAME {column} TO {new}"
        self.columns[new] = rng.choice(self.kinds)
        return f"{alter} ADD {new} {self.columns[new]}"

    def round(self):
        """Debezium reads types from the current catalog, so it must have caught up before the next round alters the table."""
        yield from (self.alter() for _ in range(self.rng.randrange(5)))
        if self.is_renamed:
            self.is_renamed = False
            yield f"UPDATE {self.name} SET id = id"
        yield from (self.change_row() for _ in range(self.rng.randrange(30)))
