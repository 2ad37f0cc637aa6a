"""The /console page in a browser: what an operator sees and can do, including by keyboard."""

import base64
import json
import urllib.request

import pytest
from selenium.webdriver.common.keys import Keys

from harness.cluster import Cluster, holdfastctl, leader_of
from harness.faults import FAST
from page import Page

ZONES = "rack-a", "rack-b", "rack-c"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, FAST) as cluster:
        for node, zone in zip(cluster.nodes, ZONES):
            node.flags += ["--zone", zone]
        yield cluster.start()


@pytest.fixture(scope="module")
def node(cluster):
    return cluster.nodes[0]


@pytest.fixture(scope="module")
def browser():
    with Page() as page:
        yield page


@pytest.fixture
def page(browser):
    """Fails the test on a script error or a Content Security Policy violation."""
    browser.open("about:blank")
    browser.errors()
    yield browser
    assert browser.errors() == []


def console(node, view=""):
    return f"{node.client_url}/console#/{view}"


def put(node, key, value):
    request = {"key": base64.b64encode(key).decode(), "value": base64.b64encode(value).decode()}
    urllib.request.urlopen(f"{node.client_url}/v3/kv/put", json.dumps(request).encode()).close()


def test_heading_shows_fault_tolerance(page):
    with Cluster(3, FAST) as cluster:
        node, *others = cluster.start().nodes
        page.open(console(node))
        page.shows("h1", "Healthy: tolerates 1 failure")
        assert page.run("document.querySelectorAll('table.stacks tbody tr').length") == 3
        others[0].kill()
        page.shows("h1", "Degraded: one more failure loses quorum")
        page.wait_for("document.querySelector('.findings').innerText.includes('n2 is unreachable')")
        others[1].kill()
        page.shows("h1", "Unavailable: quorum is lost")
        page.click(".findings a")
        page.wait_for("document.querySelector('.finding[open]').innerText.includes('start the members')")
        page.errors()  # discard the errors of requests without a quorum


def test_keys_and_values_are_not_interpreted_as_html(node, page):
    """The key and the value would run a script if they were interpreted as HTML."""
    evil = b"<img src=x onerror=document.title='evil'>"
    put(node, b"app/" + evil, evil)
    put(node, b"app/config/a", b'{"n":9007199254740993}')
    page.open(console(node, "keys/app/config/a"))
    page.wait_for("document.querySelector('pre').innerText.includes('\"n\": 9007199254740993')")
    page.click("[role=treeitem]", "<img")
    page.shows("pre", evil.decode())
    assert page.run("document.images.length") == 0


def test_deeply_nested_json_is_shown_in_linear_space(node, page):
    depth = 2000
    put(node, b"nested", b"[" * depth + b'"core"' + b"]" * depth)
    page.open(console(node, "keys/nested"))
    page.wait_for("document.querySelector('pre').textContent.includes(' \"core\"')")
    assert page.run("document.querySelector('pre').textContent.length") < 100 * depth


def test_the_key_tree_can_be_navigated_by_keyboard(node, page):
    put(node, b"tree/a/b", b"deep")
    put(node, b"tree/c", b"flat")
    page.open(console(node, "keys/"))
    page.wait_for("document.querySelector('#row-tree\\\\/')")
    page.run("document.querySelector('#row-tree\\\\/').focus()")
    page.press(Keys.ARROW_RIGHT)
    page.wait_for("document.querySelectorAll('[aria-level=\"2\"]').length === 2")
    page.press(Keys.ARROW_DOWN, Keys.ARROW_DOWN)
    page.press(Keys.ENTER)
    page.shows("pre", "flat")


def write(page, text):
    page.click("button", "Edit")
    page.wait_for("document.querySelector('textarea')")
    page.run("document.querySelector('textarea').value = arguments[0]", text)


def test_an_edit_does_not_silently_overwrite_a_concurrent_write(node, page):
    put(node, b"edit", b"one")
    page.open(console(node, "keys/edit"))
    page.shows("pre", "one")
    write(page, "mine")
    put(node, b"edit", b"theirs")
    page.click(".editor .primary")
    page.wait_for("document.querySelector('.note').innerText.startsWith('Another client modified this key')")
    assert page.run("document.querySelector('textarea').value") == "mine"
    page.click(".editor .primary")
    page.shows("pre", "mine")
    page.wait_for("document.querySelectorAll('.value tbody tr').length === 3")


def test_diff_between_two_revisions(node, page):
    for n in 1, 2, 3:
        put(node, b"versions", b'{"a": %d, "b": 0}' % n)
    page.open(console(node, "keys/versions"))
    page.wait_for("document.querySelectorAll('input[name=from]').length === 3")
    page.click("tbody tr:last-child input[name=from]")
    page.shows(".removed", '-   "a": 1,\n')
    page.shows(".added", '+   "a": 3,\n')


def test_a_prefix_is_watched(node, page):
    page.open(console(node, "watch/live/"))
    page.shows("main [role=status]", "No events yet.")
    put(node, b"live/a", b"1")
    page.shows(".events .key a", "live/a")


def test_leases_and_locks(cluster, node, page):
    lease = holdfastctl(node.endpoint, "lease", "grant", "600").stdout.split()[1].decode()
    lease = lease.lstrip("0")  # as in a lock's key
    holdfastctl(node.endpoint, "put", f"--lease={lease}", f"locks/deploy/{lease}", "me")
    page.open(console(node, "leases"))
    page.shows("tbody th.key a", "locks/deploy")
    page.shows(".lines th.key", lease)


def test_a_new_leader_is_on_the_timeline(cluster, node, page):
    page.open(console(node))
    page.wait_for("document.querySelectorAll('.leader-span:not(.none)').length > 0")
    old = leader_of(cluster)
    new = next(n for n in cluster.nodes if n is not old)
    member = json.loads(holdfastctl(new.endpoint, "endpoint", "status", "-w", "json").stdout)[0]
    holdfastctl(old.endpoint, "move-leader", f"{member['Status']['header']['member_id']:x}")
    page.wait_for("document.querySelector('.leads').closest('tr').innerText.startsWith(arguments[0])", new.name)


def test_users_log_in(page):
    with Cluster(1, FAST) as cluster:
        node = cluster.start().nodes[0]
        put(node, b"theirs", b"value")
        for command in ("user add root:secret", "user grant-role root root", "user add ann:secret", "auth enable"):
            holdfastctl(node.endpoint, *command.split())
        page.open(console(node, "keys/theirs"))
        page.wait_for("document.querySelector('dialog').open")
        page.press("ann", Keys.TAB, "wrong", Keys.ENTER)
        page.wait_for("document.querySelector('#login-error').innerText.startsWith('authentication failed')")
        page.press(Keys.CONTROL + "a")
        page.press("secret", Keys.ENTER)
        page.shows("#user", "Sign out ann")
        page.shows(".note", "permission denied")
        page.click("#user")
        page.wait_for("document.querySelector('dialog').open")
        page.press("root", Keys.TAB, "secret", Keys.ENTER)
        page.shows("pre", "value")
        page.errors()  # discard the errors of denied requests


def test_backups_view_shows_the_latest_restore_point(tmp_path, page):
    with Cluster(1, [*FAST, f"--backup-repository=file://{tmp_path}"]) as cluster:
        node = cluster.start().nodes[0]
        put(node, b"key", b"value")
        page.open(console(node, "backups"))
        page.wait_for("/^Latest restore point: [-\\d]{10} [:\\d]{8}Z$/.test(document.querySelector('h1').innerText)")


@pytest.mark.parametrize("width", [1280, 390])
def test_nothing_is_wider_than_the_window(node, page, width):
    """Even on a phone, only the text of a value may scroll horizontally."""
    put(node, b"wide/" + 60 * b"key" + b"/name", 60 * b"value" + bytes(range(256)))
    page.resize(width, 800)
    for view in "", "keys/", "keys/wide/" + 60 * "key" + "/name", "watch/wide/", "leases", "backups", "alarms":
        page.open(console(node, view))
        page.wait_for("document.querySelector('#served').innerText !== ''")
        wide = page.run("""document.documentElement.scrollWidth <= arguments[0] ? [] : [...document.querySelectorAll('main *')]
            .filter((e) => e.getBoundingClientRect().right > arguments[0]).map((e) => e.outerHTML.slice(0, 200))""", width)
        assert wide == [], view
    page.resize(1280, 900)


def test_every_control_has_an_accessible_name(node, page):
    """Screen readers need a label for every interactive element."""
    for view in "", "keys/edit", "watch/", "leases", "backups", "alarms":
        page.open(console(node, view))
        page.wait_for("document.querySelector('h1')")
        nameless = page.run("""[...document.querySelectorAll('a, button, input, textarea, summary, meter, [tabindex="0"]')]
            .filter((e) => e.checkVisibility() && !(e.innerText || e.ariaLabel || e.labels?.length))
            .map((e) => e.outerHTML)""")
        assert nameless == [], view
