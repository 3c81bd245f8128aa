import { HoldfastError } from '../../../../common/base/errors.js'
import { type EntityDefinition, workflowsIn } from '../../../model/entity/definition.js'
import type { AppLimits } from '../../../model/entity/limits.js'
import { isEqualValue } from '../../../model/entity/values/equality.js'
import { isLimit } from '../../../model/limit/limit.js'
import { limiterDefinition } from '../../../model/limit/limiter.js'
import { LIMITER, type LimitSettings, type LimitSpec } from '../../../model/limit/protocol.js'
import type { SlotWarnings } from '../../../model/limit/slot-warnings.js'
import { tasksIn } from '../../../model/workflow/api/task.js'
import { type WorkflowDefinition, workflowOf } from '../../../model/workflow/definitions/definition.js'

/**
 * Adds the built-in limiter type to the types of a host that has workflows. It is added even if no limit is found,
 * because a workflow's code may name one only when it runs.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if two limits have the same name but different settings.
 */
export function withLimiter(
  definitions: ReadonlyMap<string, EntityDefinition>,
  modules: readonly object[],
  limits: AppLimits,
): ReadonlyMap<string, EntityDefinition> {
  if (definitions.has(LIMITER.type))
    throw new HoldfastError('INVALID_ARGUMENT', `the name ${LIMITER.type} is reserved; choose another`)
  const hosted = settingsByName(limitsIn(modules))
  if (workflowsIn(modules).length === 0) return definitions
  return new Map(definitions).set(LIMITER.type, limiterDefinition(hosted, limits))
}

/** Tells `warnings` of the limits that these workflows have as a whole. */
export function noteRunLimits(warnings: SlotWarnings, definitions: ReadonlyMap<string, EntityDefinition>): void {
  for (const definition of definitions.values()) {
    if (definition.category !== 'workflow') continue
    warnings.noteUser({ id: definition.type, limits: (definition as WorkflowDefinition).runLimits })
  }
}

/** Finds the limits that are exported, or that a task or workflow names in its options. */
function limitsIn(modules: readonly object[]): LimitSpec[] {
  const exported = modules.flatMap((item) => [item, ...Object.values(item)]).filter(isLimit)
  return [
    ...exported.map(({ spec }) => spec),
    ...[...tasksIn(modules).values()].flatMap(({ limits = [] }) => limits),
    ...workflowsIn(modules).flatMap((definition) => workflowOf(definition).runLimits ?? []),
  ]
}

function settingsByName(specs: readonly LimitSpec[]): ReadonlyMap<string, LimitSettings> {
  const found = new Map<string, LimitSettings>()
  for (const { name, settings } of specs) {
    if (!isEqualValue(found.getOrInsert(name, settings), settings)) {
      const problem = `the app has two different definitions of the limit ${name}`
      throw new HoldfastError('INVALID_ARGUMENT', `${problem}; define it once, or rename one`)
    }
  }
  return found
}
