"""The overview, the security pages, and what all pages have in common."""

from playwright.sync_api import expect

from tests.console.sites import ADMIN


def test_the_overview_shows_problems_brokers_and_charts(tab, site):
    tab.page.goto(site.url.replace("https:", "http:").removesuffix("ui/"))
    assert tab.page.url == site.url
    if site.key:
        tab.reload_until("node-down", "2 of 3 up", "are missing")
        tab.open("topics/replicated")
        tab.reload_until("30 records", "6 under-replicated")
        tab.follow("Overview")
    else:
        # The disk of the machine that runs the tests may be nearly full.
        is_full = "disk-nearly-full" in site.run("cluster", "health")[2]
        tab.reload_until("disk-nearly-full" if is_full else "The cluster is healthy", "1 of 1 up")
    expect(tab.rows("Brokers").first).to_be_visible()
    chart = tab.page.locator(".chart").first
    chart.locator("svg").hover()
    expect(chart.locator("output")).to_contain_text("UTC")


def test_users_acls_and_the_audit_log_are_shown(tab, site):
    if site.key:
        site.must("access", "allow", ADMIN, "read", "--group", "<i>reports</i>")
    tab.open()
    for link, text in [("Security", ADMIN), ("ACLs", "<i>reports</i>"), ("Audit log", "<i>reports</i>")]:
        tab.follow(link)
        tab.reload_until(text if site.key else "Security is disabled")


def test_the_keyboard_reaches_pages_rows_and_the_search(tab, topic):
    tab.open(f"topics/{topic}")
    tab.page.keyboard.type("gt")
    tab.page.wait_for_url("**/topics")
    tab.page.keyboard.press("/")
    expect(tab.field("Filter topics")).to_be_focused()
    tab.page.keyboard.type(f"{topic}\n")
    tab.page.wait_for_url(f"**q={topic}*")
    tab.page.keyboard.type("j\n")
    tab.page.wait_for_url(f"**/topics/{topic}")
    tab.page.keyboard.press("?")
    expect(tab.page.get_by_role("dialog", name="Keyboard shortcuts")).to_be_visible()


def test_the_theme_follows_the_system_until_it_is_switched(admin_tab):
    tab = admin_tab(color_scheme="dark")

    def is_dark():
        return tab.page.evaluate("Number(getComputedStyle(document.body).color.match(/\\d+/)[0]) > 128")

    tab.open()
    assert is_dark()
    tab.page.get_by_role("button", name="Switch theme").click()
    tab.follow("Topics")
    assert not is_dark()


def test_narrow_pages_do_not_scroll_sideways(admin_tab, site, topic):
    site.produce(topic, ["x" * 3000])
    tab = admin_tab(viewport={"width": 375, "height": 700})
    of_topic = [f"topics/{topic}{page}" for page in ("", "/partitions", "/settings", "/produce", "/record?partition=0&offset=0")]
    for path in ["", "topics", "groups", "queues", "webhooks", "schemas", "transactions", "users", "audit", "create-topic", *of_topic]:
        tab.open(path)
        assert tab.page.evaluate("document.documentElement.scrollWidth") <= 375, path


def test_the_overview_shows_the_addresses_for_clients(tab, site):
    tab.open()
    expect(tab.rows("Client addresses").filter(has_text="bootstrap.servers")).to_contain_text(site.brokers[0].ready["kafka"])
