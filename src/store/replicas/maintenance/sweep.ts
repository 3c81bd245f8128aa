import type { Key, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { contains, isValid } from '../../../common/base/span.js'
import type { Bookkeeping } from '../../kv/types.js'
import type { Checkpoint, StateStore } from '../../storage/types.js'
import { changeLogAbove } from '../snapshots/plan.js'

/** Scales the change log page size, so that reading one page does not cost much more than scanning the whole range. */
const CHANGE_LOG_BYTES_PER_SEEK = 1_024

export interface SweepDeps {
  readonly limits: Limits
  readonly state: Pick<StateStore, 'gc' | 'readChangeLog'>
}

/** The result of a sweep, which allows the next one to be incremental. */
export interface SweepBaseline {
  /** The bookkeeping at the sweep. No garbage remains up to its GC threshold, except under the `deferred` keys. */
  readonly at: Bookkeeping
  readonly deferred: readonly Key[]
  /** If more keys than this have changed, a full scan is cheaper. */
  readonly keysMax: number
}

interface Sweep {
  readonly replica: { readonly storages: Checkpoint['storages'] }
  readonly durable: Bookkeeping
  readonly gcThreshold: Version
  /** The previous sweep, or null for a full scan. The change logs above its GC threshold must still exist. */
  readonly last: SweepBaseline | null
}

/**
 * `hasDeferred` means that some tombstones can only be deleted after a sync. `baseline` is null if the next sweep must
 * be a full scan.
 */
type Done = (result: {
  readonly passes: number
  readonly hasDeferred: boolean
  readonly baseline: SweepBaseline | null
}) => void

/**
 * Garbage collects a range's MVCC records up to a threshold. A record becomes garbage only when its key is written
 * again, so it is enough to visit the keys that the change log lists between the previous threshold and this one. The
 * change log only says where to look. What is deleted depends on the records alone (decision 0039).
 */
export function sweep(deps: SweepDeps, work: Sweep, done: Done): void {
  if (work.last === null) return visit(deps, { ...work, keys: null }, done)
  changedKeys(deps, { ...work, last: work.last }, (keys) => visit(deps, { ...work, keys }, done))
}

/**
 * Finds the keys written since the last sweep, in sorted order. `done` gets null, for a full scan, if there are too
 * many, the change log is corrupt, or reading it would cost more than the scan. The last case affects a small range
 * with many or busy ancestors, whose change logs mostly list other keys.
 */
function changedKeys(
  { state, limits }: SweepDeps,
  { last, gcThreshold, durable }: Sweep & { readonly last: SweepBaseline },
  done: (keys: readonly Key[] | null) => void,
): void {
  const keys = new Set(last.deferred)
  const slices = changeLogAbove({ ...last.at, clock: gcThreshold }, last.at.gcThreshold).filter(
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
      const named = records.flatMap(({ changes }) => changes)
      seeks += 1 + equivalentSeeks(Math.max(records.length, named.length), limits)
      for (const { key } of named) {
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

function visit(
  { state, limits }: SweepDeps,
  { replica, durable, gcThreshold, last, keys }: Sweep & { readonly keys: readonly Key[] | null },
  done: Done,
): void {
  const toVisit = keys === null ? [...replica.storages] : passesOver(keys, replica.storages, limits)
  const deferred: Key[] = []
  let passes = 0
  let rows = 0
  let tracksAllDeferred = true
  const end = (): void => {
    const keysMax = keys === null ? equivalentSeeks(rows, limits) : last!.keysMax
    // If a snapshot held the sweep below the range's own threshold, the change log in between may be gone by the next
    // sweep.
    const isValidBaseline = keysMax > 0 && tracksAllDeferred && gcThreshold === durable.gcThreshold
    done({
      passes,
      hasDeferred: deferred.length > 0,
      baseline: isValidBaseline ? { at: durable, deferred, keysMax } : null,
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

function passesOver(keys: readonly Key[], storages: Checkpoint['storages'], { gcPassKeysMax: keysPerPass }: Limits) {
  return storages.flatMap(({ storage, span }): (Checkpoint['storages'][number] & { keys?: readonly Key[] })[] => {
    const own = keys.filter((key) => contains(span, key))
    const length = Math.ceil(own.length / keysPerPass)
    return Array.from({ length }, (_, at) => ({
      storage,
      span,
      keys: own.slice(at * keysPerPass, (at + 1) * keysPerPass),
    }))
  })
}
