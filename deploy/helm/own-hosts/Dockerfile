# Hosts in your own image. Copy this file and host.mjs into a project that depends on holdfast and prom-client.
ARG BASE=docker.io/library/node:26-bookworm-slim
FROM ${BASE}
WORKDIR /app
# `holdfast new` may have put packages into vendor/. The pattern lets that folder be missing.
COPY package.json package-lock.json ./
COPY vendo[r] vendor
RUN npm ci --omit=dev --no-audit --no-fund
COPY host.mjs ./
USER 1000:1000
CMD ["node", "host.mjs"]
