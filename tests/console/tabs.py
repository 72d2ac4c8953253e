"""A browser tab that records every error of its pages."""

from urllib.parse import urlsplit

from playwright.sync_api import expect

from tests.testbed import wait_until
from tests.console.sites import ADMIN, PASSWORD

# The method and path of every request that the console has served successfully.
SERVED = set()


class Tab:
    def __init__(self, page, site):
        self.page, self.site, self.errors = page, site, []
        self.main = page.locator("main")
        page.on("pageerror", lambda error: self.errors.append(f"script error: {error}"))
        page.on("dialog", self._on_dialog)
        page.on("console", self._on_message)
        page.on("response", self._on_response)

    def _on_dialog(self, dialog):
        self.errors.append(f"dialog: {dialog.message}")
        dialog.dismiss()

    def _on_message(self, message):
        # CSP violations are logged as errors. So is the status of an error page, which the tests check themselves.
        if message.type == "error" and not message.text.startswith("Failed to load resource"):
            self.errors.append(message.text)

    def _on_response(self, response):
        request = response.request
        if response.status == 500 or (response.status >= 400 and request.resource_type in ("script", "stylesheet", "image")):
            self.errors.append(f"{response.status} for {response.url}")
        if response.ok:
            SERVED.add((request.method, urlsplit(response.url).path))

    def open(self, path=""):
        self._settle(self.page.goto(self.site.url + path))

    def follow(self, name):
        """Follows a link."""
        self._navigate(self.page.get_by_role("link", name=name, exact=True).first)

    def press(self, name):
        """Submits a form."""
        self._navigate(self.page.get_by_role("button", name=name, exact=True))

    def _navigate(self, control):
        with self.page.expect_navigation() as navigation:
            control.click()
        self._settle(navigation.value)

    def _settle(self, response):
        """Reloads a page during an election, and until the broker has learned of a new topic."""
        temporary = (404, 503) if response.request.method == "GET" else (503,)
        if response.status in temporary:
            wait_until(f"{response.url} is available", lambda: self.page.reload().status not in temporary)

    def field(self, label):
        return self.page.get_by_label(label, exact=True).filter(visible=True)

    def fill(self, fields):
        for label, value in fields.items():
            field = self.field(label)
            if field.evaluate("field => field.tagName") == "SELECT":
                field.select_option(label=value)
            else:
                field.fill(value)

    def log_in(self, user=ADMIN, password=PASSWORD):
        self.fill({"User name": user, "Password": password})
        self.press("Log in")

    def confirm(self, name, button):
        self.page.get_by_label("to confirm").fill(name)
        self.press(button)

    def shows(self, *texts):
        for text in texts:
            expect(self.main).to_contain_text(text)

    def reload_until(self, *texts):
        """For what a broker learns or samples in the background."""

        def is_shown():
            shown = self.main.inner_text()
            if all(text in shown for text in texts):
                return True
            self.page.reload()
            return False

        wait_until(f"{self.page.url} shows {texts}", is_shown)

    def rows(self, table):
        return self.page.get_by_role("table", name=table, exact=True).locator("> tbody > tr")

    def download(self, name):
        with self.page.expect_download() as download:
            self.page.get_by_role("link", name=name, exact=True).click()
        return download.value.path().read_bytes()

    def equivalent_command(self):
        return self.page.get_by_role("region", name="Equivalent command").locator("pre").inner_text()
