import type { Key, Version } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import { contains, isValid } from '../../../../common/base/span.js'
import type { RangeMetadata } from '../../../kv/types.js'
import type { Checkpoint, StateStore } from '../../../storage/types.js'
import { changeLogAbove } from '../../base/state/slices.js'

// A sweep is one MVCC garbage collection of a whole range. It runs as a series of passes, each of bounded size. A full
// sweep scans every key. An incremental sweep seeks only to the keys written since the previous sweep, which it finds
// in the change log (the range's list of the keys that each entry wrote).
//
// A replica's `storages` say under which storage id (a node-local LevelDB key prefix) each part of its span is stored.

/** Scales the change log page size, so that reading one page does not cost much more than scanning the whole range. */
const CHANGE_LOG_BYTES_PER_SEEK = 1_024

export interface SweepDeps {
  readonly limits: Limits
  readonly state: Pick<StateStore, 'gc' | 'readChangeLog'>
}

/** The result of a sweep, which allows the next one to be incremental. */
export interface SweepBaseline {
  /** The range metadata that the sweep used. Up to its GC threshold, only the `deferred` keys still have garbage. */
  readonly bookkeeping: RangeMetadata
  /** Keys whose tombstones could not be deleted yet. The next sweep visits them again. */
  readonly deferred: readonly Key[]
  /** If more keys than this have changed, a full scan is cheaper. */
  readonly keysMax: number
}

interface SweepRequest {
  readonly replica: { readonly storages: Checkpoint['storages'] }
  /** The range's replicated metadata as of its last durable checkpoint. */
  readonly durable: RangeMetadata
  readonly gcThreshold: Version
  /** The previous sweep, or null for a full scan. The change logs above its GC threshold must still exist. */
  readonly last: SweepBaseline | null
}

/**
 * `hasDeferred` means that some tombstones can only be deleted after a sync. `baseline` is null if the next sweep must
 * be a full scan.
 */
type SweepCallback = (result: {
  readonly passes: number
  readonly hasDeferred: boolean
  readonly baseline: SweepBaseline | null
}) => void

/**
 * Garbage collects a range's MVCC records up to a threshold. A record becomes garbage only when its key is written
 * again, so it is enough to visit the keys that the change log lists between the previous threshold and this one. The
 * change log only says where to look. What is deleted depends on the records alone (decision 0056).
 */
export function sweep(deps: SweepDeps, request: SweepRequest, done: SweepCallback): void {
  if (request.last === null) return runPasses(deps, { ...request, keys: null }, done)
  findChangedKeys(deps, { ...request, last: request.last }, (keys) => runPasses(deps, { ...request, keys }, done))
}

/**
 * Finds the keys written since the last sweep, in sorted order. `done` gets null, for a full scan, if there are too
 * many, the change log is corrupt, or reading it would cost more than the scan. The last case affects a small range
 * with many or busy ancestors, whose change logs mostly list other keys.
 */
function findChangedKeys(
  { state, limits }: SweepDeps,
  { last, gcThreshold, durable }: SweepRequest & { readonly last: SweepBaseline },
  done: (keys: readonly Key[] | null) => void,
): void {
  const keys = new Set(last.deferred)
  const slices = changeLogAbove({ ...last.bookkeeping, clock: gcThreshold }, last.bookkeeping.gcThreshold).filter(
    ({ from }) => from < gcThreshold,
  )
  const bytesMax = Math.min(limits.stateReadBytesMax, last.keysMax * CHANGE_LOG_BYTES_PER_SEEK)
  let seeks = 0
  const next = (): void => {
    if (slices.length > 0 && seeks + slices.length > last.keysMax) return done(null)
    const slice = slices.shift()
    if (slice === undefined) return done([...keys].sort())
    const page = { ...slice, to: Math.min(slice.to, gcThreshold) as Version, bytesMax }
    state.readChangeLog(page, (records, more) => {
      if (records === null) return done(null)
      const changed = records.flatMap(({ changes }) => changes)
      seeks += 1 + equivalentSeeks(Math.max(records.length, changed.length), limits)
      for (const { key } of changed) {
        if (contains(durable.descriptor.span, key)) keys.add(key)
      }
      if (more) slices.unshift({ ...slice, from: records.at(-1)!.timestamp })
      if (keys.size <= last.keysMax) return next()
      limits.hit('gcPassKeysMax')
      done(null)
    })
  }
  next()
}

/** Deletes the garbage under `keys`, or in the whole range if `keys` is null, in a series of bounded GC passes. */
function runPasses(
  { state, limits }: SweepDeps,
  { replica, durable, gcThreshold, last, keys }: SweepRequest & { readonly keys: readonly Key[] | null },
  done: SweepCallback,
): void {
  const toVisit = keys === null ? [...replica.storages] : planPasses(keys, replica.storages, limits)
  const deferred: Key[] = []
  let passes = 0
  let rows = 0
  let tracksAllDeferred = true
  const end = (): void => {
    const keysMax = keys === null ? equivalentSeeks(rows, limits) : last!.keysMax
    // The next sweep can be incremental only if this one reached the range's own threshold. If a snapshot held it
    // lower, the change log between the two thresholds may be gone by then.
    const isValidBaseline = keysMax > 0 && tracksAllDeferred && gcThreshold === durable.gcThreshold
    done({
      passes,
      hasDeferred: deferred.length > 0,
      baseline: isValidBaseline ? { bookkeeping: durable, deferred, keysMax } : null,
    })
  }
  const next = (): void => {
    const pass = toVisit.shift()
    if (pass === undefined) return end()
    // The state was replaced meanwhile, and the old one is deleted as a whole.
    if (!replica.storages.some(({ storage }) => storage === pass.storage)) return next()
    passes++
    state.gc({ ...pass, gcThreshold, checkpointVersion: durable.clock }, (collected) => {
      rows += collected.read
      tracksAllDeferred &&= deferred.length <= passes * limits.gcPassKeysMax
      if (tracksAllDeferred) deferred.push(...collected.deferredKeys)
      const remaining = collected.next === null ? null : { start: collected.next, end: pass.span.end }
      if (remaining !== null && isValid(remaining)) toVisit.unshift({ storage: pass.storage, span: remaining })
      next()
    })
  }
  next()
}

/** How many seeks cost as much as reading these rows in order. */
function equivalentSeeks(rows: number, { gcPassKeysMax, gcPassRowsMax }: Limits): number {
  return Math.floor((rows * gcPassKeysMax) / gcPassRowsMax)
}

/** Groups the keys by the storage that holds them, and divides each group into passes of limited size. */
function planPasses(keys: readonly Key[], storages: Checkpoint['storages'], { gcPassKeysMax: keysPerPass }: Limits) {
  return storages.flatMap(({ storage, span }): (Checkpoint['storages'][number] & { keys?: readonly Key[] })[] => {
    const storageKeys = keys.filter((key) => contains(span, key))
    const length = Math.ceil(storageKeys.length / keysPerPass)
    return Array.from({ length }, (_, index) => ({
      storage,
      span,
      keys: storageKeys.slice(index * keysPerPass, (index + 1) * keysPerPass),
    }))
  })
}
