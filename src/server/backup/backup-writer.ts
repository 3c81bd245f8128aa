import type { StateRecord } from '../../store/kv/types.js'
import type { BackupInfo } from './catalog.js'
import type { BackupRepository, ChunkInfo } from './repository.js'

/**
 * A chunk is flushed at this size. Each record counts with a fixed overhead, to bound the memory of many small records.
 */
export const CHUNK_BYTES = 8 * 1024 * 1024
const RECORD_OVERHEAD_BYTES = 512

/** Buffers records and writes them as chunks, in the order in which they are added. */
export interface ChunkStream {
  add(records: readonly StateRecord[]): Promise<void>
  end(): Promise<void>
}

/**
 * Writes the records of one backup as chunks, which are compressed batches of records (see chunks.ts). Concurrent scans
 * can each use their own `stream`, so that their keys are not interleaved within a chunk.
 */
export class BackupWriter {
  readonly backup: BackupInfo
  readonly #repository: BackupRepository
  readonly #chunkBytes: number
  readonly #chunks: ChunkInfo[] = []
  #nextChunkNumber = 0

  constructor(repository: BackupRepository, backup: BackupInfo, chunkBytes: number) {
    this.#repository = repository
    this.backup = backup
    this.#chunkBytes = chunkBytes
  }

  /** The chunks written so far, sorted by their lowest key, for the backup's manifest. */
  get chunks(): readonly ChunkInfo[] {
    return this.#chunks.toSorted((a, b) => (a.first === b.first ? a.number - b.number : a.first < b.first ? -1 : 1))
  }

  stream(): ChunkStream {
    const buffered: StateRecord[] = []
    let bytes = 0
    const flush = async () => {
      if (buffered.length === 0) return
      bytes = 0
      const number = this.#nextChunkNumber++
      const chunk = await this.#repository.writeChunk(this.backup, number, buffered.splice(0))
      this.#chunks.push(chunk)
    }
    return {
      add: async (records) => {
        for (const record of records) {
          buffered.push(record)
          bytes += RECORD_OVERHEAD_BYTES + record.key.length + (record.value?.length ?? 0)
          if (bytes >= this.#chunkBytes) await flush()
        }
      },
      end: flush,
    }
  }
}
