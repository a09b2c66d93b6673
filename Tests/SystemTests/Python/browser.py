"""Debian's Chromium without a window, as the tests of the page use it."""

import itertools
import json
import os
import shutil

from selenium import webdriver
from selenium.common.exceptions import (
    ElementNotInteractableException, NoSuchElementException, StaleElementReferenceException,
    TimeoutException)
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.ui import WebDriverWait

from harness import HANG_SECONDS

# Selenium looks for no driver elsewhere.
os.environ["SE_OFFLINE"] = "true"

LOADS = itertools.count()
TEXTS = "(selector) => Array.from(document.querySelectorAll(selector), (e) => e.innerText)"
# Gives up after a second, so that the caller keeps the deadline.
AWAIT_TEXT = r"""async (selector, text) => {
    for (let turn = 0; turn < 50; turn++) {
        if ((%s)(selector).join('\n').includes(text)) return true;
        await new Promise((resolve) => setTimeout(resolve, 20));
    }
}""" % TEXTS
# Goes by way of another view, so that nothing remains that a test could take for a new result.
NAVIGATE = """async (address) => {
    if (document.querySelector('dialog') || !document.querySelector('#view > *')) return false;
    const detour = ['#/rules', '#/leases', '#/live'].find((view) =>
        !address.startsWith(view) && !location.hash.startsWith(view));
    for (const hash of [detour, address]) {
        location.hash = hash;
        await new Promise((resolve) => addEventListener('hashchange', ({ newURL }) =>
            newURL === location.href && resolve()));
    }
    document.getElementById('notice').textContent = '';
    return true;
}"""
# Returns the point at which the mouse reaches an element. WebDriver's own click sends the browser
# several large scripts for that. If the page moves the element meanwhile, nothing else is clicked.
AIM = r"""(selector, label) => {
    const target = [...document.querySelectorAll(selector)].find((e) => !e.disabled
        && e.checkVisibility({ opacityProperty: true, visibilityProperty: true })
        && e.innerText.trim().split('\n')[0] === label);
    if (!target) return null;
    for (const block of ['nearest', 'center']) {
        target.scrollIntoView({ block });
        const box = target.getClientRects()[0];
        const x = box.x + box.width / 2, y = box.y + box.height / 2;
        if (!target.contains(document.elementFromPoint(x, y))) continue;
        window.aim = new AbortController();
        addEventListener('click', (event) => {
            aim.hasHit = target.contains(event.target);
            if (aim.hasHit) return;
            event.preventDefault();
            event.stopPropagation();
        }, { capture: true, once: true, signal: aim.signal });
        return { x, y };
    }
}"""
# A dialog's `close` event comes with the next frame.
HAS_HIT = "async () => { await new Promise(requestAnimationFrame); aim.abort(); return aim.hasHit; }"


def start(width=1280, height=800, dark=False):
    options = webdriver.ChromeOptions()
    options.binary_location = shutil.which("chromium")
    for argument in (
        "--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
        # It speaks to this machine alone.
        "--disable-background-networking", "--disable-component-update", "--disable-sync",
        "--no-first-run", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        f"--window-size={width},{height}", "--lang=en-US",
        # Half of a page load's work is otherwise a new process, the browser's own toolbar, and
        # requests that pass through another process and a cache on disk.
        "--kiosk", "--incognito", "--disable-extensions", "--disable-site-isolation-trials",
        "--enable-features=NetworkServiceInProcess2",
        "--disable-features=BackForwardCache,ProactivelySwapBrowsingInstance,RenderDocument,"
        "SpareRendererForSitePerProcess,WebUIOmniboxPopup,WebUIOmniboxAimPopup",
    ):
        options.add_argument(argument)
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    driver = webdriver.Chrome(options, webdriver.ChromeService(shutil.which("chromedriver")))
    driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
        "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 700,
    })
    driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {
        "features": [{"name": "prefers-color-scheme", "value": "dark" if dark else "light"}],
    })
    return driver


class Page:
    """What a person sees of the page, and does with it."""

    def __init__(self, driver, port):
        self.driver = driver
        self.url = f"http://127.0.0.1:{port}/ui/"
        self.is_loaded = False

    def open(self, address=""):
        """Opens a view anew. Only the first call must load the page, which takes 50 requests."""
        if not (self.is_loaded and self.evaluate(NAVIGATE, address)):
            self.load(address)

    def load(self, address=""):
        self.is_loaded = True
        # With another query, the browser loads the page anew instead of only following the address.
        self.driver.get(f"{self.url}?{next(LOADS)}{address}")

    def all(self, selector):
        return self.driver.find_elements(By.CSS_SELECTOR, selector)

    def evaluate(self, function, *arguments):
        """Calls a function on JSON values, without the costly wrapper of `execute_script`."""
        response = self.driver.execute_cdp_cmd("Runtime.evaluate", {
            "expression": f"({function})(...{json.dumps(arguments)})", "returnByValue": True,
            "awaitPromise": True})
        assert "exceptionDetails" not in response, response
        return response["result"].get("value")

    def texts(self, selector):
        """What each of these shows, read at once: the page may be building them anew."""
        return self.evaluate(TEXTS, selector)

    def text(self, selector):
        return "\n".join(self.texts(selector))

    def until(self, what, condition):
        """Waits until something holds, and gives what it gave."""
        ignored = (NoSuchElementException, StaleElementReferenceException,
                   ElementNotInteractableException)
        wait = WebDriverWait(self.driver, HANG_SECONDS, 0.05, ignored)
        try:
            return wait.until(lambda _: condition())
        except TimeoutException:
            shown = self.driver.execute_script("return document.body.innerText")
            said = "\n".join(self.complaints())
            raise AssertionError(f"in vain: {what}. The page shows:\n{shown}\n{said}") from None

    def shows(self, selector, text):
        self.until(f"{selector} shows {text!r}", lambda: self.evaluate(AWAIT_TEXT, selector, text))

    def press(self, *keys):
        """Presses keys, wherever the focus is."""
        actions = webdriver.ActionChains(self.driver)
        for key in keys:
            actions.send_keys(key)
        actions.perform()

    def save(self):
        webdriver.ActionChains(self.driver).key_down(Keys.CONTROL).send_keys("s").key_up(
            Keys.CONTROL).perform()

    def click(self, label, within="body"):
        """Clicks the button or link with this text, which must not load another page."""
        def found():
            if point := self.evaluate(AIM, f"{within} button, {within} a", label):
                for kind in "mousePressed", "mouseReleased":
                    self.driver.execute_cdp_cmd("Input.dispatchMouseEvent", {
                        "type": kind, "button": "left", "clickCount": 1, **point})
            return point and self.evaluate(HAS_HIT)
        self.until(f"there is {label!r} to click", found)

    def accept_untested(self):
        """Ticks the box that promoting or spreading untested values requires."""
        self.until("it asks", lambda: self.all("dialog #untested"))[0].click()

    def write(self, text):
        """Puts a text in place of the value that is edited."""
        field = self.until("there is an editor", lambda: self.all("textarea"))[0]
        field.clear()
        field.send_keys(text)

    def complaints(self):
        """What the browser had to say of the page: errors, and what its policy forbade."""
        return [line["message"] for line in self.driver.get_log("browser")
                if line["level"] == "SEVERE"]
