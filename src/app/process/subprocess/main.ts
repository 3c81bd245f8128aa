/**
 * The entry point of a subprocess, which runs the attempts of an isolated task, one at a time. The host first sends
 * `load`, and then one `run` for each attempt.
 */

import { writeFileSync } from 'node:fs'
import { format, inspect } from 'node:util'
import { connect } from '../../../client/index.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { toLeveledLogger } from '../../../common/base/logger.js'
import type { Logger } from '../../../common/base/ports.js'
import { setMaskedTexts } from '../../model/entity/calls/masking.js'
import { messageOf } from '../../model/entity/calls/outcome.js'
import { isTask } from '../../model/workflow/api/task.js'
import type { TaskContext } from '../../model/workflow/api/task-types.js'
import { encodeRunValue } from '../../model/workflow/rows/large-values.js'
import { logUnhandledRejection } from '../../runtime/base/call-handler.js'
import { UnstorableResultError } from '../../runtime/base/isolation.js'
import type { HandlerScope } from '../../runtime/base/ports.js'
import { holdWhile } from '../../runtime/base/shared-switch.js'
import { callTask } from '../../runtime/worker/call-task.js'
import { ChunkEncoder } from '../../runtime/worker/chunk-encoder.js'
import { encodeProgress } from '../../runtime/worker/heartbeats.js'
import { appForStep } from '../../runtime/worker/step-app.js'
import { inHandlerScope, traceNewPromises } from '../async-context.js'
import { createApp } from '../create-app.js'
import { inheritDeclaredPermissions } from '../declared-permissions.js'
import { importApp } from '../import-app.js'
import { runInTrace } from '../monitoring/opentelemetry.js'
import { creatorOf } from '../promise-creators.js'
import {
  decodeMessage,
  encodeMessage,
  type FromSubprocess,
  IS_SUBPROCESS,
  type LoadRequest,
  MESSAGES_FD,
  packError,
  type RunTaskRequest,
  type ToSubprocess,
} from './protocol.js'

const TEXT_LENGTH_MAX = 16_384
/** A handler may call `ctx.progress` in its inner loop, so calls are combined for this long. */
const PROGRESS_INTERVAL_MS = 10

const send = (message: FromSubprocess) => writeFileSync(MESSAGES_FD, `${encodeMessage(message)}\n`)
const logger: Logger = {
  log(level, message, fields = {}) {
    const text = String(message).slice(0, TEXT_LENGTH_MAX)
    try {
      send({ kind: 'log', level, text, fields })
    } catch {
      // A field, such as a function, cannot be cloned.
      send({ kind: 'log', level, text, fields: { fields: inspect(fields) } })
    }
  },
}
const log = toLeveledLogger(logger)
let loaded: Awaited<ReturnType<typeof load>>
let controller = new AbortController()
/** Identifies the request that is being served, as the creator of promises. */
let attempt: HandlerScope | undefined

Reflect.set(globalThis, IS_SUBPROCESS, true)
process.setSourceMapsEnabled(true)
for (const method of ['debug', 'log', 'info', 'warn', 'error'] as const)
  console[method] = (...args) => log[method === 'log' ? 'info' : method](format(...args))
// A service manager may signal all processes at once, but the host decides how long its tasks get to finish.
process.on('SIGTERM', () => {})
process.on('unhandledRejection', (error, promise) => {
  // Only the attempt that has made the promise fails, and only if it is still running.
  if (attempt !== undefined && creatorOf(promise) === attempt) throw error
  logUnhandledRejection(logger, 'the task', error)
})
process.on('uncaughtException', (error) => {
  if (attempt === undefined) log.error(`the task's process crashed after its attempt had ended: ${messageOf(error)}`)
  send({ kind: 'crashed', error: packError(error) })
  process.exit(1)
})
process.on('message', (line: string) => {
  serve(decodeMessage(line)).catch((error: unknown) => send({ kind: 'threw', error: packError(error) }))
})

async function serve(request: ToSubprocess): Promise<void> {
  if (request.kind === 'abort') return controller.abort(new HoldfastError('CANCELLED', request.reason))
  attempt = { description: 'the task', timeoutMs: 0, keepsCallerContext: true, onUnhandledRejection() {} }
  try {
    await holdWhile(traceNewPromises(), () => inHandlerScope(attempt!, () => answer(request)))
  } finally {
    attempt = undefined
  }
}

async function answer(request: Exclude<ToSubprocess, { kind: 'abort' }>): Promise<void> {
  if (request.kind === 'run') return send({ kind: 'returned', value: encodeResult(await run(request)) })
  loaded = await load(request)
  send({ kind: 'returned' })
}

async function load(request: LoadRequest) {
  setMaskedTexts(request.maskedTexts)
  inheritDeclaredPermissions()
  const exported = Object.values(await importApp(request.module)).filter(isTask)
  const tasks = new Map(exported.map((task) => [task.id, task]))
  const missing = request.tasks.filter((id) => !tasks.has(id))
  if (missing.length > 0) throw new Error(`it must export ${missing.join(', ')}`)
  const db = await connect(request.cluster)
  return { tasks, db, app: await createApp(db, { ...request.app, logger: log }) }
}

async function run({ task, args, fields, keys, logFields, traceparent }: RunTaskRequest): Promise<unknown> {
  const { tasks, db } = loaded
  const app = appForStep(loaded.app, keys, { signal: () => context.signal, logFields: () => logFields })
  const { progress, write, close } = noticeSender()
  controller = new AbortController()
  const context: TaskContext = { ...fields, db, app, log, progress, write, signal: controller.signal }
  const call = () => callTask(tasks.get(task)!, context, args)
  return (traceparent === undefined ? call() : runInTrace(traceparent, call)).finally(close)
}

/**
 * Implements `ctx.progress` and `ctx.write` for one attempt, by sending messages to the host. Each chunk is sent at
 * once. Progress is sent at most every `PROGRESS_INTERVAL_MS`, with the newest checkpoint.
 */
function noticeSender() {
  const chunks = new ChunkEncoder()
  /** The newest checkpoint that has not been sent. */
  let unsent: Uint8Array | undefined
  let timer: NodeJS.Timeout | undefined
  let sentMs = Number.NEGATIVE_INFINITY
  let isClosed = false
  const flush = () => {
    clearTimeout(timer)
    send({ kind: 'progress', value: unsent })
    unsent = undefined
    timer = undefined
    sentMs = performance.now()
  }
  return {
    progress(checkpoint?: unknown) {
      if (isClosed) return
      if (checkpoint !== undefined) unsent = encodeProgress(checkpoint).slice()
      if (performance.now() - sentMs >= PROGRESS_INTERVAL_MS) flush()
      else timer ??= setTimeout(flush, PROGRESS_INTERVAL_MS)
    },
    write(chunk: unknown) {
      if (!isClosed) send({ kind: 'chunk', value: chunks.encode(chunk).slice() })
    },
    close() {
      isClosed = true
      if (timer !== undefined) flush()
    },
  }
}

function encodeResult(value: unknown): Uint8Array {
  try {
    return encodeRunValue('the result', value)
  } catch (error) {
    throw new UnstorableResultError(messageOf(error))
  }
}
