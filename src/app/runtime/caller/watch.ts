import { onAbort } from '../../../common/base/abort.js'
import { expectOptions, invalidArgument } from '../../../common/base/arguments.js'
import { bytesEqual } from '../../../common/base/bytes.js'
import type { EntityWatchOptions } from '../../model/app-types.js'
import { expectId } from '../../model/entity/definition.js'
import type { AppLimits } from '../../model/entity/limits.js'
import { type Outcome, unwrapOutcome } from '../../model/entity/outcome.js'
import { decode, encodeChecked } from '../../model/entity/values.js'
import type { EntityAddress, PollRequest, Success, Update } from '../base/messages.js'
import type { PendingRequest, RequestTracker } from './requests.js'

export interface AnyWatchOptions extends EntityWatchOptions {
  readonly view?: readonly [string, ...unknown[]]
  readonly mode?: 'values' | 'patches' | 'events'
  /**
   * With `from`, yields the view's current value even if there is no later revision. Server-sent events need this,
   * because a deploy ends their stream, and the code of the view may have changed before it is resumed.
   */
  readonly repeatsOnResume?: boolean
}

export interface WatchContext {
  readonly requests: RequestTracker
  readonly limits: AppLimits
  /** One cancel function for each poll in flight. */
  readonly polls: Set<() => void>
  isClosed: boolean
}

/** Implements `Handle.watch`. It long-polls the entity's current owner whenever the reader has consumed all updates. */
export async function* watch(
  context: WatchContext,
  { type, id }: EntityAddress,
  options: AnyWatchOptions,
  { caller, timeoutMs }: { caller: string | null; timeoutMs: number },
): AsyncGenerator<object> {
  expectWatchOptions(options)
  const { mode = 'values', from = null, signal } = options
  const [view, ...viewArgs] = options.view ?? [null]
  const args = encodeChecked('the arguments', viewArgs, context.limits)
  const isStopped = () => context.isClosed || signal?.aborted === true
  let request: PollRequest = { op: 'poll', type, id, view, caller, args, after: from, baseFeed: null, isFirst: true }
  // No feed has an empty name, so a resumed watch learns the present value too.
  if (view !== null) request = { ...request, lastFeed: '' }
  /** The last value, which is not kept for patches. */
  let lastBytes: Uint8Array | undefined
  /** A new feed repeats the last revision, because its host may run other code for the view. */
  const isKnown = ({ revision, bytes }: Update) => {
    if (revision !== request.after) return false
    return request.isFirst ? !options.repeatsOnResume : lastBytes !== undefined && bytesEqual(lastBytes, bytes)
  }
  while (!isStopped()) {
    const reply = await awaitPoll(context, signal, context.requests.query(request, request.isFirst ? timeoutMs : null))
    if (reply?.type !== 'updates') return
    const updates = reply.updates.filter((update) => !isKnown(update))
    for (const update of updates) if (!isStopped()) yield decodeUpdate(mode, update)
    if (mode === 'values') lastBytes = reply.updates.at(-1)?.bytes ?? lastBytes
    const baseFeed: string | null = mode === 'patches' && updates.length > 0 ? reply.feed : request.baseFeed
    request = { ...request, after: reply.upTo, baseFeed, isFirst: false }
    if (view !== null && reply.updates.length > 0) request = { ...request, lastFeed: reply.feed }
  }
}

/** Waits for the reply to a poll. Returns null if the signal aborts or the app closes first. */
export async function awaitPoll<Reply = Success>(
  { polls }: WatchContext,
  signal: AbortSignal | undefined,
  poll: PendingRequest,
): Promise<Reply | null> {
  const end = () => poll.resolve(null)
  polls.add(end)
  const unlisten = onAbort(signal, end)
  try {
    return (await poll.promise) as Reply | null
  } finally {
    polls.delete(end)
    unlisten()
  }
}

function decodeUpdate(mode: AnyWatchOptions['mode'], { revision, bytes, isPatch }: Update): object {
  if (mode === 'events') return { revision, ...decode<object>(bytes) }
  if (isPatch === true) return { revision, patch: decode(bytes) }
  const value = unwrapOutcome(decode<Outcome>(bytes))
  return mode === 'patches' ? { revision, patch: [{ op: 'replace', path: '', value }] } : { revision, value }
}

function expectWatchOptions(options: AnyWatchOptions): void {
  expectOptions(options, {
    view: 'an array or undefined',
    mode: 'a string or undefined',
    repeatsOnResume: 'true or false or undefined',
    from: 'a whole number or undefined',
    signal: 'an AbortSignal or undefined',
  })
  const { mode = 'values', view } = options
  if (!['values', 'patches', 'events'].includes(mode)) throw invalidArgument('mode', mode, 'values, patches or events')
  if ((mode === 'events') !== (view === undefined)) {
    throw invalidArgument('view', view, "[name, ...arguments], or mode: 'events' without a view")
  }
  if (view !== undefined) expectId('the name of the view', view[0])
}
