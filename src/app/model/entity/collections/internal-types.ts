/** What commits, snapshots and transitions hold of collections. It imports nothing of entities, so that they can import it. */
import type { TupleElement } from '../../../../common/base/tuple.js'

/** All that an entity's log knows of one collection or queue. */
export type Position = readonly [
  generation: number,
  /** The last number that `append` has given out. */
  lastSeq: number,
  /** The revision of the last write. */
  changedAt: number,
  /** For a queue, the entries up to this number are deleted. */
  sweptSeq: number,
  /** No row of this generation has been larger. So the owner knows what a read can bring, before it reads. */
  rowBytesMax: number,
]

/** By the name of the collection or queue. A name may be `constructor`, so look it up only in a machine's positions. */
export type Positions = Readonly<Record<string, Position>>

/** An encoded row. Null means that there is no such row. */
export type RowValue = Uint8Array | null

/** A row of one entity, whatever the generation. */
export interface Address {
  readonly name: string
  /** The elements of the row's key. */
  readonly values: readonly TupleElement[]
  /** The two others, encoded as a key for maps. */
  readonly local: string
}

export interface CollectionWrite {
  readonly address: Address
  readonly value: RowValue
  /** Null unless the row has to be queued for its expiry. */
  readonly ttlMs: number | null
}

/** The writes of one transition. See `TransitionRows`. */
export interface RowChanges {
  /** By `Address.local`. */
  readonly writes: Map<string, CollectionWrite>
  /** The new positions of the collections that were written. */
  readonly positions: Positions
  lastSeqOf(name: string): number
  write(address: Address, value: RowValue, ttlMs?: number | null): void
  setLastSeq(name: string, lastSeq: number): void
  setSweptSeq(queue: string, sweptSeq: number): void
}

/** The rows that a handler may get. The load has all of them. */
export interface ReadyRows {
  readonly addresses: ReadonlyMap<string, Address>
  readonly load: { readonly values: ReadonlyMap<string, RowValue | undefined> }
}

/** What a handler of a type with collections is run with. */
export interface RowInput {
  readonly args: readonly unknown[]
  /** Undefined if the handler has no function in `reads`. */
  readonly rows?: ReadyRows
}
