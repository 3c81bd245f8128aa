import type { Command } from 'commander'
import type { RecoveryPlan, RecoveryReport } from '../../src/client/index.js'
import type { MissingWrites, RecoverySpan } from '../../src/client/recovery/types.js'
import type { Version } from '../../src/common/base/ids.js'
import { versionMs } from '../../src/common/base/version.js'
import { clusterCommand, commandGroup } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { type ClusterOptions, commaList, integer } from '../input/arguments.js'
import { showKey } from '../input/keys.js'
import { oneLine, table } from '../output/tables.js'
import { writeResult } from '../output/terminal.js'

const HEADINGS = ['START', 'END', 'MAY BE MISSING']
const STOP_HOSTS =
  'Before a recovery, stop all runners and hosts, or they may repeat work before their apps are paused.'
const NO_REPLICA_WARNING =
  '\nSpans without a surviving replica would start empty. First check that `holdfast node list` shows every running node: a decommissioned node may not know them all.'

export function recoveryCommand(context: Context): Command {
  const { terminal } = context
  const plan = clusterCommand('plan', {
    summary: 'show what a recovery would do and which writes it may lose, without changing anything',
    examples: ['holdfast recovery plan'],
  }).action(async (options: ClusterOptions) => {
    const result = await withCluster(context, options, (db) => db.cluster.planRecovery())
    await writeResult(terminal, options, result, formatPlan(result))
  })

  const apply = clusterCommand('apply', {
    summary: 'force a new quorum from the surviving replicas; this cannot be undone',
    details: `
Fails if no range needs recovery, or if a lost node responds. If it is interrupted, run it again.
Afterwards, all apps are paused until you run "holdfast app resume".`,
    examples: ['holdfast recovery apply --lost 2,3'],
  })
    .option('--lost <id,…>', 'all unreachable nodes, to confirm that they are permanently lost', nodeIds)
    .action(async (options: ClusterOptions & { lost?: number[] }) => {
      const result = await withCluster(context, options, (db) => db.cluster.recover({ lost: options.lost ?? [] }))
      await writeResult(terminal, options, result, formatApplied(result))
    })

  const history = clusterCommand('history', {
    summary: 'show past recoveries, and which writes each may have lost',
    examples: ['holdfast recovery history --json'],
  }).action(async (options: ClusterOptions) => {
    const reports = await withCluster(context, options, (db) => db.cluster.recoveries())
    await writeResult(
      terminal,
      options,
      reports,
      reports.map(formatReport).join('\n') || 'this cluster was never recovered',
    )
  })

  const spec = {
    details: `
This is a last resort, and it may lose acknowledged writes. If a node that is down still has its
disk, start that node instead, which loses nothing. Each range without a majority continues from its
newest surviving replica, while the other ranges keep serving. Read docs/guides/backup.md first.`,
  }
  return commandGroup('recovery', spec, [plan, apply, history])
}

function nodeIds(text: string, previous: readonly number[] = []): number[] {
  return [...previous, ...commaList(text).map(integer({ min: 1 }))]
}

function formatPlan({ lost, spans }: RecoveryPlan): string {
  if (spans.length === 0) return 'nothing to recover: every range has a majority of its replicas'
  const advice =
    lost.length === 0
      ? 'All nodes are up. If their missing replicas cannot be restored, run: holdfast recovery apply'
      : `No response from ${formatNodes(lost)}. If one of them can be started with its data, do that instead.\n` +
        `If they are permanently lost, make sure that they stay off, then run: holdfast recovery apply --lost ${lost.join(',')}`
  const warning = spans.some(({ source }) => source === null) ? NO_REPLICA_WARNING : ''
  return `${spansTable(spans)}\nNothing was changed. ${STOP_HOSTS}\n${advice}${warning}`
}

function formatApplied({ spans }: RecoveryPlan): string {
  return `${spansTable(spans)}
Recovered: every range is available. These spans have a single replica until they are replicated again, so add nodes now.
Check the settings with \`holdfast placement status\`, and restart the hosts of your apps.
All apps are paused. \`holdfast app resume APP\` shows what is due, and whether hosts ran during the recovery.
Transactions across ranges may be partly applied, and cannot be listed: rebuild the indexes of tables.
\`holdfast recovery history\` shows again which writes may be missing.`
}

function formatReport({ timestamp, lost, missing }: RecoveryReport): string {
  return `${new Date(timestamp).toISOString()}, lost: ${formatNodes(lost)}\n${table(HEADINGS, missing.map(missingCells))}`
}

function spansTable(spans: readonly RecoverySpan[]): string {
  const sourceCell = ({ source }: RecoverySpan) =>
    source === null
      ? 'nothing: no replica survives'
      : `range ${source.range} on node ${source.node}${source.isCorrupt ? ' (corrupt)' : ''}`
  return table(
    [...HEADINGS, 'CONTINUES FROM'],
    spans.map((span) => [...missingCells(span), sourceCell(span)]),
  )
}

function missingCells({ start, end, after }: MissingWrites): string[] {
  const writes = after === 0 ? 'any write' : `writes since ${new Date(versionMs(after as Version)).toISOString()}`
  return [start === null ? '-∞' : oneLine(showKey(start)), oneLine(showKey(end)), writes]
}

function formatNodes(ids: readonly number[]): string {
  return ids.length === 0 ? 'no node' : `${ids.length === 1 ? 'node' : 'nodes'} ${ids.join(', ')}`
}
