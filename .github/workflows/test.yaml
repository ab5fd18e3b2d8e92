name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # Privileged, because the suites run systemd in namespaces of their own. The Kubernetes lab also needs the
    # root cgroup, the kernel's modules, and a directory that is not on overlayfs.
    container:
      image: swift:6.3.1-bookworm
      options: --privileged --init --cgroupns=host
      volumes:
        - /lib/modules:/lib/modules:ro
        - /var/tmp
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends make kmod
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
        env:
          GOTUNNEL_BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
