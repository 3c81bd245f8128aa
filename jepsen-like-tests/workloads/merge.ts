/**
 * Splits keys apart, writes them and deletes them, on nodes that keep history for 4 s. Their ranges must merge, no
 * write may be lost, and no deleted row may return.
 */
import { type Holdfast, HoldfastError } from '../../src/client/index.js'
import { ClientLoops } from './client-loops.js'
import { RecordingClient } from './recording-client.js'
import type { RunningWorkload, Violation, Workload, WorkloadContext } from './types.js'

const NAME = 'merge'
const ZONES = 3
const KEYS_PER_ZONE = 4
const MERGES_MIN = 3
const CALL = { timeout: 2_000 }
const POLL_MS = { from: 100, to: 300 }

/** Neighbouring keys, each of which starts a range when the zone is filled. */
interface Zone {
  readonly prefix: string
  readonly keys: readonly string[]
  /** The ranges that were split off and have been seen since. Empty until the zone is filled. */
  ranges: number[]
}

class RunningMerge implements RunningWorkload {
  readonly #context: WorkloadContext
  readonly #loops: ClientLoops
  readonly #zones: readonly Zone[]
  #written = 0
  #merges = 0

  constructor(context: WorkloadContext) {
    this.#context = context
    this.#zones = Array.from({ length: ZONES }, (_, zone) => {
      const prefix = `${NAME}/${zone}/`
      return { prefix, keys: Array.from({ length: KEYS_PER_ZONE }, (_, index) => prefix + index), ranges: [] }
    })
    this.#loops = new ClientLoops(context)
    for (const zone of this.#zones) this.#loops.start(1, (client) => this.#step(client, zone), POLL_MS)
  }

  stop(): Promise<void> {
    return this.#loops.stop()
  }

  whyIncomplete(): string | null {
    return this.#merges >= MERGES_MIN ? null : `${this.#merges} of ${MERGES_MIN} merges of ranges`
  }

  /** The final reads join the history, whose linearizability shows a lost write or a deleted row that has returned. */
  async check(db: Holdfast): Promise<Violation[]> {
    const reader = RecordingClient.withLongTimeout({ ...this.#context, db })
    const violations: Violation[] = []
    for (const key of this.#zones.flatMap(({ keys }) => keys)) {
      const { value, index } = await reader.get(key)
      if (value === undefined) violations.push({ description: `${key} cannot be read`, operations: [index] })
    }
    return violations
  }

  /** Fills and drains the zone, and then deletes what failed calls have left, until its ranges have merged. */
  async #step(client: RecordingClient, zone: Zone): Promise<void> {
    if (zone.ranges.length <= 1) await this.#fill(client, zone)
    for (const key of zone.keys) if ((await client.get(key)).value !== null) await client.delete(key)
    const status = await client.db.cluster.status(CALL).catch(ignoreFailure)
    // A range that no node reports is gone only if every node has answered.
    if (status === null || status.nodes.some(({ up }) => !up)) return
    const remaining = zone.ranges.filter((range) => status.ranges.some(({ id }) => id === range))
    this.#merges += zone.ranges.length - remaining.length
    zone.ranges = remaining
  }

  async #fill(client: RecordingClient, zone: Zone): Promise<void> {
    for (const key of zone.keys) {
      const split = await client.db.cluster.split(key, CALL).catch(ignoreFailure)
      if (split !== null) zone.ranges.push(split.range)
    }
    // An operator's split lasts until its range has been written, so no key may be left out.
    for (const key of zone.keys) {
      for (let attempts = 0; attempts < 10; attempts++) {
        if ((await client.put(key, String(++this.#written))).status === 'ok') break
      }
    }
    await client.scan(zone.prefix, zone.keys)
  }
}

/** A split fails under faults, and if its key is a boundary already. */
function ignoreFailure(error: unknown): null {
  if (!(error instanceof HoldfastError) || error.code === 'INTERNAL') throw error
  return null
}

export const merge: Workload = {
  name: NAME,
  about:
    'keys that are split apart, written and deleted until their ranges merge: no write is lost, and no row returns',
  mergesRanges: true,
  splitAt: [`${NAME}/`, `${NAME}0`],
  // A split among the keys would leave a range that is never written, and so never merges.
  splitKey: (random) => `${NAME}0${Math.floor(random() * 100)}`,
  start: async (context) => new RunningMerge(context),
}
