/**
 * Reads a run's output.
 *
 * Users get an event's position as text that also has the run's `startedAt`, which tells the run from a later one with
 * the same id. The run's owner replies with stored rows of segments.
 */
import { expectOptions, invalidArgument } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { OutputEvent, OutputOptions } from '../../model/workflow/api/run-types.js'
import type { RunStatus } from '../../model/workflow/api/types.js'
import {
  comparePositions,
  decodeChunks,
  decodeRow,
  lastPositionOf,
  type OutputPosition,
  type Segment,
  STREAM_START,
} from '../../model/workflow/rows/output-rows.js'
import type { OutputPage, OutputRequest, RunAddress } from '../base/messages.js'
import { onceStarted } from './await-start.js'
import { type AppContext, requireEntityType } from './built-in.js'
import { awaitPoll } from './poll.js'

/** The events that one reply of the run's owner has brought. Transports send them together. */
export interface OutputBatch {
  /** Empty in the first batch, if the run has no new output yet. */
  readonly events: readonly OutputEvent[]
  /** Set in the last batch. */
  readonly endedAs?: RunStatus | undefined
}

/** Implements `run.output`. It long-polls the run's current owner whenever the reader has consumed a batch. */
export async function* readOutput(
  context: AppContext,
  run: RunAddress,
  options: OutputOptions,
): AsyncGenerator<OutputBatch> {
  expectOptions(options, { after: 'a string or undefined', signal: 'an AbortSignal or undefined' })
  const { signal } = options
  let request: OutputRequest = { op: 'output', ...run, ...parsePosition(options.after), isFirst: true }
  await requireEntityType(context, 'workflow', run.type)
  const poll = async () => {
    if (signal?.aborted) return null
    const pending = context.requests.query(request, request.isFirst ? context.timeoutMs : null)
    const page = await awaitPoll<OutputPage>(context, signal, pending)
    if (page !== null || signal?.aborted) return page
    throw new HoldfastError('CANCELLED', 'the app was closed while reading the output; the run continues')
  }
  let page = await onceStarted(context.clock, context.timeoutMs, poll)
  while (page !== null) {
    const { startedAt, rows, upTo, endedAs } = page
    const events = rows.flatMap(decodeRow).flatMap((segment) => eventsOf(segment, { ...request, startedAt }))
    yield { events, endedAs }
    if (endedAs !== undefined) return
    request = { ...request, startedAt, after: upTo, isFirst: false }
    page = await poll()
  }
}

/** Returns the events of a segment that come after the reader's position. */
function eventsOf(segment: Segment, { type, id, startedAt, after }: OutputRequest): OutputEvent[] {
  if (comparePositions(lastPositionOf(segment), after) <= 0) return []
  const [revision, offset] = segment.first
  const positionOf = (index: number) => formatPosition(startedAt!, [revision, offset + index])
  if (segment.type === 'chunks') {
    const { step } = segment
    // The reader's position may lie inside the segment.
    const seen = after[0] === revision ? Math.max(0, after[1] - offset + 1) : 0
    const chunks = decodeChunks(segment).slice(seen)
    return chunks.map((chunk, index) => ({ type: 'chunk', step, chunk, position: positionOf(seen + index) }))
  }
  if (segment.type !== 'trimmed') {
    const { first: _, ...event } = segment
    return [{ ...event, position: positionOf(0) }]
  }
  // A 'trimmed' segment stands for deleted events. That is an error only for a reader who continues from a position.
  if (comparePositions(after, STREAM_START) === 0) return []
  const problem = `the output of ${type}/${id} after this position is no longer kept`
  throw new HoldfastError('COMPACTED', `${problem}; read it again without a position`)
}

function formatPosition(startedAt: number, [revision, offset]: OutputPosition): string {
  return `${startedAt.toString(36)}-${revision}-${offset}`
}

function parsePosition(text: string | undefined): Pick<OutputRequest, 'startedAt' | 'after'> {
  if (text === undefined) return { startedAt: null, after: STREAM_START }
  const match = /^([\da-z]{1,10})-(\d{1,15})-(\d{1,15})$/.exec(text)
  if (match === null) throw invalidArgument('after', text, "the position of an event of this run's output")
  return { startedAt: Number.parseInt(match[1]!, 36), after: [Number(match[2]), Number(match[3])] }
}

/** Returns the event at a position, if there is one. It does not wait for new events. */
export async function readOutputEvent(
  context: AppContext,
  run: RunAddress,
  position: string,
): Promise<OutputEvent | undefined> {
  const {
    startedAt,
    after: [revision, offset],
  } = parsePosition(position)
  const after = formatPosition(startedAt!, [revision, Math.max(0, offset - 1)])
  const { value: batch } = await readOutput(context, run, { after }).next()
  return (batch as OutputBatch).events.find((event) => event.position === position)
}
