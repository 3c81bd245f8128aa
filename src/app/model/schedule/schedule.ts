/**
 * Defines `schedule`, validates its options, and finds the schedules among a host's definitions. scheduler.ts starts
 * the runs.
 */
import {
  expectArgument,
  expectNoExtraArguments,
  expectOptions,
  invalidArgument,
} from '../../../common/base/arguments.js'
import { COPY_VERSION, hasBrand } from '../../../common/base/brand.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { definitionsIn, type EntityDefinition, expectName, exportedBy, SCHEDULE_BRAND } from '../entity/definition.js'
import { appLimits } from '../entity/limits.js'
import { validate } from '../entity/values/schema.js'
import { cloneValue, encodeChecked } from '../entity/values/values.js'
import { expectPriority } from '../limit/priority.js'
import { expectLabels } from '../workflow/api/labels.js'
import type { Workflow } from '../workflow/api/types.js'
import { workflowOf } from '../workflow/definitions/definition.js'
import { expectNoReference } from '../workflow/rows/large-values.js'
import { expectTiming } from './cron.js'
import { expectScheduleCount, INPUT_BYTES_MAX } from './state.js'
import type { Occurrence, Schedule, ScheduleOptions } from './types.js'

/**
 * Defines a schedule, which starts a workflow or function at the times of a cron pattern. Each occurrence is started
 * once, or counted as skipped. Export it from a deployed file or list it in `createApp`, along with its workflow.
 *
 * @example
 * ```ts
 * const report = fn('report', (ctx, { scheduledAt }: Occurrence) => ctx.log.info(`report for ${scheduledAt}`))
 * const nightly = schedule('nightly', { cron: '30 2 * * *', timeZone: 'Europe/Berlin' }, report)
 * ```
 * @throws HoldfastError `INVALID_ARGUMENT` if the name or an option is invalid, or the pattern never occurs.
 */
export function schedule(
  name: string,
  options: ScheduleOptions,
  workflow: Workflow<Occurrence, unknown, unknown> | Workflow<void, unknown, unknown>,
): Schedule
/** Defines a schedule whose runs all get the same `input`, of at most 2 KiB. */
export function schedule<Input>(
  name: string,
  options: ScheduleOptions & { readonly input: NoInfer<Input> },
  workflow: Workflow<Input, unknown, unknown>,
): Schedule
export function schedule(
  name: string,
  options: ScheduleOptions & { input?: unknown },
  workflow: unknown,
  ...extra: unknown[]
): Schedule {
  expectNoExtraArguments('schedule', extra, 'the input of its runs is the option `input`')
  expectName('the name of the schedule', name)
  expectArgument('the options', options, 'an object')
  const { input, priority, labels, ...others } = options
  expectPriority(priority)
  expectLabels(labels)
  const optional = 'a string or undefined'
  expectOptions(others, { cron: 'a string', timeZone: optional, overlap: optional, catchUp: optional })
  const { cron, timeZone = 'UTC', overlap = 'skip', catchUp = 'latest' } = options
  expectTiming({ cron, timeZone })
  if (!['skip', 'queue', 'allow'].includes(overlap))
    throw invalidArgument('overlap', overlap, "'skip', 'queue' or 'allow'")
  if (!['latest', 'all', 'none'].includes(catchUp))
    throw invalidArgument('catchUp', catchUp, "'latest', 'all' or 'none'")
  if ((workflow as EntityDefinition | null)?.category !== 'workflow')
    throw invalidArgument(`the workflow of ${name}`, workflow, 'the result of workflow(), graph() or fn()')
  const { type, runSchemas, workflowVersion, queueKeyOf } = workflowOf(workflow)
  if (input !== undefined) {
    if (encodeChecked('the input', input, appLimits).length > INPUT_BYTES_MAX)
      throw invalidArgument('input', input, `at most ${INPUT_BYTES_MAX} bytes; pass the key of a larger value`)
    expectNoReference('the input', input)
    validate('the input', runSchemas.input, input)
  }
  const queue = queueKeyOf && queueOfSchedule(name, queueKeyOf, input)
  const definition = {
    name,
    workflow: type,
    cron,
    timeZone,
    overlap,
    catchUp,
    ...(priority && { priority }),
    ...(labels && { labels: { ...labels } }),
    ...(input !== undefined && { input: cloneValue(input), version: workflowVersion }),
    ...(queue && { queue }),
  }
  // The brand marks the object as a schedule, for `schedulesIn`. It is not enumerable, so that a copy is plain data and
  // can be stored.
  return Object.defineProperty(definition, SCHEDULE_BRAND, { value: COPY_VERSION })
}

/** The scheduler has none of the user's code, and so must be told the queue for which it makes its ids. */
function queueOfSchedule(name: string, queueKeyOf: (input: unknown) => string, input: unknown): string {
  const [key, laterKey] = [0, Date.UTC(2001, 1, 3, 4, 5)].map((scheduledAt) =>
    queueKeyOf(input === undefined ? ({ schedule: name, scheduledAt } satisfies Occurrence) : input),
  )
  if (key === laterKey) return key!
  const problem = `the runs of the schedule ${name} would be in several queues`
  throw new HoldfastError('INVALID_ARGUMENT', `${problem}; let the workflow's option queue ignore scheduledAt`)
}

/**
 * Returns storable copies of the schedules in a list of definitions and modules.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if there are too many, or the list lacks the workflow of one.
 */
export function schedulesIn(modules: readonly object[]): Schedule[] {
  const isSchedule = (value: unknown): value is Schedule => hasBrand(value, SCHEDULE_BRAND)
  const schedules = [...exportedBy(modules, isSchedule, ({ name }) => name).values()]
  expectScheduleCount(schedules.length)
  const definitions = definitionsIn(modules)
  for (const { name, workflow } of schedules) {
    if (definitions.get(workflow)?.category !== 'workflow')
      throw new HoldfastError('INVALID_ARGUMENT', `the schedule ${name} starts ${workflow}; export or list that too`)
  }
  return schedules.map((each) => ({ ...each }))
}
