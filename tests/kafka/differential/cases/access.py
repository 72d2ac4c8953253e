"""ACLs, passwords and quotas, as an administrator manages them."""

import hashlib

from tests.kafka.differential.brokers import ADMIN, PASSWORD
from tests.kafka.differential.calls import CLUSTER, GROUP, TOPIC
from tests.kafka.differential.session import case

ANY, MATCH, LITERAL, PREFIXED = 1, 2, 3, 4
DENY, ALLOW = 2, 3
OPERATIONS = dict(all=2, read=3, write=4, create=5, delete=6, alter=7, describe=8, cluster_action=9, describe_configs=10, alter_configs=11, idempotent_write=12)


def password(user, mechanism=1, iterations=4096):
    salted = hashlib.pbkdf2_hmac("sha512" if mechanism == 2 else "sha256", PASSWORD.encode(), b"0123456789abcdef", max(iterations, 1))
    return dict(name=user, mechanism=mechanism, iterations=iterations, salt=b"0123456789abcdef", saltedPassword=salted)


def acl(user, kind, name, operation, pattern=LITERAL, **more):
    fields = dict(resourceType=kind, resourceName=name, resourcePatternType=pattern, operation=OPERATIONS[operation])
    return fields | dict(principal=f"User:{user}", host="*", permissionType=ALLOW) | more


def acl_filter(user, **more):
    fields = dict(resourceTypeFilter=ANY, resourceNameFilter=None, patternTypeFilter=ANY, hostFilter=None, operation=ANY, permissionType=ANY)
    return fields | dict(principalFilter=f"User:{user}") | more


@case("admin", "CreateAcls", user=ADMIN)
def acls(s):
    user, topic = s.name("user"), s.name("topic")
    s.call("AlterUserScramCredentials", upsertions=[password(user)])
    creations = {
        "literal": acl(user, TOPIC, topic, "read"),
        "again": acl(user, TOPIC, topic, "read"),
        "prefixed denial for a host": acl(user, TOPIC, s.name("to"), "write", PREFIXED, permissionType=DENY, host="127.0.0.9"),
        "wildcard": acl(user, GROUP, "*", "all"),
        "cluster": acl(user, CLUSTER, "kafka-cluster", "idempotent_write"),
        "transactional id": acl(user, 5, s.name("id"), "write"),
    }
    for name, creation in creations.items():
        s.check(name, s.call("CreateAcls", creations=[creation]))
    filters = {
        "all": {},
        "literal": dict(resourceNameFilter=topic, patternTypeFilter=LITERAL),
        "match": dict(resourceTypeFilter=TOPIC, resourceNameFilter=topic, patternTypeFilter=MATCH),
        "denials": dict(permissionType=DENY),
        "host": dict(hostFilter="*"),
        "host name": dict(hostFilter="localhost"),
        "operation": dict(operation=OPERATIONS["all"]),
    }
    for name, fields in filters.items():
        s.check(f"describe {name}", s.call("DescribeAcls", **acl_filter(user, **fields)))
    s.check("delete", s.call("DeleteAcls", filters=[acl_filter(user, resourceTypeFilter=TOPIC), acl_filter(user, resourceNameFilter="none")]))
    s.check("describe the rest", s.call("DescribeAcls", **acl_filter(user)))
    unusual = {
        "unknown user": acl(s.name("nobody"), TOPIC, topic, "read"),
        "group principal": acl(user, TOPIC, topic, "read", principal="Group:staff"),
        "principal without a type": acl(user, TOPIC, topic, "read", principal=user),
        "host name": acl(user, TOPIC, topic, "read", host="localhost"),
        "empty name": acl(user, TOPIC, "", "read"),
        "invalid topic name": acl(user, TOPIC, s.name("a*"), "read"),
        "another cluster": acl(user, CLUSTER, "other", "describe"),
        "operation of another resource type": acl(user, GROUP, s.name("g"), "write"),
        "group's configuration": acl(user, GROUP, s.name("g"), "describe_configs"),
        "delegation token": acl(user, 6, s.name("token"), "describe"),
    }
    for name, creation in unusual.items():
        s.check(name, s.call("CreateAcls", creations=[creation]))


@case("admin", user=ADMIN)
def passwords(s):
    a, b = s.name("a"), s.name("b")
    describe = lambda *users: s.call("DescribeUserScramCredentials", users=[dict(name=user) for user in users])  # noqa: E731
    requests = {
        "create": dict(upsertions=[password(a)]),
        "second mechanism": dict(upsertions=[password(a, 2, 8192)]),
        "two mechanisms at once": dict(upsertions=[password(s.name("c")), password(s.name("c"), 2)]),
        "one mechanism twice": dict(upsertions=[password(b), password(b)]),
        "too few iterations": dict(upsertions=[password(b, 1, 4095)]),
        "too many iterations": dict(upsertions=[password(b, 1, 16385)]),
        "unknown mechanism": dict(upsertions=[password(b, 3)]),
        "empty name": dict(upsertions=[password("")]),
        "delete": dict(deletions=[dict(name=a, mechanism=1)]),
        "delete again": dict(deletions=[dict(name=a, mechanism=1)]),
        "delete for an unknown user": dict(deletions=[dict(name=s.name("nobody"), mechanism=1)]),
    }
    for name, request in requests.items():
        s.check(name, s.call("AlterUserScramCredentials", **request))
    s.check("describe", describe(a, s.name("nobody")))
    s.check("describe twice", describe(a, a))


@case("admin", "AlterClientQuotas", user=ADMIN)
def quotas(s):
    user = s.name("user")
    s.call("AlterUserScramCredentials", upsertions=[password(user)])

    def alter(key, value, entity=("user", user), **more):
        operation = dict(key=key, value=value or 0.0, remove=value is None)
        return s.call("AlterClientQuotas", entries=[dict(entity=[dict(entityType=entity[0], entityName=entity[1])], ops=[operation])], **more)

    def describe(kind="user", **more):
        return s.call("DescribeClientQuotas", components=[dict(entityType=kind, matchType=0, match=user)], **more)

    s.check("set", alter("producer_byte_rate", 1e6))
    s.check("describe", describe(strict=True))
    s.check("describe an unknown entity type", describe("nonsense"))
    for key, value in (("consumer_byte_rate", 0.0), ("consumer_byte_rate", -1.0), ("consumer_byte_rate", 1.5), ("request_percentage", 50.0), ("nonsense", 1.0)):
        s.check(f"{key}={value}", alter(key, value, validateOnly=True))
    for name, entity in {"unknown user": ("user", s.name("nobody")), "default user": ("user", None), "client id": ("client-id", "c")}.items():
        s.check(name, alter("producer_byte_rate", 1e6, entity, validateOnly=True))
    s.check("remove", alter("producer_byte_rate", None))
    s.check("describe nothing", describe())
