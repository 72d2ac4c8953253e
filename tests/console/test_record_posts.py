"""Another website cannot write records through its visitor's browser, although the broker accepts forms and text from programs."""

import ssl
import urllib.request

import pytest

from tests.testbed import PATIENCE, wait_until
from tests.console.sites import ADMIN, PASSWORD
from tests.console.test_access import website

FORM_TYPES = ["application/x-www-form-urlencoded", "multipart/form-data", "text/plain"]

# The ways in which a page can post without a preflight request.
POSTS = [
    *(f"Object.assign(document.forms[0], {{action: url, enctype: '{kind}'}}).submit()" for kind in FORM_TYPES),
    "void fetch(url, {method: 'POST', mode: 'no-cors', credentials: 'include', body: 'forged'}).catch(() => {})",
    "void fetch(url, {method: 'POST', mode: 'no-cors', body: new Blob(['forged'])}).catch(() => {})",
    "navigator.sendBeacon(url, 'forged')",
]

PAGE = """<meta name="referrer" content="no-referrer"><iframe name="result"></iframe>
    <form method="post" target="result"><input name="prize" value="forged"></form>"""


def records_url(site, topic):
    return f"{'https' if site.key else 'http'}://{site.brokers[0].address}/v1/topics/{topic}/records?raw"


def opener(site):
    """A program. Like Twilio, urllib sends its password only after a Basic challenge."""
    passwords = urllib.request.HTTPPasswordMgrWithDefaultRealm()
    passwords.add_password(None, [site.brokers[0].address, site.brokers[0].window], ADMIN, PASSWORD)
    tls = ssl.create_default_context(cadata=site.kafka.get("ssl.ca.pem"))
    handlers = urllib.request.HTTPBasicAuthHandler(passwords), urllib.request.HTTPSHandler(context=tls), urllib.request.ProxyHandler({})
    return urllib.request.build_opener(*handlers)


def rejections(site):
    with opener(site).open(site.url.replace("/ui/", "/metrics"), timeout=PATIENCE) as response:
        lines = response.read().decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith('caudal_requests_total{method="Produce"') and '"OK"' not in line)


@pytest.mark.parametrize("host", ["127.0.0.1", "other.test"])
def test_a_website_cannot_post_records(browser, site, host):
    topic = f"posted-from-{host}"
    site.must("topic", "create", topic, "-r", "1")
    url = records_url(site, topic)
    opener(site).open(url, b"From=program", timeout=PATIENCE).close()
    # This browser would answer a Basic challenge, like a visitor who has saved the password.
    credentials = {"username": ADMIN, "password": PASSWORD}
    with website(PAGE) as port, browser.new_context(ignore_https_errors=True, http_credentials=credentials) as context:
        context.set_default_timeout(PATIENCE * 1000)
        page = context.new_page()
        for post in POSTS:
            page.goto(f"http://{host}:{port}/")
            before = rejections(site)
            with page.expect_request(url):
                page.evaluate(f"url => {post}", url)
            # The browser hides most responses, so only the broker can show that the request has arrived.
            wait_until(f"the broker rejects {post}", lambda before=before: page.wait_for_timeout(10) or rejections(site) > before)
    assert site.values(topic) == ["From=program"]
