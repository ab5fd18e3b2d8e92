import pytest
from tunnelkit.commands import run
from tunnelkit.network import LOOPBACK, make_certificate

from .installation import installed_site


@pytest.fixture(scope="package")
def certificates(tmp_path_factory):
    """Those for egress are RSA 2048 with kubeadm's extensions. Clients share a key, because making one is slow."""
    directory = tmp_path_factory.mktemp("certificates")

    def openssl(arguments):
        run("openssl", *arguments.split(), cwd=directory)

    for key in ("ca", "foreign-ca", "server", "client"):
        openssl(f"genrsa -out {key}.key 2048")
    for name in ("ca", "foreign-ca"):
        openssl(f"req -x509 -key {name}.key -subj /CN=kubernetes -out {name}.crt"
                " -addext keyUsage=critical,digitalSignature,keyEncipherment,keyCertSign")
    for file, name, authority, use in (
        ("server", "gotunnel-egress", "ca", "server"),
        ("apiserver", "kube-apiserver-egress", "ca", "client"),
        ("kubelet", "system:node:w1", "ca", "client"),
        ("foreign", "kube-apiserver-egress", "foreign-ca", "client"),
    ):
        openssl(f"req -x509 -key {use}.key -subj /CN={name} -out {file}.crt"
                f" -CA {authority}.crt -CAkey {authority}.key -addext basicConstraints=critical,CA:FALSE"
                f" -addext keyUsage=critical,digitalSignature,keyEncipherment -addext extendedKeyUsage={use}Auth"
                + (f" -addext subjectAltName=IP:{LOOPBACK}" if use == "server" else ""))
    for name in ("api", "w1"):
        make_certificate(directory, name)
    return directory


@pytest.fixture(scope="package")
def shared_site(programs, certificates):
    with installed_site(programs, certificates) as site:
        site.enable()
        yield site


@pytest.fixture
def site(shared_site):
    """Both daemons run. A test may leave them stopped, but has to undo its other changes."""
    shared_site.start()
    return shared_site
