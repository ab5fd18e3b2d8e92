"""The browser, and the page in it."""

import shutil

from selenium.webdriver import Chrome, ChromeOptions, Keys
from selenium.webdriver.chrome.service import Service
from tunnelkit.processes import ChildFailed, wait_until

from support import ROOT

REPORT = ROOT / "reports/dashboard"
TIMEOUT_SECONDS = 60.0
DESKTOP, PHONE = (1200, 860), (375, 812)


class Page:
    """The page in the browser, used by keyboard only."""

    def __init__(self, browser, children):
        self.browser = browser
        self.children = children

    def texts(self, selector):
        return list(self.browser.execute_script(
            "return [...document.querySelectorAll(arguments[0])].map((node) => node.textContent)", selector))

    def wait(self, selector, condition):
        try:
            wait_until(selector, lambda: condition(self.texts(selector)), self.children, seconds=TIMEOUT_SECONDS, pause=0.1)
        except ChildFailed as failure:
            raise AssertionError(f"{failure}; it shows {self.texts(selector)}") from None

    def wait_for_text(self, selector, text):
        self.wait(selector, lambda texts: any(text in shown for shown in texts))

    def press(self, *keys):
        self.browser.switch_to.active_element.send_keys(*keys)

    def activate(self, label):
        """Tabs to a link or button, and presses Enter."""
        for _ in range(200):
            if self.texts(":focus") == [label]:
                return self.press(Keys.ENTER)
            self.press(Keys.TAB)
        raise AssertionError(f"Tab does not reach {label}")

    def emulate(self, size, scheme):
        self.browser.execute_cdp_cmd(
            "Emulation.setDeviceMetricsOverride", {"width": size[0], "height": size[1], "deviceScaleFactor": 1, "mobile": False})
        self.browser.execute_cdp_cmd(
            "Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": scheme}]})

    def capture(self, name):
        """Takes screenshots, and checks that nothing is wider than the window."""
        for variant, size, scheme in (("phone", PHONE, "light"), ("dark", DESKTOP, "dark"), ("light", DESKTOP, "light")):
            self.emulate(size, scheme)
            self.browser.save_screenshot(str(REPORT / f"{name}-{variant}.png"))
            overflows = self.browser.execute_script(
                "return [...document.querySelectorAll('html, .panel')].some((node) => node.scrollWidth > node.clientWidth)")
            assert not overflows, f"{name} is wider than {size[0]} pixels"

    def assert_clean_console(self):
        assert [entry["message"] for entry in self.browser.get_log("browser")] == []


def start_browser():
    options = ChromeOptions()
    # Chromium's sandbox refuses to run as root. No name resolves, so whatever the page took from the network would fail.
    for argument in ("--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars",
                     "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"):
        options.add_argument(argument)
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    return Chrome(service=Service(shutil.which("chromedriver")), options=options)
