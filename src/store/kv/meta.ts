import type { Descriptor, NodeInfo, Span } from '../../common/base/descriptor.js'
import type { Key, NodeId } from '../../common/base/ids.js'
import { KEYSPACES, storedKey } from '../../common/base/keyspace.js'
import type { NodeMembership, PlacementSettings } from '../../common/base/placement.js'

/**
 * The keys and value encoding of the meta range, the system range that describes the cluster. It stores:
 *
 * - range descriptors, by end key, so a key belongs to the first range that ends after it;
 * - nodes, by id;
 * - the cluster settings;
 * - the counters for range and node ids, and the ids given to joining nodes, by token.
 *
 * Values are ASCII-only JSON. Keys inside them are binary strings, whose other bytes are escaped.
 */
export const DESCRIPTOR_SPAN: Span = { start: metaKey('d'), end: metaKey('e') }
export const NODE_SPAN: Span = { start: metaKey('n'), end: metaKey('o') }
export const SETTINGS_KEY = metaKey('s')
export const SETTINGS_SPAN: Span = { start: SETTINGS_KEY, end: metaKey('t') }

export interface ClusterSettings
  extends Omit<PlacementSettings, 'leaderPreference' | 'snapshotBytesPerSecond' | 'mergeRanges'> {
  /** Absent means false. */
  readonly mergeRanges?: boolean | undefined
  /** Absent until an operator overrides the default. */
  readonly snapshotBytesPerSecond?: number | undefined
  /** Absent until an operator sets one. */
  readonly leaderPreference?: readonly string[] | undefined
  /** The membership status of each node id. Nodes that are not listed are 'active'. */
  readonly memberships: Readonly<Record<number, NodeMembership>>
  /** The locality that each node last reported to the allocator. */
  readonly localities?: Readonly<Record<number, readonly string[]>>
}

export type Counter = 'range' | 'node'

/** The key of a range's descriptor. An `end` of null sorts after every key. */
export function descriptorKey(end: Key | null): Key {
  return metaKey(end === null ? 'd\x01' : `d\0${end}`)
}

export function nodeKey(node: NodeId): Key {
  return metaKey(
    `n${String.fromCharCode((node >>> 24) & 0xff, (node >>> 16) & 0xff, (node >>> 8) & 0xff, node & 0xff)}`,
  )
}

export function counterKey(counter: Counter): Key {
  return metaKey(`c${counter}`)
}

export function isCounterKey(key: Key): boolean {
  return key === counterKey('range') || key === counterKey('node')
}

/** The key that records the id allocated for a joining node's token, so that a retry gets the same id. */
export function tokenKey(counter: Counter, token: string): Key {
  return metaKey(`t${counter}\0${asciiJson(token)}`)
}

export function encodeMeta(value: Descriptor | NodeInfo | number): Uint8Array {
  return bytesOf(asciiJson(value))
}

/** Settings are encoded once, by the proposer, so they need no canonical field order. */
export function encodeSettings(settings: ClusterSettings): Uint8Array {
  return bytesOf(escapeNonAscii(JSON.stringify(settings)))
}

export function decodeSettings(value: Uint8Array): ClusterSettings {
  return decode(value) as ClusterSettings
}

function bytesOf(ascii: string): Uint8Array {
  const bytes = new Uint8Array(ascii.length)
  for (let index = 0; index < ascii.length; index += 1) bytes[index] = ascii.charCodeAt(index)
  return bytes
}

export function decodeDescriptor(value: Uint8Array): Descriptor {
  return decode(value) as Descriptor
}

export function decodeNode(value: Uint8Array): NodeInfo {
  return decode(value) as NodeInfo
}

/** A counter's next id, or the id allocated for a token. */
export function decodeId(value: Uint8Array): number {
  return decode(value) as number
}

function metaKey(bytes: string): Key {
  return storedKey(KEYSPACES.meta, bytes)
}

/**
 * Fields are listed explicitly, so that equal values have equal bytes on all replicas, whatever the order in which
 * their objects were built.
 */
function asciiJson(value: Descriptor | NodeInfo | number | string): string {
  return escapeNonAscii(JSON.stringify(typeof value === 'object' ? withCanonicalOrder(value) : value))
}

function escapeNonAscii(json: string): string {
  return json.replace(/[^\x20-\x7e]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

function withCanonicalOrder(value: Descriptor | NodeInfo): Descriptor | NodeInfo {
  if ('peerAddress' in value) {
    const { node, clientAddress, peerAddress, pid } = value
    return { node, clientAddress, peerAddress, pid }
  }
  const { range, span, generation, epoch, nextReplica } = value
  const replicas = value.replicas.map(({ replica, node, role }) => ({ replica, node, role }))
  const lastMerge = value.lastMerge && { range: value.lastMerge.range, generation: value.lastMerge.generation }
  return { range, span: { start: span.start, end: span.end }, generation, epoch, replicas, nextReplica, lastMerge }
}

function decode(value: Uint8Array): unknown {
  let ascii = ''
  for (let index = 0; index < value.length; index += 1) ascii += String.fromCharCode(value[index]!)
  return JSON.parse(ascii)
}
