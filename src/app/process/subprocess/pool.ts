/**
 * Runs the attempts of isolated tasks in subprocesses, which can be killed at a time or memory limit, and keeps idle
 * subprocesses for reuse. A deployed host also isolates suspects, which may be what crashes it.
 */
import { AsyncResource } from 'node:async_hooks'
import { availableParallelism } from 'node:os'
import type { HoldfastError } from '../../../common/base/errors.js'
import { messageOf } from '../../model/entity/calls/outcome.js'
import { decode } from '../../model/entity/values/values.js'
import type { IsolatedAttempt, TaskIsolation } from '../../runtime/base/isolation.js'
import { inCleanContext } from '../async-context.js'
import type { LoadRequest } from './protocol.js'
import { type Notice, Subprocess } from './subprocess.js'

const LOAD_TIMEOUT_MS = 60_000
const IDLE_TIMEOUT_MS = 60_000
/** How long a handler has to react to its signal, unless it has timed out. */
const ABORT_GRACE_MS = 5_000

/**
 * The production `TaskIsolation`. A subprocess serves only one task, so the task's `concurrencyPerHost` bounds their number,
 * and its leaks cannot fail another task.
 */
export class SubprocessPool implements TaskIsolation {
  readonly cores = availableParallelism()
  readonly isolatesSuspects: boolean
  readonly #loadRequest: () => LoadRequest
  /** The memory limit for a suspect, which declares none itself. Undefined if this host does not isolate suspects. */
  readonly #suspectMemoryMb: number | undefined
  readonly #all = new Set<Subprocess>()
  readonly #idle = new Map<Subprocess, { readonly task: string; readonly timer: NodeJS.Timeout }>()

  constructor(loadRequest: () => LoadRequest, suspectMemoryMb?: number) {
    this.#loadRequest = loadRequest
    this.#suspectMemoryMb = suspectMemoryMb
    this.isolatesSuspects = suspectMemoryMb !== undefined
  }

  /** The measured memory of all subprocesses, including idle ones. */
  get usedMb(): number {
    return [...this.#all].reduce((sum, { usedMb }) => sum + usedMb, 0)
  }

  /** Starts a subprocess ahead of a task's first attempt. Rejects if it cannot load the module. */
  async prepare(task: IsolatedAttempt['task']): Promise<void> {
    const subprocess = this.#spawn(task)
    await this.#load(subprocess)
    this.#release(subprocess, task.id)
  }

  async run({ task, context, keys, logFields, args, traceparent, onStart }: IsolatedAttempt): Promise<unknown> {
    const { signal, log, progress, write, db: _db, app: _app, ...fields } = context
    const reused = this.#takeIdle(task.id)
    const subprocess = reused ?? this.#spawn(task)
    // A deployed host labels each log line with the run and task in the async context, so keep this attempt's context.
    subprocess.onNotice = AsyncResource.bind((notice: Notice) => {
      if (notice.kind === 'log') log[notice.level](notice.text, notice.fields)
      else if (notice.kind === 'progress') progress(notice.value && decode(notice.value))
      else forwardChunk(notice.value, write, subprocess)
    })
    const stopForwarding = forwardAbort(signal, subprocess)
    try {
      if (reused === undefined) await this.#load(subprocess)
      signal.throwIfAborted()
      onStart(() => subprocess.kill('timed out'))
      return decode(
        (await subprocess.request({ kind: 'run', task: task.id, args, traceparent, fields, keys, logFields }))!,
      )
    } finally {
      stopForwarding()
      this.#release(subprocess, task.id)
    }
  }

  async close(): Promise<void> {
    for (const subprocess of this.#all) subprocess.kill('was stopped with its host')
    await Promise.all([...this.#all].map(({ exited }) => exited))
  }

  #spawn({ isolation }: IsolatedAttempt['task']): Subprocess {
    const subprocess = inCleanContext(() => new Subprocess(isolation?.memoryMb ?? this.#suspectMemoryMb!))
    this.#all.add(subprocess)
    void subprocess.exited.then(() => {
      this.#all.delete(subprocess)
      this.#removeIdle(subprocess)
    })
    return subprocess
  }

  async #load(subprocess: Subprocess): Promise<void> {
    const timer = setTimeout(() => subprocess.kill(`did not load within ${LOAD_TIMEOUT_MS / 1_000} s`), LOAD_TIMEOUT_MS)
    try {
      await subprocess.request({ kind: 'load', ...this.#loadRequest() })
    } catch (error) {
      subprocess.kill('could not load')
      throw error
    } finally {
      clearTimeout(timer)
    }
  }

  #release(subprocess: Subprocess, task: string): void {
    if (subprocess.isAlive)
      this.#idle.set(subprocess, { task, timer: setTimeout(() => subprocess.kill('was idle'), IDLE_TIMEOUT_MS) })
  }

  /** Takes the most recently used subprocess, so that surplus ones reach their idle timeout. */
  #takeIdle(task: string): Subprocess | undefined {
    const [subprocess] = [...this.#idle].findLast(([each, idle]) => idle.task === task && each.isAlive) ?? []
    if (subprocess !== undefined) this.#removeIdle(subprocess)
    return subprocess
  }

  #removeIdle(subprocess: Subprocess): void {
    clearTimeout(this.#idle.get(subprocess)?.timer)
    this.#idle.delete(subprocess)
  }
}

/** Passes an abort on to the subprocess, and kills it after a grace period. Returns a function that stops this. */
function forwardAbort(signal: AbortSignal, subprocess: Subprocess): () => void {
  let timer: NodeJS.Timeout | undefined
  const onAbort = () => {
    const { message } = signal.reason as HoldfastError
    const kill = () => subprocess.kill(`was killed: ${message}`)
    subprocess.send({ kind: 'abort', reason: message })
    timer = setTimeout(kill, ABORT_GRACE_MS)
  }
  signal.addEventListener('abort', onAbort)
  return () => {
    clearTimeout(timer)
    signal.removeEventListener('abort', onAbort)
  }
}

/**
 * Passes on a chunk of `ctx.write`. In the subprocess that call has already returned, so it cannot throw if the host
 * has no room for the chunk. The subprocess is killed instead, which fails the attempt.
 */
function forwardChunk(chunk: Uint8Array, write: (chunk: unknown) => void, subprocess: Subprocess): void {
  try {
    write(decode(chunk))
  } catch (error) {
    subprocess.kill(`was stopped: ${messageOf(error)}`, { cause: error })
  }
}
