import type { App } from '../../model/app-types.js'
import type { StepKeys } from '../../model/workflow/state/causes.js'

interface InternalHandle {
  withOptions(options: { readonly stepKeys: StepKeys }): unknown
}

/**
 * Returns the `ctx.app` of a step. A step can be retried for longer than an entity remembers a key, and its key has no
 * time. These handles add the time, so an entity rejects a call that is too old instead of applying it again.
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
