"""Fuzz/ links only some files of several modules. A declaration that moves to another file would break its build."""

import graphlib
import itertools
import json
import re
import subprocess

from support import ROOT

SOURCES = ROOT / "Fuzz/Sources"
KEPT_OPTIONS = ("-Xcc", "-module-cache-path", "-package-name", "-swift-version")


def imports(module):
    return {name for file in (SOURCES / module).glob("*.swift") for name in re.findall(r"\bimport (\w+)", file.read_text())}


def modules_in_build_order():
    """Those of which single files are linked, and the checks that import one."""
    partial = {file.parent.name for file in SOURCES.glob("*/*.swift") if file.is_symlink()}
    modules = partial | {folder.name for folder in SOURCES.glob("*Checks") if imports(folder.name) & partial}
    return list(graphlib.TopologicalSorter({module: imports(module) & modules for module in modules}).static_order())


def test_the_linked_files_suffice(directory):
    """Other modules come from the debug build, whose plan has the options that find them."""
    plan = json.loads((ROOT / ".build/debug/description.json").read_text())
    # It depends on all of them.
    command = next(command for command in plan["swiftCommands"].values() if command["moduleName"] == "gotunnelctl")
    options = [word for pair in itertools.pairwise(command["otherArguments"]) if pair[0] in KEPT_OPTIONS for word in pair]
    modules = modules_in_build_order()
    assert {"Kubernetes", "ImportChecks"} <= set(modules)
    for module in modules:
        result = subprocess.run(
            [command["executable"], "-emit-module", "-wmo", "-parse-as-library", "-enable-testing", "-module-name", module,
             "-o", directory / f"{module}.swiftmodule", "-I", directory, "-I", command["importPath"], *options,
             *(SOURCES / module).glob("*.swift")], capture_output=True, text=True, timeout=900, check=False)
        assert result.returncode == 0, f"{module} needs a file that Fuzz/Sources does not link:\n{result.stderr}"
