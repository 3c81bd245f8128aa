import type { Holdfast } from '../../src/client/index.js'
import { pick } from '../runner/random.js'
import { Caller } from './caller.js'
import { ClientLoops } from './client-loops.js'
import type { Finding, RunningWorkload, Workload, WorkloadContext } from './types.js'

const NAME = 'register'
const CALLERS = 14
const SLOTS = 12
/** The key of a slot is replaced after this many calls, as checking the history of one key takes ever longer. */
const CALLS_PER_KEY = 500

/** Proportion of steps that read from a follower; these are not part of the history. */
const FOLLOWER_SHARE = 0.05

/** Proportions of the calls; the rest are deletes. */
const SHARE = { get: 0.54, put: 0.2, cas: 0.19 }

/** A position in the key space, and the key currently used there. */
class Slot {
  readonly #prefix: string
  #generation = 0
  #calls = 0
  /** The last value that any client has read from the current key. */
  lastSeen: string | null = null

  constructor(at: number) {
    this.#prefix = `${NAME}/${String(at).padStart(2, '0')}`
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
  readonly #slots = Array.from({ length: SLOTS }, (_, at) => new Slot(at))
  readonly #loops: ClientLoops
  readonly #findings: Finding[] = []
  #values = 0

  constructor(context: WorkloadContext) {
    this.#context = context
    this.#loops = new ClientLoops(context)
    this.#loops.start(CALLERS, (caller) => this.#step(caller))
  }

  stop(): Promise<void> {
    return this.#loops.stop()
  }

  /** Reads every key again. The linearizability check decides whether the results are right. */
  async check(db: Holdfast): Promise<Finding[]> {
    const { operations } = this.#context.history
    const keys = new Set(operations.map(({ key }) => key).filter((key) => key.startsWith(`${NAME}/`)))
    const reader = Caller.calm({ ...this.#context, db })
    const findings = [...this.#findings]
    for (const key of keys) {
      const { at, value } = await reader.get(key)
      if (value === undefined) findings.push({ what: `${key} can't be read`, operations: [at] })
    }
    return findings
  }

  async #step(caller: Caller): Promise<void> {
    const { random } = this.#context
    if (random() < FOLLOWER_SHARE) {
      const mark = `${NAME}/${String(Math.floor(random() * SLOTS)).padStart(2, '0')}/mark`
      const older = await caller.followed(mark, random() < 0.5 ? `m${++this.#values}` : null)
      if (older !== null) this.#findings.push({ what: older, operations: [] })
      return
    }
    const slot = pick(random, this.#slots)
    const key = slot.next()
    const dice = random()
    const value = `v${++this.#values}`
    if (dice < SHARE.get) {
      const read = await caller.get(key)
      if (read.value !== undefined) slot.lastSeen = read.value
    } else if (dice < SHARE.get + SHARE.put) {
      const { done } = await caller.put(key, value)
      if (done === true) slot.lastSeen = value
    } else if (dice < SHARE.get + SHARE.put + SHARE.cas) {
      const { done } = await caller.cas(key, { expect: slot.lastSeen, value })
      if (done === true) slot.lastSeen = value
    } else {
      const { done } = await caller.delete(key)
      if (done !== undefined) slot.lastSeen = null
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
