"""Fuzz/ links only some files of several modules. A declaration that moves to another file would break its build."""

import itertools
import json
import subprocess

import pytest

from support import ROOT

SOURCES = ROOT / "Fuzz/Sources"
PARTIAL_MODULES = sorted({file.parent.name for file in SOURCES.glob("*/*.swift") if file.is_symlink()})
KEPT_OPTIONS = ("-Xcc", "-module-cache-path", "-package-name", "-swift-version")


@pytest.mark.parametrize("module", PARTIAL_MODULES)
def test_the_linked_files_compile_without_the_rest_of_their_module(module):
    """Their imports come from the debug build, whose plan has the options that find them."""
    plan = json.loads((ROOT / ".build/debug/description.json").read_text())
    command = next(command for command in plan["swiftCommands"].values() if command["moduleName"] == module)
    options = [word for pair in itertools.pairwise(command["otherArguments"]) if pair[0] in KEPT_OPTIONS for word in pair]
    result = subprocess.run(
        [command["executable"], "-typecheck", "-wmo", "-parse-as-library", "-module-name", module, "-I", command["importPath"],
         *options, *(SOURCES / module).glob("*.swift")], capture_output=True, text=True, timeout=900, check=False)
    assert result.returncode == 0, f"link the file that declares this into Fuzz/Sources/{module}:\n{result.stderr}"
