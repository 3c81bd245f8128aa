import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { parseKey } from '../../../cli/input/keys.js'
import { keys } from '../../../src/app/model/entity/rows.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import { storedSpan } from '../../../src/client/scans/spans.js'
import { Permissions } from '../../../src/common/access/permissions.js'
import { checkPolicy, withoutRole } from '../../../src/common/access/policy.js'
import { POLICY_KEY } from '../../../src/common/base/keyspace.js'
import { parsePermissions } from '../../../src/common/grpc/declared-permissions.js'

const word = fc.string({ unit: fc.constantFrom('a', 'b', '\0', 'ÿ'), minLength: 1, maxLength: 2 })
const elements = fc.array(fc.constantFrom('a', 'a\0', 'ab', '', null, 1, 1.5, 256), { minLength: 1, maxLength: 3 })
const begins = (all: unknown[], prefix: unknown[]) => prefix.every((element, at) => all[at] === element)
const open = (prefix: unknown[]) => `${JSON.stringify(prefix).slice(0, -1)},*]`
const RUNS = { numRuns: 2_000 }

describe('a key permission', () => {
  it('covers exactly the strings that it names', async () => {
    const property = fc.property(word, word, (own, key) => {
      const permissions = new Permissions([`read:${own}*`, `write:${own}`])
      expect(permissions.allowsKey('read', encodeKey(key))).toBe(key.startsWith(own))
      expect(permissions.allowsSpan('read', storedSpan({ prefix: key }))).toBe(key.startsWith(own))
      expect(permissions.allowsKey('write', encodeKey(key))).toBe(key === own)
    })
    await fc.assert(property, RUNS)
  })

  it('covers exactly the tuples and groups that it names', async () => {
    const property = fc.property(elements, elements, (own, key) => {
      const permissions = new Permissions([`read:${open(own)}`, `write:[${open(own)}]`])
      expect(permissions.allowsKey('read', encodeKey(key))).toBe(begins(key, own))
      expect(permissions.allowsKey('write', encodeKey([key, 'x']))).toBe(begins(key, own))
      expect(permissions.allowsKey('write', encodeKey(key))).toBe(false)
    })
    await fc.assert(property, RUNS)
  })

  it.each([
    '["tenant",9007199254740993]',
    '["tenant",-9007199254740993]',
    '["tenant",{"$bigint":"7"}]',
    '["tenant",{"$number":"9007199254740992"}]',
    '["tenant",{"$bytes":"AP8="}]',
    '[["tenant",18446744073709551615],1e21]',
    '{"$bytes":"AP8="}',
  ])('reads %s as the command line reads that key', (text) => {
    expect(new Permissions([`read:${text}`]).allowsKey('read', encodeKey(parseKey(text)))).toBe(true)
  })

  it.each([
    ['["tenant",9007199254740993,*]', (id: number | bigint) => ['tenant', id, 'a']],
    ['[["tenant",9007199254740993,*]]', (id: number | bigint) => [['tenant', id], 'a']],
  ])('%s covers that tenant, and not its neighbour', (text, keyOf) => {
    const permissions = new Permissions([`read:${text}`])
    const ids = [9007199254740993n, 9007199254740992n, 9007199254740992]
    expect(ids.map((id) => permissions.allowsKey('read', encodeKey(keyOf(id))))).toEqual([true, false, false])
  })

  it.each(['[0.10000000000000000001]', '[1e400]', '[9007199254740993.0]', '{"$bytes":"?"}'])(
    'is rejected like the key %s',
    (text) => {
      expect(() => parseKey(text)).toThrow()
      expect(() => new Permissions([`read:${text}`])).toThrow('a permission')
    },
  )

  it('covers neither a span without an end, nor the gap between two permissions', () => {
    const permissions = new Permissions(['read:a*', 'read:b*', 'read:d*'])
    expect(permissions.allowsSpan('read', storedSpan({ start: 'a', end: 'c' }))).toBe(true)
    expect(permissions.allowsSpan('read', storedSpan({ start: 'a', end: 'e' }))).toBe(false)
    expect(permissions.allowsSpan('read', { start: encodeKey('d'), end: null })).toBe(false)
  })

  it('never reaches the key that signs tokens', () => {
    expect(new Permissions(['admin', 'backup', 'read:*']).allowsKey('read', POLICY_KEY)).toBe(false)
  })
})

it('an app permission covers the rows that it needs, and no others', () => {
  const rows = [
    keys.hosts('a', 'h'),
    keys.shardRecord({ app: 'a', type: 'k', number: 0 }),
    keys.shardRecord({ app: 'a', type: 'kk', number: 0 }),
    keys.shardRecord({ app: 'ab', type: 'k', number: 0 }),
    keys.apps('b'),
  ]
  const reach = (permission: string, verb: 'read' | 'write') =>
    rows.map((key) => Number(new Permissions([permission]).allowsKey(verb, encodeKey(key)))).join('')
  expect(
    ['call:a/k', 'inspect:a/k', 'repair:a/*', 'host:a'].map((permission) => [
      reach(permission, 'read'),
      reach(permission, 'write'),
    ]),
  ).toEqual([
    ['10001', '00000'],
    ['11001', '00000'],
    ['11101', '00000'],
    ['11101', '11100'],
  ])
})

it.each([
  'read',
  'read:',
  'raed:*',
  'read:a*b',
  'read:[1',
  'read:[1,[2,*]]',
  'call:game',
  'call:*/*',
  'host:a/b',
  'admin:x',
])('%s is not a valid permission', (text) => expect(() => new Permissions([text])).toThrow('expected read: or write:'))

it('a policy has no user root, and no user with an unknown role', () => {
  const user = { name: 'ann', roles: ['r'], hash: null, stamp: 's' }
  const roles = [{ name: 'r', permissions: [] }]
  expect(() => checkPolicy({ users: [user], roles: [] })).toThrow('a role of ann is "r"')
  expect(() => checkPolicy({ users: [{ ...user, name: 'root' }], roles })).toThrow('root is built in')
  expect(() => withoutRole({ users: [user], roles }, 'r')).toThrow('still assigned to ann')
})

it.each([
  'service S {\n  rpc A(B) returns (C);\n}',
  'service S {\n  rpc A(B)\n    returns (C) {}\n}',
  'service S {\n  rpc A(B) returns (C); // permission: reed\n}',
  'message Request {\n  oneof kind {\n    Get get = 6; // permission: read\n    Put put = 7;\n  }\n}',
])('an RPC that declares no valid permission is rejected: %j', (proto) =>
  expect(() => parsePermissions(proto)).toThrow('declares no permission'),
)
