"""The fixtures of the tests that run pods. Start them with tests/kubernetes/run."""

import contextlib
import itertools
import os
import shutil

import pytest

pytest.register_assert_rewrite("harness")

import images  # noqa: E402
import network  # noqa: E402
from control_plane import Kubernetes, Namespace  # noqa: E402
from machines import COMPONENTS, Site  # noqa: E402

namespace_numbers = itertools.count(1)


@pytest.fixture(scope="session", autouse=True)
def router(tmp_path_factory):
    if "HOLDFAST_CGROUPS" not in os.environ:
        pytest.exit("these tests reconfigure the network: start them with tests/kubernetes/run")
    os.umask(0o022)
    network.create_router(tmp_path_factory.mktemp("router"))


@pytest.fixture(scope="session")
def node_images(tmp_path_factory):
    directory = tmp_path_factory.mktemp("images")
    yield {"holdfast": images.holdfast(directory),
           "pause": images.of_programs(directory, "pause", ["sleep"], ["sleep", "infinity"]),
           "control-plane": images.of_programs(directory, "control-plane", COMPONENTS)}
    shutil.rmtree(directory)


@pytest.fixture
def empty_site(tmp_path, node_images):
    with contextlib.closing(Site(tmp_path, node_images)) as created:
        yield created


@pytest.fixture(scope="module")
def kubernetes(tmp_path_factory, node_images):
    with contextlib.closing(Site(tmp_path_factory.mktemp("kubernetes"), node_images)) as site, contextlib.ExitStack() as stack:
        yield Kubernetes(site, stack)


@pytest.fixture
def namespace(kubernetes, request):
    name = getattr(request, "param", f"test-{next(namespace_numbers)}")
    with contextlib.closing(Namespace(kubernetes, name)) as created:
        yield created
        print(created.kubectl("get", "pods,pvc,events", "--output=wide"))  # pytest shows this after a failure
        for pod in created.pods():
            print(f"---- {pod.name}\n{pod.logs()[-5000:]}")
