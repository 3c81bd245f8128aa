/** The caller's side of schedules. */
import type { Command } from '../../model/entity/calls/typed-commands.js'
import { expectName } from '../../model/entity/definition.js'
import {
  acceptsGeneration,
  type HostedScheduler,
  SCHEDULER,
  schedulerCommands,
} from '../../model/schedule/scheduler.js'
import { requireSchedule } from '../../model/schedule/state.js'
import type { Schedule, ScheduleHandle } from '../../model/schedule/types.js'
import type { AppPorts } from '../base/ports.js'
import { adviceOnLeftover, readSchedulerState } from '../storage/inspect/schedules.js'
import { type AppContext, callBuiltIn } from './built-in.js'

/** Long enough for the scheduler to move away from a host that has crashed. */
const REGISTER_TIMEOUT_MS = 30_000

export function scheduleHandle(context: AppContext, schedule: Schedule | string): ScheduleHandle {
  const { db, directory } = context
  const name = typeof schedule === 'string' ? schedule : schedule?.name
  expectName('the name of the schedule', name)
  const status = async () => requireSchedule(await readSchedulerState(db, directory.app), name)
  const call = async <Reply>(command: Command<{ name: string }, Reply>) => {
    // An app without schedules has no scheduler entity to call. Reading the status throws NOT_FOUND instead.
    if (!directory.entityTypes.has(SCHEDULER.type)) await status()
    return callBuiltIn(context, SCHEDULER, command({ name }))
  }
  return {
    status,
    pause: () => call(schedulerCommands.pause),
    resume: () => call(schedulerCommands.resume),
    trigger: () => call(schedulerCommands.trigger),
    delete: () => call(schedulerCommands.delete),
  }
}

/**
 * Sends the schedules of a starting host to the scheduler. `generation` is 0 for a self-managed host. Nothing is sent if
 * the scheduler would ignore it, as when a sleeping app wakes with the same code.
 */
export async function registerSchedules(
  context: AppContext,
  { logger, generation = 0 }: Pick<AppPorts, 'logger' | 'generation'>,
  schedules: readonly Schedule[],
  hostedTypes: ReadonlyMap<string, unknown>,
): Promise<void> {
  const { app } = context.directory
  const stored = await readSchedulerState(context.db, app)
  const isDeployed = generation > 0 || stored.generation > 0
  for (const { name, workflow, isPaused } of stored.schedules.values()) {
    if (isDeployed || isPaused || !hostedTypes.has(workflow) || schedules.some((each) => each.name === name)) continue
    logger.log(
      'warn',
      `the schedule ${name} still starts ${workflow}, but this host lacks it; ${adviceOnLeftover(app, name)}`,
    )
  }
  const definesSchedules = generation > 0 || schedules.length > 0
  if (definesSchedules && acceptsGeneration(stored, generation)) {
    const call = schedulerCommands.register({ generation, definitions: schedules })
    await callBuiltIn({ ...context, timeoutMs: REGISTER_TIMEOUT_MS }, SCHEDULER, call)
  } else if (definesSchedules && generation === 0)
    logger.log(
      'warn',
      `this host's schedules are ignored, because ${app} is deployed; change them with holdfast deploy`,
    )
  const scheduler = hostedTypes.get(SCHEDULER.type) as HostedScheduler
  scheduler.onRegistered()
}
