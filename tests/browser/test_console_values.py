"""The console treats keys and values as bytes: it shows them, edits them and restores them without changing them."""

import random

import pytest
from selenium.webdriver import ActionChains
from selenium.webdriver.common.keys import Keys

from harness.http1 import b64

SEED = 108
TEXT = [*"a \t\n\r\\\"\x01\x7f\x85\xa0\xe9\u2028\u202e\u21b5\ufeff\ufffd中😀",
        "\r\n", "\\x41", "e\u0301", "&amp;", "</textarea>"]
BINARY = [b"\0", b"\xff", b"\x80", b"\xe4\xb8", b"\xed\xa0\x80", b"\xc0\x80"]


def random_value(rng):
    """Returns text, JSON or binary data, made of the pieces that browsers like to normalize."""
    kind = rng.choice(["text", "json", "binary"])
    if kind == "json":
        tokens = ["{", '"a"', ":", "[", "1.50", ",", "9007199254740993", "]", ",", '"a"', ":", '"\\u00e9中"', "}", ""]
        return "".join(rng.choice(["", "", " ", "\t", "\n", "\r\n"]) + token for token in tokens).encode()
    pieces = [text.encode() for text in TEXT] + (BINARY if kind == "binary" else [])
    return b"".join(rng.choices(pieces, k=rng.randrange(24)))


def open_key(site, page, key):
    page.open(site.console(f"keys/{key}"))
    page.shows(".value h2", key)
    page.find(".value .facts")


def wait_version(page, version):
    page.wait_for("document.querySelectorAll('.value .facts dd')[1].innerText === arguments[0]", str(version))


@pytest.mark.smoke
def test_any_value_survives_edit_and_save(site, page):
    """In every format, first untouched, and then with a space typed at its end."""
    rng = random.Random(SEED)
    values = [b"", b"\na\r\nb\rc\n", b'{"a":1}\n', b"\x01\r\x02", *(random_value(rng) for _ in range(4))]
    for i, value in enumerate(values):
        key, version = f"edit/{i}", 1
        site.put(key.encode(), value)
        open_key(site, page, key)
        for name, is_typed in [*((name, False) for name in page.texts(".choice button")), ("", True)]:
            page.activate(".choice button", name)
            page.activate("button", "Edit")
            if is_typed:
                is_hex = page.find("textarea").accessible_name.endswith("Hex")
                page.press(Keys.CONTROL, Keys.END, Keys.NULL, "20" if is_hex else " ")
            page.activate("button", "Save")
            wait_version(page, version := version + 1)
            assert site.get(key.encode()) == (value + b" " * is_typed, version, 0), name


@pytest.mark.smoke
def test_any_bytes_survive_the_editors_and_the_key_box(site, page):
    """Like the above for many more values, with real form controls but without the cluster."""
    rng = random.Random(SEED)
    values = [b64(random_value(rng)) for _ in range(2000)]
    page.open(site.console("keys/"))
    changed = page.run("""(async () => {
        const forms = await import('/console/forms.js'), bytes = await import('/console/bytes.js');
        const area = document.createElement('textarea'), input = document.createElement('input');
        return arguments[0].filter((base64) => {
          const value = atob(base64);
          input.value = bytes.readable(value);
          return bytes.fromReadable(input.value) !== value || forms.formatsOf(value).some((format) => {
            const editor = forms.editorOf(value, format);
            area.textContent = editor.text;
            return editor.parse(area.value) !== value;
          });
        });
    })()""", values)
    assert changed == []


def test_invalid_json_is_saved_only_when_confirmed(site, page):
    site.put(b"json", b"{}")
    open_key(site, page, "json")
    page.click("button", "Edit")
    page.fill("textarea", "{")
    page.click("button", "Save")
    page.contains(".note", "not valid JSON")
    assert site.get(b"json")[0] == b"{}"
    page.click("button", "Save")
    page.shows("pre", "{")


@pytest.mark.smoke
@pytest.mark.parametrize("buttons", [["Edit", "Save"], ["Restore this version"]], ids=["edit", "restore"])
def test_an_earlier_version_is_brought_back(site, page, buttons):
    key = f"earlier/{len(buttons)}"
    for value in b"first\r\n", b"second", b"third":
        site.put(key.encode(), value)
    open_key(site, page, key)
    page.click("tbody tr:nth-child(3) input[name=to]")
    page.contains("pre", "first")
    for button in buttons:
        page.click("button", button)
    wait_version(page, 4)
    assert site.get(key.encode())[0] == b"first\r\n"


def test_a_deleted_key_is_restored_from_any_of_its_lives(site, page):
    site.post("kv/compaction", revision=site.put(b"other", b""))
    for value in b"one", b"two":
        site.put(b"deleted", value)
        site.delete(b"deleted")
    open_key(site, page, "deleted")
    page.contains(".value", "This key was deleted at revision")
    page.shows("pre", "two")
    page.click("tbody tr:nth-child(2) input[name=to]")
    page.click("button", "Restore this version")
    page.find("button", "Delete")
    assert site.get(b"deleted") == (b"one", 1, 0)
    page.find("[role=treeitem]", "deleted")


def test_a_version_returns_with_its_lease_or_on_request_without(site, page):
    lease = site.grant(600)
    site.put(b"leased", b"mine", lease)
    site.delete(b"leased")
    open_key(site, page, "leased")
    page.click("button", "Restore this version")
    page.find("button", "Delete")
    assert site.get(b"leased") == (b"mine", 1, lease)

    site.post("lease/revoke", ID=lease)
    page.click(".value button", "Reload")
    page.click("button", "Restore this version")
    page.contains(".note", "The lease of this version has ended")
    assert site.get(b"leased") is None
    page.click("button", "Restore without a lease")
    page.find("button", "Delete")
    assert site.get(b"leased") == (b"mine", 1, 0)


@pytest.mark.parametrize("lease, name", [(0x1f, "1f"), (-0x20, "-20"), (-0x21, "ffffffffffffffdf")])
def test_a_released_lock_is_not_restored(site, page, lease, name):
    key = f"lock/{name}"
    site.put(key.encode(), b"holder", site.grant(600, lease))
    site.delete(key.encode())
    open_key(site, page, key)
    page.click("button", "Restore this version")
    page.contains(".note", "another client may hold it now")
    assert site.get(key.encode()) is None


@pytest.mark.smoke
def test_long_chinese_text_is_shown_as_text(site, page):
    page.open(site.console("watch/chinese"))
    page.shows("main [role=status]", "No events yet.")
    for count in 35_000, 100_000:
        site.put(b"chinese/%d" % count, ("中" * count).encode())
    page.contains(".events .preview", "中" * 66 + " … ")
    open_key(site, page, "chinese/35000")
    assert page.text("pre") == "中" * 35_000
    open_key(site, page, "chinese/100000")
    assert set(page.text("pre")) == {"中"}
    page.click("button", "Show all")
    assert page.text("pre") == "中" * 100_000


@pytest.mark.parametrize("submit", ["Enter", "Go"])
def test_a_binary_key_is_found_as_it_is_displayed(site, page, submit):
    key = b"bin\xff\0\\x41" + "\x85中".encode()
    site.put(key, b"found")
    page.open(site.console("keys/"))
    displayed = page.find("[role=treeitem]", "bin").text
    assert displayed == r"bin\xff\x00\x5cx41\xc2\x85中"
    page.fill(".go input", displayed)
    page.press(Keys.ENTER) if submit == "Enter" else page.click("button", "Go")
    page.shows("pre", "found")


def test_enter_searches(site, page):
    site.put(b"hay/needle/stack", b"")
    page.open(site.console("keys/"))
    page.fill(".go input", "needle", Keys.ENTER)
    page.shows(".matches", "hay/needle/stack")


@pytest.mark.smoke
def test_a_double_click_saves_once(site, page):
    site.put(b"double", b"old")
    open_key(site, page, "double")
    page.click("button", "Edit")
    page.fill("textarea", "new")
    page.hold("/v3/kv/txn")
    ActionChains(page.browser).double_click(page.find("button", "Save")).perform()
    page.wait_for("held.length > 0")
    page.release()
    page.shows("pre", "new")
    assert (page.run("held.length"), page.text(".note"), site.get(b"double")) == (1, "", (b"new", 2, 0))


def test_a_save_whose_response_is_lost_can_be_repeated(site, page):
    site.put(b"lost", b"old")
    open_key(site, page, "lost")
    page.click("button", "Edit")
    page.fill("textarea", "new")
    page.run("""((original) => { window.fetch = async (...request) => {
        if (request[0] !== '/v3/kv/txn') return original(...request);
        window.fetch = original;
        await original(...request);
        throw new TypeError('Failed to fetch');
    }})(fetch)""")
    page.click("button", "Save")
    page.contains(".note", "may have been applied")
    page.click("button", "Save")
    page.shows("pre", "new")
    assert site.get(b"lost") == (b"new", 2, 0)
