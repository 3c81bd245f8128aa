import { CORRUPTION_MODES, type CorruptionMode, largestOfKind, type NodeFile } from '../faults/bit-rot.js'

/**
 * CORRUPTION.json exists only between finding corruption at startup and invalidating the affected data, so only a
 * killed node leaves it behind.
 */
export const CORRUPTION_RECORD = 'corruption record'

export type StopSignal = 'SIGTERM' | 'SIGKILL'

/** A test case: stop a node with `signal`, then corrupt one of its files. */
export interface BitRotCase {
  readonly kind: string
  readonly mode: CorruptionMode
  readonly signal: StopSignal
}

/** A single flipped bit in these files is corrected without loss, so they also get a zeroed sector. */
const CORRECTABLE_KINDS = ['state table', 'state log']

/**
 * Returns every combination of file kind, corruption mode and signal, given the files that each signal leaves behind.
 */
export function casesOf(filesAfter: Readonly<Record<StopSignal, readonly NodeFile[]>>): BitRotCase[] {
  const signalsByKind = new Map<string, StopSignal[]>([[CORRUPTION_RECORD, ['SIGKILL']]])
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    for (const { kind } of largestOfKind(filesAfter[signal])) {
      if (kind === CORRUPTION_RECORD) continue
      signalsByKind.set(kind, [...(signalsByKind.get(kind) ?? []), signal])
    }
  }
  return [...signalsByKind].flatMap(([kind, signals]) =>
    [...CORRUPTION_MODES, ...(CORRECTABLE_KINDS.includes(kind) ? (['sector'] as const) : [])].flatMap((mode) =>
      signals.map((signal): BitRotCase => ({ kind, mode, signal })),
    ),
  )
}

/**
 * The corruption of one node in a round. 'value' flips a bit inside a stored value, in a different range on each node.
 */
export interface RoundCorruption {
  readonly kind: string
  readonly mode: CorruptionMode | 'value'
}

/**
 * Each round corrupts all three nodes at the same time. Two replicas of every range stay intact: if one node loses
 * everything because of its corrupt file, the others lose nothing.
 */
export const ROUNDS: readonly (readonly [RoundCorruption, RoundCorruption, RoundCorruption])[] = [
  [
    { kind: 'state table', mode: 'value' },
    { kind: 'state log', mode: 'value' },
    { kind: 'WAL segment', mode: 'value' },
  ],
  [
    { kind: 'node.json', mode: 'middle' },
    { kind: 'peers.json', mode: 'middle' },
    { kind: 'shutdown marker', mode: 'head' },
  ],
  [
    { kind: 'state MANIFEST', mode: 'middle' },
    { kind: 'LevelDB info log', mode: 'middle' },
    { kind: 'peers.json', mode: 'truncate' },
  ],
  [
    { kind: 'WAL segment', mode: 'truncate' },
    { kind: 'peers.json', mode: 'tail' },
    { kind: 'LevelDB info log', mode: 'truncate' },
  ],
  [
    { kind: 'FORMAT', mode: 'truncate' },
    { kind: 'LOCK', mode: 'head' },
    { kind: 'peers.json', mode: 'head' },
  ],
  [
    { kind: 'state CURRENT', mode: 'tail' },
    { kind: 'shutdown marker', mode: 'truncate' },
    { kind: 'LOCK', mode: 'truncate' },
  ],
]
