/**
 * Returns the process's one object with this name, so that all copies of the SDK share it (decision 0075). The first
 * copy to ask supplies `initial`. Copies of any version share the object, so a change of its shape needs a new name.
 */
export function processWide<T extends object>(name: string, initial: T): T {
  const key = Symbol.for(`holdfast.${name}`)
  if (!(key in globalThis)) Object.defineProperty(globalThis, key, { value: initial })
  return Reflect.get(globalThis, key) as T
}
