"""A page in headless Chromium."""

import os

from selenium import webdriver
from selenium.common.exceptions import WebDriverException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By
from selenium.webdriver.support.ui import WebDriverWait

from harness.cluster import WAIT_S


class Page:
    def __init__(self, width=1280, height=900):
        options = webdriver.ChromeOptions()
        for argument in "--headless=new", "--disable-gpu", "--disable-dev-shm-usage":
            options.add_argument(argument)
        if os.getuid() == 0:
            options.add_argument("--no-sandbox")  # Chromium does not start as root with it
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.browser = webdriver.Chrome(options=options, service=Service("/usr/bin/chromedriver"))
        self.resize(width, height)

    def resize(self, width, height):
        self.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 500})

    def theme(self, name):
        """light or dark, as if the system were set to it"""
        self.browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {
            "features": [{"name": "prefers-color-scheme", "value": name}]})

    def open(self, url):
        self.browser.get(url)

    def run(self, script, *arguments):
        """The value of an expression in the page."""
        return self.browser.execute_script(f"return {script}", *arguments)

    def wait_for(self, condition, *arguments):
        """Until the expression is true."""
        def holds(_):
            return self.run(condition, *arguments)
        waiting = WebDriverWait(self.browser, WAIT_S, 0.05, [WebDriverException])
        return waiting.until(holds, f"{condition}\n{self.text('body')}")

    def text(self, selector):
        """What is to be read in the first such element; "" if there is none."""
        return self.run("document.querySelector(arguments[0])?.innerText ?? ''", selector)

    def shows(self, selector, text):
        """Waits until that element says this and nothing else."""
        self.wait_for("document.querySelector(arguments[0])?.innerText === arguments[1]", selector, text)

    def click(self, selector, text=""):
        """The first such element that begins with this text."""
        self.wait_for("""[...document.querySelectorAll(arguments[0])]
            .some((e) => e.innerText.startsWith(arguments[1]))""", selector, text)
        elements = self.browser.find_elements(By.CSS_SELECTOR, selector)
        next(e for e in elements if e.text.startswith(text)).click()

    def press(self, *keys):
        self.browser.switch_to.active_element.send_keys(*keys)

    def errors(self):
        """Exceptions, and what the page's policy forbade, since the last call."""
        return [entry["message"] for entry in self.browser.get_log("browser") if entry["level"] == "SEVERE"]

    def close(self):
        self.browser.quit()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
