import { availableParallelism } from 'node:os'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { checkHttpOptions } from '../../../../app/http/service.js'
import { isRunnable } from '../../../../app/model/entity/definition.js'
import { messageOf } from '../../../../app/model/entity/outcome.js'
import { observeTaskDefinitions, tasksIn } from '../../../../app/model/workflow/api/task.js'
import { isAppConfig, parseConfig } from '../../../../app/process/define-app.js'
import { importApp } from '../../../../app/process/import-app.js'
import { openTracer } from '../../../../app/process/monitoring/opentelemetry.js'
import { connect } from '../../../../client/index.js'
import { sdkObservers } from '../../../../client/observers.js'
import { realClock } from '../../../../client/real-ports.js'
import type { Holdfast } from '../../../../client/types.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { manifestOf } from '../../../deploy/manifest.js'
import { hasFunctions, replayOpenRuns } from '../../../deploy/replay-check.js'
import type { FromChild, InspectRequest, LoadedRelease } from '../protocol.js'
import { expectGranted, readAppUser, withTables } from './permissions.js'

const HEARTBEAT_INTERVAL_MS = 1_000
const NO_VISITORS =
  'the app has no authenticate option, so only users of the cluster can call what it exposes; to admit everybody, add authenticate: () => null'

/** Runs the top-level code of a bundle, and returns its exports and configuration. */
export async function loadRelease(file: string) {
  const tables = new Set<string>()
  sdkObservers.onTableDefined = (name) => tables.add(name)
  const module = await importApp(pathToFileURL(file).href)
  if (!Object.values(module).some(isRunnable)) {
    const example = "export const greet = fn('greet', (ctx, name) => …)"
    throw new HoldfastError('INVALID_ARGUMENT', `the file exports nothing to run; write, for example, ${example}`)
  }
  const [name = 'default', config = {}] = Object.entries(module).find(([, value]) => isAppConfig(value)) ?? []
  if (name !== 'default') {
    throw new HoldfastError('INVALID_ARGUMENT', `defineApp() is exported as ${name}; make it the default export`)
  }
  const parsed = parseConfig(config as object)
  return { module, ...parsed, permissions: withTables(parsed.permissions, tables) }
}

/**
 * Describes a bundle, and may replay open runs or run its migration, which it reports every second. It does not open
 * the app, which would claim shards for code that may yet be refused.
 */
export async function inspectRelease(
  { app, file, mayMigrate, replays }: InspectRequest,
  send: (message: FromChild) => void,
): Promise<LoadedRelease> {
  const defined = new Set<string>()
  observeTaskDefinitions((id) => defined.add(id))
  const user = await readAppUser(app)
  const { module, settings, http, tracing, permissions, migrate } = await loadRelease(file)
  // Whatever would keep every host from starting must fail here, because a sleeping app has no earlier host to keep.
  checkHttpOptions(http)
  if (tracing) await openTracer('')
  checkMemory(settings.memoryMb)
  if (user !== null) expectGranted(user, app, permissions)
  const exported = tasksIn([module])
  const warnings = [...defined]
    .filter((id) => !exported.has(id))
    .map((id) => `the task ${id} is defined but not exported, so this release will not run it`)
  if (migrate === undefined && typeof module.migrate === 'function' && !isRunnable(module.migrate))
    warnings.push('the exported function migrate was not run; to run it, add export default defineApp({ migrate })')
  if (user !== null && http.expose?.length && http.authenticate === undefined) warnings.push(NO_VISITORS)
  const manifest = manifestOf([module], settings, warnings, availableParallelism())
  if (!mayMigrate) {
    const loaded: LoadedRelease = migrate === undefined ? { manifest } : { manifest, needsMigration: true }
    if (replays === undefined || !hasFunctions([module])) return loaded
    send({ kind: 'replaying', ...loaded })
    // A host does not crash either if a function leaves a promise to be rejected.
    process.on('unhandledRejection', () => {})
    return {
      ...loaded,
      replay: await replayOpenRuns({ db: await connect(), clock: realClock, app }, [module], replays),
    }
  }
  if (migrate === undefined) return { manifest }
  const onMigrating = () => send({ kind: 'migrating' })
  onMigrating()
  // The runner kills this process once it has the outcome, which also ends the timer.
  setInterval(onMigrating, HEARTBEAT_INTERVAL_MS)
  await runMigration(migrate)
  return { manifest }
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
