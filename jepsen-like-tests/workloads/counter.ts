import type { Holdfast } from '../../src/client/index.js'
import { ClientLoops } from './client-loops.js'
import { RecordingClient } from './recording-client.js'
import type { RunningWorkload, Violation, Workload, WorkloadContext } from './types.js'

const NAME = 'counter'
const CLIENTS = 4
const COUNTERS = 3

interface Counter {
  readonly key: string
  acknowledged: number
  unknown: number
}

class RunningCounter implements RunningWorkload {
  readonly #context: WorkloadContext
  readonly #loops: ClientLoops
  readonly #counters: readonly Counter[]

  constructor(context: WorkloadContext) {
    this.#context = context
    this.#counters = Array.from({ length: COUNTERS }, (_, index) => ({
      key: `${NAME}/${index}`,
      acknowledged: 0,
      unknown: 0,
    }))
    this.#loops = new ClientLoops(context)
    this.#loops.start(CLIENTS, (client) => increment(client, this.#counters[Math.floor(context.random() * COUNTERS)]!))
  }

  stop(): Promise<void> {
    return this.#loops.stop()
  }

  async check(db: Holdfast): Promise<Violation[]> {
    const reader = RecordingClient.withLongTimeout({ ...this.#context, db })
    const violations: Violation[] = []
    for (const { key, acknowledged, unknown } of this.#counters) {
      const { value, index } = await reader.get(key)
      const actual = Number(value ?? 0)
      if (value !== undefined && actual >= acknowledged && actual <= acknowledged + unknown) continue
      const description = `${key} is ${value} after ${acknowledged} acknowledged increments and ${unknown} unknown ones`
      violations.push({ description, operations: [index] })
    }
    return violations
  }
}

async function increment(client: RecordingClient, counter: Counter): Promise<void> {
  const { key } = counter
  const { value } = await client.get(key)
  if (value === undefined) return
  const { applied, status } = await client.cas(key, { expect: value, value: String(Number(value ?? 0) + 1) })
  if (applied === true) counter.acknowledged++
  if (status === 'info') counter.unknown++
}

/** Each increment is one conditional put, so the final sum shows if one was lost or executed twice. */
export const counter: Workload = {
  name: NAME,
  about: 'increments by conditional put: each is counted exactly once, despite retries',
  splitAt: [`${NAME}/1`],
  splitKey: (random) => `${NAME}/${Math.floor(random() * COUNTERS)}`,
  start: async (context) => new RunningCounter(context),
}
