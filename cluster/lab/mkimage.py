#!/usr/bin/env python3
"""Makes a container image of one layer from this machine's programs, as an archive for `ctr images import`."""

import argparse
import hashlib
import io
import json
import os
import platform
import re
import shutil
import subprocess
import tarfile
from pathlib import Path

BIN = "/usr/local/bin"  # where kubeadm's kube-proxy DaemonSet expects its program
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


def libraries(files: list[str]) -> set[str]:
    """The shared libraries that these files load, and their loader."""
    # With sh, because ldd names no loader for a program that needs it and no library, as Go's may.
    listing = subprocess.run(["ldd", "/bin/sh", *files], capture_output=True, text=True, check=False).stdout
    return {os.path.normpath(path) for path in re.findall(r"(/\S+) \(0x", listing)}


def locate(program: str) -> str:
    path = shutil.which(program)
    if path is None:
        raise SystemExit(f"mkimage: there is no {program}")
    return path


def add(
    archive: tarfile.TarFile,
    name: str,
    data: bytes = b"",
    *,
    mode: int = 0o755,
    kind: bytes = tarfile.REGTYPE,
    link: str = "",
) -> None:
    entry = tarfile.TarInfo(name.lstrip("/"))
    entry.size, entry.mode, entry.type, entry.linkname = len(data), mode, kind, link
    archive.addfile(entry, io.BytesIO(data))


def pair(text: str) -> list[str]:
    return text.split("=", 1)


def make_layer(options: argparse.Namespace) -> bytes:
    files = {f"{BIN}/{Path(program).name}": locate(program) for program in options.program}  # in the image: on this machine
    files |= dict(options.file)
    files |= {str(path): str(path) for tree in options.tree for path in Path(tree).rglob("*") if path.is_file()}
    files |= {path: path for path in ("/etc/protocols",) if os.path.exists(path)}
    files |= {path: path for path in libraries(list(files.values()))}
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as layer:
        for name in ("/tmp", *options.directory):
            add(layer, name, mode=0o1777, kind=tarfile.DIRTYPE)
        for name, target in options.link:
            add(layer, name, kind=tarfile.SYMTYPE, link=target)
        for name, source in sorted(files.items()):
            add(layer, name, Path(source).read_bytes())
        if options.busybox:
            add(layer, "/bin/busybox", Path(locate("busybox")).read_bytes())
            for applet in set(subprocess.check_output(["busybox", "--list"], text=True).split()) - {"busybox"}:
                if f"/bin/{applet}" not in files:
                    add(layer, f"/bin/{applet}", kind=tarfile.SYMTYPE, link="busybox")
    return buffer.getvalue()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("archive")
    parser.add_argument("name", help="repository/name:tag")
    parser.add_argument("--busybox", action="store_true", help="add a static busybox and its applets")
    parser.add_argument("--program", nargs="*", default=[], help=f"go to {BIN}, with their libraries")
    parser.add_argument("--tree", nargs="*", default=[], help="directories that are copied to the same place")
    parser.add_argument("--file", action="extend", nargs="*", default=[], type=pair, metavar="PATH=SOURCE")
    parser.add_argument("--link", nargs="*", default=[], type=pair, metavar="PATH=TARGET")
    parser.add_argument("--directory", nargs="*", default=[], help="empty, and writable by all")
    parser.add_argument("--command", nargs="*", default=[], help="the default arguments")
    parser.add_argument("--entrypoint", nargs=argparse.REMAINDER, default=[])
    options = parser.parse_args()

    layer = make_layer(options)
    config = {
        "architecture": ARCHITECTURES[platform.machine()],
        "os": "linux",
        "config": {"Env": [f"PATH={BIN}:/bin"], "Entrypoint": options.entrypoint, "Cmd": options.command},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [options.name], "Layers": ["layer.tar"]}]
    with tarfile.open(options.archive + ".new", "w") as archive:
        add(archive, "layer.tar", layer)
        add(archive, "config.json", json.dumps(config).encode())
        add(archive, "manifest.json", json.dumps(manifest).encode())
    os.replace(options.archive + ".new", options.archive)


if __name__ == "__main__":
    main()
