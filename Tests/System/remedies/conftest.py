import pytest
from tunnelkit.namespaces import private_namespaces

from .clinic import Clinic


@pytest.fixture
def network():
    with private_namespaces():
        yield


@pytest.fixture
def clinic(network, directory, programs, children):
    return Clinic(directory, programs, children).set_up()
