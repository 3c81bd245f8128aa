/** The caller's side of watching an entity: it turns repeated long polls into a stream of values or events. */

import { expectOptions, invalidArgument } from '../../../common/base/arguments.js'
import type { EntityWatchOptions } from '../../model/app-types.js'
import { expectId } from '../../model/entity/definition.js'
import { readOnly } from '../../model/entity/patch/read-only.js'
import { isEqualValue } from '../../model/entity/values/equality.js'
import { decode } from '../../model/entity/values/values.js'
import type { EntityAddress, EventsRequest } from '../base/messages.js'
import { awaitPoll, type PollContext } from './poll.js'
import type { ViewPoller, ViewWatchOptions } from './view-poller.js'

export interface AnyWatchOptions extends EntityWatchOptions, Pick<ViewWatchOptions, 'visitor'> {
  readonly view?: readonly [string, ...unknown[]]
  readonly mode?: 'values' | 'events'
}

export interface WatchContext extends PollContext {
  readonly viewPoller: ViewPoller
}

interface Watcher extends EntityAddress, Pick<ViewWatchOptions, 'checkedArgs'> {
  readonly caller: string | null
  readonly timeoutMs: number
}

interface Versioned {
  readonly revision: number
  readonly value: unknown
  readonly notFound: true | undefined
}

/** Implements `Handle.watch`. It long-polls the entity's current owner whenever the reader has consumed all updates. */
export async function* watch(
  context: WatchContext,
  watcher: Watcher,
  options: AnyWatchOptions,
): AsyncGenerator<object> {
  expectWatchOptions(options)
  const { view, signal } = options
  const updates =
    view === undefined ? watchEvents(context, watcher, options) : watchView(context, watcher, { ...options, view })
  for await (const update of updates) {
    if (context.isClosed || signal?.aborted) return
    yield update
  }
}

async function* watchEvents(
  context: WatchContext,
  { type, id, timeoutMs }: Watcher,
  { from, signal }: AnyWatchOptions,
) {
  let request: EventsRequest = { op: 'events', type, id, after: from ?? null, isFirst: true }
  while (!context.isClosed && !signal?.aborted) {
    const reply = await awaitPoll(context, signal, context.requests.query(request, request.isFirst ? timeoutMs : null))
    if (reply?.type !== 'events') return
    for (const { revision, bytes } of reply.updates) yield { revision, ...decode<object>(bytes) }
    request = { ...request, after: reply.upTo, isFirst: false }
  }
}

async function* watchView(
  context: WatchContext,
  watcher: Watcher,
  options: AnyWatchOptions & Pick<ViewWatchOptions, 'view'>,
) {
  const { view, from, signal, visitor } = options
  let received: Versioned | undefined
  for await (const change of context.viewPoller.watch({ ...watcher, view, isLive: false, from, visitor, signal })) {
    for (const { position: revision, value, notFound } of change.valuesAfter(received?.value)) {
      // When the entity moves to another host, that host sends the last revision again, because it may run other code
      // for the view. The repetition is passed on only if the value differs. The revision `from` is known to the reader
      // too.
      const isKnown: boolean =
        received === undefined
          ? revision === from
          : revision === received.revision && notFound === received.notFound && isEqualValue(received.value, value)
      received = { revision, value, notFound }
      if (!isKnown) yield { revision, value: readOnly(value), ...(notFound && { notFound }) }
    }
  }
}

function expectWatchOptions(options: AnyWatchOptions): void {
  expectOptions(options, {
    view: 'an array or undefined',
    mode: 'a string or undefined',
    visitor: 'an array or undefined',
    from: 'a whole number or undefined',
    signal: 'an AbortSignal or undefined',
  })
  const { mode = 'values', view } = options
  if (!['values', 'events'].includes(mode)) throw invalidArgument('mode', mode, 'values or events')
  if ((mode === 'events') !== (view === undefined)) {
    throw invalidArgument('view', view, "[name, ...arguments], or mode: 'events' without a view")
  }
  if (view !== undefined) expectId('the name of the view', view[0])
}
