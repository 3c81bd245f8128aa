import * as v from 'valibot'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { parseStored } from '../../../../../src/app/runtime/worker/functions/received-values.js'
import type { Schema } from '../../../../../src/common/base/schema.js'

const AT = Date.UTC(2020, 0, 1)
const cents = z.number().transform((dollars) => 100 * dollars)
const count = z.string().transform(Number)
const seats = z.number().default(1)
const random = z.number().default(() => Math.random())

describe('what a caller has sent', () => {
  const parse = (schema: z.ZodType | undefined, sent: unknown, stored: unknown) =>
    parseStored('it', schema, stored, { at: AT, sent: [sent] })

  it.each<[string, z.ZodType | undefined, sent: unknown, stored: unknown, expected: unknown]>([
    ['gets a new default', z.object({ a: cents, seats }), { a: 2 }, { a: 200 }, { a: 200, seats: 1 }],
    ['gets a new transform', z.object({ a: cents }), { a: 2 }, { a: 2 }, { a: 200 }],
    ['gets a field that the old schema has stripped', z.object({ seats }), { seats: 5 }, {}, { seats: 5 }],
    ['keeps its old default', z.object({ seats }), {}, { seats: 3 }, { seats: 3 }],
    ['loses a default that is invalid now', z.object({ a: z.enum(['y']).default('y') }), {}, { a: 'x' }, { a: 'y' }],
    ['keeps its random default', z.object({ a: random, seats }), {}, { a: 0.5 }, { a: 0.5, seats: 1 }],
    ['keeps the time that a transform has read', z.string().transform((a) => a + Date.now()), 'a', 'a7', 'a7'],
    ['is checked at the time when it came', z.number().refine((ms) => ms > Date.now()), AT + 1, AT + 1, AT + 1],
    ['allows for a clock that was ahead', z.number().refine((ms) => ms <= Date.now()), AT + 5, AT + 5, AT + 5],
    ['is not transformed without a schema', undefined, '2', 2, '2'],
  ])('%s', (_, schema, sent, stored, expected) => {
    expect(parse(schema, sent, stored)).toEqual(expected)
  })

  it.each<[string, z.ZodType, RegExp]>([
    ['lacks a required field', z.object({ a: z.number() }), /it is invalid: a:/],
    ['would get a random default', z.object({ a: random }), /it.a was not stored/],
  ])('fails if it %s', (_, schema, expected) => {
    expect(() => parse(schema, {}, {})).toThrow(expected)
  })
})

describe('a parsed value, such as the input of continueAsNew,', () => {
  const parse = (schema: Schema, value: unknown, example?: unknown) =>
    parseStored('it', schema, value, { at: AT, isParsed: true, ...(example !== undefined && { example: [example] }) })
  const limited = z.number().max(9).pipe(cents)
  const valibotCount = v.pipe(v.string(), v.transform(Number))
  const valibotSeats = v.optional(v.number(), 1)
  const renaming = z.object({ a: z.number(), seats }).transform(({ a, ...rest }) => ({ b: a, ...rest }))

  it.each<[string, Schema, value: object, example: unknown]>([
    ['no transform', z.object({ a: z.number(), seats }), { a: 2 }, undefined],
    ['a transform within a type', z.object({ a: cents, seats }), { a: 200 }, undefined],
    ['a transform to another type', z.object({ a: count, seats }), { a: 2 }, { a: '7' }],
    ['a transform whose result it rejects', z.object({ a: limited, seats }), { a: 200 }, { a: 7 }],
    ['a transform of each item', z.object({ a: z.array(count), seats }), { a: [1, 2] }, { a: ['7'] }],
    ['a transform, and no example', z.object({ a: count, seats }), { a: 2 }, undefined],
    ['a transform of items that the example lacks', z.object({ a: z.array(count), seats }), { a: [1] }, { a: [] }],
    ['a transform of Valibot', v.object({ a: valibotCount, seats: valibotSeats }), { a: 2 }, undefined],
    ['a transform that renames', renaming, { b: 2 }, { a: 7 }],
  ])('gets the defaults of a schema with %s, and keeps its fields', (_, schema, value, example) => {
    expect(parse(schema, value, example)).toEqual({ ...value, seats: 1 })
  })

  it.each<[string, Schema, value: object, example: unknown]>([
    ['an invalid field', z.object({ b: z.number() }), { b: 'x' }, undefined],
    ['a missing field', z.object({ b: z.number(), seats }), {}, undefined],
    ['an invalid field beside a transform', z.object({ a: count, b: z.number() }), { a: 2, b: 'x' }, { a: '7', b: 1 }],
    ['a missing field beside a transform', z.object({ a: count, b: z.number() }), { a: 2 }, { a: '7' }],
    ['a field of another type than its transform returns', z.object({ b: count }), { b: true }, { b: '7' }],
    ['a missing field beside a transform, and no example', z.object({ a: count, b: count }), { a: 2 }, undefined],
    ['a retyped field beside a date', z.object({ a: z.date(), b: z.string() }), { a: new Date(0), b: 1 }, { b: 1 }],
    ['a field that has become a date', z.object({ b: z.date() }), { b: 'today' }, { b: 'today' }],
    ['a field that was sent before its transform', z.object({ b: count }), { b: true }, { b: true }],
    ['a retyped field of Valibot', v.object({ b: v.string() }), { b: 1 }, { b: 1 }],
    ['a missing field of Valibot', v.object({ a: valibotCount, b: v.number() }), { a: 2 }, undefined],
    ['an invalid optional field', z.object({ a: count, b: z.number().optional() }), { a: 2, b: 'x' }, { a: '7' }],
  ])('fails with %s', (_, schema, value, example) => {
    expect(() => parse(schema, value, example)).toThrow(/it is invalid: b:/)
  })

  it('gets the defaults of optional and repeated parts', () => {
    const schema = z.object({ lines: z.array(z.object({ a: count, seats })).optional() })
    expect(parse(schema, { lines: [{ a: 2 }] })).toEqual({ lines: [{ a: 2, seats: 1 }] })
  })

  it.each<[string, Schema]>([
    ['Zod', renaming],
    [
      'Valibot',
      v.pipe(
        v.object({ a: v.number() }),
        v.transform(({ a }) => ({ b: a })),
      ),
    ],
  ])('stays as it is if a schema of %s transforms all of it, and there is no example', (_, schema) => {
    expect(parse(schema, { b: 2 })).toEqual({ b: 2 })
  })
})
