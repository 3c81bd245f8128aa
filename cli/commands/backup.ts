import { type Command, InvalidArgumentError, Option } from 'commander'
import { connectionOf } from '../../src/client/connections.js'
import type { Holdfast } from '../../src/client/index.js'
import { realClock, realRandom } from '../../src/client/real-ports.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { limits } from '../../src/common/base/limits.js'
import { pluralize, REPLICAS_MAX } from '../../src/common/base/placement.js'
import { type HostPort, parseAddress } from '../../src/common/process/addresses.js'
import { BackupJob, type BackupResult } from '../../src/server/backup/backup-job.js'
import { addToSummary, emptySummary } from '../../src/server/backup/chunks.js'
import type { BackupSource } from '../../src/server/backup/source.js'
import { BackupKey, generateBackupKey } from '../../src/server/backup/stores/key.js'
import { type BackupKeyOptions, expectKeyForBackup, withRepository } from '../../src/server/backup/stores/open.js'
import { clusterCommand, commandGroup, localCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { addressList, type ClusterOptions, duration, integer } from '../input/arguments.js'
import { atOption, backupKeyOption, locationArgument, warnIfUnencrypted } from '../input/backups.js'
import { formatSize } from '../input/size.js'
import { interruptible } from '../interrupt.js'
import { createKeyFile } from '../output/output-file.js'
import { table } from '../output/tables.js'
import { type OutputOptions, writeLine, writeResult } from '../output/terminal.js'
import { restoreDataCommand } from './backup-restore-data.js'

const DEFAULT_INTERVAL_MS = 10_000
/** A continuous backup must read the changes well before the cluster garbage-collects them. */
const INTERVAL_MS_MAX = limits.historyRetentionMs / 2
const DEFAULT_PEER = '127.0.0.1:7500'

type LocationFlags = OutputOptions & BackupKeyOptions

export function backupCommand(context: Context): Command {
  const spec = {
    details: `
Only "create" and "restore-data" need a running cluster. S3 is configured with AWS_ACCESS_KEY_ID,
AWS_SECRET_ACCESS_KEY and AWS_REGION, plus AWS_ENDPOINT_URL for S3-compatible stores.
See docs/guides/backup.md.`,
  }
  return commandGroup('backup', spec, [
    createKeyCommand(context),
    createCommand(context),
    listCommand(context),
    verifyCommand(context),
    pruneCommand(context),
    restoreCommand(context),
    restoreDataCommand(context),
  ])
}

function createKeyCommand({ terminal }: Context): Command {
  return localCommand('create-key', {
    summary: 'create the key that encrypts and authenticates backups',
    details: `
Nothing can be restored without the key, so keep a copy away from the cluster and from its backups.
A location has one key: to replace it, back up to a new location. A file is never overwritten.`,
    examples: ['holdfast backup create-key backup.key'],
    json: false,
  })
    .argument('<file>', 'the file to create')
    .action(async (file: string) => {
      await createKeyFile(file, generateBackupKey())
      const { id } = await BackupKey.read(file)
      await writeLine(
        terminal,
        `created the key ${id} in ${file}; pass the file to every backup command as --backup-key`,
      )
      await writeLine(terminal, 'Copy it to a password manager now. Without it, its backups cannot be restored.')
    })
}

interface CreateFlags extends ClusterOptions, BackupKeyOptions {
  readonly full?: true
  readonly follow?: true
  readonly interval?: number
  readonly metrics?: HostPort
}

function createCommand(context: Context): Command {
  return clusterCommand('create', {
    summary: 'back up a consistent snapshot of a running cluster',
    details: `
The backup contains every write that was acknowledged before the command began, and all users and
roles. The first backup in a location is full, and later ones are incremental. A backup that fails
or is killed does not affect the others. With TLS, the command needs the "backup" permission.
--backup-key is required; "none" writes unencrypted backups.`,
    examples: [
      'holdfast backup create /mnt/backups/shop --backup-key backup.key',
      'holdfast backup create s3://backups/shop --backup-key backup.key --follow',
    ],
    timeoutMs: 60_000,
  })
    .addArgument(locationArgument())
    .addOption(backupKeyOption())
    .addOption(
      new Option('--full', 'write all rows, not only those that changed since the last backup').conflicts([
        'follow',
        'interval',
        'metrics',
      ]),
    )
    .option('--follow', 'keep running and back up every change, for point-in-time restore')
    .addOption(
      new Option('--interval <duration>', 'how often --follow writes, from 1s to 5m (default: 10s)')
        .argParser(duration({ minMs: 1_000, maxMs: INTERVAL_MS_MAX }))
        .implies({ follow: true }),
    )
    .addOption(
      new Option('--metrics <host:port>', 'serve Prometheus metrics of --follow; with TLS, it needs a host certificate')
        .argParser((text) => parseAddress('--metrics', text))
        .implies({ follow: true }),
    )
    .action((location: string, flags: CreateFlags) => createBackup(context, location, flags))
}

function createBackup(context: Context, location: string, flags: CreateFlags): Promise<void> {
  const { terminal } = context
  const print = (result: BackupResult) =>
    writeLine(terminal, flags.json ? JSON.stringify(summarize(result)) : formatBackup(result))
  const note = (text: string) => terminal.note(`${new Date().toISOString()} ${text}\n`)
  expectKeyForBackup(flags)
  return withRepository(location, flags, (repository) =>
    withCluster(context, flags, (db) =>
      interruptible(async (signal) => {
        const backup = new BackupJob({
          source: backupSource(db, flags.timeout, signal),
          repository,
          random: realRandom,
          note,
        })
        if (!flags.follow) return print(await backup.snapshot({ isFull: flags.full ?? false }))
        const { serveBackupMetrics } = await import('../admin/backup-metrics.js')
        const server = flags.metrics && (await serveBackupMetrics(db, backup, { address: flags.metrics, note }))
        try {
          await backup.follow(flags.interval ?? DEFAULT_INTERVAL_MS, (result) => void print(result))
        } finally {
          server?.close()
        }
      }),
    ),
  )
}

function backupSource(db: Holdfast, timeout: number, signal: AbortSignal): BackupSource {
  const { core, auth } = connectionOf(db)
  const policy = async () => (await auth.call('dump', {}, timeout)).json
  return { core, call: { signal }, clock: realClock, limits, policy }
}

function summarize({ backup, timeMs, manifest: { chunks, ranges } }: BackupResult) {
  const { rows, digest } = ranges.reduce(addToSummary, emptySummary())
  return {
    kind: backup.kind,
    version: backup.to,
    time: new Date(timeMs).toISOString(),
    records: chunks.reduce((sum, chunk) => sum + chunk.records, 0),
    bytes: chunks.reduce((sum, chunk) => sum + chunk.bytes, 0),
    ...(backup.kind !== 'changes' && { rows, digest }),
  }
}

function formatBackup(result: BackupResult): string {
  const { kind, version, time, records, bytes, rows } = summarize(result)
  const descriptions = {
    full: `full backup of ${pluralize(records, 'row')}`,
    incremental: `incremental backup of ${pluralize(rows ?? 0, 'row')}, ${records} written or deleted`,
    changes: pluralize(records, 'change'),
  }
  return `${time} (version ${version}): ${descriptions[kind]}, ${formatSize(bytes)}`
}

function listCommand({ terminal }: Context): Command {
  return localCommand('list', {
    summary: 'show the points in time that can be restored',
    examples: ['holdfast backup list /mnt/backups/shop --backup-key backup.key'],
  })
    .addArgument(locationArgument())
    .addOption(backupKeyOption())
    .action(async (location: string, flags: LocationFlags) => {
      const catalog = await withRepository(location, flags, (repository) => repository.nonEmptyCatalog())
      const { cluster } = catalog.backups[0]!
      const restorable = catalog.restorable.map(({ from, to }) => {
        const backups = catalog.backups.filter((backup) => from <= backup.to && backup.to <= to)
        return {
          from: catalog.timeline.format(from),
          to: catalog.timeline.format(to),
          version: to,
          kinds: [...new Set(backups.map(({ kind }) => kind))],
        }
      })
      const rows = restorable.map(({ from, to, version, kinds }) => [
        from,
        to === from ? '-' : to,
        version,
        kinds.join(', '),
      ])
      const text = `backups of cluster ${cluster}\n${table(['FROM', 'TO', 'LAST VERSION', 'KINDS'], rows)}`
      await writeResult(terminal, flags, { cluster, restorable }, text)
    })
}

function verifyCommand({ terminal }: Context): Command {
  return localCommand('verify', {
    summary: 'read every backup file and check that it is intact',
    examples: ['holdfast backup verify /mnt/backups/shop --backup-key backup.key'],
  })
    .addArgument(locationArgument())
    .addOption(backupKeyOption())
    .action((location: string, flags: LocationFlags) =>
      withRepository(location, flags, async (repository) => {
        const { problems, backups, bytes } = await repository.verify()
        if (problems.length > 0) {
          const advice =
            'Run `holdfast backup create --full` now. To restore despite a corrupt backup, pass an earlier time as --at'
          throw new HoldfastError('DATA_LOSS', [...problems, advice].join('\n'))
        }
        // This throws for a location without backups, which must not pass as verified.
        await repository.nonEmptyCatalog()
        warnIfUnencrypted(terminal, flags)
        await writeResult(
          terminal,
          flags,
          { backups, bytes },
          `verified ${pluralize(backups, 'backup')}, ${formatSize(bytes)}`,
        )
      }),
    )
}

function pruneCommand({ terminal }: Context): Command {
  return localCommand('prune', {
    summary: 'delete old backups',
    details: `
A full backup is kept as long as a later backup builds on it, so pruning frees space only if you
create a full backup regularly. The oldest backup that remains is verified before any is deleted.`,
    examples: ['holdfast backup prune s3://backups/shop --backup-key backup.key --retention 7d'],
  })
    .addArgument(locationArgument())
    .addOption(backupKeyOption())
    .requiredOption(
      '--retention <duration>',
      'how far back from the newest backup restores must stay possible',
      parseRetention,
    )
    .action((location: string, flags: LocationFlags & { retention: number }) =>
      withRepository(location, flags, async (repository) => {
        const deleted = (await repository.prune(flags.retention)).length
        // This throws for a location without backups, which is probably misspelled.
        await repository.nonEmptyCatalog()
        await writeResult(terminal, flags, { deleted }, `deleted ${pluralize(deleted, 'backup')}`)
      }),
    )
}

/** A number of days or seconds would be taken for milliseconds, and delete nearly all backups. */
function parseRetention(text: string): number {
  if (/^\d+$/.test(text)) throw new InvalidArgumentError('Expected a duration with a unit, such as 7d.')
  return duration({ minMs: 1_000 })(text)
}

interface RestoreFlags extends LocationFlags {
  readonly dataDir: string
  readonly peers?: readonly string[]
  readonly node?: number
  readonly name?: string
  readonly replicas?: number
  readonly at?: Date | number
}

function restoreCommand({ terminal }: Context): Command {
  return localCommand('restore', {
    summary: 'create the data directory of one node of a new cluster from a backup',
    details: `
Run this once for each node, with the same options except for --node and --data-dir. Then start the
nodes; they do not need "holdfast init". The restored data is read back and checked against the
backup. If the command fails, no node will start on the directory until you have run it again.
Restored apps are paused until you run "holdfast app resume".`,
    examples: [
      'holdfast backup restore /mnt/backups/shop --backup-key backup.key --data-dir restored',
      `holdfast backup restore s3://backups/shop --at 2027-01-31T12:00:00Z --data-dir /var/lib/holdfast \\
    --backup-key backup.key --name second --peers 10.0.0.1:7500,10.0.0.2:7500,10.0.0.3:7500 --node 1`,
    ],
  })
    .addArgument(locationArgument())
    .addOption(backupKeyOption())
    .requiredOption('--data-dir <folder>', 'the data directory, which must be empty or not exist')
    .addOption(atOption())
    .option('--peers <host:port,…>', `peer addresses of all new nodes (default: ${DEFAULT_PEER})`, addressList)
    .option('--node <n>', "this node's position in --peers, starting at 1", integer({ min: 1, max: 1_000 }))
    .option('--name <name>', 'name of the new cluster: the same on all of its nodes, and different for each restore')
    .option(
      '--replicas <n>',
      'replicas per range (default: 3, which a smaller cluster reaches as nodes join)',
      integer({ min: 1, max: REPLICAS_MAX }),
    )
    .action(async (location: string, { dataDir, peers = [DEFAULT_PEER], json, ...flags }: RestoreFlags) => {
      if (peers.length > 1 && (flags.name === undefined || flags.node === undefined))
        throw new HoldfastError('INVALID_ARGUMENT', '--name and --node are required when --peers lists several nodes')
      const { restoreNode } = await import('../../src/server/offline/restore.js')
      const restored = await restoreNode({ ...flags, location, dataDir, peers })
      warnIfUnencrypted(terminal, flags)
      const { node, cluster, from, version, timestamp, rows, bytes } = restored
      const lines = [
        `restored and verified ${pluralize(rows, 'row')}, ${formatSize(bytes)}, as of ${new Date(timestamp).toISOString()}`,
        `node ${node} of cluster ${cluster}, a copy of cluster ${from}`,
        `Start it with --data-dir ${dataDir} and the peer address ${peers[node - 1]}. Apps are paused until \`holdfast app resume\`.`,
        'Placement settings, such as the number of replicas, are not in backups: check `holdfast placement status`.',
      ]
      if (peers.length > 1)
        lines.push(`Restore the other nodes with --at ${version}. They must all print the same cluster id.`)
      await writeResult(terminal, { json }, restored, lines.join('\n'))
    })
}
