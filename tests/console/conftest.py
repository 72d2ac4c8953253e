"""The browser, and the two sites that most tests run against."""

import os
import re
import shutil
from pathlib import Path

import pytest
from playwright.sync_api import expect, sync_playwright

from tests.testbed import PATIENCE
from tests.console.sites import Site
from tests.console.tabs import SERVED, Tab

ROUTES = Path(__file__).parents[2] / "broker/console/src/routes.rs"

CHROMIUM_FLAGS = [
    *("--disable-gpu", "--disable-quic", "--no-first-run"),
    *("--disable-background-networking", "--disable-component-update", "--disable-sync"),
    # Names under .test stand for other websites. No other name is looked up.
    "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]


def pytest_addoption(parser):
    parser.addoption("--every-route", action="store_true", help="fail if a route of the console was not visited")


@pytest.fixture(scope="session")
def browser():
    chromium = os.environ.get("CHROMIUM") or shutil.which("chromium")
    assert chromium, "Chromium was not found: install it, or set CHROMIUM to its path"
    expect.set_options(timeout=PATIENCE * 1000)
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=chromium, args=CHROMIUM_FLAGS)


@pytest.fixture(scope="session", params=["open", "secured"])
def site(request, tmp_path_factory):
    """An open broker, or a secured cluster of three with one broker down."""
    is_open = request.param == "open"
    with Site(tmp_path_factory.mktemp(request.param), 1 if is_open else 3) as site:
        if is_open:
            site.start()
        else:
            site.start_secured()
            site.must("topic", "create", "replicated", "-p", "6", "-r", "3")
            site.produce("replicated", [f"record-{number}" for number in range(30)])
            site.kill_last()
        SERVED.clear()
        yield site
        if request.config.getoption("every_route") and not request.session.testsfailed:
            assert not unvisited_routes(), "add a test for these routes"


def unvisited_routes():
    table = re.findall(r'^ +(Page|Change) "(.*)" =>', ROUTES.read_text(), re.MULTILINE)
    assert table, f"no routes were found in {ROUTES}"
    routes = [("GET", path) for _, path in table] + [("POST", path) for kind, path in table if kind == "Change"]
    served = {(method, re.sub("^/ui/topics/[^/]+", "/ui/topics/{topic}", path)) for method, path in SERVED}
    return [(method, path) for method, path in routes if (method, f"/ui{path}") not in served]


@pytest.fixture
def new_tab(browser):
    """Opens tabs with their own cookies. The test fails if one of their pages had an error."""
    tabs = []

    def open_tab(site, **options):
        context = browser.new_context(ignore_https_errors=True, **options)
        context.set_default_timeout(PATIENCE * 1000)
        tabs.append(Tab(context.new_page(), site))
        return tabs[-1]

    yield open_tab
    for tab in tabs:
        tab.page.context.close()
    assert not [error for tab in tabs for error in tab.errors]


@pytest.fixture
def admin_tab(new_tab, site):
    """Opens tabs on the site in which everything is allowed."""

    def open_tab(**options):
        tab = new_tab(site, **options)
        if site.key:
            tab.open("login")
            tab.log_in()
        return tab

    return open_tab


@pytest.fixture
def tab(admin_tab):
    return admin_tab()


@pytest.fixture
def topic(site, request):
    """A new topic with one partition, named after the test."""
    name = request.function.__name__.removeprefix("test_")[:40]
    site.must("topic", "create", name)
    return name
