/** Finds out what a run that waits for a limit is waiting for. It reads the store, so no host is needed. */
import type { Holdfast } from '../../../../client/types.js'
import { shardNumber } from '../../../model/entity/rows.js'
import { isQueueName, LIMITER, parseLimiterId, parsePermitName, queueNameOf } from '../../../model/limit/protocol.js'
import type { LimiterState } from '../../../model/limit/state.js'
import type { RunStatus } from '../../../model/workflow/api/types.js'
import { skipOtherFormat } from '../../../model/workflow/rows/run-format.js'
import { describeCurrentFailure } from '../../../model/workflow/steps/stuck.js'
import { describeRun } from '../../../model/workflow/views/run-views.js'
import { readRunIfPresent } from '../values/liveness.js'
import { readLimiter } from './limits.js'
import { type RegisteredType, readEntityTypes } from './lists.js'
import { readQueueHead } from './queues.js'

const HOLDERS_READ_MAX = 3

/** A run that holds a permit. It has no status if it cannot be read, as just after its deletion. */
export interface LimitHolder {
  readonly workflow: string
  readonly id: string
  readonly status: RunStatus | undefined
  /** The failure that keeps the run from going on, if one does. */
  readonly failure: string | undefined
}

type RunName = Pick<LimitHolder, 'workflow' | 'id'>

/** Explains a wait for a limit that has no holder. */
export const NO_HOLDER_ADVICE =
  "No run holds it. Unless its rate is used up, the request for this run's permit has not arrived: see holdfast outbox list. If the entity or consumer that started the run is gone for good, cancel the run, and restart it."

/** Returns the first few holders of the limit with this id, which is `name` or `name/key`. */
export async function readLimitHolders(db: Holdfast, app: string, limit: string): Promise<LimitHolder[]> {
  const types = await readEntityTypes(db, [app])
  if (!isQueueName(limit)) {
    const shard = { app, type: LIMITER.type, number: shardNumber(limit, LIMITER.shards) }
    return readHoldersOf(
      { db, app },
      holdersOf((await readLimiter(db, { shard, id: limit })).state as LimiterState),
      types,
    )
  }
  const { name, key = '' } = parseLimiterId(limit)
  const workflow = types.find(({ type }) => queueNameOf(type) === name)
  const id = workflow && (await readQueueHead(db, workflow, key))
  return workflow && id ? readHoldersOf({ db, app }, [{ workflow: workflow.type, id }], types) : []
}

export function holdersOf({ holders }: LimiterState): RunName[] {
  return [...holders.keys()].map(parsePermitName)
}

/** Reads the first few of a limit's holders. It reads only the runs of `workflows`. */
export function readHoldersOf(
  { db, app }: { db: Holdfast; app: string },
  holders: readonly RunName[],
  workflows: readonly RegisteredType[],
): Promise<LimitHolder[]> {
  const entityTypes = new Map(workflows.map((row) => [row.type, row]))
  return Promise.all(
    holders.slice(0, HOLDERS_READ_MAX).map(async ({ workflow, id }) => {
      const run = await readRunIfPresent({ db, app, entityTypes }, workflow, id).catch(skipOtherFormat)
      return {
        workflow,
        id,
        status: run?.status,
        failure: run && describeCurrentFailure(describeRun(workflow, id, run)),
      }
    }),
  )
}
