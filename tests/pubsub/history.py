"""The checker of what drivers have reported. programs.py describes the events."""

from collections import Counter, defaultdict

# The messages of each ordering key are numbered from 1. Drivers nack those whose data ends with this, once each.
NACK = "!"


def data_of(key, number):
    return f"{key}:{number}{NACK if number % 50 == 3 else ''}"


class History:
    """A subscription has the guarantees in its name: "ordered", "once", both or neither."""

    def __init__(self):
        self.violations, self.failures = [], []
        # By (kind of event, driver, topic or subscription).
        self.counts = Counter()
        # A retried publish may be stored twice, so two message ids may have the same data.
        self.data, self.published = {}, set()
        # Message ids, by subscription.
        self.acked, self.confirmed = defaultdict(set), defaultdict(set)
        self.highest = Counter()
        # (driver, subscription, id) of deliveries that waited in a client, so the broker may have sent them before a confirmation.
        self.held = set()

    def add(self, line):
        driver, kind, name, *fields = line.split()
        self.counts[kind, driver, name] += 1
        match kind, fields:
            case "published", [message, data]:
                self.published.add(message)
                self._identify(message, data)
            case "ack" | "nack", [message, key, data, attribute]:
                self._identify(message, data)
                self._deliver(name, message, key, data, attribute)
                if (driver, name, message) in self.held:
                    self.held.remove((driver, name, message))
                elif "once" in name and message in self.confirmed[name]:
                    self.violations.append(f"{name}: {message} was redelivered after its confirmed acknowledgement")
                if kind == "ack":
                    self.acked[name].add(message)
            case "confirmed", [message]:
                if "once" in name and message in self.confirmed[name]:
                    self.violations.append(f"{name}: two acknowledgements of {message} were confirmed")
                self.confirmed[name].add(message)
            case "held", [message]:
                self.held.add((driver, name, message))
            case "created", []:
                pass
            case _:
                self.failures.append(line)

    def _identify(self, message, data):
        if self.data.setdefault(message, data) != data:
            self.violations.append(f"the id {message} belongs to both {self.data[message]} and {data}")

    def _deliver(self, subscription, message, key, data, attribute):
        number = int(data.partition(":")[2].removesuffix(NACK))
        if not data == attribute == data_of(key, number):
            self.violations.append(f"{subscription}: {message} was altered: key {key}, data {data}, attribute {attribute}")
        highest = self.highest[subscription, key]
        if "ordered" in subscription and number > highest + 1:
            self.violations.append(f"{subscription}: {data} was delivered before number {highest + 1}")
        self.highest[subscription, key] = max(highest, number)

    def count(self, kind, driver=None, name=None):
        return sum(n for (k, d, s), n in self.counts.items() if k == kind and driver in (None, d) and name in (None, s))

    def missing(self, subscription):
        """The data of the published messages that no subscriber has acknowledged."""
        return sorted(self.data[message] for message in self.published - self.acked[subscription])
