"""Debian's Chromium without a window, as the tests of the page use it."""

import itertools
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
# One script, because each of WebDriver's questions about an element takes a round trip.
LABELLED = r"""return [...document.querySelectorAll(arguments[0])].find((e) =>
    e.checkVisibility({ opacityProperty: true, visibilityProperty: true })
    && e.innerText.trim().split('\n')[0] === arguments[1])"""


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

    def open(self, address=""):
        # With another query, the browser loads the page anew instead of only following the address.
        self.driver.get(f"{self.url}?{next(LOADS)}{address}")

    def all(self, selector):
        return self.driver.find_elements(By.CSS_SELECTOR, selector)

    def texts(self, selector):
        """What each of these shows, read at once: the page may be building them anew."""
        return self.driver.execute_script(
            "return Array.from(document.querySelectorAll(arguments[0]), (e) => e.innerText)",
            selector)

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
        self.until(f"{selector} shows {text!r}", lambda: text in self.text(selector))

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
        """Clicks the button or link with this text."""
        def found():
            target = self.driver.execute_script(LABELLED, f"{within} button, {within} a", label)
            if target:
                target.click()
            return target
        self.until(f"there is {label!r} to click", found)

    def write(self, text):
        """Puts a text in place of the value that is edited."""
        field = self.until("there is an editor", lambda: self.all("textarea"))[0]
        field.clear()
        field.send_keys(text)

    def complaints(self):
        """What the browser had to say of the page: errors, and what its policy forbade."""
        return [line["message"] for line in self.driver.get_log("browser")
                if line["level"] == "SEVERE"]
