import shutil

import pytest

from support import logs
from support.processes import supervised

pytest.importorskip("selenium", reason="python3-selenium is not installed; run scripts/setup dashboard")

from .page import DESKTOP, REPORT, Page, start_browser  # noqa: E402


@pytest.fixture(scope="package")
def empty_report():
    shutil.rmtree(REPORT, ignore_errors=True)
    REPORT.mkdir(parents=True)


@pytest.fixture(scope="module")
def tab(empty_report):
    """The browser's only tab. A failure leaves a screenshot of it."""
    def screenshot():
        browser.save_screenshot(str(REPORT / "failure.png"))
        return f"see {REPORT / 'failure.png'}"

    with supervised(REPORT) as children, start_browser() as browser, logs.on_failure(screenshot):
        tab = Page(browser, children)
        tab.emulate(DESKTOP, "light")
        yield tab
