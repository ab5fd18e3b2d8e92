"""A real sshd in a systemd sandbox, and the configuration with which ssh there logs in to it."""

from tunnelkit.commands import run, wait_for


def make_key(directory):
    """The text of a private key and of its public key."""
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", directory / "key")
    return (directory / "key").read_text(), (directory / "key.pub").read_text()


def install_key(sandbox, key):
    """It serves as the user's key and as the host key."""
    sandbox.run("mkdir", "-p", "/run/ssh-test", "/run/sshd")
    sandbox.path("/run/ssh-test/key").touch(0o600)
    sandbox.path("/run/ssh-test/key").write_text(key[0])
    sandbox.path("/run/ssh-test/key.pub").write_text(key[1])
    sandbox.path("/run/ssh-test/known_hosts").write_text(f"* {key[1]}")
    sandbox.path("/etc/ssh/ssh_config").write_text(
        "IdentityFile /run/ssh-test/key\nUserKnownHostsFile /run/ssh-test/known_hosts\nBatchMode yes\n")


def start_sshd(sandbox):
    sandbox.path("/run/ssh-test/sshd_config").write_text(
        "ListenAddress 127.0.0.1\nHostKey /run/ssh-test/key\nAuthorizedKeysFile /run/ssh-test/key.pub\nStrictModes no\n"
        "Subsystem sftp internal-sftp\n")
    sandbox.run("systemd-run", "--unit=test-sshd", "/usr/sbin/sshd", "-D", "-f", "/run/ssh-test/sshd_config")
    wait_for("sshd listens", lambda: sandbox.run("ss", "-Hltn", "sport = 22"))
