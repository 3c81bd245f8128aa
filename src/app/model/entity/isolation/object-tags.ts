/** Its constructor returns the given object, so a subclass adds its private fields to that object. */
class Adopter {
  constructor(object: object) {
    // biome-ignore lint/correctness/noConstructorReturn: This is the only way to add a private field to another object.
    return object
  }
}

/**
 * Creates a replacement for a `WeakMap` whose keys are mostly short-lived. It keeps each value in a private field of
 * the key, which no other code can see. An entry in a `WeakMap` costs over a microsecond, mostly in garbage collection.
 */
export function createObjectTags<T>() {
  const ofFrozen = new WeakMap<object, T>()
  return class Tagged extends Adopter {
    #tag: T | undefined

    static get(object: object): T | undefined {
      return #tag in object ? object.#tag : ofFrozen.get(object)
    }

    /** Tags an object, or replaces its tag. */
    static add(object: object, tag: T): void {
      if (#tag in object) object.#tag = tag
      else if (Object.isExtensible(object)) new Tagged(object).#tag = tag
      else ofFrozen.set(object, tag)
    }
  } as { get(object: object): T | undefined; add(object: object, tag: T): void }
}
