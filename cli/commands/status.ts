import type { Command } from 'commander'
import type { Holdfast, PlacementReport } from '../../src/client/index.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import type { ClusterOptions } from '../input/arguments.js'
import { placementReports, tryPlacement } from '../output/placement-reports.js'
import { placementText } from '../output/placement-tables.js'
import { nodesTable, rangesTable, statusSummary } from '../output/status-tables.js'
import { type Terminal, writeJson } from '../output/terminal.js'

const CLEAR_SCREEN = '\x1b[H\x1b[J'

export function statusCommand(context: Context): Command {
  return clusterCommand('status', {
    summary: 'show the state of all nodes and ranges',
    details: `
It asks each node directly, so it also works while the cluster has no majority. HISTORY PINNED shows
how far back a running scan or watch is holding off garbage collection.`,
    examples: ['holdfast status', 'holdfast status --watch', 'holdfast status -e 10.0.0.1:7400,10.0.0.2:7400 --json'],
  })
    .option('--watch', 'keep showing `holdfast placement status` as replicas move, until Ctrl-C')
    .action(async (options: ClusterOptions & { watch?: true }) => {
      const { terminal } = context
      if (options.watch) return withCluster(context, options, (db) => watch(db, terminal, options))
      await withCluster(context, options, async (db) => {
        const status = await db.cluster.status()
        if (options.json) return writeJson(terminal, status)
        const placement = await tryPlacement(db, status)
        await terminal.write(
          `${statusSummary(status, placement)}\n\n${nodesTable(status, placement)}\n${rangesTable(status)}`,
        )
      })
    })
}

async function watch(db: Holdfast, terminal: Terminal, { json }: ClusterOptions): Promise<void> {
  let last = ''
  for await (const report of placementReports(db)) {
    const isError = typeof report === 'string'
    const text = isError ? report : json ? JSON.stringify(report) : placementText(report)
    const comparable = isError || json || terminal.outputIsTty ? text : placementText(withoutLoad(report))
    if (comparable === last) continue
    last = comparable
    if (isError) terminal.note(`${text}\n`)
    else await terminal.write(`${terminal.outputIsTty && !json ? CLEAR_SCREEN : ''}${text}\n`)
  }
}

/** Zeroes the load figures. They change every second, so redirected output would otherwise bury the moves in noise. */
function withoutLoad(report: PlacementReport): PlacementReport {
  return { ...report, nodes: report.nodes.map((node) => ({ ...node, load: 0, busyPercent: 0 })) }
}
