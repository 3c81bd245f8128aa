/**
 * The caller's side of erasing stored data for good (decision 0142): `App.eraseHistory`, and the helpers that it shares
 * with `Run.delete`. The owner may answer with an *obstacle*, a text that says what the erasure has to wait for.
 */
import { nominalBackoffMs } from '../../../common/base/backoff.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { LogTail } from '../../model/entity/log/log-tail.js'
import { shardNumber } from '../../model/entity/rows.js'
import { readTail } from '../base/log.js'
import type { EntityAddress, ErasureProgress, ErasureRequest, Obstacle, QueueCursor } from '../base/messages.js'
import { type AppContext, requestRepair, requireEntityType } from './built-in.js'

const POLL_BACKOFF = { initialMs: 20, maxMs: 500 }

interface EraseOptions {
  /** The last revision that the caller has seen, by default the current one. */
  readonly shown?: number | undefined
  /** Gets the number of rows dealt with so far, if an entity has more than one request can handle. */
  readonly onProgress?: ((rows: number) => void) | undefined
}

export async function eraseHistory(
  context: AppContext,
  { type, id }: EntityAddress,
  { shown, onProgress }: EraseOptions = {},
): Promise<void> {
  const { app, shards } = await requireEntityType(context, 'entity', type)
  const { tail } = await readTail(context.db, { shard: { app, type, number: shardNumber(id, shards) }, id })
  expectEntityOfRevision({ type, id }, tail, shown)
  const request = { op: 'eraseHistory', type, id, revision: shown ?? tail?.revision ?? 0 } as const
  let rows = 0
  let cursor: QueueCursor | undefined
  // The timeout applies to each request, so that any number of rows can be erased.
  await untilUnobstructed(context, `the history of ${type}/${id} was not erased`, async () => {
    for (;;) {
      const reply = await requestErasure<ErasureProgress>(context, { ...request, ...(cursor && { cursor }) })
      if (reply === null || typeof reply === 'string') return reply
      rows += reply.rows
      cursor = reply.cursor ?? cursor
      onProgress?.(rows)
    }
  })
  await passTombstones(context)
}

/** Refuses a change if the entity has been created or deleted after the revision that the caller has seen. */
export function expectEntityOfRevision(
  { type, id }: EntityAddress,
  tail: LogTail | null,
  shown: number | undefined,
): void {
  if (shown === undefined || tail === null || (tail.snapshot.createdRevision ?? tail.revision) <= shown) return
  const problem = `${type}/${id} has been deleted or created again since revision ${shown}, so nothing was done`
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; check that the action still applies`)
}

export async function requestErasure<Progress = never>(
  context: AppContext,
  request: ErasureRequest,
): Promise<Obstacle | Progress | null> {
  const doubt = `${request.type}/${request.id} may be partly erased, so repeat the call`
  return (await requestRepair(context, request, doubt)) as Obstacle | Progress | null
}

/** Repeats an attempt while it meets an obstacle, for the app's timeout. Most obstacles are gone within a moment. */
export async function untilUnobstructed(
  { clock, timeoutMs, directory }: AppContext,
  failure: string,
  tryOnce: (attempt: number) => Promise<Obstacle | null>,
): Promise<void> {
  let waitedMs = 0
  for (let attempt = 0; ; attempt++) {
    const obstacle = await tryOnce(attempt)
    if (obstacle === null) return
    if (waitedMs >= timeoutMs) {
      await directory.pause.refresh().catch(() => {})
      const note = directory.pause.isPaused ? '. The app is paused, so its messages and consumers are waiting' : ''
      throw new HoldfastError('FAILED_PRECONDITION', `${failure}, because ${obstacle}${note}`)
    }
    const delayMs = nominalBackoffMs(attempt, POLL_BACKOFF)
    await new Promise<void>((resolve) => clock.setTimer(delayMs, resolve))
    waitedMs += delayMs
  }
}

/**
 * Moves this app's estimate of the cluster's time past an erasure. An erased id keeps a tombstone with the time of the
 * erasure, and refuses older calls as late retries. The estimate lags, so a new call could otherwise look older.
 */
export async function passTombstones({ directory }: AppContext): Promise<void> {
  await directory.syncTime().catch(() => {})
}
