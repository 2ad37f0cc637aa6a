"""Tests the forum in a real browser while members are killed and a board is deleted.

Run it with `make test-forum`. Requires Debian's chromium, chromium-driver and python3-selenium.
"""
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By
from selenium.webdriver.support.ui import WebDriverWait

HERE = Path(__file__).resolve().parent
BUILD = HERE.parent.parent / "build"
ARCHIVE = f"--repository=file://{BUILD}/forum/archive"
TIMEOUT_SECONDS = 60


class User:
    """A forum user with a browser."""

    def __init__(self, url, language="en"):
        options = webdriver.ChromeOptions()
        options.add_argument("--headless=new")
        if os.getuid() == 0:
            options.add_argument("--no-sandbox")  # Chromium's sandbox does not work as root
        self.browser = webdriver.Chrome(options=options, service=Service("/usr/bin/chromedriver"))
        self.url = url
        self.browser.get(url)
        self.browser.execute_script("localStorage.language = arguments[0]", language)

    def open(self, path):
        self.browser.get(self.url + path)

    def find(self, selector):
        return self.wait(lambda browser: browser.find_element(By.CSS_SELECTOR, selector))

    def sees(self, text):
        self.wait(lambda browser: text in browser.find_element(By.ID, "page").text)

    def wait(self, condition):
        waiting = WebDriverWait(self.browser, TIMEOUT_SECONDS, 0.1, [Exception])
        return waiting.until(condition)

    def send(self, **fields):
        for name, text in fields.items():
            self.find(f"main [name={name}]").send_keys(text)
        self.find("main button.main").click()

    def create_topic(self, board, title, text):
        self.open("/" + board)
        self.send(title=title, text=text)
        self.sees(text)

    def join(self, name):
        self.open("/join")
        self.send(name=name, password="secret " + name)
        self.wait(lambda browser: name in browser.find_element(By.ID, "account").text)

    def write(self, text):
        """Replies to the open topic. If the request fails, resubmits as a user would: the form keeps its
        text."""
        self.find("main [name=text]").send_keys(text)

        def is_sent(browser):
            if text in browser.find_element(By.ID, "page").text:
                return True
            button = browser.find_element(By.CSS_SELECTOR, "main button.main")
            if button.is_enabled() and browser.find_element(
                    By.CSS_SELECTOR, "main [name=text]").get_property("value"):
                button.click()
            return False
        self.wait(is_sent)


class Forum:
    """The `run` script and its output."""

    def __init__(self):
        self.process = subprocess.Popen([sys.executable, HERE / "run", "--port", "0"], text=True,
                                        stdout=subprocess.PIPE)
        self.members = {}
        self.endpoints = ""
        self.url = self.read_until(r"web listening on (\S+)")

    def read_until(self, pattern):
        for line in self.process.stdout:
            if found := re.match(r"(n\d): .*pid (\d+)", line):
                self.members[found[1]] = int(found[2])
            if found := re.match(r"For holdfastctl: export HOLDFASTCTL_ENDPOINTS=(\S+)", line):
                self.endpoints = found[1]
            if found := re.match(pattern, line):
                return found[1]
        raise AssertionError("the forum exited")

    def kill(self, member):
        os.kill(self.members.pop(member), signal.SIGKILL)

    def start_ctl(self, *arguments):
        return subprocess.Popen([BUILD / "holdfastctl", *arguments], text=True, stdout=subprocess.PIPE,
                                env={**os.environ, "HOLDFASTCTL_ENDPOINTS": self.endpoints})

    def ctl(self, *arguments):
        process = self.start_ctl(*arguments)
        printed, _ = process.communicate()
        assert process.returncode == 0
        return printed

    def find_deletion(self, prefix):
        """Returns the revision that deleted these keys. It reaches the archive in about a second."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            printed = self.start_ctl("blame", prefix, ARCHIVE).communicate()[0]
            if found := re.search(r"^(\d+) .*  delete ", printed, re.M):
                return int(found[1])
        raise AssertionError("the deletion did not appear in the archive")


@pytest.fixture
def forum():
    forum = Forum()
    yield forum
    forum.process.terminate()
    forum.process.communicate()


@pytest.fixture
def people(forum):
    mara, lilei = User(forum.url), User(forum.url, "zh")
    try:
        mara.join("Mara")
        lilei.join("李雷")
        yield mara, lilei
    finally:
        mara.browser.quit()
        lilei.browser.quit()


def test_users_post_while_members_fail(forum, people):
    mara, lilei = people
    mara.create_topic("tech", "Which tea?", "Green or black?")
    lilei.open("/tech")
    lilei.wait(lambda browser: browser.find_element(By.LINK_TEXT, "Which tea?").click() or True)
    lilei.sees("Green or black?")

    lilei.write("绿茶。")
    mara.sees("绿茶。")  # without reloading the page

    forum.kill("n1")
    mara.write("A member is down, and I can still post.")
    lilei.sees("A member is down, and I can still post.")
    for i in range(5):
        lilei.write(f"回复 {i}")
    mara.sees("回复 4")
    forum.read_until("(n1): pid")
    forum.kill("n2")  # the only member in its zone
    lilei.write("第二个区域没了，论坛还在。")
    mara.sees("论坛还在")

    mara.open("/messages/" + "李雷")
    mara.send(text="See you at four.")
    lilei.open("/messages")
    lilei.sees("See you at four.")


def test_new_instance_is_discovered(forum):
    """The other instances discover a new one automatically."""
    prefix = "forum/services/posts/"

    def known():
        return [line for line in forum.ctl("get", prefix, "--prefix", "--keys-only").splitlines() if line]
    deadline = time.monotonic() + TIMEOUT_SECONDS
    with subprocess.Popen([sys.executable, HERE / "run", "--add", "posts"]) as added:
        try:
            while len(known()) < 3 and time.monotonic() < deadline:
                time.sleep(0.1)
            assert len(known()) == 3
        finally:
            added.terminate()


def test_deleted_board_is_restored(forum, people):
    """Follows the procedure in README.md while a user keeps posting."""
    mara, lilei = people
    mara.create_topic("tech", "Which tea?", "Green or black?")
    mara.write("Green, then.")
    lilei.create_topic("books", "红楼梦", "第一回")

    forum.ctl("del", "forum/in/tech/", "--prefix")
    mara.open("/tech")
    mara.sees("Nothing here yet.")
    mara.create_topic("tech", "Where is my topic?", "It was here a minute ago.")

    revision = forum.find_deletion("forum/in/tech/topics/")
    restoring = forum.start_ctl("restore", ARCHIVE, f"--revision={revision - 1}",
                                "--prefix=forum/in/tech/", f"--into={forum.endpoints}")
    lilei.write("第二回")
    assert "Restored  3 of 3 keys" in restoring.communicate()[0]  # topic, reply, index entry
    lilei.write("第三回")

    mara.open("/tech")
    mara.sees("Where is my topic?")
    mara.find("main").find_element(By.LINK_TEXT, "Which tea?").click()
    mara.sees("Green, then.")
    mara.write("Here it is again.")


if __name__ == "__main__":
    sys.exit(pytest.main(["-q", "-p", "no:cacheprovider", __file__]))
