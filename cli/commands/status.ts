import { Command } from 'commander'
import type { Holdfast, PlacementReport } from '../../src/client/index.js'
import { type ClusterOptions, deadlineOption, endpointOption, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { tryPlacement, placementReports } from '../output/placement-reports.js'
import { placementText } from '../output/placement-tables.js'
import { nodesTable, rangesTable, statusSummary } from '../output/status-tables.js'
import { type Terminal, writeJson } from '../output/terminal.js'

const CLEAR_SCREEN = '\x1b[H\x1b[J'

export function statusCommand(context: Context): Command {
  return new Command('status')
    .description('show the state of all nodes and ranges')
    .option('--watch', 'show moves as they happen, in the form of `holdfast placement`, until Ctrl-C')
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
A replica with "no state" waits for a copy of its range from another node.

Examples:
  holdfast status
  holdfast status --watch
  holdfast status -e 10.0.0.1:7400,10.0.0.2:7400 --json`,
    )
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
    const news = isError || json || terminal.outputIsTty ? text : placementText(withoutLoad(report))
    if (news === last) continue
    last = news
    if (isError) terminal.note(`${text}\n`)
    else await terminal.write(`${terminal.outputIsTty && !json ? CLEAR_SCREEN : ''}${text}\n`)
  }
}

/** Load differs every second, and would bury the moves in a file. */
function withoutLoad(report: PlacementReport): PlacementReport {
  return { ...report, nodes: report.nodes.map((node) => ({ ...node, load: 0, busyPercent: 0 })) }
}
