import type { Logger } from '../common/base/ports.js'
import { containRejections, currentHandlerScope, inCleanContext, inHandlerScope } from './async-context.js'
import type { EntityKey } from './entity/rows.js'
import type { HandlerScope, Invocation, UserCodeRunner } from './host/ports.js'
import { type WatchdogOptions, WatchdogThread } from './watchdog.js'

/** The production `UserCodeRunner`. It adds listeners to the process only once a task or consumer has run. */
export class ProcessUserCodeRunner implements UserCodeRunner {
  readonly #watchdog: WatchdogThread | null
  readonly #logger: Logger
  readonly #scopes = new WeakSet<HandlerScope>()
  #stopContaining: (() => void) | null = null

  constructor(watchdog: WatchdogOptions | null, logger: Logger) {
    this.#watchdog = watchdog && new WatchdogThread(watchdog, logger, () => this.#currentScope())
    this.#logger = logger
  }

  runEntity<T>(entity: EntityKey, action: () => T, invocation?: Invocation): T {
    this.#watchdog?.enter(entity, invocation)
    try {
      return inCleanContext(action)
    } finally {
      this.#watchdog?.leave()
    }
  }

  runHandler<T>(scope: HandlerScope, action: () => T): T {
    if (this.#stopContaining === null) {
      this.#stopContaining = containRejections()
      process.on('exit', this.#onExit)
    }
    this.#scopes.add(scope)
    const run = () => inHandlerScope(scope, action)
    return this.#watchdog === null ? run() : this.#watchdog.trackHandler(run)
  }

  async close(): Promise<void> {
    await this.#watchdog?.close()
    this.#stopContaining?.()
    this.#stopContaining = () => {}
    process.off('exit', this.#onExit)
  }

  /** Ignores the handlers of other apps in this process. */
  #currentScope(): HandlerScope | undefined {
    const scope = currentHandlerScope()
    return scope !== undefined && this.#scopes.has(scope) ? scope : undefined
  }

  /** Names the handler that called `process.exit`, or that threw from a callback. */
  readonly #onExit = (code: number): void => {
    const scope = this.#currentScope()
    if (scope === undefined) return
    this.#logger.log('error', `${scope.description} ended the process with exit code ${code}`)
  }
}
