import { type Command, Option } from 'commander'
import type { Holdfast, PlacementReport } from '../../src/client/index.js'
import { formatDuration } from '../../src/common/base/duration.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { REPLICAS_MAX, SNAPSHOT_RATE } from '../../src/common/base/placement.js'
import { clusterCommand, commandGroup } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { type ClusterOptions, duration, integer, size } from '../input/arguments.js'
import { placementReports } from '../output/placement-reports.js'
import { operationsTable, placementText } from '../output/placement-tables.js'
import { type Terminal, writeResult } from '../output/terminal.js'

/** With fewer replicas, a range cannot survive the failure of a node. */
const FAULT_TOLERANT_REPLICAS = 3
/** These are bytes, because control characters in text are escaped. */
const CLEAR_SCREEN = Buffer.from('\x1b[H\x1b[J')

export function placementCommand(context: Context): Command {
  const spec = {
    details: `
The allocator moves replicas and leaderships to repair and balance the cluster. Each node copies up
to 32 MiB/s, and less while its clients are being delayed. To change the rate at any time, run
"holdfast placement configure --snapshot-rate".

Balancing moves are withdrawn while a voter is suspect. If a
suspect node will not come back, "holdfast node decommission" replaces its replicas immediately.`,
  }
  const pause = clusterCommand('pause', {
    summary: 'stop starting placement operations, including repairs',
    examples: ['holdfast placement pause'],
  }).action((options: ClusterOptions) => configure(context, options, { paused: true }))
  const resume = clusterCommand('resume', {
    summary: 'start placement operations again',
    examples: ['holdfast placement resume'],
  }).action((options: ClusterOptions) => configure(context, options, { paused: false }))
  return commandGroup('placement', spec, [statusCommand(context), configureCommand(context), pause, resume])
}

function statusCommand(context: Context): Command {
  return clusterCommand('status', {
    summary: 'show what each node holds, and which replicas are moving',
    details: `
Columns:
  HEALTH      up; joining: new or back for less than a minute; suspect: not responding;
              dead: not responding for longer than the --dead-after setting
  MEMBERSHIP  active, draining, decommissioning or decommissioned
  REPLICAS    voting replicas ("holdfast status" also counts learners)
  SIZE        size of the node's ranges on their leaders' disks, excluding up to 32 MiB of
              recent writes per node
  LOAD        requests per second to the ranges that the node leads; each 4 KiB counts as one more
  BUSY        utilization of the node's main loop

To preview a change: pause placement, make the change, look at the --plan, then resume.`,
    examples: ['holdfast placement status', 'holdfast placement status --watch', 'holdfast placement status --plan'],
  })
    .option('--watch', 'keep showing the status as replicas move, until Ctrl-C')
    .addOption(new Option('--plan', 'also show the operations that the allocator would start next').conflicts('watch'))
    .action(async (options: ClusterOptions & { watch?: true; plan?: true }) => {
      if (options.watch) return withCluster(context, options, (db) => watch(db, context.terminal, options))
      const report = await withCluster(context, options, (db) => db.cluster.placement({ dryRun: options.plan }))
      const text = options.plan ? `${placementText(report)}\n${planText(report)}` : placementText(report)
      await writeResult(context.terminal, options, report, text)
    })
}

function planText({ planned }: PlacementReport): string {
  return planned.length > 0 ? operationsTable('PLANNED', planned) : 'nothing is planned'
}

async function watch(db: Holdfast, terminal: Terminal, { json }: ClusterOptions): Promise<void> {
  let last = ''
  for await (const report of placementReports(db)) {
    const isError = typeof report === 'string'
    const text = isError ? report : json ? JSON.stringify(report) : placementText(report)
    const comparable = isError || json || terminal.outputIsTty ? text : placementText(withoutLoad(report))
    if (comparable === last) continue
    last = comparable
    if (!isError && terminal.outputIsTty && !json) await terminal.write(CLEAR_SCREEN)
    if (isError) terminal.note(`${text}\n`)
    else await terminal.write(`${text}\n`)
  }
}

/** Zeroes the load figures. They change every second, so redirected output would otherwise bury the moves in noise. */
function withoutLoad(report: PlacementReport): PlacementReport {
  return { ...report, nodes: report.nodes.map((node) => ({ ...node, load: 0, busyPercent: 0 })) }
}

interface ConfigureFlags {
  readonly replicas?: number
  readonly deadAfter?: number
  readonly snapshotRate?: number
  readonly leaderPreference?: readonly string[]
  readonly mergeRanges?: 'on' | 'off'
}

function configureCommand(context: Context): Command {
  return clusterCommand('configure', {
    summary: 'change the placement settings of the whole cluster',
    examples: [
      'holdfast placement configure --replicas 5',
      'holdfast placement configure --dead-after 30m',
      'holdfast placement configure --snapshot-rate 128MiB',
      'holdfast placement configure --leader-preference region=eu,zone=a region=eu',
    ],
  })
    .option('--replicas <n>', 'voting replicas per range', integer({ min: 1, max: REPLICAS_MAX }))
    .option(
      '--dead-after <duration>',
      'replace a node that has been unreachable this long (at least 5s; initially 5m)',
      duration(),
    )
    .option(
      '--snapshot-rate <size>',
      'bytes per second at which each node copies replicas (1MiB to 256MiB; initially 32MiB)',
      size(SNAPSHOT_RATE),
    )
    .option(
      '--leader-preference <locality...>',
      'localities whose nodes lead ranges, best first; or none (initially none)',
    )
    .addOption(
      new Option('--merge-ranges <state>', 'merge neighbouring empty ranges (initially on)').choices(['on', 'off']),
    )
    .action(async (options: ClusterOptions & ConfigureFlags) => {
      const { replicas, deadAfter, snapshotRate, mergeRanges, leaderPreference } = options
      if (!replicas && !deadAfter && !snapshotRate && !mergeRanges && !leaderPreference)
        throw new HoldfastError(
          'INVALID_ARGUMENT',
          'nothing to change: pass --replicas, --dead-after, --snapshot-rate, --leader-preference or --merge-ranges',
        )
      await configure(context, options, {
        ...(replicas && { replicas }),
        ...(deadAfter && { deadAfter: formatDuration(deadAfter) }),
        ...(leaderPreference && { leaderPreference: leaderPreference.join() === 'none' ? [] : leaderPreference }),
        ...(snapshotRate && { snapshotBytesPerSecond: snapshotRate }),
        ...(mergeRanges && { mergeRanges: mergeRanges === 'on' }),
      })
      if (replicas === undefined || replicas >= FAULT_TOLERANT_REPLICAS) return
      const loss = replicas === 1 ? ', and losing one disk loses its data' : ''
      context.terminal.note(
        `warning: with --replicas ${replicas}, a range is unavailable if one of its nodes is down${loss}\n`,
      )
    })
}

/** Changes the placement settings, and prints the resulting placement status. */
async function configure(
  context: Context,
  options: ClusterOptions,
  settings: Parameters<Holdfast['cluster']['configure']>[0],
) {
  const report = await withCluster(context, options, async ({ cluster }) => {
    await cluster.configure(settings)
    return cluster.placement()
  })
  await writeResult(context.terminal, options, report, placementText(report))
}
