/**
 * Branded identifiers: numbers and strings that must never be mixed up. They exist at compile time only; a cast with
 * `as`, where a value has been validated, is the only way to create one.
 */
declare const brand: unique symbol
export type Brand<T, Name extends string> = T & { readonly [brand]: Name }

/** A server process with one data directory; assigned by the cluster, from 1. */
export type NodeId = Brand<number, 'NodeId'>
/** A range: a key span and its Raft group; 1 is the meta range. */
export type RangeId = Brand<number, 'RangeId'>
/** One replica of a range; unique within its range, never reused. */
export type ReplicaId = Brand<number, 'ReplicaId'>
/** Identifies one run of a node's process: a random safe integer, generated at every start. */
export type IncarnationId = Brand<number, 'IncarnationId'>
/** 32 random hex digits, generated when a cluster is initialized. */
export type ClusterId = Brand<string, 'ClusterId'>
/** A client session: 22 characters of base64url (128 random bits). */
export type SessionId = Brand<string, 'SessionId'>
/** Raft term, from 1; 0 before the first election. */
export type Term = Brand<number, 'Term'>
/** Raft log index, from 1; 0 is the place before the first entry. */
export type LogIndex = Brand<number, 'LogIndex'>
/** Hybrid timestamp in 53 bits: milliseconds * 2048 + counter. See version.ts. */
export type Version = Brand<number, 'Version'>
/** Counts the changes of a range's span (split, merge). */
export type Generation = Brand<number, 'Generation'>
/**
 * The prefix under which a replica's records are kept in the node's LevelDB. A full snapshot is received under a new
 * id, so that it does not disturb the current state. A node never reuses an id.
 */
export type StorageId = Brand<number, 'StorageId'>

/**
 * A stored key: four bytes of keyspace id (big endian), then the key's bytes, as a binary string (one character
 * per byte, each at most U+00FF). `<` on these strings is byte order, and they serve as Map keys as they are.
 *
 * A `Uint8Array` allows neither, and a view of a network frame would keep the whole frame in memory. So keys are
 * converted at the boundaries: the SDK's API, the network and the disk.
 */
export type Key = Brand<string, 'Key'>

export const META_RANGE = 1 as RangeId
export const NO_INDEX = 0 as LogIndex
export const NO_TERM = 0 as Term
export const NO_VERSION = 0 as Version
