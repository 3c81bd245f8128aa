import type { App } from '../../model/app-types.js'
import type { LogFields } from '../../model/entity/calls/log-fields.js'
import type { VisitorWait } from '../../model/entity/calls/visitor.js'
import type { StepKeys } from '../../model/workflow/state/causes.js'

interface InternalHandle {
  withOptions(options: { stepKeys: StepKeys; awaitedBy: VisitorWait | undefined; logFields: LogFields }): unknown
}

interface InternalApp {
  runsForStep(signal: () => AbortSignal): Pick<App, 'start' | 'invoke' | 'getRun'>
}

/** These are asked only when they are needed. */
interface Step {
  signal(): AbortSignal
  logFields(): LogFields
  /** Returns the wait of a visitor for the step's run, if there is one. */
  awaitedBy?(): VisitorWait | undefined
}

/**
 * Returns the `ctx.app` of a step: the app, except that its entity handles know the step's idempotency keys, and
 * that its waits for runs end with the step's signal.
 *
 * A step can be retried for longer than an entity remembers an idempotency key, and a late retry would then run the
 * command twice. So these handles append the step's time (`stepKeys.issuedAt`) to each key that is made from the step's
 * own. The entity can then reject a call that is too old to be recognized.
 */
export function appForStep(app: App, stepKeys: StepKeys, step: Step): App {
  const handleOf = app.entity.bind(app) as unknown as (...args: unknown[]) => InternalHandle
  const entity = (...args: unknown[]) =>
    handleOf(...args).withOptions({ stepKeys, awaitedBy: step.awaitedBy?.(), logFields: step.logFields() })
  return new Proxy(app, {
    get(_, name) {
      if (name === 'entity') return entity
      if (name === 'start' || name === 'invoke' || name === 'getRun')
        return (app as unknown as InternalApp).runsForStep(step.signal)[name]
      const member: unknown = Reflect.get(app, name)
      return typeof member === 'function' ? member.bind(app) : member
    },
  })
}
