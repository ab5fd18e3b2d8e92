"""Container images of other projects' programs. The lab pulls nothing."""

import re
import subprocess
from pathlib import Path

from .lab import CACHE, SOURCES, expect

IPTABLES: list[str] = [
    "--tree", *map(str, Path("/usr/lib").glob("*/xtables")),
    "--program", "nft", *(
        f"{family}{backend}{action}"
        for family in ("iptables", "ip6tables") for backend in ("", "-nft", "-legacy") for action in ("", "-save", "-restore")),
]
"""Options of mkimage.py for this machine's iptables. Further programs may follow."""


def make_image(name: str, *contents: str) -> Path:
    """Returns the archive. `contents` are options of mkimage.py."""
    archive: Path = CACHE / f"{name.rpartition('/')[2].partition(':')[0]}.tar"
    subprocess.run([SOURCES / "cluster/lab/mkimage.py", archive, name, *contents], check=True)
    return archive


def image_named_in(manifest: Path, repository: str) -> str:
    """The whole name, with registry and tag. An image that has it lets the manifest run unchanged."""
    names: list[str] = re.findall(rf"image: (\S+/{repository}:\S+)", manifest.read_text())
    expect(names, f"{manifest} names no image {repository}")
    return names[0]
