"""The /console page in a browser: what an operator sees and can do, including by keyboard."""

import base64
import ctypes
import json
import shlex
import struct
import urllib.request

import pytest
from selenium.webdriver.common.keys import Keys

from harness import layout
from harness.backup import Backup, add_base_backup, wait_archived
from harness.certs import Authority
from harness.cluster import HOLDFASTCTL, Cluster, Node, free_ports, holdfastctl, leader_of, run, wait_until
from harness.faultfs import FaultFs
from harness.faults import FAST, Writers
from harness.standby import standbys_of, wait_replicating, wait_value
from harness.tls import TlsNode, server_flags
from harness.witness import two_sites
from page import Page, install_certificate

ZONES = "rack-a", "rack-b", "rack-c"
VIEWS = "", "keys/", "watch/", "leases", "users", "usage", "backups", "changes", "alarms"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, FAST) as cluster:
        for node, zone in zip(cluster.nodes, ZONES):
            node.flags += ["--zone", zone]
        yield cluster.start()


@pytest.fixture(scope="module")
def node(cluster):
    return cluster.nodes[0]


def console(node, view=""):
    return f"{node.client_url}/console#/{view}"


def put(node, key, value):
    request = {"key": base64.b64encode(key).decode(), "value": base64.b64encode(value).decode()}
    urllib.request.urlopen(f"{node.client_url}/v3/kv/put", json.dumps(request).encode()).close()


def dot_colors(page):
    """Returns the color in which each member's dot is drawn, as the name of a state."""
    return page.run("""[...document.querySelectorAll('[aria-labelledby=members-title] .dot')]
      .map((dot) => ['good', 'warn', 'bad', 'quiet'].find((name) => {
        const sample = document.body.appendChild(document.createElement('i'));
        sample.className = name;
        const isSame = getComputedStyle(sample).color === getComputedStyle(dot, '::before').backgroundColor;
        sample.remove();
        return isSame;
    }))""")


def enable_auth(node, *commands):
    for command in ("user add root:secret", "user grant-role root root", "user add ann:secret", *commands, "auth enable"):
        holdfastctl(node.endpoint, *command.split())


def sign_in(page, url, name):
    page.open(url)
    page.sign_in(name)


def test_bulk_changes_are_listed_with_a_sample(page):
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        for i in range(40):
            put(node, b"board/%02d" % i, b"<b>a post</b>")
        holdfastctl(node.endpoint, "del", "board/", "--prefix")
        node.wait_for("holdfastctl undo 1")
        page.open(console(node, "changes"))
        page.shows("details pre", "Key:    board/00\nBefore: <b>a post</b>\nAfter:  (deleted)")
        assert page.text("summary").endswith('40 keys deleted under "board/"')
        assert page.text("details p") == "None of the 40 keys remain."


def test_the_sample_of_a_secret_is_hidden(page):
    secret = json.dumps({"apiVersion": "v1", "data": {"a": "hunter2", "b": "x" * 300}, "kind": "Secret"}).encode()
    with Cluster(1) as cluster:
        node = cluster.start().nodes[0]
        for i in range(40):
            put(node, b"vault/%02d" % i, secret)
        holdfastctl(node.endpoint, "del", "vault/", "--prefix")
        node.wait_for("holdfastctl undo 1")
        page.open(console(node, "changes"))
        page.shows("details pre", "Key:    vault/00\nBefore: (hidden)\nAfter:  (deleted)")


def test_heading_shows_fault_tolerance(page):
    with Cluster(3, FAST) as cluster:
        node, *others = cluster.start().nodes
        page.open(console(node))
        page.shows("h1", "Healthy: tolerates 1 failure")
        assert page.run("document.querySelectorAll('[aria-labelledby=members-title] tbody tr').length") == 3
        others[0].kill()
        page.shows("h1", "Degraded: one more failure loses quorum")
        page.wait_for("document.querySelector('.findings').innerText.includes('n2 is down')")
        wait_until(lambda: dot_colors(page) == ["good", "bad", "good"])
        wait_until(lambda: page.texts(".latencies td.bad") == 4 * ["broken"])
        others[1].kill()
        page.shows("h1", "Unavailable: quorum is lost")
        page.click(".findings a")
        page.wait_for("document.querySelector('.finding[open]').innerText.includes('Start the members')")
        page.click("#views a", "Cluster")
        node.kill()
        page.shows("h1", "State unknown")
        assert dot_colors(page) == 3 * ["quiet"]


def test_the_root_path_leads_to_the_console_and_headings_keep_their_acronyms(node, page):
    page.open(node.client_url)
    page.click("#views a", "Alarms")
    page.contains("main", "CA expires")
    assert {"CRL expired", "No leader"} <= set(page.texts("summary"))


def test_a_degraded_member_is_named(page):
    with FaultFs() as disk, Cluster(3, directory=disk.mount) as cluster:
        leader = leader_of(cluster.start())
        slow = next(n for n in cluster.nodes if n is not leader)
        disk.send(f"slow sync {slow.name}/member/journal/* 400")
        with Writers([leader]) as writers:
            writers.run()
            page.open(console(leader))
            page.contains(".findings", f"{slow.name} is degraded by a slow disk")
            page.contains(".latencies", f"{slow.name} has a slow disk")
            page.click(".findings a", f"{slow.name} is degraded")
            page.contains(".finding[open]", "latency of every disk and link")
            disk.send("clear")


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
        enable_auth(node)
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


def test_the_cluster_view_does_not_need_the_root_role(page):
    with Cluster(3, FAST) as cluster:
        node, second, last = cluster.start().nodes
        enable_auth(node)
        sign_in(page, console(node), "ann")
        page.shows("h1", "Healthy: tolerates 1 failure")
        assert sorted(page.texts("[data-label=Role]")) == ["follower", "follower", "leader"]
        assert page.texts(".address") == [n.client_url for n in cluster.nodes]
        assert page.texts(".findings .bad") == []
        last.kill()
        page.shows("h1", "Degraded: one more failure loses quorum")
        wait_until(lambda: dot_colors(page) == ["good", "good", "bad"])
        second.kill()
        page.shows("h1", "Unavailable: quorum is lost")
        assert page.denials() == []


def test_a_slow_login_does_not_look_like_a_lost_leader(page):
    with Cluster(1, FAST) as cluster:
        node = cluster.start().nodes[0]
        enable_auth(node)
        page.open(console(node))
        page.wait_for("document.querySelector('dialog').open")
        page.wait_for("(window.timeout ??= AbortSignal.timeout(5000)).aborted")  # as has that of the first request
        page.press("root", Keys.TAB, "secret", Keys.ENTER)
        page.wait_for("document.querySelector('.overview h1').innerText !== 'Connecting…'")
        assert page.text("h1") == "Single member: no fault tolerance"


def test_a_user_sees_the_keys_and_roles_that_they_may_read(page):
    with Cluster(1, FAST) as cluster:
        node = cluster.start().nodes[0]
        for key in "app/a/1", "app/a/2", "app/b/1", "app/c/1", "app/c/2", "drop/1", "other/1", "z1":
            put(node, key.encode(), b"value")
        enable_auth(node, "role add app", "role add more", "role add unused",
                    "user grant-role ann app", "user grant-role ann more",
                    "role grant-permission app read app/a/ --prefix", "role grant-permission more readwrite app/a/1",
                    "role grant-permission app read app/c/1", "role grant-permission app write drop/ --prefix",
                    "role grant-permission more read z --from-key")
        sign_in(page, console(node, "keys/app/c/1"), "ann")
        rows = ["app/", "3", "a/", "2", "c/", "1", "1", "z1"]
        page.wait_for("document.querySelector('[role=tree]').innerText.split(/\\s+/).join() === arguments[0]", ",".join(rows))
        search(page, "1")
        page.shows(".tree [role=status]", "3 matches in 4 keys.")
        assert page.texts(".matches a") == ["app/a/1", "app/c/1", "z1"]
        page.click("#views a", "Users")
        page.contains("main", "write: prefix drop/")
        assert page.texts("table:not(.commands) tbody th") == ["ann", "app", "more"]
        page.click("#user")
        sign_in(page, console(node, "users"), "root")
        page.contains("main", "unused")
        assert page.texts("table:not(.commands) tbody th")[:2] == ["ann", "root"]


def test_a_user_is_identified_by_a_client_certificate(tmp_path):
    authority = Authority(str(tmp_path))
    install_certificate(tmp_path, authority, "ann")
    cert, key = authority.sign("root")
    flags = server_flags(authority, "--trusted-ca-file", authority.cert, "--client-cert-auth")
    with Cluster(1, [*FAST, *flags], node_class=TlsNode) as cluster, Page(home=tmp_path) as page:
        node = cluster.start().nodes[0]
        for command in ("put mine value", "put theirs value", "user add root --no-password", "user grant-role root root",
                        "user add ann --no-password", "role add app", "user grant-role ann app",
                        "role grant-permission app read mine", "auth enable"):
            holdfastctl(node.client_url, f"--cacert={authority.cert}", f"--cert={cert}", f"--key={key}", *command.split())
        page.open(console(node))
        page.shows("h1", "Single member: no fault tolerance")
        page.contains("main", "require the root role")
        page.click("#views a", "Keys")
        page.wait_for("document.querySelector('.tree input[name=name]')")
        page.run("document.querySelector('.tree input[name=name]').focus()")
        page.press("ann", Keys.ENTER)
        page.shows("[role=treeitem]", "mine")
        assert page.texts("[role=treeitem]") == ["mine"]
        page.click("[role=treeitem]", "mine")
        page.shows("pre", "value")
        page.open(console(node, "keys/theirs"))
        page.shows(".value .note", "permission denied")
        assert not page.run("document.querySelector('dialog')")
        assert page.errors() == []


def search(page, text):
    page.wait_for("document.querySelector('.go input')")
    page.run("document.querySelector('.go input').value = arguments[0]", text)
    page.click("button", "Search")


def test_the_tree_and_the_search_continue_across_batches(page):
    with Cluster(1, FAST) as cluster:
        node = cluster.start().nodes[0]
        for i in range(1100):
            put(node, b"%s/%04d" % (b"a" if i < 1050 else b"b", i), b"")
        page.open(console(node, "keys/"))
        page.wait_for("document.querySelector('[role=tree]').innerText.split(/\\s+/).join() === 'a/,1,050,b/,50'")
        search(page, "099")
        page.shows(".tree [role=status]", "12 matches in 1,100 keys.")


def test_the_witness_and_spares_are_shown(page):
    with two_sites() as cluster:
        node = cluster.nodes[0]
        flags = [*node.flags, "--spare", node.peer_url]
        cluster.nodes.append(spare := Node("extra", cluster.directory, *free_ports(2), flags).start())
        page.open(console(node))
        page.contains(".others", f"Witness is usable\nSpare extra is available at {spare.peer_url}")
        enable_auth(node)
        page.open("about:blank")
        sign_in(page, console(node), "ann")
        page.shows(".others", "Witness is usable\n1 spare available")
        page.shows("h1", "Healthy: tolerates 1 failure")


def test_standbys_are_shown(tmp_path, page):
    with Cluster(1, [*FAST, f"--backup-repository=file://{tmp_path}"]) as cluster:
        node = cluster.start().nodes[0]
        wait_until(lambda: layout.manifests(tmp_path), "no base backup")
        with standbys_of(node.peer_url, f"file://{tmp_path}") as group:
            wait_replicating(group.start())
            put(node, b"key", b"value")
            page.open(console(node))
            page.shows("tr.standby .state", "streams from n1 and is caught up")
            page.shows("tr.standby .address", f"127.0.0.1:{group.nodes[0].peer_port}")
            cluster_id = layout.manifests(tmp_path)[0].relative_to(tmp_path).parts[0]
            page.shows("#cluster", f"Cluster {cluster_id}")
            assert page.run("document.title") == f"Cluster – {cluster_id} – Holdfast"
            page.shows(".recovery [data-key='the region'] .dot", "yes")
            page.open(console(group.nodes[0]))
            page.shows("h1", "Standby: read-only")
            assert page.texts(".findings .bad") == []
            page.contains(".headline > p", "This standby follows a member")
            wait_value(group, "value")
            page.click("#views a", "Keys")
            page.shows("[role=treeitem]", "key")
            page.open(console(node))
            group.nodes[0].kill()
            page.contains("tr.standby", "ago: it is down or cut off")
            page.shows("h1", "Degraded: a standby needs attention")
            assert page.run("document.querySelector('tr.standby .dot').className") == "dot warn"


def message(*fields):
    """Encodes (number, value) pairs in protobuf. A value is an integer or bytes."""
    def varint(n):
        return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)
    return b"".join(varint(number << 3) + varint(value) if isinstance(value, int)
                    else varint(number << 3 | 2) + varint(len(value)) + value for number, value in fields)


def pair(key, value):
    return message((1, key), (2, value))


def kubernetes(version, kind, metadata, *fields):
    body = message((1, message((1, b"web"), (2, b""), (3, b"shop"), *metadata)), *fields)
    return b"k8s\0" + message((1, pair(version, kind)), (2, body), (3, b""), (4, b""))


def test_kubernetes_objects_are_decoded_and_compared_by_field(node, page):
    metadata = (8, message((1, 1700000000))), (11, pair(b"app", b"web"))
    for replicas in 2, 3:
        put(node, b"/registry/deployments/shop/web",
            kubernetes(b"apps/v1", b"Deployment", metadata, (2, message((1, replicas), (4, message((1, b"Recreate")))))))
    page.open(console(node, "keys//registry/deployments/shop/web"))
    page.shows("pre", "apiVersion: apps/v1\nkind: Deployment\nmetadata.name: web\nmetadata.namespace: shop\n"
               "metadata.creationTimestamp: 2023-11-14T22:13:20Z\nmetadata.labels[app]: web\n"
               "spec.replicas: 3\nspec.4.1: Recreate")
    page.click("tbody tr:nth-child(2) input[name=from]")
    assert page.texts(".removed, .added") == ["- spec.replicas: 2", "+ spec.replicas: 3"]


def test_a_diff_shows_empty_fields_and_mentions_what_it_omits(node, page):
    def compare(name, version, kind, *values):
        for metadata, spec in values:
            put(node, b"/registry/" + name.encode(), kubernetes(version, kind, metadata, (2, message((1, b""), *spec))))
        page.open(console(node, f"keys//registry/{name}"))
        page.shows("main h2", f"/registry/{name}")
        page.click("tbody tr:nth-child(2) input[name=from]")
        return page.texts(".removed, .added")
    policy = b"networking.k8s.io/v1", b"NetworkPolicy"
    assert compare("policy", *policy, ([], []), ([], [(2, b"")])) == ["+ spec.ingress[0]: {}"]
    assert compare("other", b"v1", b"X", ([], []), ([], [(2, b""), (4, 0)])) == ["+ 2.2: (empty)", "+ 2.4: 0"]
    assert page.text("pre").count("(empty)") == 1
    assert compare("managed", b"v1", b"X", *(([(17, message((7, fields)))], []) for fields in (b"a", b"b"))) == []
    page.shows(".value .same", "The values differ, but not in what is shown here.")


def secret(password):
    applied = pair(b"kubectl.kubernetes.io/last-applied-configuration", b'{"stringData":\n"%s"}' % password)
    return kubernetes(b"v1", b"Secret", [(12, applied)], (2, pair(b"password", password)), (2, pair(b"user", b"hunter0")))


@pytest.mark.parametrize("name, encode, changed", [
    ("protobuf", secret, "+ data[password]: (hidden)"),
    ("damaged", lambda password: secret(password)[:-8], "+ contents: (hidden)"),
    ("yaml", lambda password: b"kind: Secret\ndata:\n  password: %s\n" % password, "+ contents: (hidden)"),
    ("json", lambda password: b'{"kind":"Secret","data":{"password":"%s"}}' % password, "+ contents: (hidden)")])
def test_a_secret_is_hidden_until_asked_for(node, page, name, encode, changed):
    key = f"/registry/secrets/shop/{name}"
    page.open(console(node, "watch//registry/secrets/"))
    page.shows("main [role=status]", "No events yet.")
    for password in b"hunter1", b"hunter2":
        put(node, key.encode(), encode(password))
    page.shows("main [role=status]", "2 events.")
    assert "hunter" not in page.run("document.body.outerHTML")
    page.click(".events .key a")
    page.contains("pre", "kind: Secret")
    assert "hunter" not in page.run("document.body.outerHTML")
    page.click("button", "Older versions")
    page.contains(".value", "no older one")
    assert page.texts(".value .actions button") == ["Show secret", "Delete"]
    page.click("tbody tr:nth-child(2) input[name=from]")
    assert changed in page.texts(".added")
    assert "hunter" not in page.run("document.body.outerHTML")
    page.click("button", "Show secret")
    assert "(hidden)" not in page.text("pre") and (name == "damaged" or "hunter2" in page.text("pre"))


def test_backups_view_shows_the_latest_restore_point(tmp_path, page):
    with Cluster(1, [*FAST, f"--backup-repository=file://{tmp_path}"]) as cluster:
        node = cluster.start().nodes[0]
        put(node, b"key", b"value")
        page.open(console(node, "backups"))
        page.wait_for("/^Latest restore point: [-\\d]{10} [:\\d]{8}Z$/.test(document.querySelector('h1').innerText)")
        page.wait_for("document.querySelector('.target input')")
        page.run("document.querySelector('.target input').focus()")
        page.press(Keys.HOME)
        page.fill("[name=prefix]", "key")
        run([HOLDFASTCTL, *shlex.split(page.text("section pre"))[1:]])


def test_backups_view_reports_a_failed_verification(tmp_path, page):
    repository = f"file://{tmp_path}"
    with Cluster(1, [*FAST, f"--backup-repository={repository}"]) as cluster:
        node = cluster.start().nodes[0]
        wait_until(lambda: layout.manifests(tmp_path), "no base backup")
        node.stop()
        layout.row_files(tmp_path)[0].unlink()
        holdfastctl(node.endpoint, "backup", "check", f"--repository={repository}", check=False)
        node.start().wait_ready()
        page.open(console(node, "backups"))
        page.shows("h1", "The backup has failed verification")
        page.click(".note a[href$=VerificationFailed]")
        page.contains(".finding[open]", "The leader takes a new base backup")
        page.click("#views a", "Cluster")
        page.wait_for("""/\\d/.test(document.querySelector('[data-label="Fsync p99"]').innerText)""")


def test_backups_view_lists_base_backups_and_restore_points_for_root(tmp_path, page):
    backup = Backup(tmp_path)
    with Cluster(1, [*FAST, f"--backup-repository={backup.url}"]) as cluster:
        node = cluster.start().nodes[0]
        for _ in range(2):
            add_base_backup(cluster, backup.url)
        holdfastctl(node.endpoint, "backup", "mark", "before-upgrade", "--repository", backup.url)
        enable_auth(node)
        sign_in(page, console(node, "backups"), "ann")
        page.contains("main", "named restore points require the root role")
        assert page.denials() == []
        page.click("#user")
        sign_in(page, console(node, "backups"), "root")
        page.shows("#points tbody th", "before-upgrade")
        taken = page.texts("#bases tbody th")
        assert len(taken) == 3 and page.text(".ends span") == f"Since: {taken[-1]}"
        assert len(page.texts(".timeline .base")) == 3


def plant_restore_point(timeline, name, created_ms):
    """Writes an unsigned restore point (backup/format/container_format.h), which takes no key."""
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
    xxh3.argtypes, xxh3.restype = (ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64), ctypes.c_uint64
    header = message((5, message((5, created_ms))))
    checked = struct.pack("<8sII96x", b"HFSEALED", 3, len(header)) + header
    path = timeline / "restore-points" / name
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(struct.pack("<IIQ", 0x184D2A50, 8 + len(checked), xxh3(checked, len(checked), 0)) + checked)


def test_a_planted_restore_point_does_not_freeze_the_console(tmp_path, page):
    backup = Backup(tmp_path)
    backup.init()
    with Cluster(1, [*FAST, f"--backup-repository={backup.url}", f"--backup-keys={backup.members}"]) as cluster:
        node = cluster.start().nodes[0]
        wait_archived(cluster)
        plant_restore_point(layout.timeline_of(backup.segments()[0]), "planted", 2 ** 63)
        page.open(console(node, "backups"))
        page.contains("#points", "planted (unsigned)\tinvalid time")
        node.kill()
        page.contains("#notice", "The data shown is stale")


def test_a_suspended_cluster_is_reported(tmp_path, page):
    backup = Backup(tmp_path)
    backup.init()
    flags = [f"--backup-repository={backup.url}", f"--backup-keys={backup.members}", "--backup-lease",
             "--backup-heartbeat-timeout=4s"]
    with Cluster(1, [*FAST, *flags]) as cluster:
        page.open(console(cluster.start().nodes[0]))
        backup.root.rename(tmp_path / "unmounted")
        page.contains("main", "the leader is waiting for the backup repository")


def test_a_view_that_fails_does_not_stop_the_updates(page):
    with Cluster(1, FAST) as cluster:
        node = cluster.start().nodes[0]
        page.open(console(node))
        page.run("""import('/console/cluster.js').then((cluster) => cluster.onChange(() => {
            window.failures = (window.failures ?? 0) + 1;
            throw new Error('a view has failed');
        }))""")
        page.wait_for("window.failures >= 2")
        page.open("about:blank")
        page.clear_log()


def test_a_member_cannot_inject_shell_commands(page):
    with Cluster(1, [*FAST, "--advertise-client-urls=unix:///tmp/a;reboot"]) as cluster:
        node = cluster.start().nodes[0]
        page.open(console(node))
        page.contains("main", "unix:///tmp/a;reboot")
        page.open(console(node, "backups"))
        page.contains("pre", f"snapshot save backup.db --endpoints={node.client_url}")


def test_a_phone_shows_whole_words(node, page):
    page.resize(390, 800)
    page.open(console(node))
    page.wait_for("[...document.querySelectorAll('.leader-span')].some((e) => /^n\\d$/.test(e.innerText))")
    page.open(console(node, "backups"))
    page.contains("pre", "snapshot save")
    assert page.run("[...document.querySelectorAll('pre span')].map((e) => e.getClientRects().length)") == [1] * 5
    with urllib.request.urlopen(page.run("document.querySelector('main a[target]').href")) as manual:
        assert b"--backup-repository" in manual.read()


def visit(page, node, view):
    page.open(console(node, view))
    page.wait_for("document.querySelector('#served').innerText !== '' && !document.querySelector('main').innerText.includes('Loading')")


@pytest.mark.parametrize("width", [1280, 800, 390])
def test_nothing_is_wider_than_the_window(node, page, width):
    """Even on a phone, only the text of a value may scroll horizontally."""
    put(node, b"wide/" + 60 * b"key" + b"/name", 60 * b"value" + bytes(range(256)))
    page.resize(width, 800)
    for view in *VIEWS, "keys/wide/" + 60 * "key" + "/name", "watch/wide/":
        visit(page, node, view)
        wide = page.run("""document.documentElement.scrollWidth <= arguments[0] ? [] : [...document.querySelectorAll('main *')]
            .filter((e) => e.getBoundingClientRect().right > arguments[0]).map((e) => e.outerHTML.slice(0, 200))""", width)
        assert wide == [], view


def test_every_control_has_an_accessible_name(node, page):
    """Screen readers need a label for every interactive element."""
    for view in *VIEWS, "keys/edit":
        visit(page, node, view)
        nameless = page.run("""[...document.querySelectorAll('a, button, input, textarea, summary, meter, [tabindex="0"]')]
            .filter((e) => e.checkVisibility() && !(e.innerText || e.ariaLabel || e.labels?.length))
            .map((e) => e.outerHTML)""")
        assert nameless == [], view
