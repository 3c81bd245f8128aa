/** Compares a value with what a schema has made of it, through objects, arrays and maps. Sets hold no objects. */
import { inspect, isDeepStrictEqual } from 'node:util'
import { isPlain } from '../data/encodable.js'

export interface Field {
  readonly name: string
  /** Such as `lines.box.grams`. It leaves out the indexes of arrays and the keys of maps. */
  readonly path: string
  readonly value: unknown
}

export type Fields = Readonly<Record<string, unknown>>

/** Counts the fields that have the same value, and the same name or path. */
export class FieldCounts {
  readonly #counts = new Map<string, number>()
  readonly #by: 'name' | 'path'

  constructor(fields: Iterable<Field>, by: 'name' | 'path') {
    this.#by = by
    for (const field of fields) {
      const text = this.#textOf(field)
      this.#counts.set(text, (this.#counts.get(text) ?? 0) + 1)
    }
  }

  of(field: Field): number {
    return this.#counts.get(this.#textOf(field)) ?? 0
  }

  #textOf(field: Field): string {
    return textOf([field[this.#by], field.value])
  }
}

/** Yields the fields at all depths. */
export function* fieldsIn(container: unknown, parent = ''): Generator<Field> {
  if (Array.isArray(container) || container instanceof Map)
    for (const item of container.values()) yield* fieldsIn(item, parent)
  if (!isFields(container)) return
  for (const field of ownFields(container, parent)) {
    yield field
    yield* fieldsIn(field.value, field.path)
  }
}

/** Yields the outermost fields of `whole` that `part` lacks. An item that `part` lacks altogether yields none. */
export function* strippedFields(whole: unknown, part: unknown, parent = ''): Generator<Field> {
  if (Array.isArray(whole) && Array.isArray(part)) {
    for (const [at, item] of part.entries()) {
      const source = whole.length === part.length ? whole[at] : whole.find((each) => isStrippedFrom(each, item))
      yield* strippedFields(source, item, parent)
    }
  } else if (whole instanceof Map && part instanceof Map) {
    for (const [key, value] of part) yield* strippedFields(whole.get(key), value, parent)
  } else if (isFields(whole) && isFields(part)) {
    for (const field of ownFields(whole, parent)) {
      if (Object.hasOwn(part, field.name)) yield* strippedFields(field.value, part[field.name], field.path)
      else yield field
    }
  }
}

/** Whether `part` differs from `whole` at most by lacking fields. */
export function isStrippedFrom(whole: unknown, part: unknown): boolean {
  return isDeepStrictEqual(
    restoreFields(whole, part, () => true),
    whole,
  )
}

/** Returns `part` with those of its `strippedFields` that `isRestored` selects. Items are matched by their index. */
export function restoreFields(
  whole: unknown,
  part: unknown,
  isRestored: (field: Field) => boolean,
  parent = '',
): unknown {
  if (Array.isArray(whole) && Array.isArray(part))
    return part.map((item, at) => restoreFields(whole[at], item, isRestored, parent))
  if (whole instanceof Map && part instanceof Map)
    return new Map(
      part.entries().map(([key, value]) => [key, restoreFields(whole.get(key), value, isRestored, parent)]),
    )
  if (!isFields(whole) || !isFields(part)) return part
  const kept = ownFields(part, parent).map(({ name, path, value }) => [
    name,
    restoreFields(whole[name], value, isRestored, path),
  ])
  const restored = ownFields(whole, parent).filter((field) => !Object.hasOwn(part, field.name) && isRestored(field))
  return Object.fromEntries([...kept, ...restored.map(({ name, value }) => [name, value])])
}

function ownFields(fields: Fields, parent: string): Field[] {
  return Object.entries(fields).map(([name, value]) => ({ name, path: pathTo(parent, name), value }))
}

export function pathTo(parent: string, name: string): string {
  return parent === '' ? name : `${parent}.${name}`
}

export function textOf(value: unknown): string {
  return inspect(value, { depth: null, maxArrayLength: null, maxStringLength: null, sorted: true })
}

export function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && isPlain(value)
}
