import type {
  Generation,
  Key,
  LogIndex,
  RangeId,
  ReplicaId,
  StorageId,
  Term,
  Version,
} from '../../../../src/common/base/ids.js'
import { type Limits, limits } from '../../../../src/common/base/limits.js'
import { type Fatal, type Logger, type Random, silentLogger } from '../../../../src/common/base/ports.js'
import type { Entry, HardState } from '../../../../src/store/raft/types.js'
import type { Files } from '../../../../src/store/storage/files.js'
import type { Checkpoint, RecoveredRange, VacatedSpan, Wal, WalItem } from '../../../../src/store/storage/types.js'
import { openWal } from '../../../../src/store/storage/wal/wal.js'
import { MemoryFiles } from '../../../../src/testing/simulator/world/files.js'

/** mulberry32 (Tommy Ettinger), public domain: good enough for tests. */
export function seeded(seed: number): Random {
  let state = seed
  return {
    next() {
      state = (state + 0x6d2b79f5) | 0
      let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
      mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
      return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
    },
  }
}

export function memoryFiles(seed = 1, defer: (action: () => void) => void = setImmediate): MemoryFiles {
  return new MemoryFiles({ random: seeded(seed), schedule: (_latencyMs, action) => defer(action) })
}

/**
 * A clock that never fires. The WAL's only timer is for a full disk, which disk-space.slow.test.ts tests with its own clock.
 */
const clock = { monotonicMs: () => 0, setTimer: () => () => {} }

export const throwing: Fatal = (reason) => {
  throw new Error(`fatal: ${reason}`)
}

export function withSegments(walSegmentBytes: number, walLookaheadBytes = 32 * 1024): Limits {
  return { ...limits, walSegmentBytes, walLookaheadBytes }
}

export function openTestWal(
  files: Files,
  sizeOrLimits: number | Limits = 64 * 1024,
  fatal: Fatal = throwing,
  logger: Logger = silentLogger,
): Promise<Wal> {
  return openWal({
    files,
    limits: typeof sizeOrLimits === 'number' ? withSegments(sizeOrLimits) : sizeOrLimits,
    clock,
    fatal,
    logger,
  })
}

export function append(wal: Wal, items: readonly WalItem[]): Promise<void> {
  return new Promise((resolve) => wal.append(items, resolve))
}

export function rangeId(id: number): RangeId {
  return id as RangeId
}

export function entry(index: number, term: number, payload: string | Uint8Array = `entry ${index} of ${term}`): Entry {
  return {
    index: index as LogIndex,
    term: term as Term,
    timestamp: (2 ** 50 + term * 1e6 + index) as Version,
    kind: 'commands',
    payload: typeof payload === 'string' ? new Uint8Array(Buffer.from(payload, 'latin1')) : payload,
  }
}

export function entriesItem(range: number, entries: readonly Entry[]): WalItem {
  return { kind: 'entries', range: rangeId(range), entries }
}

export function hardState(term: number, vote: number | null, commit: number): HardState {
  return { term: term as Term, vote: vote as ReplicaId | null, commit: commit as LogIndex }
}

export function hardStateItem(range: number, state: HardState): WalItem {
  return { kind: 'hardState', range: rangeId(range), hardState: state }
}

export function tombstoneItem(range: number, lowest: number, vacated?: VacatedSpan): WalItem {
  return { kind: 'tombstone', range: rangeId(range), minReplicaId: lowest as ReplicaId, ...(vacated && { vacated }) }
}

export function repairItem(range: number, repaired: Entry): WalItem {
  return { kind: 'repair', range: rangeId(range), entry: repaired }
}

export function checkpoint(range: number, truncated: { index: number; term: number }, replica = 1): Checkpoint {
  const position = { index: truncated.index as LogIndex, term: truncated.term as Term }
  const start = '\u0000\u0000\u0000\u0001\u00ff\u0000é' as Key
  const descriptor = {
    range: rangeId(range),
    span: { start, end: null },
    generation: 7 as Generation,
    epoch: 2,
    replicas: [{ replica: 1 as ReplicaId, node: 1 as never, role: 'voter' as const }],
    nextReplica: 4 as ReplicaId,
  }
  const clock = (2 ** 52 + truncated.index) as Version
  const lineage = { range: rangeId(range), to: clock, before: null }
  return {
    replica: replica as ReplicaId,
    applied: position,
    bookkeeping: {
      descriptor,
      clock,
      expiryThreshold: 0 as Version,
      gcThreshold: 0 as Version,
      rangeVersion: 1,
      lineage,
      expiring: null,
      open: [],
      lastLogged: 0 as Version,
      splits: [position],
      digest: 2 ** 47 + 1,
    },
    storages: [{ span: { start, end: null }, storage: 3 as StorageId }],
    truncated: position,
  }
}

export function checkpointItem(range: number, truncated: { index: number; term: number }, replica = 1): WalItem {
  return { kind: 'checkpoint', range: rangeId(range), checkpoint: checkpoint(range, truncated, replica) }
}

export function nodeItem(node: {
  nextStorage?: number
  directoryToken?: string
  incarnationCounter?: number
  stateMarker?: number
}): WalItem {
  const { nextStorage = 1, directoryToken = 'disk', incarnationCounter = 1, stateMarker = 0 } = node
  return { kind: 'node', nextStorage: nextStorage as StorageId, directoryToken, incarnationCounter, stateMarker }
}

/** The result of `contentsOf` for an empty WAL. */
export const emptyContents: ReturnType<typeof contentsOf> = {
  node: { nextStorage: 1 as StorageId, directoryToken: '', incarnationCounter: 0, stateMarker: 0 },
  tombstones: [],
  ranges: [],
}

/** Everything that an opened WAL reports, as plain data for comparisons. */
export function contentsOf(wal: Wal) {
  const ranges = [...wal.recovered]
    .sort(([a], [b]) => a - b)
    .map(([range, recovered]) => rangeOf(wal, range, recovered))
  return { node: wal.node, tombstones: [...wal.tombstones], ranges }
}

function rangeOf(wal: Wal, range: RangeId, recovered: RecoveredRange) {
  const entries: { index: number; payload: string | null }[] = []
  const first = (recovered.checkpoint?.truncated.index ?? 0) + 1
  for (let index = first; index <= recovered.lastIndex && !recovered.hasLostData; index += 1) {
    if (recovered.corruptIndexes.includes(index as LogIndex)) {
      entries.push({ index, payload: null })
      continue
    }
    const [found] = readAll(wal, range, index, index)
    entries.push({ ...found!, payload: text(found!.payload) })
  }
  return { range, ...recovered, entries }
}

export function readAll(wal: Wal, range: number, from: number, to: number): readonly Entry[] {
  const bounds = { from: from as LogIndex, to: to as LogIndex, bytesMax: Number.MAX_SAFE_INTEGER }
  return wal.reader(rangeId(range)).entries(bounds)
}

export function text(payload: Uint8Array): string {
  return Buffer.from(payload).toString('latin1')
}
