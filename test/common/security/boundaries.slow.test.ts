import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import type { Holdfast } from '../../../src/client/index.js'
import { WAIT } from '../../support/wait.js'
import { TlsFixture } from './fixture.js'

const SPLITS = ['a/secret', 'b/5', 'c/secret', 'd/secret', 'e/5', 'f/secret']
const OWN = ['read:b/*', 'write:b/*', 'read:e/*', 'write:e/*']
const fixture = new TlsFixture()

beforeAll(async () => {
  await fixture.start(3, { ann: OWN, bob: OWN, nobody: ['call:app/box'], watcher: ['monitor'] })
  for (const key of SPLITS) await fixture.root.cluster.split(key)
  for (const endpoint of fixture.endpoints) {
    const db = await fixture.as('user-root', { endpoints: [endpoint] })
    await vi.waitUntil(async () => (await db.cluster.ranges()).length === SPLITS.length + 2, WAIT)
  }
})
afterAll(() => fixture.clear())

const boundariesOf = async (db: Holdfast) => JSON.stringify(await db.cluster.ranges()).match(/\w\/(secret|5)/g) ?? []

it.each([
  ['watcher', SPLITS],
  ['ann', ['b/5', 'e/5']],
  ['nobody', []],
])('the user %s sees the boundaries %j', async (user, expected) => {
  const db = await fixture.as(`user-${user}`)
  expect([...new Set(await boundariesOf(db))]).toEqual(expected)
})

it('a user works across ranges and splits, and is refused elsewhere', async () => {
  const db = await fixture.as('user-ann')
  const keys = ['b/1', 'b/9', 'e/1', 'e/9']
  await db.transaction(async (tx) => keys.forEach((key) => void tx.put(key, 1)))
  for (const key of ['b/3', 'a/secret2', 'c/other']) await fixture.root.cluster.split(key)
  expect(await db.getMany(keys)).toEqual([1, 1, 1, 1])
  for (const reverse of [false, true]) expect(await Array.fromAsync(db.scan({ prefix: 'b/', reverse }))).toHaveLength(2)
  for (const key of ['a', 'c/x', 'z']) {
    const fresh = await fixture.as('user-ann')
    for (const client of [db, fresh]) await expect(client.get(key)).rejects.toMatchObject({ code: 'PERMISSION_DENIED' })
  }
})

it('a client whose routes were cut for fewer permissions can use new ones', async () => {
  const db = await fixture.as('user-bob')
  await db.getMany(['b/1', 'b/9', 'e/1', 'e/9'])
  await fixture.root.auth.putRole('bob', ['read:*', 'write:*'])
  for (const endpoint of fixture.endpoints) {
    const other = await fixture.as('user-bob', { endpoints: [endpoint] })
    await expect.poll(() => other.auth.whoAmI()).toMatchObject({ permissions: ['read:*', 'write:*'] })
  }
  await vi.waitFor(() => db.get('c/a'), WAIT)
  // The client knows b/9 and c/a as two parts of one range, neither of which is the home of this transaction.
  const keys = ['e/9', 'b/9', 'c/a', 'a', 'd/z', 'e/1', 'g']
  await db.transaction(async (tx) => keys.forEach((key) => void tx.put(key, 2)))
  expect(await fixture.root.getMany(keys)).toEqual(keys.map(() => 2))
})
