import { pick } from '../runner/random.js'
import type { Caller } from './caller.js'
import { ClientLoops } from './client-loops.js'
import type { Finding, RunningWorkload, Workload, WorkloadContext } from './types.js'

const NAME = 'scan'
const WRITERS = 3
const SCANNERS = 2
const SCAN_EVERY_MS = { from: 100, to: 250 }
const KEYS = Array.from({ length: 24 }, (_, at) => `${NAME}/${String(at).padStart(2, '0')}`)
/** Proportion of the writes; the rest are deletes. */
const PUTS = 0.7

class RunningScan implements RunningWorkload {
  readonly #context: WorkloadContext
  readonly #loops: ClientLoops
  readonly #findings: Finding[] = []
  #values = 0

  constructor(context: WorkloadContext) {
    this.#context = context
    this.#loops = new ClientLoops(context)
    this.#loops.start(WRITERS, (writer) => this.#write(writer))
    this.#loops.start(SCANNERS, (scanner) => this.#scan(scanner), SCAN_EVERY_MS)
  }

  stop(): Promise<void> {
    return this.#loops.stop()
  }

  async check(): Promise<Finding[]> {
    return this.#findings
  }

  #write(caller: Caller): Promise<unknown> {
    const { random } = this.#context
    const key = pick(random, KEYS)
    return random() < PUTS ? caller.put(key, `v${++this.#values}`) : caller.delete(key)
  }

  /** Only the order is checked here; the values are part of the history. */
  async #scan(caller: Caller): Promise<void> {
    const scanned = await caller.scan(`${NAME}/`, KEYS)
    if (scanned === null) return
    const told = scanned.entries.map(({ key }) => key)
    const isRight = told.every((key, at) => KEYS.includes(key) && (at === 0 || told[at - 1]! < key))
    if (isRight) return
    this.#findings.push({
      what: `a scan returned ${told.join(' ')}: out of order, or with keys that were never written`,
      operations: [...scanned.places.values()],
    })
  }
}

/** Scans over two ranges while single keys are put and deleted. Each scan counts as a read of every key. */
export const scan: Workload = {
  name: NAME,
  about: 'scans over several ranges during puts and deletes: each key as a read during the scan could see it',
  splitAt: [KEYS[12]!],
  splitKey: (random) => `${pick(random, KEYS)}~`,
  start: async (context) => new RunningScan(context),
}
