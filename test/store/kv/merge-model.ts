import { ok } from 'node:assert'
import type { Descriptor } from '../../../src/common/base/descriptor.js'
import type { Key, RangeId, Version } from '../../../src/common/base/ids.js'
import { contains, overlaps } from '../../../src/common/base/span.js'
import type { RequestOrigin } from '../../../src/common/protocol/origin.js'
import type { Write } from '../../../src/common/protocol/writes.js'
import { decisionOn, describeRetired, isRetired, lastWrittenOf, mergeStateOf } from '../../../src/store/kv/merge.js'
import { descriptorKey, encodeMeta } from '../../../src/store/kv/meta.js'
import type { Command, RetiredRange, StateRecord } from '../../../src/store/kv/types.js'
import { MetaIndex } from '../../../src/store/replicas/node/index/meta-index.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { bookkeeping, del, Harness, k, origin, put, RANGE, v } from './helpers.js'

// A model of range merges without Raft, disks or time. `Ranges` runs the real state machines, each as one committed log,
// with a network that delays and repeats messages forever. `Node` is one node whose replicas follow those logs at any
// distance. Both throw when an invariant breaks.

const KEYS = ['a', 'b', 'c']

/** Mistakes that the code around the state machine could make. */
export type PlantedBug =
  | 'unseals on a timeout'
  | 'accepts the answer to an older seal'
  | 'keeps the old storage id'
  | 'removes the replicas that a merge overlaps'

/** The effect of one entry. The first of each log is the range's initial state. */
interface Step {
  readonly descriptor: Descriptor
  /** The range's live keys afterwards. */
  readonly rows: readonly Key[]
  readonly records: readonly StateRecord[]
  readonly child: RangeId | null
  readonly hasAbsorbed: boolean
}

interface ModelRange {
  readonly harness: Harness
  readonly log: Step[]
  isAbsorbed: boolean
}

export class Ranges {
  readonly all = new Map<RangeId, ModelRange>()
  merges = 0
  readonly #random: SeededRandom
  readonly #bug: PlantedBug | null
  readonly #requests: { right: RangeId; left: RangeId; seal: Version }[] = []
  readonly #answers: { left: RangeId; seal: Version; retired: RetiredRange | null }[] = []
  readonly #writes: { write: Write; origin: RequestOrigin; isExecuted: boolean }[] = []
  /** The newest record of each key, and the highest version at which it was readable. */
  readonly #newest = new Map<Key, StateRecord>()
  readonly #served = new Map<Key, number>()

  constructor(random: SeededRandom, bug: PlantedBug | null) {
    this.#random = random
    this.#bug = bug
    this.#add(new Harness(bookkeeping({ rangeVersion: 2 })))
  }

  step(): void {
    const random = this.#random
    const range = random.pick(this.#existing)
    const actions = [this.#write, this.#retryWrite, this.#collect, this.#split, this.#seal, this.#decide, this.#follow]
    random.pick([...actions, this.#seal, this.#decide, this.#follow]).call(this, range)
    this.#check()
  }

  get #existing(): ModelRange[] {
    return [...this.all.values()].filter(({ isAbsorbed }) => !isAbsorbed)
  }

  #add(harness: Harness): void {
    const { descriptor } = harness.machine.bookkeeping
    const first = { descriptor, rows: this.#rowsOf(descriptor), records: [], child: null, hasAbsorbed: false }
    this.all.set(descriptor.range, { harness, log: [first], isAbsorbed: false })
  }

  #rowsOf({ span }: Descriptor): Key[] {
    return [...this.#newest.values()]
      .filter(({ key, value }) => value !== null && contains(span, key))
      .map(({ key }) => key)
  }

  /** Clocks jump, so that those of neighbours differ. */
  #apply({ harness, log }: ModelRange, make: (version: Version) => Command, above = 0) {
    const { machine } = harness
    const applied = harness.apply(make(v(Math.max(machine.bookkeeping.clock, above) + this.#random.pick([1, 1, 30]))))
    const { records, split, hasAbsorbed } = applied
    for (const record of records) {
      ok(record.version > (this.#served.get(record.key) ?? 0), 'a write lands below a version that was served')
      this.#newest.set(record.key, record)
    }
    const { descriptor } = machine.bookkeeping
    const rows = isRetired(machine.bookkeeping) ? [] : this.#rowsOf(descriptor)
    log.push({ descriptor, rows, records, child: split?.bookkeeping.descriptor.range ?? null, hasAbsorbed })
    if (split !== null) this.#add(new Harness(split.bookkeeping, new Map(harness.latest), split.childSessions))
    return applied
  }

  #write(range: ModelRange): void {
    const key = this.#random.pick(KEYS)
    const write = this.#random.chance(0.25) ? put(key, 'value') : del(key)
    const firstSent = range.harness.machine.bookkeeping.clock
    this.#writes.push({ write, origin: origin(`client ${this.#writes.length}`, 1, { firstSent }), isExecuted: false })
    this.#send(range, this.#writes.at(-1)!)
  }

  #retryWrite(range: ModelRange): void {
    if (this.#writes.length > 0) this.#send(range, this.#random.pick(this.#writes))
  }

  #send(range: ModelRange, request: { write: Write; origin: RequestOrigin; isExecuted: boolean }): void {
    const { generation } = range.harness.machine.bookkeeping.descriptor
    const batch = { origin: request.origin, generation, conditions: [], writes: [request.write], returnCurrent: false }
    const { changeLog } = this.#apply(
      range,
      (version) => ({ kind: 'write', version, ...batch }),
      request.origin.firstSent,
    )
    if (changeLog === null) return
    ok(!request.isExecuted, 'a request is executed twice')
    request.isExecuted = true
  }

  #collect(range: ModelRange): void {
    this.#apply(range, (version) => ({ kind: 'gcThreshold', version, threshold: version }))
  }

  #split(range: ModelRange): void {
    const { generation } = range.harness.machine.bookkeeping.descriptor
    const [at, child] = [k(this.#random.pick(KEYS)), (this.all.size + 2) as RangeId]
    this.#apply(range, (version) => ({ kind: 'split', version, origin: null, generation, at, child }))
  }

  /** What a leader checks before it seals or retires its range. */
  #isEmpty({ harness: { machine }, log }: ModelRange): boolean {
    return log.at(-1)!.rows.length === 0 && lastWrittenOf(machine.bookkeeping) < machine.bookkeeping.gcThreshold
  }

  #seal(left: ModelRange): void {
    const { bookkeeping } = left.harness.machine
    const { range, span, generation } = bookkeeping.descriptor
    const right = this.#existing.map(({ log }) => log.at(-1)!.descriptor).find((each) => each.span.start === span.end)
    if (right === undefined || !this.#isEmpty(left)) return
    const seal = {
      generation,
      lastWritten: lastWrittenOf(bookkeeping),
      right: right.range,
      rightGeneration: right.generation,
    }
    const [outcome] = this.#apply(left, (version) => ({ kind: 'seal', version, ...seal })).outcomes
    if (outcome!.kind === 'done') this.#requests.push({ left: range, right: right.range, seal: outcome!.version })
  }

  #decide(): void {
    if (this.#requests.length === 0) return
    const { left, right, seal } = this.#random.pick(this.#requests.slice(-3))
    const range = this.all.get(right)!
    const { machine } = range.harness
    const lastWritten = this.#isEmpty(range) && this.#random.chance(0.7) ? lastWrittenOf(machine.bookkeeping) : null
    this.#apply(range, (version) => ({ kind: 'retire', version, seal, lastWritten }))
    const hasRetired = decisionOn(seal, machine.bookkeeping) === 'retired'
    this.#answers.push({ left, seal, retired: hasRetired ? describeRetired(machine.bookkeeping) : null })
  }

  #follow(): void {
    if (this.#answers.length === 0) return
    const { left, retired, ...answer } = this.#random.pick(this.#answers.slice(-4))
    const range = this.all.get(left)!
    const current = mergeStateOf(range.harness.machine.bookkeeping).seal
    const seal = this.#bug === 'accepts the answer to an older seal' ? (current?.version ?? answer.seal) : answer.seal
    if (retired === null || this.#bug === 'unseals on a timeout') {
      this.#apply(range, (version) => ({ kind: 'unseal', version, seal }))
      return
    }
    const absorb = (version: Version) => ({ kind: 'absorb', version, seal, right: retired }) as const
    if (!this.#apply(range, absorb, retired.clock).hasAbsorbed) return
    this.all.get(current!.right)!.isAbsorbed = true
    this.merges++
    const { descriptor, gcThreshold } = range.harness.machine.bookkeeping
    range.harness.latest.clear()
    for (const { key, version, value } of this.#newest.values())
      ok(
        !contains(descriptor.span, key) || (value === null && version < gcThreshold),
        'a merge drops a readable record',
      )
  }

  #check(): void {
    const existing = this.#existing.map(({ harness }) => harness.machine.bookkeeping)
    for (const key of KEYS.map(k)) {
      const [owner, other] = existing.filter(({ descriptor }) => contains(descriptor.span, key))
      ok(owner !== undefined && other === undefined, 'a key has no owner, or two')
      if (!isRetired(owner)) this.#served.set(key, owner.clock)
    }
    for (const range of existing.filter(isRetired)) {
      const isAwaited = existing.some((left) => {
        const { seal } = mergeStateOf(left)
        return seal?.right === range.descriptor.range && seal.version === mergeStateOf(range).retiredFor
      })
      ok(isAwaited, 'a range has retired, and nothing will absorb it')
    }
  }
}

interface ModelReplica {
  /** The index of the last applied step. */
  position: number
  descriptor: Descriptor
  /** The live keys under the replica's storage id, which a split shares. Nothing ever deletes the unreferenced ones. */
  storage: Set<Key>
}

export class Node {
  overlaps = 0
  readonly #ranges: Ranges
  readonly #random: SeededRandom
  readonly #bug: PlantedBug | null
  readonly #snapshotChance: number
  readonly #index = new MetaIndex()
  readonly #replicas = new Map<RangeId, ModelReplica>()
  readonly #tombstones = new Set<RangeId>()

  constructor(ranges: Ranges, random: SeededRandom, bug: PlantedBug | null) {
    this.#ranges = ranges
    this.#random = random
    this.#bug = bug
    this.#snapshotChance = random.pick([0.02, 0.2])
    this.#create(RANGE, 0, new Set())
  }

  step(): void {
    const random = this.#random
    const [range, { log }] = random.pick([...this.#ranges.all])
    const latest = log.at(-1)!.descriptor
    const action = random.chance(this.#snapshotChance)
      ? 'snapshot'
      : random.pick(['apply', 'apply', 'publish', 'clean'])
    if (random.chance(0.004)) this.#loseDisk()
    else if (action === 'apply') for (let count = random.below(8); count > 0; count--) this.#apply(range)
    else if (action === 'snapshot') this.#install(range)
    else if (action === 'clean') this.#clean(range)
    else if (!this.#index.has(latest))
      this.#index.apply({ key: descriptorKey(latest.span.end), value: encodeMeta(latest) })
    this.#check()
  }

  #logOf(range: RangeId): readonly Step[] {
    return this.#ranges.all.get(range)!.log
  }

  #overlapping({ range, span }: Descriptor): ModelReplica[] {
    return [...this.#replicas.values()].filter(
      ({ descriptor }) => descriptor.range !== range && overlaps(descriptor.span, span),
    )
  }

  #create(range: RangeId, position: number, storage: Set<Key>): void {
    const { descriptor } = this.#logOf(range)[position]!
    this.#replicas.set(range, { position, descriptor, storage })
  }

  #apply(range: RangeId): void {
    const replica = this.#replicas.get(range)
    const step = replica && this.#logOf(range)[replica.position + 1]
    if (replica === undefined || step === undefined) return
    const { descriptor, records, child, hasAbsorbed } = step
    replica.position++
    replica.descriptor = descriptor
    for (const { key, value } of records) replica.storage[value === null ? 'delete' : 'add'](key)
    if (child !== null && !this.#replicas.has(child) && !this.#tombstones.has(child))
      this.#create(child, 0, replica.storage)
    if (!hasAbsorbed) return
    if (this.#bug !== 'keeps the old storage id') replica.storage = new Set()
    const others = this.#overlapping(descriptor)
    if (others.some((each) => each.descriptor.generation > descriptor.generation)) this.overlaps++
    if (this.#bug === 'removes the replicas that a merge overlaps') for (const each of others) this.#remove(each)
  }

  #install(range: RangeId): void {
    const log = this.#logOf(range)
    const { descriptor, rows } = log.at(-1)!
    if (this.#overlapping(descriptor).length > 0 || this.#tombstones.has(range)) return
    this.#create(range, log.length - 1, new Set(rows))
  }

  #clean(range: RangeId): void {
    const replica = this.#replicas.get(range)
    if (replica !== undefined && this.#index.isAbsorbed(replica.descriptor)) this.#remove(replica)
  }

  #remove({ descriptor }: ModelReplica): void {
    ok(this.#ranges.all.get(descriptor.range)!.isAbsorbed, 'a replica of an existing range is removed')
    this.#replicas.delete(descriptor.range)
    this.#tombstones.add(descriptor.range)
  }

  #loseDisk(): void {
    this.#replicas.clear()
    this.#tombstones.clear()
  }

  #check(): void {
    for (const [range, { position, descriptor, storage }] of this.#replicas) {
      const stored = [...storage].filter((key) => contains(descriptor.span, key))
      ok(
        `${stored.sort()}` === `${this.#logOf(range)[position]!.rows.toSorted()}`,
        "a replica's rows differ from its log",
      )
    }
  }
}
