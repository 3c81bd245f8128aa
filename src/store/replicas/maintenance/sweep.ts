import type { Key, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Bookkeeping } from '../../kv/types.js'
import { contains, isValid } from '../../../common/range/span.js'
import type { Checkpoint, StateStore } from '../../storage/types.js'
import { changeLogAbove } from '../snapshots/plan.js'

/** Sizes the pages of a journal, so that a single one does not cost much more than the whole range. */
const CHANGE_LOG_BYTES_PER_SEEK = 1_024

export interface SweepDeps {
  readonly limits: Limits
  readonly state: Pick<StateStore, 'gc' | 'readChangeLog'>
}

/** The outcome of a sweep, from which the next one can go on. */
export interface SweepBaseline {
  /** Up to its collection floor nothing remains to be deleted, except for the keys in `left`. */
  readonly at: Bookkeeping
  readonly deferred: readonly Key[]
  /** With more changed keys than this, it is cheaper to read all. */
  readonly keysMax: number
}

interface Sweep {
  readonly replica: { readonly storages: Checkpoint['storages'] }
  readonly durable: Bookkeeping
  readonly gcThreshold: Version
  /** The journals above its floor must have been kept. */
  readonly last: SweepBaseline | null
}

/** `isLeft`: some tombstones wait for a sync. `swept` is null if the next sweep is to read all keys. */
type Done = (result: { readonly passes: number; readonly hasDeferred: boolean; readonly baseline: SweepBaseline | null }) => void

/**
 * Collects a range's records up to a floor. Only a later write of its key makes a record garbage, so it is enough to
 * visit the keys that the journal names between the last floor and this one. The journal only says where to look: what
 * is deleted depends on the records alone (decision 0039).
 */
export function sweep(deps: SweepDeps, work: Sweep, done: Done): void {
  if (work.last === null) return visit(deps, { ...work, keys: null }, done)
  changedKeys(deps, { ...work, last: work.last }, (keys) => visit(deps, { ...work, keys }, done))
}

/**
 * In order. Null: they are too many, the journal is damaged, or reading it costs more than reading the range. That is so
 * for a small range with many ancestors or a busy one, whose journals are mostly about other keys.
 */
function changedKeys(
  { state, limits }: SweepDeps,
  { last, gcThreshold, durable }: Sweep & { readonly last: SweepBaseline },
  done: (keys: readonly Key[] | null) => void,
): void {
  const keys = new Set(last.deferred)
  const pieces = changeLogAbove({ ...last.at, clock: gcThreshold }, last.at.collectionFloor).filter(({ from }) => from < gcThreshold)
  const bytesMax = Math.min(limits.stateReadBytesMax, last.keysMax * CHANGE_LOG_BYTES_PER_SEEK)
  let seeks = 0
  const next = (): void => {
    if (pieces.length > 0 && seeks + pieces.length > last.keysMax) return done(null)
    const piece = pieces.shift()
    if (piece === undefined) return done([...keys].sort())
    const page = { ...piece, to: Math.min(piece.to, gcThreshold) as Version, bytesMax }
    state.readChangeLog(page, (records, more) => {
      if (records === null) return done(null)
      const named = records.flatMap(({ changes }) => changes)
      seeks += 1 + equivalentSeeks(Math.max(records.length, named.length), limits)
      for (const { key } of named) {
        if (contains(durable.descriptor.span, key)) keys.add(key)
      }
      if (more) pieces.unshift({ ...piece, from: records.at(-1)!.timestamp })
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
    // Below the range's own floor, its journal may be gone.
    const isValidBaseline = keysMax > 0 && tracksAllDeferred && gcThreshold === durable.collectionFloor
    done({ passes, hasDeferred: deferred.length > 0, baseline: isValidBaseline ? { at: durable, deferred, keysMax } : null })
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
    return Array.from({ length }, (_, at) => ({ storage, span, keys: own.slice(at * keysPerPass, (at + 1) * keysPerPass) }))
  })
}
