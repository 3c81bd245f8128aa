import { LIMIT_NAMES, type LimitName } from '../../../src/common/base/limits.js'
import { Coverage } from '../../../src/testing/simulator/coverage.js'
import { PHASES } from '../../../src/testing/simulator/faults/phases.js'
import { FAULT_NAMES } from '../../../src/testing/simulator/plans/fault-groups.js'
import { runKindOf } from '../store/run-kinds.js'
import type { SimOutcome } from './jobs.js'
import { limitExceptions } from './limit-exceptions.js'

/** A run with less activity than this proves little, and does not count towards coverage. */
export const ACTIVITY_MIN = { acknowledged: 1_000, faults: 10, leaderChanges: 2, restarts: 1, ranges: 2 } as const

const measures = [
  'acknowledged',
  'faults',
  'leaderChanges',
  'restarts',
  'ranges',
] as const satisfies readonly (keyof typeof ACTIVITY_MIN)[]
const LABELS = { leaderChanges: 'leader changes' } as Readonly<Partial<Record<(typeof measures)[number], string>>>

/** Describes where a run falls short of `ACTIVITY_MIN`, or returns null if it does not. */
export function describeLowActivity(outcome: SimOutcome): string | null {
  const tooLow = measures.filter((measure) => outcome[measure] < ACTIVITY_MIN[measure])
  if (tooLow.length === 0) return null
  return tooLow.map((measure) => `${outcome[measure]} ${labelOf(measure)} of ${ACTIVITY_MIN[measure]}`).join(', ')
}

/** Formats the outcome of a run as one line. */
export function formatOutcome(outcome: SimOutcome): string {
  const { seed, hash, unknown, entries, violation, durationMs } = outcome
  const verdict = violation === null ? 'ok    ' : 'FAILED'
  const counts = measures.map((measure) => `${outcome[measure]} ${labelOf(measure)}`).join(', ')
  return `${verdict} seed ${seed} ${hash} ${counts}, ${unknown} unknown, ${entries} entries, ${Math.round(durationMs)} ms`
}

/** Summarises many runs: failures, the lowest activity, speed, and total counts of faults and events. */
export function formatSummary(outcomes: readonly SimOutcome[], wallMs: number): string {
  if (outcomes.length === 0) return 'no seeds were run'
  const failed = outcomes.filter(({ violation }) => violation !== null).length
  const lowest = measures.map((measure) => `${Math.min(...outcomes.map((each) => each[measure]))} ${labelOf(measure)}`)
  const virtualMs = outcomes.reduce((sum, each) => sum + each.virtualMs, 0)
  const kinds = totals(outcomes.map(({ seed }) => ({ [runKindOf(seed)]: 1 })))
  const workMs = outcomes.reduce((sum, each) => sum + each.durationMs, 0)
  const speed = `${(virtualMs / wallMs).toFixed(0)} times real time, ${(virtualMs / workMs).toFixed(0)} per process`
  return [
    `${outcomes.length} seeds, ${failed} failed; minimum per seed: ${lowest.join(', ')}`,
    `${(virtualMs / 60_000).toFixed(0)} simulated minutes in ${(wallMs / 1000).toFixed(0)} s: ${speed}`,
    `kinds of seeds: ${formatTotals(kinds)}`,
    `faults that took effect: ${formatTotals(totals(outcomes.map(({ faultsByKind }) => faultsByKind)))}`,
    `client events: ${formatTotals(totalClientCounts(outcomes))}`,
    `node log messages: ${formatTotals(totals(outcomes.map(({ logCounts }) => logCounts)))}`,
  ].join('\n')
}

/** How often each fault took effect in each phase. */
export function coverageOf(outcomes: readonly SimOutcome[]): Coverage {
  const coverage = new Coverage()
  for (const outcome of outcomes) coverage.addAll(outcome.coverage)
  return coverage
}

export function formatCoverage(coverage: Coverage): string {
  const names = FAULT_NAMES
  const width = Math.max(...names.map(({ length }) => length))
  const columns = PHASES.map((phase) => phase.padStart(Math.max(phase.length, 6)))
  const rows = names.map((name) => {
    const cells = PHASES.map((phase, at) => String(coverage.count(name, phase)).padStart(columns[at]!.length))
    return `${name.padEnd(width)} ${cells.join(' ')}`
  })
  return [`${'fault, by phase'.padEnd(width)} ${columns.join(' ')}`, ...rows].join('\n')
}

/** How often each limit was reached in all runs. */
export function totalLimitHits(outcomes: readonly SimOutcome[]): ReadonlyMap<LimitName, number> {
  const sums = totals(outcomes.map(({ limitsHit }) => limitsHit))
  return new Map(LIMIT_NAMES.map((name) => [name, sums.get(name) ?? 0]))
}

/** Formats one line per limit. For a limit that was never reached, the line includes the known reason. */
export function formatLimitHits(hits: ReadonlyMap<LimitName, number>): string {
  const width = Math.max(...LIMIT_NAMES.map(({ length }) => length))
  const rows = [...hits].map(([name, count]) => {
    const reason = count === 0 ? `  ${limitExceptions[name] ?? ''}` : ''
    return `${name.padEnd(width)} ${String(count).padStart(9)}${reason}`.trimEnd()
  })
  return [`${'limit'.padEnd(width)} times hit`, ...rows].join('\n')
}

function labelOf(measure: (typeof measures)[number]): string {
  return LABELS[measure] ?? measure
}

/** How often clients encountered each event in all runs. */
export function totalClientCounts(outcomes: readonly SimOutcome[]): ReadonlyMap<string, number> {
  return totals(outcomes.map(({ clientCounts }) => clientCounts))
}

export function totals(each: readonly Readonly<Record<string, number>>[]): ReadonlyMap<string, number> {
  const sums = new Map<string, number>()
  for (const counts of each) {
    for (const [name, count] of Object.entries(counts)) sums.set(name, (sums.get(name) ?? 0) + count)
  }
  return sums
}

export function formatTotals(sums: ReadonlyMap<string, number>): string {
  return [...sums]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, count]) => `${name} ${count}`)
    .join(', ')
}
