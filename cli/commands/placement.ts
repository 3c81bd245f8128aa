import { Command, Option } from 'commander'
import { REPLICAS_MAX } from '../../src/common/base/placement.js'
import { type ClusterOptions, deadlineOption, duration, endpointOption, integer, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { operationsTable, placementText } from '../output/placement-tables.js'
import { writeJson } from '../output/terminal.js'

const REPLICAS_SAFE = 3

interface PlacementFlags extends ClusterOptions {
  readonly dryRun?: true
  readonly replicas?: number
  readonly deadAfter?: number
  readonly pause?: true
  readonly resume?: true
}

export function placementCommand(context: Context): Command {
  return new Command('placement')
    .description('show what lies on each node and what moves, or change the settings for that')
    .addOption(
      new Option('--dry-run', 'also list the orders that would follow').conflicts([
        'replicas',
        'deadAfter',
        'pause',
        'resume',
      ]),
    )
    .option('--replicas <n>', 'voters of each range (default: as at init)', integer({ min: 1, max: REPLICAS_MAX }))
    .option('--dead-after <time>', 'replace a node that has been silent this long (from 5s; default: 5m)', duration)
    .addOption(new Option('--pause', 'give no more orders, not even for repairs').conflicts('resume'))
    .option('--resume', 'give orders again')
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
HEALTH   up; young: new or back for under a minute; quiet: no answer; dead: quiet for --dead-after
INTENT   active; draining; leaving, then left: decommissioned
REPLICAS its voters; holdfast status also counts learners, which only receive
SIZE     of its ranges on their leaders' disks, without the latest writes (up to 32 MiB a node)
         (for balance, a node weighs that plus 1 MiB for each replica)
LOAD     requests a second to the ranges that it leads; 4 KiB count as one more
BUSY     how much of the time its main loop works

From 50 calls a second on, ranges move at 1 MiB/s. For more, restart the nodes one by one with
--snapshot-mib. Moves for balance are withdrawn while a voter is quiet. If a quiet node will not be
back, holdfast decommission replaces it at once.

The settings here are stored in the cluster, for all nodes. To see what a change would move:
--pause, make the change, --dry-run, --resume.

Examples:
  holdfast placement --dry-run
  holdfast placement --dead-after 30m`,
    )
    .action((flags: PlacementFlags) => placement(context, flags))
}

async function placement(context: Context, flags: PlacementFlags): Promise<void> {
  const { terminal } = context
  const { replicas, deadAfter: deadAfterMs, dryRun } = flags
  const paused = flags.resume ? false : flags.pause
  const changes = Object.entries({ replicas, deadAfterMs, paused }).filter(([, value]) => value !== undefined)
  const report = await withCluster(context, flags, async (db) => {
    if (changes.length > 0) await db.cluster.configure(Object.fromEntries(changes))
    return db.cluster.placement({ dryRun })
  })
  if (replicas !== undefined && replicas < REPLICAS_SAFE) {
    const loss = replicas === 1 ? ', and its data is lost for good with one disk' : ''
    terminal.note(`warning: with --replicas ${replicas}, a range stops if one of its nodes does${loss}\n`)
  }
  if (flags.json) return writeJson(terminal, report)
  await terminal.write(placementText(report))
  if (dryRun)
    await terminal.write(
      `\n${report.planned.length > 0 ? operationsTable('PLANNED', report.planned) : 'nothing is planned\n'}`,
    )
}
