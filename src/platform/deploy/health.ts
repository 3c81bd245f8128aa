/** The state and the problems of an app, whether it is deployed or has self-managed hosts. */

import { type FailingOperation, keys, type Overload, type RowKey } from '../../app/model/entity/rows.js'
import { readBlockedQueues } from '../../app/runtime/diagnostics/blocked-queues.js'
import { describeFailing, failingOperationsOf } from '../../app/runtime/diagnostics/failing-operations.js'
import {
  orUnchecked,
  type Problem,
  type ProblemQuery,
  readTypeProblems,
} from '../../app/runtime/diagnostics/problems.js'
import { readFormat } from '../../app/runtime/routing/app-format.js'
import { describePause, type Pause, readHome } from '../../app/runtime/routing/home.js'
import {
  type RegisteredType,
  readEntityTypes,
  readHosts,
  type StoredEntityType,
} from '../../app/runtime/storage/inspect/lists.js'
import { connectionOf } from '../../client/connections.js'
import { encodeKey } from '../../client/data/keys.js'
import type { Holdfast } from '../../client/types.js'
import { Permissions } from '../../common/access/permissions.js'
import { deployKeys } from '../../common/base/app-keys.js'
import { hasDeployment } from './spec.js'
import { readAppStatus } from './status.js'
import type { AppStatus } from './types.js'
import { describeWaitingRuns, readWaitingRuns } from './waiting-runs.js'

/** The states that need an operator's attention. */
const FAULTY_STATES: readonly AppStatus['state'][] = ['crashing', 'no runner', 'no memory', 'unreachable', 'paused']

export interface AppHealth {
  readonly app: string
  /** A self-managed app is `active` while it has a host. The state is `unknown` if it could not be read. */
  readonly state: AppStatus['state'] | 'active' | 'no host' | 'unknown'
  /** The number of running hosts. */
  readonly hosts: number | undefined
  /** The versions of Holdfast that those hosts run. */
  readonly versions: readonly string[]
  readonly format: number | undefined
  /** Null if the app is not deployed, or if that could not be read. */
  readonly deployment: AppStatus | null
  readonly pause: Pause | null
  readonly problems: readonly Problem[]
}

export interface HealthQuery extends ProblemQuery {
  /** What the user may not read is left out. */
  readonly mayRead: (key: RowKey) => Promise<boolean>
}

/**
 * Returns a test of whether the client's user may read a row. The nodes enforce this; asking first lets a reader show
 * the part that is allowed, without denials in the audit log.
 */
export function readPermissionOf(db: Holdfast): HealthQuery['mayRead'] {
  let permissions: Promise<Permissions> | undefined
  return async (key) => {
    permissions ??= permissionsOf(db)
    return (await permissions).allowsKey('read', encodeKey(key))
  }
}

export async function permissionsOf(db: Holdfast): Promise<Permissions> {
  if (connectionOf(db).credentials.certs === undefined) return Permissions.UNLIMITED
  return Permissions.reported((await db.auth.whoAmI()).permissions)
}

/**
 * Never throws: what cannot be read becomes a problem of the kind `unchecked`. `only` names the types to check, by
 * default all.
 */
export async function readAppHealth(query: HealthQuery, app: string, only?: readonly string[]): Promise<AppHealth> {
  const [facts] = await orUnchecked(query, async () => [await readFacts(query, app)])
  if ('kind' in facts!) {
    const problems = [{ app, ...facts }]
    return {
      app,
      state: 'unknown',
      hosts: undefined,
      versions: [],
      format: undefined,
      deployment: null,
      pause: null,
      problems,
    }
  }
  const { deployment, isDeployed, pause, hosts, format, types, failing } = facts!
  const hosted = new Set(hosts.flatMap(({ entityTypes }) => entityTypes.map(({ type }) => type)))
  // Runners start the hosts of a deployed app, and its state says so if they cannot.
  const needsHosts = !isDeployed && pause === null
  const checked = types.filter(({ type }) => only?.includes(type) ?? true)
  const workflows = checked.filter(({ category }) => category === 'workflow')
  const ofTypes = checked.map((type) => readTypeProblems(query, type, needsHosts && !hosted.has(type.type)))
  const problems = [
    ...deploymentProblems(app, deployment, pause),
    ...unfitRunnerProblems(app, deployment),
    ...lostRunnerProblems(app, deployment),
    ...failingProblems(app, failing),
    ...overloadProblems(app, hosts),
    ...(await (deployment === null ? [] : rolledBackProblems(query, app, workflows))),
    ...(await (types.some(({ category }) => category === 'limiter') ? queueProblems(query, app, workflows) : [])),
    ...(await Promise.all(ofTypes)).flat(),
  ]
  const selfManaged = hosts.length > 0 ? 'active' : 'no host'
  const state = pause ? 'paused' : (deployment?.state ?? (isDeployed ? 'unknown' : selfManaged))
  const versions = [...new Set(hosts.map(({ libraryVersion }) => libraryVersion))]
  return { app, state, hosts: (deployment?.hosts ?? hosts).length, versions, format, deployment, pause, problems }
}

async function readFacts({ db, nowMs, mayRead }: HealthQuery, app: string) {
  const [hasSpec, deployedRow, { pause }, format, allHosts, allTypes] = await Promise.all([
    mayRead(deployKeys.spec(app)).then((may) => may && hasDeployment({ db, app })),
    db.getEntry(deployKeys.deployed(app)),
    readHome(db, app),
    readFormat(db, app),
    readHosts(db, [app], nowMs),
    readEntityTypes(db, [app]),
  ])
  const isReadable = await Promise.all(allTypes.map(({ type }) => mayRead(keys.shardRecord({ app, type, number: 0 }))))
  const types = allTypes.filter((_, at) => isReadable[at])
  const hosts = allHosts.filter(({ up }) => up)
  // Like other problems, a failing operation is shown only to those who may inspect its type, or the whole app.
  const mayReadAll = await mayRead(keys.errorGroups(app))
  const isVisible = (operation: FailingOperation) => mayReadAll || types.some(({ type }) => type === operation.type)
  return {
    isDeployed: hasSpec || deployedRow !== undefined,
    deployment: hasSpec ? await readAppStatus(db, app, nowMs) : null,
    pause,
    hosts,
    format: format.number,
    types,
    failing: failingOperationsOf(hosts).filter(isVisible),
  }
}

async function rolledBackProblems(
  query: HealthQuery,
  app: string,
  workflows: readonly StoredEntityType[],
): Promise<Problem[]> {
  const findings = await orUnchecked(query, async () =>
    (await readWaitingRuns({ db: query.db, app }, workflows)).map((runs) => ({
      kind: 'rolledBackRun' as const,
      type: runs.workflow.type,
      category: 'workflow' as const,
      count: runs.count,
      cause: describeWaitingRuns(runs),
    })),
  )
  return findings.map((finding) => ({ app, ...finding }))
}

async function queueProblems(
  query: HealthQuery,
  app: string,
  workflows: readonly RegisteredType[],
): Promise<Problem[]> {
  if (workflows.length === 0) return []
  const findings = await orUnchecked(query, () => readBlockedQueues(query.db, app, workflows))
  return findings.map((finding) => ({ app, ...finding }))
}

/** One cause often fails many operations, so they make one problem. */
function failingProblems(app: string, failing: readonly FailingOperation[]): Problem[] {
  if (failing.length === 0) return []
  return [
    {
      app,
      kind: 'failing',
      count: failing.length,
      cause: `${describeFailing(failing)}; the app's page in the console has the errors`,
    },
  ]
}

function overloadProblems(app: string, hosts: readonly { host: string; overload?: Overload }[]): Problem[] {
  const overloads = hosts.flatMap(({ host, overload }) => (overload ? [{ host, ...overload }] : []))
  const [worst] = overloads.toSorted((a, b) => b.waitMs - a.waitMs)
  if (worst === undefined) return []
  const queue = `the longest queue is "${worst.queue}" on ${worst.host}, with a wait of ${(worst.waitMs / 1_000).toFixed(1)} s`
  const cause = `${queue}; a large batch ends by itself, but if this lasts, make the handlers cheaper, or add machines and raise maxHosts`
  return [{ app, kind: 'overloaded', count: overloads.length, cause }]
}

/** Without any other runner, the app's state says the same. */
function unfitRunnerProblems(app: string, deployment: AppStatus | null): Problem[] {
  if (deployment === null || deployment.state === 'no runner') return []
  return deployment.unfitRunners.map(({ message }) => ({
    app,
    kind: 'deployment',
    count: 1,
    title: 'runner cannot host',
    cause: message,
  }))
}

function lostRunnerProblems(app: string, deployment: AppStatus | null): Problem[] {
  if (!deployment?.lostRunner || deployment.state === 'no runner') return []
  const { name, at } = deployment.lostRunner
  const loss = `the runner ${name} stopped answering at ${new Date(at).toISOString()}, and the others have taken over`
  return [{ app, kind: 'lostRunner', count: 1, cause: `${loss}; start it again, or start another one` }]
}

function deploymentProblems(app: string, deployment: AppStatus | null, pause: Pause | null): Problem[] {
  const problem = (title: string, cause: string): Problem[] => [{ app, kind: 'deployment', count: 1, title, cause }]
  const failed = deployment?.failedRelease
  if (failed && failed.rolledBackTo === null) return problem('crashing', failed.message)
  const rollback = failed ? problem('rolled back', failed.message) : []
  if (deployment !== null && FAULTY_STATES.includes(deployment.state))
    return [...problem(deployment.state, deployment.reason), ...rollback]
  if (pause === null) return rollback
  return problem('paused', describePause(app, pause))
}
