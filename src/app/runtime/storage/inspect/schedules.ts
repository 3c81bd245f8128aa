/** Reads the status of an app's cron schedules from the store. */

import type { Holdfast } from '../../../../client/types.js'
import { appLimits } from '../../../model/entity/limits.js'
import { EntityMachine } from '../../../model/entity/machine.js'
import type { EntityKey } from '../../../model/entity/rows.js'
import { SCHEDULER, scheduler } from '../../../model/schedule/scheduler.js'
import type { SchedulerState } from '../../../model/schedule/state.js'
import type { ScheduleStatus } from '../../../model/schedule/types.js'
import { readTail } from '../../base/log.js'

/** Reads an app's schedules, ordered by name, directly from the store, so no host is needed. */
export async function readSchedules(db: Holdfast, app: string): Promise<ScheduleStatus[]> {
  return [...(await readSchedulerState(db, app)).schedules.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
}

export async function readSchedulerState(db: Holdfast, app: string): Promise<SchedulerState> {
  const key: EntityKey = { shard: { app, type: SCHEDULER.type, number: 0 }, id: SCHEDULER.id }
  return new EntityMachine(scheduler, key, (await readTail(db, key)).tail, appLimits).state as SchedulerState
}

/** Only a deploy deletes the schedules that the code no longer has, because a self-managed host may run a part of the app. */
export function adviceOnLeftover(app: string, name: string): string {
  return `if you have renamed or removed it, run \`holdfast schedule delete ${name} --app ${app}\``
}
