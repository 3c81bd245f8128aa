# From the root of the repository: docker build -f deploy/Dockerfile -t holdfast .
ARG BASE=docker.io/library/node:26-bookworm-slim

FROM ${BASE} AS build
WORKDIR /build
# Copy only named paths, so that certificates or data in the checkout stay out of the image.
COPY package.json package-lock.json tsconfig.json rolldown.config.js LICENSE ./
COPY tools tools
COPY assets assets
COPY README.md ARCHITECTURE.md CHANGELOG.md SECURITY.md ./
COPY docs docs
COPY proto proto
COPY src src
COPY cli cli
# The templates of `holdfast new`.
COPY examples examples
COPY deploy/haproxy.cfg deploy/
COPY deploy/helm deploy/helm
COPY deploy/monitoring deploy/monitoring
COPY deploy/systemd deploy/systemd
RUN npm run package
# Keep only the dependencies of the two packages, and add the AWS SDK for backups to S3. All versions come from the lock file.
RUN npm pkg delete dependencies.holdfast-server devDependencies overrides peerDependencies peerDependenciesMeta \
 && npm pkg set 'dependencies.@aws-sdk/client-s3=3' \
 && npm install --ignore-scripts --no-audit --no-fund \
 && for name in holdfast holdfast-server; do \
      mkdir node_modules/$name && tar -xzf $name-[0-9]*.tgz --strip-components=1 -C node_modules/$name || exit; \
    done

FROM ${BASE}
# The folders also belong to group 0, because OpenShift runs the image as an arbitrary user in that group.
RUN apt-get update \
 && apt-get install -y --no-install-recommends tini \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --uid 10001 --user-group --home-dir /var/lib/holdfast --shell /usr/sbin/nologin holdfast \
 && install -d -o holdfast -g 0 -m 0770 /var/lib/holdfast /backups /etc/holdfast/certs /etc/holdfast/runner /etc/holdfast/saver \
 && ln -s /opt/holdfast/node_modules/holdfast-server/cli/holdfast.mjs /usr/local/bin/holdfast
COPY --from=build /build/node_modules /opt/holdfast/node_modules
ENV UV_THREADPOOL_SIZE=8
ENV NODE_OPTIONS=--max-semi-space-size=32
# Use a subdirectory, because the mount point of the volume may belong to root.
ENV HOLDFAST_DATA_DIR=/var/lib/holdfast/data
USER 10001:10001
WORKDIR /var/lib/holdfast
EXPOSE 7400 7500 7600
# tini is needed because, as PID 1, Node would miss a SIGTERM during startup and could not kill itself after a failed fsync.
ENTRYPOINT ["tini", "--", "holdfast"]
CMD ["start"]
