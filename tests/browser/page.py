"""A page in headless Chromium."""

import os
import shutil
import subprocess

from selenium import webdriver
from selenium.common.exceptions import StaleElementReferenceException, TimeoutException, WebDriverException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.ui import WebDriverWait

from harness.certs import openssl
from harness.cluster import WAIT_S


def install_certificate(home, authority, name, **subject):
    """Issues a client certificate, and imports it and its CA into the certificate store under `home`."""
    cert, key = authority.sign(name, **subject)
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
        options.binary_location = shutil.which("chromium")
        for argument in ("--headless=new", "--disable-gpu", "--disable-dev-shm-usage", "--disable-quic", "--no-first-run",
                         "--disable-background-networking", "--disable-component-update", "--disable-sync",
                         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"):
            options.add_argument(argument)
        if os.getuid() == 0:
            options.add_argument("--no-sandbox")  # Chromium refuses to run as root with its sandbox
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        env = dict(os.environ)
        if home:
            env["HOME"] = str(home)
            options.add_experimental_option("prefs", {
                "profile.content_settings.exceptions.auto_select_certificate": {"*,*": {"setting": {"filters": [{}]}}}})
        self.browser = webdriver.Chrome(options=options, service=Service(shutil.which("chromedriver"), env=env))
        self.log = []
        self.resize(width, height)

    def hurry(self):
        """Makes every page poll five times as often. Its timeouts stay as they are."""
        self.browser.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": """
            const original = setTimeout;
            window.setTimeout = (fn, ms, ...rest) => original(fn, ms >= 1000 ? ms / 5 : ms, ...rest);"""})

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
        try:
            return waiting.until(holds)
        except TimeoutException:
            raise AssertionError(f"{condition} {arguments}\n{self.text('body')[:3000]}\n{self.errors()}") from None

    def text(self, selector):
        """Returns the visible text of the first matching element, or "" if there is none."""
        return self.run("document.querySelector(arguments[0])?.innerText ?? ''", selector)

    def shows(self, selector, text):
        """Waits until the element's text is exactly `text`."""
        self.wait_for("document.querySelector(arguments[0])?.innerText === arguments[1]", selector, text)

    def contains(self, selector, text):
        self.wait_for("document.querySelector(arguments[0]).innerText.includes(arguments[1])", selector, text)

    def texts(self, selector):
        return self.run("[...document.querySelectorAll(arguments[0])].map((e) => e.innerText.trim())", selector)

    def find(self, selector, text=""):
        """Waits for a matching element whose text starts with `text`, and returns the first."""
        return self.wait_for("[...document.querySelectorAll(arguments[0])].find((e) => e.innerText.startsWith(arguments[1]))",
                             selector, text)

    def click(self, selector, text=""):
        """Tries again if the page replaces the element meanwhile."""
        waiting = WebDriverWait(self.browser, WAIT_S, 0.05, [StaleElementReferenceException])
        waiting.until(lambda _: self.find(selector, text).click() or True)

    def activate(self, selector, text=""):
        """Like click, but without the mouse, which is much faster."""
        self.run("arguments[0].click()", self.find(selector, text))

    def press(self, *keys):
        self.browser.switch_to.active_element.send_keys(*keys)

    def fill(self, selector, *keys):
        """Replaces the text of an input."""
        self.find(selector).send_keys(Keys.CONTROL, "a", Keys.NULL, *keys)

    def sign_in(self, name):
        self.fill("dialog input", name, Keys.TAB, "secret", Keys.ENTER)
        self.shows("#user", f"Sign out {name}")

    def hold(self, path):
        """Delays the responses to requests for `path` until release(). The page lists their signals in `held`."""
        self.run("""(() => {
            const original = fetch, { promise, resolve } = Promise.withResolvers();
            Object.assign(window, { held: [], release: () => { window.fetch = original; resolve(); } });
            window.fetch = async (url, options) => {
              const response = await original(url, options);
              if (url.startsWith(arguments[0])) await (held.push(options.signal), promise);
              return response;
            };
        })()""", path)

    def release(self):
        self.run("release()")

    def block(self, *paths):
        """Makes requests for these paths fail, and no others."""
        self.browser.execute_cdp_cmd("Network.enable", {})
        self.browser.execute_cdp_cmd("Network.setBlockedURLs", {"urls": [f"*{path}" for path in paths]})

    def logged(self):
        self.log += [entry for entry in self.browser.get_log("browser") if entry["level"] == "SEVERE"]
        return self.log

    def clear_log(self):
        self.logged().clear()

    def errors(self):
        """Returns the exceptions and Content Security Policy violations."""
        return [entry["message"] for entry in self.logged() if entry["source"] != "network"]

    def denials(self):
        """Returns the requests that failed with status 403."""
        return [entry["message"] for entry in self.logged() if "status of 403" in entry["message"]]

    def close(self):
        self.browser.quit()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
