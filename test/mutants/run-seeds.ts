import { parseArgs } from 'node:util'
import { type SuiteName, suites } from '../sim/entities/seeds.js'
import type { SimJob, SimOutcome } from '../sim/runner/jobs.js'
import { runJobs } from '../sim/runner/pool.js'

/** The last line of the program's output. */
export interface SeedsRun {
  /** Number of seeds that were run. */
  readonly count: number
  readonly failed: { readonly seed: number; readonly violation: string } | null
}

/** Runs the comma-separated `--seeds` until one fails. `findDetection` starts this program in the mutated working copy. */
async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      jobs: { type: 'string' },
      seeds: { type: 'string' },
      suite: { type: 'string' },
    },
  })
  const seeds = values.seeds!.split(',').map(Number)
  const program = values.suite === undefined ? {} : { program: suites[values.suite as SuiteName].program }
  let count = 0
  let failed: SeedsRun['failed'] = null
  function* jobs(): Generator<SimJob> {
    for (const seed of seeds) {
      if (failed !== null) return
      yield { seed }
    }
  }
  try {
    await runJobs<SimJob, Pick<SimOutcome, 'seed' | 'violation'>>({
      ...program,
      processes: Number(values.jobs),
      jobs: jobs(),
      onOutcome: ({ seed, violation }) => {
        count++
        if (violation !== null) failed ??= { seed, violation }
      },
    })
  } catch (error) {
    // A seed that hangs or crashes its worker also counts as a detection. The error message names the seed.
    failed ??= { seed: Number(/seed (\d+)/.exec(String(error))?.[1] ?? Number.NaN), violation: String(error) }
  }
  console.log(JSON.stringify({ count, failed } satisfies SeedsRun))
}

await main()
