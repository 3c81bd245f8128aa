/** Reads the variables that a function has captured. Only V8's inspector can do that; it opens no port for it. */
import type { Session } from 'node:inspector'
import { bestEffort } from '../../../../common/base/best-effort.js'

export interface ClosureScope {
  /** The kind of scope and the name of its function, such as `Closure (checkout)`. */
  readonly description: string
  /** The variables, with the values that they had when the scope was read. */
  readonly object: Readonly<Record<string, unknown>>
}

/** The inspector exchanges only JSON, so objects pass through a global variable, which exists during one call. */
const SLOT = '__holdfastClosure'
const OUTERMOST_SCOPE = /^(Module|Script|Global)/

let inspectorSession: Session | undefined

/**
 * Returns the scopes between a function and its module, innermost first. Returns undefined if they cannot be read, as
 * without an inspector, or for a bound function.
 */
export function scopesOf(closure: object): ClosureScope[] | undefined {
  // `process.permission` exists under Node's permission model, which forbids the inspector.
  if (!process.features.inspector || 'permission' in process) return undefined
  const scopes = bestEffort(() => askInspector(closure))
  Reflect.deleteProperty(globalThis, SLOT)
  return scopes?.filter(({ description }) => !OUTERMOST_SCOPE.test(description))
}

function askInspector(closure: object): ClosureScope[] | undefined {
  const inspector = connectedSession()
  let scopes: ClosureScope[] | undefined
  const receive = (list: ArrayLike<ClosureScope>) => {
    scopes = Array.from(list)
  }
  Reflect.set(globalThis, SLOT, { closure, receive })
  // Get a handle to the closure, then one to its hidden `[[Scopes]]` list, and pass that list to `receive`. A session
  // on the same thread calls back synchronously, so `scopes` is set when this statement ends.
  inspector.post('Runtime.evaluate', { expression: `${SLOT}.closure`, objectGroup: SLOT }, (error, evaluated) => {
    if (error !== null) return
    const handle = String(evaluated.result.objectId)
    inspector.post('Runtime.getProperties', { objectId: handle, ownProperties: true }, (error, reply) => {
      if (error !== null) return
      const objectId = reply.internalProperties?.find(({ name }) => name === '[[Scopes]]')?.value?.objectId
      const functionDeclaration = `function () { ${SLOT}.receive(this) }`
      if (objectId !== undefined) inspector.post('Runtime.callFunctionOn', { objectId, functionDeclaration })
    })
  })
  inspector.post('Runtime.releaseObjectGroup', { objectGroup: SLOT })
  return scopes
}

function connectedSession(): Session {
  if (inspectorSession !== undefined) return inspectorSession
  const inspector = process.getBuiltinModule('node:inspector')
  inspectorSession = new inspector.Session()
  inspectorSession.connect()
  return inspectorSession
}
