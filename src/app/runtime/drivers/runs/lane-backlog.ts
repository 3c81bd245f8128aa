/** Decides which waiting attempts of one lane of a shard are in the host's queue. backlog.ts explains the terms. */

import type { Lane } from '../../../model/entity/shard/listing.js'
import type { Shard } from '../../owner/shard.js'
import {
  comparePositions,
  type ReadyPage,
  type ReadyPosition,
  readReadyIndex,
  startOfKey,
  textAfter,
} from './ready-index.js'
import type { TaskAttempt } from './task-attempt.js'

/** The windows of a lane take this share of `pendingTasksMax`, in all shards of a workflow together. */
const LANE_SHARE = 1 / 4
/** The window of one fairness key takes at most this share of those of its lane. */
const KEY_SHARE = 1 / 4
/** How many entries a pass over the fairness keys reads at a time. */
const PASS_PAGE_ENTRIES = 32

export interface BacklogHost {
  /** Whether the host has more attempts in memory than `pendingTasksMax`. */
  isFull(): boolean
  /** Whether the task has been without a worker for `noWorkerMs`. */
  hasNoWorker(task: string): boolean
  /** Sends attempts that were parked on their way to the host's queue. */
  enqueue(attempts: readonly TaskAttempt[]): void
  /** Tells the host's queue that a lagging lane has made progress, and whether it has more attempts. */
  onProgress(lane: Lane, state: { hasMore: boolean }): void
}

/** The waiting attempts of one fairness key. */
interface Flow {
  readonly fairnessKey: string
  /** False while the key waits for a pass to reach it. Only a flow with a window knows its `forgottenFrom`. */
  hasWindow: boolean
  /** The attempts that are in the host's queue, or on their way there. */
  readonly window: Set<TaskAttempt>
  readonly parked: Set<TaskAttempt>
  /** No forgotten attempt has its run's entry before this position. Null if there is no such attempt. */
  forgottenFrom: ReadyPosition | null
  /** Whether forgotten attempts are being loaded. They are then covered by neither `parked` nor `forgottenFrom`. */
  isLoading: boolean
  /** Whether the window has had an attempt since it was opened. */
  hasHadTurn: boolean
}

interface Pass {
  /** The fairness key from which the pass goes on. */
  nextKey: string
  /** How many keys it has found so far. */
  keys: number
}

/**
 * Each fairness key has a window, which is refilled from the index when it is half empty.
 *
 * A new owner does not know the keys, and finds them by a *pass* over the index. If there are more keys than windows,
 * the lane is *crowded*: passes then repeat, and each gives every key a window for a single attempt.
 */
export class LaneBacklog {
  readonly #shard: Shard
  readonly #lane: Lane
  readonly #host: BacklogHost
  /** The total size of the windows. So it is also the number of keys that a pass can give a window. */
  readonly #capacity: number
  /** How many keys can get a window by starting runs. It exceeds `#capacity`, because they need not be loaded. */
  readonly #arrivingKeysMax: number
  readonly #flows = new Map<string, Flow>()
  #windows = 0
  #pass: Pass | null = null
  /** Whether a key without a window may have forgotten attempts that the current pass will not find. */
  #needsPass = false
  #isReadingKeys = false
  #isCrowded = false
  /** Whether the lane has had attempts outside the host's queue since it was last empty. */
  #isLagging = false

  constructor(shard: Shard, lane: Lane, host: BacklogHost) {
    this.#shard = shard
    this.#lane = lane
    this.#host = host
    this.#arrivingKeysMax = Math.ceil(shard.host.ports.limits.pendingTasksMax / shard.definition.shards)
    this.#capacity = Math.ceil(LANE_SHARE * this.#arrivingKeysMax)
  }

  /** Counts the parked attempts, and says whether there may be forgotten ones too. */
  measure(): { parked: number; hasForgotten: boolean } {
    let parked = 0
    let hasForgotten = this.#hasUnknownKeys
    for (const flow of this.#flows.values()) {
      parked += flow.parked.size
      hasForgotten ||= flow.forgottenFrom !== null || flow.isLoading
    }
    return { parked, hasForgotten }
  }

  /** Makes a new owner's lane look for the attempts in the store. */
  start(): void {
    this.#requestPass()
    this.#beginLagging()
  }

  /** Returns true if the attempt may go to the host's queue now. Otherwise parks it. */
  offer(attempt: TaskAttempt): boolean {
    const flow = this.#flows.get(attempt.fairnessKey) ?? this.#addArrivingFlow(attempt.fairnessKey)
    const isBehindOthers = flow.parked.size > 0 || flow.forgottenFrom !== null || flow.isLoading
    if (!flow.hasWindow || isBehindOthers || !this.#hasRoomIn(flow)) {
      flow.parked.add(attempt)
      this.#beginLagging()
      return false
    }
    flow.window.add(attempt)
    flow.hasHadTurn = true
    return true
  }

  parked(): TaskAttempt[] {
    return [...this.#flows.values()].flatMap(({ parked }) => [...parked])
  }

  isParked(attempt: TaskAttempt): boolean {
    return this.#flows.get(attempt.fairnessKey)?.parked.has(attempt) === true
  }

  /** Removes an attempt that no longer waits here, if the lane has it. */
  remove(attempt: TaskAttempt): void {
    const flow = this.#flows.get(attempt.fairnessKey)
    if (flow === undefined) return
    const wasInWindow = flow.window.delete(attempt)
    const wasParked = flow.parked.delete(attempt)
    if (wasInWindow || wasParked) this.#advance(flow)
    if (wasInWindow) this.#reportProgress()
  }

  /** Drops a parked attempt, whose run has its entry in the index at `position`. */
  forget(attempt: TaskAttempt, position: ReadyPosition): void {
    const flow = this.#flows.get(attempt.fairnessKey)
    if (flow?.hasWindow) rewind(flow, position)
    else this.#requestPass()
    this.remove(attempt)
  }

  /** Makes the lane look for forgotten attempts of any key. */
  #requestPass(): void {
    this.#needsPass = true
    this.#maybeReadKeys()
  }

  /** Further arrivals are not progress, or they would keep other lanes waiting for one that has stalled. */
  #beginLagging(): void {
    if (this.#isLagging) return
    this.#isLagging = true
    this.#reportProgress()
  }

  #reportProgress(): void {
    if (!this.#isLagging) return
    this.#isLagging = this.#flows.size > 0 || this.#hasUnknownKeys
    this.#host.onProgress(this.#lane, { hasMore: this.#isLagging })
  }

  get #hasUnknownKeys(): boolean {
    return this.#pass !== null || this.#needsPass
  }

  /** The size to which a window is refilled. Keys that are yet to be found must not wait behind large windows. */
  get #windowSize(): number {
    if (this.#hasUnknownKeys) return 1
    return Math.ceil(this.#capacity * Math.min(KEY_SHARE, 1 / this.#windows))
  }

  /** While the host has memory to spare, a window takes any number of attempts. */
  #hasRoomIn(flow: Flow): boolean {
    if (this.#isCrowded) return !flow.hasHadTurn
    return flow.window.size < this.#windowSize || !this.#host.isFull()
  }

  #addArrivingFlow(fairnessKey: string): Flow {
    if (!this.#hasUnknownKeys && this.#windows >= this.#arrivingKeysMax && this.#host.isFull()) {
      this.#isCrowded = true
      this.#needsPass = true
    }
    const flow = this.#addFlow(fairnessKey)
    if (!this.#hasUnknownKeys) this.#openWindow(flow)
    return flow
  }

  #addFlow(fairnessKey: string): Flow {
    const flow: Flow = {
      fairnessKey,
      hasWindow: false,
      window: new Set(),
      parked: new Set(),
      forgottenFrom: null,
      isLoading: false,
      hasHadTurn: false,
    }
    this.#flows.set(fairnessKey, flow)
    return flow
  }

  #openWindow(flow: Flow): void {
    flow.hasWindow = true
    flow.hasHadTurn = false
    this.#windows++
  }

  #closeWindow(flow: Flow): void {
    this.#needsPass ||= flow.forgottenFrom !== null
    flow.forgottenFrom = null
    flow.hasWindow = false
    this.#windows--
    if (flow.parked.size === 0) this.#flows.delete(flow.fairnessKey)
    this.#maybeReadKeys()
  }

  /** Refills a flow's window if that is due, or closes it if it has no further use. Every change of a flow ends here. */
  #advance(flow: Flow): void {
    if (!flow.hasWindow) {
      if (flow.parked.size === 0) this.#flows.delete(flow.fairnessKey)
      return
    }
    if (flow.isLoading) return
    this.#releaseParked(flow)
    const mayRefill = !(this.#isCrowded && flow.hasHadTurn) && flow.window.size <= this.#windowSize / 2
    if (mayRefill && flow.forgottenFrom !== null) this.#refill(flow, flow.forgottenFrom)
    else if (flow.window.size === 0) this.#closeWindow(flow)
  }

  /** Moves the oldest parked attempts into the window, but none ahead of an older one that is forgotten. */
  #releaseParked(flow: Flow): void {
    if (flow.parked.size === 0 || flow.window.size > this.#windowSize / 2) return
    const untilMs = flow.forgottenFrom?.readyAt ?? Number.POSITIVE_INFINITY
    const candidates = [...flow.parked].filter(({ readyAt }) => readyAt <= untilMs)
    const released: TaskAttempt[] = []
    for (const attempt of candidates.sort((a, b) => a.readyAt - b.readyAt)) {
      if (!this.#hasRoomIn(flow)) break
      flow.parked.delete(attempt)
      flow.window.add(attempt)
      flow.hasHadTurn = true
      released.push(attempt)
    }
    if (released.length > 0) this.#host.enqueue(released)
  }

  #refill(flow: Flow, from: ReadyPosition): void {
    flow.forgottenFrom = null
    // Runs that are in memory have entries too, so a page is never very short.
    const limit = Math.max(this.#windowSize, Math.min(this.#capacity, PASS_PAGE_ENTRIES))
    const page = readReadyIndex(this.#shard, this.#lane, { from, isOneKey: true, limit })
    this.#load(flow, page).catch(this.#shard.end)
  }

  /** Loads as many of a page's runs as the window needs. That parks their attempts, which `#advance` then releases. */
  async #load(flow: Flow, reading: ReadyPage | Promise<ReadyPage>): Promise<void> {
    flow.isLoading = true
    const { entries, next } = await reading
    // A run in memory has all its attempts. If it is evicted later, `forget` notes its position.
    const forgotten = entries.filter(({ id }) => !this.#shard.activations.has(id))
    const count = Math.max(1, this.#windowSize - flow.window.size)
    await Promise.all(forgotten.slice(0, count).map(({ id }) => this.#shard.load(id)))
    rewind(flow, forgotten[count] ?? next)
    flow.isLoading = false
    this.#advance(flow)
    this.#reportProgress()
  }

  /** A crowded lane waits until half of its windows are free, so that one read finds many keys. */
  #maybeReadKeys(): void {
    const hasRoom = !this.#isCrowded || this.#windows <= this.#capacity / 2
    if (this.#isReadingKeys || !hasRoom || !this.#hasUnknownKeys) return
    this.#isReadingKeys = true
    this.#readKeys().catch(this.#shard.end)
  }

  async #readKeys(): Promise<void> {
    let hasRoom = true
    while (hasRoom && this.#hasUnknownKeys) {
      if (this.#pass === null) this.#needsPass = false
      const pass = this.#pass ?? { nextKey: '', keys: 0 }
      this.#pass = pass
      const range = { from: startOfKey(pass.nextKey), isOneKey: false, limit: PASS_PAGE_ENTRIES }
      const page = await readReadyIndex(this.#shard, this.#lane, range)
      hasRoom = this.#maybeTakeKeys(pass, page)
      if (!hasRoom) this.#isCrowded = true
      else if (page.next === null) {
        this.#pass = null
        this.#isCrowded = pass.keys > this.#capacity
      }
    }
    this.#isReadingKeys = false
    if (!this.#hasUnknownKeys) this.#openAllWindows()
    this.#reportProgress()
  }

  /** Gives each key of a page a window. Returns false if the windows have run out first. */
  #maybeTakeKeys(pass: Pass, page: ReadyPage): boolean {
    for (const [fairnessKey, pageOfKey] of splitByKey(page)) {
      const known = this.#flows.get(fairnessKey)
      if (known?.hasWindow) {
        // The key may have got its window from a page that was read before one of its runs was forgotten.
        const firstForgotten = pageOfKey.entries.find(({ id }) => !this.#shard.activations.has(id))
        rewind(known, firstForgotten ?? pageOfKey.next)
      } else if (this.#windows < this.#capacity) {
        const flow = known ?? this.#addFlow(fairnessKey)
        this.#openWindow(flow)
        this.#load(flow, pageOfKey).catch(this.#shard.end)
      } else return false
      pass.nextKey = textAfter(fairnessKey)
      pass.keys++
    }
    return true
  }

  /** Called once all keys are known. The ones without a window have only attempts that are in memory. */
  #openAllWindows(): void {
    this.#isCrowded = false
    for (const flow of this.#flows.values()) if (!flow.hasWindow) this.#openWindow(flow)
    for (const flow of [...this.#flows.values()]) this.#advance(flow)
  }
}

function rewind(flow: Flow, position: ReadyPosition | null): void {
  if (position === null) return
  if (flow.forgottenFrom === null || comparePositions(position, flow.forgottenFrom) < 0) flow.forgottenFrom = position
}

/** Returns the part of a page that belongs to each fairness key, in the order of the keys. */
function splitByKey({ entries, next }: ReadyPage): Map<string, ReadyPage> {
  const pages = new Map<string, { entries: ReadyPosition[]; next: ReadyPosition | null }>()
  for (const entry of entries) {
    const { fairnessKey } = entry
    const page = pages.getOrInsert(fairnessKey, { entries: [], next: next?.fairnessKey === fairnessKey ? next : null })
    page.entries.push(entry)
  }
  return pages
}
