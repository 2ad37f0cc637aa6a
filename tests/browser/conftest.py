"""One browser for all tests, and the clusters that it looks at."""

import contextlib

import pytest

pytest.register_assert_rewrite("harness")

from harness.certs import Authority  # noqa: E402
from page import Page, install_certificate  # noqa: E402
from sites import PlainSite, SecureSite  # noqa: E402


@pytest.fixture(scope="session")
def authority(tmp_path_factory):
    return Authority(str(tmp_path_factory.mktemp("ca")))


@pytest.fixture(scope="session")
def browser(authority, tmp_path_factory):
    """Its certificate names no user, so it has to sign in once authentication is enabled."""
    home = tmp_path_factory.mktemp("home")
    install_certificate(home, authority, "browser", common_name=None)
    with Page(home=home) as page:
        page.hurry()
        yield page


@pytest.fixture
def page(browser):
    """Fails the test on a script error or a Content Security Policy violation."""
    browser.resize(1280, 900)
    browser.block()
    browser.clear_log()
    yield browser
    browser.open("about:blank")
    assert browser.errors() == []


@pytest.fixture(scope="module", params=[PlainSite, SecureSite], ids=["plain", "mtls-s3"])
def site_class(request):
    return request.param


@pytest.fixture(scope="module")
def site(site_class, authority, tmp_path_factory):
    """Shared by the tests of a module. One that stops a member or enables authentication uses `new_site`."""
    with site_class(tmp_path_factory.mktemp("site"), authority, 3) as site:
        yield site


@pytest.fixture
def new_site(site_class, authority, tmp_path):
    with contextlib.ExitStack() as stack:
        yield lambda size=3, *flags: stack.enter_context(site_class(tmp_path, authority, size, flags))
