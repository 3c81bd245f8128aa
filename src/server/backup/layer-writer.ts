import type { StateRecord } from '../../store/kv/types.js'
import type { Layer } from './layers.js'
import type { Part, Repository } from './repository.js'

/** A part ends at this size. Each record counts 512 bytes more, as small ones take memory by their number. */
export const PART_BYTES = 8 * 1024 * 1024
const RECORD_OVERHEAD_BYTES = 512

/** Takes records in the order in which they are to be stored. */
export interface PartStream {
  add(records: readonly StateRecord[]): Promise<void>
  end(): Promise<void>
}

/** Writes the parts of one layer, from any number of streams. */
export class LayerWriter {
  readonly layer: Layer
  readonly #repository: Repository
  readonly #partBytes: number
  readonly #parts: Part[] = []
  #begun = 0

  constructor(repository: Repository, layer: Layer, partBytes: number) {
    this.#repository = repository
    this.layer = layer
    this.#partBytes = partBytes
  }

  get parts(): readonly Part[] {
    return this.#parts.toSorted((a, b) => (a.first === b.first ? a.number - b.number : a.first < b.first ? -1 : 1))
  }

  stream(): PartStream {
    const waiting: StateRecord[] = []
    let bytes = 0
    const flush = async () => {
      if (waiting.length === 0) return
      bytes = 0
      this.#parts.push(await this.#repository.writePart(this.layer, this.#begun++, waiting.splice(0)))
    }
    return {
      add: async (records) => {
        for (const record of records) {
          waiting.push(record)
          bytes += RECORD_OVERHEAD_BYTES + record.key.length + (record.value?.length ?? 0)
          if (bytes >= this.#partBytes) await flush()
        }
      },
      end: flush,
    }
  }
}
