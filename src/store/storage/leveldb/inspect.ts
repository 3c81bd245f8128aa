import { CorruptionError } from '../../../common/protocol/log/errors.js'
import type { StateExtent } from '../corruption.js'
import type { StateCorruption } from '../types.js'
import { checkLogs } from './log-check.js'
import { type LiveTable, type Manifest, numbered, readManifest } from './manifest.js'
import { mendLogs } from './repair-logs.js'
import { mendTables } from './repair-tables.js'
import { TableFile } from './table-file.js'
import { walkTable } from './verify-table.js'

export interface Inspection {
  /** Why the state is lost; null if it is not. */
  readonly lost: string | null
  readonly damage: StateCorruption | null
  /** Replaces damaged tables by repaired ones. The damage must be recorded before. */
  readonly repair: () => Promise<void>
  /** Numbers of the tables that were checked. */
  readonly walked: readonly number[]
}

interface Asked {
  readonly written: StateExtent
  readonly witness: Uint8Array | null
  readonly bytesMax: number
  /** Known problems of tables, by table number. */
  readonly flaws?: ReadonlyMap<number, string>
  /** Keys of the last sync markers, ascending. */
  readonly markers: readonly Uint8Array[]
}

/**
 * Checks the files of a closed database before LevelDB opens it. LevelDB would replay its log files into tables and
 * compact tables, and both give damaged data new, correct checksums.
 */
export async function inspect(directory: string, asked: Asked): Promise<Inspection> {
  const { written, witness, bytesMax, flaws, markers } = asked
  try {
    if (!(await areWhole(directory, witness))) await mendLogs(directory)
    const manifest = await readManifest(directory)
    if (manifest === null) return lost((await numbered(directory, '.ldb')).length > 0 ? 'CURRENT is gone' : null)
    const { found, holes } = await checkLogs(directory, manifest, witness)
    if (holes.length > 0) return lost(`${found ? '' : 'perhaps '}${holes.slice(0, 3).join(', ')}`)
    const { bad, walked } = await walkTables(directory, manifest, bytesMax)
    for (const table of manifest.tables) {
      const what = flaws?.get(table.number)
      if (what !== undefined) bad.set(table, what)
    }
    if (bad.size === 0) return { ...lost(null), walked }
    const { damage, finish } = await mendTables(directory, manifest, { bad, written, markers })
    return { lost: null, damage, walked, repair: finish }
  } catch (error) {
    if (error instanceof CorruptionError) return lost(error.message)
    throw error
  }
}

/**
 * Whether CURRENT, the MANIFEST and the log files are intact up to the witness. False also if that is unknown: a power
 * cut may have torn the last log file after the witness.
 */
async function areWhole(directory: string, witness: Uint8Array | null): Promise<boolean> {
  try {
    const manifest = await readManifest(directory)
    if (manifest === null) return false
    const { found, holes, isWhole } = await checkLogs(directory, manifest, witness)
    return found ? holes.length === 0 : isWhole
  } catch (error) {
    if (error instanceof CorruptionError) return false
    throw error
  }
}

function lost(what: string | null): Inspection {
  return { lost: what, damage: null, walked: [], repair: () => Promise.resolve() }
}

/** Checks tables, newest first, until about `bytesMax` bytes were read. File sizes are checked for all tables. */
async function walkTables(
  directory: string,
  manifest: Manifest,
  bytesMax: number,
): Promise<{ bad: Map<LiveTable, string>; walked: number[] }> {
  const bad = new Map<LiveTable, string>()
  const walked: number[] = []
  let bytes = 0
  for (const table of manifest.tables.toSorted((a, b) => b.number - a.number)) {
    if (bytes >= bytesMax) break
    const file = await TableFile.open(directory, table)
    const what = file === null ? 'it is gone' : await walkTable(table, file).finally(() => file.close())
    if (what !== null) bad.set(table, what)
    walked.push(table.number)
    bytes += table.bytes
  }
  return { bad, walked }
}
