import { Command, Option } from 'commander'
import { type Catalog, timeOf } from '../../src/server/backup/layers.js'
import { withRepository } from '../../src/server/backup/stores/open.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { pluralize } from '../../src/common/base/placement.js'
import { duration, jsonOption } from '../input/arguments.js'
import { locationArgument, sizeText } from '../admin/backups.js'
import type { Context } from '../context.js'
import { table } from '../output/tables.js'
import { writeJson, writeLine } from '../output/terminal.js'

interface BackupsFlags {
  readonly verify?: true
  readonly keep?: number
  readonly json?: true
}

export function backupsCommand({ terminal }: Context): Command {
  return new Command('backups')
    .description('show which moments can be restored; verify backups, or delete old ones')
    .addArgument(locationArgument())
    .addOption(new Option('--verify', 'read every file, and compare it with its checksum'))
    .addOption(
      new Option('--keep <time>', 'DELETE what is not needed for this time before the newest backup').argParser(
        duration,
      ),
    )
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Needs no cluster. A full backup is kept as long as a later one builds on it, so --keep frees room
only if there is a new full one now and then. Before it deletes any, it verifies the oldest that stays.

Examples:
  holdfast backups /mnt/backups/shop --verify
  holdfast backups s3://backups/shop --keep 7d`,
    )
    .action((location: string, { verify, keep, json }: BackupsFlags) =>
      withRepository(location, async (repository) => {
        const verified = verify && (await repository.verify())
        if (verified?.problems.length) {
          const advice = 'Run `holdfast backup --full` now. docs/guides/backup.md says how to restore around a damaged picture'
          throw new HoldfastError('DATA_LOSS', [...verified.problems, advice].join('\n'))
        }
        const deleted = keep && (await repository.prune(keep)).length
        const catalog = await repository.filledCatalog()
        const [cluster, covered] = [catalog.layers[0]!.cluster, coveredIn(catalog)]
        if (json) return writeJson(terminal, { cluster, covered, deleted, verifiedBytes: verified?.bytes })
        const rows = covered.map(({ from, to, version, kinds }) => [
          from,
          to === from ? '-' : to,
          version,
          kinds.join(', '),
        ])
        await terminal.write(`backups of cluster ${cluster}\n${table(['FROM', 'TO', 'LAST VERSION', 'KINDS'], rows)}`)
        if (verified)
          await writeLine(terminal, `verified ${pluralize(verified.layers, 'backup')}, ${sizeText(verified.bytes)}`)
        if (deleted !== undefined) await writeLine(terminal, `deleted ${pluralize(deleted, 'backup')}`)
      }),
    )
}

function coveredIn({ covered, layers }: Catalog) {
  return covered.map(({ from, to }) => ({
    from: timeOf(from),
    to: timeOf(to),
    version: to,
    kinds: [...new Set(layers.filter((layer) => from <= layer.to && layer.to <= to).map(({ kind }) => kind))],
  }))
}
