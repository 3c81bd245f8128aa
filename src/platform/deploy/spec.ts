import { beingDeletedError, expectName, readChecked } from '../../app/for-runners.js'
import type { BatchOperation } from '../../client/types.js'
import { deployKeys, parseReleaseKey } from '../../common/base/app-keys.js'
import { HoldfastError } from '../../common/base/errors.js'
import { applyRollback } from './failure.js'
import { isPlan, isSpec } from './row-shapes.js'
import { type AppSpec, EMPTY_PLAN, EMPTY_SPEC, type Plan } from './rows.js'
import type { AppStore, DeployContext } from './types.js'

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
  const spec = (await readChecked<AppSpec>(db, deployKeys.spec(app), isSpec))?.value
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
  const planEntry = await readChecked<Plan>(db, deployKeys.plan(app), isPlan)
  const specEntry = await readChecked<AppSpec>(db, deployKeys.spec(app), isSpec)
  const plan = { ...EMPTY_PLAN, ...planEntry?.value }
  const stored = specEntry?.value ?? (planEntry && (await recoverCounters({ db, app }, plan)))
  const spec = applyRollback({ ...EMPTY_SPEC, ...stored }, plan)
  return { spec, plan, specVersion: specEntry?.version ?? 0, planVersion: planEntry?.version ?? 0 }
}

/** A plan without a spec means that an operator has deleted a malformed spec. Its numbers must not be used again. */
async function recoverCounters({ db, app }: AppStore, plan: Plan): Promise<Partial<AppSpec>> {
  const releases = { start: deployKeys.release(app, 0), end: deployKeys.release(app, Number.MAX_SAFE_INTEGER) }
  let lastReserved = 0
  for await (const { key } of db.scan({ ...releases, keysOnly: true, reverse: true, limit: 1 }))
    lastReserved = parseReleaseKey(key).release
  return { generation: plan.generation + 1, lastReserved }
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
