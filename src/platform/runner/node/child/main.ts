/**
 * The entry point of a runner's child process. It loads the library and then waits as a spare, without credentials or
 * an environment, until the runner gives it one release.
 */
// Every bundle imports this module, so load it in advance.
import '../../../../app/index.js'
import { inspect } from 'node:util'
import { maskSecrets, setMaskedTexts } from '../../../../app/model/entity/calls/masking.js'
import { messageOf } from '../../../../app/model/entity/calls/outcome.js'
import { currentHandlerScope } from '../../../../app/process/async-context.js'
import { handlesOneInput, reportInput } from '../../../../app/process/input-report.js'
import { markReleaseProcess } from '../../../../app/process/release-process.js'
import { expectInstalled } from '../../../../common/process/package.js'
import { type FromChild, type LoadRequest, TEXT_LENGTH_MAX, type ToChild, WATCHDOG_FD } from '../protocol.js'
import { runHost } from './host.js'
import { LazyHostMetrics } from './lazy-metrics.js'
import { captureConsole } from './output.js'
import { MissingPermissionsError } from './permissions.js'
import { inspectRelease } from './release.js'
import { appStackOf } from './stack.js'

// Node.js loads this class on first use, which would delay the first HTTP request.
void new Request('http://localhost')

const send = (message: FromChild) => void process.send!(message)
let metrics: LazyHostMetrics | undefined
let isPrepared = false
const { promise: stopped, resolve: stop } = Promise.withResolvers<void>()

process.on('message', (message: ToChild) => {
  if (message.kind === 'stop') return stop()
  if (message.kind === 'scrape') return void metrics?.render().then((text) => send({ kind: 'metrics', text }))
  run(message).catch((error: unknown) => {
    if (error instanceof MissingPermissionsError) send({ kind: 'denied', error: error.message })
    else send({ kind: 'failed', error: describeError(error) })
  })
})
// Report a fatal error, so that the app's status shows more than an exit code.
process.on('uncaughtExceptionMonitor', (error) => {
  if (process.listenerCount('uncaughtException') > 0) return
  // The runner kills the process as soon as it has the message.
  reportInput(WATCHDOG_FD, handlesOneInput(currentHandlerScope()))
  send({ kind: 'failed', error: describeError(error) })
})

/** Runs only once, because the app's top-level code may change all of this. */
function prepareProcess(request: LoadRequest): void {
  if (isPrepared) return
  isPrepared = true
  Object.assign(process.env, request.env)
  process.chdir(request.cwd)
  setMaskedTexts(request.maskedTexts)
  markReleaseProcess()
  // Enabled this late, Node.js parses the source maps of the app but not those of the library.
  process.setSourceMapsEnabled(true)
  captureConsole()
}

async function run(request: Exclude<ToChild, { kind: 'stop' | 'scrape' }>): Promise<void> {
  try {
    expectInstalled(request.runnerVersion)
  } catch (error) {
    return send({ kind: 'denied', error: messageOf(error) })
  }
  prepareProcess(request)
  send({ kind: 'loading' })
  if (request.kind === 'inspect') {
    const settings = connectionSettings()
    const loaded = await inspectRelease(request, send)
    // A new host connects before the app's top-level code can point these variables at another cluster.
    const isUnused = loaded.isUnused === true && connectionSettings() === settings
    return send({ kind: 'manifest', ...loaded, isUnused })
  }
  if (request.hasMetrics) metrics = new LazyHostMetrics(request.app, request.name)
  await runHost(request, send, stopped, metrics)
  // The app's own timers and connections would keep the process alive.
  process.stdout.write('', () => process.exit(0))
}

function connectionSettings(): string {
  return ['ENDPOINTS', 'CERTS', 'USER', 'PASSWORD', 'TOKEN'].map((name) => process.env[`HOLDFAST_${name}`]).join('\n')
}

/** Formats an error with only the stack frames of the app. */
function describeError(error: unknown): string {
  if (!(error instanceof Error)) return maskSecrets(inspect(error)).slice(0, TEXT_LENGTH_MAX)
  const [, missing] = /^Cannot find (?:package|module) '((?:@[^'/]+\/)?[^'./][^'/]*)/.exec(error.message) ?? []
  if (missing !== undefined) {
    const advice = `install it, and if your code does not import it, write !node_modules/${missing} in .holdfastignore`
    return `the package ${missing} is not in the release; ${advice}`
  }
  return maskSecrets(appStackOf(error)).slice(0, TEXT_LENGTH_MAX)
}
