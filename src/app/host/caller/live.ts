import { onAbort } from '../../../common/base/abort.js'
import type { Clock } from '../../../common/base/ports.js'
import { type Outcome, unwrapOutcome } from '../../entity/outcome.js'
import type { Patch } from '../../entity/patch/apply.js'
import { decode } from '../../entity/values.js'
import { type EntityAddress, LIVE_WATCHES_MAX, type LiveUpdate, type Success } from '../messages.js'
import type { PendingRequest } from './requests.js'
import type { WatchContext } from './watch.js'

export interface LiveWatchOptions extends EntityAddress {
  readonly view: string
  readonly viewer: string | null
  readonly signal: AbortSignal
}

/** The way from a watcher's last value to the newest. Watchers with the same values get the same object. */
export interface LivePatch {
  /** It starts by replacing the whole value if the watcher has none, or is far behind. */
  readonly patch: Patch
  /** Whether the value may not follow from the last one, because it is the first from its entity's current host. */
  readonly isReset: boolean
  /** The patch as the sockets send it. The first one to need it stores it here for the others. */
  json?: string
}

interface Watch {
  readonly options: LiveWatchOptions
  /** The entity's `type/id`. */
  readonly entity: string
  feed: string | null
  sequence: number
  /** The poll in flight that lists this watch. */
  poll: Poll | null
  /** Settles the reader's wait. Null ends the watch. */
  resolve(update: LivePatch | null): void
  reject(error: unknown): void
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

  /** Yields the changes of a live view. It waits for a value without a timeout, and throws if the view fails. */
  async *watch(options: LiveWatchOptions): AsyncGenerator<LivePatch> {
    const { type, id, signal } = options
    const watch: Watch = {
      options,
      entity: `${type}/${id}`,
      feed: null,
      sequence: 0,
      poll: null,
      resolve() {},
      reject() {},
    }
    const end = () => endWatch(watch)
    const unlisten = onAbort(signal, end)
    this.#context.polls.add(end)
    try {
      while (!this.#hasEnded(watch)) {
        const update = await this.#next(watch)
        if (update !== null) yield update
      }
    } finally {
      this.#context.polls.delete(end)
      unlisten()
    }
  }

  #hasEnded({ options }: Watch): boolean {
    return this.#context.isClosed || options.signal.aborted
  }

  #next(watch: Watch): Promise<LivePatch | null> {
    return new Promise((resolve, reject) => {
      watch.resolve = resolve
      watch.reject = reject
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
      const watches = all.filter((watch) => !this.#hasEnded(watch))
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
      (reply) => this.#onReply(watches, reply as Success | null),
      (error) => {
        for (const watch of watches) watch.reject(error)
      },
    )
  }

  #onReply(watches: readonly Watch[], reply: Success | null): void {
    if (reply?.type !== 'live') return
    for (const update of reply.updates) deliver(update, watches)
    for (const watch of watches) {
      if (watch.poll === null) continue
      watch.poll = null
      this.#enqueue(watch)
    }
  }
}

function deliver(update: LiveUpdate, listed: readonly Watch[]): void {
  const watches = update.watches.map((at) => listed[at]!)
  for (const watch of watches) {
    watch.poll = null
    watch.feed = update.feed
    watch.sequence = update.sequence
  }
  try {
    const change = { patch: patchOf(update), isReset: update.isReset }
    for (const watch of watches) watch.resolve(change)
  } catch (error) {
    for (const watch of watches) watch.reject(error)
  }
}

function patchOf(update: LiveUpdate): Patch {
  if ('outcome' in update) return [{ op: 'replace', path: '', value: unwrapOutcome(decode<Outcome>(update.outcome)) }]
  const { patches } = update
  return patches.length === 1 ? decode(patches[0]!) : patches.flatMap((bytes) => decode<Patch>(bytes))
}

/** Also ends the retries of a poll that has no other watch. */
function endWatch(watch: Watch): void {
  const { poll } = watch
  watch.poll = null
  watch.resolve(null)
  if (poll === null) return
  poll.open--
  if (poll.open === 0) poll.request.resolve(null)
}
