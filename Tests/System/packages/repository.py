"""An operator's gpg keys, and the apt repository that scripts/make-repository signs with them."""

import re
from contextlib import contextmanager

from tunnelkit.commands import attempt, run

from support import ROOT
from support.processes import temporary_directory


class Keyring:
    def __init__(self, home):
        self.home = home

    def gpg(self, *arguments):
        return run("gpg", "--homedir", self.home, "--batch", "--pinentry-mode=loopback", *arguments)

    def add_key(self, name, *options, expires="never", passphrase=""):
        """Returns its fingerprint."""
        status = self.gpg("--status-fd=1", f"--passphrase={passphrase}", *options, "--quick-generate-key", name,
                          "ed25519", "sign", expires)
        return re.search(r"KEY_CREATED \w (\w+)", status)[1]

    def make_repository(self, repository, packages, **variables):
        """It may fail."""
        environment = {"GNUPGHOME": self.home, "REPOSITORY": repository, "PACKAGES": packages, **variables}
        return attempt(ROOT / "scripts/make-repository", env=environment, timeout=300)

    def sign_again(self, repository, key):
        """Replaces only the signature, as someone could who has the web server but not the operator's key."""
        signed, text = repository / "dists/stable/InRelease", self.home / "Release"
        self.gpg("--yes", "--output", text, "--decrypt", signed)
        self.gpg("--yes", "--output", signed, "--local-user", key, "--clearsign", text)


@contextmanager
def new_keyring():
    with temporary_directory() as home:
        try:
            yield Keyring(home)
        finally:
            run("gpgconf", "--homedir", home, "--kill", "gpg-agent")
