# Three nodes with TLS on one machine: docker compose -f deploy/compose.yaml up -d --build. See docs/guides/deploy.md.
name: holdfast

x-container: &container
  image: holdfast
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-settings: &settings
  HOLDFAST_CERTS: /etc/holdfast/certs
  HOLDFAST_LISTEN: 0.0.0.0:7400
  HOLDFAST_PEER_LISTEN: 0.0.0.0:7500
  HOLDFAST_HTTP: 0.0.0.0:7600
  HOLDFAST_JOIN: holdfast-0:7500,holdfast-1:7500,holdfast-2:7500
  HOLDFAST_ENDPOINTS: &endpoints holdfast-0:7400,holdfast-1:7400,holdfast-2:7400

x-node: &node
  <<: *container
  restart: unless-stopped
  # A node takes at most 15 seconds to stop.
  stop_grace_period: 30s
  depends_on:
    certs: { condition: service_completed_successfully }
  logging:
    driver: local
  healthcheck:
    test:
      - CMD
      - node
      - -e
      - https.get('https://127.0.0.1:7600/readyz', { rejectUnauthorized:false }, (r) => process.exit(r.statusCode === 200 ? 0:1))
    interval: 10s
    timeout: 5s
    start_period: 1m

services:
  # Creates the CA once, and renews the certificates on every run. The nodes get only their own certificate, not the CA's key.
  certs:
    <<: *container
    build: { context: .., dockerfile: deploy/Dockerfile }
    network_mode: none
    entrypoint: [sh, -ec]
    command:
      - |
        holdfast cert create certs --node all=holdfast-0,holdfast-1,holdfast-2
        holdfast cert renew certs
        cp certs/node-all/* /etc/holdfast/certs/
    volumes: ["authority:/var/lib/holdfast", "node-certs:/etc/holdfast/certs"]

  holdfast-0:
    <<: *node
    environment: { <<: *settings, HOLDFAST_ADVERTISE: "holdfast-0:7400", HOLDFAST_PEER_ADVERTISE: "holdfast-0:7500" }
    volumes: ["data-0:/var/lib/holdfast", "node-certs:/etc/holdfast/certs:ro"]

  holdfast-1:
    <<: *node
    environment: { <<: *settings, HOLDFAST_ADVERTISE: "holdfast-1:7400", HOLDFAST_PEER_ADVERTISE: "holdfast-1:7500" }
    volumes: ["data-1:/var/lib/holdfast", "node-certs:/etc/holdfast/certs:ro"]

  holdfast-2:
    <<: *node
    environment: { <<: *settings, HOLDFAST_ADVERTISE: "holdfast-2:7400", HOLDFAST_PEER_ADVERTISE: "holdfast-2:7500" }
    volumes: ["data-2:/var/lib/holdfast", "node-certs:/etc/holdfast/certs:ro"]

  # Initializes the cluster if needed. Also runs CLI commands as the root user: docker compose run --rm --no-deps admin status
  admin:
    <<: *container
    command: [init]
    restart: on-failure:20
    # Do not wait for the nodes to be healthy: they become healthy only after init.
    depends_on: [holdfast-0, holdfast-1, holdfast-2]
    environment:
      HOLDFAST_CERTS: /var/lib/holdfast/certs/user-root
      HOLDFAST_ENDPOINTS: *endpoints
    volumes: ["authority:/var/lib/holdfast"]

volumes:
  authority:
  node-certs:
  data-0:
  data-1:
  data-2:
