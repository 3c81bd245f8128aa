import { Command, Option } from 'commander'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { Version } from '../../src/common/base/ids.js'
import { versionMs } from '../../src/common/base/version.js'
import type { MissingWrites, RecoveryPlan, RecoveryReport, RecoverySpan } from '../../src/client/index.js'
import { type ClusterOptions, commaList, deadlineOption, endpointOption, integer, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { showKey } from '../input/keys.js'
import { oneLine, table } from '../output/tables.js'
import { writeJson, writeLine } from '../output/terminal.js'

interface RecoverFlags extends ClusterOptions {
  readonly plan?: true
  readonly apply?: true
  readonly history?: true
  readonly lost?: readonly number[]
}

const id = integer({ min: 1, max: Number.MAX_SAFE_INTEGER })
const UNKNOWN_NODES =
  '\nKeys without a copy would begin empty. Check first that `holdfast nodes` lists every node that runs: one that has left the cluster may not know them all.'
const HEADS = ['START', 'END', 'MAY BE MISSING']

export function recoverCommand(context: Context): Command {
  return new Command('recover')
    .description('bring back ranges that have lost their majority for good; may lose acknowledged writes')
    .addOption(new Option('--plan', 'show what would be done and what may be missing; changes nothing'))
    .addOption(new Option('--apply', 'do it; this cannot be undone').conflicts('plan'))
    .addOption(
      new Option('--lost <id,…>', 'with --apply: all nodes that do not answer, to confirm that they are lost')
        .argParser((text, previous: readonly number[] = []) => [...previous, ...commaList(text).map(id)])
        .conflicts(['plan', 'history']),
    )
    .addOption(
      new Option('--history', 'show what may be missing since earlier recoveries').conflicts(['plan', 'apply']),
    )
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
The last resort. If a node that is down still has its disk, start it instead: that loses nothing.
Each range without a majority continues from its newest surviving replica; the others keep serving.
Refused if no range needs it, or while a lost node answers. If it is interrupted, repeat it.
Read "A majority is lost for good" in docs/guides/operations.md first.

Examples:
  holdfast recover --plan
  holdfast recover --apply --lost 2,3
  holdfast recover --history --json`,
    )
    .action(async (flags: RecoverFlags) => {
      if (!(flags.plan || flags.apply || flags.history)) {
        throw new HoldfastError('INVALID_ARGUMENT', 'expected one of --plan, --apply and --history')
      }
      const print = <T>(result: T, text: (result: T) => string) =>
        flags.json ? writeJson(context.terminal, result) : writeLine(context.terminal, text(result))
      await withCluster(context, flags, async ({ cluster }) => {
        if (flags.plan) await print(await cluster.planRecovery(), planned)
        else if (flags.history) await print(await cluster.recoveries(), history)
        else await print(await cluster.recover({ lost: flags.lost ?? [] }), applied)
      })
    })
}

function planned({ lost, spans }: RecoveryPlan): string {
  if (spans.length === 0) return 'nothing to recover: every range has a majority of its replicas'
  const advice =
    lost.length === 0
      ? 'All nodes answer. If the replicas that they lack cannot be restored: holdfast recover --apply'
      : `No answer from ${nodes(lost)}. If one of them can be started with its data, do that instead.\n` +
        `If they are lost for good, make sure that they stay off, then: holdfast recover --apply --lost ${lost.join(',')}`
  const unknown = spans.some(({ source }) => source === null) ? UNKNOWN_NODES : ''
  return `${spansTable(spans)}\nNothing was changed. ${advice}${unknown}`
}

function applied({ spans }: RecoveryPlan): string {
  return `${spansTable(spans)}
Recovered: every range serves. These keys have one copy until other nodes have taken more, so add nodes now.
Check the settings with \`holdfast placement\`, and restart the hosts of apps.
\`holdfast recover --history\` shows again what may be missing.`
}

function history(reports: readonly RecoveryReport[]): string {
  const texts = reports.map(({ timestamp, lost, missing }) => {
    return `${new Date(timestamp).toISOString()}, lost: ${nodes(lost)}\n${table(HEADS, missing.map(cells))}`
  })
  return texts.join('\n').trimEnd() || 'this cluster was never recovered'
}

function spansTable(spans: readonly RecoverySpan[]): string {
  const from = ({ source }: RecoverySpan) =>
    source === null
      ? 'nothing: no copy is left'
      : `range ${source.range} on node ${source.node}${source.isCorrupt ? ' (damaged)' : ''}`
  return table(
    [...HEADS, 'CONTINUES FROM'],
    spans.map((span) => [...cells(span), from(span)]),
  )
}

function cells({ start, end, after }: MissingWrites): string[] {
  const writes = after === 0 ? 'any write' : `writes since ${new Date(versionMs(after as Version)).toISOString()}`
  return [start === null ? '-∞' : oneLine(showKey(start)), oneLine(showKey(end)), writes]
}

function nodes(ids: readonly number[]): string {
  return ids.length === 0 ? 'no node' : `${ids.length === 1 ? 'node' : 'nodes'} ${ids.join(', ')}`
}
