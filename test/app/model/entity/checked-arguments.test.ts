// A gateway hashes the arguments that its access rule has read, and the host compares that with its own parse.
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { checkedHashOf } from '../../../../src/app/model/entity/values/checked-hash.js'
import { parseArguments } from '../../../../src/app/model/entity/values/schema.js'
import { encode } from '../../../../src/app/model/entity/values/values.js'

const Payment = z.object({ cents: z.string() })
const WithBonus = Payment.extend({ bonus: z.string() })
const SENT = { cents: '1', bonus: '1000' }

const hall = { seats: [] as object[] }
hall.seats.push({ hall })

describe.each<[string, (fields: Record<string, string>) => unknown]>([
  ['a URL', (fields) => new URL(`https://example.com/?${new URLSearchParams(fields)}`)],
  ['search parameters', (fields) => new URLSearchParams(fields)],
  ['an instance with toJSON', (fields) => Object.create({ toJSON: () => fields })],
  ['a Map beside a value that cannot be stored', (fields) => [10n ** 30n, new Map(Object.entries(fields))]],
  ['a Set of objects', (fields) => new Set([fields])],
  ['a value with a cycle', (fields) => ({ ...fields, seat: hall.seats[0] })],
])('an argument that is parsed into %s', (_, convert) => {
  function parseOnHost(schema: z.ZodType<Record<string, string>>) {
    const checkedArgs = checkedHashOf([convert(Payment.parse(SENT))])
    return parseArguments('pay', [schema.transform(convert)], { args: encode([SENT]), checkedArgs })
  }

  it('is accepted by a host with the same schema', () => {
    expect(parseOnHost(Payment)).toEqual([convert({ cents: '1' })])
  })

  it('is rejected by a host that keeps a field which the rule has not seen', () => {
    expect(() => parseOnHost(WithBonus)).toThrow('than the access rule has seen')
  })
})
