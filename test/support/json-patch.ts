import type { Patch, PatchOperation } from '../../src/app/model/entity/patch/json-patch.js'

/** Applies a patch to a JSON value, as the client of an event stream would. It does not change `value`. */
export function applyPatch(value: unknown, patch: Patch): unknown {
  let root: unknown = { '': value }
  for (const operation of patch) {
    const path = operation.path.split('/').map((name) => name.replaceAll('~1', '/').replaceAll('~0', '~'))
    root = applyAt(root, path, operation)
  }
  return (root as { '': unknown })['']
}

function applyAt(value: unknown, [name, ...rest]: readonly string[], operation: PatchOperation): unknown {
  if (name === undefined) return replacementOf(value, operation)
  const isParent = rest.length === 0
  if (Array.isArray(value)) {
    const at = Number(name)
    if (isParent && operation.op === 'add') return value.toSpliced(at, 0, operation.value)
    if (isParent && operation.op === 'remove') return value.toSpliced(at, 1)
    return value.with(at, applyAt(value[at], rest, operation))
  }
  const properties = new Map(Object.entries(value as object))
  if (isParent && operation.op === 'remove') properties.delete(name)
  else properties.set(name, applyAt(properties.get(name), rest, operation))
  return Object.fromEntries(properties)
}

function replacementOf(old: unknown, operation: PatchOperation): unknown {
  if (operation.op === 'remove') return undefined
  if (operation.op !== 'splice') return operation.value
  const { start, deleteCount, value } = operation
  if (typeof old === 'string') return old.slice(0, start) + (value as string) + old.slice(start + deleteCount)
  return (old as unknown[]).toSpliced(start, deleteCount, ...value)
}
