/** Before `deleteRange` deletes, it looks for a bucket around its span. That must not count as exceeding a permission. */
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { enforceDeclaredPermissions } from '../../../src/app/process/declared-permissions.js'
import { sdkObservers } from '../../../src/client/observers.js'
import { WAIT } from '../../support/wait.js'
import { TlsFixture } from './fixture.js'

const OWN = ['read:["users","ann",*]', 'write:["users","ann",*]']
const CART = { prefix: ['users', 'ann', 'cart'] }
const fixture = new TlsFixture()

beforeAll(() => fixture.start(1, { ann: OWN }))
afterAll(() => fixture.clear())

it('a permitted deletion is not logged as a denial, and finds a bucket as soon as its user may read it', async () => {
  const db = await fixture.as('user-ann')
  await db.put([...CART.prefix, 1], 1)
  expect(await db.deleteRange(CART)).toEqual({ deleted: 1 })
  await db.transaction((tx) => tx.deleteRange(CART))
  expect(fixture.logged('access denied')).toEqual([])

  await fixture.root.auth.putRole('ann', ['read:["users",*]', 'write:["users",*]'])
  await vi.waitFor(() => db.bucket(['users']).put(['ann', 'cart', 1], 1), WAIT)
  await expect(db.deleteRange(CART)).rejects.toThrow('use bucket.deleteRange')
})

it('an app under holdfast dev starts after it has deleted its own keys in its top-level code', async () => {
  const { checkCall, checkAuthCall } = sdkObservers
  onTestFinished(() => {
    Object.assign(sdkObservers, { checkCall, checkAuthCall })
    delete process.env.HOLDFAST_DEV_PERMISSIONS
  })
  const declare = enforceDeclaredPermissions()
  const db = await fixture.as('user-root')
  await db.deleteRange({ prefix: ['users', 'ann', 'drafts'] })
  expect(() => declare(OWN)).not.toThrow()
})
