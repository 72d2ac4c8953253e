"""Logins, and what another website can make the browser do."""

import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from playwright.sync_api import expect

from tests.testbed import wait_until
from tests.console.sites import PASSWORD, Site


@contextmanager
def website(html):
    """Serves one page on a loopback port, and yields the port."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Type", "text/html")
            self.end_headers()
            self.wfile.write(html.encode())

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


def test_another_website_can_link_to_a_page_but_not_submit_a_form(tab, site):
    html = f"""<a href="{site.url}topics">Topics</a>
        <form method="post" action="{site.url}create-topic?name=forged"><button name="step" value="apply">Win</button></form>"""
    with website(html) as port:
        for host in ("127.0.0.1", "other.test"):
            tab.page.goto(f"http://{host}:{port}/")
            tab.press("Win")
            tab.shows("Cross-site request rejected")
            tab.page.goto(f"http://{host}:{port}/")
            tab.follow("Topics")
            expect(tab.page.get_by_role("heading", level=1)).to_have_text("Topics")
    assert site.run("topic", "describe", "forged")[0] != 0


def test_only_configured_names_reach_an_open_console(new_tab, tmp_path):
    with Site(tmp_path, 1, ["http.hosts=caudal.test", "console.path=/tools/caudal"]) as site:
        site.start()
        tab = new_tab(site)
        tab.page.goto(site.url.replace("127.0.0.1", "rebound.test"))
        tab.shows("http.hosts")
        # Under this name, the browser sends no Sec-Fetch headers.
        tab.page.goto(site.url.replace("127.0.0.1", "caudal.test").removesuffix("tools/caudal/"))
        tab.shows("No topics yet")
        tab.follow("Create topic")
        tab.fill({"Name": "orders"})
        tab.press("Create topic")
        tab.shows("Created topic orders")


def test_a_live_tail_stops_when_the_broker_is_secured_or_the_session_ends(new_tab, tmp_path):
    with Site(tmp_path, 1) as site:
        site.start()
        site.must("topic", "create", "orders")
        tab = new_tab(site)
        tab.open("topics/orders")
        tab.page.get_by_role("button", name="Live tail").click()
        site.stop()
        site.brokers[0].settings.append(f"http.listen={site.brokers[0].window}")
        site.start_secured()
        site.produce("orders", ["confidential"])
        tab.shows("Stopped")
        expect(tab.main).not_to_contain_text("confidential")

        site.create_user("ann")
        site.must("access", "allow", "ann", "read", "orders")
        tab.page.reload()
        tab.log_in("ann", "wrong")
        tab.shows("wrong user name or password")
        tab.log_in("ann")
        tab.shows("confidential")
        assert tab.page.evaluate("document.cookie") == ""
        expect(tab.page.get_by_role("link", name="Produce record")).to_have_count(0)

        tab.page.get_by_role("button", name="Live tail").click()
        site.must("user", "password", "ann", "--password-stdin", stdin=f"new {PASSWORD}".encode())
        site.produce("orders", ["later"])
        tab.shows("Your session has expired")
        expect(tab.main).not_to_contain_text("later")
        tab.page.reload()
        tab.log_in("ann", f"new {PASSWORD}")
        tab.press("Log out")
        tab.open("topics/orders")
        expect(tab.field("Password")).to_be_visible()


def test_the_policy_blocks_injected_markup_and_the_tests_notice_errors(tab):
    tab.open()
    tab.page.evaluate("document.body.insertAdjacentHTML('beforeend', '<img src=data:, onerror=\"window.ran = 1\">')")
    tab.page.evaluate("setTimeout(() => { throw new Error('planted'); })")

    def are_noticed():
        tab.page.wait_for_timeout(10)
        return all(any(text in error for error in tab.errors) for text in ("script-src", "img-src", "planted"))

    wait_until("the errors are noticed", are_noticed)
    assert tab.page.evaluate("window.ran") is None
    tab.errors.clear()
