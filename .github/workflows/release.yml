# Publishes each tag that "make module" has made, and the documents at each push. What an owner must switch on is in
# docs/releasing.md.
name: release
on:
  push:
    branches: [main]
    tags: ["v*"]
permissions:
  contents: read
jobs:
  release:
    if: github.ref_type == 'tag'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    permissions:
      contents: write # the release
      packages: write # the image
      id-token: write # signs the provenance
      attestations: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # what has changed is in the history
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true # with all security fixes
      - run: echo "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_ENV"
      - run: sudo env "PATH=$PATH" make release IMAGE="$IMAGE" # as root, because buildah gives files to another user
      - run: sudo chown -R "$USER" .
      - id: image
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          version=${GITHUB_REF_NAME#v}
          # -compat is first: if its base image could not be pulled, its archive is missing, and nothing is published.
          for suffix in -compat ""; do
            skopeo copy --all --digestfile "$RUNNER_TEMP/digest" \
              "oci-archive:dist/chasqui-$version-image$suffix.tar" "docker://$IMAGE:$version$suffix"
            echo "digest$suffix=$(cat "$RUNNER_TEMP/digest")" >>"$GITHUB_OUTPUT"
          done
      - uses: actions/attest@v4
        with:
          subject-checksums: dist/SHA256SUMS
      - uses: actions/attest@v4
        with:
          subject-name: ${{ env.IMAGE }}
          subject-digest: ${{ steps.image.outputs.digest }}
          push-to-registry: true
      - uses: actions/attest@v4
        with:
          subject-name: ${{ env.IMAGE }}
          subject-digest: ${{ steps.image.outputs.digest-compat }}
          push-to-registry: true
      - run: |
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --title "$GITHUB_REF_NAME" \
            --notes-file dist/CHANGES.md --prerelease=${{ contains(github.ref_name, '-') }}
  pages:
    if: github.ref_type == 'branch'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    permissions:
      contents: read
      pages: write
      id-token: write # shows Pages where the documents come from
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    concurrency: pages
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # releases are built from the history
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true # with all security fixes
      - run: make docs
      - uses: actions/upload-pages-artifact@v5
        with:
          name: pages-${{ github.run_attempt }} # an artifact cannot be replaced when the job runs again
          path: bin/docs
      - id: pages
        uses: actions/deploy-pages@v5
        with:
          artifact_name: pages-${{ github.run_attempt }}
