import { keys } from '../../../model/entity/rows.js'
import type { AppPorts } from '../../base/ports.js'
import { BUCKET_CALL, type PendingValue, ValueStorage } from './storage.js'

/** A value is stored at most this long after the last write of its bucket's marker. */
export const MARKER_AGE_MS_MAX = 60_000

type WriterPorts = Pick<AppPorts, 'db' | 'clock'>

/**
 * Stores large values. A value can become garbage although no run changes, such as an input whose start never comes. So
 * this also rewrites the bucket's *marker* row, from which an idle `ValueSweeper` learns that it has to look.
 */
export class ValueWriter extends ValueStorage {
  readonly #ports: WriterPorts
  readonly #app: string
  /** For each workflow, the monotonic time at which the last successful write of its marker began. */
  readonly #markedMs = new Map<string, number>()

  constructor(ports: WriterPorts, app: string) {
    super(ports.db, app)
    this.#ports = ports
    this.#app = app
  }

  async store({ reference, bytes }: PendingValue): Promise<void> {
    const [workflow, ...key] = reference.$largeValue.key
    // The marker comes first in case this process crashes, and again afterwards in case it has been frozen meanwhile.
    await this.#maybeMark(workflow as string)
    await this.bucketOf(workflow as string).put(key, bytes, { ...BUCKET_CALL, codec: 'bytes' })
    await this.#maybeMark(workflow as string)
  }

  async #maybeMark(workflow: string): Promise<void> {
    const { db, clock } = this.#ports
    const nowMs = clock.monotonicMs()
    if (nowMs - (this.#markedMs.get(workflow) ?? Number.NEGATIVE_INFINITY) < MARKER_AGE_MS_MAX) return
    await db.put(keys.lastValueStored(this.#app, workflow), null, { ...BUCKET_CALL, codec: 'msgpack' })
    this.#markedMs.set(workflow, nowMs)
  }
}
