import type { Holdfast } from '../../src/client/index.js'
import { pick } from '../runner/random.js'
import { ClientLoops } from './client-loops.js'
import { RecordingClient } from './recording-client.js'
import type { RunningWorkload, Violation, Workload, WorkloadContext } from './types.js'

const NAME = 'set'
const CLIENTS = 4
/** Proportion of reads; the other calls insert. */
const READ_RATIO = 0.2
const DIGITS = '0123456789abcdef'

class RunningSet implements RunningWorkload {
  readonly #context: WorkloadContext
  readonly #loops: ClientLoops
  readonly #attempted: string[] = []

  constructor(context: WorkloadContext) {
    this.#context = context
    this.#loops = new ClientLoops(context)
    this.#loops.start(CLIENTS, (client) => this.#step(client))
  }

  stop(): Promise<void> {
    return this.#loops.stop()
  }

  /** Reads everything in pages. Keys that were never inserted are reported here, as they are in no key's history. */
  async check(db: Holdfast): Promise<Violation[]> {
    const reader = RecordingClient.withLongTimeout({ ...this.#context, db })
    const scanned = await reader.scan(`${NAME}/`, this.#attempted)
    if (scanned === null) return [{ description: `${NAME}: the final scan failed`, operations: [] }]
    const attempted = new Set(this.#attempted)
    const phantoms = scanned.entries.filter(({ key }) => !attempted.has(key))
    return phantoms.map(({ key, value }) => ({ description: `${key} = ${value} was never inserted`, operations: [] }))
  }

  #step(client: RecordingClient): Promise<unknown> {
    const { random } = this.#context
    if (this.#attempted.length > 0 && random() < READ_RATIO) return client.get(pick(random, this.#attempted))
    const key = `${NAME}/${randomPrefix(random)}/${this.#attempted.length}`
    this.#attempted.push(key)
    return client.cas(key, { expect: null, value: String(this.#attempted.length) })
  }
}

function randomPrefix(random: () => number): string {
  return pick(random, [...DIGITS]) + pick(random, [...DIGITS])
}

/** Inserts unique keys with `ifAbsent`, so that an insert that is executed twice fails its own condition. */
export const set: Workload = {
  name: NAME,
  about: 'unique inserts, then everything is read: exactly the acknowledged ones exist, each once',
  splitAt: [`${NAME}/5`, `${NAME}/b`],
  splitKey: (random) => `${NAME}/${randomPrefix(random)}/`,
  start: async (context) => new RunningSet(context),
}
