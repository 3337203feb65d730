# Checked with actionlint. It has not run on GitHub yet. docs/internals/releasing.md describes it.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yaml

  smoke:
    # A private repository's runner has two cores, too few for the CPU requests in a kind cluster.
    if: ${{ !github.event.repository.private }}
    uses: ./.github/workflows/real.yaml
    with: {only-smoke: true}

  publish:
    needs: [test, smoke]
    if: ${{ !cancelled() && needs.test.result == 'success' && contains(fromJSON('["success", "skipped"]'), needs.smoke.result) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120 # arm64 is emulated
    permissions:
      contents: write
      packages: write
      id-token: write # for Sigstore
    env:
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - uses: sigstore/cosign-installer@v4.0.0
      - uses: anchore/sbom-action/download-syft@v0
      - name: Name the registry, in lower case
        run: echo "REGISTRY=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" >> "$GITHUB_ENV"
      - run: make release
      # The demo starts two peerds and links them. The push below takes these builds from the builder's cache.
      - name: Start the image of each platform
        run: |
          for arch in amd64 arm64; do
            docker buildx build --platform "linux/$arch" --tag "peerd:$arch" --load .
            docker run --rm --platform "linux/$arch" "peerd:$arch" demo --patience 300
          done
      - name: Log in
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
      - name: Publish the image
        run: >-
          docker buildx build --platform linux/amd64,linux/arm64 --tag "$REGISTRY/peerd:${TAG#v}"
          --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" --push
          --metadata-file "$RUNNER_TEMP/image.json" .
      - name: Sign the image, add its SBOMs, and sign the checksums
        run: |
          image=$REGISTRY/peerd@$(jq --raw-output '."containerimage.digest"' "$RUNNER_TEMP/image.json")
          cosign sign --yes "$image"
          IMAGE=$image PLATFORMS="linux/amd64 linux/arm64" SIGNING_KEY=keyless .ci/sign dist
      - name: Publish the charts
        run: for chart in dist/*.tgz; do helm push "$chart" "oci://$REGISTRY/charts"; done
      # This comes last, so that a release never names an image or a chart that is missing.
      - name: Publish the wheel and the other files
        env:
          GH_TOKEN: ${{ github.token }}
        run: >-
          gh release create "$TAG" dist/* --verify-tag --title "peerd ${TAG#v}"
          --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$TAG/CHANGELOG.md)."
