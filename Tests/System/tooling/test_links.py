"""scripts/check-links."""

import pytest
from tunnelkit.commands import attempt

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
