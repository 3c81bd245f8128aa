import type { Command } from 'commander'
import { clusterIdOf } from '../../src/client/cluster-id.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { type BackupKeyOptions, expectKeyForRestore, withRepository } from '../../src/server/backup/stores/open.js'
import { type AppCommandOptions, appOption } from '../admin/apps.js'
import { clusterCommand, JSON_LINES } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { atOption, backupKeyOption, locationArgument, warnIfUnencrypted } from '../input/backups.js'
import { EXIT_NOT_FOUND } from '../output/exit-codes.js'
import { printable } from '../output/printable.js'
import { writeResult } from '../output/terminal.js'
import { dueTimersOption } from '../restore/entities.js'
import { restoreData } from '../restore/restore-data.js'
import { parseSelectors, type SelectorFlags } from '../restore/selectors.js'
import type { ItemOutcome, RestoreOptions } from '../restore/types.js'

interface RestoreDataFlags extends AppCommandOptions, BackupKeyOptions, SelectorFlags, RestoreOptions {
  readonly at?: Date | number
  readonly from?: string
  readonly exclude?: readonly string[]
}

const repeated = (text: string, earlier: readonly string[] = []) => [...earlier, text]

export function restoreDataCommand(context: Context): Command {
  return clusterCommand('restore-data', {
    summary: 'copy keys, table rows and entities from a backup into a running cluster',
    details: `
Restores what is missing, and deletes nothing. Rows get their index entries, keys keep their
deadlines, and entities are committed with their collections by their hosts, which must be running.
Whatever exists with another value, or would violate a unique index, is left alone and listed as a
conflict, and the exit code is then 1. The command is safe to interrupt and to repeat.

The four selectors and --exclude can be repeated. The selected data is first copied to TMPDIR.
docs/guides/backup.md has a runbook.`,
    examples: [
      `holdfast backup restore-data ./backups --prefix settings/acme/ --table 'users/["acme"]' --dry-run`,
      `holdfast backup restore-data s3://backups/shop --at 2027-01-31T12:00:00Z \\
    --bucket '["files"]/acme/' --entities cart/acme:`,
    ],
    json: JSON_LINES,
    timeoutMs: 30_000,
  })
    .addArgument(locationArgument())
    .addOption(backupKeyOption())
    .addOption(atOption())
    .option('--from <cluster>', 'the id of the cluster that was backed up (default: this one)')
    .option('--prefix <key>', 'select the keys with this prefix', repeated)
    .option('--table <name[/prefix]>', 'select the rows whose primary key begins with this tuple', repeated)
    .option('--bucket <tuple[/prefix]>', 'select the values of a bucket whose key has this prefix', repeated)
    .option('--entities <type[/prefix]>', 'select the entities whose id has this prefix', repeated)
    .option('--exclude <name>', 'leave out one item, named as --dry-run prints it', repeated)
    .option('--overwrite', 'also replace what exists with another value, losing the later changes', false)
    .option('--include-erased', 'also restore entities whose history was erased, or may have been', false)
    .addOption(dueTimersOption())
    .option('--dry-run', 'print what would happen, and change nothing', false)
    .addOption(appOption())
    .action((location: string, flags: RestoreDataFlags) => run(context, location, flags))
}

async function run(context: Context, location: string, flags: RestoreDataFlags): Promise<void> {
  const { terminal } = context
  const selectors = parseSelectors(flags)
  const excluded = new Set(flags.exclude)
  const totals = { restored: 0, overwritten: 0, unchanged: 0, skipped: 0, conflict: 0 }
  const report = async (name: string, outcome: ItemOutcome): Promise<void> => {
    totals[outcome.status]++
    if (outcome.status === 'unchanged') return
    const reason = 'reason' in outcome ? `  (${outcome.reason})` : ''
    await writeResult(terminal, flags, { name, ...outcome }, printable(`${outcome.status.padEnd(12)}${name}${reason}`))
  }
  // These modules load the storage engine, which the other subcommands do not need.
  const { BackupExtract } = await import('../../src/server/backup/extract.js')
  const { planRestore } = await import('../../src/server/backup/restore.js')
  await withRepository(location, flags, async (repository) => {
    const { version, timeMs, steps } = await planRestore(repository, restorePointOf(flags))
    expectKeyForRestore(flags)
    const source = steps[0]!.backup.cluster
    terminal.note(`reading cluster ${source} as of ${new Date(timeMs).toISOString()} (--at ${version})\n`)
    warnIfUnencrypted(terminal, flags)
    await BackupExtract.with(repository, steps, (extract) =>
      withCluster(context, flags, async (db) => {
        expectSource({ source, expected: flags.from ?? (await clusterIdOf(db)) })
        await restoreData({ db, terminal, extract, selectors, excluded, options: flags, report })
      }),
    )
  })
  const { restored, overwritten, unchanged, skipped, conflict } = totals
  const text = `${restored} restored, ${overwritten} overwritten, ${unchanged} unchanged, ${skipped} skipped, ${conflict} in conflict`
  await writeResult(terminal, flags, { totals, dryRun: flags.dryRun }, flags.dryRun ? `dry run: ${text}` : text)
  if (conflict > 0) context.exitCode = EXIT_NOT_FOUND
}

/** Several clusters may share a backup key, so decryption does not prove whose backups these are (decision 0042). */
function expectSource({ source, expected }: { source: string; expected: string }): void {
  if (source === expected) return
  const problem = `these are backups of cluster ${source}, and not of ${expected}`
  const ifOwn = 'If the location should have those, someone has replaced them: do not restore them'
  const ifOther = 'To copy from another cluster, such as the one from which this was restored, pass its id as --from'
  throw new HoldfastError('WRONG_CLUSTER', `${problem}. ${ifOwn}. ${ifOther}`)
}

function restorePointOf({ at }: RestoreDataFlags) {
  if (at === undefined) return null
  return typeof at === 'number' ? { version: at } : { ms: at.getTime() }
}
