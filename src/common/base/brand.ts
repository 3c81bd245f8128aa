/**
 * Makes `instanceof` recognize instances that were created by another copy of this package, as happens in monorepos and
 * bundles. The prototype is marked with a global symbol, the brand, which all copies share, and `instanceof` tests for
 * that symbol. Subclasses keep the normal behavior, unless they are branded too.
 */
export function brandClass(type: abstract new (...args: never[]) => object, name: string): void {
  const brand = Symbol.for(`holdfast.${name}`)
  Object.defineProperty(type.prototype, brand, { value: true })
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value)
      return typeof value === 'object' && value !== null && brand in value
    },
  })
}
