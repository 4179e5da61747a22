# Runs all tests, and builds and tests the wheel, images and archives.
# If all of that passes for a tag, it pushes the image and drafts a release.
name: Release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
defaults:
  run: {shell: bash}
jobs:
  tests:
    uses: ./.github/workflows/tests.yml
    with: {full: true}

  wheel:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - name: Check that the tag names the version
        if: github.ref_type == 'tag'
        run: grep -Fx "__version__ = \"${GITHUB_REF_NAME#v}\"" kschedctl/_version.py
      - uses: actions/setup-python@v6
        with: {python-version: "3.11"}
      - run: .ci/build
      - name: Test the wheel
        run: |
          pipx install dist/*.whl
          packaging/smoke-test --no-extras kschedctl
      - uses: actions/upload-artifact@v7
        with: {name: dist-wheel, path: dist/, if-no-files-found: error}

  archive:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: mamba-org/setup-micromamba@v3
      - run: packaging/build-archive
      - name: Test the archive
        run: |
          tar -xzf dist/*.tar.gz -C "$RUNNER_TEMP"
          packaging/smoke-test "$RUNNER_TEMP/kschedctl/kubectl-whatif"
      - uses: actions/upload-artifact@v7
        with: {name: "dist-${{ matrix.runner }}", path: dist/, if-no-files-found: error}

  image:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {runner: ubuntu-24.04, arch: amd64}
          - {runner: ubuntu-24.04-arm, arch: arm64}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    env:
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: packaging/build-image --tag "kschedctl:$ARCH" --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - name: Test the image
        run: |
          run=(docker run --rm -i --read-only --tmpfs /tmp --network none)
          "${run[@]}" --volume ./fixtures/quickstart:/data:ro "kschedctl:$ARCH" explain pod.yaml -c cluster.yaml
          # `render` must run as the repository's owner.
          packaging/smoke-test "${run[@]}" --user "$(id -u)" --volume .:/data "kschedctl:$ARCH"
      - run: docker save --output image.tar "kschedctl:$ARCH"
      - uses: actions/upload-artifact@v7
        with: {name: "image-${{ matrix.arch }}", path: image.tar, retention-days: 7}

  publish:
    if: github.event_name == 'push'
    needs: [tests, wheel, archive, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/download-artifact@v8
        with: {pattern: dist-*, path: dist, merge-multiple: true}
      - uses: actions/download-artifact@v8
        with: {pattern: image-*}
      - name: Write the krew manifest and the checksums
        working-directory: dist
        run: |
          python3 ../packaging/krew_manifest.py --repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" ./*.tar.gz >whatif.yaml
          sha256sum kschedctl-* whatif.yaml >SHA256SUMS
      - name: Push the image
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          for arch in amd64 arm64; do
            docker load --input "image-$arch/image.tar"
            docker tag "kschedctl:$arch" "$image-$arch"
            docker push "$image-$arch"
          done
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
      - name: Draft the release
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" --notes "See CHANGELOG.md." dist/*
