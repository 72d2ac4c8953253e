"""The consumers of the Clients guide skip no record when their handler raises."""

import os
import re
from pathlib import Path

import pytest

GUIDE = (Path(__file__).parents[2] / "docs/guides/clients.md").read_text()


class Failure(Exception):
    pass


@pytest.mark.parametrize("consumer", ["KafkaConsumer(", "Member("])
def test_a_failing_handler_skips_nothing(caudal, consumer):
    topic = f"greetings-{consumer[:-1]}"
    [code] = [block for block in re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL) if consumer in block]
    code = re.sub('"(greetings|readers|billing)"', f'"{topic}"', code)
    code = code.replace("127.0.0.1:9092", os.environ["KAFKA_BOOTSTRAP_SERVERS"]).replace("127.0.0.1:7171", os.environ["CAUDAL_BROKERS"])
    caudal("topic", "create", topic, "-p", "3")
    caudal("produce", topic, "-k", "first", stdin="".join(f"{number}\n" for number in range(1000)))
    handled = []

    def handle(value):
        if len(handled) == 2:
            raise Failure
        handled.append(value.decode())

    with pytest.raises(Failure):
        exec(code, {"handle": handle})
    rest = caudal("consume", topic, "-g", topic, "-e").splitlines()
    assert {*handled, *rest} >= {str(number) for number in range(1000)}
