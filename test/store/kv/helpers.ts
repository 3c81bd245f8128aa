import type { Descriptor, ReplicaDescriptor, Span } from '../../../src/common/base/descriptor.js'
import type {
  Generation,
  Key,
  LogIndex,
  NodeId,
  RangeId,
  ReplicaId,
  SessionId,
  Term,
  Version,
} from '../../../src/common/base/ids.js'
import { META_RANGE } from '../../../src/common/base/ids.js'
import { KEYSPACES, META_SPAN, storedKey } from '../../../src/common/base/keyspace.js'
import { limits } from '../../../src/common/base/limits.js'
import type { Condition } from '../../../src/common/protocol/conditions.js'
import type { RequestOrigin } from '../../../src/common/protocol/origin.js'
import type { WriteOrder } from '../../../src/common/protocol/write.js'
import type { Write } from '../../../src/common/protocol/writes.js'
import type { SessionTable } from '../../../src/store/kv/sessions.js'
import type { AppliedEntry } from '../../../src/store/kv/state-machine.js'
import { type CommittedEntry, RangeStateMachine, type StateMachinePorts } from '../../../src/store/kv/state-machine.js'
import type { ChangeLogRecord, Command, RangeMetadata, StoredValue, WriteCommand } from '../../../src/store/kv/types.js'

export const RANGE = 2 as RangeId
export const v = (version: number) => version as Version
export const k = (text: string) => storedKey(KEYSPACES.raw, text)
export const bytes = (text: string) => Uint8Array.from(Buffer.from(text))
export const put = (key: string, value: string): Write => ({
  kind: 'put',
  key: k(key),
  codec: 'utf8',
  value: bytes(value),
})
export const del = (key: string): Write => ({ kind: 'delete', key: k(key) })

export const REPLICAS: readonly ReplicaDescriptor[] = [
  { replica: 4 as ReplicaId, node: 1 as NodeId, role: 'voter' },
  { replica: 2 as ReplicaId, node: 3 as NodeId, role: 'voter' },
  { replica: 9 as ReplicaId, node: 2 as NodeId, role: 'learner' },
]

export function descriptor(overrides: Partial<Descriptor> = {}): Descriptor {
  return {
    range: RANGE,
    span: { start: k(''), end: null },
    generation: 1 as Generation,
    epoch: 3,
    replicas: REPLICAS,
    nextReplica: 10 as ReplicaId,
    ...overrides,
  }
}

export function bookkeeping(overrides: Partial<RangeMetadata> = {}): RangeMetadata {
  return {
    descriptor: descriptor(),
    clock: v(0),
    expiryThreshold: v(0),
    gcThreshold: v(0),
    rangeVersion: 1,
    lineage: null,
    expiring: null,
    open: [],
    lastLogged: 0 as Version,
    splits: [],
    digest: 0,
    ...overrides,
  }
}

export const span = (start: string, end: string | null): Span => ({
  start: k(start),
  end: end === null ? null : k(end),
})

export function origin(session: string, sequence: number, overrides: Partial<RequestOrigin> = {}): RequestOrigin {
  return { session: session as SessionId, sequence, firstSent: v(0), lowestPending: 1, ...overrides }
}

export function writeAt(
  version: number,
  writes: readonly Write[],
  overrides: {
    conditions?: readonly Condition[]
    origin?: RequestOrigin
    order?: Partial<WriteOrder>
    generation?: number
    returnCurrent?: boolean
  } = {},
): WriteCommand {
  return {
    kind: 'write',
    version: v(version),
    origin: overrides.origin ?? null,
    order: overrides.order === undefined ? undefined : { after: [], abandoned: [], ...overrides.order },
    generation: (overrides.generation ?? 1) as Generation,
    conditions: overrides.conditions ?? [],
    writes,
    returnCurrent: overrides.returnCurrent ?? false,
  }
}

/** A simple hash that depends on every byte of a record. */
export function digestOf(record: { key: string; version: number; codec: string; value: Uint8Array | null }): number {
  let digest = record.value === null ? 7 : 11
  for (const part of [record.key, String(record.version), record.codec, String(record.value)]) {
    for (let at = 0; at < part.length; at += 1) digest = (digest * 31 + part.charCodeAt(at)) % 2 ** 32
  }
  return digest
}

export const PORTS: StateMachinePorts = { recordDigest: digestOf, rangeVersion: 2, limits }

/** A state machine with maps instead of a store. Only reads records that the machine has requested, like the real store. */
export class Harness {
  readonly machine: RangeStateMachine
  readonly latest: Map<Key, StoredValue>
  readonly changeLog: ChangeLogRecord[] = []
  /** Keys whose values are lost. */
  readonly lost = new Set<Key>()
  #index = 0

  constructor(start: RangeMetadata = bookkeeping(), latest = new Map<Key, StoredValue>(), sessions?: SessionTable) {
    this.machine = new RangeStateMachine(start.descriptor.range, start, PORTS, sessions)
    this.latest = latest
  }

  static meta(): Harness {
    return new Harness(bookkeeping({ descriptor: descriptor({ range: META_RANGE, span: META_SPAN }) }))
  }

  apply(...commands: readonly Command[]): AppliedEntry {
    return this.applyAt(commands.at(-1)?.version ?? this.machine.bookkeeping.clock + 1, commands)
  }

  applyAt(timestamp: number, commands: readonly Command[]): AppliedEntry {
    this.#index += 1
    const place = { index: this.#index as LogIndex, term: 1 as Term }
    const entry: CommittedEntry = { ...place, timestamp: v(timestamp), commands }
    const needed = new Set(this.machine.keysToRead(commands))
    const { span: own } = this.machine.bookkeeping.descriptor
    const applied = this.machine.apply(entry, {
      lost: this.lost,
      latest: (key) => {
        if (this.lost.has(key)) throw new Error(`read a lost key: ${JSON.stringify(key)}`)
        if (!needed.has(key)) throw new Error(`read a key that keysToRead did not return: ${JSON.stringify(key)}`)
        if (key < own.start || (own.end !== null && key >= own.end)) throw new Error('read a key outside of the range')
        return this.latest.get(key) ?? null
      },
    })
    for (const record of applied.records) {
      this.latest.set(record.key, record)
      this.lost.delete(record.key)
    }
    if (applied.changeLog !== null) this.changeLog.push(applied.changeLog)
    return applied
  }
}
