"""What a view shows belongs to one user and one visit, and has an age."""

import pytest
from selenium.webdriver.common.keys import Keys

from harness.http1 import b64


@pytest.mark.smoke
def test_the_next_user_sees_nothing_of_the_last(new_site, page):
    site = new_site(1, "--zone=secret-zone")
    for key in b"ann/key", b"vault/open", b"vault/secret-name":
        site.put(key, b"secret-value")
    site.enable_auth("role add ann", "role grant-permission ann read ann/ --prefix", "user grant-role ann ann")
    page.open(site.console("keys/vault/open"))
    page.sign_in("root")
    page.shows("pre", "secret-value")
    page.find("[role=treeitem]", "secret-name")
    page.click("button", "Edit")
    site.ctl("user", "passwd", "root", "--interactive=false", stdin=b"changed\n")  # ends root's token
    page.contains("dialog", "Your session has ended")
    assert "secret-" not in page.run("document.documentElement.outerHTML")
    assert page.text("#cluster") == ""
    page.sign_in("ann")
    page.shows(".value .note", "permission denied")
    page.shows("[role=treeitem] .name", "ann/")
    assert page.texts("[role=treeitem] .name") == ["ann/"]
    page.click("#views a", "Cluster")
    page.contains("main", "require the root role")
    assert "secret-" not in page.run("document.documentElement.outerHTML")


@pytest.mark.smoke
def test_escape_leaves_a_way_to_sign_in(new_site, page):
    site = new_site(1)
    site.enable_auth()
    page.open(site.console())
    page.fill("dialog input", Keys.ESCAPE, Keys.ESCAPE)
    page.sign_in("root")
    page.shows("h1", "Single member: no fault tolerance")


@pytest.mark.smoke
def test_returning_to_keys_shows_the_present_and_staying_shows_its_age(site, page):
    for key in b"gone/1", b"gone/2", b"kept/1":
        site.put(key, b"")
    page.open(site.console("keys/"))
    page.shows("#row-gone\\/ .count", "2")
    page.click("#views a", "Alarms")
    page.find("h2", "Runbook")
    site.ctl("del", "gone/", "--prefix")
    site.put(b"kept/2", b"")
    page.click("#views a", "Keys")
    page.shows("#row-kept\\/ .count", "2")
    assert "gone/" not in page.text("[role=tree]")
    age = page.find(".tree .freshness time").text
    page.wait_for("document.querySelector('.tree .freshness time').innerText !== arguments[0]", age)


def test_an_expired_lease_disappears(site, page):
    lease = site.grant(3)
    site.put(b"short", b"", lease)
    page.open(site.console("leases"))
    page.wait_for("""fetch('/v3/lease/keepalive', { method: 'POST', body: JSON.stringify({ ID: arguments[0] }) })
        .then(() => document.querySelector('.lines')?.innerText.includes('short'))""", str(lease))
    page.find("h2", "No leases")


@pytest.mark.smoke
def test_a_slow_view_does_not_replace_the_next(site, page):
    page.open(site.console("alarms"))
    page.hold("/v3/lease/leases")
    page.click("#views a", "Leases")
    page.wait_for("held.length > 0")
    page.click("#views a", "Watch")
    page.shows("h1", "Watch")
    assert page.run("held.every((signal) => signal.aborted)")
    page.release()
    page.fill("[name=prefix]", "slow/", Keys.ENTER)
    page.shows("main [role=status]", "No events yet.")
    assert (page.texts("h1"), page.text(".note")) == (["Watch"], "")


@pytest.mark.parametrize("compacts", [False, pytest.param(True, marks=pytest.mark.smoke)], ids=["resumes", "compacted"])
def test_a_watch_misses_nothing_or_says_so(new_site, page, compacts):
    site = new_site()
    node = next(n for n in site.nodes if n is not site.leader())
    page.open(site.console("watch/live/", node))
    page.shows("main [role=status]", "No events yet.")
    node.kill()
    page.contains("main [role=status]", "Not watching")
    missed = site.put(b"live/1", b"")
    revision = site.put(b"other", b"")
    if compacts:
        site.post("kv/compaction", revision=revision)
    site.put(b"live/2", b"")
    page.block("/v3/watch")  # or the watch might resume before the member has learned of the compaction
    node.start().wait_ready()
    site.post("kv/range", node, key=b64(b"other"))
    page.block()
    page.shows(".events .key", "live/2")
    site.put(b"live/3", b"")
    page.shows(".events .key", "live/3")
    notice = f"Events may be missing: compaction removed revision {missed} before the watch could resume."
    expected = [notice, "live/3", "live/2"] if compacts else ["live/3", "live/2", "live/1"]
    assert page.texts(".note, .events .key") == expected


def test_keys_are_readable_without_a_quorum_and_marked_as_such(new_site, page):
    site = new_site()
    site.put(b"key", b"value")
    for node in site.nodes[1:]:
        node.kill()
    page.open(site.console("keys/key"))
    page.shows("pre", "value")
    page.contains(".value .freshness", "may be behind")
    page.contains(".tree .freshness", "may be behind")
