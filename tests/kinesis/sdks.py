"""One interface to four clients: `call(OPERATION, **REQUEST)` returns the response, or raises `Failed`.

Data is text, and times are seconds. SubscribeToShard returns its first event that has records.

The drivers for Java and Node.js read lines of `[OPERATION, REQUEST]` in JSON, and write the response or `{"Failed": [STATUS, TYPE, MESSAGE]}`.
"""

import base64
import configparser
import json
import os
import re
import select
import subprocess
import sys
import threading
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

import boto3
from botocore import exceptions, xform_name
from botocore.config import Config

from tests.testbed import PATIENCE
from tests.pubsub.servers import java_trust


class Failed(Exception):
    """The status is 0 if there was no response."""

    def __init__(self, status, kind, message):
        super().__init__(f"{kind} ({status}): {message}")
        self.retriable = status == 0 or status >= 500


@dataclass(frozen=True)
class Account:
    """A broker's address, with made-up credentials, or with a file from `caudal user key` and a CA."""

    address: str
    key: str = "dummy"
    secret: str = "dummy"
    file: Path | None = None
    ca: Path | None = None

    @staticmethod
    def anonymous(brokers):
        return Account(brokers.brokers[0].ready["kinesis"])

    @staticmethod
    def create(brokers, name):
        file, ca, profiles = Path(name).absolute(), Path("ca.pem").absolute(), configparser.ConfigParser()
        ca.write_bytes(brokers.must("security", "authority", "--pem"))
        brokers.must("user", "key", "billing", "--for", "kinesis", "--file", name)
        profiles.read(file)
        key, secret = profiles["default"].values()
        return replace(Account.anonymous(brokers), key=key, secret=secret, file=file, ca=ca)

    @property
    def endpoint(self):
        return f"{'https' if self.ca else 'http'}://{self.address}"

    @property
    def environment(self):
        if not self.file:
            return {"AWS_ACCESS_KEY_ID": self.key, "AWS_SECRET_ACCESS_KEY": self.secret}
        return {"AWS_SHARED_CREDENTIALS_FILE": str(self.file), "AWS_CA_BUNDLE": str(self.ca), "NODE_EXTRA_CA_CERTS": str(self.ca)}


class Boto3:
    def __init__(self, account, service="kinesis"):
        credentials = dict(aws_access_key_id=account.key, aws_secret_access_key=account.secret)
        config = Config(retries={"total_max_attempts": 1})
        self.client = boto3.client(service, endpoint_url=account.endpoint, verify=account.ca and str(account.ca), config=config, **credentials)

    def __call__(self, operation, **request):
        try:
            response = getattr(self.client, xform_name(operation))(**request)
            if operation == "SubscribeToShard":
                with closing(response["EventStream"]) as events:
                    response = next(body for event in events for body in event.values() if body["Records"])
        except exceptions.ClientError as error:
            status = error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)
            raise Failed(status, error.response["Error"]["Code"], error) from None
        except (exceptions.ConnectionError, exceptions.HTTPClientError) as error:
            raise Failed(0, "", error) from None
        return json.loads(json.dumps(response, default=lambda value: value.decode() if isinstance(value, bytes) else value.timestamp()))


class Cli:
    def __init__(self, account):
        self.command = [sys.executable, "-m", "awscli", "--endpoint-url", account.endpoint, "kinesis"]
        self.environment = os.environ | account.environment

    def __call__(self, operation, **request):
        command = [*self.command, xform_name(operation, "-"), "--cli-input-json", json.dumps(request)]
        done = subprocess.run(command, env=self.environment, capture_output=True, text=True, timeout=PATIENCE)
        if done.returncode != 0:
            rejected = re.search(r"An error occurred \((?!Internal)(\w+)\)", done.stderr)
            raise Failed(400, rejected[1], done.stderr) if rejected else Failed(0, "", done.stderr)
        response = json.loads(done.stdout or "{}")
        if operation == "GetRecords":
            for record in response["Records"]:
                record["Data"] = base64.b64decode(record["Data"]).decode()
        return response


class Driver:
    def __init__(self, process):
        self.process, self.lock = process, threading.Lock()

    def __call__(self, operation, **request):
        with self.lock:
            print(json.dumps([operation, request]), file=self.process.stdin, flush=True)
            assert select.select([self.process.stdout], [], [], PATIENCE)[0], f"{operation} timed out"
            response = json.loads(self.process.stdout.readline())
        if "Failed" in response:
            raise Failed(*response["Failed"])
        return response


def java(jars, *arguments):
    return ["java", "-cp", f"{os.environ['KINESIS_CLASSES']}:{os.environ['KINESIS_JARS']}/kinesis-{jars}/*", *arguments]


def connect(sdk, account, spawn):
    match sdk:
        case "java":
            trust = java_trust(account.ca) if account.ca else {}
            return Driver(spawn(java("kcl", "SdkDriver", account.endpoint), account.environment | trust))
        case "node":
            return Driver(spawn(["node", Path(__file__).with_name("driver.js"), account.endpoint], account.environment))
    return {"boto3": Boto3, "cli": Cli}[sdk](account)
