name: Tests
on:
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  tests:
    # This image has conda, which installs the control plane, and Chromium and npm for the browser tests.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/setup-python@v6
        with: {python-version: "3.11", cache: pip, cache-dependency-path: pyproject.toml}
      - uses: actions/cache@v5
        with:
          path: ~/.cache/kschedctl/e2e
          key: control-plane-${{ hashFiles('.ci/e2e') }}
      - name: Allow the user namespaces that Chromium's sandbox needs
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Run the default checks and tests
        if: github.event_name == 'pull_request' || github.event_name == 'push'
        run: bash .ci/run
      - name: Run all checks and tests
        if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: bash .ci/run --full
