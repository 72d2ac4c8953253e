"""The checker of what a consumer receives. Round N of the load writes `KEY:N` for every key."""

KEYS = [f"key{number}" for number in range(20)]


def round_of(number):
    return [{"PartitionKey": key, "Data": f"{key}:{number}"} for key in KEYS]


class Ledger:
    """Duplicates are allowed: a retried put may be stored twice, and a consumer may resume from a checkpoint."""

    def __init__(self):
        self.highest, self.violations, self.count = dict.fromkeys(KEYS, 0), [], 0

    def add(self, key, data):
        self.count += 1
        prefix, _, number = data.partition(":")
        if key not in KEYS or prefix != key or not number.isdigit():
            self.violations.append(f"{data!r} with the key {key!r} was never written")
        elif int(number) > self.highest[key] + 1:
            self.violations.append(f"{data} was received before number {self.highest[key] + 1}")
        else:
            self.highest[key] = max(self.highest[key], int(number))

    def rounds(self):
        """How many have been received completely."""
        assert not self.violations, self.violations[:10]
        return min(self.highest.values())
