name: Soak

on:
  schedule:
    - cron: "41 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    name: ${{ matrix.part }}
    runs-on: ubuntu-latest
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        part: [seeds, scenarios, sanitized, conformance, mutants]
    container:
      image: golang:1.26-bookworm # Debian 12, with git, make and the Go that builds etcd 3.7
      options: --privileged --init # as in ci.yml
    steps:
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Limit address randomisation to what gcc 12's sanitizers support
        run: echo 28 >/proc/sys/vm/mmap_rnd_bits
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: make deps FOR=soak
      - if: matrix.part == 'conformance'
        name: Install PostgreSQL, which `make deps` leaves out because it starts a service
        run: apt-get install -y -qq --no-install-recommends postgresql-15
      - if: matrix.part == 'conformance'
        name: Install micromamba, which provides kube-apiserver
        uses: mamba-org/setup-micromamba@v2
      - run: make soak PART=${{ matrix.part }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.part }}
          path: build/reports
