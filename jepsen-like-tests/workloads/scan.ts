import { pick } from '../runner/random.js'
import { ClientLoops } from './client-loops.js'
import type { RecordingClient } from './recording-client.js'
import type { RunningWorkload, Violation, Workload, WorkloadContext } from './types.js'

const NAME = 'scan'
const WRITERS = 3
const SCANNERS = 2
const SCAN_EVERY_MS = { from: 100, to: 250 }
const KEYS = Array.from({ length: 24 }, (_, index) => `${NAME}/${String(index).padStart(2, '0')}`)
/** The fraction of writes that are puts. The rest are deletes. */
const PUT_RATIO = 0.7

class RunningScan implements RunningWorkload {
  readonly #context: WorkloadContext
  readonly #loops: ClientLoops
  readonly #violations: Violation[] = []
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

  async check(): Promise<Violation[]> {
    return this.#violations
  }

  #write(client: RecordingClient): Promise<unknown> {
    const { random } = this.#context
    const key = pick(random, KEYS)
    return random() < PUT_RATIO ? client.put(key, `v${++this.#values}`) : client.delete(key)
  }

  /** Only the order is checked here; the values are part of the history. */
  async #scan(client: RecordingClient): Promise<void> {
    const scanned = await client.scan(`${NAME}/`, KEYS)
    if (scanned === null) return
    const keys = scanned.entries.map(({ key }) => key)
    const isValid = keys.every((key, index) => KEYS.includes(key) && (index === 0 || keys[index - 1]! < key))
    if (isValid) return
    this.#violations.push({
      description: `a scan returned ${keys.join(' ')}: out of order, or with keys that were never written`,
      operations: [...scanned.indexes.values()],
    })
  }
}

/** Scans over two ranges while single keys are put and deleted. Each scan counts as a read of every key. */
export const scan: Workload = {
  name: NAME,
  about: 'scans over several ranges during puts and deletes: results are ordered, and linearizable per key',
  splitAt: [KEYS[12]!],
  splitKey: (random) => `${pick(random, KEYS)}~`,
  start: async (context) => new RunningScan(context),
}
