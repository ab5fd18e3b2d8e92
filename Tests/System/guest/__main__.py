"""Boots a guest, runs a shell script in it as root, and prints the output. Needs root.

    PYTHONPATH=scripts:Tests/System python3 -m guest 'uname -r'
"""

import argparse
from pathlib import Path
from tempfile import TemporaryDirectory

from tunnelkit.namespaces import private_namespaces
from tunnelkit.processes import Children

from .machine import FILES, KERNELS, Guest, make_disk, start_network


def main() -> None:
    parser = argparse.ArgumentParser(prog="guest", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kernel", choices=KERNELS, default="bookworm", help="Debian's suite (bookworm)")
    parser.add_argument("--files", type=Path, metavar="DIRECTORY", help=f"is copied to {FILES}")
    parser.add_argument("script")
    options = parser.parse_args()
    with TemporaryDirectory() as name, TemporaryDirectory() as empty, private_namespaces(), Children(Path(name)) as children:
        disk = make_disk(options.files or empty, Path(name, "files.img"))
        guest = Guest("w1", options.kernel, disk, children, start_network(children))
        try:
            guest.wait_for_boot()
            print(guest.run(f"exec 2>&1\n{options.script}"), end="")
        finally:
            guest.hang_up()


if __name__ == "__main__":
    main()
