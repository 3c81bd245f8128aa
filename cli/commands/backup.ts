import { Command, Option } from 'commander'
import { Backup, type Written } from '../../src/server/backup/backup.js'
import { timeOf } from '../../src/server/backup/layers.js'
import { addTo, emptyTally } from '../../src/server/backup/parts.js'
import type { Source } from '../../src/server/backup/source.js'
import { withRepository } from '../../src/server/backup/stores/open.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { limits } from '../../src/common/base/limits.js'
import { pluralize } from '../../src/common/base/placement.js'
import { connectionOf } from '../../src/client/connections.js'
import type { Holdfast } from '../../src/client/index.js'
import { realClock, realRandom } from '../../src/client/real-ports.js'
import { type ClusterOptions, deadlineOption, duration, endpointOption, jsonOption } from '../input/arguments.js'
import { locationArgument, sizeText } from '../admin/backups.js'
import { type Context, withCluster } from '../context.js'
import { writeLine } from '../output/terminal.js'

const BACKUP_DEADLINE_MS = 60_000
const EVERY_MS = 10_000
const SIGNALS = ['SIGINT', 'SIGTERM'] as const

interface BackupFlags extends ClusterOptions {
  readonly full?: true
  readonly follow?: true
  readonly every?: number
}

export function backupCommand(context: Context): Command {
  return new Command('backup')
    .description('write a picture of the cluster at one version, while it serves')
    .addArgument(locationArgument())
    .addOption(new Option('--full', 'write all rows, not only those that differ from the last backup'))
    .addOption(
      new Option('--follow', 'keep writing all changes, so that every moment can be restored').conflicts('full'),
    )
    .addOption(
      new Option('--every <time>', 'how often --follow writes, from 1s to 5m (default: 10s)')
        .argParser(duration)
        .implies({ follow: true })
        .conflicts('full'),
    )
    .addOption(endpointOption())
    .addOption(deadlineOption(BACKUP_DEADLINE_MS))
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
It has every write that was acknowledged before the command began, and the users and roles. All after
the first are incremental. One that fails or is killed leaves the others as they are. With TLS it
needs the right "backup". S3 is reached with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION,
and AWS_ENDPOINT_URL for other stores. See also "backups", "restore", and docs/guides/backup.md.

Examples:
  holdfast backup /mnt/backups/shop
  holdfast backup s3://backups/shop --follow`,
    )
    .action((location: string, flags: BackupFlags) => run(context, location, flags))
}

async function run(context: Context, location: string, flags: BackupFlags): Promise<void> {
  const { terminal } = context
  const { every: everyMs = EVERY_MS } = flags
  if (everyMs > limits.historyRetentionMs / 2)
    throw invalidArgument('--every', `${everyMs / 1_000}s`, 'at most 5m, as the cluster keeps its changes for 10m')
  const stop = new AbortController()
  const onSignal = () => stop.abort()
  const print = (written: Written) =>
    writeLine(terminal, flags.json ? JSON.stringify(summaryOf(written)) : lineOf(written))
  await withRepository(location, (repository) =>
    withCluster(context, flags, async (db) => {
      const source = sourceOf(db, { timeout: flags.deadline, signal: stop.signal })
      const backup = new Backup({
        source,
        repository,
        random: realRandom,
        note: (text) => terminal.note(`${new Date().toISOString()} ${text}\n`),
      })
      for (const signal of SIGNALS) process.once(signal, onSignal)
      try {
        if (flags.follow) await backup.follow(everyMs, (written) => void print(written))
        else await print(await backup.picture({ isFull: flags.full ?? false }))
      } finally {
        for (const signal of SIGNALS) process.off(signal, onSignal)
      }
    }),
  )
}

function sourceOf(db: Holdfast, call: Source['call']): Source {
  const { core, auth } = connectionOf(db)
  const dump = async (deadlineMs: number) => (await auth.call('dump', {}, deadlineMs)).json
  // Nodes of 0.1.0 would be asked again until the deadline.
  const policy = () =>
    dump(1_000).catch((error: Error) =>
      error.message.includes('a release without users') ? '{"users":[],"roles":[]}' : dump(call.timeout as number),
    )
  return { core, call, clock: realClock, limits, policy }
}

function summaryOf({ layer, manifest: { parts, ranges } }: Written) {
  const { rows, digest } = ranges.reduce(addTo, emptyTally())
  return {
    kind: layer.kind,
    version: layer.to,
    time: timeOf(layer.to),
    records: parts.reduce((sum, part) => sum + part.records, 0),
    bytes: parts.reduce((sum, part) => sum + part.bytes, 0),
    ...(layer.kind !== 'changes' && { rows, digest }),
  }
}

function lineOf(written: Written): string {
  const { kind, version, time, records, bytes, rows } = summaryOf(written)
  const what = {
    full: `full backup of ${pluralize(records, 'row')}`,
    incremental: `incremental backup of ${pluralize(rows ?? 0, 'row')}, ${records} written or deleted`,
    changes: pluralize(records, 'change'),
  }
  return `${time} (version ${version}): ${what[kind]}, ${sizeText(bytes)}`
}
