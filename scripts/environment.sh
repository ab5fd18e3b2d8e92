# shellcheck shell=bash
# What the scripts that build and test share. They run in the root of the checkout.

# The toolchain of scripts/toolchain exists only where the machine has no usable Swift. An ordinary user's PATH lacks sbin.
# Repeating this changes nothing, because SwiftPM plans the build again whenever the environment differs.
[[ $PATH == "$PWD/.build-toolchain/bin:"* ]] || export PATH=$PWD/.build-toolchain/bin:$PATH:/usr/sbin:/sbin
