"""A page in headless Chromium."""

import os
import subprocess

from selenium import webdriver
from selenium.common.exceptions import WebDriverException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By
from selenium.webdriver.support.ui import WebDriverWait

from harness.certs import openssl
from harness.cluster import WAIT_S


def install_certificate(home, authority, name):
    """Issues a client certificate, and imports it and its CA into the certificate store under `home`."""
    cert, key = authority.sign(name)
    store, bundle = home / ".pki/nssdb", home / f"{name}.p12"
    store.mkdir(parents=True)
    openssl("pkcs12", "-export", "-in", cert, "-inkey", key, "-passout", "pass:secret", "-out", bundle)
    for command in (["certutil", "-N", "--empty-password"], ["certutil", "-A", "-n", "ca", "-t", "C,,", "-i", authority.cert],
                    ["pk12util", "-i", bundle, "-W", "secret"]):
        subprocess.run([*command, "-d", f"sql:{store}"], check=True, stdout=subprocess.DEVNULL)


class Page:
    def __init__(self, width=1280, height=900, home=None):
        """With `home`, the browser presents the certificate that is installed there, without asking."""
        options = webdriver.ChromeOptions()
        for argument in "--headless=new", "--disable-gpu", "--disable-dev-shm-usage":
            options.add_argument(argument)
        if os.getuid() == 0:
            options.add_argument("--no-sandbox")  # Chromium refuses to run as root with its sandbox
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        env = dict(os.environ)
        if home:
            env["HOME"] = str(home)
            options.add_experimental_option("prefs", {
                "profile.content_settings.exceptions.auto_select_certificate": {"*,*": {"setting": {"filters": [{}]}}}})
        self.browser = webdriver.Chrome(options=options, service=Service("/usr/bin/chromedriver", env=env))
        self.resize(width, height)

    def resize(self, width, height):
        self.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 500})

    def theme(self, name):
        """Emulates the system's color scheme: "light" or "dark"."""
        self.browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {
            "features": [{"name": "prefers-color-scheme", "value": name}]})

    def open(self, url):
        self.browser.get(url)

    def run(self, script, *arguments):
        """Evaluates an expression in the page."""
        return self.browser.execute_script(f"return {script}", *arguments)

    def wait_for(self, condition, *arguments):
        """Waits until the expression is true."""
        def holds(_):
            return self.run(condition, *arguments)
        waiting = WebDriverWait(self.browser, WAIT_S, 0.05, [WebDriverException])
        return waiting.until(holds, f"{condition}\n{self.text('body')}")

    def text(self, selector):
        """Returns the visible text of the first matching element, or "" if there is none."""
        return self.run("document.querySelector(arguments[0])?.innerText ?? ''", selector)

    def shows(self, selector, text):
        """Waits until the element's text is exactly `text`."""
        self.wait_for("document.querySelector(arguments[0])?.innerText === arguments[1]", selector, text)

    def click(self, selector, text=""):
        """Clicks the first matching element whose text starts with `text`."""
        self.wait_for("""[...document.querySelectorAll(arguments[0])]
            .some((e) => e.innerText.startsWith(arguments[1]))""", selector, text)
        elements = self.browser.find_elements(By.CSS_SELECTOR, selector)
        next(e for e in elements if e.text.startswith(text)).click()

    def press(self, *keys):
        self.browser.switch_to.active_element.send_keys(*keys)

    def errors(self):
        """Returns the exceptions and Content Security Policy violations since the last call."""
        return [entry["message"] for entry in self.browser.get_log("browser") if entry["level"] == "SEVERE"]

    def close(self):
        self.browser.quit()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
