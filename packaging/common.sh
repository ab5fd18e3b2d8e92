# shellcheck shell=bash
# What scripts/make-deb, make-tarball and make-release share. They run in the root of the checkout, and define fail.

# shellcheck source=../packaging/target.sh
source packaging/target.sh

programs=${GOTUNNEL_PROGRAMS:-bin}
# The time in the packages is that of the last commit, so that the same programs give the same packages.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH

# select_components [COMPONENT...]: sets $components to common and these; without arguments, to all. Selects the target too.
select_components() {
    local component
    for component in "$@"; do
        [[ $component =~ ^(common|server|client|chaos)$ ]] \
            || fail 64 "unknown component '$component'; use server, client or chaos"
    done
    components=(common)
    for component in server client chaos; do
        if [[ $# == 0 || " $* " == *" $component "* ]]; then components+=("$component"); fi
    done
    [[ -x $programs/gotunnelctl ]] || fail 69 "$programs/gotunnelctl is missing. Build it first:  make build"
    select_target "$programs/gotunnelctl"
}

# least_version LIBRARY PROGRAM...: the newest symbol version of GLIBC or GLIBCXX that the programs require.
least_version() {
    readelf --version-info --wide "${@:2}" | sed -n "s/.*Name: $1_\([0-9.]*\) .*/\1/p" | sort --version-sort | tail -n 1
}
