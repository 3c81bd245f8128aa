import { parseArgs } from 'node:util'
import { type SuiteName, suites } from '../sim/entities/seeds.js'
import type { Job, Outcome } from '../sim/runner/jobs.js'
import { runJobs } from '../sim/runner/pool.js'
import { fixed } from '../sim/seeds.js'

/** The last line of the program's output. */
export interface SeedsRun {
  /** Number of seeds that were run. */
  readonly count: number
  readonly failed: { readonly seed: number; readonly violation: string } | null
}

/** Runs the seeds at these positions of the list of every build, excluding `--to`, until one fails. */
async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      jobs: { type: 'string' },
      from: { type: 'string' },
      to: { type: 'string' },
      suite: { type: 'string' },
    },
  })
  const { seeds, ...program } = values.suite === undefined ? { seeds: fixed } : suites[values.suite as SuiteName]
  let count = 0
  let failed: SeedsRun['failed'] = null
  function* jobs(): Generator<Job> {
    for (const seed of seeds.slice(Number(values.from), Number(values.to))) {
      if (failed !== null) return
      yield { seed }
    }
  }
  try {
    await runJobs<Job, Pick<Outcome, 'seed' | 'violation'>>({
      ...program,
      processes: Number(values.jobs),
      jobs: jobs(),
      ended: ({ seed, violation }) => {
        count++
        if (violation !== null) failed ??= { seed, violation }
      },
    })
  } catch (error) {
    // A seed that never ends or crashes its process counts as detected too; its number is in the message.
    failed ??= { seed: Number(/seed (\d+)/.exec(String(error))?.[1] ?? Number.NaN), violation: String(error) }
  }
  console.log(JSON.stringify({ count, failed } satisfies SeedsRun))
}

await main()
