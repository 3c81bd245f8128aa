import { type Level, openLevel } from '../../src/store/storage/leveldb/database.js'
import type { LevelSizes } from '../../src/store/storage/sizing.js'
import { CHANGE_LOGS_END } from '../../src/store/storage/state/keys.js'
import { MiB, rowKey } from './dataset.js'

/** Reads the rows of a stopped node directly from its LevelDB: no network, Raft, MVCC or checksums. */
export class BareLevel {
  readonly level: Level
  /** The bytes of a physical key that precede the row's key. Splits keep them, so all rows have the same. */
  readonly #prefix: string

  static async open(directory: string, sizes: LevelSizes): Promise<BareLevel> {
    const level = await openLevel(directory, sizes)
    for await (const key of level.keys({ gte: CHANGE_LOGS_END })) {
      const text = Buffer.from(key).toString('latin1')
      if (text.includes(rowKey(0))) return new BareLevel(level, text.slice(0, text.indexOf(rowKey(0))))
    }
    await level.close()
    throw new Error(`${directory} does not contain ${rowKey(0)}`)
  }

  private constructor(level: Level, prefix: string) {
    this.level = level
    this.#prefix = prefix
  }

  /** Reads `limit` records with one iterator, and returns the physical key of the first. */
  async read(row: number, limit: number): Promise<Uint8Array> {
    const gte = Buffer.from(this.#prefix + rowKey(row), 'latin1')
    const iterator = this.level.iterator({ gte, highWaterMarkBytes: MiB })
    const [first] = await iterator.nextv(limit)
    await iterator.close()
    if (first === undefined || gte.compare(first[0], 0, gte.length) !== 0) throw new Error(`${rowKey(row)} is missing`)
    return first[0]
  }
}
