import type { ReplicaDescriptor, Span } from '../../../src/common/base/descriptor.js'
import type { Key, ReplicaId, Version } from '../../../src/common/base/ids.js'
import type { Codec } from '../../../src/common/protocol/codecs.js'
import type { Condition } from '../../../src/common/protocol/conditions.js'
import type { RequestOrigin } from '../../../src/common/protocol/origin.js'
import type { Command, Outcome, SplitCommand, WriteCommand } from '../../../src/store/kv/types.js'

interface Value {
  readonly version: Version
  readonly value: Uint8Array
  readonly codec: Codec
}

const NOTHING = { version: 0 as Version, codec: 'bytes' as const, value: null }

/**
 * A reference model of a range: one Map of values shared by all ranges, and a list of all executed requests. It has no
 * MVCC records or change log.
 */
export class ModelRange {
  readonly id: number
  span: Span
  generation: number
  threshold = 0
  gcThreshold = 0
  epoch: number
  replicas: readonly ReplicaDescriptor[]
  readonly #values: Map<Key, Value>
  readonly #done: { readonly origin: RequestOrigin; readonly outcome: Outcome & { readonly version: number } }[]

  constructor(overrides: {
    id: number
    span: Span
    generation: number
    values: Map<Key, Value>
    epoch: number
    replicas: readonly ReplicaDescriptor[]
    from?: ModelRange
  }) {
    this.id = overrides.id
    this.span = overrides.span
    this.generation = overrides.generation
    this.#values = overrides.values
    this.#done = overrides.from === undefined ? [] : [...overrides.from.#done]
    this.threshold = overrides.from?.threshold ?? 0
    this.gcThreshold = overrides.from?.gcThreshold ?? 0
    this.epoch = overrides.epoch
    this.replicas = overrides.replicas
  }

  execute(command: Command, endsEntry: boolean, isAlone: boolean): { outcome: Outcome; child: ModelRange | null } {
    const origin = command.kind === 'write' || command.kind === 'split' ? command.origin : null
    const answer = origin === null ? null : this.#answer(origin, command)
    if (answer !== null) return { outcome: answer, child: null }
    const order = (command.kind === 'write' && origin !== null && command.order) || { after: [], abandoned: [] }
    const isExecuted = (sequence: number) =>
      ![null, 'sessionExpired', 'overtaken'].includes(this.#retryOutcomeKind({ ...origin!, sequence }, command))
    if (!order.after.every(isExecuted)) return { outcome: { kind: 'outOfOrder' }, child: null }
    const { outcome, child } = this.#run(command, endsEntry, isAlone)
    if ('version' in outcome) {
      const { version } = command
      const overtaken = order.abandoned.filter(
        (each) => this.#retryOutcomeKind({ ...origin!, sequence: each }, command) === null,
      )
      for (const sequence of new Set(overtaken)) {
        if (sequence === origin!.sequence) continue
        this.#done.push({ origin: { ...origin!, sequence }, outcome: { kind: 'overtaken', version } })
      }
    }
    if (origin !== null && 'version' in outcome) this.#done.push({ origin, outcome: withoutValues(outcome) })
    // The child remembers the split too.
    return { outcome, child: child === null ? null : child() }
  }

  /** Kind of the answer that a repeated request would get now; null: it would be executed. */
  #retryOutcomeKind(origin: RequestOrigin, command: Command): Outcome['kind'] | null {
    return this.#answer(origin, command)?.kind ?? null
  }

  #answer(origin: RequestOrigin, { version }: Command): Outcome | null {
    const kept = this.#done.filter(
      (each) => each.origin.session === origin.session && each.outcome.version >= this.threshold,
    )
    const lowest = Math.max(0, ...kept.map((each) => each.origin.lowestPending))
    const first = kept.find((each) => each.origin.sequence === origin.sequence)
    if (first !== undefined && origin.sequence >= lowest) return first.outcome
    const isOld = origin.sequence < lowest || origin.firstSent < this.threshold
    return isOld ? { kind: 'sessionExpired', version } : null
  }

  #run(command: Command, endsEntry: boolean, isAlone: boolean): { outcome: Outcome; child: (() => ModelRange) | null } {
    const { version } = command
    if (command.kind === 'expiryThreshold') {
      this.threshold = Math.max(this.threshold, command.threshold)
      return { outcome: { kind: 'done', version }, child: null }
    }
    if (command.kind === 'gcThreshold') {
      this.gcThreshold = Math.max(this.gcThreshold, command.threshold)
      return { outcome: { kind: 'done', version }, child: null }
    }
    if (command.kind === 'digest') return { outcome: { kind: 'done', version }, child: null }
    if (command.kind === 'replicas') {
      if (!isAlone || command.epoch !== this.epoch + 1)
        return { outcome: { kind: 'invalid', reason: 'any' }, child: null }
      this.epoch += 1
      this.replicas = command.replicas
      return { outcome: { kind: 'done', version }, child: null }
    }
    if (command.kind === 'split') return this.#split(command, endsEntry)
    if (command.kind !== 'write') throw new Error('not in this model')
    return { outcome: this.#write(command), child: null }
  }

  #write({ version, generation, conditions, writes, returnCurrent }: WriteCommand): Outcome {
    const keys = [...conditions, ...writes].map(({ key }) => key)
    if (generation !== this.generation || !keys.every((key) => this.#has(key))) return { kind: 'rangeMoved' }
    if (new Set(writes.map(({ key }) => key)).size < writes.length)
      return { kind: 'invalid', reason: 'a batch writes a key twice' }
    const failed = conditions.filter((condition) => !this.#holds(condition))
    if (failed.length > 0) {
      const current = failed.map(({ key }) => {
        const { version: at, codec, value } = this.#values.get(key) ?? NOTHING
        return { key, version: at, codec, value: returnCurrent ? value : null }
      })
      return { kind: 'conditionFailed', version, failed: current }
    }
    const results: boolean[] = []
    for (const write of writes) {
      if (write.kind === 'put') this.#values.set(write.key, { version, value: write.value, codec: write.codec })
      else if (write.kind === 'delete') results.push(this.#values.delete(write.key))
    }
    return { kind: 'written', version, results }
  }

  #split(
    { generation, at, child, version }: SplitCommand,
    endsEntry: boolean,
  ): { outcome: Outcome; child: (() => ModelRange) | null } {
    if (generation !== this.generation) return { outcome: { kind: 'rangeMoved' }, child: null }
    const isChanging = this.replicas.some(({ role }) => role !== 'voter' && role !== 'learner')
    if (!endsEntry || !this.#has(at) || at === this.span.start) {
      return { outcome: { kind: 'invalid', reason: 'any' }, child: null }
    }
    if (isChanging) return { outcome: { kind: 'retryLater', reason: 'any' }, child: null }
    const [left, right] = [
      { start: this.span.start, end: at },
      { start: at, end: this.span.end },
    ]
    const make = () => {
      this.span = left
      this.generation += 1
      const { generation: next } = this
      const replicas = this.replicas.map(({ node, role }, place) => ({ replica: (place + 1) as ReplicaId, node, role }))
      return new ModelRange({
        id: child,
        span: right,
        generation: next,
        values: this.#values,
        epoch: 0,
        replicas,
        from: this,
      })
    }
    return { outcome: { kind: 'split', version, child }, child: make }
  }

  #has(key: Key): boolean {
    return key >= this.span.start && (this.span.end === null || key < this.span.end)
  }

  #holds(condition: Condition): boolean {
    const current = this.#values.get(condition.key)
    if (condition.kind === 'absent') return current === undefined
    if (condition.kind === 'version') return (current?.version ?? 0) === condition.version
    if (condition.kind === 'span') throw new Error('the model has no transactions')
    return (
      current !== undefined && current.codec === condition.codec && Buffer.compare(current.value, condition.value) === 0
    )
  }
}

/** The answer to a repeated request has the versions that did not match, but no values. */
function withoutValues<T extends Outcome>(outcome: T): T {
  if (outcome.kind !== 'conditionFailed') return outcome
  return { ...outcome, failed: outcome.failed.map((each) => ({ ...each, value: null })) }
}
