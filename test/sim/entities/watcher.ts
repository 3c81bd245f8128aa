import { isDeepStrictEqual } from 'node:util'
import type { App } from '../../../src/app/model/app-types.js'
import type { EntityAddress } from '../../../src/app/runtime/base/messages.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { isExpected } from './callers.js'
import type { Ledger } from './ledger.js'
import { OPENING_BALANCE, views } from './model.js'
import { randomAccount, type World } from './world.js'

type WatchMode = 'values' | 'events'

interface Update {
  readonly revision: number
  readonly value?: unknown
  readonly events?: unknown
}

/** Watches one account for a whole run. Sometimes it lags, or stops and resumes where it was. */
export class Watcher {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #target: EntityAddress
  readonly #name: string
  readonly #mode: WatchMode
  readonly #view: keyof typeof views
  readonly #seen: { readonly after: number; readonly revision: number; readonly value: unknown }[] = []
  /** The revisions after which the watcher received a COMPACTED error. */
  readonly #compactedAfter: number[] = []
  #from: number | undefined

  /** `stream` names the source of its random choices, on which the recorded seeds depend. */
  constructor(world: World, mode: WatchMode, stream: string = mode) {
    this.#world = world
    this.#random = world.cluster.random.fork(`watcher of ${stream}`)
    this.#target = randomAccount(this.#random)
    this.#name = `${this.#target.type}/${this.#target.id}`
    this.#mode = mode
    this.#view = this.#random.chance(0.2) ? 'has' : 'shown'
    this.#from = mode === 'events' ? 0 : undefined
  }

  async run(app: App, signal: AbortSignal): Promise<void> {
    const handle = app.entity(this.#target.type, this.#target.id)
    while (!signal.aborted) {
      try {
        if (this.#compactedAfter.includes(this.#from ?? -1)) this.#from = (await handle.stateAt()).revision
        const options = { from: this.#from, signal }
        const updates =
          this.#mode === 'events' ? handle.watchEvents(options) : handle.watch([this.#view, OPENING_BALANCE], options)
        await this.#read(updates)
      } catch (error) {
        if (!isExpected(error)) throw error
        if (error.code === 'COMPACTED') this.#compactedAfter.push(this.#from!)
        this.#world.count(error.code)
      }
      await this.#world.sleep(this.#random.between(50, 500))
    }
  }

  *audit(ledger: Ledger): Generator<string> {
    const commits = ledger.commitsOf(this.#name)
    const who = `the watcher of ${this.#mode} of ${this.#name}`
    for (const { after, revision, value } of this.#seen) {
      const skips =
        this.#mode === 'events' &&
        commits.some((each) => each.revision > after && each.revision < revision && each.events !== undefined)
      // A view watcher returns to revision 0 if the log was purged, because no command had succeeded.
      const isReset = revision === 0 && Number.isFinite(commits.find((each) => each.revision === after)?.trimmedMs)
      if ((revision <= after && !isReset) || skips) yield `${who} got commit ${revision} after ${after}`
      if (!isDeepStrictEqual(value, this.#valueAt(ledger, revision)))
        yield `${who} got ${JSON.stringify(value)} for commit ${revision}`
    }
    for (const after of this.#compactedAfter) {
      const next = commits.find(({ revision }) => revision > after)
      const endsLog = after > 0 && (next === undefined || next.isFirst)
      const needed = endsLog ? commits.find(({ revision }) => revision === after) : next
      if (!Number.isFinite(needed?.trimmedMs)) yield `${who} was denied commit ${after + 1}, which is kept`
    }
  }

  /** Yields a line if the watcher has not caught up yet. */
  *lag(ledger: Ledger): Generator<string> {
    const commits = ledger.commitsOf(this.#name)
    const last = commits.at(-1)?.revision ?? 0
    const isBehind =
      this.#mode === 'events'
        ? commits.some(({ revision, events }) => revision > this.#from! && events !== undefined)
        : !isDeepStrictEqual(this.#seen.at(-1)?.value, this.#valueAt(ledger, last))
    if (isBehind) yield `the watcher of ${this.#mode} of ${this.#name} is at commit ${this.#from} of ${last}`
  }

  async #read(updates: AsyncIterable<Update>): Promise<void> {
    for await (const { revision, value, events } of updates) {
      this.#seen.push({ after: this.#from ?? -1, revision, value: events ?? value })
      this.#from = revision
      this.#world.count('updates')
      if (this.#world.isHealed) continue
      if (this.#random.chance(0.05)) return
      if (this.#random.chance(0.1)) await this.#world.sleep(this.#random.between(0, 2_000))
    }
  }

  #valueAt(ledger: Ledger, revision: number): unknown {
    if (this.#mode === 'events') return ledger.commitsOf(this.#name).find((each) => each.revision === revision)?.events
    const shown = ledger.shownBy(this.#name)[revision]
    return shown && views[this.#view]({ shown }, OPENING_BALANCE)
  }
}
