"""The example forum in a browser, while members are killed and a faulty job deletes a board."""

import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.support.ui import WebDriverWait

from harness.cluster import WAIT_S, holdfastctl, wait_until
from harness.deployment import as_tested
from harness.fixtures import machines  # noqa: F401
from harness.http1 import b64
from harness.pages import steps_of
from page import Page
from sites import SecureSite

RUN = Path(__file__).resolve().parents[2] / "examples/forum/run"
BOARD = "forum/in/tech/"


class User(Page):
    """A forum user with a browser."""

    def __init__(self, url, language="en"):
        super().__init__()
        self.url = url
        self.browser.get(url)
        self.browser.execute_script("localStorage.language = arguments[0]", language)

    def open(self, path):
        self.browser.get(self.url + path)

    def sees(self, text):
        self.wait(lambda browser: text in browser.find_element(By.ID, "page").text)

    def wait(self, condition):
        waiting = WebDriverWait(self.browser, WAIT_S, 0.1, [Exception])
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

    def __init__(self, *flags):
        self.process = subprocess.Popen([sys.executable, RUN, "--port", "0", *flags], text=True,
                                        stdout=subprocess.PIPE)
        self.members = {}
        self.endpoints = ""
        self.url = self.read_until(r"web listening on (\S+)")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.terminate()
        self.process.communicate()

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

    def contents(self, prefix):
        lines = holdfastctl(self.endpoints, "get", prefix, "--prefix").stdout.splitlines()
        return dict(zip(lines[::2], lines[1::2]))


@pytest.fixture
def forum():
    with Forum() as forum:
        wait_until(lambda: len(forum.contents("forum/services/")) == 8, "the services did not register")
        yield forum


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
    with subprocess.Popen([sys.executable, RUN, "--add", "posts"]) as added:
        try:
            wait_until(lambda: len(forum.contents("forum/services/posts/")) == 3)
        finally:
            added.terminate()


def test_missing_client_is_reported_before_anything_starts():
    done = subprocess.run([sys.executable, "-S", RUN], capture_output=True, text=True, timeout=WAIT_S)
    assert (done.returncode, done.stdout) == (1, "") and "pip install etcd3gw" in done.stderr


def test_faulty_job_is_undone(forum, people, tmp_path):
    """Follows the forum's README, and leaves screenshots in `tmp_path`."""
    mara, lilei = people
    mara.create_topic("tech", "Which tea?", "Green or black?")
    lilei.create_topic("books", "红楼梦", "第一回")
    before = forum.contents(BOARD)

    mara.open("/tech")
    mara.sees("How do you back up PostgreSQL?")
    mara.click("#drill button", "Run the faulty job")
    mara.sees("Nothing here yet.")
    mara.create_topic("tech", "Where is my topic?", "It was here a minute ago.")
    # A reply deletes an index entry, so it would be part of the incident, and be undone, until that has ended.
    # The job's three directories join the incident one after another.
    mara.wait(lambda _: mara.text(".incident").startswith(f"Incident 1: {len(before)} keys under {BOARD} "))
    lilei.find(".incident")
    mara.write("The others are gone too.")
    lilei.write("第二回")
    later, books = forum.contents(BOARD), forum.contents("forum/in/books/")

    mara.open("/tech")
    mara.find(".incident")
    assert re.match(rf"Incident 1: \d+ keys under {BOARD} ", mara.text(".incident"))
    assert lilei.text(".incident").startswith("事故 1")
    mara.browser.save_screenshot(str(tmp_path / "incident.png"))

    subprocess.run(mara.text(".incident code") + " --yes", shell=True, check=True, cwd=tmp_path, timeout=WAIT_S)
    assert forum.contents(BOARD) == before | later
    assert forum.contents("forum/in/books/") == books

    mara.shows("#drill button", "Run the faulty job")  # without reloading the page
    mara.wait_for("document.querySelectorAll('.row').length === 32")
    mara.sees("Where is my topic?")
    mara.browser.save_screenshot(str(tmp_path / "undone.png"))
    mara.wait(lambda browser: browser.find_element(By.LINK_TEXT, "Alerts for Redis").click() or True)
    mara.sees("And link to a runbook.")
    mara.write("Here it is again.")


@pytest.fixture(scope="module")
def secure(authority, tmp_path_factory):
    """The forum as a client with a certificate, whose user may touch only its own keys."""
    directory = tmp_path_factory.mktemp("forum")
    with SecureSite(directory, authority, 1) as site:
        site.enable_auth("user add forum --no-password", "role add forum", "user grant-role forum forum",
                         "role grant-permission forum readwrite forum/ --prefix")
        authority.sign("forum", into=(directory / "client.crt", directory / "client.key"))
        (directory / "context.yaml").write_text(
            f"endpoints: {site.node.client_url}\ncacert: {authority.cert}\ncert: client.crt\nkey: client.key\n")
        with Forum("--context", directory) as forum, User(forum.url) as site.mara:
            wait_until(lambda: len(site.ctl("get", "forum/services/", "--prefix", "--keys-only").split()) == 7)
            site.mara.join("Mara")
            yield site


@pytest.mark.smoke
def test_replies_after_the_500th_are_shown(secure):
    mara = secure.mara
    mara.create_topic("books", "Long", "A long topic")
    prefix = "forum/in/books/replies/" + mara.run("location.pathname").split("/")[2]
    for first in range(0, 1100, 100):
        secure.post("kv/txn", success=[{"request_put": {
            "key": b64(f"{prefix}/{i:013}-0".encode()), "value": b64(json.dumps({"author": "Ada", "text": f"#{i}", "at": i}).encode())}}
            for i in range(first, first + 100)])
    mara.browser.refresh()
    mara.send(text="The last")
    mara.sees("The last")
    assert mara.texts(".post .text")[1:] == [*(f"#{i}" for i in range(1100)), "The last"]


def test_a_form_error_is_on_the_screen(secure):
    mara = secure.mara
    mara.resize(390, 300)
    mara.open("/lounge")
    mara.send(title=121 * "x", text="text")
    box = mara.run("arguments[0].getBoundingClientRect()", mara.find("[role=alert]", "This text is too long."))
    mara.resize(1280, 900)
    assert 0 <= box["top"] < box["bottom"] <= 301


def test_the_unread_badge_follows_the_messages(secure):
    mara = secure.mara
    mara.open("/")
    with User(mara.url) as omar:
        omar.join("Omar")
        omar.open("/messages/Mara")
        omar.send(text="Hello")
        mara.find("#unread:not([hidden])", "1")
    mara.click("#account a")
    mara.click("main a", "Omar")
    mara.find("h1", "Write to Omar")
    assert mara.text("#account a") == "Messages"


def test_changing_the_language_keeps_a_draft(secure):
    mara = secure.mara
    mara.open("/lounge")
    mara.fill("[name=title]", "Half")
    mara.fill("[name=text]", "a thought")
    for button in "发布", "Publish":
        mara.click("#language")
        mara.shows("button.main", button)
        assert mara.run("[...document.querySelectorAll('main [name]')].map((e) => e.value)") == ["Half", "a thought"]


def test_an_unknown_board_is_not_found(secure):
    secure.mara.open("/no-such-board")
    secure.mara.shows("#notice", "This page does not exist or has been deleted.")
    assert secure.mara.text("#page") == ""


def test_a_missing_context_is_explained(tmp_path):
    done = subprocess.run([sys.executable, RUN, "--context", tmp_path], capture_output=True, text=True, timeout=WAIT_S)
    assert done.returncode == 1 and "No such file or directory. List `forum` under `clients`" in done.stderr


def test_the_forum_survives_the_disasters_of_its_readme(machines):  # noqa: F811
    english, chinese = (steps_of(f"../examples/forum/{name}", as_tested) for name in ("README.md", "README.zh.md"))
    assert [step.command for step in english] == [step.command for step in chinese]
    connect, lose_member, start_member, lose_disks, restore, lose_region = english
    texts = []

    def request(path, **body):
        """Repeats it while the forum is unavailable, as a user would."""
        command = "curl -sf -b cookies -c cookies http://127.0.0.1:8080" + path + (f" -d '{json.dumps(body)}'" if body else "")
        results = []
        wait_until(lambda: results.append(machines.call(command)) or results[-1][0] == 0, f"{path} keeps failing")
        return json.loads(results[-1][1])

    def start():
        machines.sh(f"{sys.executable} {RUN} --context prod/forum >>forum.log 2>&1 & echo $! >forum.pid")

    def post(text):
        request("/api/posts/board/tech", title=text, text=text)
        texts.append(text)
        assert {topic["title"] for topic in request("/api/posts/board/tech")} == set(texts)
        machines.sh(f"holdfastctl backup mark after-{text}")  # waits for the archive

    machines.follow("install.md#set-up-a-cluster")
    machines.take(connect)
    start()
    request("/enter/join", name="Mara", password="secret")
    post("start")
    machines.take(lose_member)
    post("member")
    for step in start_member, lose_disks, restore:
        machines.take(step)
    post("disks")
    machines.follow("failover.md#set-up-standbys")
    machines.sh("kill $(cat forum.pid); tail --pid=$(cat forum.pid) -f /dev/null")
    start()
    post("standbys")
    machines.take(lose_region)
    post("region")
