/**
 * Deletes all rows of an app (decision 0142).
 *
 * A deletion begins by rewriting the app's incarnation row. Hosts make their heartbeats and their claims of shards
 * conditional on that row's version, so from then on they are fenced: those writes fail. The row is deleted last.
 */
import type { BatchOperation, Holdfast } from '../../../client/types.js'
import { APP_KEY_TAG, deployKeys } from '../../../common/base/app-keys.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { Version } from '../../../common/base/ids.js'
import { versionMs } from '../../../common/base/version.js'
import { expectName } from '../../model/entity/definition.js'
import { type HostRow, type KeySpan, keys, type RowKey } from '../../model/entity/rows.js'
import { hostLabel } from '../../model/entity/shard/host-name.js'
import { isEqualValue } from '../../model/entity/values/equality.js'
import type { IncarnationRow } from '../routing/app-incarnation.js'
import { readAppRegistry } from '../routing/directory.js'
import { HOST_EXPIRY_MS } from '../routing/failure-detector.js'

const PAGE_ROWS = 400
const PASSES_MAX = 10

/**
 * Permanently deletes an app that you host yourself: its entities, runs, consumers, schedules and indexes. Keys, tables
 * and buckets that its code has written with `db` stay. Resolves with false if there was no such app.
 *
 * Close its hosts first. One that was unreachable closes itself when it returns, and commits nothing. If the call fails
 * midway, no host can start until you have repeated it. It needs the permission `host:APP`.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if a host is running, or if the app is deployed. `holdfast app delete` also
 * deletes deployed apps.
 * @example
 * ```ts
 * await deleteApp(db, 'preview-17')
 * ```
 */
export async function deleteApp(db: Holdfast, app: string): Promise<boolean> {
  expectName('app', app)
  // Only a deployed app has a spec. Its type, `AppSpec`, is in a layer that this one may not import.
  const spec = await db.get<{ readonly deletion?: string }>(deployKeys.spec(app))
  if (spec !== undefined && spec.deletion !== 'done') {
    const advice = `delete it with its releases, secrets and logs by running \`holdfast app delete ${app} --yes\``
    throw new HoldfastError('FAILED_PRECONDITION', `the app ${app} is deployed; ${advice}`)
  }
  await expectNoHosts(db, app)
  return deleteAppRows(db, app)
}

/** Throws if a host has a recent heartbeat. Safety does not depend on this, because an overlooked host is fenced. */
export async function expectNoHosts(
  db: Holdfast,
  app: string,
  isRelevant: (host: Pick<HostRow, 'planned'>) => boolean = () => true,
): Promise<void> {
  // This batch changes nothing, and its check always passes. Its version tells the cluster's current time.
  const { version } = await db.batch([{ check: keys.hosts(app, ''), ifAbsent: true }])
  const aliveSinceMs = versionMs(version as Version) - HOST_EXPIRY_MS
  const { hosts } = await readAppRegistry(db, app)
  const running = [...hosts].filter(([, host]) => isRelevant(host) && host.writtenMs >= aliveSinceMs)
  if (running.length === 0) return
  const names = running.map(([name]) => hostLabel(name)).join(', ')
  throw new HoldfastError('FAILED_PRECONDITION', `the app ${app} is still run by ${names}; stop those hosts first`)
}

/** Fences the app's hosts, and deletes the rows that they write. Returns whether there were any. */
export async function deleteAppRows(db: Holdfast, app: string): Promise<boolean> {
  const key = keys.incarnation(app)
  // From now on no shard can be claimed, and an earlier claim ends once the record of its shard is deleted.
  const { version } = await db.put(key, { isDeleting: true } satisfies IncarnationRow, { codec: 'msgpack' })
  const guard = { check: key, ifVersion: version }
  const hadRows = await deleteGuarded(db, keyGroupsUnder([APP_KEY_TAG, app]), guard)
  await commitGuarded(db, guard, [{ delete: keys.apps(app) }, { delete: deployKeys.home(app) }, { delete: key }])
  return hadRows
}

/**
 * Returns the span of the keys whose first element (their key group) is the tuple `group`, or begins with it. A group
 * that continues with a nested tuple is outside the span.
 */
export function keyGroupsUnder(group: RowKey): KeySpan {
  return { start: [group], end: [[...group, []]] }
}

/**
 * A condition on every batch of a deletion, which fails once another deletion has taken over. Without it, a slow
 * deletion could go on after the other has finished, and hit a new app of the same name.
 */
interface Guard {
  readonly check: RowKey
  readonly ifVersion: number
}

/** Deletes a span, except the guard's row, until a whole pass finds nothing. Returns whether it has deleted anything. */
export async function deleteGuarded(db: Holdfast, span: KeySpan, guard: Guard): Promise<boolean> {
  for (let pass = 0; pass < PASSES_MAX; pass++) {
    if ((await deleteOnce(db, span, guard)) === 0) return pass > 0
  }
  throw new HoldfastError(
    'UNAVAILABLE',
    'some process keeps writing rows of the app; stop it, and delete the app again',
  )
}

async function deleteOnce(db: Holdfast, span: KeySpan, guard: Guard): Promise<number> {
  let count = 0
  for (let { start } = span; ;) {
    const rows = db.scan({ ...span, start, limit: PAGE_ROWS, keysOnly: true })
    const page = await Array.fromAsync(rows, ({ key }) => key as RowKey)
    const deletes = page.filter((key) => !isEqualValue(key, guard.check)).map((key) => ({ delete: key }))
    if (deletes.length > 0) await commitGuarded(db, guard, deletes)
    count += deletes.length
    if (page.length < PAGE_ROWS) return count
    start = page.at(-1)!
  }
}

export async function commitGuarded(db: Holdfast, guard: Guard, writes: readonly BatchOperation[]): Promise<void> {
  try {
    await db.batch([guard, ...writes], { codec: 'msgpack' })
  } catch (error) {
    if ((error as HoldfastError).code !== 'CONDITION_FAILED') throw error
    const advice = 'if `holdfast app list` keeps showing the app, delete it again'
    throw new HoldfastError('OUTCOME_UNKNOWN', `another deletion of the app has taken over; ${advice}`, {
      cause: error,
    })
  }
}
