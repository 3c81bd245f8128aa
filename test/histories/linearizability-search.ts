import type { CasOperation, Operation } from '../../src/testing/simulator/workload/operation.js'
import { condenseClusters } from './linearizability-clusters.js'

/** The operations of one key. */
export type KeyHistory = readonly Operation[]

/**
 * The register's value as a number. 0 means absent. 1 stands for all values that are never read or used in a condition,
 * because they are indistinguishable.
 */
type State = number

const ANY = -1
const PRESENT = -2
const KEEP = -3
const UNSEEN = 1

/** Marks an operation in `#neededUntil` that has been dropped from the search. */
const DROPPED = -2

/**
 * A transition of a register: from the states that `from` matches (one state, ANY or PRESENT), except `not`, to the
 * state `to` (KEEP: unchanged).
 */
interface Effect {
  readonly from: State
  readonly not: State
  readonly to: State
}

/** Operations with the same effect. */
interface EffectGroup extends Effect {
  /** The pending operations, ordered by return time. Operations of unknown outcome come last. */
  readonly pending: number[]
}

interface Step {
  readonly group: EffectGroup
  /** False if the outcome is unknown. Such an operation may take effect at any time after its call, or never. */
  readonly mustReturn: boolean
}

interface Event {
  readonly at: number
  readonly operation: number
  readonly returns: boolean
}

/**
 * One possibility in the search: the register's state, and the sorted numbers of the pending operations that are
 * already applied.
 */
interface Configuration {
  readonly state: State
  readonly applied: readonly number[]
}

/** Checks the operations of one key. */
export function checkKey(history: KeyHistory, maxSteps: number): 'legal' | 'illegal' | 'undecided' {
  return new JitSearch(condenseClusters(history), maxSteps).run()
}

/**
 * Searches for a linearization of one key's history, with Lowe's just-in-time algorithm.
 *
 * The search walks through the calls and returns in time order. An operation is pending between its call and its
 * return, and is identified by its slot, an index into `#steps`. The search maintains every configuration that can
 * explain the history so far. When an operation returns, it must have taken effect, so each configuration is extended
 * by every order of pending operations that ends with that one. If no configuration is left, the history is illegal.
 *
 * Three rules keep the set small:
 *
 * - Equal configurations are merged.
 * - A configuration is dropped if it differs from another only by having applied more operations of unknown outcome.
 *   The other one can still apply them later.
 * - Of several pending operations with the same effect, only the one that returns first is tried. An order that has two
 *   of them the other way round stays valid if they are swapped, because both are pending at both positions.
 */
export class JitSearch {
  readonly #steps: Step[] = []
  readonly #events: Event[] = []
  /** By operation: the index of its return among the events; infinite if the outcome is unknown. */
  readonly #returnsAt: number[] = []
  /** For each operation of unknown outcome, the index of the last event that could observe its effect. */
  readonly #neededUntil: number[] = []
  /** The operations of unknown outcome, sorted so that the next one to become irrelevant is last. */
  readonly #expiring: number[] = []
  readonly #effectGroups = new Map<string, EffectGroup>()
  /** The effect groups that have pending operations. */
  readonly #pending = new Set<EffectGroup>()
  #configurations: Configuration[] = [{ state: 0, applied: [] }]
  #stepsLeft: number

  constructor(history: KeyHistory, maxSteps: number) {
    this.#stepsLeft = maxSteps
    const values = new Values(history)
    for (const operation of history) {
      const effect = effectOf(operation, values)
      if (effect === null) continue
      const mustReturn = operation.status === 'ok'
      const slot = this.#steps.push({ group: this.#effectGroupOf(effect), mustReturn }) - 1
      this.#events.push({ at: operation.invoke, operation: slot, returns: false })
      if (mustReturn) this.#events.push({ at: operation.complete, operation: slot, returns: true })
    }
    this.#events.sort((a, b) => a.at - b.at || Number(a.returns) - Number(b.returns))
    this.#computeLifetimes()
  }

  run(): 'legal' | 'illegal' | 'undecided' {
    for (const [index, event] of this.#events.entries()) {
      if (!event.returns) {
        this.#begin(event.operation)
        continue
      }
      this.#dropExpired(index)
      const next = this.#afterReturn(event.operation)
      if (next === null) return 'undecided'
      if (next.length === 0) return 'illegal'
      this.#end(event.operation)
      this.#configurations = next
      this.#dropCommon()
    }
    return 'legal'
  }

  #effectGroupOf(effect: Effect): EffectGroup {
    const name = `${effect.from} ${effect.not} ${effect.to}`
    const group = this.#effectGroups.get(name) ?? { ...effect, pending: [] }
    this.#effectGroups.set(name, group)
    return group
  }

  #begin(slot: number): void {
    if (this.#neededUntil[slot] === DROPPED) return
    const { group } = this.#steps[slot]!
    const later = group.pending.findIndex((other) => this.#returnsAt[other]! > this.#returnsAt[slot]!)
    group.pending.splice(later < 0 ? group.pending.length : later, 0, slot)
    this.#pending.add(group)
  }

  #end(slot: number): void {
    const { group } = this.#steps[slot]!
    const at = group.pending.indexOf(slot)
    if (at >= 0) group.pending.splice(at, 1)
    if (group.pending.length === 0) this.#pending.delete(group)
  }

  /** Determines up to which event each operation of unknown outcome can be relevant. */
  #computeLifetimes(): void {
    const lastSeen = new Map<State, number>()
    let lastUnspecific = -1
    for (const [index, event] of this.#events.entries()) {
      if (!event.returns) continue
      this.#returnsAt[event.operation] = index
      const { from, not } = this.#steps[event.operation]!.group
      if (from >= 0) lastSeen.set(from, index)
      else if (from === PRESENT || not !== ANY) lastUnspecific = index
    }
    // If 2 is observed at some event, a cas(1, 2) of unknown outcome may have written it just before. So writes of 1
    // stay relevant until that event too. Repeat to follow chains of such operations.
    for (let changed = true; changed;) {
      changed = false
      for (const { group, mustReturn } of this.#steps) {
        if (mustReturn || group.from < 0) continue
        const until = lastSeen.get(group.to) ?? -1
        if (until <= (lastSeen.get(group.from) ?? -1)) continue
        lastSeen.set(group.from, until)
        changed = true
      }
    }
    for (const [slot, { group, mustReturn }] of this.#steps.entries()) {
      this.#neededUntil.push(mustReturn ? -1 : Math.max(lastSeen.get(group.to) ?? -1, lastUnspecific))
      if (mustReturn) continue
      this.#returnsAt[slot] = Number.POSITIVE_INFINITY
      this.#expiring.push(slot)
    }
    this.#expiring.sort((a, b) => this.#neededUntil[b]! - this.#neededUntil[a]!)
  }

  #dropExpired(index: number): void {
    let hasDropped = false
    for (;;) {
      const slot = this.#expiring.at(-1)
      if (slot === undefined || this.#neededUntil[slot]! >= index) break
      this.#expiring.pop()
      this.#neededUntil[slot] = DROPPED
      this.#end(slot)
      hasDropped = true
    }
    if (hasDropped) this.#dropFromApplied((slot) => this.#neededUntil[slot] === DROPPED)
  }

  /** Returns all reachable configurations in which `target` has been applied, or null if the step limit is reached. */
  #afterReturn(target: number): Configuration[] | null {
    const results = new Frontier(this.#steps)
    const seen = new Frontier(this.#steps)
    const open: Configuration[] = []
    const visit = (state: State, applied: readonly number[]) => {
      const configuration = this.#withReads(state, applied)
      if (configuration.applied.includes(target)) results.add(without(configuration, target))
      else if (seen.add(configuration)) open.push(configuration)
    }
    for (const { state, applied } of this.#configurations) visit(state, applied)
    for (let at = 0; at < open.length; at++) {
      const { state, applied } = open[at]!
      for (const group of this.#pending) {
        if (--this.#stepsLeft < 0) return null
        const next = group.to === KEEP ? null : apply(group, state)
        const slot = next === null ? undefined : group.pending.find((each) => !applied.includes(each))
        if (next !== null && slot !== undefined) visit(next, withSlot(applied, slot))
      }
    }
    return results.list()
  }

  /** Applies pending operations that change nothing as soon as possible: this never excludes a solution. */
  #withReads(state: State, applied: readonly number[]): Configuration {
    let all = applied
    for (const group of this.#pending) {
      if (group.to !== KEEP || apply(group, state) === null) continue
      for (const slot of group.pending) if (!all.includes(slot)) all = withSlot(all, slot)
    }
    return { state, applied: all }
  }

  /**
   * Forgets the operations of unknown outcome that every configuration has applied, since no choice about them remains.
   */
  #dropCommon(): void {
    const [first, ...others] = this.#configurations
    if (first === undefined || first.applied.length === 0) return
    const common = first.applied.filter(
      (slot) => !this.#steps[slot]!.mustReturn && others.every((other) => other.applied.includes(slot)),
    )
    if (common.length === 0) return
    for (const slot of common) this.#end(slot)
    this.#dropFromApplied((slot) => common.includes(slot))
  }

  #dropFromApplied(drop: (slot: number) => boolean): void {
    const merged = new Frontier(this.#steps)
    for (const { state, applied } of this.#configurations) {
      merged.add({ state, applied: applied.some(drop) ? applied.filter((slot) => !drop(slot)) : applied })
    }
    this.#configurations = merged.list()
  }
}

/** A set of configurations without duplicates and redundant ones. */
class Frontier {
  readonly #steps: readonly Step[]
  /**
   * The configurations, grouped by state and by the applied operations of known outcome. Each group lists its sets of
   * applied operations of unknown outcome, none of which is a superset of another.
   */
  readonly #groups = new Map<
    string,
    { readonly state: State; readonly certain: readonly number[]; used: (readonly number[])[] }
  >()

  constructor(steps: readonly Step[]) {
    this.#steps = steps
  }

  /** Returns false if the configuration is redundant. */
  add({ state, applied }: Configuration): boolean {
    const certain = applied.filter((slot) => this.#steps[slot]!.mustReturn)
    const unknown = certain.length === applied.length ? [] : applied.filter((slot) => !this.#steps[slot]!.mustReturn)
    const name = `${state}:${certain.join()}`
    const group = this.#groups.get(name)
    if (group === undefined) {
      this.#groups.set(name, { state, certain, used: [unknown] })
      return true
    }
    if (group.used.some((other) => isSubset(other, unknown))) return false
    group.used = group.used.filter((other) => !isSubset(unknown, other))
    group.used.push(unknown)
    return true
  }

  list(): Configuration[] {
    const list: Configuration[] = []
    for (const { state, certain, used } of this.#groups.values()) {
      for (const unknown of used) {
        list.push({ state, applied: unknown.length === 0 ? certain : [...certain, ...unknown].sort((a, b) => a - b) })
      }
    }
    return list
  }
}

/** Assigns a `State` number to each value that the history observes. */
class Values {
  readonly #numbers = new Map<string, State>()

  constructor(history: KeyHistory) {
    for (const operation of history) {
      if (operation.status === 'fail') continue
      if (operation.op === 'get' && operation.status === 'ok') this.#register(operation.result)
      if (operation.op !== 'cas') continue
      if (!isRead(operation)) this.#register(operation.expect)
      this.#register(operation.found ?? null)
    }
  }

  #register(value: string | null): void {
    if (value !== null && !this.#numbers.has(value)) this.#numbers.set(value, UNSEEN + 1 + this.#numbers.size)
  }

  number(value: string | null): State {
    return value === null ? 0 : (this.#numbers.get(value) ?? UNSEEN)
  }
}

/** A failed compare-and-swap that reports the value it found is equivalent to a read of that value. */
function isRead({ status, result, expect, found }: CasOperation): boolean {
  return status === 'ok' && !result && found !== undefined && found !== expect
}

/** Returns the operation's effect on the register, or null if it neither observes nor changes anything. */
function effectOf(operation: Operation, values: Values): Effect | null {
  if (operation.status === 'fail') return null
  const isKnown = operation.status === 'ok'
  switch (operation.op) {
    case 'put':
      return { from: ANY, not: ANY, to: values.number(operation.value) }
    case 'get':
      return isKnown ? { from: values.number(operation.result), not: ANY, to: KEEP } : null
    case 'delete': {
      const existed = isKnown ? operation.result : undefined
      return { from: existed === undefined ? ANY : existed ? PRESENT : 0, not: ANY, to: 0 }
    }
    case 'cas': {
      const expect = values.number(operation.expect)
      if (!isKnown || operation.result) return { from: expect, not: ANY, to: values.number(operation.value) }
      const from = operation.found === undefined ? ANY : values.number(operation.found)
      return { from, not: isRead(operation) ? ANY : expect, to: KEEP }
    }
  }
}

/** Returns the state after the effect, or null if the effect is impossible in this state. */
function apply({ from, not, to }: Effect, state: State): State | null {
  if (from >= 0 && from !== state) return null
  if (from === PRESENT && state === 0) return null
  if (not === state) return null
  return to === KEEP ? state : to
}

function without({ state, applied }: Configuration, slot: number): Configuration {
  return { state, applied: applied.filter((other) => other !== slot) }
}

function withSlot(applied: readonly number[], slot: number): readonly number[] {
  const next = [...applied, slot]
  for (let at = next.length - 1; at > 0 && next[at - 1]! > slot; at--) {
    next[at] = next[at - 1]!
    next[at - 1] = slot
  }
  return next
}

function isSubset(small: readonly number[], large: readonly number[]): boolean {
  if (small.length > large.length) return false
  return small.every((slot) => large.includes(slot))
}
