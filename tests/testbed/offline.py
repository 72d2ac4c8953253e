"""The environment that keeps the libraries of Google and AWS away from their clouds, and from the credentials of the user who runs them."""

import os

from tests.testbed.cluster import free_ports

_INHERITED = ("AWS_", "ECS_", "GOOGLE_", "GCLOUD_", "GCE_", "CLOUDSDK_", "GRPC_", "OTEL_", "PUBSUB_EMULATOR_")


def isolate() -> None:
    """Changes the environment of this process and its children. A request to any other host ends at a closed loopback port."""
    for name in list(os.environ):
        if name.upper().startswith(_INHERITED) or name.upper().endswith("_PROXY"):
            del os.environ[name]
    port = free_ports(1)[0]
    closed = f"127.0.0.1:{port}"
    proxies = " ".join(f"-D{scheme}.proxyHost=127.0.0.1 -D{scheme}.proxyPort={port}" for scheme in ("http", "https"))
    os.environ.update(
        GOOGLE_APPLICATION_CREDENTIALS=os.devnull,
        GOOGLE_CLOUD_PROJECT="shop",
        NO_GCE_CHECK="true",
        METADATA_SERVER_DETECTION="none",
        GCE_METADATA_HOST=closed,
        GCE_METADATA_IP=closed,
        AWS_CONFIG_FILE=os.devnull,
        AWS_SHARED_CREDENTIALS_FILE=os.devnull,
        BOTO_CONFIG=os.devnull,
        AWS_REGION="us-east-1",
        AWS_DEFAULT_REGION="us-east-1",
        AWS_ENDPOINT_URL=f"http://{closed}",
        AWS_EC2_METADATA_DISABLED="true",
        AWS_EC2_METADATA_SERVICE_ENDPOINT=f"http://{closed}",
        OTEL_SDK_DISABLED="true",
        # The loop above has removed this setting of `tests/__init__.py`.
        GRPC_ENABLE_FORK_SUPPORT="0",
        http_proxy=f"http://{closed}",
        https_proxy=f"http://{closed}",
        no_proxy="127.0.0.1",
        JAVA_TOOL_OPTIONS=f"{proxies} -Dhttp.nonProxyHosts=127.0.0.1",
    )
