"""The fixtures of the tests that run pods. Start them with tests/kubernetes/run."""

import contextlib
import itertools
import os

import pytest

pytest.register_assert_rewrite("harness")

import images  # noqa: E402
import network  # noqa: E402
from control_plane import Kubernetes, Namespace  # noqa: E402

namespace_numbers = itertools.count(1)


@pytest.fixture(scope="session", autouse=True)
def router(tmp_path_factory):
    if "HOLDFAST_CGROUPS" not in os.environ:
        pytest.exit("these tests reconfigure the network: start them with tests/kubernetes/run")
    os.umask(0o022)
    network.create_router(tmp_path_factory.mktemp("router"))


@pytest.fixture(scope="session")
def image(tmp_path_factory):
    """The name and the images.Image of Holdfast."""
    return images.unpack(tmp_path_factory.mktemp("image"))


@pytest.fixture(scope="module")
def kubernetes(tmp_path_factory, image):
    name, holdfast = image
    with contextlib.closing(Kubernetes(str(tmp_path_factory.mktemp("kubernetes")), {name: holdfast},
                                       f"{holdfast.root}{images.PATH}/holdfastd")) as cluster:
        yield cluster


@pytest.fixture
def namespace(kubernetes):
    with contextlib.closing(Namespace(kubernetes, f"test-{next(namespace_numbers)}")) as created:
        yield created
        print(created.kubectl("get", "pods,pvc,events", "--output=wide"))  # pytest shows this after a failure
        for pod in created.pods():
            print(pod.summary())
