import { type AcceptorState, INITIAL_ACCEPTOR_STATE } from '../../common/base/acceptor.js'
import { assert } from '../../common/base/assert.js'
import type { Descriptor, NodeInfo } from '../../common/base/descriptor.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { ClusterId, IncarnationId, Key, NodeId } from '../../common/base/ids.js'
import { decodeChecksummedJson, encodeChecksummedJson, parseObject } from './checksummed-json.js'
import type { Files } from './files.js'
import { WAL_DIRECTORY } from './wal/segments.js'

// node.json says which cluster and node a data directory belongs to. It also lists every start of the node (its
// "incarnations"), which lets the node and its peers detect a directory that was restored from an old copy.

/** One start of the node's process. `counter` begins at 1, and `batch` is the WAL batch that recorded the start. */
export interface IncarnationRecord {
  readonly counter: number
  readonly id: IncarnationId
  readonly batch: number
}

/** The initial nodes and ranges of the cluster, or the part of them that concerns this node. */
export interface StoredBootstrapConfig {
  /** Unknown to a node that joined later. */
  readonly replicationFactor?: number
  readonly rangeVersion?: number | undefined
  readonly nodes: readonly NodeInfo[]
  readonly ranges: readonly Descriptor[]
  /** Maps the token of each data directory to the node id that it was assigned. */
  readonly tokens: readonly { readonly node: NodeId; readonly token: string }[]
}

/** The identity of this data directory, stored in node.json. */
export interface NodeIdentity {
  readonly format: typeof DIRECTORY_FORMAT
  /** Null until the node belongs to a cluster. Once set, it never changes. */
  readonly cluster: ClusterId | null
  /** Null exactly when `cluster` is null. */
  readonly node: NodeId | null
  /** Every start of the node, oldest first. The list is never truncated. */
  readonly incarnations: readonly IncarnationRecord[]
  /**
   * One timestamped id (see rejoin-mark.ts) for each time the node discarded its replicas and rejoined, oldest first. A
   * new mark tells peers that the former replica ids will not be reused. The list is never truncated.
   */
  readonly rejoins: readonly IncarnationId[]
  /** Whether a WAL was created under this identity. If so, an empty WAL means that it was lost. */
  readonly hasWal: boolean
  readonly bootstrap: StoredBootstrapConfig | null
  /**
   * The peer address that the node last ran with. Null allows any address: the node has never run, or was moved on
   * purpose.
   */
  readonly address: string | null
  /** For a copy of a cluster: the original cluster, and the name given to the copy. */
  readonly fork: { readonly from: ClusterId; readonly name: string } | null
  /** The node's Paxos acceptor state during cluster bootstrap. It is reset once the node belongs to a cluster. */
  readonly acceptor: AcceptorState
  /** A random id of the data directory. Joining twice with the same token yields the same node id. */
  readonly token: string
}

export const IDENTITY_FILE = 'node.json'

/**
 * The version of everything stored in a data directory (docs/internals/decisions/0001-disk-layout.md). It is written to
 * both FORMAT and node.json. A directory with any other version is rejected.
 */
export const DIRECTORY_FORMAT = 4

/**
 * Reads node.json. Resolves to null for a new directory.
 *
 * @throws CorruptIdentityError if the file is corrupt, has another format, or is missing although a WAL exists. The
 * identity is never guessed, because a node that has forgotten it could vote twice.
 */
export async function readIdentity(files: Files): Promise<NodeIdentity | null> {
  const bytes = await files.read(IDENTITY_FILE)
  if (bytes === null) {
    if ((await files.list(WAL_DIRECTORY)).length > 0)
      throw corruptIdentity(`it is missing, but ${WAL_DIRECTORY}/ is not empty`)
    return null
  }
  const json = parseObject(bytes)
  if (json instanceof Error) throw corruptIdentity(json.message)
  if (typeof json.format === 'number' && json.format !== DIRECTORY_FORMAT) {
    throw corruptIdentity(
      `it has format ${json.format}, but this version of Holdfast reads only format ${DIRECTORY_FORMAT}`,
    )
  }
  const contents = decodeChecksummedJson(bytes)
  if (contents === null) throw corruptIdentity('its checksum does not match its contents')
  // Catches a build that changed the fields without raising DIRECTORY_FORMAT.
  const [members, expected] = [contents, newIdentity('')].map((each) => Object.keys(each).sort().join(', '))
  if (members !== expected) throw corruptIdentity(`it has the members ${members}, expected ${expected}`)
  return reviveKeys(contents) as NodeIdentity
}

/** Replaces node.json atomically and durably. */
export async function writeIdentity(files: Files, identity: NodeIdentity): Promise<void> {
  assert(
    (identity.cluster === null) === (identity.node === null),
    'node id and cluster id must be set together',
    identity.node,
  )
  await files.replace(IDENTITY_FILE, encodeChecksummedJson(toJson(identity)))
}

/** The identity of a new data directory, which belongs to no cluster yet. */
export function newIdentity(token: string): NodeIdentity {
  const defaults = {
    incarnations: [],
    rejoins: [],
    hasWal: false,
    bootstrap: null,
    address: null,
    fork: null,
    acceptor: INITIAL_ACCEPTOR_STATE,
  }
  return { format: DIRECTORY_FORMAT, cluster: null, node: null, ...defaults, token }
}

/** The counter for the next start. If a start crashes before updating node.json, the next one reuses its counter. */
export function nextIncarnationCounter({ incarnations }: NodeIdentity): number {
  return (incarnations.at(-1)?.counter ?? 0) + 1
}

/**
 * Appends an incarnation to the history. It must be durable, first in the WAL (member-wal.ts) and then in node.json,
 * before the node sends anything (decision 0009).
 */
export function withIncarnation(
  identity: NodeIdentity,
  incarnation: { readonly id: IncarnationId; readonly batch: number },
): NodeIdentity {
  const counter = nextIncarnationCounter(identity)
  return { ...identity, incarnations: [...identity.incarnations, { counter, ...incarnation }], hasWal: true }
}

/**
 * Returns the identity of the same node after it has discarded all replicas. Three things change:
 *
 * - The bootstrap ranges are cleared. Recreating their replicas would reuse ids that may already have voted.
 * - The token is replaced, so the old WAL no longer matches if someone puts it back.
 * - A rejoin mark is added, so peers accept the node although its WAL is behind the position that they last saw.
 */
export function withRejoin(
  identity: NodeIdentity,
  { token, mark }: { token: string; mark: IncarnationId },
): NodeIdentity {
  const bootstrap = identity.bootstrap === null ? null : { ...identity.bootstrap, ranges: [] }
  return { ...identity, bootstrap, hasWal: false, token, rejoins: [...identity.rejoins, mark] }
}

/**
 * Whether this node holds the only copy of its data: every range was bootstrapped here alone, and no other node has
 * ever connected.
 */
export function holdsOnlyCopy({ identity, hasPeers }: { identity: NodeIdentity; hasPeers: boolean }): boolean {
  const { bootstrap, node } = identity
  if (hasPeers) return false
  const ranges = bootstrap?.ranges ?? []
  return ranges.length > 0 && ranges.every(({ replicas }) => replicas.every((replica) => replica.node === node))
}

/** The history sent in the peer handshake. `batches` holds, for each incarnation, the WAL batch that recorded it. */
export function incarnationHistoryOf({ incarnations, rejoins }: NodeIdentity): {
  incarnations: readonly IncarnationId[]
  batches: readonly number[]
  rejoins: readonly IncarnationId[]
} {
  return { incarnations: incarnations.map(({ id }) => id), batches: incarnations.map(({ batch }) => batch), rejoins }
}

function toJson({ bootstrap, acceptor: { promised, accepted }, ...rest }: NodeIdentity): Record<string, unknown> {
  const acceptor = {
    promised,
    accepted: accepted === null ? null : { ...accepted, document: bootstrapToJson(accepted.document) },
  }
  return { ...rest, bootstrap: bootstrap === null ? null : bootstrapToJson(bootstrap), acceptor }
}

function bootstrapToJson(bootstrap: StoredBootstrapConfig) {
  return { ...bootstrap, ranges: bootstrap.ranges.map((range) => ({ ...range, span: spanToJson(range.span) })) }
}

function spanToJson({ start, end }: Descriptor['span']) {
  return { start: keyToJson(start), end: end === null ? null : keyToJson(end) }
}

function keyToJson(stored: Key): { $bytes: string } {
  return { $bytes: Buffer.from(stored, 'latin1').toString('base64') }
}

/** Restores the keys that `keyToJson` has converted. */
function reviveKeys(json: unknown): unknown {
  if (typeof json !== 'object' || json === null) return json
  if (Array.isArray(json)) return json.map(reviveKeys)
  if ('$bytes' in json) return Buffer.from(String(json.$bytes), 'base64').toString('latin1')
  return Object.fromEntries(Object.entries(json).map(([name, value]) => [name, reviveKeys(value)]))
}

function corruptIdentity(reason: string): CorruptIdentityError {
  return new CorruptIdentityError(reason, 'DIRECTORY --node ID --join PEER')
}

/** node.json cannot be read, so the node's identity is unknown. The code is FAILED_PRECONDITION. */
export class CorruptIdentityError extends HoldfastError {
  override readonly name = 'CorruptIdentityError'
  readonly reason: string

  /** `rejoinArguments` is what follows --data-dir in the suggested `holdfast node rejoin` command. */
  constructor(reason: string, rejoinArguments: string) {
    super(
      'FAILED_PRECONDITION',
      `${IDENTITY_FILE} in the data directory is corrupt, missing or unsupported: ${reason}. ` +
        'It contains the identity of this node, so the node does not start without it: restore the file, or run ' +
        `\`holdfast node rejoin --data-dir ${rejoinArguments}\` with the id of the node and the peer address of another one`,
    )
    this.reason = reason
  }
}
