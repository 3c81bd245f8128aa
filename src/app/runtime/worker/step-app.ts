import type { App } from '../../model/app-types.js'
import type { StepKeys } from '../../model/workflow/state/causes.js'

interface InternalHandle {
  withOptions(options: { readonly stepKeys: StepKeys }): unknown
}

/**
 * Returns the `ctx.app` of a step: the app, except that its entity handles know the step's idempotency keys.
 *
 * A step can be retried for longer than an entity remembers an idempotency key, and a late retry would then run the
 * command twice. So these handles append the step's time (`stepKeys.issuedAt`) to each key that is made from the step's
 * own. The entity can then reject a call that is too old to be recognized.
 */
export function appForStep(app: App, stepKeys: StepKeys): App {
  const handleOf = app.entity.bind(app) as unknown as (...args: unknown[]) => InternalHandle
  const entity = (...args: unknown[]) => handleOf(...args).withOptions({ stepKeys })
  return new Proxy(app, {
    get(_, name) {
      if (name === 'entity') return entity
      const member: unknown = Reflect.get(app, name)
      return typeof member === 'function' ? member.bind(app) : member
    },
  })
}
