"""The console claims only what is true, says what `doctor` says, and its commands work."""

import json
import re

import pytest

from harness.cluster import wait_until

NO_QUORUM = "Unavailable: quorum is lost, or this member is cut off"


def command_for(page, purpose):
    return page.find(".commands tr", purpose).find_element("css selector", "code").text


@pytest.mark.smoke
def test_a_backup_was_never_verified_until_its_drill_is_pasted(new_site, page):
    site = new_site(1)
    page.open(site.console("backups"))
    page.contains("h1", "Latest restore point")
    page.shows(".facts div:last-child dd", "never")
    site.paste(page.find("pre", "holdfastctl backup drill").text)
    site.nodes[0].stop()  # a new leader reads the record at once
    site.nodes[0].start().wait_ready()
    page.wait_for("/ ago$/.test(document.querySelector('.facts div:last-child dd').innerText)")


@pytest.mark.smoke
def test_a_lost_quorum_is_reported_without_a_login(new_site, page):
    site = new_site()
    site.enable_auth()
    for node in site.nodes[1:]:
        node.kill()
    page.open(site.console())
    page.shows("h1", NO_QUORUM)
    page.contains("main", "Start the members that are down")
    assert not re.search(r"\bn[123]\b|127\.0\.0\.1", page.text("body"))
    site.nodes[1].start().wait_ready()
    page.wait_for("!document.querySelector('h1')")
    page.sign_in("root")
    page.shows("h1", "Degraded: one more failure loses quorum")


@pytest.mark.smoke
def test_the_chart_shows_the_new_leader_and_a_dead_console_links_to_the_others(new_site, page):
    site = new_site()
    old = site.leader()
    serving, other = (node for node in site.nodes if node is not old)
    page.open(site.console("", serving))
    page.shows(".strip .readings dt", old.name)
    old.kill()
    page.shows(".strip .readings dt", site.leader().name)

    page.click("#views a", "Keys")
    serving.kill()
    page.contains("#notice", "The data shown is stale")
    assert sorted(page.texts("#notice a")) == sorted([old.client_url, other.client_url])
    page.click("#notice a", other.client_url)
    page.shows("#served", f"via {other.name}")
    page.shows("[aria-current]", "Keys")


def test_the_console_lists_the_findings_of_doctor(site, page):
    def same_findings():
        doctor = json.loads(site.ctl("doctor", "-w", "json", check=False))
        wanted = {f["message"] for f in doctor["findings"] if f["status"] != "ok" and f["check"] != "disk-latency"}
        return all(message in page.text("main") for message in wanted) and len(wanted) >= 3
    page.open(site.console("alarms"))
    page.contains("main", "loses quorum: it runs n1, n2, n3")
    wait_until(same_findings, "the console omits a finding")
    assert page.text("h1") != "No problems detected"
    page.click("#views a", "Cluster")
    page.contains(".recovery [data-key='a member']", "the other voters continue, but losing host")


def test_no_view_shows_a_backtick(site, page):
    page.open(site.console())
    page.contains(".recovery", "holdfastctl backup drill" if site.tls else "all disks")
    assert "`" not in page.run("document.body.textContent")
    page.click("#views a", "Alarms")
    page.find("summary", "Exit codes")
    assert "`" not in page.run("document.body.textContent")


def test_alarms_are_visible_on_a_phone(new_site, page):
    site = new_site()
    site.nodes[2].kill()
    page.resize(360, 740)
    page.open(site.console("keys/"))
    link = page.find("#views a[data-level=bad], #views a[data-level=warn]", "Alarms")
    assert page.run("arguments[0].getBoundingClientRect().right", link) <= 360
    assert page.run("getComputedStyle(arguments[0], '::after').content", link) != "none"


@pytest.mark.smoke
def test_the_leases_that_expire_first_are_listed_with_all_their_keys(new_site, page):
    site = new_site(1)
    for lease in range(1, 302):
        site.grant(100_000 - 100 * lease, lease)
    for lease, count in (301, 12), (300, 30):
        for i in range(count):
            site.put(b"%d/%02d" % (lease, i), b"", lease)
    page.open(site.console("leases"))
    page.find("h2", "301 leases")
    assert page.texts(".lines tbody th") == [f"{lease:x}" for lease in range(301, 101, -1)]
    assert page.texts(".lines tbody tr:first-child td.key a") == [f"301/{i:02}" for i in range(12)]
    page.click("a", "Show all 30 keys")
    page.shows("h1", "Lease 12c")
    page.wait_for("document.querySelectorAll('.lines td.key a').length === 30")


def test_the_commands_for_leases_work(site, page):
    page.open(site.console("leases"))
    lease = int(site.paste(command_for(page, "Grant")).split()[1], 16)
    site.put(b"leased", b"", lease)
    page.click(".lines th a", f"{lease:x}")
    assert "keepalived" in site.paste(command_for(page, "Renew"))
    site.paste(command_for(page, "Revoke"))
    page.contains("main", "This lease has ended")
    assert site.get(b"leased") is None


def test_the_usage_view_and_its_command_name_the_same_prefixes(site, page):
    site.put(b"big/files/a", 100_000 * b"x")
    page.open(site.console("usage"))
    page.click(".icicle a", "big/")
    page.shows(".space tbody th", "big/files/")
    assert "files/" in site.paste(page.text(".space pre"))


def test_the_commands_for_users_work_with_any_name(new_site, page):
    site = new_site(1)
    site.enable_auth()
    user, role = "-o'neil $(id)", "读者"
    page.open(site.console("users"))
    page.sign_in("root")
    for name, text in ("user", user), ("role", role), ("prefix", r"a b\xff/"):
        page.fill(f".fields [name={name}]", text)
    for purpose in "Add a user", "Change the password", "Add a role", "Allow a prefix", "Grant the role":
        site.paste(command_for(page, purpose))
    page.click("button", "Reload")
    page.contains("main", f"{user}\t{role}")
    page.contains("main", r"read and write: prefix a b\xff/")
    for purpose in "Revoke the role", "Delete the user":
        site.paste(command_for(page, purpose))
    assert site.ctl("user", "list").split() == ["ann", "root"]


def test_the_commands_that_bring_keys_back_work(new_site, page):
    site = new_site(1)
    for i in range(40):
        site.put(b"it's/%02d" % i, b"value")
    page.open(site.console("backups"))
    site.paste(page.find("#points code", "holdfastctl backup mark").text)
    page.fill("[name=prefix]", "it's/")
    assert "Latest restore point" in site.paste(page.find("code", "holdfastctl backup status").text)
    site.paste(page.find("pre", "holdfastctl restore").text)
    site.ctl("del", "it's/", "--prefix")
    page.click("#views a", "Changes")
    site.paste(page.find("details[open] pre", "holdfastctl undo").text)
    assert site.get(b"it's/39")[0] == b"value"
