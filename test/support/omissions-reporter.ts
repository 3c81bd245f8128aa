import type { Reporter, TestModule, Vitest } from 'vitest/node'

/** What a run has left to higher tiers. */
export interface Omissions {
  /** Cases of tables that are marked as `expensive`, in the files that ran. */
  readonly cases: number
  /** Seeds that `sampleSeeds` has dropped, in the files that ran. */
  readonly seeds: number
  /** The files that match the filters of the run, but are not in its tier. */
  readonly files: readonly string[]
}

/** Says what was left out and which command runs it. Returns null if nothing was. */
export function describeOmissions({ cases, seeds, files }: Omissions): string | null {
  const fullFiles = files.filter((file) => file.endsWith('.full.test.ts')).length
  const parts = [
    describeTier('all', { case: cases, file: files.length - fullFiles }),
    describeTier('full', { seed: seeds, file: fullFiles }),
  ].filter((part) => part !== null)
  return parts.length === 0 ? null : `Left ${parts.join(', and ')}`
}

function describeTier(tier: string, counts: Readonly<Record<string, number>>): string | null {
  const amounts = Object.entries(counts)
    .filter(([, count]) => count > 0)
    .map(([noun, count]) => `${count} ${noun}${count === 1 ? '' : 's'}`)
  return amounts.length === 0 ? null : `${amounts.join(' and ')} to "npm test -- ${tier}"`
}

/** A Vitest reporter that ends a run with what it has left out, so that a green run is not mistaken for a complete one. */
export class OmissionsReporter implements Reporter {
  readonly #vitest: Vitest
  readonly #filters: string[]
  readonly #matchingFiles: readonly string[]

  /** `matchingFiles` are the absolute paths of the test files of all tiers that match `filters`. */
  constructor(vitest: Vitest, { filters, matchingFiles }: { filters: string[]; matchingFiles: readonly string[] }) {
    this.#vitest = vitest
    this.#filters = filters
    this.#matchingFiles = matchingFiles
  }

  async onTestRunEnd(modules: readonly TestModule[]): Promise<void> {
    // The modules are not the whole tier in a shard, or when watch mode repeats one file.
    const specifications = await this.#vitest.globTestSpecifications(this.#filters)
    const filesInTier = new Set(specifications.map(({ moduleId }) => moduleId))
    const line = describeOmissions({
      cases: modules.reduce((sum, file) => sum + (file.meta().omittedCases ?? 0), 0),
      seeds: modules.reduce((sum, file) => sum + (file.meta().omittedSeeds ?? 0), 0),
      files: this.#matchingFiles.filter((file) => !filesInTier.has(file)),
    })
    // Another reporter may be writing JSON to stdout.
    if (line !== null) console.error(line)
  }
}
