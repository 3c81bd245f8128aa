import { idOf } from './descriptors.js'
import { type Reader, WireError } from './reader.js'
import { bytes, varint, type Writer } from './writer.js'

/** Protobuf messages that are described instead of coded by hand: shorter and slower, for those that are rare. */

export interface Field<T> {
  readonly tagOf: (field: number) => number
  write(writer: Writer, tag: number, value: T): void
  /** `before`: what earlier occurrences of the field gave. */
  read(reader: Reader, before?: T): T
  /** The value of a field that is omitted. Throws WireError if it must not be. */
  absent(name: string): T
}

export interface Shape<T> extends Field<T> {
  readonly writeFields: (writer: Writer, value: T) => void
  readonly readFields: (reader: Reader) => T
}

function required(name: string): never {
  throw new WireError(`${name} is missing`)
}

function integer<T>(encode: (value: T) => number, decode: (value: number) => T): Field<T> {
  return {
    tagOf: varint,
    write: (writer, tag, value) => writer.optionalUint(tag, encode(value)),
    read: (reader) => decode(reader.uint()),
    absent: () => decode(0),
  }
}

export const uint = integer<number>(Number, Number)
export const flag = integer<boolean>(Number, Boolean)

export function id<Id extends number>(what: string): Field<Id> {
  return integer<Id>(Number, (value) => idOf<Id>(value, what))
}

/** An enum, numbered from 0. */
export function oneOf<Name extends string>(...names: Name[]): Field<Name> {
  const decode = (value: number): Name => {
    if (value >= names.length) throw new WireError(`${value} stands for none of ${names.join(', ')}`)
    return names[value]!
  }
  return integer((name) => names.indexOf(name), decode)
}

export const text: Field<string> = {
  tagOf: bytes,
  write: (writer, tag, value) => writer.utf8(tag, value),
  read: (reader) => reader.utf8(),
  absent: () => '',
}

export function optional<T>(field: Field<T>): Field<T | null> {
  return {
    tagOf: field.tagOf,
    write(writer, tag, value) {
      if (value !== null) field.write(writer, tag, value)
    },
    read: (reader) => field.read(reader),
    absent: () => null,
  }
}

/** Not packed. */
export function repeated<T>(field: Field<T>): Field<readonly T[]> {
  return {
    tagOf: field.tagOf,
    write(writer, tag, values) {
      for (const value of values) field.write(writer, tag, value)
    },
    read(reader, before: T[] = []) {
      before.push(field.read(reader))
      return before
    },
    absent: () => [],
  }
}

/** A required message with a codec of its own. */
export function nested<T>(write: Field<T>['write'], read: (reader: Reader) => T): Field<T> {
  return { tagOf: bytes, write, read, absent: required }
}

/** A message, from the number and type of each field. */
export function shape<T>(described: { readonly [Name in keyof T]: readonly [number, Field<T[Name]>] }): Shape<T> {
  const fields = (Object.keys(described) as (keyof T & string)[]).map((name) => {
    const [number, field] = described[name]
    return { name, field, tag: field.tagOf(number) }
  })
  const writeFields = (writer: Writer, value: T): void => {
    for (const { name, field, tag } of fields) field.write(writer, tag, value[name])
  }
  const readFields = (reader: Reader): T => {
    const value = {} as T
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      const known = fields.find((each) => each.tag === tag)
      if (known === undefined) reader.skip()
      else value[known.name] = known.field.read(reader, value[known.name])
    }
    for (const { name, field } of fields) value[name] ??= field.absent(name)
    return value
  }
  const write = (writer: Writer, tag: number, value: T): void => {
    writer.open(tag)
    writeFields(writer, value)
    writer.close()
  }
  const read = (reader: Reader): T => {
    const outer = reader.enter()
    const value = readFields(reader)
    reader.leave(outer)
    return value
  }
  return { ...nested(write, read), writeFields, readFields }
}
