import type { Command } from 'commander'
import type { Context } from './context.js'

interface TopLevelCommand {
  /** One line, shown in the general help and in the command's own. */
  readonly summary: string
  readonly load: () => Promise<(context: Context) => Command>
}

/**
 * The top-level commands under their help headings. Each is loaded on demand, to start quickly and save memory. Their
 * summaries are here, so that the general help loads none of them.
 */
export const TOP_LEVEL_COMMANDS: Readonly<Record<string, Record<string, TopLevelCommand>>> = {
  'Getting started:': {
    new: {
      summary: 'create a project from a template',
      load: async () => (await import('./commands/new.js')).newCommand,
    },
    dev: {
      summary: 'run a development cluster and a runner on this machine, in the foreground',
      load: async () => (await import('./commands/dev.js')).devCommand,
    },
  },
  'Keys and values:': {
    get: {
      summary: 'read the value of a key',
      load: async () => (await import('./commands/get.js')).getCommand,
    },
    put: {
      summary: 'store a value under a key',
      load: async () => (await import('./commands/put.js')).putCommand,
    },
    delete: {
      summary: 'delete a key, or all keys of a span',
      load: async () => (await import('./commands/delete.js')).deleteCommand,
    },
    increment: {
      summary: 'atomically add to the integer stored under a key',
      load: async () => (await import('./commands/increment.js')).incrementCommand,
    },
    expire: {
      summary: 'set or remove the TTL of a key',
      load: async () => (await import('./commands/expire.js')).expireCommand,
    },
    scan: {
      summary: 'list keys and values in key order',
      load: async () => (await import('./commands/scan.js')).scanCommand,
    },
    count: {
      summary: 'count the keys of a span',
      load: async () => (await import('./commands/count.js')).countCommand,
    },
    watch: {
      summary: 'print changes to keys as they happen',
      load: async () => (await import('./commands/watch.js')).watchCommand,
    },
    lock: {
      summary: 'run a command while holding a lock',
      load: async () => (await import('./commands/lock.js')).lockCommand,
    },
    import: {
      summary: 'store all rows of a JSON or JSON Lines file',
      load: async () => (await import('./commands/import.js')).importCommand,
    },
    export: {
      summary: 'write the data of an app, or all keys and values, as JSON Lines',
      load: async () => (await import('./commands/export.js')).exportCommand,
    },
  },
  'Running a cluster:': {
    start: {
      summary: 'run one node in the foreground',
      load: async () => (await import('./commands/start.js')).startCommand,
    },
    init: {
      summary: 'form a new cluster from started nodes; needed once per cluster',
      load: async () => (await import('./commands/init.js')).initCommand,
    },
    status: {
      summary: 'show the state of all nodes and ranges',
      load: async () => (await import('./commands/status.js')).statusCommand,
    },
    node: {
      summary: 'list, drain, decommission, compact and repair nodes',
      load: async () => (await import('./commands/node.js')).nodeCommand,
    },
    range: {
      summary: 'list and split ranges, and transfer their leadership',
      load: async () => (await import('./commands/range.js')).rangeCommand,
    },
    placement: {
      summary: 'inspect and configure how replicas are placed on nodes',
      load: async () => (await import('./commands/placement.js')).placementCommand,
    },
    backup: {
      summary: 'create, list, verify, prune and restore backups',
      load: async () => (await import('./commands/backup.js')).backupCommand,
    },
    recovery: {
      summary: 'recover ranges that have permanently lost their majority',
      load: async () => (await import('./commands/recovery.js')).recoveryCommand,
    },
  },
  'Deploying apps:': {
    deploy: {
      summary: 'bundle a TypeScript file, and make it the active release of an app',
      load: async () => (await import('./commands/deploy.js')).deployCommand,
    },
    rollback: {
      summary: 'make an earlier release of an app active again',
      load: async () => (await import('./commands/deploy.js')).rollbackCommand,
    },
    logs: {
      summary: 'print the output of a deployed app, and why its hosts ended',
      load: async () => (await import('./commands/logs.js')).logsCommand,
    },
    release: {
      summary: 'list and delete the releases of a deployed app',
      load: async () => (await import('./commands/release.js')).releaseCommand,
    },
    env: {
      summary: 'manage the environment variables and secrets of a deployed app',
      load: async () => (await import('./commands/env.js')).envCommand,
    },
    runner: {
      summary: 'run the hosts of deployed apps on this machine, in the foreground',
      load: async () => (await import('./commands/runner.js')).runnerCommand,
    },
  },
  'Apps:': {
    app: {
      summary: 'list, stop, pause, check and delete apps',
      load: async () => (await import('./commands/app.js')).appCommand,
    },
    host: {
      summary: 'list the processes that run entities, workflows and tasks',
      load: async () => (await import('./commands/host.js')).hostCommand,
    },
    entity: {
      summary: 'list, inspect, call and delete entities',
      load: async () => (await import('./commands/entity.js')).entityCommand,
    },
    index: {
      summary: 'browse and repair the indexes of entities',
      load: async () => (await import('./commands/indexes.js')).indexCommand,
    },
    workflow: {
      summary: 'start, inspect and repair workflow runs',
      load: async () => (await import('./commands/workflow.js')).workflowCommand,
    },
    invoke: {
      summary: 'call a function or workflow, and print its result',
      load: async () => (await import('./commands/invoke.js')).invokeCommand,
    },
    schedule: {
      summary: 'list, pause and trigger cron schedules',
      load: async () => (await import('./commands/schedule.js')).scheduleCommand,
    },
    limit: {
      summary: 'see what holds and waits for concurrency and rate limits',
      load: async () => (await import('./commands/limit.js')).limitCommand,
    },
    consumer: {
      summary: 'show the lag of consumers, handle their dead letters, and delete them',
      load: async () => (await import('./commands/consumer.js')).consumerCommand,
    },
    outbox: {
      summary: 'list and discard messages that wait for their receivers',
      load: async () => (await import('./commands/outbox.js')).outboxCommand,
    },
    'dead-letter': {
      summary: 'list, resend and discard messages that were rejected or failed',
      load: async () => (await import('./commands/dead-letter.js')).deadLetterCommand,
    },
  },
  'Security:': {
    cert: {
      summary: 'create and renew TLS certificates',
      load: async () => (await import('./commands/cert.js')).certCommand,
    },
    user: {
      summary: 'manage the users of a cluster that runs with TLS',
      load: async () => (await import('./commands/user.js')).userCommand,
    },
    role: {
      summary: 'manage roles, which grant permissions to users',
      load: async () => (await import('./commands/role.js')).roleCommand,
    },
    auth: {
      summary: 'log in, and export or import users and roles',
      load: async () => (await import('./commands/auth.js')).authCommand,
    },
  },
  'Tools:': {
    console: {
      summary: 'serve the web console, which shows the cluster, its apps and its data',
      load: async () => (await import('./commands/console.js')).consoleCommand,
    },
    bench: {
      summary: 'measure the throughput and latency of a running cluster',
      load: async () => (await import('./commands/bench.js')).benchCommand,
    },
    debug: {
      summary: 'collect diagnostics for a bug report, without user data or secrets',
      load: async () => (await import('./commands/debug.js')).debugCommand,
    },
  },
}
