import { onAbort } from '../../../common/base/abort.js'
import type { Clock } from '../../../common/base/ports.js'
import { type Outcome, unwrapOutcome } from '../../model/entity/outcome.js'
import { joinPatchTexts, patchToText } from '../../model/entity/patch/json.js'
import { decode } from '../../model/entity/values.js'
import { type EntityAddress, LIVE_WATCHES_MAX, type LiveUpdate, type Success } from '../base/messages.js'
import type { PendingRequest } from './requests.js'
import type { WatchContext } from './watch.js'

/** No feed has this name, so the watcher gets the whole value. */
const UNKNOWN_FEED = 'unknown'

export interface LiveWatchOptions extends EntityAddress {
  readonly view: string
  readonly viewer: string | null
  /** Whether the watcher shows a value from an earlier watch. If so, it is told if the entity has been deleted since. */
  readonly hasValue?: boolean
  readonly signal: AbortSignal
}

/** The way from a watcher's last value to the newest. Watchers with the same values get the same object. */
export interface LivePatch {
  /** The patch as JSON text. It starts by replacing the whole value if the watcher has none, or is far behind. */
  readonly text: string
  /** Whether the value may not follow from the last one, because it is the first from its entity's current host. */
  readonly isReset: boolean
}

/** Takes a change. If it returns a promise, the watch gets no further one until that has resolved. */
type OnPatch = (update: LivePatch) => Promise<void> | undefined

interface Watch {
  readonly options: LiveWatchOptions
  readonly onPatch: OnPatch
  /** The entity's `type/id`. */
  readonly entity: string
  feed: string | null
  sequence: number
  /** The poll in flight that lists this watch. */
  poll: Poll | null
  hasEnded: boolean
  fail(error: unknown): void
}

interface Poll {
  readonly request: PendingRequest
  /** The number of its watches that have not ended. */
  open: number
}

/**
 * Watches live views for the sockets of a server. All watchers of an entity that are ready for their next value share
 * one long poll, so a tick costs one request and one reply. A watcher that is not ready is left out, and costs nothing.
 */
export class LivePoller {
  readonly #context: WatchContext & { readonly clock: Clock }
  #ready = new Map<string, Watch[]>()

  constructor(context: WatchContext & { readonly clock: Clock }) {
    this.#context = context
  }

  /**
   * Passes on the changes of a live view, until the signal aborts or the app closes. It waits for a value without a
   * timeout, and rejects if the view or `onPatch` fails. An async iterator would cost several promises per socket and tick.
   */
  watch(options: LiveWatchOptions, onPatch: OnPatch): Promise<void> {
    const { type, id, signal } = options
    const { polls, isClosed } = this.#context
    return new Promise((resolve, reject) => {
      if (isClosed || signal.aborted) return resolve()
      const end = () => {
        polls.delete(end)
        unlisten()
        endWatch(watch)
        resolve()
      }
      const fail = (error: unknown) => {
        reject(error)
        end()
      }
      const entity = `${type}/${id}`
      const feed = options.hasValue ? UNKNOWN_FEED : null
      const watch: Watch = { options, onPatch, entity, feed, sequence: 0, poll: null, hasEnded: false, fail }
      const unlisten = onAbort(signal, end)
      polls.add(end)
      this.#enqueue(watch)
    })
  }

  /** The poll is deferred, so that all watchers that have just got a value can join it. */
  #enqueue(watch: Watch): void {
    if (this.#ready.size === 0) this.#context.clock.defer(() => this.#flush())
    const others = this.#ready.get(watch.entity)
    if (others === undefined) this.#ready.set(watch.entity, [watch])
    else others.push(watch)
  }

  #flush(): void {
    const ready = this.#ready
    this.#ready = new Map()
    for (const all of ready.values()) {
      const watches = all.filter(({ hasEnded }) => !hasEnded)
      while (watches.length > 0) this.#poll(watches.splice(0, LIVE_WATCHES_MAX))
    }
  }

  #poll(watches: readonly Watch[]): void {
    const { type, id } = watches[0]!.options
    const listed = watches.map(({ options, feed, sequence }) => [options.view, options.viewer, feed, sequence] as const)
    const request = this.#context.requests.query({ op: 'live', type, id, watches: listed }, null)
    const poll = { request, open: watches.length }
    for (const watch of watches) watch.poll = poll
    request.promise.then(
      (reply) => this.#onReply(poll, watches, reply as Success | null),
      (error) => {
        for (const watch of watches) watch.fail(error)
      },
    )
  }

  #onReply(poll: Poll, watches: readonly Watch[], reply: Success | null): void {
    if (reply?.type !== 'live') return
    for (const update of reply.updates) this.#deliver(update, watches)
    for (const watch of watches) {
      if (watch.poll !== poll) continue
      watch.poll = null
      this.#enqueue(watch)
    }
  }

  #deliver(update: LiveUpdate, listed: readonly Watch[]): void {
    let change: LivePatch | undefined
    for (const at of update.watches) {
      const watch = listed[at]!
      if (watch.hasEnded) continue
      watch.poll = null
      watch.feed = update.feed
      watch.sequence = update.sequence
      try {
        change ??= { text: textOf(update), isReset: update.isReset }
        const taken = watch.onPatch(change)
        if (taken === undefined) this.#enqueue(watch)
        else taken.then(() => this.#enqueue(watch), watch.fail)
      } catch (error) {
        watch.fail(error)
      }
    }
  }
}

/** Throws the error of a view that has failed. */
function textOf(update: LiveUpdate): string {
  if ('patches' in update) return joinPatchTexts(update.patches)
  return patchToText([{ op: 'replace', path: '', value: unwrapOutcome(decode<Outcome>(update.outcome)) }])
}

/** Also ends the retries of a poll that has no other watch. */
function endWatch(watch: Watch): void {
  const { poll } = watch
  watch.poll = null
  watch.hasEnded = true
  if (poll === null) return
  poll.open--
  if (poll.open === 0) poll.request.resolve(null)
}
