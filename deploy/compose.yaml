# Three nodes, a runner and backups with TLS on one machine: docker compose -f deploy/compose.yaml up -d --build. See docs/guides/deploy.md.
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

# The apps that may be deployed, separated by spaces. Each gets a certificate and a user. Add it to the flags of `runner` too.
x-apps: &apps
  APPS: shop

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

x-backup: &backup
  <<: *container
  entrypoint: [tini, -g, --, sh, -ec]
  restart: unless-stopped
  depends_on: [users, holdfast-0, holdfast-1, holdfast-2]
  logging:
    driver: local
  environment:
    # A folder in the volume `backups`, or s3://… with the AWS variables. A restored cluster or a new key needs a new location.
    BACKUP_LOCATION: /backups/first
    HOLDFAST_BACKUP_KEY: &backup-key /etc/holdfast/saver/backup.key
    HOLDFAST_CERTS: /etc/holdfast/saver
    HOLDFAST_ENDPOINTS: *endpoints
  volumes: ["backups:/backups", "saver-certs:/etc/holdfast/saver:ro"]

services:
  # Creates the CA and the keys once, and renews the certificates on every run. The nodes get only their own certificate, not the CA's key.
  certs:
    <<: *container
    build: { context: .., dockerfile: deploy/Dockerfile }
    network_mode: none
    environment: { <<: *apps, HOLDFAST_BACKUP_KEY: *backup-key }
    entrypoint: [sh, -ec]
    command:
      - |
        holdfast cert create certs --node all=holdfast-0,holdfast-1,holdfast-2 --user prometheus
        holdfast cert create certs --apps '*' --host runner=runner,localhost --host saver=backup-follow
        for app in $$APPS; do holdfast cert create certs --apps $$app --host $$app=runner,localhost; done
        holdfast cert renew certs
        cp certs/node-all/* /etc/holdfast/certs/
        cp certs/host-saver/* /etc/holdfast/saver/
        [ -e $$HOLDFAST_BACKUP_KEY ] || holdfast backup create-key $$HOLDFAST_BACKUP_KEY
        to=/etc/holdfast/runner
        cp certs/host-runner/* $$to/
        for app in $$APPS; do mkdir -p $$to/apps/$$app; cp certs/host-$$app/* $$to/apps/$$app/; done
        [ -e $$to/secrets.key ] || holdfast env create-key $$to/secrets.key
    volumes:
      - authority:/var/lib/holdfast
      - node-certs:/etc/holdfast/certs
      - runner-keys:/etc/holdfast/runner
      - saver-certs:/etc/holdfast/saver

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
      HOLDFAST_BACKUP_KEY: *backup-key
      HOLDFAST_CERTS: /var/lib/holdfast/certs/user-root
      HOLDFAST_ENDPOINTS: *endpoints
    # `backup restore-data` reads the backups, and unpacks them in /tmp.
    volumes: ["authority:/var/lib/holdfast", "backups:/backups", "saver-certs:/etc/holdfast/saver:ro", /tmp]

  # Creates the users that have no role yet, so it undoes neither a grant nor a revocation. An app may at first use the keys that
  # begin with its name, and a deploy says if it needs more.
  users:
    <<: *container
    entrypoint: [sh, -ec]
    command:
      - |
        roles=$$(holdfast role list)
        exists() { printf '%s\n' "$$roles" | cut -d ' ' -f 1 | grep -qxF "$$1"; }
        create() { exists "$$1" || holdfast user grant "$$@"; }
        create saver backup
        create prometheus monitor
        for app in $$APPS; do
          exists $$app || holdfast user grant runner runner:$$app
          create $$app host:$$app "read:$$app/*" "write:$$app/*" "read:[\"$$app\",*]" "write:[\"$$app\",*]"
        done
    restart: on-failure:20
    depends_on: [admin]
    environment: { <<: *apps, HOLDFAST_CERTS: /var/lib/holdfast/certs/user-root, HOLDFAST_ENDPOINTS: *endpoints }
    volumes: ["authority:/var/lib/holdfast"]

  # Runs deployed apps. It is restarted until the cluster and its user exist.
  runner:
    <<: *container
    command:
      - runner
      - --listen=runner
      - --certs=/etc/holdfast/runner
      - --secrets-key=/etc/holdfast/runner/secrets.key
      - --app-certs=/etc/holdfast/runner/apps
      - --metrics=0.0.0.0:7900
      - --host-ports=7100-7399
      - --apps=shop
      - --http=shop=7800
    ports:
      - 127.0.0.1:7800:7800
    healthcheck:
      test:
        - CMD
        - node
        - -e
        - https.get('https://127.0.0.1:7900/readyz', { rejectUnauthorized:false }, (r) => process.exit(r.statusCode === 200 ? 0:1))
      interval: 10s
      timeout: 5s
      start_period: 1m
    restart: unless-stopped
    # Running tasks get one minute to finish.
    stop_grace_period: 90s
    mem_limit: 4g
    depends_on: [users, holdfast-0, holdfast-1, holdfast-2]
    logging:
      driver: local
    environment: { HOLDFAST_ENDPOINTS: *endpoints }
    # Releases are unpacked in /tmp. A tmpfs would count as memory, and would not let their addons run.
    volumes: ["runner-keys:/etc/holdfast/runner:ro", /tmp]

  # Backs up every change, for point-in-time restore.
  backup-follow:
    <<: *backup
    command: ['exec holdfast backup create "$$BACKUP_LOCATION" --follow --metrics 0.0.0.0:7950']

  # Takes a full backup and keeps a week of them. It is restarted when it ends, so this happens daily.
  backup:
    <<: *backup
    command:
      - |
        holdfast backup create "$$BACKUP_LOCATION" --full
        holdfast backup prune "$$BACKUP_LOCATION" --retention 7d
        sleep 1d

volumes:
  authority:
  node-certs:
  runner-keys:
  saver-certs:
  backups:
  data-0:
  data-1:
  data-2:
