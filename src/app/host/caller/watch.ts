import { expectOptions, invalidArgument } from '../../../common/base/arguments.js'
import { expectId } from '../../entity/definition.js'
import type { AppLimits } from '../../entity/limits.js'
import { type Outcome, replyOf } from '../../entity/outcome.js'
import { decode, encodeChecked } from '../../entity/values.js'
import type { PollRequest, Success, Target, Update } from '../messages.js'
import type { WatchOptions } from '../types.js'
import type { Pending, Requests } from './requests.js'

export interface AnyWatchOptions extends WatchOptions {
  readonly view?: readonly [string, ...unknown[]]
  readonly as?: 'absolutes' | 'deltas' | 'events'
}

export interface WatchContext {
  readonly requests: Requests
  readonly limits: AppLimits
  /** Functions that end the polls that are open. */
  readonly polls: Set<() => void>
  isClosed: boolean
}

/** Polls the owner of an entity, whichever host that is, each time the reader has taken all updates. */
export async function* watch(
  context: WatchContext,
  { kind, id }: Target,
  options: AnyWatchOptions,
  deadlineMs: number,
): AsyncGenerator<object> {
  expectWatchOptions(options)
  const { as = 'absolutes', from = null, signal } = options
  const [view, ...given] = options.view ?? [null]
  const args = encodeChecked('the arguments', given, context.limits)
  const isOver = () => context.isClosed || signal?.aborted === true
  let request: PollRequest = { op: 'poll', kind, id, view, args, after: from, patchesOf: null, isFirst: true }
  while (!isOver()) {
    const reply = await until(context, signal, context.requests.query(request, request.isFirst ? deadlineMs : null))
    if (reply?.is !== 'updates') return
    for (const update of reply.updates) if (!isOver()) yield decoded(as, update)
    const patchesOf: string | null = as === 'deltas' && reply.updates.length > 0 ? reply.feed : request.patchesOf
    request = { ...request, after: reply.upTo, patchesOf, isFirst: false }
  }
}

/** Null, if the watcher is ended first. */
async function until({ polls }: WatchContext, signal: AbortSignal | undefined, poll: Pending): Promise<Success | null> {
  const end = () => poll.resolve(null)
  polls.add(end)
  signal?.addEventListener('abort', end)
  try {
    return (await poll.promise) as Success | null
  } finally {
    polls.delete(end)
    signal?.removeEventListener('abort', end)
  }
}

function decoded(as: AnyWatchOptions['as'], { n, bytes, isPatch }: Update): object {
  if (as === 'events') return { n, events: decode(bytes) }
  if (isPatch === true) return { n, patch: decode(bytes) }
  const value = replyOf(decode<Outcome>(bytes))
  return as === 'deltas' ? { n, patch: [{ op: 'replace', path: '', value }] } : { n, value }
}

function expectWatchOptions(options: AnyWatchOptions): void {
  expectOptions(options, {
    view: 'an array or nothing',
    as: 'a string or nothing',
    from: 'a whole number or nothing',
    signal: 'an AbortSignal or nothing',
  })
  const { as = 'absolutes', view } = options
  if (!['absolutes', 'deltas', 'events'].includes(as)) throw invalidArgument('as', as, 'absolutes, deltas or events')
  if ((as === 'events') !== (view === undefined)) {
    throw invalidArgument('view', view, "[name, ...arguments], or as: 'events' without a view")
  }
  if (view !== undefined) expectId('the name of the view', view[0])
}
