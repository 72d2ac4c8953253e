"""The console behind HAProxy, which terminates TLS and serves it under another name."""

import socket
import subprocess
from contextlib import contextmanager

import pytest
from playwright.sync_api import expect

from tests.testbed import PATIENCE, lifeline
from tests.console.sites import ADMIN, PASSWORD, Site

# The proxy forwards only the console's path, and its cookie keeps a browser on one broker.
CONFIGURATION = """\
global
    nbthread 1
    maxconn 100
defaults
    mode http
    timeout connect 1m
    timeout client 1m
    timeout server 1m
listen console
    bind fd@{listener} ssl crt proxy.pem
    http-request deny unless {{ path_beg {path} }}
    option forwardfor
    balance roundrobin
    cookie broker insert indirect nocache
"""
CERTIFICATE = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=console.test -keyout proxy.pem.key -out proxy.pem"


@contextmanager
def proxy(site, path):
    """Yields the console's URL at the proxy."""
    subprocess.run(["openssl", *CERTIFICATE.split()], cwd=site.directory, check=True, capture_output=True, timeout=PATIENCE)
    tls = ""
    if site.key:
        (site.directory / "ca.pem").write_bytes(site.must("security", "authority", "--pem"))
        tls = " ssl verify required ca-file ca.pem"

    # HAProxy inherits the listener, so connections wait until it has started.
    with socket.create_server(("127.0.0.1", 0)) as listener:
        servers = [f"    server b{at} {broker.window} cookie b{at}{tls}\n" for at, broker in enumerate(site.brokers)]
        (site.directory / "haproxy.cfg").write_text(CONFIGURATION.format(listener=listener.fileno(), path=path) + "".join(servers))
        command = ["haproxy", "-db", "-f", "haproxy.cfg"]
        with subprocess.Popen(command, cwd=site.directory, pass_fds=[listener.fileno()], preexec_fn=lifeline.tie) as process:
            try:
                yield f"https://console.test:{listener.getsockname()[1]}{path}"
            finally:
                process.kill()


def use_records(tab, site, url):
    """From the list of topics: a form, a live tail and a download."""
    tab.follow("orders")
    tab.follow("Produce record")
    tab.fill({"Value": "from-the-form"})
    tab.press("Produce record")
    tab.follow("Open record")
    assert tab.download("Download the value") == b"from-the-form"

    tab.follow("orders")
    tab.page.get_by_role("button", name="Live tail").click()
    site.produce("orders", ["from-a-client"])
    tab.shows("from-a-client")
    assert tab.page.url.startswith(f"{url}/topics/orders")


def test_an_open_console_works_below_its_own_path(new_tab, tmp_path):
    with Site(tmp_path, 1, ["console.path=/tools/caudal", "console.mode=full", "http.hosts=console.test"]) as site:
        site.start()
        site.must("topic", "create", "orders")
        with proxy(site, "/tools/caudal") as url:
            tab = new_tab(site)
            tab.page.goto(url)
            tab.follow("Topics")
            use_records(tab, site, url)


@pytest.mark.parametrize(("count", "settings", "path"), [(3, [], "/ui"), (1, ["console.path=/tools/caudal"], "/tools/caudal")])
def test_a_session_works_through_the_proxy(new_tab, tmp_path, count, settings, path):
    with Site(tmp_path, count, settings) as site:
        site.start_secured()
        site.must("topic", "create", "orders")
        with proxy(site, path) as url:
            tab = new_tab(site)
            tab.page.goto(f"{url}/topics")
            tab.log_in(password="wrong")
            expect(tab.field("User name")).to_have_value(ADMIN)
            expect(tab.field("Password")).to_be_focused()
            tab.fill({"Password": PASSWORD})
            tab.press("Log in")
            use_records(tab, site, url)

            # Without its cookie, the proxy chooses the next broker.
            if count > 1:
                tab.page.goto("about:blank")
                tab.page.context.clear_cookies(name="broker")
                tab.page.goto(f"{url}/topics")
                tab.shows("Your session belongs to another broker")
                tab.log_in()
                tab.shows("orders")

            tab.press("Log out")
            assert tab.page.url == f"{url}/login"
            tab.page.goto(f"{url}/topics")
            expect(tab.field("Password")).to_be_visible()
