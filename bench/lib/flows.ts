import { setTimeout as sleep } from 'node:timers/promises'
import { entity, task, workflow } from '../../src/app/index.js'

export const step = task('step', { concurrency: 1_000 }, (_, ...inputs: number[]) => inputs.reduce((a, b) => a + b, 1))

/** Returns `steps`. */
export const chain = workflow('chain', (w, steps: number) => {
  let last = w.run(step)
  for (let done = 1; done < steps; done++) last = w.run(step, last)
  return last
})

/** One task, four chains of two side by side, and one that joins them. Returns 13. */
export const diamond = workflow('diamond', (w) => {
  const first = w.run(step)
  return w.run(step, ...[1, 2, 3, 4].map(() => w.run(step, w.run(step, first))))
})

let calls = 0
export const counted = task('counted', (_, input: number, event: number) => {
  calls++
  return input + event
})
export const waiting = workflow('waiting', (w, input: number) => w.run(counted, input, w.waitForSignal<number>('go')))
/** Tells how often `counted` was called in the host's process. */
export const Calls = entity(
  'calls',
  { shards: 1, initialState: () => ({}), events: {} },
  { commands: { count: () => calls } },
)

export const scarce = task('scarce', { concurrency: 4 }, () => sleep(100))
export const queued = workflow('queued', (w) => w.run(scarce))
