"""`gotunnelctl doctor` on a machine of a world."""

import json

from tunnelkit.commands import attempt


def command_line(machine, *options, beside=":"):
    """`beside` runs first, in its PID namespace."""
    own_pids = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c", f'{beside}; "$@"', "-"]
    command = [machine.programs / "gotunnelctl", "doctor", "--timeout=2", "--config", machine.configuration]
    return [*own_pids, *machine.launcher, *command, *options]


def sections(machine, *options, beside=":"):
    """One for each daemon in the report."""
    result = attempt(*command_line(machine, "--json", *options, beside=beside), timeout=120)
    return json.loads(result.stdout)["daemons"]


def doctor(machine, check, *options, beside=":"):
    """The first daemon's lines of one check, or with None of all."""
    return [
        f"{line['status']} {line.get('subject', '')}: {line['message']}; {line.get('remedy', '')}"
        for line in sections(machine, *options, beside=beside)[0]["checks"] if check in (None, line["check"])]
