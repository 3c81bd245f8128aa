import type { Holdfast } from '../../src/client/index.js'
import { pick } from '../runner/random.js'
import { Caller } from './caller.js'
import { ClientLoops } from './client-loops.js'
import type { Finding, RunningWorkload, Workload, WorkloadContext } from './types.js'

const NAME = 'set'
const CALLERS = 4
/** Proportion of reads; the other calls insert. */
const READS = 0.2
const DIGITS = '0123456789abcdef'

class RunningSet implements RunningWorkload {
  readonly #context: WorkloadContext
  readonly #loops: ClientLoops
  readonly #tried: string[] = []

  constructor(context: WorkloadContext) {
    this.#context = context
    this.#loops = new ClientLoops(context)
    this.#loops.start(CALLERS, (caller) => this.#step(caller))
  }

  stop(): Promise<void> {
    return this.#loops.stop()
  }

  /** Reads everything in pages. Keys that were never inserted are reported here, as they are in no key's history. */
  async check(db: Holdfast): Promise<Finding[]> {
    const reader = Caller.calm({ ...this.#context, db })
    const scanned = await reader.scan(`${NAME}/`, this.#tried)
    if (scanned === null) return [{ what: `${NAME}: it can't be read`, operations: [] }]
    const tried = new Set(this.#tried)
    const strangers = scanned.entries.filter(({ key }) => !tried.has(key))
    return strangers.map(({ key, value }) => ({ what: `${key} = ${value} was never inserted`, operations: [] }))
  }

  #step(caller: Caller): Promise<unknown> {
    const { random } = this.#context
    if (this.#tried.length > 0 && random() < READS) return caller.get(pick(random, this.#tried))
    const key = `${NAME}/${place(random)}/${this.#tried.length}`
    this.#tried.push(key)
    return caller.cas(key, { expect: null, value: String(this.#tried.length) })
  }
}

function place(random: () => number): string {
  return pick(random, [...DIGITS]) + pick(random, [...DIGITS])
}

/** Inserts unique keys throughout the key space on condition that they are absent: a second execution would be refused. */
export const set: Workload = {
  name: NAME,
  about: 'unique inserts, then everything is read: exactly the acknowledged ones exist, each once',
  splitAt: [`${NAME}/5`, `${NAME}/b`],
  splitKey: (random) => `${NAME}/${place(random)}/`,
  start: async (context) => new RunningSet(context),
}
