import type { Snapshot } from '../../../client/transactions/types.js'
import { encodeTuple } from '../../../common/base/tuple.js'
import {
  collectionOfQueue,
  type DroppedRows,
  generationSpan,
  isQueue,
  type Position,
  type Positions,
  parseRowKey,
  type QueueEntry,
  rowsKey,
} from '../../model/entity/collections/rows.js'
import type { PendingWork } from '../../model/entity/pending/pending-work.js'
import { type EntityKey, elementsInIndex, type RowKey } from '../../model/entity/rows.js'

interface CollectionCheckDeps {
  readonly view: Snapshot
  readonly type: { readonly app: string; readonly type: string }
  report(id: string, problem: string): void
}

interface EntityWithRows {
  readonly key: EntityKey
  readonly positions: Positions
  /** By collection its generation, and by queue its next deadline, as readers find them. */
  readonly published: ReadonlyMap<string, number>
}

/** The rows of one generation of a collection, or the entries of a queue. */
interface Generation {
  readonly name: string
  readonly id: string
  readonly generation: number
}

/**
 * Verifies the collections of one entity type, as a part of `checkApp`. It first gets the rows of the shards, and
 * compares what readers find there with each log. `finish` then reads the rows themselves.
 */
export class CollectionCheck {
  readonly #deps: CollectionCheckDeps
  /** Until the entity's log has been seen. */
  readonly #published = new Map<string, Map<string, number>>()
  readonly #entities = new Map<string, EntityWithRows>()
  readonly #drops = new Map<string, Positions[]>()

  constructor(deps: CollectionCheckDeps) {
    this.#deps = deps
  }

  addGenerationRow(key: RowKey, value: number): void {
    const [id, name, queue] = elementsInIndex<[string, string, string?]>(key)
    this.#published.getOrInsertComputed(id, () => new Map()).set(queue ?? name, value)
  }

  addMarker(id: string, { positions }: DroppedRows): void {
    this.#drops.getOrInsert(id, []).push(positions)
  }

  addEntity(key: EntityKey, positions: Positions, pending: PendingWork | null): void {
    const { id } = key
    const report = (problem: string) => this.#deps.report(id, problem)
    const published = this.#published.get(id) ?? new Map<string, number>()
    this.#published.delete(id)
    for (const name of published.keys())
      if (positions[name] === undefined) report(`readers find rows of ${name}, of which its log knows nothing`)
    for (const [name, [generation, lastSeq, , sweptSeq]] of Object.entries(positions)) {
      if (isQueue(name)) {
        if (sweptSeq === lastSeq) continue
        const rows = `the expiring rows of ${collectionOfQueue(name)}`
        if (!published.has(name)) report(`readers do not know the next deadline of ${rows}`)
        if (pending !== null && !pending.timers.has(name)) report(`no timer sweeps ${rows}`)
      } else if (published.get(name) !== generation)
        report(`readers do not find the generation ${generation} of ${name}`)
    }
    if (Object.keys(positions).length > 0) this.#entities.set(id, { key, positions, published })
  }

  /** Call it after all shards. */
  async finish(): Promise<void> {
    const { view, type, report } = this.#deps
    for (const id of this.#published.keys()) report(id, 'it has rows, but no log')
    // The keys of one generation are adjacent, and each generation is reported once.
    let current: (Generation & { queued?: ReadonlySet<string>; isDone: boolean }) | undefined
    // Names are strings, which sort before a nested tuple.
    for await (const { key, value } of view.scan<{ $expiresAt?: number }>({
      start: rowsKey(type),
      end: rowsKey(type, []),
    })) {
      const { name, id, generation, values } = parseRowKey(key)
      if (current?.name !== name || current.id !== id || current.generation !== generation)
        current = { name, id, generation, isDone: !this.#checkGeneration({ name, id, generation }) }
      if (current.isDone || value.$expiresAt === undefined) continue
      current.queued ??= await this.#readQueues(this.#entities.get(id)!, name)
      if (current.queued.has(encodeTuple([value.$expiresAt, ...values]))) continue
      report(id, `a row of ${name} has no entry in a queue, and will never expire`)
      current.isDone = true
    }
  }

  /** Returns whether these are present rows of a collection. */
  #checkGeneration({ name, id, generation }: Generation): boolean {
    const isOf = (position: Position | undefined) => position?.[0] === generation
    const entity = this.#entities.get(id)
    const isPresent = isOf(entity?.positions[name]) && (isQueue(name) || entity!.published.get(name) === generation)
    if (!isPresent && !this.#drops.get(id)?.some((positions) => isOf(positions[name])))
      this.#deps.report(id, `rows of ${name} belong to no generation that is in use or will be purged`)
    return isPresent && !isQueue(name)
  }

  /** Returns the deadlines and keys that the sweeps of a collection will find. */
  async #readQueues({ key, positions, published }: EntityWithRows, name: string): Promise<Set<string>> {
    const queued = new Set<string>()
    for (const [queue, [generation, lastSeq, , sweptSeq]] of Object.entries(positions)) {
      if (!isQueue(queue) || collectionOfQueue(queue) !== name) continue
      let firstDueMs = Number.POSITIVE_INFINITY
      for await (const entry of this.#deps.view.scan<QueueEntry>(generationSpan(key, queue, generation))) {
        const [seq] = parseRowKey(entry.key).values as [number]
        const [dueMs, keys] = entry.value
        if (seq <= sweptSeq || seq > lastSeq) continue
        firstDueMs = Math.min(firstDueMs, dueMs)
        for (const values of keys) queued.add(encodeTuple([dueMs, ...values]))
      }
      if (firstDueMs < (published.get(queue) ?? 0))
        this.#deps.report(key.id, `readers are told too late a next deadline for the rows of ${name}`)
    }
    return queued
  }
}
