import { availableParallelism } from 'node:os'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { impliedFieldsOf } from '../../../../app/http/lists/fields.js'
import { checkHttpOptions } from '../../../../app/http/service.js'
import { messageOf } from '../../../../app/model/entity/calls/outcome.js'
import { definitionOf, definitionsIn, isRunnable } from '../../../../app/model/entity/definition.js'
import { ROLLING_LOG } from '../../../../app/model/entity/log/log-policy.js'
import { observeTaskDefinitions, tasksIn } from '../../../../app/model/workflow/api/task.js'
import { RUN_LOG } from '../../../../app/model/workflow/rows/run-log.js'
import { enforceDeclaredPermissions, isUnderDevRunner } from '../../../../app/process/declared-permissions.js'
import { isAppConfig, parseConfig } from '../../../../app/process/define-app.js'
import { importApp } from '../../../../app/process/import-app.js'
import { openTracer } from '../../../../app/process/monitoring/opentelemetry.js'
import { replaceDateForGood } from '../../../../app/runtime/worker/functions/globals.js'
import { connect } from '../../../../client/index.js'
import { sdkObservers } from '../../../../client/observers.js'
import { realClock } from '../../../../client/real-ports.js'
import type { Holdfast } from '../../../../client/types.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { manifestOf } from '../../../deploy/manifest.js'
import { hasFunctions, replayOpenRuns } from '../../../deploy/replay-check.js'
import type { CheckedRelease, FromChild, InspectRequest, LoadedRelease } from '../protocol.js'
import { expectGranted, readAppUser, withTables } from './permissions.js'

const HEARTBEAT_INTERVAL_MS = 1_000
const NO_VISITORS =
  'the app has no authenticate option, so visitors get 401 for all that it exposes, and only users of a cluster with TLS are served; to admit everybody, add authenticate: () => null to defineApp'

type ReleaseFile = Pick<InspectRequest, 'app' | 'file'>

let loading: Promise<Release> | undefined

/** Runs the top-level code of this process's bundle, unless it has run, and returns its exports and configuration. */
export function loadRelease(release: ReleaseFile): Promise<Release> {
  loading ??= importRelease(release)
  return loading
}

async function importRelease({ app, file }: ReleaseFile) {
  const tables = new Set<string>()
  sdkObservers.onTableDefined = (name) => tables.add(name)
  const declare = isUnderDevRunner() ? enforceDeclaredPermissions() : null
  replaceDateForGood()
  const module = await importApp(pathToFileURL(file).href)
  const [name = 'default', config = {}] = Object.entries(module).find(([, value]) => isAppConfig(value)) ?? []
  if (name !== 'default') {
    throw new HoldfastError('INVALID_ARGUMENT', `defineApp() is exported as ${name}; make it the default export`)
  }
  const parsed = parseConfig(config as object)
  const permissions = withTables(parsed.permissions, tables)
  declare?.([`host:${app}`, ...permissions])
  const definitions = Object.values(module).filter(isRunnable) as object[]
  return { module, definitions, ...parsed, permissions }
}

type Release = Awaited<ReturnType<typeof importRelease>>

/** Requests for a type that no host runs would only time out. */
function expectExposedAreExported({ definitions, http }: Release): void {
  const exported = definitionsIn(definitions)
  const exposed = (http.expose ?? []).map(({ definition }) => definitionOf(definition).type)
  const missing = [...new Set(exposed)].filter((type) => !exported.has(type))
  if (missing.length === 0) return
  const advice = 'export each definition that you pass to expose() or exposeList(), as in export { Cart }'
  throw new HoldfastError(
    'INVALID_ARGUMENT',
    `the file exposes ${missing.join(', ')} without exporting it, so no host would run it; ${advice}`,
  )
}

/**
 * A release that has its own copy of the SDK works only while the runners have that minor version (decision 0075). Each
 * copy gives its own `LogPolicy` objects to the definitions that it creates.
 */
export function ownCopyWarnings(definitions: readonly object[]): string[] {
  const foreign = [...definitionsIn(definitions).values()].filter(({ log }) => log !== ROLLING_LOG && log !== RUN_LOG)
  if (foreign.length === 0) return []
  const problem = `a copy of holdfast inside the release has defined ${foreign.map(({ type }) => type).join(', ')}`
  const advice = 'deploy the source files, or make holdfast external in your bundler'
  return [`${problem}, so the release will crash once its runners are upgraded; ${advice}`]
}

function hasHttp({ http: { expose = [], fetch, assets } }: Release): boolean {
  return expose.length > 0 || fetch !== undefined || assets !== undefined
}

function expectSomethingToRun({ definitions, http, migrate }: Release): void {
  const hasOwnCode = [http.fetch, http.assets, migrate].some((option) => option !== undefined)
  if (hasOwnCode || definitions.length > 0) return
  const definition = "export a definition, as in export const greet = fn('greet', (ctx, name) => …)"
  const routes = 'or serve routes or files, as in export default defineApp({ fetch })'
  throw new HoldfastError('INVALID_ARGUMENT', `the file exports nothing to run; ${definition}, ${routes}`)
}

/**
 * Describes a bundle, and may replay open runs or run its migration, which it reports every second. It does not open
 * the app, which would claim shards for code that may yet be refused.
 */
export async function inspectRelease(
  { app, file, mayMigrate, replays }: InspectRequest,
  send: (message: FromChild) => void,
): Promise<CheckedRelease> {
  const defined = new Set<string>()
  observeTaskDefinitions((id) => defined.add(id))
  const user = await readAppUser(app)
  const release = await loadRelease({ app, file })
  const { module, definitions, settings, http, tracing, permissions, migrate } = release
  // Whatever would keep every host from starting must fail here, because a sleeping app has no earlier host to keep.
  checkHttpOptions(http)
  expectExposedAreExported(release)
  expectSomethingToRun(release)
  if (tracing) await openTracer('')
  checkMemory(settings.memoryMb)
  if (user !== null) expectGranted(user, app, permissions)
  const exported = tasksIn(definitions)
  const warnings = [...defined]
    .filter((id) => !exported.has(id))
    .map((id) => `the task ${id} is defined but not exported, so this release will not run it`)
  warnings.push(...ownCopyWarnings(definitions))
  if (migrate === undefined && typeof module.migrate === 'function' && !isRunnable(module.migrate))
    warnings.push('the exported function migrate was not run; to run it, add export default defineApp({ migrate })')
  const refusesVisitors = user !== null || isUnderDevRunner()
  if (refusesVisitors && http.expose?.length && http.authenticate === undefined) warnings.push(NO_VISITORS)
  const manifest = {
    ...manifestOf(definitions, settings, warnings, availableParallelism()),
    hasHttp: hasHttp(release),
    lists: impliedFieldsOf(http.expose),
  }
  if (!mayMigrate) {
    const loaded: LoadedRelease = migrate === undefined ? { manifest } : { manifest, needsMigration: true }
    if (replays === undefined || !hasFunctions(definitions)) return { ...loaded, isUnused: migrate === undefined }
    send({ kind: 'replaying', ...loaded })
    const { replay, isUnused } = await replayRuns(app, definitions, replays)
    return { ...loaded, replay, isUnused: isUnused && migrate === undefined }
  }
  if (migrate === undefined) return { manifest }
  const onMigrating = () => send({ kind: 'migrating' })
  onMigrating()
  // The runner kills this process once it has the outcome, which also ends the timer.
  setInterval(onMigrating, HEARTBEAT_INTERVAL_MS)
  await runMigration(migrate)
  return { manifest }
}

async function replayRuns(app: string, definitions: object[], replays: NonNullable<InspectRequest['replays']>) {
  let hasRejection = false
  const onRejection = () => {
    hasRejection = true
  }
  // A host does not crash either if a function leaves a promise to be rejected.
  process.on('unhandledRejection', onRejection)
  const db = await connect()
  const replay = await replayOpenRuns({ db, clock: realClock, app }, definitions, replays)
  if (replay.open > 0 || replay.checked > 0) return { replay, isUnused: false }
  await db.close()
  process.off('unhandledRejection', onRejection)
  return { replay, isUnused: !hasRejection }
}

/** Runs the hook, and fails if it leaves work behind. The runner would kill that work, and activate the release. */
async function runMigration(migrate: (db: Holdfast) => Promise<unknown>): Promise<void> {
  const db = await connect()
  const unhandled = new Promise<never>((_, reject) => {
    process.on('unhandledRejection', (error) => {
      const problem = `migrate did not await a promise that was rejected: ${messageOf(error)}`
      reject(new HoldfastError('COMMAND_FAILED', `${problem}; await everything that the hook starts`))
    })
  })
  const run = async () => {
    await migrate(db)
    // Closing the client rejects the calls that the hook has not awaited.
    await db.close()
    await nextTurn()
  }
  await Promise.race([run(), unhandled])
}

function checkMemory(limitMb: number): void {
  const usedMb = Math.ceil(process.memoryUsage.rss() / 2 ** 20)
  if (usedMb <= limitMb) return
  const problem = `loading it takes ${usedMb} MiB of memory, above its limit of ${limitMb} MiB`
  throw new HoldfastError('INVALID_ARGUMENT', `${problem}; raise memoryMb in defineApp`)
}
