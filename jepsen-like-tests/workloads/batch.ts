import { ClientLoops } from './client-loops.js'
import type { RecordingClient } from './recording-client.js'
import type { RunningWorkload, Violation, Workload, WorkloadContext } from './types.js'

const NAME = 'batch'
const WRITERS = 3
const READERS = 2
const READ_EVERY_MS = { from: 10, to: 40 }
const GROUPS = 6
const MEMBERS = ['a', 'b', 'c', 'd']

class RunningBatch implements RunningWorkload {
  readonly #context: WorkloadContext
  readonly #loops: ClientLoops
  readonly #violations: Violation[] = []
  #values = 0

  constructor(context: WorkloadContext) {
    this.#context = context
    this.#loops = new ClientLoops(context)
    this.#loops.start(WRITERS, (writer) => writer.putAll(keysOf(this.#group()), `v${++this.#values}`))
    this.#loops.start(READERS, (reader) => this.#read(reader, this.#group()), READ_EVERY_MS)
  }

  stop(): Promise<void> {
    return this.#loops.stop()
  }

  async check(): Promise<Violation[]> {
    return this.#violations
  }

  #group(): number {
    return Math.floor(this.#context.random() * GROUPS)
  }

  async #read(client: RecordingClient, group: number): Promise<void> {
    const scanned = await client.scan(`${NAME}/${group}/`, keysOf(group))
    if (scanned === null) return
    const found = new Map(scanned.entries.map(({ key, value }) => [key, value]))
    const values = keysOf(group).map((key) => found.get(key) ?? null)
    if (values.every((value) => value === values[0])) return
    const description = `group ${group} read as ${values.join(', ')}: a batch was seen in part`
    this.#violations.push({ description, operations: [...scanned.indexes.values()] })
  }
}

function keysOf(group: number): string[] {
  return MEMBERS.map((member) => `${NAME}/${group}/${member}`)
}

/**
 * Batches that write the same value to all keys of a group, and scans of groups: a scan must see a whole batch or
 * nothing of it.
 */
export const batch: Workload = {
  name: NAME,
  about: 'batches over four keys of a range: every read sees a batch completely or not at all',
  splitAt: [`${NAME}/3`],
  splitKey: (random) => `${NAME}/${Math.floor(random() * GROUPS)}`,
  start: async (context) => new RunningBatch(context),
}
