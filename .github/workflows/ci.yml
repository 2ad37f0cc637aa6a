name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  make:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        target: [lint, perf-check, docs, test, test-browser-smoke, test-slow,
                 tidy, test-clang, test-tsan, coverage-raft, test-package, test-portable]
    container:
      image: debian:12
      # The tests use io_uring, FUSE, mounts and network namespaces, and leave orphans to be reaped.
      options: --privileged --init
    steps:
      - name: Install git and make
        run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends bzip2 ca-certificates git libc6-dev make
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          fetch-depth: 0 # `make lint` finds new files in the history
      - uses: ./.github/actions/toolchain
      - run: make deps FOR=${{ matrix.target }}
      - run: make ${{ matrix.target }} WERROR=-Werror
