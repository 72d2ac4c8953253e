"""`caudal migrate acls` copies the ACLs of a secured Apache Kafka. Then every client is allowed and denied exactly what it was before.

With the argument `rules`, Kafka has `ssl.principal.mapping.rules`. With `subjects`, its principals are the certificates' subjects.
"""

import json
import os
from contextlib import closing

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, KafkaError, KafkaException, Producer, TopicCollection, TopicPartition, admin

from tests.testbed import PATIENCE, in_folder
from tests.engines import certificates
from tests.engines.apache import USER, Apache
from tests.engines.checks import check, wait_until
from tests.engines.programs import output

PASSWORD = "another-test-password"
TOPICS, GROUPS = ("orders-eu", "orders-secret", "invoices", "public"), ("billing", "reports")
# Principal, permission, operation, type of resource, name (a prefix if it ends with a dash), and host.
ACLS = [
    "User:ann ALLOW READ TOPIC orders- *",
    "User:ann DENY READ TOPIC orders-secret *",
    "User:ann ALLOW READ GROUP billing *",
    "User:ann ALLOW WRITE TOPIC invoices 127.0.0.1",
    "User:ann ALLOW WRITE TOPIC public 192.0.2.1",
    "User:ann ALLOW WRITE TRANSACTIONAL_ID ann- *",
    "User:bob ALLOW ALL TOPIC * *",
    "User:bob DENY WRITE TOPIC orders- 127.0.0.1",
    "User:bob ALLOW DESCRIBE GROUP * *",
    "User:bob ALLOW DESCRIBE BROKER kafka-cluster *",
    "User:* ALLOW READ TOPIC public *",
    "User:* DENY ALL TOPIC invoices 192.0.2.1",
    "Group:ops ALLOW ALL TOPIC * *",
]
GROUP_DENIAL = "Group:interns DENY READ TOPIC * *"
DENIED = {getattr(KafkaError, f"{name}_AUTHORIZATION_FAILED") for name in ("TOPIC", "GROUP", "CLUSTER", "TRANSACTIONAL_ID")}


def binding(line, kind=admin.AclBinding):
    principal, permission, operation, resource, name, host = line.split()
    pattern = admin.ResourcePatternType.PREFIXED if name.endswith("-") else admin.ResourcePatternType.LITERAL
    return kind(admin.ResourceType[resource], name, pattern, principal, host, admin.AclOperation[operation], admin.AclPermissionType[permission])


def results(futures):
    return [future.result(PATIENCE) for future in futures.values()]


def is_allowed(action, *arguments):
    try:
        action(*arguments)
    except KafkaException as error:
        if error.args[0].code() not in DENIED:
            raise
        return False
    return True


def permissions(settings):
    """What a client can do."""
    settings = settings | {"log_level": 0}
    client = admin.AdminClient(settings)

    def write(topic):
        errors = []
        producer = Producer(settings)
        producer.produce(topic, "x", partition=0, on_delivery=lambda error, _: errors.append(error))
        producer.flush(PATIENCE)
        if errors[0]:
            raise KafkaException(errors[0])

    def read(topic):
        # A consumer waits for a topic that it may not describe.
        results(client.describe_topics(TopicCollection([topic])))
        with closing(Consumer(settings | {"group.id": "billing", "enable.auto.commit": False, "error_cb": lambda _: None})) as consumer:
            consumer.assign([TopicPartition(topic, 0, 0)])
            # A consumer that may not describe its group is told so, and fetches all the same.
            while (error := consumer.poll(PATIENCE).error()) and error.code() == KafkaError.GROUP_AUTHORIZATION_FAILED:
                pass
            if error:
                raise KafkaException(error)

    def describe_configs(topic):
        results(client.describe_configs([admin.ConfigResource("topic", topic)]))

    def commit(group):
        [result] = results(client.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(group, [TopicPartition("public", 0, 0)])]))
        if error := result.topic_partitions[0].error:
            raise KafkaException(error)

    def transact(name):
        Producer(settings | {"transactional.id": name}).init_transactions(PATIENCE)

    def create(topic):
        results(client.create_topics([admin.NewTopic(topic, 1, 1)], validate_only=True))

    def list_acls(line):
        client.describe_acls(binding(line, admin.AclBindingFilter)).result(PATIENCE)

    cases = [(action, topic) for action in (write, read, describe_configs) for topic in TOPICS]
    cases += [*((commit, group) for group in GROUPS), (transact, "ann-1"), (transact, "other"), (create, "new"), (list_acls, ACLS[0])]
    return {f"{action.__name__} {name}": is_allowed(action, name) for action, name in cases}


def all_permissions(sasl, mtls, directory):
    scram = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.password": PASSWORD}
    clients = {name: sasl | scram | {"sasl.username": name} for name in ("ann", "bob")}
    for name in certificates.CLIENTS:
        clients[name] = mtls | {"ssl.certificate.location": directory / f"clients/{name}.pem", "ssl.key.location": directory / f"clients/{name}.key"}
    return {f"{name}: {case}": allowed for name, settings in clients.items() for case, allowed in permissions(settings).items()}


def prepare(kafka, acls):
    client = admin.AdminClient({"bootstrap.servers": kafka.bootstrap, "log_level": 0})
    results(client.create_topics([admin.NewTopic(topic, 1, 1) for topic in TOPICS]))
    scram = admin.ScramCredentialInfo(admin.ScramMechanism.SCRAM_SHA_512, 4096)
    results(client.alter_user_scram_credentials([admin.UserScramCredentialUpsertion(name, scram, PASSWORD.encode()) for name in ("ann", "bob")]))
    results(client.create_acls([binding(line) for line in [*acls, GROUP_DENIAL]]))
    producer = Producer({"bootstrap.servers": kafka.bootstrap})
    for topic in TOPICS:
        producer.produce(topic, "first")
    check("the source has records", producer.flush(PATIENCE), 0)
    return client


def check_table(programs):
    """The quick tests compare Caudal with this table."""
    table = certificates.ROOT / "tests/e2e/access/kafka_principals.tsv"
    computed = output("java", "-cp", programs.jars / "kafka/*", certificates.ROOT / "tests/engines/KafkaPrincipals.java", table)
    rows = [dict(enumerate(text.decode().splitlines(), 1)) for text in (computed, table.read_bytes())]
    check("Kafka's mapper gives the results in the table", *rows)


def start_source(programs, trusted, has_rules):
    settings = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": f"User:ANONYMOUS;User:{USER}",
        "listener.name.mtls.ssl.truststore.location": trusted,
    }
    if has_rules:
        settings["ssl.principal.mapping.rules"] = certificates.RULES.replace("\\", "\\\\")
    return Apache(programs, "kafka", settings)


def run(brokers, programs, principals):
    directory, has_rules = programs.directory, principals == "rules"
    if has_rules:
        check_table(programs)
    trusted = certificates.create_all(directory)
    kafka = start_source(programs, trusted, has_rules)
    acls = ACLS + [f"User:{it.principal(has_rules)} ALLOW {it.grant[0]} TOPIC {it.grant[1]} *" for it in certificates.CLIENTS.values()]
    source = prepare(kafka, acls)
    certificate = {"ssl.certificate.location": directory / "client.pem", "ssl.key.location": directory / "client.key"}
    tls = certificate | {"ssl.ca.location": directory / "broker.pem", "security.protocol": "SSL"}
    sasl = tls | {"bootstrap.servers": kafka.secured, "security.protocol": "SASL_SSL"}
    mtls = f"127.0.0.1:{kafka.mtls_port}"
    check("Kafka accepts every certificate", certificates.rejected_by(mtls, directory), set())
    before = all_permissions(sasl, tls | {"bootstrap.servers": mtls}, directory)
    grants = [f"{name}: {it.grant[0].lower()} {it.grant[1]}" for name, it in certificates.CLIENTS.items()]
    check("each certificate has its own principal", {grant: before[grant] for grant in grants}, dict.fromkeys(grants, True))
    check(f"Kafka allows {sum(before.values())} of {len(before)} requests", 10 < sum(before.values()) < len(before) - 10)

    secured = directory / "secured"
    secured.mkdir()
    output(brokers.binary, "security", "init", cwd=secured)
    os.environ["CAUDAL_CLUSTER_KEY"] = (secured / "cluster.key").read_text()
    settings = [f"tls.client_authority={trusted}", *([f"tls.user_rules={certificates.RULES}"] if has_rules else [])]
    with closing(in_folder(brokers.binary, secured, 1, settings, listeners=["kafka"])) as target:
        [broker] = target.brokers
        broker.settings.append(next(it for it in broker.settings if it.startswith("kafka.listen=")).replace("listen", "sasl_plaintext"))
        target.start()
        arguments = ["--from", kafka.secured, "--source-config", str(kafka.client_properties)]
        warnings = " ".join(target.json("migrate", "--dry-run", *arguments)["warnings"])
        check("the dry run names the ACLs and the super users", f"{len(acls) + 1} ACLs" in warnings and "super.users" in warnings)
        check("it names the rules if there are any", "tls.subject_format" in warnings, has_rules)
        check("it refers to the checklist for certificates", "version 1, with CA:TRUE" in warnings)
        check("the checklist's command finds those that cannot work", certificates.found_by_the_checklist(directory), certificates.REJECTED)
        check("Caudal rejects no others", certificates.rejected_by(target.addresses("kafka"), directory), certificates.REJECTED)
        code, _, error = target.run("migrate", "acls", *arguments)
        check("a denial for a group stops the command", (code, "nothing was copied" in error, target.json("user", "list")["users"]), (1, True, []))
        results(source.delete_acls([binding(GROUP_DENIAL, admin.AclBindingFilter)]))
        wait_until("without it, only a grant is missing", lambda: target.run("migrate", "acls", "--dry-run", *arguments)[0], 4)
        report = json.loads(target.run("migrate", "acls", "--json", *arguments)[1])
        check("the others are copied", (len(report["added"]), [it["loss"] for it in report["skipped"]]), (len(acls) - 1, ["grant"]))

        target.must("migrate", "--once", *arguments)
        target.must("migrate", "finish", "--quiet-period", "0s", *arguments)
        for name in ("ann", "bob"):
            target.must("user", "password", name, "--password-stdin", stdin=PASSWORD.encode())
        (secured / "ca.pem").write_bytes(target.must("security", "authority", "--pem"))
        servers = {"bootstrap.servers": target.addresses("kafka")}
        clients = (servers | {"security.protocol": "SASL_PLAINTEXT"}, tls | servers | {"ssl.ca.location": secured / "ca.pem"}, directory)
        check("Caudal allows the same", all_permissions(*clients), before)
        if has_rules:
            target.stop()
            broker.settings.append("tls.subject_format=java")
            target.start()
            check("also with Java's spelling alone", all_permissions(*clients), before)
    del os.environ["CAUDAL_CLUSTER_KEY"]
