import Table from 'cli-table3'
import type { DetectionSearch } from './detection.js'
import type { Mutant } from './mutant.js'

/** The share of mutants that must be detected, except with `--quick`, which requires all. */
export const DETECTION_RATE_MIN = 0.9

/** The result for one mutant. `failure` is set if it did not apply or compile. */
export type MutantResult =
  | { readonly mutant: Mutant; readonly search: DetectionSearch; readonly failure?: never }
  | { readonly mutant: Mutant; readonly failure: string; readonly search?: never }

const CELL_LENGTH_MAX = 100

export function formatResult({ mutant, search, failure }: MutantResult): string {
  if (failure !== undefined) return `${mutant.name}: ${failure}`
  const { detection, seeds, ms } = search
  const effort = `after ${seeds} seeds, ${(ms / 1_000).toFixed(0)} s`
  if (detection === null) return `${mutant.name}: not detected ${effort}`
  return `${mutant.name}: ${detection.by}, ${detection.where}, ${effort}: ${detection.message}`
}

export function formatTable(rows: readonly MutantResult[]): string {
  const table = new Table({
    head: ['mutant', 'detected by', 'seeds', 's', 'error'],
    style: { head: [], border: [] },
  })
  for (const { mutant, search, failure } of rows) {
    if (failure !== undefined) {
      table.push([mutant.name, 'not applied', '', '', truncate(failure)])
      continue
    }
    const { detection, seeds, ms } = search
    const by =
      detection === null
        ? 'nothing'
        : detection.by === 'seed'
          ? detection.where
          : `${detection.by}: ${truncate(detection.where)}`
    table.push([mutant.name, by, String(seeds), (ms / 1_000).toFixed(0), truncate(detection?.message ?? '')])
  }
  return table.toString()
}

/** The run passes if there are mutants, all of them apply and compile, and at least `requiredRate` are detected. */
export function verdictOf(
  rows: readonly MutantResult[],
  requiredRate: number,
): { readonly hasPassed: boolean; readonly text: string } {
  const broken = rows.filter(({ failure }) => failure !== undefined)
  const missed = rows.filter(({ search }) => search?.detection === null)
  const detected = rows.length - broken.length - missed.length
  const hasPassed = rows.length > 0 && broken.length === 0 && detected >= requiredRate * rows.length
  const names = (subset: readonly MutantResult[]) => subset.map(({ mutant }) => mutant.name).join(', ')
  const lines = [
    `${detected} of ${rows.length} mutants detected; at least ${Math.ceil(requiredRate * rows.length)} must be`,
  ]
  if (rows.length === 0) lines.push('no mutants were selected; --quick needs mutants with a quickSeed')
  if (missed.length > 0) lines.push(`not detected: ${names(missed)}`)
  if (broken.length > 0) lines.push(`mutants that no longer apply or compile: ${names(broken)}`)
  return { hasPassed, text: lines.join('\n') }
}

function truncate(text: string): string {
  const line = text.split('\n', 1)[0]!
  return line.length <= CELL_LENGTH_MAX ? line : `${line.slice(0, CELL_LENGTH_MAX - 1)}…`
}
