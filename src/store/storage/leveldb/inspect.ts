import { CorruptionError } from '../../../common/protocol/log/errors.js'
import type { StateCorruption, StateExtent } from '../types.js'
import { checkLogs, type LogCheck } from './log-check.js'
import { type LevelManifest, type LiveTable, listNumberedFiles, readManifest } from './manifest.js'
import { repairLogs } from './repair-logs.js'
import { repairTables } from './repair-tables.js'
import { TableFile } from './table-file.js'
import { verifyTable } from './verify-table.js'

export interface InspectionResult {
  /** Why the whole database must be considered lost, or null if it is usable. */
  readonly lossReason: string | null
  readonly corruption: StateCorruption | null
  /** Replaces the corrupt tables with their rebuilt versions. Persist `corruption` before calling it. */
  readonly repair: () => Promise<void>
  /** Numbers of the tables that were checked. */
  readonly verifiedTables: readonly number[]
}

interface InspectOptions {
  /** Upper bounds on what the database holds, used to work out which ranges a corrupt block affects. */
  readonly extent: StateExtent
  /**
   * A key that was written after all the data that must be present. Damage to LevelDB's log before this key means data
   * loss. Damage after the key is harmless, because those writes will be repeated (see `checkLogs`).
   */
  readonly sentinelKey: Uint8Array | null
  /** Roughly how many bytes of tables to verify. */
  readonly bytesMax: number
  /** Known problems of tables, by table number. */
  readonly knownProblems?: ReadonlyMap<number, string>
  /** The keys that prove that the latest syncs happened (see reserved-keys.ts), ascending. Repairs preserve them. */
  readonly markers: readonly Uint8Array[]
}

/**
 * Verifies the files of a closed database. This must happen before LevelDB opens it, because replaying log files and
 * compacting tables would both give corrupt data valid checksums.
 */
export async function inspectDatabase(directory: string, options: InspectOptions): Promise<InspectionResult> {
  const { extent, sentinelKey, bytesMax, knownProblems, markers } = options
  try {
    // Try to correct flipped bits first. The checks below then judge whatever damage remains.
    const intactLogs = await checkIfIntact(directory, sentinelKey)
    if (intactLogs === null) await repairLogs(directory)
    const manifest = await readManifest(directory)
    if (manifest === null)
      return emptyInspection((await listNumberedFiles(directory, '.ldb')).length > 0 ? 'CURRENT is missing' : null)
    const { hasSentinel, holes } = intactLogs ?? (await checkLogs(directory, manifest, sentinelKey))
    if (holes.length > 0) return emptyInspection(`${hasSentinel ? '' : 'perhaps '}${holes.slice(0, 3).join(', ')}`)
    const { corruptTables, verifiedTables } = await verifyTables(directory, manifest, bytesMax)
    for (const table of manifest.tables) {
      const problem = knownProblems?.get(table.number)
      if (problem !== undefined) corruptTables.set(table, problem)
    }
    if (corruptTables.size === 0) return { ...emptyInspection(null), verifiedTables }
    const { corruption, commit } = await repairTables(directory, manifest, { corruptTables, extent, markers })
    return { lossReason: null, corruption, verifiedTables, repair: commit }
  } catch (error) {
    if (error instanceof CorruptionError) return emptyInspection(error.message)
    throw error
  }
}

/**
 * Returns the result of `checkLogs` if CURRENT, the MANIFEST and the log files are intact up to the sentinel key, and
 * otherwise null. If the key is in no log file, any problem counts, even a harmless torn tail.
 */
async function checkIfIntact(directory: string, sentinelKey: Uint8Array | null): Promise<LogCheck | null> {
  try {
    const manifest = await readManifest(directory)
    if (manifest === null) return null
    const check = await checkLogs(directory, manifest, sentinelKey)
    const isIntact = check.hasSentinel ? check.holes.length === 0 : check.isIntact
    return isIntact ? check : null
  } catch (error) {
    if (error instanceof CorruptionError) return null
    throw error
  }
}

function emptyInspection(problem: string | null): InspectionResult {
  return { lossReason: problem, corruption: null, verifiedTables: [], repair: () => Promise.resolve() }
}

/** Verifies tables, newest first, until about `bytesMax` bytes have been read. */
async function verifyTables(
  directory: string,
  manifest: LevelManifest,
  bytesMax: number,
): Promise<{ corruptTables: Map<LiveTable, string>; verifiedTables: number[] }> {
  const corruptTables = new Map<LiveTable, string>()
  const verifiedTables: number[] = []
  let bytes = 0
  for (const table of manifest.tables.toSorted((a, b) => b.number - a.number)) {
    if (bytes >= bytesMax) break
    const file = await TableFile.open(directory, table)
    const problem = file === null ? 'the file is missing' : await verifyTable(table, file).finally(() => file.close())
    if (problem !== null) corruptTables.set(table, problem)
    verifiedTables.push(table.number)
    bytes += table.bytes
  }
  return { corruptTables, verifiedTables }
}
