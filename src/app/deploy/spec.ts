import type { BatchOperation } from '../../client/types.js'
import { deployKeys } from '../../common/base/app-keys.js'
import { HoldfastError } from '../../common/base/errors.js'
import { expectName } from '../entity/definition.js'
import type { AppSpec } from './rows.js'
import type { DeployContext } from './types.js'

const EMPTY_SPEC: AppSpec = {
  generation: 0,
  release: null,
  lastReserved: 0,
  candidate: null,
  history: [],
  env: {},
  schemaVersions: [],
  isStopped: false,
}

/**
 * Reads the desired state of an app.
 *
 * @throws HoldfastError `NOT_FOUND` if the app has neither a release nor an environment.
 */
export async function readSpec({ db, app }: Pick<DeployContext, 'db' | 'app'>): Promise<AppSpec> {
  expectName('the app', app)
  const spec = await db.get<AppSpec>(deployKeys.spec(app))
  if (spec !== undefined) return spec
  const advice =
    'check the name with `holdfast app list`. An app that you host yourself has no releases, logs or variables'
  throw new HoldfastError('NOT_FOUND', `the app ${app} has never been deployed; ${advice}`)
}

/**
 * Changes an app's spec by compare-and-set, creating it if necessary. After a conflict `change` is called again, so its
 * checks hold for the spec that is replaced. The writes of `alsoWrite` are atomic with the change.
 */
export async function updateSpec(
  { db, app }: DeployContext,
  change: (spec: AppSpec) => Partial<AppSpec> | Promise<Partial<AppSpec>>,
  alsoWrite: (spec: AppSpec) => BatchOperation[] = () => [],
): Promise<AppSpec> {
  expectName('the app', app)
  for (;;) {
    const { value = EMPTY_SPEC, version = 0 } = (await db.getEntry<AppSpec>(deployKeys.spec(app))) ?? {}
    const spec = { ...value, ...(await change(value)) }
    const put = { put: deployKeys.spec(app), value: spec, ifVersion: version }
    if ((await tryBatch(db, [put, ...alsoWrite(spec)])) !== null) return spec
  }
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
