import { type AcceptorState, INITIAL_ACCEPTOR_STATE } from '../../common/base/acceptor.js'
import { assert } from '../../common/base/assert.js'
import type { Descriptor, NodeInfo } from '../../common/base/descriptor.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId, ClusterId, Key, NodeId } from '../../common/base/ids.js'
import { decodeChecksummedJson, parseObject, encodeChecksummedJson } from './checksummed-json.js'
import type { Files } from './files.js'
import { WAL_DIRECTORY } from './wal/segments.js'

/** One start of the node. `counter` is 1 for the first; `batch` is the log batch that recorded it. */
export interface IncarnationRecord {
  readonly counter: number
  readonly id: IncarnationId
  readonly batch: number
}

/** The initial ranges and nodes of the cluster, or this node's part of them. */
export interface StoredBootstrapConfig {
  readonly nodes: readonly NodeInfo[]
  readonly ranges: readonly Descriptor[]
  /** For each data directory, identified by its token, the node that it became. */
  readonly tokens: readonly { readonly node: NodeId; readonly token: string }[]
}

/** The identity of this data directory, stored in node.json. */
export interface NodeIdentity {
  readonly format: 1
  /** null: the node belongs to no cluster yet. Once set, this never changes. */
  readonly cluster: ClusterId | null
  /** null as long as `cluster` is. */
  readonly node: NodeId | null
  /** All starts of the node, oldest first. Never shortened. */
  readonly incarnations: readonly IncarnationRecord[]
  /**
   * A unique mark for each time the node came back without its former replicas, oldest first. Never shortened. It tells
   * other nodes that the former replica ids will not be used again.
   */
  readonly rejoins: readonly IncarnationId[]
  /** A log was created under this identity, so an empty one means that the log was lost. */
  readonly hasWal: boolean
  readonly bootstrap: StoredBootstrapConfig | null
  /**
   * The peer address that the node had when it last ran. null: any address is accepted, as it has never run or was
   * moved on purpose.
   */
  readonly address: string | null
  /** For a copy of a cluster: the original cluster, and the name given to the copy. */
  readonly fork: { readonly from: ClusterId; readonly name: string } | null
  /** Its state as an acceptor while a cluster is being founded; initial once it belongs to one. */
  readonly acceptor: AcceptorState
  /** Random, created with the directory. Joining twice with the same token gives the same node id. */
  readonly token: string
}

const FILE = 'node.json'
const FORMAT = 1

/**
 * null: the directory has no node.json yet.
 *
 * Throws CorruptIdentityError if the file is damaged or has a newer format, or is missing although the node's log exists. It
 * is never reconstructed by guessing, because a node that has forgotten its identity could vote twice.
 */
export async function readIdentity(files: Files): Promise<NodeIdentity | null> {
  const bytes = await files.read(FILE)
  if (bytes === null) {
    if ((await files.list(WAL_DIRECTORY)).length > 0)
      throw refused(`it is missing, but ${WAL_DIRECTORY}/ holds a node's log`)
    return null
  }
  const json = parseObject(bytes)
  if (json instanceof Error) throw refused(json.message)
  if (typeof json.format === 'number' && json.format > FORMAT) {
    throw refused(`it is of format ${json.format}, this program supports up to ${FORMAT}`)
  }
  const contents = decodeChecksummedJson(bytes)
  if (contents === null) throw refused('its checksum does not fit its contents')
  // The checksum shows that a program wrote it like this, but one from before a change of format may have written other
  // members.
  const [members, expected] = [contents, newIdentity('')].map((each) => Object.keys(each).sort().join(', '))
  if (members !== expected) throw refused(`it has the members ${members}, expected ${expected}`)
  return withKeys(contents) as NodeIdentity
}

/** Atomic, and durable when it resolves. */
export async function writeIdentity(files: Files, identity: NodeIdentity): Promise<void> {
  assert((identity.cluster === null) === (identity.node === null), 'a node id without a cluster', identity.node)
  await files.replace(FILE, encodeChecksummedJson(toJson(identity)))
}

/** The first identity of a directory, which belongs to no cluster. */
export function newIdentity(token: string): NodeIdentity {
  const nothing = {
    incarnations: [],
    rejoins: [],
    hasWal: false,
    bootstrap: null,
    address: null,
    fork: null,
    acceptor: INITIAL_ACCEPTOR_STATE,
  }
  return { format: FORMAT, cluster: null, node: null, ...nothing, token }
}

/** The number of the next start. A start that was interrupted before it was recorded here had the same number. */
export function nextIncarnationCounter({ incarnations }: NodeIdentity): number {
  return (incarnations.at(-1)?.counter ?? 0) + 1
}

/**
 * Adds this start to the history. It must be durable, first in our log (own-log.ts) and then here, before the node
 * sends anything (decision 0009).
 */
export function withIncarnation(identity: NodeIdentity, boot: { readonly id: IncarnationId; readonly batch: number }): NodeIdentity {
  const counter = nextIncarnationCounter(identity)
  return { ...identity, incarnations: [...identity.incarnations, { counter, ...boot }], hasWal: true }
}

/**
 * The same node without any replicas. Those that it was created with are not recreated either, as their ids have voted;
 * the ranges replace them by new ones. The new token identifies an old log, if somebody restores one. Because of the
 * new mark the other nodes accept this one again, whatever boot and log they have seen of it.
 */
export function withRejoin(identity: NodeIdentity, { token, mark }: { token: string; mark: IncarnationId }): NodeIdentity {
  const bootstrap = identity.bootstrap === null ? null : { ...identity.bootstrap, ranges: [] }
  return { ...identity, bootstrap, hasWal: false, token, rejoins: [...identity.rejoins, mark] }
}

/**
 * Whether no other node could restore what this one loses: all ranges began only here, and it has never seen a node to
 * which they could have been copied.
 */
export function holdsOnlyCopy({ identity, hasPeers }: { identity: NodeIdentity; hasPeers: boolean }): boolean {
  const { bootstrap, node } = identity
  if (hasPeers) return false
  const ranges = bootstrap?.ranges ?? []
  return ranges.length > 0 && ranges.every(({ replicas }) => replicas.every((replica) => replica.node === node))
}

/** The history that is sent to other nodes. `batches`: for each boot, the log batch that recorded it. */
export function incarnationHistoryOf({ incarnations, rejoins }: NodeIdentity): {
  boots: readonly IncarnationId[]
  batches: readonly number[]
  rejoins: readonly IncarnationId[]
} {
  return { boots: incarnations.map(({ id }) => id), batches: incarnations.map(({ batch }) => batch), rejoins }
}

function toJson({ bootstrap, acceptor: { promised, accepted }, ...rest }: NodeIdentity): Record<string, unknown> {
  const acceptor = {
    promised,
    accepted: accepted === null ? null : { ...accepted, document: birthToJson(accepted.document) },
  }
  return { ...rest, bootstrap: bootstrap === null ? null : birthToJson(bootstrap), acceptor }
}

function birthToJson(birth: StoredBootstrapConfig) {
  return { ...birth, ranges: birth.ranges.map((range) => ({ ...range, span: spanToJson(range.span) })) }
}

function spanToJson({ start, end }: Descriptor['span']) {
  return { start: keyToJson(start), end: end === null ? null : keyToJson(end) }
}

function keyToJson(stored: Key): { $bytes: string } {
  return { $bytes: Buffer.from(stored, 'latin1').toString('base64') }
}

/** Restores the keys that `keyToJson` has converted. */
function withKeys(json: unknown): unknown {
  if (typeof json !== 'object' || json === null) return json
  if (Array.isArray(json)) return json.map(withKeys)
  if ('$bytes' in json) return Buffer.from(String(json.$bytes), 'base64').toString('latin1')
  return Object.fromEntries(Object.entries(json).map(([name, value]) => [name, withKeys(value)]))
}

function refused(reason: string): CorruptIdentityError {
  return new CorruptIdentityError(reason, 'DIRECTORY --node ID --join PEER')
}

/** node.json can't be read, so this node's identity is unknown. Code INVALID_ARGUMENT. */
export class CorruptIdentityError extends HoldfastError {
  override readonly name = 'CorruptIdentityError'
  readonly reason: string

  /** `who`: the known options, after --data, of the command that brings the node back. */
  constructor(reason: string, who: string) {
    super(
      'INVALID_ARGUMENT',
      `${FILE} in the data directory is damaged, missing or not readable by this program: ${reason}. ` +
        'It contains the identity of this node, so the node does not start without it: restore the file, or run ' +
        `\`holdfast node rejoin --data ${who}\` with the id of the node and the peer address of another one`,
    )
    this.reason = reason
  }
}
