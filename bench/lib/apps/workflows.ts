import { setTimeout as sleep } from 'node:timers/promises'
import { entity, graph, task } from '../../../src/app/index.js'

export const step = task('step', { concurrencyPerHost: 1_000 }, (_, ...inputs: number[]) =>
  inputs.reduce((a, b) => a + b, 1),
)

/** Runs `steps` tasks in sequence, and returns that number. */
export const chain = graph('chain', (w, steps: number) => {
  let last = w.run(step)
  for (let done = 1; done < steps; done++) last = w.run(step, last)
  return last
})

/** The same as that of `forEachConcurrently`, with which the map is compared. */
const MAP_CONCURRENCY = 256
export const repeat = task('repeat', (_, count: number, steps: number) => Array<number>(count).fill(steps))
/** Runs a three-step chain for each of `count` items. */
export const fanOut = graph('fan-out', (w, count: number) =>
  w.map(chain, w.run(repeat, count, 3), { concurrency: MAP_CONCURRENCY }),
)

/** Runs ten tasks: one, then four parallel chains of two, then one that joins them. Returns 13. */
export const diamond = graph('diamond', (w) => {
  const first = w.run(step)
  return w.run(step, ...[1, 2, 3, 4].map(() => w.run(step, w.run(step, first))))
})

let executions = 0
export const countedTask = task('counted', (_, input: number, signal: number) => {
  executions++
  return input + signal
})
export const waiting = graph('waiting', (w, input: number) => w.run(countedTask, input, w.waitForSignal<number>('go')))
/** Lets the benchmark ask the host process how often `countedTask` has run. */
export const ExecutionCounter = entity(
  'calls',
  { shards: 1, initialState: () => ({}), events: {} },
  { commands: { count: () => executions } },
)

/** A task with few slots, so that the fairness benchmark can build up a backlog. */
export const slowTask = task('scarce', { concurrencyPerHost: 4 }, () => sleep(100))
export const queued = graph('queued', (w) => w.run(slowTask))
