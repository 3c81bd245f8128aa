import { describe, expect, it } from 'vitest'
import { defineApp } from '../../../src/app/index.js'
import { encodeKey, type KeyInput } from '../../../src/client/data/keys.js'
import { suggestPermission } from '../../../src/common/access/grants.js'
import { type User, withGrant } from '../../../src/common/access/policy.js'
import { withTables } from '../../../src/platform/runner/node/child/permissions.js'

it.each<[KeyInput, string | null]>([
  ['cart/7/items', 'read:cart/*'],
  ['settings', 'read:settings'],
  [['arena', 'guests'], 'read:["arena",*]'],
  [[['game', 7], 'score'], 'read:[["game",*]]'],
  [['$table', 'users', 'row', 7], 'read:["$table","users",*]'],
  [[['$app', 'bank'], 'hosts'], null],
  ['*', null],
  ['["other",*]', null],
  ['a`reboot`', null],
])('the advice for the key %j is %s', (key, permission) => {
  expect(suggestPermission('read', encodeKey(key))).toBe(permission)
})

it.each(['admin', 'operate', 'host:shop', 'deploy:shop', 'write:*', 'write:[["$app",*]]', 'read:', 'read:a\nb'])(
  'a release cannot ask for %j',
  (permission) => {
    expect(() => defineApp({ permissions: [permission] })).toThrow('a permission of the app')
  },
)

it('a release may declare that it only reads a table', () => {
  const declared = ['read:["$table", "prices", *]']
  expect(withTables(declared, ['prices'])).toEqual(declared)
})

describe('a grant', () => {
  const user = (name: string, ...roles: string[]): User => ({ name, roles, hash: null, stamp: '' })
  const roles = [{ name: 'shop', permissions: ['host:shop'] }]

  it('keeps what the user has', () => {
    const shop = user('shop', 'monitoring', 'shop')
    expect(withGrant({ users: [shop], roles }, shop, ['read:a', 'host:shop'])).toEqual({
      users: [shop],
      roles: [{ name: 'shop', permissions: ['host:shop', 'read:a'] }],
    })
  })

  it.each([
    ['reach another user', [user('shop', 'shop'), user('ann', 'shop')]],
    ['return a role that was taken away', [user('shop')]],
    ['bring back a deleted user', []],
  ])('does not %s', (_, users) => {
    expect(() => withGrant({ users, roles }, users[0] ?? user('shop'), ['read:a'])).toThrow('not to shop alone')
  })
})
