# shellcheck shell=bash
# Lets the packaging scripts handle programs that were cross-built for arm64. They run in the root of the checkout, and define fail.

# select_target PROGRAM: sets $machine (as uname -m would print it), and for another machine than this one $sysroot, which has
# its libraries, and $binutils, the prefix of its strip.
# shellcheck disable=SC2034 # for the script that sources this
select_target() {
    local -r elf_machine_arm64=183
    machine=$(uname -m) sysroot='' binutils=''
    if [[ $machine == aarch64 ]] || (( $(od -An -tu2 -j18 -N2 "$1") != elf_machine_arm64 )); then return; fi
    machine=aarch64 sysroot=$PWD/.build-cross/sysroot binutils=aarch64-linux-gnu-
    if [[ ! -d $sysroot ]] || ! command -v qemu-aarch64 >/dev/null; then
        fail 69 "$1 is for arm64, and the tools for that are not installed. Run:  scripts/setup cross"
    fi
}

# run_as NAME PROGRAM [ARGUMENT...]
run_as() {
    if [[ -n $sysroot ]]; then qemu-aarch64 -L "$sysroot" -0 "$@"; else (exec -a "$@"); fi
}

# version_of PROGRAM
version_of() { run_as "${1##*/}" "$1" --version | awk 'NR == 1 { print $NF }'; }
