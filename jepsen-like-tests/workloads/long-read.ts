import { HoldfastError } from '../../src/client/index.js'
import { ClientLoops } from './client-loops.js'
import { RecordingClient } from './recording-client.js'
import type { RunningWorkload, Violation, Workload, WorkloadContext } from './types.js'

const NAME = 'long-read'
const WRITERS = 2
/** Distance between the two keys of a pair: at least one page of a scan. */
const PAIRS = 1_200
const READ_EVERY_MS = { from: 50, to: 200 }
/** A reader pauses after this many entries, so it fetches its pages over more than a second. */
const READER_PAUSE = { every: 400, ms: 200 }
const PAGE_TIMEOUT_MS = 3_000

class RunningLongRead implements RunningWorkload {
  readonly #context: WorkloadContext
  readonly #loops: ClientLoops
  readonly #violations: Violation[] = []
  #values = 0
  #finished = 0

  constructor(context: WorkloadContext) {
    this.#context = context
    this.#loops = new ClientLoops(context)
    this.#loops.start(WRITERS, (writer) => {
      return writer.putAll(pair(Math.floor(context.random() * PAIRS)), `v${++this.#values}`)
    })
    this.#loops.start(1, () => this.#read(), READ_EVERY_MS)
  }

  stop(): Promise<void> {
    return this.#loops.stop()
  }

  async check(): Promise<Violation[]> {
    return this.#violations
  }

  whyIncomplete(): string | null {
    return this.#finished + this.#violations.length > 0 ? null : 'no complete scan has finished'
  }

  /** Both keys of a pair are always written together, so at any version they have the same value. */
  async #read(): Promise<void> {
    const { history } = this.#context
    const invocation = { client: history.newClient(), invoke: history.now(), status: 'ok' as const }
    const firstHalf: string[] = []
    let count = 0
    try {
      const scan = this.#context.connection(WRITERS).scan<string>({ prefix: `${NAME}/`, timeout: PAGE_TIMEOUT_MS })
      for await (const { key, value } of scan) {
        if (count < PAIRS) firstHalf.push(value)
        else if (value !== firstHalf[count - PAIRS]) {
          const results = [firstHalf[count - PAIRS]!, value]
          const operations = pair(count - PAIRS).map((each, index) =>
            history.add(invocation, { op: 'get', key: each, result: results[index]! }),
          )
          this.#violations.push({
            description: `${String(key)} and its paired key were read as ${results.join(' and ')}`,
            operations,
          })
          return
        }
        if (++count % READER_PAUSE.every === 0) await new Promise((resolve) => setTimeout(resolve, READER_PAUSE.ms))
      }
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error
      history.countError(error.code)
      return
    }
    this.#finished++
    if (count === 2 * PAIRS) return
    this.#violations.push({
      description: `a read of ${2 * PAIRS} keys, none of which is ever deleted, returned ${count}`,
      operations: [],
    })
  }
}

function pair(index: number): [string, string] {
  return [keyAt(index), keyAt(index + PAIRS)]
}

function keyAt(index: number): string {
  return `${NAME}/${String(index).padStart(4, '0')}`
}

/** Gives all keys the same value before the readers start. */
async function fill(context: WorkloadContext): Promise<void> {
  const client = RecordingClient.withLongTimeout({ ...context, db: context.connection(0), abortRatio: 0 })
  for (let index = 0; index < PAIRS; index += PAIRS / 4) {
    const keys = Array.from({ length: PAIRS / 4 }, (_, n) => pair(index + n)).flat()
    const { applied } = await client.putAll(keys, 'v0')
    if (applied !== true) throw new Error(`${NAME}: could not write the initial data`)
  }
}

/** Checks that a slow scan of several pages reads from one snapshot. */
export const longRead: Workload = {
  name: NAME,
  about: 'scans that take seconds, while pairs of distant keys are written together: the whole scan has one version',
  // A split inside would give the two parts different versions.
  splitAt: [`${NAME}/`, `${NAME}0`],
  splitKey: () => `${NAME}/`,
  start: async (context) => {
    await fill(context)
    return new RunningLongRead(context)
  },
}
