/**
 * Deletes an app together with its deployment (decision 0142). The spec and the plan stay, with nothing except their
 * counters. So generations, releases and host ids are never reused, and a runner that was cut off needs no special case.
 */
import {
  commitGuarded,
  deleteApp,
  deleteAppRows,
  deleteGuarded,
  expectNoHosts,
  keyGroupsUnder,
} from '../../app/runtime/storage/app-deletion.js'
import { APP_KEY_TAG, deployKeys } from '../../common/base/app-keys.js'
import { HoldfastError } from '../../common/base/errors.js'
import { type AppSpec, EMPTY_PLAN, EMPTY_SPEC, type Plan } from './rows.js'
import { hasDeployment, readVersionedRows, tryBatch } from './spec.js'
import type { DeployContext } from './types.js'
import { poll, readAppRunners } from './waiting.js'

/**
 * Stops an app, and deletes its data, releases, environment and logs. It also accepts an app that is not deployed. Returns
 * false if there is no such app. After a failure, the app cannot run or be deployed until the call has been repeated.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if a host that no runner has started is running.
 */
export async function deleteDeployedApp(context: DeployContext): Promise<boolean> {
  const { db, app } = context
  if (!(await hasDeployment(context))) return deleteApp(db, app)
  await expectNoHosts(db, app, ({ planned }) => planned === undefined)
  const { spec, version } = await beginDeletion(context)
  const guard = { check: deployKeys.spec(app), ifVersion: version }
  const { lastHostId } = await waitForExits(context)
  const spans = [
    ...[deployKeys.release(app), deployKeys.manifest(app)].map((start) => ({ start, end: [...start, []] })),
    keyGroupsUnder([APP_KEY_TAG, '$code', app]),
  ]
  for (const span of spans) await deleteGuarded(db, span, guard)
  await deleteAppRows(db, app)
  // The logs go last, because a runner stores the last lines of a host after its exit.
  await deleteGuarded(db, keyGroupsUnder([APP_KEY_TAG, '$logs', app]), guard)
  await commitGuarded(db, guard, [
    { put: deployKeys.spec(app), value: { ...spec, isStopped: false, deletion: 'done' } satisfies AppSpec },
    { put: deployKeys.plan(app), value: { ...EMPTY_PLAN, generation: spec.generation, lastHostId } satisfies Plan },
    { delete: deployKeys.deployed(app) },
    { delete: deployKeys.wake(app) },
  ])
  return true
}

/** Empties the spec, which stops the hosts, removes the secrets, and cancels a deploy in progress. */
async function beginDeletion({ db, app }: DeployContext): Promise<{ spec: AppSpec; version: number }> {
  for (;;) {
    const { spec: current, specVersion, planVersion } = await readVersionedRows({ db, app })
    const { generation, lastReserved } = current
    const counters = { generation: generation + 1, lastReserved, cancelled: lastReserved }
    const spec: AppSpec = { ...EMPTY_SPEC, ...counters, isStopped: true, deletion: 'started' }
    const version = await tryBatch(db, [
      { check: deployKeys.plan(app), ifVersion: planVersion },
      { put: deployKeys.spec(app), value: spec, ifVersion: specVersion },
    ])
    if (version !== null) return { spec, version }
  }
}

/** Waits for the hosts of live runners, whose tasks get their grace period. Other hosts are fenced instead. */
async function waitForExits(context: DeployContext): Promise<Plan> {
  const exited = await poll(context, async () => {
    const [{ plan }, runners] = await Promise.all([readVersionedRows(context), readAppRunners(context)])
    return plan.hosts.some(({ runner }) => runners.some(({ name }) => name === runner)) ? undefined : plan
  })
  if (exited !== undefined) return exited
  const problem = `${context.app} is stopped for good, but its hosts are still finishing tasks`
  throw new HoldfastError('UNAVAILABLE', `${problem}; repeat the command to delete its data`)
}
