/**
 * Turns readings of ever-growing counters into the last hour of one app. It does no I/O.
 *
 * The console keeps this in memory, because `holdfast dev` has no Prometheus, and a successful request must write
 * nothing more to the store. The points are computed here, because an hour of histograms is too much to send to a
 * browser.
 */

import type { Operation, OperationKind, RunningAttempt } from '../../../app/runtime/base/operations.js'
import { Counts, type Totals } from './counts.js'

export const HISTORY_MS = 3_600_000
/** The resolution of the charts. */
export const SLOT_MS = 10_000
/** Single operations are kept at a lower resolution, because there are many of them. */
const OPERATION_SLOT_MS = 60_000
/** Between readings that are further apart, hosts may have come and gone unseen. */
const GAP_MS = 60_000
/** How long the counters of a source are remembered after it was last listed, in case that it was only cut off. */
const REMEMBERED_MS = 300_000

/** An app can report anything, so these bound what the console keeps of it. */
export const OPERATIONS_MAX = 500
const SOURCES_MAX = 500
const NAME_LENGTH_MAX = 200
const MARKS_MAX = 100

/** Stands for the connections for which a runner has found no host. */
export const NO_HOST: Operation = { kind: 'http', type: '', name: 'no host' }

/** The series of the charts. One request passes several operations, so they must not be added up. */
const GROUPS = {
  http: 'requests',
  socket: 'requests',
  hook: 'hooks',
  command: 'commands',
  view: 'views',
  liveView: 'handlers',
  timer: 'handlers',
  tick: 'handlers',
  handler: 'handlers',
  load: 'handlers',
  consumer: 'consumers',
  task: 'tasks',
  step: 'tasks',
  function: 'functions',
  run: 'runs',
} as const satisfies Record<OperationKind, string>
export type Group = (typeof GROUPS)[OperationKind] | 'no host'

/** What a host or runner has counted. */
export interface Report {
  /** It is never used for another process. */
  readonly source: string
  readonly uptimeMs: number
  readonly operations: readonly (Operation & Totals)[]
}

export interface Reading {
  readonly atMs: number
  readonly hosts: readonly Report[]
  /** The hosts that are running, but have not answered. */
  readonly silentHosts: readonly { readonly source: string; readonly reason: string }[]
  readonly runners: readonly Report[]
  /** For each task with a queue, since when its oldest attempt has waited. */
  readonly queuedSince: ReadonlyMap<string, number>
  /** For each task, the attempt that has been running for longest on any host. */
  readonly longestRunning: ReadonlyMap<string, RunningAttempt>
  /** Null if the app is not deployed. */
  readonly deployment: {
    readonly generation: number
    readonly release: number | null
    readonly changedAtMs: number
  } | null
  readonly isAsleep: boolean
}

export class Slot {
  /** For how much of the slot the counts are known. */
  coveredMs = 0
  isAsleep = true
  readonly groups = new Map<Group, Counts>()
}

export interface Mark {
  readonly atMs: number
  readonly label: string
}

interface Span {
  readonly fromMs: number
  readonly toMs: number
}

interface Baseline {
  readonly readAtMs: number
  listedAtMs: number
  readonly totals: ReadonlyMap<string, Totals>
}

export class ActivityHistory {
  /** By the time at which they begin. */
  readonly slots = new Map<number, Slot>()
  /** The deploys, rollbacks and restarts, oldest first. */
  marks: readonly Mark[] = []
  latest: Reading | undefined
  readonly #operations = new Map<string, { readonly operation: Operation; readonly slots: Map<number, Counts> }>()
  readonly #baselines = new Map<string, Baseline>()
  /** Since when the readings have followed each other without a gap. */
  #watchedSinceMs = 0
  #coveredUntilMs = 0

  /** `absentAtMs` is a recent time at which the app did not exist yet. All that its hosts have counted is then new. */
  constructor(absentAtMs?: number) {
    if (absentAtMs === undefined) return
    const nothing = { hosts: [], silentHosts: [], runners: [], queuedSince: new Map(), longestRunning: new Map() }
    this.add({ ...nothing, atMs: absentAtMs, deployment: null, isAsleep: false })
  }

  add(reading: Reading): void {
    const { atMs, hosts, silentHosts, runners } = reading
    const previous = this.latest
    // The counters are in the baselines, where their size is bounded.
    this.latest = { ...reading, hosts: [], runners: [] }
    const isContinuous = previous !== undefined && atMs > previous.atMs && atMs - previous.atMs <= GAP_MS
    if (isContinuous) this.#markChange(previous, reading)
    else this.#startOver(atMs)

    for (const { source } of silentHosts) {
      const baseline = this.#baselines.get(source)
      if (baseline !== undefined) baseline.listedAtMs = atMs
    }
    // While no host tells what it has counted lately, the traffic is unknown, which is not the same as none.
    const starts = hosts.flatMap((host) => this.#countedFromMs(host, atMs) ?? [])
    if (isContinuous && (starts.length > 0 || hosts.length + silentHosts.length === 0)) {
      const fromMs = Math.max(this.#coveredUntilMs, Math.min(previous.atMs, ...starts))
      this.#cover({ fromMs, toMs: atMs }, reading.isAsleep)
    }
    for (const report of [...hosts, ...runners]) this.#addReport(report, atMs)
    this.#forgetOld(atMs)
  }

  /** Adds up the last `periodMs` before the latest reading, in whole minutes. `seconds` is how much of that is known. */
  summarize(periodMs: number) {
    const fromMs = Math.ceil(((this.latest?.atMs ?? 0) - periodMs) / OPERATION_SLOT_MS) * OPERATION_SLOT_MS
    const recent = <T>(slots: ReadonlyMap<number, T>) =>
      [...slots].filter(([startMs]) => startMs >= fromMs).map(([, slot]) => slot)
    const slots = recent(this.slots)
    const operations = [...this.#operations.values()]
      .map(({ operation, slots }) => ({ operation, counts: Counts.sum(recent(slots)) }))
      .filter(({ counts }) => counts.total > 0)
    return { seconds: slots.reduce((sum, { coveredMs }) => sum + coveredMs, 0) / 1_000, slots, operations }
  }

  #startOver(atMs: number): void {
    this.#baselines.clear()
    this.#watchedSinceMs = atMs
    this.#coveredUntilMs = atMs
  }

  #markChange(previous: Reading, reading: Reading): void {
    const [before, after] = [previous.deployment, reading.deployment]
    if (after === null || after.release === null || after.generation === before?.generation) return
    const { release } = after
    const earlier = before?.release ?? 0
    const label = release > earlier ? `release ${release}` : release < earlier ? `rollback to ${release}` : 'settings'
    // The cluster's clock may differ from the console's.
    const atMs = Math.min(Math.max(after.changedAtMs, previous.atMs), reading.atMs)
    this.marks = [...this.marks, { atMs, label }].slice(-MARKS_MAX)
  }

  #cover(span: Span, isAsleep: boolean): void {
    for (const [startMs, overlapMs] of overlapsOf(span, SLOT_MS)) {
      const slot = this.#slotAt(startMs)
      slot.coveredMs = Math.min(SLOT_MS, slot.coveredMs + overlapMs)
      slot.isAsleep &&= isAsleep
    }
    this.#coveredUntilMs = span.toMs
  }

  /** Since when a source's increase has accrued. Returns null if its totals can only serve as its baseline. */
  #countedFromMs({ source, uptimeMs }: Report, atMs: number): number | null {
    const startedAtMs = atMs - Math.max(1, uptimeMs)
    // An older source may have been counted before it was forgotten.
    const isNew = startedAtMs >= this.#watchedSinceMs && uptimeMs < REMEMBERED_MS
    return this.#baselines.get(source)?.readAtMs ?? (isNew ? startedAtMs : null)
  }

  #addReport(report: Report, atMs: number): void {
    const { source, operations } = report
    const baseline = this.#baselines.get(source)
    if (baseline === undefined && this.#baselines.size >= SOURCES_MAX) return
    const fromMs = this.#countedFromMs(report, atMs)
    const totals = new Map<string, Totals>()
    for (const each of operations.filter(isPlausible).slice(0, OPERATIONS_MAX)) {
      const { kind, type, name } = each
      const key = JSON.stringify([kind, type, name])
      totals.set(key, Counts.sum([each]))
      const increase = Counts.between(baseline?.totals.get(key), each)
      if (fromMs !== null && increase.total > 0)
        this.#spread(key, { kind, type, name }, increase, { fromMs, toMs: atMs })
    }
    this.#baselines.set(source, { readAtMs: atMs, listedAtMs: atMs, totals })
  }

  /** Spreads an increase evenly over its span, so that a host that has missed some readings causes no spike. */
  #spread(key: string, operation: Operation, increase: Counts, span: Span): void {
    const spanMs = span.toMs - span.fromMs
    const group = isSameOperation(operation, NO_HOST) ? 'no host' : GROUPS[operation.kind]
    for (const [startMs, overlapMs] of overlapsOf(span, SLOT_MS))
      countsAt(this.#slotAt(startMs).groups, group).add(increase, overlapMs / spanMs)

    if (!this.#operations.has(key) && this.#operations.size >= OPERATIONS_MAX) return
    const entry = this.#operations.getOrInsertComputed(key, () => ({ operation, slots: new Map() }))
    for (const [startMs, overlapMs] of overlapsOf(span, OPERATION_SLOT_MS))
      countsAt(entry.slots, startMs).add(increase, overlapMs / spanMs)
  }

  #slotAt(startMs: number): Slot {
    return this.slots.getOrInsertComputed(startMs, () => new Slot())
  }

  #forgetOld(nowMs: number): void {
    const isOld = (ms: number) => ms < nowMs - HISTORY_MS
    for (const startMs of this.slots.keys()) if (isOld(startMs)) this.slots.delete(startMs)
    for (const [key, { slots }] of this.#operations) {
      for (const startMs of slots.keys()) if (isOld(startMs)) slots.delete(startMs)
      if (slots.size === 0) this.#operations.delete(key)
    }
    for (const [source, { listedAtMs }] of this.#baselines)
      if (nowMs - listedAtMs > REMEMBERED_MS) this.#baselines.delete(source)
    this.marks = this.marks.filter(({ atMs }) => !isOld(atMs))
  }
}

export function isSameOperation(a: Operation, b: Operation): boolean {
  return a.kind === b.kind && a.type === b.type && a.name === b.name
}

function isPlausible({ kind, type, name }: Operation): boolean {
  return Object.hasOwn(GROUPS, kind) && Math.max(type.length, name.length) <= NAME_LENGTH_MAX
}

/** Yields the start of each slot that the last hour of a span touches, and how much of the slot it takes. */
function* overlapsOf({ fromMs, toMs }: Span, slotMs: number): Generator<[startMs: number, overlapMs: number]> {
  if (fromMs >= toMs) return
  const firstMs = Math.floor(Math.max(fromMs, toMs - HISTORY_MS) / slotMs) * slotMs
  for (let startMs = firstMs; startMs < toMs; startMs += slotMs)
    yield [startMs, Math.min(toMs, startMs + slotMs) - Math.max(fromMs, startMs)]
}

function countsAt<Key>(all: Map<Key, Counts>, key: Key): Counts {
  return all.getOrInsertComputed(key, () => new Counts())
}
