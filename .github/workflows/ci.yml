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
        target: [lint, perf-check, docs, test, test-slow,
                 tidy, test-clang, test-tsan, coverage-raft, test-package, test-portable]
    container:
      image: debian:12
      # The tests use io_uring, FUSE, mounts and network namespaces, and leave orphans to be reaped.
      options: --privileged --init
    steps:
      - name: Install git and make
        run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends ca-certificates git make
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Limit address randomisation to what gcc 12's sanitizers support
        run: echo 28 >/proc/sys/vm/mmap_rnd_bits
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: make deps FOR=${{ matrix.target }}
      # The other targets use Debian's gcc, which builds the releases.
      - name: Install the compiler of tests/perf/baseline
        if: matrix.target == 'perf-check'
        uses: mamba-org/setup-micromamba@v2
        with:
          environment-name: gcc
          create-args: -c conda-forge gcc_impl_linux-64=16.2.0
          init-shell: none
      - if: matrix.target == 'perf-check'
        run: echo "CC=$MAMBA_ROOT_PREFIX/envs/gcc/bin/x86_64-conda-linux-gnu-gcc --sysroot=/" >>"$GITHUB_ENV"
      - run: make ${{ matrix.target }} WERROR=-Werror
