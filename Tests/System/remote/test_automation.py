"""The examples of docs/tasks/automation.md."""

import re

import pytest
import yaml
from labkit.manual import code_block
from tunnelkit.commands import checked

from .fleet import ADDRESSES, AS_USER, HOME

pytestmark = [pytest.mark.root, pytest.mark.needs("ssh", "sshd", "sudo", "ansible-playbook")]


@pytest.mark.long
def test_the_playbook_changes_nothing_the_second_time(fleet):
    fleet.c1.path(f"{HOME}/gotunnel.yaml").write_text(code_block("docs/tasks/automation.md", "playbook"))

    def changes(worker):
        hosts = f"[controllers]\nc1 ansible_host={ADDRESSES['c1']}\n[workers]\nw1 {worker}\n"
        fleet.c1.path(f"{HOME}/hosts").write_text(hosts)
        output = fleet.c1.run(*AS_USER, "ansible-playbook", "-i", "hosts", "gotunnel.yaml", timeout=300)
        return dict(re.findall(r"(\w+) +: ok=\d+ +changed=(\d+)", output))

    assert changes(f"ansible_host={ADDRESSES['w1']}") == {"c1": "1", "w1": "2"}
    before = fleet.c1.ctl("enrolment", "list")
    through_the_tunnel = """ansible_ssh_common_args='-o "ProxyCommand=sudo gotunnelctl connect %h ssh"'"""
    assert changes(through_the_tunnel) == {"c1": "0", "w1": "0"}
    assert fleet.c1.ctl("enrolment", "list") == before


def test_the_commands_for_cloud_init(fleet):
    def run_commands(invitation):
        """Like cloud-init, without sh -e. The suite `guest` runs the real one."""
        snippet = yaml.safe_load(code_block("docs/tasks/automation.md", "cloud-init").replace("gtj1_...", invitation))
        return fleet.w1.attempt("sh", "-c", "\n".join([*snippet["runcmd"], "echo the operator has added a command"]), timeout=90)

    fleet.c1.ctl("init", "--advertise", ADDRESSES["c1"])
    fleet.w1.ctl("leave")
    invitation = fleet.c1.ctl("invite", "w*", "--uses", 10, "--ephemeral", "30m")["invitation"]
    assert run_commands(invitation[:-10]).returncode == 64
    checked(run_commands(invitation))
    fleet.wait_for_login()
    assert fleet.enrolled()[0]["ephemeral_seconds"] == 1800
