/**
 * Runs user code in a real process, and keeps track of which code is running, so that failures can be blamed on it.
 * This serves two purposes. It informs the watchdog, which kills the process if user code blocks it. It also traces an
 * unhandled rejection, or an exit of the process, to the code that caused it.
 *
 * There are two kinds of user code. An entity's code is synchronous, and goes through `runEntity`. Tasks, consumers and
 * HTTP hooks may be asynchronous, and go through `runHandler`. Both kinds run with a `HandlerScope` in their async
 * context, which names the code and receives its unhandled rejections.
 */
import { realClock } from '../../client/real-ports.js'
import type { Logger } from '../../common/base/ports.js'
import { type EntityKey, entityName } from '../model/entity/rows.js'
import type { TimeLimit } from '../model/entity/views/view.js'
import { logUnhandledRejection } from '../runtime/base/call-handler.js'
import type { HandlerScope, Invocation, UserCodeRunner } from '../runtime/base/ports.js'
import { holdWhile } from '../runtime/base/shared-switch.js'
import { containRejections, currentHandlerScope, inHandlerScope, traceNewPromises } from './async-context.js'
import { handlesOneInput, reportInput } from './input-report.js'
import { Interrupter } from './time-limit.js'
import { type WatchdogOptions, WatchdogThread } from './watchdog.js'

/**
 * Code that has blocked a host before is interrupted after this fraction of the watchdog's limit. By default that is
 * 250 ms, well below the one second after which callers try another host.
 */
const TIME_LIMIT_RATIO = 1 / 8

/** The production `UserCodeRunner`. It adds listeners to the process only once user code has run. */
export class ProcessUserCodeRunner implements UserCodeRunner {
  readonly timeLimit: TimeLimit | undefined
  readonly #watchdog: WatchdogThread | null
  readonly #logger: Logger
  /** The pipe to a deployed host's runner. Undefined without one. */
  readonly #runnerFd: number | undefined
  /** The scopes that were passed to `runHandler`. */
  readonly #scopes = new WeakSet<HandlerScope>()
  /**
   * Removes the listener for rejections. `#listen` adds the listeners only while this is null. `close` sets it to a
   * function that does nothing, so that code which runs after `close` does not add them again.
   */
  #stopContaining: (() => void) | null = null

  constructor(watchdog: WatchdogOptions | null, logger: Logger) {
    this.#watchdog = watchdog && new WatchdogThread(watchdog, logger, () => this.#currentScope())
    this.timeLimit = watchdog ? new Interrupter(realClock, TIME_LIMIT_RATIO * watchdog.limitMs).run : undefined
    this.#runnerFd = watchdog?.runnerFd
    this.#logger = logger
  }

  runEntity<T>(entity: EntityKey, action: () => T, invocation?: Invocation): T {
    this.#listen()
    this.#watchdog?.enter(entity, invocation)
    try {
      return inHandlerScope(new EntityScope(this.#logger, entity, invocation), action)
    } finally {
      this.#watchdog?.leave()
    }
  }

  runHandler<T>(scope: HandlerScope, action: () => T): T {
    this.#listen()
    this.#scopes.add(scope)
    const inScope = () => inHandlerScope(scope, action)
    const run = scope.tracesPromises ? () => holdWhile(traceNewPromises(), inScope) : inScope
    return this.#watchdog === null ? run() : this.#watchdog.trackHandler(run)
  }

  cpuTimeMs(): number {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1_000
  }

  async close(): Promise<void> {
    await this.#watchdog?.close()
    this.#stopContaining?.()
    this.#stopContaining = () => {}
    process.off('exit', this.#onExit)
  }

  #listen(): void {
    if (this.#stopContaining !== null) return
    this.#stopContaining = containRejections()
    process.on('exit', this.#onExit)
  }

  /** Ignores the handlers of other apps in this process, and entities, which the watchdog tracks separately. */
  #currentScope(): HandlerScope | undefined {
    const scope = currentHandlerScope()
    return scope !== undefined && this.#scopes.has(scope) ? scope : undefined
  }

  /** Names the handler that called `process.exit`, or that threw from a callback. */
  readonly #onExit = (code: number): void => {
    const scope = this.#currentScope()
    if (scope === undefined) return
    // If the code was working on one task or HTTP request, the runner blames that input, and not the deployed release.
    reportInput(this.#runnerFd, handlesOneInput(scope))
    this.#logger.log('error', `${scope.description} ended the process with exit code ${code}`)
  }
}

/**
 * The scope of an entity's code. That code has returned before a rejection is noticed, so the rejection is only logged.
 */
class EntityScope implements HandlerScope {
  readonly timeoutMs = Number.POSITIVE_INFINITY
  readonly logFields: HandlerScope['logFields']
  readonly #logger: Logger
  readonly #entity: EntityKey
  readonly #handler: string

  constructor(logger: Logger, entity: EntityKey, invocation: Invocation | undefined) {
    this.logFields = invocation?.logFields
    this.#logger = logger
    this.#entity = entity
    this.#handler = invocation?.handler ?? 'the code'
  }

  get description(): string {
    return `${this.#handler} of ${entityName(this.#entity)}`
  }

  onUnhandledRejection(error: unknown): void {
    logUnhandledRejection(this.#logger, this.description, error)
  }
}
