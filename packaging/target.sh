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

# Prints $VERSION, or else the version of the programs. Unless git says that this is a tagged release, "+N.gCOMMIT" follows, where
# N counts the commits since the last tag, so that a later commit gives a newer version.
# shellcheck disable=SC2154 # the caller sets $programs
package_version() {
    local version=${VERSION:-} described
    if [[ -z $version ]]; then
        version=$(version_of "$programs/gotunnelctl") || fail 69 "$programs/gotunnelctl does not run"
        if git rev-parse --git-dir >/dev/null 2>&1; then
            described=$(git describe --tags --long --dirty=.dirty 2>/dev/null) \
                || described="-$(git rev-list --count HEAD)-g$(git describe --always --dirty=.dirty)"
            # TAG-N-gCOMMIT, where the tag may contain hyphens.
            if [[ $described =~ -([0-9]+)-(g[0-9a-f]+(\.dirty)?)$ && ( ${BASH_REMATCH[1]} != 0 || -n ${BASH_REMATCH[3]} ) ]]; then
                version+="+${BASH_REMATCH[1]}.${BASH_REMATCH[2]}"
            fi
        fi
    fi
    [[ $version =~ ^[0-9][A-Za-z0-9.+~-]*$ ]] || fail 64 "VERSION: '$version' is not a version such as 0.2.1"
    printf '%s\n' "$version"
}
