import { decodeChecksummedJson, encodeChecksummedJson } from './checksummed-json.js'
import type { Files } from './files.js'

/** LevelDB ignores files with other names than its own. */
const PURGE_FILE = 'state/purge.json'

/** When a node last purged deleted data from its files (see `Purger`). It outlives the process. */
export interface PurgeRecord {
  /** The wall time that was saved last before this process started, or null if there is none. */
  readonly lastMs: number | null
  save(wallMs: number): void
}

/** Keeps the record in the data directory. Nothing here is fatal, because a failure only causes an early purge. */
export async function openPurgeRecord(files: Files): Promise<PurgeRecord & { close(): Promise<void> }> {
  const bytes = await files.read(PURGE_FILE).catch(() => new Uint8Array())
  let saving = Promise.resolve()
  return {
    lastMs: bytes === null ? null : Number(decodeChecksummedJson(bytes)?.purgedAtMs ?? 0),
    save(purgedAtMs) {
      saving = saving.then(() => files.replace(PURGE_FILE, encodeChecksummedJson({ purgedAtMs }))).catch(() => {})
    },
    close: () => saving,
  }
}
