/** Sets up the subprocesses for a host's isolated tasks, which are those that must not share the host's process. */
import { pathToFileURL } from 'node:url'
import { connectionOf } from '../../../client/connections.js'
import type { Holdfast } from '../../../client/types.js'
import type { Duration } from '../../../common/base/duration.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { maskedTexts } from '../../model/entity/calls/masking.js'
import { messageOf } from '../../model/entity/calls/outcome.js'
import { tasksIn } from '../../model/workflow/api/task.js'
import { callTimeoutMs } from '../../runtime/caller/handle.js'
import { SubprocessPool } from './pool.js'
import { IS_SUBPROCESS, type LoadRequest } from './protocol.js'

interface IsolationOptions extends Partial<Omit<LoadRequest['app'], 'timeout'>> {
  readonly timeout?: Duration | undefined
  readonly name: string
  readonly modules: readonly object[]
  readonly isolatedModule?: string | undefined
  /**
   * The memory limit of a deployed host, and undefined in any other. The `isolatedModule` of a deployed host is the
   * bundle of its release, which exports every task and so needs no trial load.
   */
  readonly hostMemoryMb: number | undefined
}

/**
 * Returns the pool for a host's isolated tasks, if it needs one.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if a subprocess could not run them.
 */
export async function openSubprocessPool(db: Holdfast, options: IsolationOptions): Promise<SubprocessPool | undefined> {
  const { name, timeout, insecure, tracing, modules, isolatedModule, hostMemoryMb } = options
  // A subprocess has imported `isolatedModule`, and that module calls `createApp` with definitions. The host puts the
  // module's name in front of this message, so "it" means the module.
  if (modules.length > 0 && IS_SUBPROCESS in globalThis)
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      'it starts a host; move the tasks to a file that does not call createApp',
    )
  const isolated = [...tasksIn(modules).values()].filter(({ isolation }) => isolation !== null)
  const tasks = isolated.map(({ id }) => id)
  // A deployed host needs a pool even without isolated tasks, because it also isolates tasks that may have crashed a
  // host.
  if (tasks.length === 0 && hostMemoryMb === undefined) return undefined
  if (isolatedModule === undefined) {
    const advice = "name the file that exports it, as in isolatedModule: import.meta.resolve('./tasks.js')"
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      `the task ${tasks[0]} is isolated, so a subprocess must import it; ${advice}`,
    )
  }
  const module = isolatedModule.startsWith('file:') ? isolatedModule : pathToFileURL(isolatedModule).href
  const { credentials, addresses } = connectionOf(db)
  // A `Temporal.Duration` cannot be sent to another process.
  const app = { name, timeout: timeout === undefined ? undefined : callTimeoutMs(timeout), insecure, tracing }
  const pool = new SubprocessPool(
    () => ({ module, tasks, app, maskedTexts: maskedTexts(), cluster: { ...credentials, endpoints: addresses() } }),
    hostMemoryMb,
  )
  try {
    if (hostMemoryMb === undefined) await pool.prepare(isolated[0]!)
    return pool
  } catch (cause) {
    await pool.close()
    const code = (cause as HoldfastError).code === 'UNAVAILABLE' ? 'UNAVAILABLE' : 'INVALID_ARGUMENT'
    throw new HoldfastError(code, `a subprocess cannot load isolatedModule ${module}: ${messageOf(cause)}`, { cause })
  }
}
