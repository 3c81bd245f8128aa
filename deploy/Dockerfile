# From the root of the repository: docker build -f deploy/Dockerfile -t holdfast .
ARG BASE=docker.io/library/node:24-bookworm-slim

FROM ${BASE} AS build
WORKDIR /build
# Copy only named paths, so that certificates or data in the checkout stay out of the image.
COPY package.json package-lock.json tsconfig.json rolldown.config.js README.md LICENSE ./
COPY tools tools
COPY assets assets
COPY proto proto
COPY src src
COPY cli cli
RUN npm pack --ignore-scripts=false --loglevel=warn \
 && tar -xzf holdfast-*.tgz \
 && cp package-lock.json package/
WORKDIR /build/package
# Include the AWS SDK, an optional peer dependency, for backups to S3. All versions come from the lock file.
RUN npm pkg delete devDependencies peerDependencies peerDependenciesMeta \
 && npm pkg set 'dependencies.@aws-sdk/client-s3=3' \
 && npm install --ignore-scripts --no-audit --no-fund

FROM ${BASE}
RUN apt-get update \
 && apt-get install -y --no-install-recommends tini \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --uid 10001 --user-group --home-dir /var/lib/holdfast --shell /usr/sbin/nologin holdfast \
 && install -d -o holdfast -g holdfast -m 0700 /var/lib/holdfast /etc/holdfast/certs /etc/holdfast/runner \
 && ln -s /opt/holdfast/cli/holdfast.mjs /usr/local/bin/holdfast
COPY --from=build /build/package /opt/holdfast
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
