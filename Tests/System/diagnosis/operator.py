"""An operator who looks at one controller, and does what it says and no more."""

import re
import time
from dataclasses import dataclass

from .machine import SAVED_RULES
from .site import STOP

TIMEOUT = "--timeout=2"
PROGRAMS = r"(?:gotunnelctl|ufw|iptables[\w-]*|nft|sysctl|ip|systemctl)"
# A command without quotes lasts until a punctuation mark, or a word that belongs to the sentence.
END = r"(?=$|[;,)]|\.(?:\s|$)| (?:there|here|on|and|or|if|to|as|again|first)\b)"
COMMAND = re.compile(rf'"({PROGRAMS} [^"]+)"|(?:\brun|\bas in|^) ?(?:sudo )?({PROGRAMS} .+?){END}')
PLACEHOLDER = re.compile(r"\b(?:NAME|ADDRESS|DEVICE|ROUTER|TARGET|PORT)\b")
ONLY_LOOKS = re.compile(r"gotunnelctl (?:doctor|nodes|routes|ping|status|config check|streams)|systemctl status")
CHECK_FILES = re.compile(r"run (?:sudo )?gotunnelctl config check")
GIVES_UP = re.compile(r"gotunnelctl (?:remove|leave)")
"""These are advised for a machine that is gone for good, and none is."""


@dataclass(frozen=True)
class Complaint:
    machine: str
    """In whose section or row it stands."""
    status: str
    subject: str
    message: str
    remedy: str = ""

    def __str__(self):
        return f"[{self.machine}] {self.status} {self.subject}: {self.message}; {self.remedy}"


class Operator:
    def __init__(self, site, seat):
        self.site, self.seat = site, seat
        self._began, self._notes = time.monotonic(), {}
        self.has_undone = False
        self._typed, self._has_command_for_cause = set(), False

    def note(self, line):
        self._notes.setdefault(line, time.monotonic() - self._began)

    @property
    def diary(self):
        return "\n".join(f"{seconds:3.0f} s {line}" for line, seconds in self._notes.items())

    def look(self):
        """The summaries, and then the diagnoses to which they lead."""
        self.site.run_flannel()
        complaints = self._doctor(self.seat, "--nodes")
        rows = self._rows()
        asked = {(self.seat, row.machine) for row in rows if row.machine != self.seat}
        asked |= {question for complaint in complaints for question in self._questions(complaint)}
        complaints += rows
        for place, name in sorted(asked):
            complaints += self._doctor(place, name)
        checked = {self._place(each, "") for each in complaints if CHECK_FILES.search(each.remedy)}
        for name in sorted(checked):
            if (result := self.site[name].attempt("gotunnelctl config check")).returncode:
                complaints.append(Complaint(name, "fault", "config check", " ".join((result.stdout + result.stderr).split())))
        for complaint in complaints:
            self.note(str(complaint))
        return complaints

    def _doctor(self, place, argument):
        result = self.site[place].report(f"doctor {argument} {TIMEOUT}")
        if result is None:
            return [Complaint(place, "fault", f"doctor {argument}", "prints no report")]
        return [
            Complaint(part.get("name", place), line["status"], line.get("subject", ""), line["message"], line.get("remedy", ""))
            for part in result["daemons"] for line in part["checks"] if line["status"] in ("fault", "warning")]

    def _rows(self):
        complaints = []
        # Without a daemon there are no rows, and `doctor` says so.
        for row in self.site[self.seat].report("nodes") or []:
            if row["state"] != "online":
                complaints.append(Complaint(row["name"], "nodes", "", row["state"]))
            complaints += [
                Complaint(row["name"], "nodes", finding.get("subject", ""), finding["message"]) for finding in row["findings"]]
        return complaints

    def _questions(self, complaint):
        """Where to run `doctor`, and about whom."""
        for preposition, name in re.findall(r"gotunnelctl doctor (on )?(there|[cw]\d)\b", complaint.remedy):
            name = self._place(complaint, "there") if name == "there" else name
            yield (name, "") if preposition else (self.seat, name)
        if "run sudo gotunnelctl doctor" in complaint.remedy:
            yield complaint.machine, ""

    def _names_in(self, text):
        """In the order of the text."""
        found = {
            match.start(): name for name in self.site.machines for alias in self.site.aliases(name)
            for match in re.finditer(rf"(?<![\w.-]){re.escape(alias)}(?![\w-])", text)}
        return [found[start] for start in sorted(found)]

    def _place(self, complaint, sequel):
        """The machine for a command, by the words that follow it."""
        if named := re.match(r'"? on ([cw]\d)\b', sequel):
            return named[1]
        if stop := STOP.search(complaint.message):
            return stop[1] or stop[2]
        if re.match(r'"? ?there', sequel):
            return next(iter(self._names_in(complaint.subject) + self._names_in(complaint.message)), complaint.machine)
        return complaint.machine

    def _commands(self, complaint):
        """Each with its machine. A row of `nodes` has its remedy in its message, where a trace quotes rules."""
        text = complaint.remedy or complaint.message.partition("; ")[2]
        text = re.sub(r"set the sysctl (\S+) to (\d+)", r"run sysctl -w \1=\2", text)
        found = [(match[1] or match[2], text[match.end():]) for match in COMMAND.finditer(text)]
        return [
            (self._place(complaint, sequel), command) for command, sequel in found
            if not (ONLY_LOOKS.match(command) or GIVES_UP.match(command) or PLACEHOLDER.search(command))]

    def act(self, complaints, fault):
        """Returns whether there was anything new to do."""
        before = len(self._typed), self.has_undone
        for complaint in complaints:
            for name, command in self._commands(complaint):
                self._has_command_for_cause |= self._explains(complaint, fault)
                if (name, command) not in self._typed:
                    self._type(self.site[name], command, f"{complaint.message}; {complaint.remedy}")
        # A command that does not work must not be rescued by the words beside it.
        may_undo = not self.has_undone and (fault.is_beyond_commands or not self._has_command_for_cause)
        if may_undo and any(self._explains(complaint, fault) for complaint in complaints):
            self.note("> undoes the fault")
            self.has_undone = True
            fault.undo()
        return before != (len(self._typed), self.has_undone)

    def _explains(self, complaint, fault):
        text = f"{complaint.subject}: {complaint.message}; {complaint.remedy}"
        named = {complaint.machine, *self._names_in(text)}
        return bool(fault.cause and re.search(fault.cause, text) and named & {fault.machine, *fault.others})

    def _type(self, machine, command, advice):
        """What a command does to the kernel is saved only if the advice says so."""
        self._typed.add((machine.name, command))
        machine.is_spoilt = True
        self.note(f"> {machine.name}# {command}")
        if command.startswith("sysctl"):
            settings = re.findall(r"\bnet\.\S+=\w+", command)
            machine.sysctl(*settings)
            if "sysctl.d" in advice:
                machine.append("/etc/sysctl.d/99-operator.conf", "\n".join(settings))
            return
        if (result := machine.attempt(command)).returncode:
            self.note(f"> {command} ends with {result.returncode}: {result.stderr.strip()}")
        elif re.match(r"ip|nft", command) and re.search(r"saved|\bsave\b|permanent|at boot", advice):
            machine.append(SAVED_RULES, command)
