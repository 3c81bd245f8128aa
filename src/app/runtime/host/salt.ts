/**
 * A workflow's *salt* is a secret random text that goes into the generated values of its runs, such as `ctx.uuid()`.
 * The first host of the workflow stores it, and it never changes.
 */
import { HoldfastError } from '../../../common/base/errors.js'
import type { EntityDefinition } from '../../model/entity/definition.js'
import { keys } from '../../model/entity/rows.js'
import { type WorkflowDefinition, workflowOf } from '../../model/workflow/definitions/definition.js'
import { digest } from '../../model/workflow/state/digest.js'
import type { AppPorts } from '../base/ports.js'

export function withSalt(workflow: EntityDefinition, salt: string): WorkflowDefinition {
  return { ...workflowOf(workflow), salt }
}

/**
 * Returns the salt of a workflow, and creates it if there is none yet. Whoever knows it can predict `ctx.uuid()`, so it
 * is not stored with the workflow's registration, which every caller reads.
 */
export async function ensureSalt(
  ports: Pick<AppPorts, 'db' | 'random'>,
  app: string,
  workflow: string,
): Promise<string> {
  const { db, random } = ports
  const key = keys.salt(app, workflow)
  const stored = await db.get<string>(key)
  if (stored !== undefined) return stored
  // Each draw has at least 32 random bits.
  const salt = digest(random.next(), random.next(), random.next(), random.next())
  try {
    await db.put(key, salt, { codec: 'msgpack', ifAbsent: true })
    return salt
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== 'CONDITION_FAILED') throw error
    // Another host has stored its salt first, so read that one.
    return ensureSalt(ports, app, workflow)
  }
}
