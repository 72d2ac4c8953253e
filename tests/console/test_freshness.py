"""A page that is not current says so. The tests move the browser's clock instead of waiting."""

import pytest
from playwright.sync_api import expect

from tests.console.sites import Site
from tests.testbed import wait_until


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with Site(tmp_path_factory.mktemp("freshness"), 1) as site:
        site.start()
        site.must("topic", "create", "first")
        yield site


@pytest.fixture
def timed_tab(new_tab, broker):
    tab = new_tab(broker)
    tab.page.clock.install()
    return tab


def notice(tab):
    return tab.page.get_by_role("status").filter(has_text="This page is not current")


@pytest.mark.parametrize("use", ["selection", "focus"])
def test_a_page_in_use_says_that_it_is_paused_and_then_catches_up(timed_tab, broker, use):
    tab = timed_tab
    tab.open()
    if use == "selection":
        tab.page.get_by_role("heading", level=1).select_text()
    else:
        tab.page.keyboard.press("j")
        expect(tab.main.locator("a:focus-visible")).to_have_count(1)
    broker.must("topic", "create", f"after-{use}")

    tab.page.clock.fast_forward(30_000)
    expect(notice(tab)).to_contain_text("Updates pause")
    expect(notice(tab)).to_be_in_viewport()
    expect(tab.main).not_to_contain_text(f"after-{use}")

    tab.page.evaluate("getSelection().removeAllRanges(); document.activeElement.blur()")
    tab.shows(f"after-{use}")
    expect(notice(tab)).to_have_count(0)


def test_a_page_says_so_while_its_broker_is_silent_or_unreachable(timed_tab):
    tab = timed_tab
    tab.open("topics")
    held = []

    def hold(route):
        held.append(route)

    tab.page.route("**/*wait=1", hold)
    tab.page.clock.fast_forward(16_000)
    # Playwright calls the handler only during one of its own calls.
    wait_until("the page asks for an update", lambda: tab.page.title() and held)
    expect(notice(tab)).to_contain_text("Waiting for the broker")

    held[0].abort()
    expect(notice(tab)).to_contain_text("The broker does not respond")

    tab.page.unroute("**/*wait=1")
    tab.page.clock.fast_forward(10_000)
    expect(notice(tab)).to_have_count(0)


def test_a_page_that_does_not_refresh_shows_its_age_unless_it_is_a_form(timed_tab):
    tab = timed_tab
    tab.open("create-topic")
    tab.page.clock.fast_forward(61_000)
    assert notice(tab).count() == 0

    tab.open("topics/first/settings")
    tab.page.clock.fast_forward(61_000)
    expect(notice(tab)).to_contain_text("It does not update itself")
    tab.follow("Reload")
    expect(notice(tab)).to_have_count(0)
