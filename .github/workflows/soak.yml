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
        part: [seeds, scenarios, sanitized, fleet, history, conformance, mutants]
    container:
      image: buildpack-deps:bookworm # Debian 12, with git and make
      options: --privileged --init # as in ci.yml
    steps:
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          fetch-depth: 0 # the part `history` builds earlier versions
      - uses: ./.github/actions/toolchain
      - run: make deps FOR=soak
      - if: matrix.part == 'conformance'
        name: Install PostgreSQL, which `make deps` leaves out because it starts a service
        run: apt-get install -y -qq --no-install-recommends postgresql-15
      - run: make soak PART=${{ matrix.part }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.part }}
          path: build/reports
