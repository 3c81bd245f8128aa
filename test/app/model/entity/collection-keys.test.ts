import * as v from 'valibot'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { collection } from '../../../../src/app/index.js'
import { changedKeys, registrationOf } from '../../../../src/app/model/entity/collections/registration.js'
import type { Collection } from '../../../../src/app/model/entity/collections/types.js'
import type { Schema } from '../../../../src/common/base/schema.js'

type RowSchema = Schema<{ id: unknown }>

const registered = (schema: RowSchema) => ({
  collections: [registrationOf(collection('seen', { schema, key: ['id'] }) as unknown as Collection)],
})
const TEXT = registered(z.object({ id: z.string() }))

it.each<[string, RowSchema]>([
  ['number', z.object({ id: z.int() })],
  ['date', z.object({ id: z.date() })],
  ['number', v.object({ id: v.pipe(v.number(), v.integer()) })],
])('a key field may not change from string to %s', (type, schema) => {
  expect(changedKeys(TEXT, registered(schema))).toEqual([
    `the key field id of the collection seen has changed from string to ${type}`,
  ])
})

it.each<[string, RowSchema]>([
  ['a stricter check', z.object({ id: z.uuid() })],
  ['another library', v.object({ id: v.string() })],
  ['a wider type', z.object({ id: z.union([z.string(), z.int()]) })],
  ['another field', z.object({ id: z.string(), note: z.int().optional() })],
])('a key field keeps its type with %s', (_, schema) => {
  expect(changedKeys(TEXT, registered(schema))).toEqual([])
})
