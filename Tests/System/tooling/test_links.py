"""scripts/check-links, and the links to the manual."""

import re
from pathlib import Path

import pytest
from tunnelkit.commands import attempt, run

from support import ROOT


@pytest.mark.parametrize(("link", "problem"), [
    ("b.md#11-use-join", None), ("b.md#again-1", None), ("#own", None), ("https://example.com/c.md", None),
    ("c.md", "no such file"), ("b.md#again-2", "no such heading"), ("b.md#comment", "no such heading"),
])
def test_a_link_needs_its_file_and_heading(directory, link, problem):
    page = directory / "a.md"
    page.write_text(f"# Own\n[text]({link}) and `[Int](code)`\n")
    (directory / "b.md").write_text("# 1.1 Use `join`\n## Again\n## Again\n```sh\n# comment\n```\n")
    result = attempt(ROOT / "scripts/check-links", page)
    assert result.returncode == bool(problem)
    assert result.stderr == (f"{page}:2: error: {link}: {problem}\n" if problem else "")


@pytest.mark.parametrize(("mention", "problem"), [
    (r'"see \"Use it\" in docs/tasks/b.md"', None), ("Documentation=file:@DOCDIR@/docs/tasks/b.md#use-it", None),
    ("# docs/c.md has more", "no such file"), ("docs/tasks/b.md#other", "no such heading"),
    (r'"see \"Other\" in /usr/share/doc/gotunnel/docs/tasks/b.md"', "no such heading"),
])
def test_a_mention_in_another_file_needs_its_page_and_heading(directory, mention, problem):
    (directory / "docs/tasks").mkdir(parents=True)
    (directory / "docs/tasks/b.md").write_text("# Use it\n")
    (directory / "source").write_text(mention)
    result = attempt(ROOT / "scripts/check-links", "source", cwd=directory)
    assert result.returncode == bool(problem)
    assert result.stderr.endswith(f": {problem}\n") if problem else not result.stderr


def project_files():
    """Without what released programs wrote, and the examples above."""
    return run("git", "ls-files", ":!Tests/Golden/0.*", f":!{Path(__file__).relative_to(ROOT)}", cwd=ROOT).splitlines()


def test_every_link_and_mention_leads_somewhere():
    """That includes messages, alerts, units, and the help texts from which the man pages are made."""
    run(ROOT / "scripts/check-links", *(name for name in project_files() if (ROOT / name).is_file()), cwd=ROOT)


def test_a_message_names_a_page_by_its_path():
    """scripts/check-links does not see a bare file name."""
    sources = [ROOT / name for name in project_files() if name.startswith("Sources/") and name.endswith(".swift")]
    assert [file.name for file in sources if re.search(r"(?<![\w/-])[a-z-]+\.md\b", file.read_text())] == []


def test_the_index_lists_every_page():
    docs = ROOT / "docs"
    listed = {docs / link for link in re.findall(r"\]\(([^)#]+)", (docs / "README.md").read_text())}
    pages = set(docs.rglob("*.md")) - {docs / "README.md"}
    assert pages - listed == set()
