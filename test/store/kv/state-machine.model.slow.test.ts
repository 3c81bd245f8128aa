import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { ReplicaRole } from '../../../src/common/base/descriptor.js'
import type {
  Generation,
  Key,
  LogIndex,
  NodeId,
  RangeId,
  ReplicaId,
  Term,
  Version,
} from '../../../src/common/base/ids.js'
import type { Condition } from '../../../src/common/protocol/conditions.js'
import type { RequestOrigin } from '../../../src/common/protocol/origin.js'
import type { Write } from '../../../src/common/protocol/writes.js'
import { neededAncestors } from '../../../src/store/kv/lineage.js'
import type { AppliedEntry } from '../../../src/store/kv/state-machine.js'
import { type CommittedEntry, RangeStateMachine } from '../../../src/store/kv/state-machine.js'
import type { ChangeLogRecord, Command, Outcome, RangeMetadata, StateRecord } from '../../../src/store/kv/types.js'
import { times } from '../../support/property.js'
import { bookkeeping, bytes, k, origin, PORTS, RANGE, span, v } from './helpers.js'
import { ModelRange } from './model.js'

// ---- Random client actions ----

const keyNames = fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f')
const pick = fc.nat(1_000)
const condition = fc.record({
  kind: fc.constantFrom('version', 'absent', 'value'),
  key: keyNames,
  current: fc.boolean(),
  value: fc.constantFrom('1', '2'),
})
const write = fc.record({ delete: fc.boolean(), key: keyNames, value: fc.constantFrom('1', '2') })
const action = fc.oneof(
  {
    weight: 10,
    arbitrary: fc.record({
      kind: fc.constant('write' as const),
      conditions: fc.array(condition, { maxLength: 2 }),
      writes: fc.array(write, { maxLength: 3 }),
      session: fc.constantFrom(null, 's', 't'),
      lagging: fc.integer({ min: 0, max: 4 }),
      after: fc.array(fc.integer({ min: 1, max: 4 }), { maxLength: 1 }),
      overtakes: fc.array(fc.integer({ min: 0, max: 6 }), { maxLength: 2 }),
      generationOff: fc.constantFrom(0, 0, 0, 0, 0, 1, -1),
      returnCurrent: fc.boolean(),
    }),
  },
  { weight: 5, arbitrary: fc.record({ kind: fc.constant('repeat' as const), which: pick }) },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant('split' as const), key: keyNames, session: fc.constantFrom(null, 's') }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant('expiryThreshold' as const), age: fc.integer({ min: 0, max: 60 }) }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant('gcThreshold' as const), age: fc.integer({ min: 0, max: 60 }) }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('digest' as const) }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('replicas' as const),
      epochOff: fc.constantFrom(0, 0, 0, 1),
      roles: fc.array(fc.constantFrom('voter', 'voter', 'learner', 'incoming', 'outgoing'), { maxLength: 3 }),
    }),
  },
)
const scripts = fc.record({
  entries: fc.array(
    fc.record({ range: pick, actions: fc.array(action, { maxLength: 4 }), gap: fc.integer({ min: 1, max: 3 }) }),
    {
      maxLength: 40,
      size: 'max',
    },
  ),
  restarts: fc.array(pick, { minLength: 6, maxLength: 6 }),
})
type Script = typeof scripts extends fc.Arbitrary<infer T> ? T : never
type Action = Script['entries'][number]['actions'][number]

// ---- Ranges and their models ----

/** Every record ever written. A real state store may have records newer than the clock, too. */
class Records {
  readonly #byKey = new Map<Key, StateRecord[]>()

  add(records: readonly StateRecord[]): void {
    for (const record of records) this.#byKey.set(record.key, [...(this.#byKey.get(record.key) ?? []), record])
  }

  latest(key: Key, upTo: Version): StateRecord | null {
    return this.#byKey.get(key)?.findLast(({ version }) => version <= upTo) ?? null
  }
}

interface RangeUnderTest {
  readonly machine: RangeStateMachine
  readonly model: ModelRange
  /** The state after the creation and after each entry, from which a restart can begin. */
  readonly history: {
    readonly bookkeeping: RangeMetadata
    readonly entry: CommittedEntry | null
    readonly applied: AppliedEntry | null
  }[]
}

const newMachine = (start: RangeMetadata) => new RangeStateMachine(start.descriptor.range, start, PORTS)
/** Drops the human-readable reason, which the model does not reproduce. */
const plain = (outcome: Outcome) => ('reason' in outcome ? { kind: outcome.kind } : outcome)

class ModelHarness {
  readonly ranges: RangeUnderTest[] = []
  readonly records = new Records()
  readonly changeLogs = new Map<RangeId, ChangeLogRecord[]>()
  readonly sent: Command[] = []
  readonly values = new Map()
  #version = 10
  readonly #sequences = new Map<string, number>()

  constructor() {
    const start = bookkeeping()
    const { epoch, replicas } = start.descriptor
    const first = { id: RANGE, span: span('', null), generation: 1, values: this.values, epoch, replicas }
    const model = new ModelRange(first)
    this.ranges.push({
      machine: newMachine(start),
      model,
      history: [{ bookkeeping: start, entry: null, applied: null }],
    })
  }

  run({ range, actions, gap }: Script['entries'][number]): void {
    const live = this.ranges[range % this.ranges.length]!
    const commands = actions.map((each) => this.#command(each, live)).filter((command) => command !== null)
    this.sent.push(...commands)
    this.#version += gap
    const entry = { index: live.history.length as LogIndex, term: 1 as Term, timestamp: v(this.#version), commands }
    const clock = live.machine.bookkeeping.clock
    const applied = live.machine.apply(entry, { latest: (key) => this.records.latest(key, clock), lost: new Set() })
    this.records.add(applied.records)
    const id = live.machine.bookkeeping.descriptor.range
    if (applied.changeLog !== null) this.changeLogs.set(id, [...(this.changeLogs.get(id) ?? []), applied.changeLog])
    live.history.push({ bookkeeping: live.machine.bookkeeping, entry, applied })
    this.#compare(live, entry, applied)
  }

  #compare(live: RangeUnderTest, { commands }: CommittedEntry, applied: AppliedEntry): void {
    const results = commands.map((command, at) =>
      live.model.execute(command, at === commands.length - 1, commands.length === 1),
    )
    expect(applied.outcomes.map(plain)).toEqual(results.map(({ outcome }) => plain(outcome)))
    const { bookkeeping: now } = live.machine
    const { gcThreshold, descriptor } = now
    const { model } = live
    expect([gcThreshold, descriptor.epoch, descriptor.replicas]).toEqual([
      model.gcThreshold,
      model.epoch,
      model.replicas,
    ])
    expect(applied.replicas === null).toBe(
      !commands.some(({ kind }, at) => kind === 'replicas' && applied.outcomes[at]!.kind === 'done'),
    )
    expect(applied.digest).toBe(commands.some(({ kind }) => kind === 'digest') ? now.digest : null)
    const child = results.at(-1)?.child ?? null
    expect(applied.split === null).toBe(child === null)
    if (applied.split === null || child === null) return
    const { bookkeeping: start, childSessions } = applied.split
    const machine = new RangeStateMachine(start.descriptor.range, start, PORTS, childSessions)
    this.ranges.push({ machine, model: child, history: [{ bookkeeping: start, entry: null, applied: null }] })
  }

  #command(action: Action, live: RangeUnderTest): Command | null {
    const generation = live.machine.bookkeeping.descriptor.generation
    this.#version += 2
    const version = v(this.#version)
    switch (action.kind) {
      case 'write': {
        const { session, lagging, generationOff, returnCurrent } = action
        const from = session === null ? null : this.#origin(session, lagging)
        const before = (steps: readonly number[]) => steps.map((back) => Math.max(1, (from?.sequence ?? 1) - back))
        return {
          kind: 'write',
          version,
          origin: from,
          order: { after: before(action.after), abandoned: before(action.overtakes) },
          generation: (generation + generationOff) as Generation,
          conditions: action.conditions.map((each) => this.#condition(each)),
          writes: action.writes.map(toWrite),
          returnCurrent,
        }
      }
      case 'repeat': {
        const earlier = this.sent[action.which % Math.max(1, this.sent.length)]
        // Membership changes are not client requests; this model does not cover which ids they may have.
        return earlier === undefined || earlier.kind === 'replicas'
          ? null
          : { ...earlier, version, ...(earlier.kind === 'write' ? { generation } : {}) }
      }
      case 'split': {
        const child = (100 + this.#version) as RangeId
        const from = action.session === null ? null : this.#origin(action.session, 0)
        return { kind: 'split', version, origin: from, generation, at: k(action.key), child }
      }
      case 'expiryThreshold':
        return { kind: 'expiryThreshold', version, threshold: v(Math.max(0, version - action.age)) }
      case 'gcThreshold':
        return { kind: 'gcThreshold', version, threshold: v(Math.max(0, version - action.age)) }
      case 'digest':
        return { kind: 'digest', version }
      case 'replicas': {
        // The first replica is always a voter, so that there is at least one.
        const { epoch, nextReplica } = live.machine.bookkeeping.descriptor
        const replicas = (['voter', ...action.roles] as const).map((role, at) => ({
          replica: (nextReplica + at) as ReplicaId,
          node: (at + 1) as NodeId,
          role: role as ReplicaRole,
        }))
        const next = (nextReplica + replicas.length) as ReplicaId
        return { kind: 'replicas', version, epoch: epoch + 1 + action.epochOff, replicas, nextReplica: next }
      }
    }
  }

  /** The session's next request, sent while the previous `lagging` requests are still pending. */
  #origin(session: string, lagging: number): RequestOrigin {
    const sequence = (this.#sequences.get(session) ?? 0) + 1
    this.#sequences.set(session, sequence)
    return origin(session, sequence, {
      lowestPending: Math.max(1, sequence - lagging),
      firstSent: v(this.#version - 9),
    })
  }

  #condition({ kind, key, current, value }: typeof condition extends fc.Arbitrary<infer T> ? T : never): Condition {
    if (kind === 'absent') return { kind, key: k(key) }
    if (kind === 'value') return { kind, key: k(key), codec: 'utf8', value: bytes(value) }
    return { kind: 'version', key: k(key), version: current ? (this.values.get(k(key))?.version ?? v(0)) : v(3) }
  }
}

function toWrite(action: typeof write extends fc.Arbitrary<infer T> ? T : never): Write {
  return action.delete
    ? { kind: 'delete', key: k(action.key) }
    : { kind: 'put', key: k(action.key), codec: 'utf8', value: bytes(action.value) }
}

// ---- Restarts ----

/**
 * Restarts a range as a node would: takes the bookkeeping as of some entry, rebuilds the sessions from the change log,
 * and replays the later entries.
 */
function restart(harness: ModelHarness, { history, machine }: RangeUnderTest, place: number): void {
  const from = place % history.length
  const start = history[from]!.bookkeeping
  const again = newMachine(start)
  let after = 0
  for (const { range, to } of [...neededAncestors(start), { range: start.descriptor.range, to: start.clock }]) {
    const records = (harness.changeLogs.get(range) ?? []).filter(
      ({ timestamp }) => timestamp > after && timestamp <= to,
    )
    for (const record of records) again.restore(record)
    after = to
  }
  for (const { entry, applied, bookkeeping: then } of history.slice(from + 1)) {
    const clock = again.bookkeeping.clock
    const replayed = again.apply(entry!, { latest: (key) => harness.records.latest(key, clock), lost: new Set() })
    expect(withoutTable(replayed)).toEqual(withoutTable(applied!))
    expect(again.bookkeeping).toEqual(then)
  }
  expect(again.bookkeeping).toEqual(machine.bookkeeping)
  expect(again.sessions.dump()).toEqual(machine.sessions.dump())
  expect(again.sessions.size).toBe(machine.sessions.size)
}

/** The child's session table changes after the split, so it is compared with the child. */
const withoutTable = (applied: AppliedEntry) => ({ ...applied, split: applied.split?.bookkeeping ?? null })

describe('RangeStateMachine', () => {
  test('matches a simple model, and gives the same results after a restart at any point', async () => {
    const seen = { kinds: new Set<string>(), children: 0, repeats: 0, changes: 0 }
    await fc.assert(
      fc.property(scripts, ({ entries, restarts }) => {
        const harness = new ModelHarness()
        for (const entry of entries) harness.run(entry)
        for (const [at, place] of restarts.entries())
          restart(harness, harness.ranges[at % harness.ranges.length]!, place)
        seen.children += harness.ranges.length - 1
        for (const { entry, applied } of harness.ranges.flatMap(({ history }) => history)) {
          if (applied !== null && applied.replicas !== null) seen.changes += 1
          for (const [at, outcome] of (applied?.outcomes ?? []).entries()) {
            seen.kinds.add(outcome.kind)
            if ('version' in outcome && outcome.version < entry!.commands[at]!.version) seen.repeats += 1
          }
        }
        expectSameValues(harness)
      }),
      times(400, 41),
    )
    // The scripts must reach all interesting cases.
    expect([...seen.kinds].sort()).toEqual([
      'conditionFailed',
      'done',
      'invalid',
      'outOfOrder',
      'overtaken',
      'rangeMoved',
      'retryLater',
      'sessionExpired',
      'split',
      'written',
    ])
    expect(seen.children).toBeGreaterThan(100)
    expect(seen.repeats).toBeGreaterThan(200)
    expect(seen.changes).toBeGreaterThan(60)
  })
})

function expectSameValues(harness: ModelHarness): void {
  for (const name of ['a', 'b', 'c', 'd', 'e', 'f']) {
    const stored = harness.records.latest(k(name), v(Number.MAX_SAFE_INTEGER))
    const model = harness.values.get(k(name)) ?? null
    if (stored === null || stored.value === null) expect(model).toBeNull()
    else expect(model).toEqual({ version: stored.version, value: stored.value, codec: stored.codec })
  }
}
