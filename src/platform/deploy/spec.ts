import { expectName } from '../../app/model/entity/definition.js'
import { beingDeletedError } from '../../app/runtime/routing/incarnation.js'
import type { BatchOperation } from '../../client/types.js'
import { deployKeys } from '../../common/base/app-keys.js'
import { HoldfastError } from '../../common/base/errors.js'
import { applyRollback } from './failure.js'
import { type AppSpec, EMPTY_PLAN, EMPTY_SPEC, type Plan } from './rows.js'
import type { DeployContext } from './types.js'

type AppStore = Pick<DeployContext, 'db' | 'app'>

/**
 * Reads the desired state of an app, with an automatic rollback applied, and its plan.
 *
 * @throws HoldfastError `NOT_FOUND` if the app has neither a release nor an environment.
 */
export async function readAppRows(store: AppStore): Promise<{ spec: AppSpec; plan: Plan }> {
  const rows = await readVersionedRows(store)
  if (rows.specVersion > 0 && rows.spec.deletion !== 'done') return rows
  const advice =
    'check the name with `holdfast app list`. An app that you host yourself has no releases, logs or variables'
  throw new HoldfastError('NOT_FOUND', `the app ${store.app} has never been deployed; ${advice}`)
}

/** Whether runners manage the app, which includes one that is being deleted. */
export async function hasDeployment({ db, app }: AppStore): Promise<boolean> {
  const spec = await db.get<AppSpec>(deployKeys.spec(app))
  return spec !== undefined && spec.deletion !== 'done'
}

/** Like `readAppRows`, for the spec alone. */
export async function readSpec(store: AppStore): Promise<AppSpec> {
  return (await readAppRows(store)).spec
}

/**
 * Changes an app's spec by compare-and-set, creating it if necessary. After a conflict `change` is called again, so its
 * checks hold for the spec that is replaced. The writes of `alsoWrite` are atomic with the change.
 */
export async function updateSpec(
  { db, app }: DeployContext,
  change: (spec: AppSpec, plan: Plan) => Partial<AppSpec> | Promise<Partial<AppSpec>>,
  alsoWrite: (spec: AppSpec) => BatchOperation[] = () => [],
): Promise<AppSpec> {
  for (;;) {
    const { spec: current, plan, specVersion, planVersion } = await readVersionedRows({ db, app })
    if (current.deletion === 'started') throw beingDeletedError(app)
    const { deletion: _, ...spec } = { ...current, ...(await change(current, plan)) }
    const put = { put: deployKeys.spec(app), value: spec, ifVersion: specVersion }
    // A newer plan may hold a rollback, which has taken the next generation.
    const check = { check: deployKeys.plan(app), ifVersion: planVersion }
    if ((await tryBatch(db, [check, put, ...alsoWrite(spec)])) !== null) return spec
  }
}

/** Reads the plan first. A later plan might no longer hold a rollback that the spec does not hold yet. */
export async function readVersionedRows({ db, app }: AppStore) {
  expectName('the app', app)
  const planEntry = await db.getEntry<Plan>(deployKeys.plan(app))
  const specEntry = await db.getEntry<AppSpec>(deployKeys.spec(app))
  const plan = planEntry?.value ?? EMPTY_PLAN
  const spec = applyRollback(specEntry?.value ?? EMPTY_SPEC, plan)
  return { spec, plan, specVersion: specEntry?.version ?? 0, planVersion: planEntry?.version ?? 0 }
}

/** Writes a batch of MessagePack rows. Returns its version, or null if one of its conditions does not hold. */
export async function tryBatch(db: DeployContext['db'], operations: readonly BatchOperation[]): Promise<number | null> {
  try {
    return (await db.batch(operations, { codec: 'msgpack' })).version
  } catch (error) {
    if ((error as HoldfastError).code === 'CONDITION_FAILED') return null
    throw error
  }
}
