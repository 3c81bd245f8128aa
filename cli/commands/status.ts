import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from 'commander'
import type { ClusterStatus, Holdfast } from '../../src/client/index.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import type { ClusterOptions } from '../input/arguments.js'
import { EXIT_UNAVAILABLE } from '../output/exit-codes.js'
import { tryPlacement } from '../output/placement-reports.js'
import { availabilityOf, nodesTable, rangesTable, statusSummary } from '../output/status-tables.js'
import { writeJson } from '../output/terminal.js'

const RECHECK_MS = 250

export function statusCommand(context: Context): Command {
  return clusterCommand('status', {
    details: `
It asks each node directly, so it also works while the cluster has no majority. HISTORY PINNED shows
how far back a running scan or watch is holding off garbage collection.

It exits with 3 unless every range has a leader and a majority of voters that answer and have their
data files. Exit code 0 does not mean that a node can be stopped: "holdfast node drain" checks that.`,
    examples: ['holdfast status', 'holdfast status -e 10.0.0.1:7400,10.0.0.2:7400 --json'],
  }).action(async (options: ClusterOptions) => {
    const { terminal } = context
    await withCluster(context, options, async (db) => {
      const status = await settledStatus(db)
      if (availabilityOf(status) !== 'available') context.exitCode = EXIT_UNAVAILABLE
      if (options.json) return writeJson(terminal, status)
      const placement = await tryPlacement(db, status)
      await terminal.write(
        `${statusSummary(status, placement)}\n\n${nodesTable(status, placement)}\n${rangesTable(status)}`,
      )
    })
  })
}

/** Asks a second time if a leader is missing, so that a split or a leadership transfer does not fail a script. */
async function settledStatus(db: Holdfast): Promise<ClusterStatus> {
  const status = await db.cluster.status()
  if (availabilityOf(status) !== 'no leader') return status
  await sleep(RECHECK_MS)
  return db.cluster.status()
}
