# Publishes a tag, once its checks have passed and the owner has approved. See RELEASING.md.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

concurrency: release-${{ github.ref }}

jobs:
  checks:
    uses: ./.github/workflows/ci.yml

  # This job runs the code of dependencies, and so has no credentials.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version-file: .node-version
      - run: npm run build
      - run: node tools/release.mjs build --tag "$GITHUB_REF_NAME" --repository "$GITHUB_REPOSITORY"
      - run: node tools/release.mjs publish --tag "$GITHUB_REF_NAME" --repository "$GITHUB_REPOSITORY" --dry-run
      - id: upload
        uses: actions/upload-artifact@v5
        with:
          name: release-${{ github.run_attempt }}
          path: dist/release
          if-no-files-found: error
    outputs:
      artifact: ${{ steps.upload.outputs.artifact-id }}

  publish:
    needs: [checks, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions:
      contents: read
      actions: read # to see whether the environment has reviewers
      id-token: write # for npm's trusted publishing and provenance
      packages: write # for the image and the chart
    steps:
      # GitHub creates a missing environment by itself, without any protection.
      - name: Refuse to publish without an approval
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          rules=$(gh api "repos/$GITHUB_REPOSITORY/environments/release" --jq '.protection_rules[].type')
          grep -qx required_reviewers <<< "$rules" || { echo '::error::The environment "release" needs required reviewers.'; exit 1; }
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version-file: .node-version
          registry-url: https://registry.npmjs.org
      # By its id, because any job of this run could replace an artifact of the same name.
      - uses: actions/download-artifact@v6
        with:
          artifact-ids: ${{ needs.build.outputs.artifact }}
          path: dist/release
          merge-multiple: true
      - name: Log in to the container registry
        env:
          TOKEN: ${{ github.token }}
        run: |
          skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
      - run: node tools/release.mjs publish --tag "$GITHUB_REF_NAME" --repository "$GITHUB_REPOSITORY"
        env:
          NPM_CONFIG_PROVENANCE: 'true'
