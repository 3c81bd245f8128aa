import type { Command } from 'commander'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import type { ClusterOptions } from '../input/arguments.js'
import { tryPlacement } from '../output/placement-reports.js'
import { nodesTable, rangesTable, statusSummary } from '../output/status-tables.js'
import { writeJson } from '../output/terminal.js'

export function statusCommand(context: Context): Command {
  return clusterCommand('status', {
    details: `
It asks each node directly, so it also works while the cluster has no majority. HISTORY PINNED shows
how far back a running scan or watch is holding off garbage collection.`,
    examples: ['holdfast status', 'holdfast status -e 10.0.0.1:7400,10.0.0.2:7400 --json'],
  }).action(async (options: ClusterOptions) => {
    const { terminal } = context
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
