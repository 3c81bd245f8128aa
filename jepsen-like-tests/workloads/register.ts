import type { Holdfast } from '../../src/client/index.js'
import { pick } from '../runner/random.js'
import { ClientLoops } from './client-loops.js'
import { RecordingClient } from './recording-client.js'
import type { RunningWorkload, Violation, Workload, WorkloadContext } from './types.js'

const NAME = 'register'
const CLIENTS = 14
const SLOTS = 12
/** A slot moves to a new key after this many calls, because long histories are expensive to check. */
const CALLS_PER_KEY = 500

/** Proportion of steps that read from a follower; these are not part of the history. */
const FOLLOWER_READ_RATIO = 0.05

/** Proportions of the calls; the rest are deletes. */
const RATIOS = { get: 0.54, put: 0.2, cas: 0.19 }

/** A position in the key space, and the key currently used there. */
class Slot {
  readonly #prefix: string
  #generation = 0
  #calls = 0
  /** The last value that any client read from or wrote to the current key. */
  lastSeen: string | null = null

  constructor(index: number) {
    this.#prefix = `${NAME}/${String(index).padStart(2, '0')}`
  }

  /** The key for the next call. */
  next(): string {
    if (this.#calls++ === CALLS_PER_KEY) {
      this.#calls = 1
      this.#generation++
      this.lastSeen = null
    }
    return `${this.#prefix}/${String(this.#generation).padStart(3, '0')}`
  }
}

class RunningRegister implements RunningWorkload {
  readonly #context: WorkloadContext
  readonly #slots = Array.from({ length: SLOTS }, (_, index) => new Slot(index))
  readonly #loops: ClientLoops
  readonly #violations: Violation[] = []
  #values = 0

  constructor(context: WorkloadContext) {
    this.#context = context
    this.#loops = new ClientLoops(context)
    this.#loops.start(CLIENTS, (client) => this.#step(client))
  }

  stop(): Promise<void> {
    return this.#loops.stop()
  }

  /** Reads every key again. The linearizability check decides whether the results are right. */
  async check(db: Holdfast): Promise<Violation[]> {
    const { operations } = this.#context.history
    const keys = new Set(operations.map(({ key }) => key).filter((key) => key.startsWith(`${NAME}/`)))
    const reader = RecordingClient.withLongTimeout({ ...this.#context, db })
    const violations = [...this.#violations]
    for (const key of keys) {
      const { index, value } = await reader.get(key)
      if (value === undefined) violations.push({ description: `${key} can't be read`, operations: [index] })
    }
    return violations
  }

  async #step(client: RecordingClient): Promise<void> {
    const { random } = this.#context
    if (random() < FOLLOWER_READ_RATIO) {
      const probeKey = `${NAME}/${String(Math.floor(random() * SLOTS)).padStart(2, '0')}/mark`
      const violation = await client.checkFollowerRead(probeKey, random() < 0.5 ? `m${++this.#values}` : null)
      if (violation !== null) this.#violations.push({ description: violation, operations: [] })
      return
    }
    const slot = pick(random, this.#slots)
    const key = slot.next()
    const roll = random()
    const value = `v${++this.#values}`
    if (roll < RATIOS.get) {
      const read = await client.get(key)
      if (read.value !== undefined) slot.lastSeen = read.value
    } else if (roll < RATIOS.get + RATIOS.put) {
      const { applied } = await client.put(key, value)
      if (applied === true) slot.lastSeen = value
    } else if (roll < RATIOS.get + RATIOS.put + RATIOS.cas) {
      const { applied } = await client.cas(key, { expect: slot.lastSeen, value })
      if (applied === true) slot.lastSeen = value
    } else {
      const { applied } = await client.delete(key)
      if (applied !== undefined) slot.lastSeen = null
    }
  }
}

/** Registers: put, get, conditional put and delete, with a few clients per key, on many keys in several ranges. */
export const register: Workload = {
  name: NAME,
  about:
    'put, get, conditional put and delete on many keys over several ranges; linearizable per key; followers return nothing older than what the client has seen',
  splitAt: [`${NAME}/03`, `${NAME}/06`, `${NAME}/09`],
  splitKey: (random) => `${NAME}/${String(Math.floor(random() * SLOTS)).padStart(2, '0')}/${Math.floor(random() * 10)}`,
  start: async (context) => new RunningRegister(context),
}
